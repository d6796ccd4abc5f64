//! The command list, and the commands that need the node itself.

#[cfg(feature = "bank")]
mod bank;
#[cfg(feature = "links")]
mod embedded;
pub mod etcd;
pub mod keys;
#[cfg(all(feature = "experiments", feature = "columns"))]
mod parquet;
pub mod process;
pub mod serve;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};
use holdfast_cli::{Connection, Failure, finish, operations, os};
use holdfast_node::{CATALOG, OFFERED};
use std::{
    ffi::OsString,
    io::{self, Write},
    process::ExitCode,
};

/// Holdfast: replicated services for back ends, in one program.
///
/// `engine serve` runs a node, and most other commands connect to one. `engine demo` demonstrates the services.
#[derive(Debug, Parser)]
#[command(
    name = "engine",
    version,
    after_help = "Exit codes: 0 success, 1 rejected or failed, 2 invalid usage or configuration, 3 no node reachable, 4 outcome unknown"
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
    #[cfg(feature = "demo")]
    Demo(holdfast_demo_cli::Demo),
    Etcd(etcd::Etcd),
    Status(holdfast_cli::status::Status),
    Backup(holdfast_cli::backup::Backup),
    Restore(holdfast_cli::restore::Restore),
    Verify(holdfast_cli::verify::Verify),
    /// Print a shell's completion script, for example with `source <(engine completions bash)`
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Show and change cluster membership
    #[command(subcommand)]
    Cluster(holdfast_cli::cluster::Cluster),
    /// Read and write keys
    #[command(subcommand)]
    Kv(holdfast_kv_cli::Kv),
    /// Check sites for broken links
    #[cfg(feature = "links")]
    #[command(subcommand)]
    Links(holdfast_links_cli::Links),
    #[cfg(feature = "crawl")]
    Crawl(holdfast_crawl_cli::Crawl),
    #[cfg(feature = "crawl")]
    Sitemap(holdfast_crawl_cli::sitemap::Sitemap),
    #[cfg(feature = "crawl")]
    Warc(holdfast_crawl_cli::warc::Warc),
    /// Query and store data in the BitTorrent DHT
    #[cfg(feature = "dht")]
    #[command(subcommand)]
    Dht(holdfast_peers_cli::Dht),
    /// Share, find and download files in a Gnutella network
    #[cfg(feature = "gnutella")]
    #[command(subcommand)]
    Gnutella(holdfast_gnutella_cli::Gnutella),
    /// Import bank statements, review their lines, and reconcile the books
    #[cfg(feature = "bank")]
    #[command(subcommand)]
    Bank(bank::Bank),
    /// Create, send and validate invoices, and record their payments
    #[cfg(feature = "invoices")]
    #[command(subcommand)]
    Invoices(holdfast_invoices_cli::Invoices),
    /// Send payouts over ACH, SEPA and wire, and reconcile bank statements
    #[cfg(feature = "payouts")]
    #[command(subcommand)]
    Payouts(holdfast_payouts_cli::Payouts),
    /// Plan A/B tests, ingest their events, and report the results
    #[cfg(feature = "experiments")]
    #[command(subcommand)]
    Experiments(holdfast_experiments_cli::Experiments),
    /// Serve machine-learning models and monitor their predictions
    #[cfg(feature = "models")]
    #[command(subcommand)]
    Models(holdfast_models_cli::Models),
    /// Create and revoke API keys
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

impl Command {
    /// Runs the command.
    pub fn run(self, connection: Connection) -> ExitCode {
        match self {
            Command::Serve(_) if connection.is_given() => conflict(
                "--endpoint, --timeout, --api-key-file, --ca-file and --json are client options, and do not apply to `serve`",
            ),
            Command::Serve(serve) => {
                os::start_logs(&serve.log, serve.log_format);
                process::run_node(serve.log_format, |host| serve::run(host, serve))
            }
            #[cfg(feature = "demo")]
            Command::Demo(_) if connection.is_given() => conflict(
                "`demo` starts its own nodes and prints plain text: it accepts only --port, --no-open and --once",
            ),
            #[cfg(feature = "demo")]
            Command::Demo(demo) => os::run(|host| demo.run(host)),
            Command::Etcd(_) => {
                conflict("`etcd` must be the first argument, and accepts only etcd's flags")
            }
            Command::Status(status) => {
                os::run(|host| holdfast_cli::status::run(host, status, connection))
            }
            Command::Backup(backup) => {
                os::run(|host| holdfast_cli::backup::run(host, backup, connection))
            }
            Command::Restore(_) if connection.is_for_nodes() => {
                conflict("`restore` writes a local directory and does not contact a node")
            }
            Command::Restore(restore) => {
                let resets = &[
                    #[cfg(feature = "ledger")]
                    holdfast_ledger_service::RESET_TIME,
                ];
                os::run(|host| {
                    holdfast_cli::restore::run(host, restore, connection, &CATALOG, resets)
                })
            }
            Command::Verify(_) if connection.is_for_nodes() => {
                conflict("`verify` reads a local directory and does not contact a node")
            }
            Command::Verify(verify) => {
                os::run(|host| holdfast_cli::verify::run(host, verify, connection, &CATALOG))
            }
            Command::Completions { .. } if connection.is_given() => {
                conflict("`completions` prints a script and does not contact a node")
            }
            Command::Completions { shell } => {
                let mut command = operations::with_operations(Arguments::command(), OFFERED);
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut command, "engine", &mut script);
                finish(io::stdout().write_all(&script).map_err(Failure::Io))
            }
            Command::Cluster(cluster) => match cluster.conflict(&connection) {
                Some(message) => conflict(message),
                None => os::run(|host| holdfast_cli::cluster::run(host, cluster, connection)),
            },
            Command::Keys(keys) => match keys.conflict(&connection) {
                Some(message) => conflict(message),
                None => os::run(async |host| keys::run(&host, keys, &connection)),
            },
            #[cfg(feature = "links")]
            Command::Links(links) => match links.conflict(&connection) {
                Some(message) => conflict(message),
                None if links.is_scratch() => os::run_scratch(|host| {
                    holdfast_links_cli::run(host, links, connection, embedded::START_CHECKER)
                }),
                None => os::run(|host| {
                    holdfast_links_cli::run(host, links, connection, embedded::START_CHECKER)
                }),
            },
            #[cfg(feature = "crawl")]
            Command::Crawl(crawl) if connection.names_nodes() && !crawl.is_remote() => conflict(
                "`crawl URL` runs locally and does not contact a node, unless it has --index; `crawl start URL` starts a job on a server",
            ),
            #[cfg(feature = "crawl")]
            Command::Crawl(crawl) if crawl.local.state.is_some() => {
                os::run(|host| crawl.run(host, connection, embedded::crawl::START_CRAWLER))
            }
            #[cfg(feature = "crawl")]
            Command::Crawl(crawl) => {
                os::run_scratch(|host| crawl.run(host, connection, embedded::crawl::START_CRAWLER))
            }
            #[cfg(feature = "crawl")]
            Command::Sitemap(sitemap) if sitemap.local.state.is_some() => {
                os::run(|host| sitemap.run(host, connection, embedded::crawl::START_CRAWLER))
            }
            #[cfg(feature = "crawl")]
            Command::Sitemap(sitemap) => os::run_scratch(|host| {
                sitemap.run(host, connection, embedded::crawl::START_CRAWLER)
            }),
            #[cfg(feature = "bank")]
            Command::Bank(bank) => os::run(|host| bank.run(host, connection)),
            #[cfg(feature = "invoices")]
            Command::Invoices(invoices) => os::run(|host| invoices.run(host, connection)),
            #[cfg(feature = "payouts")]
            Command::Payouts(payouts) => os::run(|host| payouts.run(host, connection)),
            #[cfg(feature = "experiments")]
            Command::Experiments(command) => {
                #[cfg(feature = "columns")]
                let parquet = Some(parquet::to_csv as _);
                #[cfg(not(feature = "columns"))]
                let parquet = None;
                os::run(|host| command.run(host, connection, parquet))
            }
            #[cfg(feature = "models")]
            Command::Models(command) => os::run(|host| command.run(host, connection)),
            #[cfg(feature = "gnutella")]
            Command::Gnutella(command) => os::run(|host| command.run(host, connection)),
            #[cfg(feature = "crawl")]
            Command::Warc(warc) => warc.run(&connection),
            #[cfg(feature = "dht")]
            Command::Dht(dht) => os::run(|host| holdfast_peers_cli::run(host, dht, connection)),
            #[cfg(feature = "search")]
            Command::Search(search) => {
                os::run(|host| holdfast_search_cli::run(host, search, connection))
            }
            #[cfg(feature = "columns")]
            Command::Sql(sql) => {
                os::run(|host| holdfast_columns_cli::sql::run(host, sql, connection))
            }
            #[cfg(feature = "columns")]
            Command::Columns(columns) => {
                os::run(|host| holdfast_columns_cli::run(host, columns, connection))
            }
            Command::Kv(kv) => os::run(|host| holdfast_kv_cli::run(host, kv, connection)),
        }
    }
}

/// Exits with a usage error.
fn conflict(message: &str) -> ! {
    let kind = ErrorKind::ArgumentConflict;
    Arguments::command().error(kind, message).exit()
}

/// A parsed command line.
pub enum Invocation {
    /// A hand-written command.
    Command(Arguments),
    /// An operation of a service.
    Operation(operations::Given, Connection),
}

impl Invocation {
    /// Parses the command line. Exits the process if it is invalid.
    pub fn read(arguments: Vec<OsString>) -> Invocation {
        let mut command = operations::with_operations(Arguments::command(), OFFERED);
        let matches = command.try_get_matches_from_mut(&arguments);
        let matches = matches.unwrap_or_else(|error| error.exit());
        match operations::given(&matches, OFFERED) {
            #[cfg(not(feature = "links"))]
            None => Invocation::Command(
                Arguments::from_arg_matches(&matches)
                    .unwrap_or_else(|error| error.format(&mut command).exit()),
            ),
            #[cfg(feature = "links")]
            None => {
                Invocation::Command(holdfast_links_cli::completed(command, &matches, arguments))
            }
            Some(Err(message)) => {
                let (group, verb) = matches.subcommand().expect("an operation was named");
                let verb = verb.subcommand_name().expect("an operation was named");
                let group = command.find_subcommand_mut(group);
                let verb = group.and_then(|group| group.find_subcommand_mut(verb));
                let verb = verb.expect("the subcommand was just parsed");
                verb.error(ErrorKind::InvalidValue, message).exit()
            }
            Some(Ok(operation)) => match Connection::from_arg_matches(&matches) {
                Ok(connection) => Invocation::Operation(operation, connection),
                Err(error) => error.format(&mut command).exit(),
            },
        }
    }
}
