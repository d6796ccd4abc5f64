//! The `engine links` command.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod check;
mod check_options;
pub mod client;
mod console;
pub mod credentials;
mod options;
mod report_file;

pub use check::{LocalChecker, StartChecker};
pub use options::completed;

use clap::{Args, Subcommand};
use holdfast_cli::Connection;
use holdfast_host::Host;
use holdfast_links_state::job::JobOptions;
use holdfast_units::parse_duration;
use std::{process::ExitCode, time::Duration};

/// Check sites for broken links.
#[derive(Debug, Subcommand)]
pub enum Links {
    Check(check::Check),
    #[command(flatten)]
    Talk(console::Talk),
}

/// Options for a link check job.
#[derive(Clone, Debug, Args)]
pub struct How {
    /// Maximum link depth to crawl from a start URL [default: 50]
    #[arg(long, value_name = "LINKS")]
    depth: Option<u32>,
    /// Maximum number of pages to crawl [default: 100000]
    #[arg(long, value_name = "PAGES")]
    max_pages: Option<u64>,
    /// Do not check external links
    #[arg(long)]
    no_external: bool,
    /// Do not check that URL fragments (#anchors) exist in the target page
    #[arg(long)]
    no_fragments: bool,
    /// Do not read the sitemaps listed in robots.txt
    #[arg(long)]
    no_sitemaps: bool,
    /// Also crawl subdomains of the start URLs' hosts
    #[arg(long)]
    subdomains: bool,
    /// Crawl only pages whose path starts with this prefix
    #[arg(long, value_name = "PATH")]
    path_prefix: Option<String>,
    /// Minimum interval between the starts of two requests to the same host, such as 200ms; robots.txt may require a
    /// longer one
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    gap: Option<Duration>,
    /// Number of retries after a transient failure [default: 2]
    #[arg(long, value_name = "TRIES")]
    retries: Option<u32>,
    /// Delay before the first retry; it doubles with each retry [default: 1s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    retry_after: Option<Duration>,
}

impl How {
    fn options(&self) -> JobOptions {
        let mut options = JobOptions {
            subdomains: self.subdomains,
            path_prefix: self.path_prefix.clone(),
            external: !self.no_external,
            fragments: !self.no_fragments,
            sitemaps: !self.no_sitemaps,
            ..JobOptions::default()
        };
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        if let Some(depth) = self.depth {
            options.max_depth = depth;
        }
        if let Some(pages) = self.max_pages {
            options.max_pages = pages;
        }
        if let Some(gap) = self.gap {
            options.gap_ms = millis(gap);
        }
        if let Some(retries) = self.retries {
            options.retries = retries;
        }
        if let Some(pause) = self.retry_after {
            options.retry_after_ms = millis(pause);
        }
        options
    }
}

impl Links {
    /// Returns whether the command stores no persistent state.
    pub fn is_scratch(&self) -> bool {
        matches!(self, Links::Check(_))
    }

    /// Returns an error message if `connection` has options that do not apply to this command.
    pub fn conflict(&self, connection: &Connection) -> Option<&'static str> {
        (self.is_scratch() && connection.names_nodes()).then_some(
            "--endpoint, --api-key-file and --ca-file do not apply to `links check`, which does not connect to a node",
        )
    }
}

/// Runs one command.
pub async fn run(
    host: Host,
    links: Links,
    connection: Connection,
    start: StartChecker,
) -> ExitCode {
    match links {
        Links::Check(check) => check.run(host, connection, start).await,
        Links::Talk(command) => command.run(&host, &connection).await,
    }
}
