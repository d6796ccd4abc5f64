//! Maps the service's errors to HTTP problems.

use crate::ClocksError;
use holdfast_api::{Problem, ProblemKind as P};

/// Converts the service's error into a problem document.
pub(crate) fn to_problem(rejection: ClocksError) -> Problem {
    let kind = match &rejection {
        ClocksError::Invalid { .. } => P::BadRequest,
        ClocksError::Exists => P::PreconditionFailed,
        ClocksError::TooManyValues => P::QuotaReached,
        ClocksError::OtherEvent { .. } => P::WrongStatus,
    };
    Problem::new(kind, rejection.to_string())
}
