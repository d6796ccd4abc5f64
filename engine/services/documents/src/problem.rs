//! Maps the service's errors to HTTP problems.

use crate::DocumentsError;
use holdfast_api::{Problem, ProblemKind as P};

/// Converts the service's error into a problem document.
pub(crate) fn to_problem(rejection: DocumentsError) -> Problem {
    let kind = match rejection {
        DocumentsError::NotFound | DocumentsError::NoVersion => P::NotFound,
        DocumentsError::TooLarge => P::TooLarge,
        DocumentsError::TooManyVersions => P::QuotaReached,
        DocumentsError::VersionExists => P::WrongStatus,
        DocumentsError::Name
        | DocumentsError::VersionName
        | DocumentsError::Malformed(_)
        | DocumentsError::Deleted => P::BadRequest,
    };
    Problem::new(kind, rejection.to_string())
}
