//! The `engine search` commands that involve more than one API operation.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod export;
mod index;
mod parse;

use clap::Subcommand;
use holdfast_cli::{Connection, finish};
use holdfast_host::Host;
use indicatif::{ProgressBar, ProgressStyle};
use std::{process::ExitCode, time::Duration};

/// The timeout for a batch of documents.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Subcommand)]
pub enum Search {
    Index(index::Index),
    Parse(parse::Parse),
    Export(export::Export),
}

pub async fn run(host: Host, command: Search, connection: Connection) -> ExitCode {
    finish(match command {
        Search::Index(index) => index.run(&host, &connection).await,
        Search::Parse(parse) => parse.run(&connection),
        Search::Export(export) => export.run(&host, &connection).await,
    })
}

/// Returns a progress bar that counts documents.
fn progress() -> ProgressBar {
    ProgressBar::no_length().with_style(
        ProgressStyle::with_template("{human_pos} documents  {wide_msg}")
            .expect("the template is right"),
    )
}
