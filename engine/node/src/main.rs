//! `engine`: runs a Holdfast node, and talks to one.

mod cli;
mod production;

use clap::CommandFactory;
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
            return production::run(|host| cli::operations::run(host, operation, connection));
        }
    };
    let connection = arguments.connection;
    match arguments.command {
        cli::Command::Serve(_) if connection.is_given() => conflict(
            "--endpoint, --timeout, --api-key-file, --ca-file and --json are for talking to a node, not for `serve`",
        ),
        cli::Command::Serve(serve) => {
            production::start_logs(&serve.log, serve.log_format);
            production::run_node(serve.log_format, |host| cli::serve::run(host, serve))
        }
        #[cfg(all(feature = "columns", feature = "search"))]
        cli::Command::Demo(_) if connection.is_given() => conflict(
            "`demo` starts its own nodes and tells its story in words: it takes only --port, --no-open and --once",
        ),
        #[cfg(all(feature = "columns", feature = "search"))]
        cli::Command::Demo(demo) => production::run(|host| demo.run(host)),
        cli::Command::Etcd(_) => conflict("`etcd` comes first, and takes only etcd's flags"),
        cli::Command::Status(status) => {
            production::run(|host| cli::status::run(host, status, connection))
        }
        cli::Command::Backup(backup) => {
            production::run(|host| cli::backup::run(host, backup, connection))
        }
        cli::Command::Restore(_) if connection.is_for_nodes() => {
            conflict("`restore` fills a folder of this machine and asks no node")
        }
        cli::Command::Restore(restore) => {
            production::run(|host| cli::restore::run(host, restore, connection))
        }
        cli::Command::Cluster(cluster) => match cluster.conflict(&connection) {
            Some(message) => conflict(message),
            None => production::run(|host| cli::cluster::run(host, cluster, connection)),
        },
        cli::Command::Keys(keys) => match keys.conflict(&connection) {
            Some(message) => conflict(message),
            None => production::run(async |host| cli::keys::run(&host, keys, &connection)),
        },
        cli::Command::Links(links) => match links.conflict(&connection) {
            Some(message) => conflict(message),
            None if links.is_scratch() => {
                production::run_scratch(|host| cli::links::run(host, links, connection))
            }
            None => production::run(|host| cli::links::run(host, links, connection)),
        },
        cli::Command::Crawl(_) if connection.names_nodes() => conflict(
            "`crawl URL` runs here and asks no node; `crawl start URL` starts a job on a server",
        ),
        cli::Command::Crawl(crawl) if crawl.local.state.is_some() => {
            production::run(|host| crawl.run(host, connection))
        }
        cli::Command::Crawl(crawl) => production::run_scratch(|host| crawl.run(host, connection)),
        cli::Command::Sitemap(sitemap) if sitemap.local.state.is_some() => {
            production::run(|host| sitemap.run(host, connection))
        }
        cli::Command::Sitemap(sitemap) => {
            production::run_scratch(|host| sitemap.run(host, connection))
        }
        cli::Command::Invoices(invoices) => production::run(|host| invoices.run(host, connection)),
        cli::Command::Payouts(payouts) => production::run(|host| payouts.run(host, connection)),
        cli::Command::Experiments(command) => production::run(|host| command.run(host, connection)),
        cli::Command::Models(command) => production::run(|host| command.run(host, connection)),
        cli::Command::Gnutella(command) => production::run(|host| command.run(host, connection)),
        cli::Command::Warc(warc) => warc.run(&connection),
        cli::Command::Dht(dht) => production::run(|host| cli::dht::run(host, dht, connection)),
        #[cfg(feature = "search")]
        cli::Command::Search(search) => {
            production::run(|host| cli::search::run(host, search, connection))
        }
        #[cfg(feature = "columns")]
        cli::Command::Sql(sql) => {
            production::run(|host| cli::columns::sql::run(host, sql, connection))
        }
        #[cfg(feature = "columns")]
        cli::Command::Columns(columns) => {
            production::run(|host| cli::columns::run(host, columns, connection))
        }
        cli::Command::Kv(kv) => production::run(|host| cli::kv::run(host, kv, connection)),
    }
}

/// Ends the process as bad usage does.
fn conflict(message: &str) -> ! {
    let kind = clap::error::ErrorKind::ArgumentConflict;
    cli::Arguments::command().error(kind, message).exit()
}
