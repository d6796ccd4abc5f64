use holdfast_api::units;
use serde::Deserialize;
use std::{path::PathBuf, time::Duration};

/// `[models]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ModelsSection {
    /// Turns model serving on. All members of the cluster need the same.
    pub enabled: bool,
    /// The largest file of a model.
    #[serde(deserialize_with = "units::bytes")]
    pub file_bytes: u64,
    /// The largest request for a prediction.
    #[serde(deserialize_with = "units::bytes")]
    pub request_bytes: u64,
    /// The longest time that a request waits for its prediction, unless it names one itself.
    #[serde(deserialize_with = "units::duration")]
    pub timeout: Duration,
    /// The threads that one run of a neural network may use.
    pub threads: usize,
    /// The library of ONNX Runtime, or the folder that has it.
    pub onnxruntime: Option<PathBuf>,
    /// The bytes of a file in one entry of the log. Only simulations set it.
    #[serde(skip)]
    pub part_bytes: usize,
    /// A pause for each load. Only simulations set it, since their computations take no time.
    #[serde(skip)]
    pub load_time: Duration,
}

impl Default for ModelsSection {
    fn default() -> Self {
        ModelsSection {
            enabled: true,
            file_bytes: 512 << 20,
            request_bytes: 64 << 20,
            timeout: Duration::from_secs(60),
            threads: 1,
            onnxruntime: None,
            part_bytes: 512 << 10,
            load_time: Duration::ZERO,
        }
    }
}

impl ModelsSection {
    /// Describes what is wrong with it.
    pub fn fault(&self) -> Option<String> {
        let sizes = [self.file_bytes, self.request_bytes];
        let fault = if !(1..=256).contains(&self.threads) {
            "models.threads must be from 1 to 256"
        } else if !sizes.iter().all(|size| (1024..=2 << 30).contains(size)) {
            "models.file_bytes and models.request_bytes must be from 1KiB to 2GiB"
        } else if self.timeout.is_zero() {
            "models.timeout must be above zero"
        } else {
            return None;
        };
        Some(fault.to_owned())
    }
}
