//! Delivers each file to the outbox exactly once, even though the bank removes it and any step may be interrupted.
//!
//! 1. The node writes a copy and a marker under a new random token, in a directory that the bank does not read.
//! 2. The log accepts one token for the file.
//! 3. Any node that sees this copy renames it into the outbox. The rename can succeed only once.
//! 4. A marker without its copy proves that the rename happened. A node that sees neither has a different outbox, and
//!    takes no action.

use super::{
    POLL_INTERVAL, WAKE_DELAY, WorkerContext, WorkerError, drop::DropDir, rerun_if,
    unreserved_in_file,
};
use crate::proposer::read;
use bytes::Bytes;
use holdfast_api::Consistency;
use holdfast_host::{BoxFuture, Moment};
use holdfast_payouts_state::{
    command::Order,
    formats,
    interlock::{ControlState, now},
    store::{self, FileRow},
    types::FileState,
};
use holdfast_planted::planted;
use holdfast_replica::tasks::{Schedule, Task, TaskResult};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{collections::BTreeMap, time::Duration};

const STAGING: &str = ".staging";
/// The time that other nodes wait before delivering a file. The leader goes first, but may have no outbox or a
/// different one.
const HEAD_START: Duration = Duration::from_secs(10);
/// The number of files per read.
const PAGE: i64 = 100;

/// The accounts whose files go into one outbox.
pub(super) struct OutboxAccounts {
    /// The account, or `None` for all accounts except `others`.
    pub account: Option<String>,
    pub others: Vec<String>,
}

pub(super) async fn run(
    context: WorkerContext,
    instance: String,
    outbox: DropDir,
    serves: OutboxAccounts,
) {
    let subject = format!("the outbox {outbox}");
    let random = context.backend.host.rng(&subject);
    let mut handover = Handover {
        context: &context,
        subject: &subject,
        outbox,
        serves,
        random,
        seen: BTreeMap::new(),
        retracted: None,
        is_ready: false,
    };
    let schedule = Schedule::on_every_node("payouts-outbox", POLL_INTERVAL)
        .instance(&instance)
        .woken_by(context.backend.tables.changed_for("payouts"), WAKE_DELAY);
    context.run(schedule, &subject, &mut handover).await;
}

struct Handover<'a> {
    context: &'a WorkerContext,
    subject: &'a str,
    outbox: DropDir,
    serves: OutboxAccounts,
    random: ChaCha8Rng,
    /// The time at which each waiting file was first seen or last tried.
    seen: BTreeMap<i64, Moment>,
    /// The latest withdrawn file that has been processed.
    retracted: Option<String>,
    /// Whether the staging directory exists.
    is_ready: bool,
}

impl Task for Handover<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let result = self.context.watched(self.subject, self.poll()).await;
            self.is_ready &= result.is_ok();
            Ok(rerun_if(result?))
        })
    }
}

impl Handover<'_> {
    async fn poll(&mut self) -> Result<bool, WorkerError> {
        if !self.is_ready {
            self.outbox.make_directory(STAGING).await?;
            self.is_ready = true;
        }
        self.retract().await?;
        let host = &self.context.backend.host;
        let mut seen = BTreeMap::new();
        let mut has_worked = false;
        for state in [FileState::Staged, FileState::Written] {
            let mut after = 0;
            loop {
                let (files, is_paused) = self.waiting(state, after).await?;
                let Some(last) = files.last() else { break };
                after = last.row_id;
                for file in files
                    .into_iter()
                    .filter(|file| !is_paused || file.recalls.is_some())
                {
                    let OutboxAccounts { account, others } = &self.serves;
                    let since = *self.seen.entry(file.row_id).or_insert(host.now());
                    let is_own = account
                        .as_ref()
                        .map_or(!others.contains(&file.account.id), |own| {
                            *own == file.account.id
                        });
                    let is_turn = is_own
                        && (self.context.is_leader() || host.now().since(since) >= HEAD_START);
                    seen.insert(file.row_id, if is_turn { host.now() } else { since });
                    if is_turn {
                        has_worked |= match state {
                            FileState::Staged => self.finish(file.row_id).await?,
                            _ => self.stage(&file).await? && self.finish(file.row_id).await?,
                        };
                    }
                }
            }
        }
        self.seen = seen;
        Ok(has_worked)
    }

    /// Removes withdrawn files and their staged copies from the outbox.
    async fn retract(&mut self) -> Result<(), WorkerError> {
        let all = read(&self.context.backend, Consistency::Stale, |tables| {
            Ok(store::note::<Vec<(String, String)>>(
                tables,
                store::kind::WITHDRAWN,
                "",
            )?)
        });
        let all = all.await?.unwrap_or_default();
        for (id, name) in all
            .iter()
            .take_while(|(id, _)| Some(id) != self.retracted.as_ref())
        {
            for copy in self
                .outbox
                .list(STAGING)
                .await?
                .iter()
                .filter(|copy| copy.starts_with(id))
            {
                self.outbox.remove(&format!("{STAGING}/{copy}")).await?;
            }
            self.outbox.remove(name).await?;
        }
        self.retracted = all.into_iter().next().map(|(id, _)| id);
        Ok(())
    }

    /// Reads a page of the files in a state, and whether payouts are paused.
    async fn waiting(
        &self,
        state: FileState,
        after: i64,
    ) -> Result<(Vec<FileRow>, bool), WorkerError> {
        let now = now(&self.context.backend.host);
        let files = read(&self.context.backend, Consistency::Stale, move |tables| {
            Ok((
                store::files_in(tables, state, after, PAGE)?,
                ControlState::read(tables)?.pause_reason(now).is_some(),
            ))
        });
        Ok(files.await?)
    }

    /// Stages a copy and proposes its token for the file. Returns true if the claim won.
    async fn stage(&mut self, file: &FileRow) -> Result<bool, WorkerError> {
        let row_id = file.row_id;
        let backend = &self.context.backend;
        let on_hold = backend.read_tables(Consistency::Stale, move |tables| {
            store::on_hold_in_file(tables, row_id)
        });
        if on_hold.await?.is_some() {
            return Ok(false);
        }
        let unreserved = unreserved_in_file(backend, &*self.context.books, file.id.clone());
        let unreserved = unreserved.await?;

        let deflated = read(&self.context.backend, Consistency::Stale, move |tables| {
            Ok(store::content(tables, row_id)?)
        })
        .await?;
        let bytes = self
            .context
            .backend
            .host
            .blocking(|_| formats::inflate(&deflated.unwrap_or_default()))
            .await;
        let bytes = Bytes::from(bytes.map_err(|cause| WorkerError::CorruptFile {
            id: file.id.clone(),
            cause,
        })?);
        let token = format!("{}.{:016x}", file.id, self.random.next_u64());
        let (copy, marker) = paths(&token);
        if let Err(error) = self.outbox.put(&copy, bytes).await {
            // A partial copy may be filling the disk.
            let _ = self.outbox.remove(&copy).await;
            return Err(error.into());
        }
        self.outbox.put(&marker, Bytes::from_static(b"\n")).await?;
        if planted!("handed-in-one-step") {
            self.outbox
                .rename(&copy, file.name.as_deref().unwrap_or_default())
                .await?;
        }
        let claim = Order::Staged {
            file: row_id,
            round: file.round,
            token,
            unreserved,
        };
        let is_claimed = self.context.proposer().propose(claim).await?.count > 0;
        if !is_claimed {
            self.outbox.remove(&copy).await?;
            self.outbox.remove(&marker).await?;
        }
        Ok(is_claimed)
    }

    /// Moves the winning copy into the outbox. Returns true if it has been delivered, now or earlier.
    async fn finish(&self, row_id: i64) -> Result<bool, WorkerError> {
        let file = read(
            &self.context.backend,
            Consistency::Linearizable,
            move |tables| Ok(store::file(tables, row_id)?),
        );
        let FileRow {
            state: FileState::Staged,
            token: Some(token),
            name: Some(name),
            id,
            payouts,
            ..
        } = file.await?
        else {
            return Ok(false);
        };
        let (copy, marker) = paths(&token);
        if self.outbox.get(&marker).await?.is_none() {
            return Ok(false);
        }
        // Some servers return a status other than 404 when renaming a missing file, so rely on the listing. On a local
        // disk, the fsync must also have succeeded.
        let mut moved = self.outbox.rename(&copy, &name).await;
        if planted!("retried-under-new-name") && moved.is_err() {
            moved = self.outbox.rename(&copy, &format!("{name}.1")).await;
        }
        let left = self.outbox.list(STAGING).await?;
        let is_left = |path: &str| {
            left.iter()
                .any(|name| path.ends_with(name.as_str()) && name.starts_with(&token))
        };
        if !matches!(moved, Ok(true)) && (is_left(&copy) || !is_left(&marker)) {
            return Ok(moved?);
        }
        if moved.is_err() && matches!(self.outbox, DropDir::Directory(..)) {
            return Ok(moved?);
        }
        self.context
            .proposer()
            .propose(Order::HandedOver {
                file: row_id,
                token: token.clone(),
            })
            .await?;
        tracing::info!(file = id, name, payouts, "delivered a payment file");
        for name in left.iter().filter(|name| name.starts_with(&id)) {
            self.outbox.remove(&format!("{STAGING}/{name}")).await?;
        }
        Ok(true)
    }
}

/// Returns the paths of the copy and the marker for a token.
fn paths(token: &str) -> (String, String) {
    (
        format!("{STAGING}/{token}.part"),
        format!("{STAGING}/{token}.seen"),
    )
}
