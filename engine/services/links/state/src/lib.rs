//! The tables of check jobs, pages and links, with their commands and queries.

pub mod command;
pub mod compare;
pub mod identity;
mod intake;
pub mod job;
mod link;
pub mod packed;
pub mod query;
pub mod redirects;
mod results;
pub mod service;
pub mod sweep;
pub mod userinfo;
pub mod verdict;

use holdfast_units::time;
use job::{CheckJob, JobId, JobOptions, LinkResult, Redirect, Status, Timings};
use verdict::Verdict;
