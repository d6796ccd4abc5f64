//! The failures of the worker's tasks, which an operator sees in alarms.

use super::drop::DropError;
use holdfast_api::Problem;
use holdfast_nacha::WriteError;
use std::io;

/// A failed poll.
#[derive(Debug, thiserror::Error)]
pub(super) enum WorkerError {
    /// A read, a proposal or a call to the ledger has failed.
    #[error("{}", .0.detail)]
    Backend(#[from] Problem),
    #[error(transparent)]
    Drop(#[from] DropError),
    #[error("file {id} is corrupt: {cause}")]
    CorruptFile { id: String, cause: io::Error },
    #[error("{id}: {cause}. Run `engine payouts resolve-file {id} withdrawn` to withdraw it")]
    UnwritableFile { id: String, cause: WriteError },
    #[error("the URL or secret is missing or invalid")]
    InvalidWebhook,
    /// A webhook has not accepted an event.
    #[error("{0}")]
    Undelivered(String),
}
