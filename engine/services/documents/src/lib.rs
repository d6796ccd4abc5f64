//! Documents that many people edit at once. Clients of Yjs edit them unchanged over WebSocket; others read and change them as
//! JSON.
//!
//! An edit is seen at once by all who edit the document at the same node, and by those at others when it is replicated. The
//! [`Documents`] of the tables keep the updates, which may come twice and in any order; [`room`] has the people.

pub mod api;
mod awareness;
mod change;
mod command;
mod compat;
pub mod content;
mod mutant;
mod room;
mod service;
mod versions;

pub use change::Change;
pub use command::{Command, DocumentsError, Outcome};
pub use compat::*;
pub use mutant::Mutant;
pub use room::Rooms;
pub use service::Documents;
