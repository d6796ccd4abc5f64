//! The tables of crawl jobs, their pages and the URL frontier, and the commands that change them.

pub mod command;
pub mod extended;
pub mod foreign;
pub mod frontier;
pub mod job;
pub mod options;
pub mod page;
mod record;
pub mod rules;
pub mod service;

use command::{Command, CrawlError, Done};
use job::{CrawlJob, Noted, Status};
use options::{Options, Scope};
use page::Outcome;
use service::Crawls;

/// Encodes a column with postcard.
pub fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data encodes")
}

/// Decodes a column written by [`encode`].
pub fn decode<T: serde::de::DeserializeOwned>(
    bytes: &[u8],
) -> Result<T, holdfast_tables::SqlError> {
    postcard::from_bytes(bytes).map_err(unreadable)
}

/// Wraps an error from encoding or decoding a column.
pub fn unreadable(
    error: impl std::error::Error + Send + Sync + 'static,
) -> holdfast_tables::SqlError {
    holdfast_tables::SqlError::ToSqlConversionFailure(Box::new(error))
}

/// Returns a Unix time in milliseconds.
pub fn millis(time: holdfast_host::UnixTime) -> i64 {
    (time.as_nanos() / 1_000_000) as i64
}

/// Formats a Unix time in milliseconds as RFC 3339, with second precision.
pub fn date(millis: i64) -> String {
    let nanos = (millis.max(0) as u64).saturating_mul(1_000_000);
    holdfast_units::time::format_seconds(nanos)
}
