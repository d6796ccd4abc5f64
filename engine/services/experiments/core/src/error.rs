//! The errors of validating a plan, and of matching exposures to it.

use std::fmt::Display;

/// The reason why a plan is invalid.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The text is neither JSON nor YAML.
    #[error("{0}")]
    Syntax(holdfast_flags::Fault),
    /// A field is unknown, missing or of the wrong type.
    #[error(transparent)]
    Schema(#[from] serde_path_to_error::Error<serde_json::Error>),
    /// More text follows the plan.
    #[error(transparent)]
    TrailingData(#[from] serde_json::Error),
    /// A field has an invalid value.
    #[error("{field}: {reason}")]
    Field {
        /// The field's path.
        field: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The plan cannot be sized, or its rules do not compile.
    #[error("{0}")]
    Invalid(String),
}

impl PlanError {
    pub(crate) fn field(field: impl Into<String>, reason: impl Display) -> PlanError {
        PlanError::Field {
            field: field.into(),
            reason: reason.to_string(),
        }
    }
}

/// The reason why an exposure or a variant name matches no arm.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArmError {
    #[error("experiment `{experiment}` has no variant `{variant}` (available: {known})")]
    UnknownVariant {
        experiment: String,
        variant: String,
        known: String,
    },
    #[error("the plan randomizes by cluster, but the `cluster` column is missing or empty")]
    MissingCluster,
}
