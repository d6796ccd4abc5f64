use holdfast_api::ConfigError;
use serde::Deserialize;
use std::time::Duration;

/// `[scrub]`. Background verification of the data directory, and repair from the other members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ScrubSection {
    /// The time between two passes over all replicated files. The first pass starts within a minute. Zero disables the
    /// scrub; reads are always verified.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub interval: Duration,
    /// The average read rate of a pass.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub bytes_per_second: u64,
    /// The size up to which the members compare a group's state after each pass of its leader. The group applies no
    /// commands while its state is hashed. Zero disables the comparison.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub compare_bytes: u64,
    /// Move corrupt data to `quarantine/`, and receive a new copy from the other members.
    pub repair: bool,
}

impl Default for ScrubSection {
    fn default() -> Self {
        ScrubSection {
            interval: Duration::from_secs(24 * 3600),
            bytes_per_second: 8 << 20,
            compare_bytes: 64 << 20,
            repair: true,
        }
    }
}

impl ScrubSection {
    /// Validates the section. An error names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.bytes_per_second == 0 {
            return Err(ConfigError::new(
                "scrub.bytes_per_second must be positive; to disable the scrub, set scrub.interval = \"0s\"",
            ));
        }
        Ok(())
    }
}
