//! Errors in etcd's flags, variables and configuration file.

use holdfast_api::ConfigError;

/// An invalid setting. The message names the flag, variable or line.
#[derive(Debug, thiserror::Error)]
pub enum FlagError {
    /// A value is invalid. `origin` is the flag, variable or line that set it.
    #[error("{origin} is `{text}`: {reason}")]
    InvalidValue {
        origin: String,
        text: String,
        reason: String,
    },
    /// A flag was not given, and its default conflicts with other settings.
    #[error("--{name}: {reason}")]
    InvalidDefault { name: String, reason: String },
    #[error("{file}:{line}: {reason}")]
    Syntax {
        file: String,
        line: usize,
        reason: String,
    },
    #[error(
        "conflicting environment variable {variable} is shadowed by the flag --{name}: remove one of the two"
    )]
    ShadowedVariable { variable: String, name: String },
    #[error("unknown environment variable {variable}: did you mean {suggestion}?")]
    UnknownVariable {
        variable: String,
        suggestion: String,
    },
    #[error("flag provided but not defined: --{name}{hint}")]
    UnknownFlag { name: String, hint: String },
    #[error("flag needs an argument: --{0}")]
    MissingArgument(String),
    /// An argument is not a flag. The message says how to write it.
    #[error("{0}")]
    NotAFlag(String),
    /// The configuration file cannot be read.
    #[error("{path}: {reason}")]
    UnreadableFile { path: String, reason: String },
    /// One message for each flag that is not supported.
    #[error("{}", .0.join("\n"))]
    Unsupported(Vec<String>),
    /// One of Holdfast's own variables, or a value derived from the flags, is not a valid setting.
    #[error("{}", .0.message)]
    Setting(ConfigError),
}
