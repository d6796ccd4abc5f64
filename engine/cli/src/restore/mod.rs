mod directory;

use super::{
    Connection, Failure,
    backup::{describe, warn_of_gaps},
    finish, print_json,
};
use crate::os::{
    exists,
    files::real_path,
    s3,
    service::{give_to_owner, keep_private},
    without_parents,
};
use crate::progress::with_spinner;
use clap::Args;
use directory::Backups;
use holdfast_api::{launch::GroupResets, rfc3339};
use holdfast_cluster::{
    Catalog,
    backup::{
        BackupError, Head, Identities, Redated, ResetError, Target, check_with, future_time,
        restore, restore_and_reset_time,
    },
    config::ClusterSection,
};
use holdfast_host::{FrozenFile, Host, UnixTime, read_file, tokio_host::make_files_private};
use rand_chacha::rand_core::Rng;
use std::{path::PathBuf, process::ExitCode, sync::Arc};

/// Maximum size of a file with private keys.
const MAX_IDENTITY_BYTES: u64 = 1 << 20;

/// Create the data directory of a new cluster from a backup
#[derive(Debug, Args)]
#[command(
    after_help = "The new cluster has one member. Start it, then start the others with empty directories and run `engine cluster add` for each.
Restore only once: two restored directories are two clusters. The whole backup is verified before anything is written."
)]
pub struct Restore {
    /// A file or s3:// object saved by `engine backup`, or by `etcdctl snapshot save` from a Holdfast node. With --list or
    /// --newest, a directory or s3:// prefix
    file: PathBuf,
    /// The target directory; it must be empty or not exist
    #[arg(long, value_name = "DIR", required_unless_present_any = ["check", "list"])]
    data: Option<PathBuf>,
    /// The node's ID in the new cluster
    #[arg(long, value_name = "NUMBER", default_value = "1", value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,
    /// For `engine etcd`: the node's peer URL, such as http://10.0.0.1:2380. The node ID is derived from it, as joining
    /// members expect
    #[arg(long, value_name = "URL", conflicts_with_all = ["id", "check"], value_parser = parse_peer_url)]
    peer_url: Option<(u64, String)>,
    /// The new cluster's name [default: that of the cluster in the backup]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    cluster_name: Option<String>,
    /// Increase the key revision by this amount and compact the history. Clients that have seen revisions newer than
    /// the backup then read again instead of waiting for changes indefinitely
    #[arg(long, value_name = "NUMBER", default_value = "0", value_parser = clap::value_parser!(u64).range(..1 << 48))]
    skip_revisions: u64,
    /// Move the cluster's time back to now, after wrong clocks have put it in the future. Ledger records that are dated in
    /// the future get new timestamps
    #[arg(long, conflicts_with_all = ["check", "list"])]
    reset_time: bool,
    /// A file with the age private key of an encrypted backup
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Only verify the backup and show its contents
    #[arg(long, conflicts_with_all = ["data", "cluster_name"])]
    check: bool,
    /// Use the newest backup in the directory. Fails if its backups may be of different clusters
    #[arg(long)]
    newest: bool,
    /// Only list the backups in the directory, oldest first
    #[arg(long, conflicts_with_all = ["data", "id", "peer_url", "cluster_name", "skip_revisions", "identity", "check", "newest"])]
    list: bool,
}

/// Parses a peer URL and returns it with the member ID derived from it.
fn parse_peer_url(url: &str) -> Result<(u64, String), &'static str> {
    let address =
        holdfast_kv::peer_address(url).ok_or("expected http://HOST:PORT or https://HOST:PORT")?;
    Ok((holdfast_kv::member_id(&address), url.to_owned()))
}

/// Restores or verifies a backup. `resets` are the groups that `--reset-time` rewrites.
pub async fn run(
    host: Host,
    restore: Restore,
    connection: Connection,
    catalog: &'static Catalog,
    resets: GroupResets,
) -> ExitCode {
    finish(restore.run(&host, &connection, catalog, resets).await)
}

impl Restore {
    async fn run(
        mut self,
        host: &Host,
        connection: &Connection,
        catalog: &'static Catalog,
        resets: GroupResets,
    ) -> Result<(), Failure> {
        if self.list {
            let backups = Backups::find(host, &self.file).await?;
            if connection.json {
                return Ok(backups.print_json()?);
            }
            return Ok(backups.print()?);
        }
        if self.newest {
            let backups = Backups::find(host, &self.file).await?;
            self.file = backups.newest(host.unix_time())?;
            eprintln!("using {}", self.file.display());
        }

        let name = self.file.display();
        let file = self.open(host).await?;
        let target = self.target(host)?;
        let keys = self.keys(host).await?;
        make_files_private();
        let now = host.unix_time();
        let resets_time = self.reset_time;
        let done = host.blocking(move |disk| match &target {
            None => Ok((check_with(disk, &file, &keys)?, None)),
            Some(target) if resets_time => {
                restore_and_reset_time(disk, (&file, &keys), target, catalog, now, resets)
                    .map(|(head, reset)| (head, Some(reset)))
            }
            Some(target) => Ok((restore(disk, (&file, &keys), target, catalog)?, None)),
        });
        let done = with_spinner(format!("reading {name}"), done);
        let (head, reset) = done.await.map_err(|error| {
            Failure::Incomplete(match error {
                ResetError::Backup(BackupError::Write { .. }) => {
                    format!("{error}. Fix the problem and restore again")
                }
                ResetError::Backup(BackupError::NotEmpty(_)) => {
                    format!("{error}. Nothing was changed")
                }
                _ if self.check => format!("{name}: {error}"),
                _ => format!("{name}: {error}. Nothing was changed"),
            })
        })?;
        if let Some(directory) = &self.data {
            keep_private(directory);
            // Only root can change ownership; any other user is assumed to run the node.
            let _ = give_to_owner(directory, directory);
        }
        warn_of_gaps(&head);
        if reset.is_none() {
            warn_of_future(&head, now);
        }
        if connection.json {
            return self.print_json(&head, reset.as_ref());
        }
        if let Some(reset) = &reset {
            print_reset(reset);
        }
        self.report(&head);
        Ok(())
    }

    fn print_json(&self, head: &Head, reset: Option<&Redated>) -> Result<(), Failure> {
        let mut output = serde_json::json!({"backup": head, "data": self.data});
        if let Some(Redated {
            from, to, records, ..
        }) = reset
        {
            output["reset_time"] =
                serde_json::json!({"from": rfc3339(*from), "to": rfc3339(*to), "redated": records});
        }
        Ok(print_json(&output)?)
    }

    async fn open(&self, host: &Host) -> Result<Arc<dyn FrozenFile>, Failure> {
        let name = self.file.display();
        let unreadable = |error| Failure::Incomplete(format!("{name}: {error}"));
        if holdfast_objects::is_url(&self.file) {
            return Ok(Arc::new(s3::Object::open(&self.file).map_err(unreadable)?));
        }
        match real_path(&self.file) {
            Some(path) => {
                let opened = host.blocking(move |disk| disk.freeze(&path));
                opened.await.map_err(unreadable)
            }
            None if exists(&self.file) || self.file.as_os_str() == "-" => {
                Err(Failure::Invalid(format!(
                    "{name}: a backup is read twice, so it must be a regular file, not a pipe or a directory. For a directory, add --newest or --list"
                )))
            }
            None => Err(Failure::Invalid(format!("{name}: no such file"))),
        }
    }

    async fn keys(&self, host: &Host) -> Result<Identities, Failure> {
        let Some(file) = &self.identity else {
            return Ok(Identities::default());
        };
        let invalid = |error: &dyn std::error::Error| {
            Failure::Invalid(format!("--identity {}: {error}", file.display()))
        };
        let path = without_parents(file)?;
        let text = host
            .blocking(move |disk| read_file(disk, &path, MAX_IDENTITY_BYTES))
            .await;
        Identities::parse(&text.map_err(|error| invalid(&error))?).map_err(|error| invalid(&error))
    }

    fn target(&self, host: &Host) -> Result<Option<Target>, Failure> {
        let Some(directory) = &self.data else {
            return Ok(None);
        };
        Ok(Some(Target {
            data_dir: without_parents(directory)?,
            node: self.peer_url.as_ref().map_or(self.id, |(id, _)| *id),
            cluster: self
                .cluster_name
                .as_deref()
                .map(|name| (name.to_owned(), identity_of(name))),
            skipped_revisions: self.skip_revisions,
            data_id: host.rng("birth").next_u64(),
        }))
    }

    fn report(&self, head: &Head) {
        let Some(directory) = &self.data else {
            println!("the backup is intact: {}", describe(head));
            return println!("written by data version {}", head.data_version);
        };
        let name = self.cluster_name.as_ref().unwrap_or(&head.cluster);
        let data = quoted(&directory.to_string_lossy());
        let cluster = quoted(name);
        let mut command = format!(
            "engine serve --data {data} --id {} --cluster-name {cluster}",
            self.id
        );
        let id = u64::from_str_radix(&head.cluster_id, 16).unwrap_or_default();
        if self.cluster_name.is_none() && id != identity_of(name) {
            command += &format!(" --set cluster.id={id}");
        }
        if head.groups.contains_key("ledger") {
            command += " --set ledger.enabled=true";
        }
        if head.has_blobs {
            command += " --set blobs.enabled=true";
        }
        if let Some((_, url)) = &self.peer_url {
            command = format!(
                "engine etcd --data-dir {data} --initial-advertise-peer-urls {url} [your other flags]"
            );
        }
        println!("restored {}", describe(head));
        println!(
            "stop any remaining members of the old cluster, then start this node as a single-member cluster:\n  {command}"
        );
        if head.has_auth {
            println!(
                "the old cluster required API keys: add its [auth] section with --config, or the new cluster will \
                 accept unauthenticated requests"
            );
        }
    }
}

fn warn_of_future(head: &Head, now: UnixTime) {
    if let Some(time) = future_time(head, now) {
        eprintln!(
            "warning: the cluster's time in this backup is {}, but this machine's clock reads {}. No new write gets an \
             earlier time than the cluster's, unless you restore with --reset-time",
            rfc3339(time),
            rfc3339(now)
        );
    }
}

fn print_reset(reset: &Redated) {
    let from = rfc3339(reset.from);
    let to = rfc3339(reset.to);
    println!("moved the cluster's time from {from} back to {to}");
    for (kind, count) in &reset.records {
        println!("  re-dated {kind}: {count}");
    }
}

/// Quotes a word for the shell.
fn quoted(word: &str) -> String {
    if word
        .chars()
        .all(|letter| letter.is_alphanumeric() || "/._-".contains(letter))
    {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

fn identity_of(name: &str) -> u64 {
    let name = name.to_owned();
    ClusterSection {
        name,
        ..ClusterSection::default()
    }
    .identity()
}
