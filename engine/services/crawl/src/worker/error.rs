//! The failures that pause a job, and those that block a host's URLs.

use crate::rules::PatternError;
use holdfast_api::Problem;
use holdfast_http::FetchError;
use holdfast_tables::CallError;
use http::StatusCode;
use std::{io, path::PathBuf};

/// A failure to write a job's archive or its search index.
#[derive(Debug, thiserror::Error)]
pub(super) enum OutputError {
    #[error("cannot write {}: {cause}", path.display())]
    Archive { path: PathBuf, cause: io::Error },
    #[error("search is not enabled on the crawling node")]
    SearchDisabled,
    /// Every attempt to write to the index has failed.
    #[error("cannot write to index {name}: {cause}")]
    Index {
        name: String,
        cause: Box<OutputError>,
    },
    /// The message from [`Index::write`](crate::Index::write).
    #[error("{0}")]
    Documents(String),
    #[error("{}", .0.detail)]
    Request(#[from] Problem),
    #[error(transparent)]
    Tables(#[from] CallError),
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

/// The reason why a host's robots.txt is unavailable.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum RobotsError {
    #[error(transparent)]
    Fetch(FetchError),
    #[error("robots.txt returned status {0}, which disallows all URLs")]
    Status(StatusCode),
    /// The message of an earlier failure, from the tables.
    #[error("{0}")]
    Stored(String),
}
