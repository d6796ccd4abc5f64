//! Errors in etcd's flags, variables and configuration file.

/// An invalid setting. The message names the flag, variable or line.
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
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
}

/// The released functions return only the message.
impl From<FlagError> for String {
    fn from(error: FlagError) -> String {
        error.to_string()
    }
}
