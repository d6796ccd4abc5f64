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
mod config;
mod grpc;
mod handle;
mod index;
mod launch;
mod lifecycle;
pub mod sitemap;
mod worker;

pub use chromium::Chromium;
use command::{Command, CrawlError, Done};
pub use config::{ChromiumSection, CrawlSection};
use extended::{ExtendedCommand, ExtendedCrawls};
pub use grpc::with_frontier;
pub use handle::CrawlHandle;
pub use index::{DocumentChange, Index, SiteIndex};
use job::{CrawlJob, Status};
pub use launch::{GROUP, MANIFEST};
use options::{Options, Size, Span};
use page::{CrawledPage, Outcome, pages_after};
use service::Crawls;
pub use worker::{Archives, Worker, WorkerSettings, imports, session_parameters};

/// Reads a job by its id.
use job::find as find_job;
/// Reads the newest jobs.
use job::newest as newest_jobs;

use holdfast_crawl_state::{
    command, date, decode, encode, extended, foreign, frontier, job, millis, options, page, rules,
    service, unreadable,
};
