//! The invoice data model, without clocks or I/O.
//!
//! A [`Document`] is an invoice or a credit note modelled on EN 16931, with every amount computed. [`compute`] derives
//! its lines and totals from quantities, prices and rates. Amounts are integers in the currency's minor unit, and
//! halves are rounded away from zero.
//!
//! [`ubl::write`] and [`cii::write`] serialise a document as XML, and [`read()`] parses either syntax. [`sheet::read`]
//! imports lines from a spreadsheet, and [`statement::read`] imports payments from a bank statement.

pub mod cii;
pub mod sheet;
pub mod statement;
pub mod ubl;

mod compute;
mod document;
mod read;
mod supplement;
mod syntax;
mod unit;
mod xml;

pub use compute::{
    Basis, Computed, Item, Prices, Reduction, Size, TooLarge, compute, compute_with,
};
pub use document::{
    Address, Adjustment, Category, DirectDebit, Document, Foreign, Gross, Kind, Language, Line,
    Party, Payment, Preceding, Tax, TaxTotal, Totals,
};
pub use read::read;
pub use supplement::{Collection, NamedRate, Paper, Profile, Supplement, sales_tax_name};
pub use unit::unit_code;
pub use xml::ReadError;
