//! The conventions that servers and clients share: errors, queries, pagination, conditional requests, retries, and the
//! formats of values. These modules do no I/O, and import nothing from the rest of the crate.

pub mod conditional;
pub(crate) mod consistency;
pub mod idempotency;
pub mod page;
pub(crate) mod problem;
pub(crate) mod query;
pub(crate) mod range;
pub(crate) mod request_id;
pub mod session;
pub(crate) mod time;
pub(crate) mod value;
