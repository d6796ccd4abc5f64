//! A polite crawler on a replicated URL frontier.
//!
//! - [`Crawls`] is a table service in its own Raft group. Its frontier has an on-disk queue of URLs for each host.
//! - A [`Worker`] on the leader fetches the URLs of [`CrawlJob`]s and proposes the results. Other crawlers use the frontier through
//!   URLFrontier's gRPC interface.
//! - [`api`] contains the REST operations, and [`sitemap`] builds sitemaps from a job's pages.
//!
//! A URL stays in its queue until its result is in the log, and a page's result is logged after its links. A crash
//! therefore loses nothing, and repeats only the requests whose results were not yet logged.

pub mod api;
mod chromium;
mod command;
mod compat;
mod config;
mod extended;
mod foreign;
mod frontier;
mod grpc;
mod handle;
mod index;
mod job;
mod launch;
mod lifecycle;
mod mutant;
mod options;
mod page;
mod record;
mod rules;
mod service;
pub mod sitemap;
mod worker;

pub use chromium::Chromium;
pub use command::{Command, CrawlError, Done};
pub use compat::*;
pub use config::{ChromiumSection, CrawlSection};
pub use extended::{ExtendedCommand, ExtendedCrawls};
pub use grpc::with_frontier;
pub use handle::CrawlHandle;
pub use index::{DocumentChange, Index, SiteIndex};
pub use job::{CrawlJob, Noted, Status};
pub use launch::{GROUP, MANIFEST};
pub use mutant::Mutant;
pub use options::{Options, Scope, Size, Span};
pub use page::{CrawledPage, Outcome, pages_after};
pub use service::Crawls;
pub use worker::{Archives, Worker, WorkerSettings};

/// Reads a job by its id.
pub use job::find as find_job;
/// Reads the newest jobs.
pub use job::newest as newest_jobs;

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("plain data encodes")
}

/// Decodes a column written by [`encode`].
fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, holdfast_tables::SqlError> {
    postcard::from_bytes(bytes).map_err(unreadable)
}

fn unreadable(error: impl std::error::Error + Send + Sync + 'static) -> holdfast_tables::SqlError {
    holdfast_tables::SqlError::ToSqlConversionFailure(Box::new(error))
}

fn millis(time: holdfast_host::UnixTime) -> i64 {
    (time.as_nanos() / 1_000_000) as i64
}

/// Formats a Unix time in milliseconds as RFC 3339, with second precision.
fn date(millis: i64) -> String {
    let nanos = (millis.max(0) as u64).saturating_mul(1_000_000);
    holdfast_api::rfc3339(holdfast_host::UnixTime::from_nanos(nanos))
}
