use holdfast_api::ConfigError;
use serde::Deserialize;
use std::{path::PathBuf, time::Duration};

/// `[models]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ModelsConfig {
    /// Whether this node stores and serves models. Must be the same on all members.
    pub enabled: bool,
    /// The maximum size of an ONNX file that a client may add.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub file_bytes: u64,
    /// The maximum total size of the files whose models a node has loaded.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub loaded_bytes: u64,
    /// The maximum size of a prediction request.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub request_bytes: u64,
    /// Timeout for a prediction, unless the request specifies its own.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub timeout: Duration,
    /// The number of threads for one run in rten or ONNX Runtime.
    pub threads: usize,
    /// The ONNX Runtime library (1.17 or later), or the directory that contains it. Its telemetry is disabled.
    pub onnxruntime: Option<PathBuf>,
    /// The number of file bytes per log entry. Set only in simulations.
    #[serde(skip)]
    pub part_bytes: usize,
    /// An artificial delay for each load. Set only in simulations, where computation takes no time.
    #[serde(skip)]
    pub load_time: Duration,
}

impl Default for ModelsConfig {
    fn default() -> Self {
        ModelsConfig {
            enabled: true,
            file_bytes: 512 << 20,
            loaded_bytes: 256 << 30,
            request_bytes: 64 << 20,
            timeout: Duration::from_secs(60),
            threads: 1,
            onnxruntime: None,
            part_bytes: 512 << 10,
            load_time: Duration::ZERO,
        }
    }
}

impl ModelsConfig {
    /// Checks that the values are within their limits.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !(1..=256).contains(&self.threads) {
            return Err(ConfigError::new("models.threads must be between 1 and 256"));
        }
        let sizes = [self.file_bytes, self.request_bytes];
        if !sizes.iter().all(|size| (1024..=2 << 30).contains(size)) {
            return Err(ConfigError::new(
                "models.file_bytes and models.request_bytes must be between 1KiB and 2GiB",
            ));
        }
        if self.timeout.is_zero() {
            return Err(ConfigError::new("models.timeout must be greater than zero"));
        }
        Ok(())
    }
}
