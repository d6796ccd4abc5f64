//! The error for an invalid configuration.

use std::{fmt, path::PathBuf};

/// A configuration error and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The configuration file, if the error came from one.
    pub file: Option<PathBuf>,
    /// The line number, starting at 1.
    pub line: Option<usize>,
    /// The error message, which names the key.
    pub message: String,
}

impl ConfigError {
    /// Creates an error without a location.
    pub fn new(message: impl Into<String>) -> ConfigError {
        ConfigError {
            file: None,
            line: None,
            message: message.into(),
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{}:", file.display())?;
            if let Some(line) = self.line {
                write!(f, "{line}:")?;
            }
            f.write_str(" ")?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for ConfigError {}
