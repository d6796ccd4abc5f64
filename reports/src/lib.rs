//! Reports for a run: tables for the terminal, Parquet for later analysis, and an HTML page per seed.
//!
//! This crate reads the records and timelines of `holdfast-record` and is independent of the engine and the simulators.
//! It runs nothing and does not decide whether a run passed. The main types are [`Summary`], which
//! [`aggregate`](summary::aggregate) builds from many records, and [`Page`](html::Page), which shows one record.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a tool on a developer's machine: it writes files, and no simulator ever runs it"
)]

pub mod comparison;
#[cfg(feature = "parquet")]
pub mod frame;
pub mod html;
pub mod story;
pub mod summary;
pub mod table;
#[cfg(feature = "polars")]
pub mod what_if;

pub use summary::Summary;

/// An error producing a report.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// A polars operation failed.
    #[cfg(feature = "polars")]
    #[error("cannot aggregate the records: {0}")]
    Frame(#[from] polars::error::PolarsError),
    /// The records could not be encoded.
    #[cfg(feature = "parquet")]
    #[error("cannot write the records as Parquet: {0}")]
    Parquet(#[from] parquet::errors::ParquetError),
    /// A file could not be written or read.
    #[error("cannot write the records: {0}")]
    Io(#[from] std::io::Error),
}
