//! Rolling upgrades: members that run version 1 are restarted with the current version, one at a time.
//!
//! Version 1 is modelled as the current version without the later features: it does not advertise support for
//! membership changes, does not query its peers before joining, and ignores membership commands.

use super::{
    cluster::{Cluster, Event},
    faults::Crash,
    storage::RESTART_NS,
    workload::Workload,
};
use crate::check::Violation;
use holdfast_raft::Entry;
use holdfast_replica::{Envelope, GroupCommand, Message, Target};

impl<W: Workload> Cluster<W> {
    /// Returns whether this node's process runs version 1. Any restart starts the current version.
    pub(super) fn is_old(&self, node: u32) -> bool {
        let plan = &self.setup.plan;
        let initial_members = plan.nodes - plan.spares;
        plan.upgrade && node < initial_members && self.nodes[node as usize].incarnation <= 1
    }

    pub(super) fn schedule_upgrades(&mut self) {
        let plan = &self.setup.plan;
        if !plan.upgrade {
            return;
        }
        let initial_members = plan.nodes - plan.spares;
        let interval = plan.horizon_ns / 2 / u64::from(initial_members);
        for node in 0..initial_members {
            let at = interval * u64::from(node + 1);
            self.heap.push(at, Event::Upgrade { node });
        }
    }

    /// Stops a node that still runs version 1, and restarts it with the current version shortly after.
    pub(super) fn upgrade(&mut self, node: u32) {
        if !self.is_old(node) {
            return;
        }
        self.crash(node, Crash::Kill);
        let at = self.now + RESTART_NS;
        self.heap.push(at, Event::Restart { node });
        self.mark("upgraded");
        self.note(node, || Some("is upgraded from version 1".into()));
    }

    /// Records a handshake between two nodes. If both run the current version, the receiver learns that the sender
    /// supports membership changes.
    pub(super) fn note_handshake(&mut self, from: u32, to: u32) {
        if !self.setup.plan.upgrade || self.is_old(from) || self.is_old(to) {
            return;
        }
        if let Some(running) = &mut self.nodes[to as usize].running {
            running.replica.handle_met(u64::from(from) + 1);
        }
    }

    /// Returns whether the receiver's version would not understand this message. Such messages are not sent.
    pub(super) fn is_unsupported_by(&self, to: u32, message: &Message) -> bool {
        message.is_about_group() && self.is_old(to)
    }

    /// Checks that no version 1 node stores the command that enables membership changes, since it would ignore them.
    pub(super) fn check_readable(&self, node: u32, entries: &[Entry]) -> Result<(), Violation> {
        let announces_support = |entry: &Entry| {
            let envelope = Envelope::decode(&entry.payload);
            envelope.is_some_and(|envelope| {
                let command = postcard::from_bytes(&envelope.payload);
                envelope.target == Target::Group && command == Ok(GroupCommand::AllAble)
            })
        };
        if self.is_old(node) && entries.iter().any(announces_support) {
            let message = "membership changes were enabled while a member still runs version 1";
            Err(Violation::new("upgrade", message).at(node))
        } else {
            Ok(())
        }
    }
}
