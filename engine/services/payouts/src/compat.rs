//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `WorkerFailures`")]
pub use crate::worker::WorkerFailures as Troubles;

pub(crate) mod api_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RESPONSE_PATH`")]
    pub use crate::api::RESPONSE_PATH as ANSWER_PATH;
}
