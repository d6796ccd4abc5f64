//! The work in the background: a node publishes its card, and the leader expires leases and sweeps compacted versions.

use super::{Etcd, locked};
use crate::{
    EtcdMutant, Kv,
    etcd::{order::Action, users::Who},
};
use holdfast_etcd::Error;
use holdfast_host::{BoxFuture, Moment, race::both};
use holdfast_replica::StateFiles;
use std::time::Duration;

/// The pause between two looks at the leases while they change, and while they do not.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const QUIET_PAUSE: Duration = Duration::from_millis(200);
/// The most leases that expire in one command.
const EXPIRIES: usize = 256;
/// The time between two checkpoints of the leases that have more than this left, and the most in one command.
const CHECKPOINT: Duration = Duration::from_secs(300);
const CHECKPOINTS: usize = 1024;
/// The changes that one step of a sweep looks at, and the least pause after it. All other commands wait for a step.
const SWEEP_CHANGES: u64 = 64;
/// A store with files only counts what it forgets, so its steps are larger.
const SWEEP_CHANGES_IN_FILES: u64 = 1024;
const MOST_SWEEP_CHANGES: u64 = 256 * SWEEP_CHANGES;
const SWEEP_PAUSE: Duration = Duration::from_millis(2);

/// The changes of one step of a sweep while nobody writes.
pub(super) fn least_step(store: &Kv) -> u64 {
    match store.has_files() {
        true => SWEEP_CHANGES_IN_FILES,
        false => SWEEP_CHANGES,
    }
}

impl Etcd {
    /// Does the work in the background, and never completes. It rests until etcd's interface or a lease is first used.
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
                both(self.keep_expiring(), self.keep_sweeping()).await;
            };
            both(publishing, working).await;
        })
    }

    async fn until_used(&self) {
        let mut chores = self.parts.pulse.chores();
        let used = chores.wait_for(|chores| chores.0).await.map(drop);
        used.expect("the pulse is held here");
    }

    /// Completes when the cluster has a leader, and knows this node's name and URLs.
    pub fn ready(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while let Err(error) = self.publish().await {
                tracing::debug!(%error, "this node's name and URLs are not published yet");
                self.host.sleep(QUIET_PAUSE).await;
            }
        })
    }

    /// Returns true if the cluster did not have this card before.
    pub(super) async fn publish(&self) -> Result<bool, Error> {
        let store = self.current().await?;
        let (node, card) = (self.parts.node, self.own_card(&store));
        let is_news = store.annex.cards.get(&node) != Some(&card);
        drop(store);
        if is_news {
            self.order(&Who::Node, Action::Card { node, card }, &[])
                .await?;
        }
        Ok(is_news)
    }

    /// The term in which this node leads, if it does.
    fn leads(&self) -> Option<u64> {
        let standing = *self.parts.replica.disk().standing().borrow();
        standing.leads.then_some(standing.term)
    }

    /// The node's store, as soon as it can be read.
    async fn look(&self) -> Kv {
        loop {
            match self.local().await {
                Ok(store) => return store,
                Err(_) => self.host.sleep(QUIET_PAUSE).await,
            }
        }
    }

    async fn keep_expiring(&self) {
        let mut chores = self.parts.pulse.chores();
        let (mut office, mut checkpointed): (Option<(u64, Moment)>, _) = (None, self.host.now());
        loop {
            chores.mark_unchanged();
            let store = self.look().await;
            let (now, leases) = (self.note_leases(&store), store.annex.leases.clone());
            drop(store);
            office = match (self.leads(), office) {
                (Some(term), Some((known, _))) if term == known => office,
                (Some(term), _) => Some((term, self.host.now())),
                (None, _) => office.filter(|_| self.plants(EtcdMutant::ExpiryIgnoresRenewal)),
            };
            // Nobody could renew without a leader, so clients get some time to find the new one.
            let grace = 2 * self.parts.election_timeout;
            let may_expire = office.is_some_and(|(_, since)| self.host.now().since(since) >= grace);
            let due = locked(&self.lessor).due(&leases, now, EXPIRIES);
            if may_expire && !due.is_empty() {
                if self
                    .order(&Who::Node, Action::Expire(due), &[])
                    .await
                    .is_ok()
                {
                    continue;
                }
            } else if may_expire && self.host.now().since(checkpointed) >= CHECKPOINT {
                checkpointed = self.host.now();
                let all = locked(&self.lessor).long_lived(now, CHECKPOINT);
                for some in all.chunks(CHECKPOINTS) {
                    // One that is lost only makes a lease longer after a restart.
                    let _ = self
                        .order(&Who::Node, Action::Checkpoint(some.to_vec()), &[])
                        .await;
                }
            }
            self.host.sleep(BUSY_PAUSE).await;
            let pause = if leases.len() == 0 {
                CHECKPOINT
            } else {
                QUIET_PAUSE
            };
            let _ = self.host.timeout(pause, chores.changed()).await;
        }
    }

    async fn keep_sweeping(&self) {
        let mut chores = self.parts.pulse.chores();
        loop {
            let floor = chores.borrow_and_update().2;
            // Watchers that are current get the compacted revisions meanwhile.
            self.host.sleep(BUSY_PAUSE).await;
            let mut revision = self.parts.pulse.revision();
            while let Some(changes) = self.next_step(&mut revision).await {
                if self.leads().is_none() || self.sweep(changes).await.is_err() {
                    self.host.sleep(QUIET_PAUSE).await;
                }
            }
            let _ = chores.wait_for(|chores| chores.2 != floor).await.map(drop);
        }
    }

    /// The size of the sweep's next step, which outruns the changes after `revision`. Moves that to the present. `None` if there is
    /// nothing to sweep.
    async fn next_step(&self, revision: &mut u64) -> Option<u64> {
        let store = self.look().await;
        let since = std::mem::replace(revision, store.revision());
        let written = store.changes_after(since, MOST_SWEEP_CHANGES);
        store
            .is_sweeping()
            .then(|| least_step(&store) + 2 * written)
    }

    /// Takes one step of a sweep, and rests as long as that took.
    pub(super) async fn sweep(&self, changes: u64) -> Result<(), Error> {
        let changes = changes.min(MOST_SWEEP_CHANGES) as u32;
        let began = self.host.now();
        self.order(&Who::Node, Action::Sweep { changes }, &[])
            .await?;
        let took = self.host.now().since(began);
        self.host.sleep(took.clamp(SWEEP_PAUSE, QUIET_PAUSE)).await;
        Ok(())
    }
}
