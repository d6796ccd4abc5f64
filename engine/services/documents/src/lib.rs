//! Collaboratively edited documents. Unmodified Yjs clients edit them over WebSocket; other clients read and change
//! them as JSON.
//!
//! A node syncs an edit to its journal, shows it to its own clients, and commits it when it has a quorum. The [`Documents`]
//! service stores the updates, which may arrive duplicated and in any order; [`Rooms`] manages the connected clients.

mod access;
pub mod api;
mod apply;
mod awareness;
mod cache;
mod change;
mod commit;
mod consumers;
pub mod content;
mod edit;
mod feed;
mod generation;
mod journal;
mod launch;
mod load;
mod member;
mod problem;
mod protocol;
mod replica;
mod room;
mod rooms;
mod section;
mod session;
mod sync_reply;

pub use change::Change;
pub use command::{Command, DocumentsError, Outcome};
pub use consumers::SearchIndex;
pub use feed::restart_feed;
pub use rooms::Rooms;
pub use section::{DocumentsSection, Secret};
pub use service::Documents;

use holdfast_documents_state::{
    SERVICE_NAME, command, extended, lifecycle, merge, service, store, versions,
};
