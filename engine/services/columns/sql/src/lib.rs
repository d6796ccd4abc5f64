//! A columnar SQL engine. This crate uses no files, clocks or threads, so query results are deterministic.
//!
//! - [`parse`] parses [`Statement`]s in the PostgreSQL or ClickHouse [`Dialect`].
//! - A [`Planner`] resolves the names of a statement in a [`Catalog`], checks its types, and produces a [`Query`].
//! - A [`Cursor`] executes a query, one [`Batch`] at a time, within a memory [`Budget`]. It reads only the [`Rows`] and
//!   columns that the query needs.
//!
//! An [`Array`] wraps a Polars array. Polars kernels compare, filter, gather and concatenate arrays.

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
mod shared;
pub mod statement;
mod table;
mod text;
pub mod time;
mod types;
mod value;
mod zone;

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
pub use zone::SessionZone;
