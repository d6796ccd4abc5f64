//! The predicted response to a command, and the result of comparing with a prediction.

use crate::{request::Request, sessions::Response};
use holdfast_replica::DiskCommand;
use holdfast_sim::check::Violation;

pub(crate) type Checked<T = ()> = Result<T, Violation>;

pub(crate) fn violation<T>(property: &'static str, message: impl Into<String>) -> Checked<T> {
    Err(Violation::new(property, message.into()).at(0))
}

/// A command of the log, with the model's prediction.
pub(crate) struct Entry {
    pub command: DiskCommand,
    pub request: Option<Request>,
    pub expected: Response,
}
