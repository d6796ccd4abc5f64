use super::{Connection, Failure, finish, print_json, progress::Progress};
use crate::os::{
    Output, Place,
    files::{Draft, may_replace},
    stop_signal,
};
use clap::Args;
use holdfast_api::{ProblemKind, units::format_bytes};
use holdfast_client::{BackupQuery, BackupSink, ClientError, wire::Consistency};
use holdfast_cluster::backup::{Head, MAGIC};
use holdfast_host::{
    Host,
    race::{First, first},
};
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

/// The longest silence of a node that copies its tables, or checks its files.
const PATIENCE: Duration = Duration::from_secs(600);
/// The time between two lines that say how much has come.
const TELL: Duration = Duration::from_secs(5);

/// Save the data of all services from a running cluster into one file
#[derive(Debug, Args)]
#[command(after_help = "\
The file has every write that was acknowledged before the command began. It is checked as it comes, and gets its name only
when it is whole. It is not encrypted. Needs the scope `admin`. `engine restore` reads it.")]
pub struct Backup {
    /// Where to save it; `-` is standard output. In a folder it is named after the time
    file: PathBuf,
    /// Include the blobs of the node that answers
    #[arg(long)]
    blobs: bool,
    /// Take what the node has, without asking the others; works without a majority
    #[arg(long)]
    stale: bool,
    /// Succeed even if a service of the cluster is switched off at the node that answers, and so is not in the file
    #[arg(long)]
    partial: bool,
}

struct Sink {
    to: To,
    bytes: u64,
    progress: Progress,
}

enum To {
    File(Draft),
    Stream(Output),
}

impl BackupSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        self.progress.tell(format_bytes(self.bytes));
        match &mut self.to {
            To::File(draft) => draft.write(bytes),
            To::Stream(output) => output.write_all(bytes),
        }
    }

    fn begin_again(&mut self, why: &str) -> io::Result<bool> {
        let To::File(draft) = &mut self.to else {
            return Ok(false);
        };
        eprintln!("beginning again: {why}");
        self.bytes = 0;
        draft.clear().map(|()| true)
    }
}

/// Takes the backup. A signal removes what has come of it.
pub async fn run(host: Host, backup: Backup, connection: Connection) -> ExitCode {
    finish(
        match first(backup.save(&host, &connection), stop_signal()).await {
            First::One(saved) => saved,
            First::Other(signal) => {
                Err(Failure::Incomplete(format!("{signal}: there is no backup")))
            }
        },
    )
}

impl Backup {
    async fn save(mut self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client_for(host, Some(PATIENCE)).await?;
        let to = self.open(host)?;
        let is_file = matches!(to, To::File(_));
        let query = BackupQuery {
            blobs: self.blobs,
            consistency: match self.stale {
                true => Consistency::Stale,
                false => Consistency::Linearizable,
            },
        };
        let mut sink = Sink {
            to,
            bytes: 0,
            progress: Progress::every(host, TELL),
        };
        let (head, bytes) = client
            .backup(query, &mut sink)
            .await
            .map_err(|error| self.unwritten(error))?
            .map_err(explain)?;
        let finished = match sink.to {
            To::File(draft) => draft.finish(),
            To::Stream(mut output) => output.finish(),
        };
        finished.map_err(|error| self.unwritten(error))?;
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
            let told = "the backup is not whole. Take it at a node that has all services, or say --partial";
            return Err(Failure::Incomplete(told.to_owned()));
        }
        Ok(())
    }

    fn open(&mut self, host: &Host) -> Result<To, Failure> {
        if self.file.as_os_str() == "-" {
            return match io::stdout().is_terminal() {
                true => Err(Failure::Invalid(
                    "a backup is not for a terminal: name a file".to_owned(),
                )),
                false => Ok(To::Stream(Output::open(None)?)),
            };
        }
        let time = holdfast_api::rfc3339(host.unix_time()).replace(':', "");
        let opened =
            Place::find(&mut self.file, &format!("holdfast-{time}.backup")).and_then(|place| {
                match place {
                    Place::File(path) if !may_replace(&path, MAGIC) => {
                        Err(io::Error::other("it is there, and is no backup"))
                    }
                    Place::File(path) => Draft::begin(&path).map(To::File),
                    Place::Stream => Output::open(Some(&self.file)).map(To::Stream),
                }
            });
        opened.map_err(|error| self.unwritten(error))
    }

    /// A closed pipe is a failure, too: the reader has no backup.
    fn unwritten(&self, error: io::Error) -> Failure {
        Failure::Incomplete(format!(
            "{} cannot be written: {error}",
            self.file.display()
        ))
    }
}

/// Adds advice to a failure.
fn explain(error: ClientError) -> Failure {
    match error.refusal() {
        Some(ProblemKind::UnknownRoute) => Failure::Incomplete(
            "this node runs a version that takes no backups: stop it, and copy its data folder"
                .to_owned(),
        ),
        Some(ProblemKind::NoLeader | ProblemKind::ReadTimeout) => Failure::Incomplete(format!(
            "{error}. Without a majority, --stale saves what one node has"
        )),
        _ => error.into(),
    }
}

/// Summarises the contents of a backup in one line.
pub fn describe(head: &Head) -> String {
    let mut parts = vec![
        format!("{} keys at revision {}", head.keys, head.revision),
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
            "warning: the last {} entries of that node's log are not in it. Keep its folder: `engine cluster recover` goes on with all of them",
            head.unconfirmed
        );
    }
    for name in &head.left_out {
        eprintln!(
            "warning: `{name}` is switched off at node {}, so its data are not in the backup",
            head.node
        );
    }
}
