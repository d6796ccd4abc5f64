//! CRDT documents for collaborative editing. Replicas converge without a coordinating server.
//!
//! - [`Document`] holds plain text, rich text, maps, arrays and XML. [`Document::apply`] applies remote updates, in any
//!   order and idempotently; [`Document::edit`] makes local edits; [`Document::encode`] encodes the updates that
//!   another replica is missing.
//! - Counters, flags, registers, sets and trees are stored in the document's maps, so that Yjs clients can use them
//!   too.
//! - The format is Yjs update format version 1, so Yjs clients can edit the same documents. Content that this engine
//!   does not interpret is preserved unchanged.
//! - An edit takes time logarithmic in the document's length, because positions are found in a counted B-tree.
//!
//! # Examples
//!
//! Two replicas edit the same text concurrently, exchange their updates and converge.
//!
//! ```
//! use holdfast_crdt::{Document, TypeRef};
//!
//! let notes = TypeRef::from("notes");
//! let mut alice = Document::default();
//! let mut bob = Document::default();
//!
//! let mut edit = alice.edit(1);
//! edit.write(&notes, 0, "Hello")?;
//! let from_alice = edit.finish().expect("the edit changed the text");
//!
//! let mut edit = bob.edit(2);
//! edit.write(&notes, 0, " world")?;
//! let from_bob = edit.finish().expect("the edit changed the text");
//!
//! alice.apply(&from_bob)?;
//! bob.apply(&from_alice)?;
//! assert_eq!(alice.text(&notes), "Hello world");
//! assert_eq!(bob.text(&notes), "Hello world");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod anchor;
mod any;
mod apply;
mod check;
mod counts;
mod delete;
mod difference;
mod document;
mod edit;
mod encode;
mod inspect;
mod integrate;
mod item;
mod json;
mod nested;
mod read;
mod restore;
mod size;
mod tokens;
mod tree;
mod undo;
mod units;
mod update;
mod wire;

pub use anchor::Anchor;
pub use any::Any;
pub use apply::{ApplyError, authors};
pub use counts::Counts;
pub use difference::Changed;
pub use document::{Document, Order};
pub use edit::{Edit, EditError, Marks, TypeRef};
pub use inspect::{Extent, merge_updates};
pub use nested::{InvalidNode, is_node};
pub use read::{Content, Span};
pub use tokens::Wins;
pub use tree::Node;
pub use undo::Undo;
pub use update::{Id, Shape, StateVector};
pub use wire::{MAX_DEPTH, Malformed, Reader, put_buffer, put_number};
