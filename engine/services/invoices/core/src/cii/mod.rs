//! Invoices and credit notes in UN/CEFACT's Cross Industry Invoice D16B, the XML of Factur-X and ZUGFeRD.

mod read;
mod write;

pub(crate) use read::read;
pub use write::{write, write_with};
