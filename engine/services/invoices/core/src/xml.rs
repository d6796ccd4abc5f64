//! The little of XML that invoices and statements need: elements that hold either text or other elements.

mod reader;
mod writer;

pub use reader::ReadError;
pub(crate) use reader::{Element, parse};
pub(crate) use writer::Writer;
