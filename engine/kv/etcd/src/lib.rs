//! The types of etcd's v3 API: its [messages], [`Method`]s and [`Error`]s.
//!
//! Each message is declared once, which yields both its protobuf encoding ([`Message`]) and that of etcd's JSON gateway
//! ([`Json`]). A `oneof` is represented as a set of optional fields, which has the same wire format.

mod error;
mod field;
pub mod messages;
mod method;

pub use error::{Code, Error};
pub use field::Json;
pub use method::{Call, Flow, Method};
pub use prost::Message;
