//! Quiescence: an idle group sends no messages and runs no timers.
//!
//! When the group is idle and all followers are up to date, the leader sends quiesce requests instead of heartbeats. A
//! quiesced follower does not start elections. Once all followers have acknowledged, the leader quiesces too. Any
//! request wakes the replica that receives it, and the leader's next heartbeat wakes the others. If the leader fails in
//! the meantime, the failure is detected only after the next request, and a normal election follows.
//!
//! Quiescence is safe because it only omits messages. Leases expire on time whether or not a replica is quiesced.

use super::{Raft, Role};
use crate::{Body, Event, Index, Message, Nanos, NodeId, Output, log::EntryId, progress::Mode};

/// The quiescence state of a replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quiescence {
    /// The idle time after which the group quiesces.
    after: Nanos,
    /// The time of the last request.
    last_request: Nanos,
    /// The first heartbeat round that requested the followers to quiesce.
    since: Option<u64>,
    is_quiesced: bool,
}

impl Raft {
    /// Enables quiescence after the group has been idle for `quiet`. Call this immediately after [`new`](Raft::new),
    /// with the same value on all replicas. By default a group never quiesces.
    pub fn rest_after(&mut self, now: Nanos, quiet: Nanos) {
        self.quiescence = Some(Quiescence {
            after: quiet,
            last_request: now,
            since: None,
            is_quiesced: false,
        });
    }

    /// Returns whether the replica is quiesced. If so, no timer runs until the next request.
    pub fn is_resting(&self) -> bool {
        self.quiescence
            .is_some_and(|quiescence| quiescence.is_quiesced)
    }

    /// Wakes the replica, or keeps it awake, because there is work to do. Waking resets the election timer.
    pub fn wake(&mut self, now: Nanos) {
        let Some(quiescence) = &mut self.quiescence else {
            return;
        };
        quiescence.last_request = now;
        quiescence.since = None;
        if !std::mem::take(&mut quiescence.is_quiesced) {
            return;
        }
        // No heartbeats were due while the replica was quiesced, so that time must not count as a timeout.
        self.reset_election_clock(now);
        if self.role == Role::Leader {
            self.next_heartbeat = now;
        }
        self.push(Output::Event(Event::Woke));
    }

    /// Wakes a follower for a vote request. The candidate may merely have restarted, so the leader gets two heartbeat
    /// intervals to make contact.
    fn wake_for_candidate(&mut self, now: Nanos) {
        let was_quiesced = self.is_resting();
        self.wake(now);
        if was_quiesced && self.role != Role::Leader {
            let spent =
                (self.config.election_timeout).saturating_sub(2 * self.config.heartbeat_interval);
            // A campaign includes this node's own vote, so it must not start while the leader's lease counts on the node.
            let lease_start = self
                .promised_until
                .saturating_sub(self.config.election_timeout);
            self.contact = now.saturating_sub(spent).max(lease_start);
        }
    }

    /// Wakes the replica for a message, unless it is a heartbeat or an acknowledgement.
    pub(super) fn wake_for(&mut self, now: Nanos, message: &Message) {
        // The quiesce handshake consists of these messages. If they counted as requests, the group would never be idle.
        let is_quiet = matches!(
            message.body,
            Body::Rest { .. }
                | Body::Heartbeat { .. }
                | Body::HeartbeatReply { .. }
                | Body::Appended { .. }
        );
        if is_quiet {
            return;
        }

        match message.body {
            Body::Vote { .. } => self.wake_for_candidate(now),
            _ => self.wake(now),
        }
    }

    /// Returns whether the leader can request its followers to quiesce: the group is idle and all responsive followers
    /// are up to date.
    pub(crate) fn can_quiesce(&self, now: Nanos) -> bool {
        let Some(quiescence) = self.quiescence else {
            return false;
        };
        let last = self.log.last_index();
        let is_quiet = now >= quiescence.last_request.saturating_add(quiescence.after)
            && self.log.applied == last
            && self.reads.len() == 0
            && self.transferee().is_none()
            && !self.configuration.is_joint();
        let mut others = self.progress.iter().filter(|p| p.id != self.config.id);
        // Silent members are not waited for, or one dead member would keep the group awake.
        is_quiet && others.all(|p| p.is_silent || (p.mode == Mode::Replicate && p.matched == last))
    }

    /// Builds the heartbeat or quiesce request for one follower.
    pub(crate) fn heartbeat(
        &self,
        to: NodeId,
        commit: Index,
        round: u64,
        is_quiesce: bool,
    ) -> Body {
        let last = self.log.last_index();
        let has_all = self
            .progress
            .iter()
            .any(|p| p.id == to && p.matched == last);
        if is_quiesce && has_all {
            Body::Rest {
                last,
                last_term: self.log.last_term(),
                round,
            }
        } else {
            Body::Heartbeat { commit, round }
        }
    }

    /// Records the start of a heartbeat round. `is_quiesce` is whether the round requests quiescence.
    pub(crate) fn record_quiesce_round(&mut self, round: u64, is_quiesce: bool) {
        if let Some(quiescence) = &mut self.quiescence {
            if is_quiesce {
                // The first round is retained, so that a follower whose replies lag by a round still counts as agreeing.
                quiescence.since.get_or_insert(round);
            } else {
                quiescence.since = None;
            }
        }
    }

    /// Quiesces the leader once every responsive follower has acknowledged the request.
    pub(crate) fn quiesce_if_acknowledged(&mut self) {
        let Some((quiescence, since)) = self
            .quiescence
            .and_then(|quiescence| Some((quiescence, quiescence.since?)))
        else {
            return;
        };
        let own = self.config.id;
        let mut others = self.progress.iter().filter(|p| p.id != own);
        let have_agreed = others.all(|p| p.is_silent || p.round >= since);
        if have_agreed && !quiescence.is_quiesced {
            self.quiesce();
        }
    }

    /// Handles the leader's quiesce request. The follower quiesces only if it is up to date.
    pub(super) fn handle_quiesce(&mut self, now: Nanos, from: NodeId, last: EntryId, round: u64) {
        self.record_leader_contact(now, from);
        // A quiesce request is sent only once the leader has applied its whole log, so `last` is committed.
        if self.log.matches(last.index, last.term) {
            self.commit_to(last.index);
        }
        self.send(from, Body::HeartbeatReply { round });
        let is_whole = self.log.commit == self.log.last_index() && self.log.commit == last.index;
        if is_whole
            && self
                .quiescence
                .is_some_and(|quiescence| !quiescence.is_quiesced)
        {
            self.quiesce();
        }
    }

    fn quiesce(&mut self) {
        if let Some(quiescence) = &mut self.quiescence {
            quiescence.is_quiesced = true;
            self.push(Output::Event(Event::Rests));
        }
    }

    /// Ends quiescence on a follower because the leader is active, so that the election timer runs again.
    pub(super) fn unquiesce(&mut self) {
        if let Some(quiescence) = &mut self.quiescence {
            quiescence.is_quiesced = false;
        }
    }
}
