//! etcd's interface v3 as data: its [messages], its [`Method`]s and its [`Error`]s.
//!
//! Each message is declared once. The declaration gives its protobuf form ([`Message`]) and the form that etcd's JSON gateway
//! uses ([`Json`]). A `oneof` is a set of optional fields, which is the same on the wire.

mod error;
mod field;
pub mod messages;
mod method;

pub use error::{Code, Error};
pub use field::Json;
pub use method::{Call, Flow, Method};
pub use prost::Message;
