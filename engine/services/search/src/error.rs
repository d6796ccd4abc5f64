//! The error of a request, from either an index or the node.

use holdfast_api::{Problem, ProblemKind};
use holdfast_fulltext::{Error, ErrorKind};

/// The reason why a request failed.
#[derive(Clone, Debug)]
pub(crate) enum SearchError {
    Index(Error),
    Node(Problem),
}

impl From<Error> for SearchError {
    fn from(error: Error) -> SearchError {
        SearchError::Index(error)
    }
}

impl From<String> for SearchError {
    fn from(message: String) -> SearchError {
        SearchError::Index(message.into())
    }
}

impl From<Problem> for SearchError {
    fn from(problem: Problem) -> SearchError {
        SearchError::Node(problem)
    }
}

impl From<SearchError> for Problem {
    fn from(rejection: SearchError) -> Problem {
        let error = match rejection {
            SearchError::Index(error) => error,
            SearchError::Node(problem) => return problem,
        };
        let kind = match error.kind {
            ErrorKind::Invalid | ErrorKind::Syntax | ErrorKind::Document => ProblemKind::BadRequest,
            ErrorKind::NoIndex | ErrorKind::NoDocument | ErrorKind::NoPin => ProblemKind::NotFound,
            ErrorKind::Exists | ErrorKind::Conflict => ProblemKind::WrongStatus,
            ErrorKind::Expired => ProblemKind::Compacted,
            ErrorKind::Storage => ProblemKind::Unavailable,
        };
        Problem::new(kind, error.message)
    }
}
