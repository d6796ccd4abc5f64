//! `engine`: runs a Holdfast node, and talks to one.

mod cli;

use clap::CommandFactory;
use cli::embedded::{START_CHECKER, START_CRAWLER};
use holdfast_cli::{operations, os};
use holdfast_node::CATALOG;
use std::process::ExitCode;

fn main() -> ExitCode {
    let line: Vec<_> = std::env::args_os().collect();
    match cli::etcd::Etcd::called(&line) {
        Some(etcd) => etcd.run(),
        None => run(cli::Asked::read(line)),
    }
}

fn run(asked: cli::Asked) -> ExitCode {
    let arguments = match asked {
        cli::Asked::Command(arguments) => arguments,
        cli::Asked::Operation(operation, connection) => {
            return os::run(|host| operations::run(host, operation, connection));
        }
    };
    let connection = arguments.connection;
    match arguments.command {
        cli::Command::Serve(_) if connection.is_given() => conflict(
            "--endpoint, --timeout, --api-key-file, --ca-file and --json are for talking to a node, not for `serve`",
        ),
        cli::Command::Serve(serve) => {
            os::start_logs(&serve.log, serve.log_format);
            cli::process::run_node(serve.log_format, |host| cli::serve::run(host, serve))
        }
        #[cfg(all(feature = "columns", feature = "search"))]
        cli::Command::Demo(_) if connection.is_given() => conflict(
            "`demo` starts its own nodes and tells its story in words: it takes only --port, --no-open and --once",
        ),
        #[cfg(all(feature = "columns", feature = "search"))]
        cli::Command::Demo(demo) => os::run(|host| demo.run(host)),
        cli::Command::Etcd(_) => conflict("`etcd` comes first, and takes only etcd's flags"),
        cli::Command::Status(status) => {
            os::run(|host| holdfast_cli::status::run(host, status, connection))
        }
        cli::Command::Backup(backup) => {
            os::run(|host| holdfast_cli::backup::run(host, backup, connection))
        }
        cli::Command::Restore(_) if connection.is_for_nodes() => {
            conflict("`restore` fills a folder of this machine and asks no node")
        }
        cli::Command::Restore(restore) => {
            os::run(|host| holdfast_cli::restore::run(host, restore, connection, &CATALOG))
        }
        cli::Command::Cluster(cluster) => match cluster.conflict(&connection) {
            Some(message) => conflict(message),
            None => os::run(|host| holdfast_cli::cluster::run(host, cluster, connection)),
        },
        cli::Command::Keys(keys) => match keys.conflict(&connection) {
            Some(message) => conflict(message),
            None => os::run(async |host| cli::keys::run(&host, keys, &connection)),
        },
        cli::Command::Links(links) => match links.conflict(&connection) {
            Some(message) => conflict(message),
            None if links.is_scratch() => os::run_scratch(|host| {
                holdfast_links_cli::run(host, links, connection, START_CHECKER)
            }),
            None => os::run(|host| holdfast_links_cli::run(host, links, connection, START_CHECKER)),
        },
        cli::Command::Crawl(_) if connection.names_nodes() => conflict(
            "`crawl URL` runs here and asks no node; `crawl start URL` starts a job on a server",
        ),
        cli::Command::Crawl(crawl) if crawl.local.state.is_some() => {
            os::run(|host| crawl.run(host, connection, START_CRAWLER))
        }
        cli::Command::Crawl(crawl) => {
            os::run_scratch(|host| crawl.run(host, connection, START_CRAWLER))
        }
        cli::Command::Sitemap(sitemap) if sitemap.local.state.is_some() => {
            os::run(|host| sitemap.run(host, connection, START_CRAWLER))
        }
        cli::Command::Sitemap(sitemap) => {
            os::run_scratch(|host| sitemap.run(host, connection, START_CRAWLER))
        }
        cli::Command::Invoices(invoices) => os::run(|host| invoices.run(host, connection)),
        cli::Command::Payouts(payouts) => os::run(|host| payouts.run(host, connection)),
        cli::Command::Experiments(command) => os::run(|host| command.run(host, connection)),
        cli::Command::Models(command) => os::run(|host| command.run(host, connection)),
        cli::Command::Gnutella(command) => os::run(|host| command.run(host, connection)),
        cli::Command::Warc(warc) => warc.run(&connection),
        cli::Command::Dht(dht) => os::run(|host| holdfast_peers_cli::run(host, dht, connection)),
        #[cfg(feature = "search")]
        cli::Command::Search(search) => {
            os::run(|host| holdfast_search_cli::run(host, search, connection))
        }
        #[cfg(feature = "columns")]
        cli::Command::Sql(sql) => {
            os::run(|host| holdfast_columns_cli::sql::run(host, sql, connection))
        }
        #[cfg(feature = "columns")]
        cli::Command::Columns(columns) => {
            os::run(|host| holdfast_columns_cli::run(host, columns, connection))
        }
        cli::Command::Kv(kv) => os::run(|host| holdfast_kv_cli::run(host, kv, connection)),
    }
}

/// Ends the process as bad usage does.
fn conflict(message: &str) -> ! {
    let kind = clap::error::ErrorKind::ArgumentConflict;
    cli::Arguments::command().error(kind, message).exit()
}
