//! A columnar SQL engine. This crate opens no files, reads no clock and starts no threads, so query results are deterministic.
//!
//! - [`parse`] parses [`Statement`]s in the PostgreSQL or ClickHouse [`Dialect`].
//! - A [`Planner`] resolves the names of a statement in a [`Catalog`], checks its types, and produces a [`Query`].
//! - A [`Cursor`] executes a query, one [`Batch`] at a time, within a memory [`Budget`]. It reads only the [`Rows`] and
//!   columns that the query needs. Its caller provides temporary files and other threads, through [`Files`].
//!
//! An [`Array`] wraps a Polars array. Polars kernels compare, filter, gather and concatenate arrays.

mod array;
mod bind;
pub mod command;
mod convert;
mod error;
mod eval;
mod expr;
mod functions;
mod hash;
mod identifier;
mod input;
mod integer_set;
mod json;
pub mod list;
mod numeric;
mod optimize;
mod parse;
mod pattern;
mod plan;
mod run;
mod scale;
pub mod statement;
mod subtype;
mod table;
mod text;
pub mod time;
mod types;
mod value;
mod working_table;
mod zone;
mod zone_names;

pub use array::{Array, Batch, Builder, bits};
pub use bind::{
    Catalog, Checks, ColumnRules, Completion, Environment, Moment, Planner, Query, TableRules,
    View, WritePlan, Written,
};
pub use command::Command;
pub use error::Condition;
pub use error::{Error, ErrorKind, Result, excerpt};
pub use eval::cast;
pub use functions::{ExternalFunction, function_names};
pub use identifier::quote;
pub use parse::{
    Dialect, keywords, parse, parse_in, parse_name, parse_sql_type, parse_type, rename_column,
};
pub use polars_arrow::bitmap::Bitmap;
pub use run::{Budget, Context, Cursor, Reservation, Scanned, order};
pub use statement::{Name, Statement};
pub use subtype::{SqlType, Subtype};
pub use table::{FileName, Files, InMemory, Rows, Scratch, Table, Task, Zone};
pub use types::{Field, Type};
pub use value::Value;
pub use zone::SessionZone;
