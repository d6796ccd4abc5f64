//! Checks what a replica does beyond the safety rules of Raft: its events, its flow control and its leadership transfers.
//!
//! A mistake in these gives no wrong result, but misleads operators, floods a slow follower or causes a needless election.

use crate::check::Violation;
use holdfast_raft::{Body, Event, Index, Message, Mode, NodeId, Progress, Raft, Role, Term};

type Checked = Result<(), String>;

/// The state of a replica that its events describe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reported {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    commit: Index,
}

impl Reported {
    fn of(raft: &Raft) -> Reported {
        Reported {
            role: raft.role(),
            term: raft.term(),
            leader: raft.leader(),
            commit: raft.commit(),
        }
    }
}

/// A leader's record of a follower.
#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    /// The highest index that it has acknowledged since it last lost its log.
    acknowledged: Index,
    /// The index of the last snapshot that was reported as needed.
    snapshot: Option<Index>,
    /// The mode in which it was throttled after the last step, if it was.
    throttled_in: Option<Mode>,
    /// The appends that it was sent while throttled, since its last message.
    appends: u32,
    /// The commit index in the last append that it was sent.
    sent_commit: Index,
    /// The highest commit index in any message or snapshot that it was sent.
    announced_commit: Index,
    /// Its match index after the last step, unless an event since then allows a lower one.
    matched: Index,
    /// Whether a leadership transfer to it has been reported.
    is_transferee: bool,
}

/// Observes the inputs and outputs of one process.
#[derive(Clone, Debug)]
pub(super) struct ReplicationMonitor {
    /// Indexed by node id.
    followers: Vec<Follower>,
    /// `None` until the end of the first step.
    reported: Option<Reported>,
    /// The index and term of the last entry after the previous step, unless a conflict has been reported since.
    last_entry: Option<(Index, Option<Term>)>,
    /// The commit index that must be durable once the disk is idle, because it covers a membership change.
    min_durable_commit: Index,
    /// Whether the commit index has advanced in this step.
    has_committed: bool,
}

impl ReplicationMonitor {
    pub fn new(nodes: u32) -> Self {
        ReplicationMonitor {
            followers: vec![Follower::default(); nodes as usize + 1],
            reported: None,
            last_entry: None,
            min_durable_commit: 0,
            has_committed: false,
        }
    }

    pub fn receive(&mut self, raft: &Raft, message: &Message) {
        let follower = &mut self.followers[message.from as usize];
        follower.appends = 0;
        if let Body::Appended { matched } = message.body
            && message.term == raft.term()
        {
            follower.acknowledged = follower.acknowledged.max(matched);
        }
    }

    pub fn send(&mut self, raft: &Raft, message: &Message) -> Result<(), Violation> {
        let to = message.to;
        let follower = &mut self.followers[message.to as usize];
        if let Body::Append { commit, .. } = message.body {
            follower.sent_commit = commit;
        }
        let announced = match &message.body {
            Body::Append { commit, .. }
            | Body::Heartbeat { commit, .. }
            | Body::Rest { last: commit, .. } => *commit,
            _ => 0,
        };
        follower.announced_commit = follower.announced_commit.max(announced);

        // The leader may append an entry later in this step, if the step also ends the transfer.
        let last_index = self.last_entry.map_or(0, |(index, _)| index);
        let checked = match (&message.body, follower.throttled_in) {
            (Body::TimeoutNow, _) if !follower.is_transferee => Err(format!(
                "transfers leadership to node {to} without reporting it"
            )),
            (Body::Append { entries, .. }, Some(Mode::Probe)) if entries.is_empty() => Ok(()),
            (Body::Append { .. }, Some(_)) => {
                follower.appends += 1;
                Ok(())
            }
            (Body::TimeoutNow, _) if follower.acknowledged < last_index => Err(format!(
                "transfers leadership to node {to}, which has acknowledged {} of {last_index} entries",
                follower.acknowledged
            )),
            _ => Ok(()),
        };
        report(raft, checked)
    }

    /// Checks that a leader has started the transfer to a voter that was just requested.
    pub fn check_transfer(&self, raft: &Raft, to: NodeId) -> Result<(), Violation> {
        let is_possible = raft.role() == Role::Leader
            && to != raft.id()
            && raft.membership().voters.contains(&to);
        if is_possible && !self.followers[to as usize].is_transferee {
            return report(
                raft,
                Err(format!(
                    "ignores the request to transfer leadership to node {to}"
                )),
            );
        }
        Ok(())
    }

    pub fn event(&mut self, event: Event) {
        match (event, &mut self.reported) {
            (Event::Role { role, term }, reported) => {
                self.followers.fill(Follower::default());
                if let Some(reported) = reported {
                    (reported.role, reported.term) = (role, term);
                }
            }
            (Event::Leader { leader, .. }, Some(reported)) => reported.leader = leader,
            (Event::Commit { index }, Some(reported)) => {
                reported.commit = index;
                self.has_committed = true;
            }
            (Event::Conflict { .. }, _) => self.last_entry = None,
            (Event::SnapshotNeeded { to, index }, _) => {
                let follower = &mut self.followers[to as usize];
                follower.snapshot = Some(index);
                follower.announced_commit = follower.announced_commit.max(index);
            }
            (Event::Transfer { to }, _) => self.followers[to as usize].is_transferee = true,
            (Event::Forgot { node, has, .. }, _) => self.followers[node as usize].matched = has,
            // A member may have been removed and added again.
            (Event::GroupChanged, _) => self
                .followers
                .iter_mut()
                .for_each(|follower| follower.matched = 0),
            (Event::Newcomer { node }, _) => self.followers[node as usize] = Follower::default(),
            _ => {}
        }
    }

    /// Records that the replica has applied a membership change. A restart must not forget it, if it is in the local log.
    pub fn apply_change(&mut self, raft: &Raft, index: Index) {
        if index <= raft.stable() {
            self.min_durable_commit = index;
        }
    }

    /// Checks the replica once all outputs of a step have been handled. `durable_commit` is `None` while the disk is busy.
    pub fn finish_step(
        &mut self,
        raft: &Raft,
        durable_commit: Option<Index>,
    ) -> Result<(), Violation> {
        let mut checked = self.check_events(raft);
        if raft.role() == Role::Leader {
            for progress in raft
                .progress()
                .iter()
                .filter(|entry| entry.id() != raft.id())
            {
                checked = checked.and(self.check_follower(raft, progress));
            }
        }
        self.has_committed = false;

        let expected = self.min_durable_commit;
        if let Some(commit) =
            durable_commit.filter(|entry| expected > raft.snapshot_index().max(*entry))
        {
            checked = Err(format!(
                "has applied the membership change {expected}, but its durable commit index is {commit}"
            ));
        }
        report(raft, checked)
    }

    fn check_events(&mut self, raft: &Raft) -> Checked {
        let actual = Reported::of(raft);
        if let Some(reported) = self
            .reported
            .replace(actual)
            .filter(|previous| *previous != actual)
        {
            return Err(format!("has reported {reported:?}, expected {actual:?}"));
        }

        let last = (raft.last_index(), raft.term_at(raft.last_index()));
        match self.last_entry.replace(last) {
            // A snapshot from the leader may replace the whole log.
            Some((index, term))
                if raft.term_at(index) != term
                    && raft.first_index() <= index
                    && raft.snapshot_index() < raft.last_index() =>
            {
                Err(format!(
                    "replaces entry {index} without reporting a conflict"
                ))
            }
            _ => Ok(()),
        }
    }

    fn check_follower(&mut self, raft: &Raft, progress: &Progress) -> Checked {
        let id = progress.id();
        let mode = progress.mode();
        let follower = &mut self.followers[id as usize];
        let is_throttled =
            mode == Mode::Probe || mode == Mode::Replicate && progress.is_window_full();
        let throttled_in = is_throttled.then_some(mode);
        if std::mem::replace(&mut follower.throttled_in, throttled_in) != throttled_in {
            follower.appends = 0;
        }

        let can_receive = mode == Mode::Replicate
            && !progress.is_paused()
            && progress.next() > raft.first_index();
        let matched = std::mem::replace(&mut follower.matched, progress.matched());
        // An acknowledgement may come after the commit, which was not sent while the follower was throttled.
        let lacks_commit = matched > 0
            && progress.matched() > matched
            && follower.announced_commit < raft.commit().min(progress.matched());
        let is_outdated = self.has_committed && follower.sent_commit < raft.commit();
        match mode {
            _ if can_receive && (is_outdated || lacks_commit) => {
                Err(format!("does not send the new commit index to node {id}"))
            }
            _ if progress.matched() < matched => Err(format!(
                "lowers the match index of node {id} from {matched} to {} without reporting it",
                progress.matched()
            )),
            _ if progress.matched() > follower.acknowledged => Err(format!(
                "counts {} entries on node {id}, which has acknowledged {}",
                progress.matched(),
                follower.acknowledged
            )),
            Mode::Snapshot(index) if follower.snapshot != Some(index) => Err(format!(
                "sends snapshot {index} to node {id} without reporting it"
            )),
            // After a response, one append fills the window again, and one more may announce a commit.
            _ if follower.appends > 2 && progress.inflight() < follower.appends as usize => {
                Err(format!(
                    "sends {} appends to node {id} in mode {mode:?} without a response",
                    follower.appends
                ))
            }
            _ => Ok(()),
        }
    }
}

fn report(raft: &Raft, checked: Checked) -> Result<(), Violation> {
    let id = raft.id();
    checked.map_err(|problem| {
        Violation::new("protocol", format!("node {id} {problem}")).at(id as u32 - 1)
    })
}
