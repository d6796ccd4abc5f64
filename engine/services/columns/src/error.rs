//! The SQL errors of sessions, and the conversion of the node's errors into them.

use holdfast_api::{Problem, ProblemKind};
use holdfast_sql::{Error, ErrorKind};

/// The word that distinguishes a write in a read-only session from other denials. [`Error`] and [`ErrorKind`] are
/// stored and sent between members, so only the message can carry this.
const READ_ONLY: &str = "read-only";

/// Returns the error for a write in a read-only transaction or request.
pub(crate) fn read_only_violation() -> Error {
    ErrorKind::Denied.because(format!("this transaction or request is {READ_ONLY}"))
}

pub(crate) fn is_read_only_violation(error: &Error) -> bool {
    error.kind == ErrorKind::Denied && error.message.contains(READ_ONLY)
}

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
