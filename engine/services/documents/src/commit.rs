//! Commits edits through the log.
//!
//! Each edit builds on the previous one, so a document has one proposal in flight. The edits that arrive meanwhile form
//! the next one. A task makes the proposals, because any of their requests may be cancelled.

use crate::{
    DocumentsError, Rooms,
    apply::{Changes, MAX_CLOCK, apply, author_in, new_author},
    cache::View,
    lifecycle::{Lifecycle, LifecycleCommand},
    load::refresh,
    problem::to_problem,
    replica::Replica,
};
use holdfast_api::{Problem, ProblemKind};
use holdfast_host::{contained, race::yield_now};
use holdfast_tables::{Batch, Caller};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, atomic::Ordering},
};
use tokio::sync::oneshot;

const MAX_BATCH_EDITS: usize = 64;
/// The size of updates at which a batch is full. With one more of the maximum size, it still fits into a log entry.
const BATCH_BYTES: usize = 256 << 10;

/// The edits that wait for a proposal. A document has an entry exactly while it has a [`Committer`].
#[derive(Default)]
pub(crate) struct EditQueues(Mutex<Queues>);

type Queues = BTreeMap<String, Vec<Queued>>;

impl EditQueues {
    fn lock(&self) -> MutexGuard<'_, Queues> {
        self.0.lock().expect("no panic under this lock")
    }
}

struct Queued {
    changes: Changes,
    caller: Caller,
    user: Option<String>,
    /// Whether an earlier proposal with this edit had no effect. It then gets one of its own.
    is_retry: bool,
    reply: oneshot::Sender<Result<bool, Problem>>,
}

/// An edit that has been made in memory. Its result holds only if the edits before it are committed.
struct Staged {
    edit: Queued,
    update: Result<Option<Vec<u8>>, Problem>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Applied,
    Replayed,
    Retry,
}

/// Edits the committed state of a document. Returns whether an earlier request with the caller's idempotency key did.
pub(crate) async fn submit(
    rooms: &Rooms,
    name: &str,
    caller: Caller,
    user: Option<String>,
    changes: Changes,
) -> Result<bool, Problem> {
    let (reply, response) = oneshot::channel();
    let edit = Queued {
        changes,
        caller,
        user,
        is_retry: false,
        reply,
    };
    let has_committer = {
        let mut queues = rooms.edits().lock();
        let has_committer = queues.contains_key(name);
        queues.entry(name.to_owned()).or_default().push(edit);
        has_committer
    };
    if !has_committer {
        let committer = Committer {
            rooms: rooms.clone(),
            name: name.to_owned(),
            edits: VecDeque::new(),
            generation: 0,
            is_finished: false,
        };
        rooms.backend().host.spawn("document", committer.run());
    }

    let interrupted = |_| Problem::new(ProblemKind::OutcomeUnknown, "the edit was interrupted");
    response.await.map_err(interrupted)?
}

/// The task that commits the edits of one document.
struct Committer {
    rooms: Rooms,
    name: String,
    edits: VecDeque<Queued>,
    /// The generation of the staged edits.
    generation: i64,
    is_finished: bool,
}

impl Committer {
    async fn run(mut self) {
        let rooms = self.rooms.clone();
        while self.take_queued() {
            // The edits are taken first, so that each sees everything that was committed before its request.
            let mut lease = rooms.cache().lease(&self.name, View::Committed).await;
            if let Err(problem) = refresh(&rooms, &mut lease, &self.name, View::Committed).await {
                for edit in self.edits.drain(..) {
                    let _ = edit.reply.send(Err(problem.clone()));
                }
                continue;
            }

            let mut cached = lease.take().expect("it was loaded");
            self.generation = cached.replica.tombstone.generation;
            let mut staged = self.stage(&mut cached.replica).await;
            let outcome = match &mut staged[..] {
                [only] => self.propose_one(only).await,
                several => self.propose_batch(several).await,
            };
            // An edit that fails may have made some of its changes.
            if outcome == Ok(Outcome::Applied) && staged.iter().all(|entry| entry.update.is_ok()) {
                *lease = Some(cached);
            }
            drop(lease);
            self.finish(staged, outcome);
        }
    }

    /// Takes the queued edits whose requests still wait. Returns false if there is nothing left to do.
    fn take_queued(&mut self) -> bool {
        let mut queues = self.rooms.edits().lock();
        let queue = queues
            .get_mut(&self.name)
            .expect("only its committer removes it");
        self.edits.extend(queue.drain(..));
        self.edits.retain(|edit| !edit.reply.is_closed());
        self.is_finished = self.edits.is_empty();
        if self.is_finished {
            queues.remove(&self.name);
        }
        !self.is_finished
    }

    /// Makes the edits of the next proposal.
    async fn stage(&mut self, replica: &mut Replica) -> Vec<Staged> {
        // The ids of new units must differ from those in the copies of a deleted generation.
        if replica.tombstone.units.get(self.author()) > 0 {
            self.replace_author();
        }

        let document = &mut replica.document;
        let is_batch = self.edits.len() > 1 && !self.edits[0].is_retry;
        let mut staged = Vec::new();
        let mut bytes = 0;
        while let Some(edit) = self.edits.pop_front() {
            if document.state_vector().get(self.author()) > MAX_CLOCK {
                self.replace_author();
            }
            let update = contained(|| apply(document, self.author(), &edit.changes))
                .unwrap_or_else(|_| {
                    Err(Problem::new(
                        ProblemKind::Internal,
                        "internal error in the edit",
                    ))
                });
            if let Ok(Some(update)) = &update {
                bytes += update.len();
            }

            let is_last = !is_batch || update.is_err() || bytes >= BATCH_BYTES;
            staged.push(Staged { edit, update });
            if is_last || staged.len() == MAX_BATCH_EDITS {
                break;
            }
            // An edit of a large document can take long.
            yield_now().await;
        }
        staged
    }

    /// Moves an edit's update, if it has one, into a command.
    fn command(&self, staged: &mut Staged) -> Option<LifecycleCommand> {
        let update = staged.update.as_mut().ok()?.take()?;
        Some(LifecycleCommand::Edit {
            name: self.name.clone(),
            generation: self.generation,
            update,
            user: staged.edit.user.clone(),
        })
    }

    async fn propose_one(&self, staged: &mut Staged) -> Result<Outcome, Problem> {
        let backend = self.rooms.backend();
        let caller = staged.edit.caller.clone();
        let Some(command) = self.command(staged) else {
            return Ok(Outcome::Applied);
        };
        let proposed = backend.propose_to::<Lifecycle>(caller, &command).await?;
        match proposed.outcome {
            Ok(_) if proposed.replayed => Ok(Outcome::Replayed),
            Ok(_) => Ok(Outcome::Applied),
            // The document was deleted after it was read.
            Err(DocumentsError::Deleted) => Ok(Outcome::Retry),
            Err(error) => Err(to_problem(error)),
        }
    }

    async fn propose_batch(&self, staged: &mut [Staged]) -> Result<Outcome, Problem> {
        let backend = self.rooms.backend();
        let mut batch = Batch::default();
        for entry in staged {
            let caller = entry.edit.caller.clone();
            if let Some(command) = self.command(entry) {
                batch.push::<Lifecycle>(caller, &command);
            }
        }

        backend.begin_proposal()?;
        match backend.tables.propose_batch(batch).await {
            Ok(true) => Ok(Outcome::Applied),
            Ok(false) => Ok(Outcome::Retry),
            Err(error) => Err(backend.not_applied(error)),
        }
    }

    /// Responds to the requests of a proposal, or queues their edits again.
    fn finish(&mut self, staged: Vec<Staged>, outcome: Result<Outcome, Problem>) {
        // The proposal may still be applied. Another edit with the same clock values would then be ignored.
        if matches!(outcome, Err(_) | Ok(Outcome::Retry)) {
            self.replace_author();
        }
        if outcome == Ok(Outcome::Retry) {
            for Staged { edit, .. } in staged.into_iter().rev() {
                self.edits.push_front(Queued {
                    is_retry: true,
                    ..edit
                });
            }
            return;
        }

        let is_replayed = outcome == Ok(Outcome::Replayed);
        for Staged { edit, update } in staged {
            // The request may have been cancelled.
            let _ = edit
                .reply
                .send(outcome.clone().and(update).map(|_| is_replayed));
        }
    }

    fn author(&self) -> u64 {
        author_in(&self.name, self.rooms.author().load(Ordering::Relaxed))
    }

    fn replace_author(&self) {
        let author = new_author(&self.rooms.backend().host);
        self.rooms.author().store(author, Ordering::Relaxed);
    }
}

impl Drop for Committer {
    /// After a panic, fails the queued edits, so that the next one starts another committer.
    fn drop(&mut self) {
        if !self.is_finished {
            self.replace_author();
            self.rooms.edits().lock().remove(&self.name);
        }
    }
}
