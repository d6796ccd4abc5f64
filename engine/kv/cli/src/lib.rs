//! The commands of `engine kv`, and the [`flags`] of `engine etcd`.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

pub mod flags;
mod lines;
mod lock;
mod migrate;
pub mod records;

use bytes::Bytes;
use clap::{Args, Subcommand};
use holdfast_api::ProblemKind;
use holdfast_cli::{
    Connection, Failure, finish, print_json, progress::Progress, readable, table::Table,
};
use holdfast_client::{
    Client, Condition, RangeQuery, WatchItem, after_prefix,
    wire::{Consistency, KeySet, KeyValue, RangeReply, WatchEvent, WatchLine},
};
use holdfast_host::Host;
use std::{
    io::{self, IsTerminal, Read, Write},
    process::ExitCode,
    time::Duration,
};

/// The maximum number of pairs that `list` requests per page.
const PAGE: u64 = 1000;
/// The interval between progress reports of a long-running command.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Read and write keys.
#[derive(Debug, Subcommand)]
pub enum Kv {
    /// Set the value of a key
    #[command(alias = "set")]
    Put(Put),
    /// Get a key, or all keys with a prefix
    Get(Get),
    /// Delete a key, or all keys with a prefix
    #[command(aliases = ["del", "rm"])]
    Delete(Delete),
    /// List keys with their version and last modified revision
    List(List),
    /// Watch keys for changes
    Watch(Watch),
    /// Compact history up to a revision
    Compact(Compact),
    Lock(lock::Lock),
    Export(lines::Export),
    Import(lines::Import),
    Migrate(migrate::Migrate),
}

/// Set the value of a key.
#[derive(Debug, Args)]
pub struct Put {
    /// The key
    key: String,
    /// The value; `-` reads it from standard input
    #[arg(allow_negative_numbers = true)]
    value: String,
    /// Write only if the key was last modified at this revision; 0 means only if it does not exist
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Attach the key to this lease, so it is deleted when the lease ends; create one with `engine kv grant`
    #[arg(long, value_name = "ID")]
    lease: Option<String>,
}

/// Get a key, or all keys with a prefix.
#[derive(Debug, Args)]
pub struct Get {
    /// The key, or the prefix with --prefix
    key: String,
    /// Print all keys that start with KEY, one per line: key, tab, value
    #[arg(long)]
    prefix: bool,
    /// Read at this revision
    #[arg(long)]
    revision: Option<u64>,
    /// Read the node's local state, which may be stale, without contacting other members
    #[arg(long)]
    stale: bool,
    /// Do not append a newline on a terminal; files and pipes always get exactly the stored bytes
    #[arg(long, conflicts_with = "prefix")]
    raw: bool,
}

/// Delete a key, or all keys with a prefix.
#[derive(Debug, Args)]
pub struct Delete {
    /// The key, or the prefix with --prefix
    key: String,
    /// Delete all keys that start with KEY; more than 100,000 are deleted in batches, each at its own revision
    #[arg(long)]
    prefix: bool,
}

/// List keys with their version and last modified revision.
#[derive(Debug, Args)]
pub struct List {
    /// List only keys with this prefix
    #[arg(default_value = "")]
    prefix: String,
}

/// Watch keys for changes.
#[derive(Debug, Args)]
pub struct Watch {
    /// Watch only keys with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// Start at this revision instead of the current one
    #[arg(long, value_name = "REVISION")]
    from: Option<u64>,
}

/// Compact history up to a revision.
#[derive(Debug, Args)]
pub struct Compact {
    /// The oldest revision to keep
    revision: u64,
}

/// Runs one command.
pub async fn run(host: Host, kv: Kv, connection: Connection) -> ExitCode {
    let host = &host;
    let connection = &connection;
    finish(match kv {
        Kv::Put(put) => put.run(host, connection).await,
        Kv::Get(get) => get.run(host, connection).await,
        Kv::Delete(delete) => delete.run(host, connection).await,
        Kv::List(list) => list.run(host, connection).await,
        Kv::Watch(watch) => watch.run(host, connection).await,
        Kv::Compact(compact) => compact.run(host, connection).await,
        Kv::Lock(lock) => match lock.run(host, connection).await {
            Ok(code) => return ExitCode::from(code),
            Err(failure) => Err(failure),
        },
        Kv::Export(export) => export.run(host, connection).await,
        Kv::Import(import) => import.run(host, connection).await,
        Kv::Migrate(migrate) => migrate.run(host, connection).await,
    })
}

impl Put {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let value = if self.value == "-" {
            let mut bytes = Vec::new();
            io::stdin().lock().read_to_end(&mut bytes)?;
            Bytes::from(bytes)
        } else {
            Bytes::from(self.value)
        };
        let condition = match self.if_revision {
            None => Condition::None,
            Some(0) => Condition::Absent,
            Some(revision) => Condition::ModRevision(revision),
        };
        let client = connection.client(host).await?;
        let key = self.key.as_bytes();
        let reply = match &self.lease {
            Some(lease) => client.put_leased(key, value, condition, lease).await?,
            None => client.put(key, value, condition).await?,
        };
        if connection.json {
            print_json(&reply)?;
        } else {
            writeln!(io::stdout(), "revision {}", reply.revision)?;
        }
        Ok(())
    }
}

impl Get {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let consistency = if self.stale {
            Consistency::Stale
        } else {
            Consistency::Linearizable
        };
        if self.prefix {
            let query = RangeQuery {
                keys: KeySet::prefix(self.key.into_bytes()),
                revision: self.revision,
                consistency,
                ..RangeQuery::default()
            };
            return all_pages(&client, query, |page| {
                if connection.json {
                    return print_json(page);
                }
                let mut out = io::stdout().lock();
                for KeyValue { key, value, .. } in &page.kvs {
                    let value = value.as_ref().map_or(&b""[..], |value| &value.0);
                    writeln!(out, "{}\t{}", readable(&key.0), readable(value))?;
                }
                out.flush()
            })
            .await;
        }
        let reply = client
            .get(self.key.as_bytes(), self.revision, consistency)
            .await?
            .ok_or_else(|| not_found(&self.key))?;
        if connection.json {
            print_json(&reply)?;
            return Ok(());
        }
        let mut out = io::stdout().lock();
        let value = reply.pair.value.unwrap_or_default();
        out.write_all(&value.0)?;
        if out.is_terminal() && !self.raw && !value.0.ends_with(b"\n") {
            out.write_all(b"\n")?;
        }
        out.flush()?;
        Ok(())
    }
}

impl Delete {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let reply = if self.prefix {
            let mut progress = Progress::every(host, REPORT_INTERVAL);
            let report = |deleted| progress.report(format_args!("deleted {deleted}"));
            client.delete_prefix(self.key.as_bytes(), report).await?
        } else {
            client.delete(self.key.as_bytes(), Condition::None).await?
        };
        if connection.json {
            print_json(&reply)?;
        } else if reply.deleted == 0 && !self.prefix {
            return Err(not_found(&self.key));
        } else {
            let deleted = reply.deleted;
            let revision = reply.revision;
            writeln!(io::stdout(), "deleted {deleted}, revision {revision}")?;
        }
        Ok(())
    }
}

impl List {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let query = RangeQuery {
            keys: KeySet::prefix(self.prefix.into_bytes()),
            keys_only: true,
            ..RangeQuery::default()
        };
        let mut table = Table::new("KEY\tVERSION\tCHANGED");
        all_pages(&client, query, |page| {
            if connection.json {
                return print_json(page);
            }
            let rows = page.kvs.iter().map(|pair| {
                let key = readable(&pair.key.0);
                format!(
                    "{key}\tversion {}\trevision {}\n",
                    pair.version, pair.mod_revision
                )
            });
            table.print(&rows.collect::<String>())
        })
        .await
    }
}

/// Reads all pages, at the revision of the first page.
async fn all_pages(
    client: &Client,
    mut query: RangeQuery,
    mut print: impl FnMut(&RangeReply) -> io::Result<()>,
) -> Result<(), Failure> {
    query.limit = Some(PAGE);
    let mut has_begun = false;
    let prefix = query.keys.prefix.clone().unwrap_or_default();
    loop {
        let page = match client.range(&query).await {
            Err(error) if has_begun && error.problem_kind() == Some(ProblemKind::Compacted) => {
                return Err(Failure::Incomplete(format!(
                    "the output is incomplete: {error}. Read it faster, use a narrower prefix, or raise \
                     kv.history_bytes and kv.history_versions. `engine backup` does not depend on history"
                )));
            }
            page => page?,
        };
        has_begun = true;
        print(&page)?;
        let last = page.kvs.last();
        let (true, Some(last)) = (page.more, last) else {
            return Ok(());
        };
        // Appending a zero byte gives the next possible key.
        let next = [&last.key.0[..], &[0]].concat();
        query.keys = KeySet {
            start: Some(next.into()),
            end: after_prefix(&prefix.0).map(Into::into),
            ..KeySet::default()
        };
        query.revision.get_or_insert(page.revision);
    }
}

impl Watch {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let mut watch = client.watch(KeySet::prefix(self.prefix.into_bytes()), self.from);
        loop {
            let item = watch.next().await?;
            let WatchItem::Events { revision, events } = item else {
                continue;
            };
            if connection.json {
                print_json(&WatchLine::Events { revision, events })?;
                continue;
            }
            let mut out = io::stdout().lock();
            for event in &events {
                match event {
                    WatchEvent::Put { kv } => {
                        let value = kv.value.as_ref().map_or(&b""[..], |value| &value.0);
                        let key = readable(&kv.key.0);
                        let value = readable(value);
                        writeln!(out, "{revision}\tput\t{key}\t{value}")?;
                    }
                    WatchEvent::Delete { key } => {
                        writeln!(out, "{revision}\tdelete\t{}", readable(&key.0))?;
                    }
                }
            }
            out.flush()?;
        }
    }
}

impl Compact {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let reply = connection
            .client(host)
            .await?
            .compact(self.revision)
            .await?;
        if connection.json {
            print_json(&reply)?;
        } else {
            let compacted = reply.compact_revision;
            let now = reply.revision;
            writeln!(io::stdout(), "readable from revision {compacted} to {now}")?;
        }
        Ok(())
    }
}

fn not_found(key: &str) -> Failure {
    Failure::Incomplete(format!("key not found: {key}"))
}
