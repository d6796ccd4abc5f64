//! SQL over columns. This crate has no files, clocks or threads, so a query gives the same bytes in every run.
//!
//! - [`parse`] reads [`Statement`]s in PostgreSQL's or ClickHouse's [`Dialect`].
//! - A [`Planner`] finds the names of a statement in a [`Catalog`], checks its types, and makes a [`Query`].
//! - A [`Cursor`] runs a query, one [`Batch`] at a time, within a [`Budget`] of memory. It reads only the [`Rows`] and columns that
//!   the query needs.
//!
//! An [`Array`] is one of polars. Its kernels compare, filter, gather and join arrays.

mod array;
mod bind;
mod error;
mod eval;
mod expr;
mod functions;
mod optimize;
mod parse;
mod plan;
mod run;
pub mod statement;
mod table;
mod text;
pub mod time;
mod types;
mod value;

pub use array::{Array, Batch, Builder, bits};
pub use bind::{Catalog, Environment, Moment, Planner, Query};
pub use error::{Error, ErrorKind, Result, excerpt};
pub use eval::cast;
pub use parse::{Dialect, parse, parse_in, parse_name, parse_type, quote};
pub use polars_arrow::bitmap::Bitmap;
pub use run::{Budget, Context, Cursor, Reservation, Scanned, sorted_order};
pub use statement::{Name, Statement};
pub use table::{FileName, Files, InMemory, Rows, Table, Zone};
pub use types::{Field, Type};
pub use value::Value;
