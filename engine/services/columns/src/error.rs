//! Converts the errors of the node into SQL errors.

use holdfast_api::{Problem, ProblemKind};
use holdfast_columnar::sql::{Error, ErrorKind};

/// Converts a problem from the node into an SQL error.
pub(crate) fn error_of(problem: Problem) -> Error {
    let kind = match problem.kind {
        ProblemKind::OutcomeUnknown => {
            return ErrorKind::Unknown.because(format!(
                "the change may or may not have been applied: {}",
                problem.detail
            ));
        }
        ProblemKind::Unauthenticated | ProblemKind::InsufficientScope => ErrorKind::Denied,
        ProblemKind::QuotaReached => ErrorKind::Memory,
        ProblemKind::TooLarge => ErrorKind::Limit,
        ProblemKind::BadRequest | ProblemKind::RequestTimeout => ErrorKind::Invalid,
        _ => ErrorKind::Unavailable,
    };
    kind.because(problem.detail)
}
