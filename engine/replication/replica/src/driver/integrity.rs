//! A replica's reactions to corruption, to control entries, and to members that are too old to be admitted.

use super::{Driver, completion::Done, disk_task::Work};
use crate::{
    Message, StateFiles, StateMachine, StoreError, Target, meet, snapshot,
    state::control::{Comparison, ComparisonResult, Control},
};
use holdfast_raft::{Body, Index, NodeId, Role};
use std::{sync::atomic::Ordering, time::Duration};

/// The timeout for a joining member to report its data version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between version checks of a member that was rejected.
const VERSION_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The state of a joining member's version check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum VersionCheck {
    Running,
    /// The process with this incarnation is new enough.
    Passed(u64),
}

impl<S: StateMachine> Driver<S> {
    /// Records any corruption that reads of the state machine's files have found.
    pub(super) fn record_state_corruption(&self) {
        let files = self.replica.state().machine().files();
        if let Some(corruption) = files.and_then(StateFiles::corruption) {
            self.findings.note_corruption(corruption);
        }
    }

    /// Verifies the local snapshot, after a follower has rejected its checksum.
    pub(super) fn verify_sent_snapshot(&mut self, now: u64) {
        self.yield_if_corrupt(now);
        let Some(meta) = self.replica.snapshot().map(|file| file.meta.clone()) else {
            return;
        };
        let host = self.host.clone();
        let findings = self.findings.clone();
        let directory = self.directory.clone();
        let group = self.group;
        self.host.spawn("replica-verify", async move {
            let name = (meta.index, meta.term);
            let verified =
                host.blocking(move |disk| snapshot::verify_file(disk, &directory, group, name));
            if let Some(error) = verified.await.err().filter(StoreError::is_corruption) {
                findings.note_corruption(error);
            }
        });
    }

    /// Transfers leadership if this replica's data is corrupt. Call it when a follower needs a copy of that data.
    pub(super) fn yield_if_corrupt(&mut self, now: u64) {
        let raft = self.replica.raft();
        if self.findings.corruption.get().is_some()
            && raft.role() == Role::Leader
            && let Some(successor) = raft.best_successor()
        {
            self.replica.transfer_leader(now, successor);
        }
    }

    /// Acts on the applied control entries before `index`.
    pub(super) fn handle_controls(&mut self, index: Index) {
        while let Some((index, control, state)) = self.replica.poll_control(index) {
            let node = &self.port.link().node;
            match control {
                Control::Pause { millis } => {
                    let until = self
                        .host
                        .now()
                        .saturating_add(Duration::from_millis(millis.into()));
                    node.paused_until
                        .send_replace((millis > 0).then_some(until));
                }
                Control::Compare { build } => {
                    self.comparison = Comparison {
                        index,
                        ..Comparison::default()
                    };
                    // A stopped service leaves commands unapplied.
                    let supervisor = self.host.supervisor();
                    let is_complete = supervisor.is_none_or(|active| active.stopped().is_empty());
                    if is_complete && build == node.build.load(Ordering::Relaxed) {
                        self.hash_state(index, state);
                    }
                }
                Control::Report { index, node, hash } if index == self.comparison.index => {
                    self.comparison.reports.insert(node, hash);
                    self.check_comparison();
                }
                Control::Report { .. } => {}
            }
        }
    }

    /// Hashes the state as of `index`, once the disk state machine has applied the commands before it.
    fn hash_state(&self, index: Index, state: crate::State<S>) {
        let done = self.done_sender.clone();
        self.on_disk(Work::Capture(Box::new(move |access| {
            // After a restart, the disk state machine may be past this entry.
            let Some(access) = access
                .ok()
                .filter(|access| access.machine.applied() <= index)
            else {
                return;
            };
            let in_memory = holdfast_host::contained(|| state.digest());
            // Corruption is reported by the state machine that has found it.
            if let (Ok(in_memory), Ok(on_disk)) = (
                in_memory,
                access.machine.content_hash(access.disk, access.now),
            ) {
                let _ = done.send(Done::Hashed(index, in_memory.rotate_left(32) ^ on_disk));
            }
        })));
    }

    pub(super) fn handle_hashed(&mut self, now: u64, index: Index, hash: u64) {
        if index != self.comparison.index {
            return;
        }
        let node = self.replica.raft().id();
        if !self.comparison.reports.contains_key(&node) {
            let report = Control::Report { index, node, hash }.encode();
            // A lost report only leaves this comparison undecided.
            let _ = self.replica.propose(now, 0, [(Target::Group, report)]);
        }
        self.comparison.own = Some(hash);
        self.check_comparison();
    }

    fn check_comparison(&mut self) {
        let raft = self.replica.raft();
        let index = self.comparison.index;
        let agreement = self
            .comparison
            .agreement(raft.id(), &raft.configuration().voters);
        if agreement != ComparisonResult::Pending {
            let mut split_at = self
                .findings
                .split_at
                .lock()
                .expect("no panic under this lock");
            *split_at = (agreement == ComparisonResult::Split).then_some(index);
        }
        if agreement == ComparisonResult::Diverged {
            self.diverged_at = Some(index);
        }
    }

    /// Returns false for an admission whose recipient is not yet known to support the cluster's data version. The
    /// recipient keeps asking for it.
    pub(super) fn may_send(&mut self, to: NodeId, message: &Message) -> bool {
        let Message::Raft(holdfast_raft::Message {
            body: Body::Admit { incarnation, .. },
            ..
        }) = *message
        else {
            return true;
        };
        let required = self
            .port
            .link()
            .node
            .required_version
            .load(Ordering::Relaxed);
        let check = self.version_checks.get(&to).copied();
        if required == 0 || check == Some(VersionCheck::Passed(incarnation)) {
            return true;
        }

        if check != Some(VersionCheck::Running)
            && let Some(address) = self.outboxes.present_address(to)
        {
            self.version_checks.insert(to, VersionCheck::Running);
            let host = self.host.clone();
            let done = self.done_sender.clone();
            let own = self.replica.raft().id();
            self.host.spawn("replica-admit", async move {
                let group_info = host.timeout(VERSION_TIMEOUT, meet(&host, own, to, &address)).await;
                let version = group_info.ok().and_then(Result::ok).map(|group_info| group_info.version);
                if let Some(version) = version.filter(|version| *version < required) {
                    tracing::error!(
                        "node {to} runs data version {version}, but the cluster's data needs {required}: upgrade it"
                    );
                    host.sleep(VERSION_RETRY_INTERVAL).await;
                }
                let passed = (version >= Some(required)).then_some(incarnation);
                let _ = done.send(Done::VersionChecked(to, passed));
            });
        }
        false
    }

    pub(super) fn handle_version_check(&mut self, peer: NodeId, passed: Option<u64>) {
        match passed {
            Some(incarnation) => self
                .version_checks
                .insert(peer, VersionCheck::Passed(incarnation)),
            None => self.version_checks.remove(&peer),
        };
    }
}
