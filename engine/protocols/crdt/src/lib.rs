//! Documents that many people edit at once and that come out equal everywhere, without a server that decides.
//!
//! - [`Document`] holds texts, rich texts, maps, arrays and XML. [`Document::apply`] takes the edits of others, in any order
//!   and any number of times; [`Document::edit`] makes new ones; [`Document::encode`] tells another copy what it lacks.
//! - Counters, flags, registers, sets and trees lie in maps of the document, so that clients of Yjs can use them, too.
//! - The format is that of Yjs (updates of version 1), whose clients edit the same documents. What this engine does not
//!   know of a value is kept as it came.
//! - An edit costs as much as the logarithm of the document's length: positions are found in a B-tree with counts.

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
mod item;
mod json;
mod mutant;
mod place;
mod read;
mod tokens;
mod tree;
mod undo;
mod units;
mod update;
mod wire;

pub use anchor::Anchor;
pub use any::Any;
pub use apply::{ApplyError, authors};
pub use difference::Changed;
pub use document::{Document, Order};
pub use edit::{Edit, EditError, Marks, Place};
pub use mutant::Mutant;
pub use read::{Held, Piece};
pub use tokens::Wins;
pub use tree::Node;
pub use undo::Undo;
pub use update::{Id, Shape, StateVector};
pub use wire::{MAX_DEPTH, Malformed, Reader, put_buffer, put_number};
