//! Reads and writes tables: CSV, TSV and xlsx, optionally compressed with gzip or zip.
//!
//! An importer passes its [`Options`] to [`open`] or [`read`] to get text. It detects the separator and the header from
//! the structure ([`Layout`]) or from known column names ([`top_lines`]), and splits the rows with [`Rows`] or
//! [`Reader`]. [`Numeral`] and [`Day`] return every interpretation of a cell; the importer chooses one or rejects the
//! cell.

pub mod help;

mod archive;
mod date;
mod error;
mod layout;
mod number;
mod options;
mod rows;
mod split;
mod unpack;
mod workbook;
mod write;

pub use date::{DateOrder, Day};
pub use error::Error;
pub use layout::{Layout, Line, Separators, Split, is_empty_line, top_lines};
pub use number::{Mark, Numeral, currency_sign, is_code, is_gap, is_minus, is_missing, number};
pub use options::Options;
pub use rows::{MAX_ROW_BYTES, Reader, Row, Rows};
pub use split::{Cell, Extent, Form, Splitter, Stop, is_blank, line_breaks, trim};
pub use unpack::{decode, is_archive, is_packed, open, peek, read, read_as, unpack};
pub use write::{Quoting, RowWriter, write_cell};
