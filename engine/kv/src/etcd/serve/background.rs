//! Background tasks: each node publishes its name and URLs, and the leader expires leases and removes compacted
//! versions.

use super::{Etcd, locked};
use crate::etcd::{command::Action, users::Principal};
use holdfast_etcd::Error;
use holdfast_host::{
    BoxFuture, Moment,
    race::{First, both, first},
};
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{
    StateFiles,
    tasks::{Next, Schedule, Task, TaskResult},
};
use std::time::Duration;

/// The lease check intervals, while leases are changing and while they are idle.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const QUIET_PAUSE: Duration = Duration::from_millis(200);
/// The maximum number of leases expired by one command.
const EXPIRIES: usize = 256;
/// The checkpoint interval, for leases that would restart with more than this time, and the maximum number of leases per
/// checkpoint command.
const CHECKPOINT: Duration = Duration::from_secs(300);
const CHECKPOINTS: usize = 1024;
/// The number of changes scanned per sweep step, and the minimum delay after a step. A step blocks all other commands.
const SWEEP_CHANGES: u64 = 64;
/// A file-backed store only counts the versions that it discards, so its steps are larger.
const SWEEP_CHANGES_IN_FILES: u64 = 1024;
const MAX_SWEEP_CHANGES: u64 = 256 * SWEEP_CHANGES;
const SWEEP_PAUSE: Duration = Duration::from_millis(2);

/// Returns the number of changes per sweep step when there are no writes.
pub(super) fn idle_step(store: &Kv) -> u64 {
    if store.has_files() {
        SWEEP_CHANGES_IN_FILES
    } else {
        SWEEP_CHANGES
    }
}

impl Etcd {
    /// Runs the background tasks until the replica stops. They stay idle until the etcd API or a lease is first used.
    pub fn tend(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let publishing = async {
                if !self.parts.config.publish {
                    self.until_used().await;
                }
                self.ready().await;
            };
            let working = async {
                self.until_used().await;
                let mut expiry = LeaseExpiry {
                    etcd: self,
                    leading_since: None,
                    checkpointed: self.host.now(),
                    leader_seen_at: Some(self.host.now()),
                };
                let mut sweep = Sweep {
                    etcd: self,
                    floor: None,
                    revision: self.parts.pulse.revision(),
                    is_done: false,
                };
                let expiry = self.run_task("etcd-leases", &mut expiry);
                both(expiry, self.run_task("etcd-sweep", &mut sweep)).await;
            };
            both(publishing, working).await;
        })
    }

    async fn until_used(&self) {
        let mut pending_work = self.parts.pulse.pending_work();
        let used = pending_work
            .wait_for(|pending_work| pending_work.0)
            .await
            .map(drop);
        used.expect("the pulse is held here");
    }

    /// Completes once the cluster has a leader and this node's name and URLs are published.
    pub fn ready(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while let Err(error) = self.publish().await {
                tracing::debug!(%error, "failed to publish this node's name and URLs; retrying");
                self.host.sleep(QUIET_PAUSE).await;
            }
        })
    }

    /// Publishes this node's name and URLs. Returns whether they changed.
    pub(super) async fn publish(&self) -> Result<bool, Error> {
        let store = self.current().await?;
        let node = self.parts.node;
        let card = self.local_attributes(&store);
        let has_changed = store.metadata.cards.get(&node) != Some(&card);
        drop(store);
        if has_changed {
            self.replicate(&Principal::Node, Action::Card { node, card }, &[])
                .await?;
        }
        Ok(has_changed)
    }

    /// Returns the current term if this node is the leader.
    fn leads(&self) -> Option<u64> {
        let status = *self.parts.replica.disk().standing().borrow();
        status.leads.then_some(status.term)
    }

    fn run_task<'a>(&'a self, name: &'static str, task: &'a mut dyn Task) -> BoxFuture<'a, ()> {
        Schedule::on_every_node(name, QUIET_PAUSE)
            .woken_by(self.parts.pulse.pending_work(), BUSY_PAUSE)
            .run(&self.host, &self.parts.replica.disk(), task)
    }

    /// Runs one sweep step, then sleeps for as long as it took.
    pub(super) async fn sweep(&self, changes: u64) -> Result<(), Error> {
        let changes = changes.min(MAX_SWEEP_CHANGES) as u32;
        let began = self.host.now();
        self.replicate(&Principal::Node, Action::Sweep { changes }, &[])
            .await?;
        let elapsed = self.host.now().since(began);
        self.host
            .sleep(elapsed.clamp(SWEEP_PAUSE, QUIET_PAUSE))
            .await;
        Ok(())
    }
}

/// Tracks leases on every node, and expires them on the leader.
struct LeaseExpiry<'a> {
    etcd: &'a Etcd,
    /// The term in which this node is the leader, and the time it first observed that.
    leading_since: Option<(u64, Moment)>,
    checkpointed: Moment,
    /// The last time at which this node knew a leader, or `None` if it has since failed to reach a quorum.
    leader_seen_at: Option<Moment>,
}

impl LeaseExpiry<'_> {
    /// Starts all leases again when an outage ends, because their holders could not renew them.
    fn restart_after_outage(&mut self, max_gap: Duration) {
        let etcd = self.etcd;
        let now = self.etcd.host.now();
        if !etcd.has_leader() || planted!("outage-expires-leases") {
            return;
        }
        let last = self.leader_seen_at.replace(now);
        if last.is_none_or(|last| now.since(last) > max_gap) {
            locked(&etcd.lessor).restart();
        }
    }

    /// Checks that this leader has a quorum. Otherwise its proposal could commit after the outage.
    async fn has_quorum(&mut self) -> bool {
        let etcd = self.etcd;
        let read = etcd
            .host
            .timeout(etcd.parts.election_timeout, etcd.current());
        let has_quorum = matches!(read.await, Ok(Ok(_)));
        self.leader_seen_at = self.leader_seen_at.filter(|_| has_quorum);
        has_quorum
    }

    /// Proposes an expiry while this node leads. A former leader's proposal, or its retry, would be forwarded to its
    /// successor, during that one's grace period.
    async fn expire(&self, due: Vec<(i64, u64)>) -> Result<(), Error> {
        let etcd = self.etcd;
        let term = self.leading_since.map(|(term, _)| term);
        let is_forwarded = planted!("expiry-forwarded") || planted!("expiry-ignores-renewal");
        let mut standing = etcd.parts.replica.disk().standing();
        let deposed = async {
            let ended =
                standing.wait_for(|now| now.leads.then_some(now.term) != term && !is_forwarded);
            // An error means that the replica has stopped, which also ends the term.
            let _ = ended.await;
        };

        let proposal = etcd.replicate(&Principal::Node, Action::Expire(due), &[]);
        match first(deposed, proposal).await {
            First::One(()) => Ok(()),
            First::Other(result) => result.map(drop),
        }
    }
}

impl Task for LeaseExpiry<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let etcd = self.etcd;
            let host = &self.etcd.host;
            // Leases cannot be renewed without a leader, so clients get a grace period to find the new one.
            let grace = 2 * etcd.parts.election_timeout;
            let store = etcd.local().await?;
            self.restart_after_outage(grace.max(2 * QUIET_PAUSE));
            let now = etcd.note_leases(&store);
            let leases = store.metadata.leases.clone();
            drop(store);

            self.leading_since = match (etcd.leads(), self.leading_since) {
                (Some(term), Some((known, since))) if term == known => Some((term, since)),
                (Some(term), _) => {
                    if planted!("new-leader-resets-leases") {
                        locked(&etcd.lessor).restart();
                    }
                    Some((term, host.now()))
                }
                (None, known) => known.filter(|_| planted!("expiry-ignores-renewal")),
            };
            let grace = if planted!("new-leader-waits-too-long") {
                2 * etcd.parts.request_timeout
            } else {
                grace
            };
            let may_expire = self.leading_since.is_some_and(|(_, since)| {
                host.now().since(since) >= grace || planted!("new-leader-expires-at-once")
            });

            let due = locked(&etcd.lessor).due(&leases, now, EXPIRIES);
            if may_expire && !due.is_empty() {
                if self.has_quorum().await {
                    self.expire(due).await?;
                }
                return Ok(Next::Now);
            }
            if may_expire && host.now().since(self.checkpointed) >= CHECKPOINT {
                let min_remaining = if planted!("last-checkpoint-skipped") {
                    CHECKPOINT
                } else {
                    Duration::ZERO
                };
                let mut all = locked(&etcd.lessor).long_lived(now, min_remaining);
                all.retain(|(id, ..)| {
                    let lease = leases.get(*id);
                    lease.is_some_and(|lease| lease.left > CHECKPOINT.as_secs())
                });
                for some in all.chunks(CHECKPOINTS) {
                    etcd.replicate(&Principal::Node, Action::Checkpoint(some.to_vec()), &[])
                        .await?;
                }
                self.checkpointed = host.now();
            }

            if leases.is_empty() {
                Ok(Next::Within(CHECKPOINT))
            } else {
                Ok(Next::Idle)
            }
        })
    }
}

/// Removes compacted versions in steps large enough to outpace new writes. Only the leader proposes them.
struct Sweep<'a> {
    etcd: &'a Etcd,
    /// The compaction that started the last sweep.
    floor: Option<u64>,
    /// The store's revision at the previous step.
    revision: u64,
    is_done: bool,
}

impl Task for Sweep<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let etcd = self.etcd;
            let floor = etcd.parts.pulse.pending_work().borrow().2;
            if self.is_done && self.floor != floor {
                self.floor = floor;
                self.is_done = false;
                self.revision = etcd.parts.pulse.revision();
                // Give up-to-date watchers time to receive the compacted revisions.
                etcd.host.sleep(BUSY_PAUSE).await;
            }
            if self.is_done {
                return Ok(Next::OnWakeup);
            }

            let store = etcd.local().await?;
            let since = std::mem::replace(&mut self.revision, store.revision());
            let changes = idle_step(&store) + 2 * store.changes_after(since, MAX_SWEEP_CHANGES);
            self.is_done = !store.is_sweeping();
            drop(store);

            if self.is_done {
                Ok(Next::OnWakeup)
            } else if etcd.leads().is_some() {
                etcd.sweep(changes).await?;
                Ok(Next::Now)
            } else {
                Ok(Next::After(QUIET_PAUSE))
            }
        })
    }
}
