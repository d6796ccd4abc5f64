//! Invoices and credit notes in UBL 2.1.

mod read;
mod write;

pub(crate) use read::read;
pub use write::{write, write_with};
