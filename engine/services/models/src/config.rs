use holdfast_api::units;
use serde::Deserialize;
use std::{path::PathBuf, time::Duration};

/// `[models]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ModelsConfig {
    /// Whether this node stores and serves models. Must be the same on all members.
    pub enabled: bool,
    /// The maximum size of an ONNX file that a client may add.
    #[serde(deserialize_with = "units::bytes")]
    pub file_bytes: u64,
    /// The maximum total size of the files whose models a node has loaded.
    #[serde(deserialize_with = "units::bytes")]
    pub loaded_bytes: u64,
    /// The maximum size of a prediction request.
    #[serde(deserialize_with = "units::bytes")]
    pub request_bytes: u64,
    /// Timeout for a prediction, unless the request specifies its own.
    #[serde(deserialize_with = "units::duration")]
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
    /// Returns an error message if the configuration is invalid.
    pub fn fault(&self) -> Option<String> {
        let sizes = [self.file_bytes, self.request_bytes];
        let fault = if !(1..=256).contains(&self.threads) {
            "models.threads must be between 1 and 256"
        } else if !sizes.iter().all(|size| (1024..=2 << 30).contains(size)) {
            "models.file_bytes and models.request_bytes must be between 1KiB and 2GiB"
        } else if self.timeout.is_zero() {
            "models.timeout must be greater than zero"
        } else {
            return None;
        };
        Some(fault.to_owned())
    }
}
