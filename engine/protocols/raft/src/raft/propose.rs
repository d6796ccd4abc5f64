//! Proposals: a leader appends them to its log, and other replicas forward them to the leader.

use super::{Proposal, ProposeError, Raft, Role};
use crate::{Body, Entry, GroupChange, Index, Nanos};
use bytes::Bytes;
use holdfast_planted::planted;

impl Raft {
    /// Appends payloads to a leader's log.
    pub(crate) fn append(&mut self, payloads: Vec<Bytes>) {
        assert_eq!(self.role, Role::Leader);
        for payload in payloads {
            self.uncommitted_bytes += payload.len() as u64;
            self.log.push(Entry {
                term: self.term,
                index: self.log.last_index() + 1,
                payload,
            });
        }
        let id = self.config.id;
        let last = self.log.last_index();
        // The match index stays: it advances in `acknowledge_own`, once the entries are durable.
        if let Some(own) = self.progress.iter_mut().find(|p| p.id == id) {
            own.next = last + 1;
        }
    }

    pub(super) fn take_proposal(
        &mut self,
        now: Nanos,
        payloads: Vec<Bytes>,
    ) -> Result<Proposal, ProposeError> {
        assert!(
            !payloads.is_empty(),
            "a proposal must have at least one payload"
        );
        // Every replica would interpret such an entry as a membership change, which `take_change` has not validated.
        if payloads.iter().any(|p| GroupChange::is_marked(p)) {
            return Err(ProposeError::Reserved);
        }
        if self.role != Role::Leader {
            let leader = self.leader.ok_or(ProposeError::NoLeader)?;
            self.forwarded += 1;
            let incarnation = self.incarnation;
            let number = self.forwarded;
            self.send(
                leader,
                Body::Propose {
                    incarnation,
                    number,
                    payloads,
                },
            );
            return Ok(Proposal::Forwarded { leader, number });
        }
        self.propose_as_leader(now, payloads)
    }

    pub(crate) fn propose_as_leader(
        &mut self,
        now: Nanos,
        payloads: Vec<Bytes>,
    ) -> Result<Proposal, ProposeError> {
        // The target must catch up with the log, which therefore stops growing (dissertation, 3.10).
        if self.transfer.is_some() {
            return Err(ProposeError::Transferring);
        }
        let bytes: u64 = payloads.iter().map(|p| p.len() as u64).sum();
        // A proposal above the limit is accepted when nothing else is pending, or it could never be accepted.
        let full = self.uncommitted_bytes > 0
            && self.uncommitted_bytes + bytes > self.config.max_uncommitted_bytes;
        if full {
            if planted!("refused-bytes-counted") {
                self.uncommitted_bytes += bytes;
            }
            return Err(ProposeError::TooMuchUncommitted);
        }
        let first_index = self.log.last_index() + 1;
        self.append(payloads);
        self.broadcast_append(now);
        Ok(Proposal::Appended {
            term: self.term,
            first_index,
        })
    }

    pub(crate) fn release_uncommitted(&mut self, from: Index, to: Index) {
        if self.role == Role::Leader {
            let bytes: u64 = self
                .log
                .range(from, to)
                .map(|e| e.payload.len() as u64)
                .sum();
            // Entries from earlier terms were never counted, so this can go below zero.
            self.uncommitted_bytes = self.uncommitted_bytes.saturating_sub(bytes);
        }
    }
}
