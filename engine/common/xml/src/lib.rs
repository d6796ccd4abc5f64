//! Reads XML 1.0 into a bounded tree, and writes XML.
//!
//! [`decode`] turns bytes into text, and a [`Parser`] turns text into a [`Document`], at once or element by element. It does not
//! recurse, never reads a DTD, and expands only the five predefined entities. `quick-xml` splits the text into tokens.
//! A [`Writer`] escapes and indents.

mod decode;
mod error;
mod parser;
mod tokens;
mod tree;
mod writer;

pub use decode::{decode, decode_lenient};
pub use error::{Error, ErrorKind, excerpt, line_breaks};
pub use parser::{Options, Parser};
pub use tree::{Document, Element};
pub use writer::{Group, Style, Writer};
