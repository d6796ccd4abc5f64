//! The JSON types of the link checker's API and of its stored records. Times are RFC 3339 strings.

pub use holdfast_api::records::{AuditEntry, AuditReply, DeadLetter, DeadLettersReply};
pub use holdfast_links::api::{
    EventDetail, JobEvent, JobReply, JobsReply, NewJobRequest, ResultsReply,
};
