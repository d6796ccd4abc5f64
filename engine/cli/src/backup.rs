use super::{Connection, Failure, finish, print_json, progress::Progress};
use crate::os::{
    Destination, Output,
    files::{Draft, may_replace},
    s3::{self, ObjectDraft},
    stop_signal,
};
use clap::Args;
use holdfast_api::ProblemKind;
use holdfast_client::{BackupQuery, BackupSink, ClientError, wire::Consistency};
use holdfast_cluster::backup::{AGE_MAGIC, Encryption, Head, MAGIC, Recipients};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_units::format_bytes;
use std::{
    io::{self, IsTerminal, Write},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

/// Idle timeout while a node copies its tables or verifies its files.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Back up the data of all services from a running cluster to one file
#[derive(Debug, Args)]
#[command(
    after_help = "The file contains every write acknowledged before the command started. It is verified as it is received, and is renamed into
place only when complete. Requires the `admin` scope. Restore it with `engine restore`."
)]
pub struct Backup {
    /// Output file, s3://BUCKET/KEY, or `-` for standard output. If it is a directory or a URL that ends with /, the file is named after the current time
    file: PathBuf,
    /// Include the blobs of the node that serves the backup
    #[arg(long)]
    blobs: bool,
    /// Back up the node's local state without contacting the other members; works without a quorum
    #[arg(long)]
    stale: bool,
    /// Succeed even if a service is missing from the backup because it is disabled on the node that serves it
    #[arg(long)]
    partial: bool,
    /// Encrypt the file to this age public key (age1...); can be repeated
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,
}

struct Sink {
    to: Writer,
    recipients: Recipients,
    encryption: Encryption,
    bytes: u64,
    progress: Progress,
}

enum Writer {
    File(Draft),
    Object(ObjectDraft),
    Stream(Output),
}

impl Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Writer::File(draft) => draft.write(bytes),
            Writer::Object(draft) => draft.write_all(bytes),
            Writer::Stream(output) => output.write_all(bytes),
        }
    }
}

impl Sink {
    fn finish(mut self) -> io::Result<()> {
        self.to.write(&self.encryption.finish()?)?;
        match self.to {
            Writer::File(draft) => draft.finish(),
            Writer::Object(draft) => draft.finish(),
            Writer::Stream(mut output) => output.finish(),
        }
    }
}

impl BackupSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        self.progress.report(format_bytes(self.bytes));
        self.to.write(&self.encryption.update(bytes)?)
    }

    fn begin_again(&mut self, reason: &str) -> io::Result<bool> {
        match &mut self.to {
            Writer::File(draft) => draft.clear()?,
            Writer::Object(draft) => draft.clear(),
            Writer::Stream(_) => return Ok(false),
        }
        eprintln!("restarting the backup: {reason}");
        self.bytes = 0;
        self.encryption = self.recipients.encrypt()?;
        Ok(true)
    }
}

/// Takes the backup. A signal removes the partial file.
pub async fn run(host: Host, backup: Backup, connection: Connection) -> ExitCode {
    finish(
        match first(backup.save(&host, &connection), stop_signal()).await {
            First::One(saved) => saved,
            First::Other(signal) => Err(Failure::Incomplete(format!(
                "{signal}: no backup was saved"
            ))),
        },
    )
}

impl Backup {
    async fn save(mut self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let recipients = Recipients::parse(&self.encrypt_to);
        let recipients =
            recipients.map_err(|error| Failure::Invalid(format!("--encrypt-to: {error}")))?;
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let to = self.open(host, recipients.extension())?;
        let is_file = !matches!(to, Writer::Stream(_));
        let query = BackupQuery {
            blobs: self.blobs,
            consistency: if self.stale {
                Consistency::Stale
            } else {
                Consistency::Linearizable
            },
        };
        let mut sink = Sink {
            to,
            encryption: recipients.encrypt()?,
            recipients,
            bytes: 0,
            progress: Progress::every(host, PROGRESS_INTERVAL),
        };
        let (head, bytes) = client
            .backup(query, &mut sink)
            .await
            .map_err(|error| self.write_failure(error))?
            .map_err(explain)?;
        sink.finish().map_err(|error| self.write_failure(error))?;
        warn_of_gaps(&head);
        let line = format!(
            "saved {} ({}): {}",
            self.file.display(),
            format_bytes(bytes),
            describe(&head)
        );
        match (is_file, connection.json) {
            (true, true) => {
                print_json(&serde_json::json!({"file": self.file, "bytes": bytes, "backup": head}))?
            }
            (true, false) => println!("{line}"),
            (false, _) => eprintln!("{line}"),
        }
        if !head.left_out.is_empty() && !self.partial {
            let message = "the backup is incomplete. Take it from a node that runs all services, or pass --partial";
            return Err(Failure::Incomplete(message.to_owned()));
        }
        Ok(())
    }

    fn open(&mut self, host: &Host, extension: &str) -> Result<Writer, Failure> {
        if self.file.as_os_str() == "-" {
            return if io::stdout().is_terminal() {
                Err(Failure::Invalid(
                    "cannot write a backup to a terminal: specify a file".to_owned(),
                ))
            } else {
                Ok(Writer::Stream(Output::open(None)?))
            };
        }
        let magic = if self.encrypt_to.is_empty() {
            MAGIC
        } else {
            AGE_MAGIC
        };
        let time = holdfast_api::rfc3339(host.unix_time()).replace(':', "");
        let name = format!("holdfast-{time}.{extension}");
        let not_a_backup = || io::Error::other("it already exists and is not a backup");
        if s3::is_directory(&self.file) {
            self.file.push(&name);
        }
        let opened = if !holdfast_objects::is_url(&self.file) {
            Destination::find(&mut self.file, &name).and_then(|destination| match destination {
                Destination::File(path) if !may_replace(&path, magic) => Err(not_a_backup()),
                Destination::File(path) => Draft::begin(&path).map(Writer::File),
                Destination::Stream => Output::open(Some(&self.file)).map(Writer::Stream),
            })
        } else if may_replace(&self.file, magic) {
            ObjectDraft::begin(&self.file).map(Writer::Object)
        } else {
            Err(not_a_backup())
        };
        opened.map_err(|error| self.write_failure(error))
    }

    /// Converts a write error. A closed pipe is a failure too, because the reader's backup is incomplete.
    fn write_failure(&self, error: io::Error) -> Failure {
        Failure::Incomplete(format!("cannot write {}: {error}", self.file.display()))
    }
}

/// Adds a hint to an error.
fn explain(error: ClientError) -> Failure {
    match error.problem_kind() {
        Some(ProblemKind::UnknownRoute) => Failure::Incomplete(
            "this node's version does not support backups: stop it and copy its data directory"
                .to_owned(),
        ),
        Some(ProblemKind::NoLeader | ProblemKind::ReadTimeout) => Failure::Incomplete(format!(
            "{error}. Without a quorum, use --stale to back up one node's local state"
        )),
        _ => error.into(),
    }
}

/// Summarises the contents of a backup in one line.
pub fn describe(head: &Head) -> String {
    let noun = if head.keys == 1 { "key" } else { "keys" };
    let mut parts = vec![
        format!("{} {noun} at revision {}", head.keys, head.revision),
        "tables".to_owned(),
    ];
    parts.extend(head.groups.keys().cloned());
    parts.extend(head.has_blobs.then(|| "blobs".to_owned()));
    format!(
        "cluster `{}` at {}; {}",
        head.cluster,
        head.taken_at,
        parts.join(", ")
    )
}

/// Prints a warning for each kind of data that a backup may lack.
pub fn warn_of_gaps(head: &Head) {
    if head.is_stale {
        eprintln!(
            "warning: this is a stale backup of node {}, and may lack writes that the cluster had acknowledged",
            head.node
        );
    }
    if head.unconfirmed > 0 {
        eprintln!(
            "warning: the last {} entries of that node's log are not in the backup. Keep its data directory: `engine \
             cluster recover` preserves all of them",
            head.unconfirmed
        );
    }
    for name in &head.left_out {
        eprintln!(
            "warning: `{name}` is disabled on node {}, so its data is not in the backup",
            head.node
        );
    }
}
