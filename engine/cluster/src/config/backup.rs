use crate::backup::Recipients;
use holdfast_api::ConfigError;
use holdfast_objects::S3Url;
use serde::Deserialize;
use std::{path::PathBuf, time::Duration};

/// `[backup]`. Scheduled backups, which this node takes itself.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct BackupSection {
    /// The directory for the backups, preferably on another disk, or `s3://BUCKET/PREFIX`. If unset, none are taken. Give each node its own.
    pub directory: Option<PathBuf>,
    /// The time between two backups.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub interval: Duration,
    /// The number of backups to keep. Older ones are removed after each new one.
    pub keep: u32,
    /// The age public keys (`age1...`) to which the backups are encrypted.
    pub encrypt_to: Vec<String>,
}

impl Default for BackupSection {
    fn default() -> Self {
        BackupSection {
            directory: None,
            interval: Duration::from_secs(24 * 3600),
            keep: 7,
            encrypt_to: Vec::new(),
        }
    }
}

impl BackupSection {
    /// Validates the section. An error names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Some(directory) = &self.directory else {
            if *self == BackupSection::default() {
                return Ok(());
            }
            return Err(ConfigError::new(
                "backup.directory must be set for the other keys of [backup] to have an effect",
            ));
        };
        if directory.as_os_str().is_empty() {
            return Err(ConfigError::new("backup.directory is empty"));
        }
        if self.interval < Duration::from_secs(1) {
            return Err(ConfigError::new("backup.interval must be at least 1s"));
        }
        if self.keep == 0 {
            return Err(ConfigError::new("backup.keep must be at least 1"));
        }
        if let Err(error) = S3Url::parse(directory) {
            return Err(ConfigError::new(format!("backup.directory: {error}")));
        }
        if let Err(error) = Recipients::parse(&self.encrypt_to) {
            return Err(ConfigError::new(format!("backup.encrypt_to: {error}")));
        }
        Ok(())
    }
}
