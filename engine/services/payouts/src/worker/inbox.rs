//! Imports bank responses from the inbox.
//!
//! A complete file is first renamed into a private directory, since the bank may reuse its name for the next one. It
//! leaves that directory only once all its facts are in the log.

use super::{POLL_INTERVAL, WorkerContext, WorkerError, drop::DropDir};
use holdfast_host::{BoxFuture, Moment};
use holdfast_payouts_state::formats::{self, ParseError, ParsedResponse, Response};
use holdfast_planted::planted;
use holdfast_replica::tasks::{Next, Schedule, Task, TaskError, TaskResult};
use std::{collections::BTreeMap, time::Duration};

const CLAIMED: &str = ".taken";
const READ: &str = "read";
const REJECTED: &str = "refused";
/// The suffixes of files that are still being uploaded.
const UNFINISHED: [&str; 6] = [
    ".part",
    ".filepart",
    ".partial",
    ".tmp",
    ".crdownload",
    ".new",
];
/// The time for which an unparsable file must stay unchanged before it is rejected. Until then it may be incomplete.
const SETTLING: Duration = Duration::from_secs(30);
/// The poll interval on a non-leader node, and for a WebDAV inbox.
const SELDOM: Duration = Duration::from_secs(5);
/// The length to which a file name is truncated, in bytes.
const MAX_NAME: usize = 200;

pub(super) async fn run(context: WorkerContext, instance: String, inbox: DropDir) {
    let subject = format!("the inbox {inbox}");
    let mut reader = Inbox {
        context: &context,
        subject: &subject,
        inbox,
        unread: BTreeMap::new(),
        is_ready: false,
    };
    let schedule = Schedule::on_every_node("payouts-inbox", SELDOM).instance(&instance);
    context.run(schedule, &subject, &mut reader).await;
}

struct Inbox<'a> {
    context: &'a WorkerContext,
    subject: &'a str,
    inbox: DropDir,
    /// Unparsable files, each with its hash and the time at which that hash was first seen.
    unread: BTreeMap<String, (String, Moment)>,
    /// Whether the inbox's subdirectories exist.
    is_ready: bool,
}

/// A file's hash, and its facts or its parse error.
type Opened = (String, Result<Response, ParseError>);

impl Task for Inbox<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let result = self.context.watched(self.subject, self.poll()).await;
            self.is_ready &= result.is_ok();

            // One bad file must not delay the others, so there is no backoff.
            let is_eager = self.context.is_leader() && matches!(self.inbox, DropDir::Directory(..));
            let delay = if is_eager { POLL_INTERVAL } else { SELDOM };
            result.map_err(|error| TaskError::from(error).retry_after(delay))?;
            Ok(Next::After(delay))
        })
    }
}

impl Inbox<'_> {
    /// Processes all files. A failure in one does not block the others.
    async fn poll(&mut self) -> Result<(), WorkerError> {
        if !self.is_ready {
            for directory in [CLAIMED, READ, REJECTED] {
                self.inbox.make_directory(directory).await?;
            }
            self.is_ready = true;
        }
        let mut outcome = Ok(());
        for claimed in self.inbox.list(CLAIMED).await? {
            outcome = outcome.and(self.import_claimed(&claimed, None).await);
        }
        let mut names = self.inbox.list("").await?;
        names.retain(|name| {
            !name.starts_with('.')
                && !UNFINISHED
                    .iter()
                    .any(|end| name.to_ascii_lowercase().ends_with(end))
        });
        self.unread.retain(|name, _| names.contains(name));
        for name in names
            .iter()
            .filter(|name| ![READ, REJECTED].contains(&name.as_str()))
        {
            outcome = outcome.and(self.take(name).await);
        }
        outcome
    }

    /// Reads and parses a file, if it still exists. Reuses `known` if the hash is unchanged.
    async fn open(&self, path: &str, known: Option<Opened>) -> Result<Option<Opened>, WorkerError> {
        let Some(bytes) = self.inbox.get(path).await? else {
            return Ok(None);
        };
        let open = move |_: &mut dyn holdfast_host::Disk| {
            let hash = formats::hash(&bytes);
            known
                .filter(|(known, _)| *known == hash)
                .unwrap_or_else(|| (hash, formats::read(&bytes)))
        };
        Ok(Some(self.context.backend.host.blocking(open).await))
    }

    async fn take(&mut self, name: &str) -> Result<(), WorkerError> {
        let Some((hash, parsed)) = self.open(name, None).await? else {
            return Ok(());
        };
        if parsed.is_err() {
            let now = self.context.backend.host.now();
            let since = self
                .unread
                .get(name)
                .filter(|(known, _)| *known == hash)
                .map_or(now, |(_, since)| *since);
            self.unread.insert(name.to_owned(), (hash.clone(), since));
            if now.since(since) < SETTLING {
                return Ok(());
            }
        }
        let claimed = format!("{hash}-{}", &name[..name.floor_char_boundary(MAX_NAME)]);
        if self
            .inbox
            .rename(name, &format!("{CLAIMED}/{claimed}"))
            .await?
        {
            self.import_claimed(&claimed, Some((hash, parsed))).await
        } else {
            Ok(())
        }
    }

    async fn import_claimed(
        &self,
        claimed: &str,
        known: Option<Opened>,
    ) -> Result<(), WorkerError> {
        let path = format!("{CLAIMED}/{claimed}");
        let Some((hash, parsed)) = self.open(&path, known).await? else {
            return Ok(());
        };
        let name = claimed.split_once('-').map_or(claimed, |(_, name)| name);
        let target = format!("{}/{claimed}", if parsed.is_ok() { READ } else { REJECTED });
        let parsed = parsed.unwrap_or_else(|reason| {
            Response::Facts(ParsedResponse {
                format: "refused".to_owned(),
                facts: Vec::new(),
                faults: vec![format!(
                    "nothing of it was used: {reason}. It lies in the inbox as {target}"
                )],
            })
        });
        if planted!("answer-moved-first") {
            self.inbox.rename(&path, &target).await?;
        }
        let response = self
            .context
            .proposer()
            .import_response(hash, name, parsed)
            .await?;
        tracing::info!(
            name,
            response.format,
            response.facts,
            response.new,
            response.unmatched,
            faults = response.faults.len(),
            "imported a bank response file"
        );
        self.inbox.rename(&path, &target).await?;
        Ok(())
    }
}
