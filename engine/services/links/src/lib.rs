//! The broken-link checker.
//!
//! A [`CheckJob`] crawls a site within its scope, obeys robots.txt (RFC 9309), extracts every kind of link, and checks
//! each distinct target once. A [`LinkResult`] is one link on one page, with its [`Verdict`].
//!
//! [`Links`] is the state machine: it applies commands and results from the replicated log to the tables.
//! [`LinksWorker`] performs the side effects: on the leader, it runs the tasks in the outbox and proposes their
//! results. [`query`] reads the tables. To write a similar service, copy this structure: a schema, a command enum with
//! `apply`, outbox tasks with a `Performer`, and reads.

pub mod api;
mod choice;
mod classify;
mod collect;
mod config;
pub mod directory;
mod launch;
mod perform;
mod probe;
mod replacement;
pub mod report;
mod robots;
mod start_credentials;
mod stream;
mod worker;

pub use choice::{Choice, InvalidChoice};
use command::{Command, LinksError, NewJob, Outcome};
pub use config::{LinksSection, SiteSection};
use holdfast_links_state::packed::PackedLinks;
use holdfast_links_state::query;
use job::{CheckJob, InvalidJobId, JobId, JobOptions, LinkResult, Redirect, Status, Timings};
pub use launch::MANIFEST;
pub use replacement::Replacement;
use service::Links;
pub use start_credentials::with_shared_credentials;
pub use stream::{ReportError, ReportStream};
use verdict::Verdict;
pub use worker::{LinksSettings, LinksWorker};

use holdfast_links_state::{command, identity, job, redirects, service, sweep, userinfo, verdict};
