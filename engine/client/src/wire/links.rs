//! The JSON of the link checker's interface, and of what the tables remember. Times are texts of RFC 3339.

pub use holdfast_api::records::{AuditEntry, AuditReply, DeadLetter, DeadLettersReply};
pub use holdfast_links::api::{
    EventDetail, JobEvent, JobReply, JobsReply, NewJobRequest, ResultsReply,
};
