//! The list of commands, and those that need the node itself.

#[cfg(all(feature = "columns", feature = "search"))]
pub mod demo;
pub mod embedded;
pub mod etcd;
pub mod keys;
pub mod process;
pub mod serve;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};
use holdfast_cli::{Connection, operations};
use holdfast_node::OFFERED;
use std::ffi::OsString;

/// Holdfast: replicated services for back ends, in one program.
///
/// `engine serve` runs a node, and most other commands talk to one. `engine demo` shows the services at work.
#[derive(Debug, Parser)]
#[command(
    name = "engine",
    version,
    after_help = "Exit codes: 0 done, 1 refused or failed, 2 bad usage or configuration, 3 no node reached, \
                  4 outcome unknown"
)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    Serve(serve::Serve),
    #[cfg(all(feature = "columns", feature = "search"))]
    Demo(demo::Demo),
    Etcd(etcd::Etcd),
    Status(holdfast_cli::status::Status),
    Backup(holdfast_cli::backup::Backup),
    Restore(holdfast_cli::restore::Restore),
    /// See and change who belongs to the cluster
    #[command(subcommand)]
    Cluster(holdfast_cli::cluster::Cluster),
    /// Read and change keys
    #[command(subcommand)]
    Kv(holdfast_kv_cli::Kv),
    /// Check sites for broken links
    #[command(subcommand)]
    Links(holdfast_links_cli::Links),
    Crawl(holdfast_crawl_cli::Crawl),
    Sitemap(holdfast_crawl_cli::sitemap::Sitemap),
    Warc(holdfast_crawl_cli::warc::Warc),
    /// Ask and store in the BitTorrent DHT
    #[command(subcommand)]
    Dht(holdfast_peers_cli::Dht),
    /// Share, find and download files in a Gnutella network
    #[command(subcommand)]
    Gnutella(holdfast_gnutella_cli::Gnutella),
    /// Make, send and check invoices, and record their payments
    #[command(subcommand)]
    Invoices(holdfast_invoices_cli::Invoices),
    /// Pay people and companies over ACH, SEPA and wire, and reconcile the bank's statements
    #[command(subcommand)]
    Payouts(holdfast_payouts_cli::Payouts),
    /// Plan A/B tests, take their events, and report what changed
    #[command(subcommand)]
    Experiments(holdfast_experiments_cli::Experiments),
    /// Serve machine-learning models, and watch their predictions
    #[command(subcommand)]
    Models(holdfast_models_cli::Models),
    /// Make and revoke API keys
    #[command(subcommand)]
    Keys(keys::Keys),
    /// Index documents, and search them with Lucene's query syntax
    #[cfg(feature = "search")]
    #[command(subcommand)]
    Search(holdfast_search_cli::Search),
    /// Run SQL on the tables of the column store
    #[cfg(feature = "columns")]
    Sql(holdfast_columns_cli::sql::Sql),
    /// Import, list and publish the tables of the column store
    #[cfg(feature = "columns")]
    #[command(subcommand)]
    Columns(holdfast_columns_cli::Columns),
}

/// A command line that was read.
pub enum Asked {
    /// A command that is written by hand.
    Command(Arguments),
    /// An operation of a service.
    Operation(operations::Given, Connection),
}

impl Asked {
    /// Reads the command line. Ends the process where it is wrong.
    pub fn read(given: Vec<OsString>) -> Asked {
        let mut command = operations::with_operations(Arguments::command(), OFFERED);
        let matches = command.try_get_matches_from_mut(&given);
        let matches = matches.unwrap_or_else(|error| error.exit());
        match operations::given(&matches, OFFERED) {
            None => Asked::Command(holdfast_links_cli::completed(command, &matches, given)),
            Some(Err(fault)) => {
                let (group, verb) = matches.subcommand().expect("an operation was named");
                let verb = verb.subcommand_name().expect("an operation was named");
                let group = command.find_subcommand_mut(group);
                let verb = group.and_then(|group| group.find_subcommand_mut(verb));
                let verb = verb.expect("it was read");
                verb.error(ErrorKind::InvalidValue, fault).exit()
            }
            Some(Ok(operation)) => match Connection::from_arg_matches(&matches) {
                Ok(connection) => Asked::Operation(operation, connection),
                Err(error) => error.format(&mut command).exit(),
            },
        }
    }
}
