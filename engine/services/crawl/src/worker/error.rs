//! The failures that pause a job.

use crate::rules::PatternError;
use holdfast_api::Problem;
use holdfast_tables::CallError;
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
