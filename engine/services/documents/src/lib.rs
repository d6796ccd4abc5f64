//! Collaboratively edited documents. Unmodified Yjs clients edit them over WebSocket; other clients read and change
//! them as JSON.
//!
//! An edit is visible immediately to clients of the same node, and to clients of other nodes once it is replicated. The
//! [`Documents`] service stores the updates, which may arrive duplicated and in any order; [`room`] manages the
//! connected clients.

pub mod api;
mod awareness;
mod change;
mod command;
mod compat;
pub mod content;
mod load;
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
