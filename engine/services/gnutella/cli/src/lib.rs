//! `engine gnutella`.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod get;
mod peers;
mod search;
mod share;

use clap::Subcommand;
use holdfast_api::{
    Typed,
    page::{ListRequest, Page},
    show::counted,
};
use holdfast_cli::{Connection, Failure, finish, print_json, table::Table};
use holdfast_client::Client;
use holdfast_host::Host;
use serde::Serialize;
use std::{
    io::{self, Write},
    process::ExitCode,
    time::Duration,
};

/// Timeout for one request. Some requests long-poll for a second.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Subcommand)]
pub enum Gnutella {
    Share(share::Share),
    Search(search::Search),
    Get(get::Get),
    Peers(peers::Peers),
    Downloads(get::Downloads),
}

impl Gnutella {
    pub async fn run(self, host: Host, connection: Connection) -> ExitCode {
        let run = async {
            let client = connection.client_for(&host, Some(TIMEOUT)).await?;
            let node = Node { client, connection };
            match self {
                Gnutella::Share(command) => command.run(&node).await,
                Gnutella::Search(command) => command.run(&node).await,
                Gnutella::Get(command) => command.run(&node).await,
                Gnutella::Peers(command) => command.run(&node).await,
                Gnutella::Downloads(command) => command.run(&node).await,
            }
        };
        finish(run.await)
    }
}

/// The node that a command connects to, and the output format.
struct Node {
    client: Client,
    connection: Connection,
}

impl Node {
    /// Prints a value as a line of JSON, or formatted by `text`.
    fn print<T: Serialize>(&self, value: &T, text: impl FnOnce(&T) -> String) -> io::Result<()> {
        if self.connection.json {
            return print_json(value);
        }
        let mut out = io::stdout().lock();
        writeln!(out, "{}", text(value))?;
        out.flush()
    }

    /// Prints the items of all pages of a list.
    async fn print_all<L, T>(&self, header: &str, text: fn(&T) -> String) -> Result<(), Failure>
    where
        L: Typed<Request = ListRequest, Reply = Page<T>>,
        T: Serialize,
    {
        let mut request = ListRequest::default();
        let mut table = Table::new(header);
        loop {
            let page = self.client.ask::<L>(&request).await?;
            if self.connection.json {
                page.items.iter().try_for_each(print_json)?;
            } else {
                table.print(
                    &page
                        .items
                        .iter()
                        .map(|item| text(item) + "\n")
                        .collect::<String>(),
                )?;
            }
            request.cursor = page.next;
            if request.cursor.is_none() {
                return Ok(());
            }
        }
    }
}

/// Returns the name of a state or role as it appears in JSON.
fn word(state: impl std::fmt::Debug) -> String {
    format!("{state:?}").to_lowercase()
}
