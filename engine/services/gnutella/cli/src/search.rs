//! `engine gnutella search`.

use super::{Failure, Node, counted};
use clap::Args;
use holdfast_gnutella_service::{
    Found,
    api::{GetSearch, SearchName, SearchRequest, StartSearch},
};
use holdfast_units::{format_bytes, parse_duration};
use std::{
    io::{self, IsTerminal},
    time::Duration,
};

/// The number of results at which the network stops a search.
const ENOUGH_RESULTS: usize = 50;

/// Search for files whose names contain all the given words
///
/// Prints the name, size, number of sources and hash of each file. Download one with `engine gnutella get HASH`.
#[derive(Debug, Args)]
pub struct Search {
    /// Search words, or a hash
    #[arg(value_name = "WORDS", required = true)]
    words: Vec<String>,
    /// Maximum time to wait for more results
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    wait: Duration,
}

impl Search {
    pub(super) async fn run(self, node: &Node) -> Result<(), Failure> {
        let client = &node.client;
        let words = self.words.join(" ");
        let until = client.host().now().saturating_add(self.wait);
        let mut search = client.ask::<StartSearch>(&SearchRequest { words }).await?;
        let name = SearchName {
            id: search.id.clone(),
            wait: true,
        };
        let is_watched = io::stderr().is_terminal();
        while !search.is_over && client.host().now() < until {
            if is_watched {
                eprint!(
                    "\r\x1b[Ksearching: {} so far",
                    counted(search.results.len() as u64, "file")
                );
            }
            search = client.ask::<GetSearch>(&name).await?;
        }
        if is_watched {
            eprint!("\r\x1b[K");
        }
        if search.results.is_empty() && search.is_unserved {
            let message = "no ultrapeer ran the search; `engine gnutella peers` shows how long each has been idle";
            return Err(Failure::Incomplete(message.to_owned()));
        }
        if search.results.is_empty() {
            let hint = "a file name must contain every search term as a whole word, and the node's own files are not searched; \
             `engine gnutella peers` shows the nodes that were queried";
            return Err(Failure::Incomplete(format!("no results: {hint}")));
        }
        if search
            .results
            .iter()
            .map(|found| found.sources.len())
            .sum::<usize>()
            >= ENOUGH_RESULTS
        {
            eprintln!(
                "note: results may be incomplete, because a search stops at about {ENOUGH_RESULTS} results; add words to narrow it"
            );
        }
        Ok(search
            .results
            .iter()
            .try_for_each(|found| node.print(found, line))?)
    }
}

fn line(found: &Found) -> String {
    let sources = counted(found.sources.len() as u64, "source");
    format!(
        "{}\t{}\t{sources}\t{}",
        found.name,
        format_bytes(found.size),
        found.hash
    )
}
