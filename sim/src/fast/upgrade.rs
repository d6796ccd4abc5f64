//! Rolling upgrades: members that run the program of version 1 are started again with today's, one after the other.
//!
//! The old program is today's without what it did not know: it tells nobody that it supports changes of the group, does
//! not ask before it takes part, and ignores commands that change the group.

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
    /// Whether this node's process runs the program of version 1. Whatever starts it again starts today's.
    pub(super) fn is_old(&self, node: u32) -> bool {
        let plan = &self.setup.plan;
        let founders = plan.nodes - plan.spares;
        plan.upgrade && node < founders && self.nodes[node as usize].incarnation <= 1
    }

    pub(super) fn schedule_upgrades(&mut self) {
        let plan = &self.setup.plan;
        if !plan.upgrade {
            return;
        }
        let founders = plan.nodes - plan.spares;
        let pause = plan.horizon_ns / 2 / u64::from(founders);
        for node in 0..founders {
            let at = pause * u64::from(node + 1);
            self.heap.push(at, Event::Upgrade { node });
        }
    }

    /// A node that still runs the old program is stopped, and soon started with the new one.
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

    /// Two nodes have met: those that run today's program know of each other that they support changes of the group.
    pub(super) fn meet(&mut self, from: u32, to: u32) {
        if !self.setup.plan.upgrade || self.is_old(from) || self.is_old(to) {
            return;
        }
        if let Some(running) = &mut self.nodes[to as usize].running {
            running.replica.handle_met(u64::from(from) + 1);
        }
    }

    /// Whether the receiver runs a program that would not understand this message. It is not sent, then.
    pub(super) fn is_beyond(&self, to: u32, message: &Message) -> bool {
        message.is_about_group() && self.is_old(to)
    }

    /// A group may change from the command on which says that all its members support it. An old program would ignore
    /// that.
    pub(super) fn check_readable(&self, node: u32, entries: &[Entry]) -> Result<(), Violation> {
        let tells_able = |entry: &Entry| {
            let envelope = Envelope::decode(&entry.payload);
            envelope.is_some_and(|envelope| {
                let command = postcard::from_bytes(&envelope.payload);
                envelope.target == Target::Group && command == Ok(GroupCommand::AllAble)
            })
        };
        match self.is_old(node) && entries.iter().any(tells_able) {
            true => {
                let message =
                    "the group may change from now on, while a node of it still runs version 1";
                Err(Violation::new("upgrade", message).at(node))
            }
            false => Ok(()),
        }
    }
}
