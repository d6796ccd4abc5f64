use crate::backup::Recipients;
use holdfast_api::units;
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
    #[serde(deserialize_with = "units::duration")]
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
    /// Returns the first error, naming its key.
    #[doc(hidden)]
    pub fn validation_error(&self) -> Option<String> {
        let message = match &self.directory {
            None if *self == BackupSection::default() => return None,
            None => "backup.directory must be set for the other keys of [backup] to have an effect",
            Some(directory) if directory.as_os_str().is_empty() => "backup.directory is empty",
            Some(_) if self.interval < Duration::from_secs(1) => {
                "backup.interval must be at least 1s"
            }
            Some(_) if self.keep == 0 => "backup.keep must be at least 1",
            Some(directory) if let Err(error) = S3Url::parse(directory) => {
                return Some(format!("backup.directory: {error}"));
            }
            Some(_) => {
                let error = Recipients::parse(&self.encrypt_to).err()?;
                return Some(format!("backup.encrypt_to: {error}"));
            }
        };
        Some(message.to_owned())
    }
}
