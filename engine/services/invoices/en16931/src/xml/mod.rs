//! A small XML reader for invoices.
//!
//! Parsing takes most of the time of a validation. This parser writes straight into the arena that the rules read and
//! interns each name as it goes, where a general one would build events or a tree that we would have to convert.

mod decode;
mod parser;
mod tree;

pub(crate) use decode::decode;
pub(crate) use parser::Parser;
pub(crate) use tree::{Document, Node, NodeId, Paths};

/// Counts the line feeds in a part of a document.
pub(crate) fn line_breaks(bytes: &[u8]) -> u32 {
    memchr::memchr_iter(b'\n', bytes).count() as u32
}
