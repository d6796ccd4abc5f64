//! Models of a leader's flow control, reads and leadership transfers. They are reset in each term.

use super::{flow::FlowModel, reads::ReadModel};
use crate::check::Violation;
use holdfast_raft::{Body, Config, Event, Message, Nanos, NodeId, Raft, Term};

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug)]
struct Transfer {
    to: NodeId,
    deadline: Nanos,
    /// Whether the successor has been ordered to campaign.
    is_ordered: bool,
    /// Whether a membership change may have cancelled the transfer.
    is_uncertain: bool,
}

/// Observes one leader during one term.
#[derive(Clone, Debug)]
pub(super) struct LeaderModel {
    pub term: Term,
    pub flow: FlowModel,
    pub reads: ReadModel,
    election_timeout: Nanos,
    transfer: Option<Transfer>,
}

impl LeaderModel {
    pub fn new(config: &Config, raft: &Raft, nodes: u32) -> LeaderModel {
        LeaderModel {
            term: raft.term(),
            flow: FlowModel::new(config, nodes),
            reads: ReadModel::new(config, raft, nodes),
            election_timeout: config.election_timeout,
            transfer: None,
        }
    }

    /// Returns whether the leader is transferring leadership, if that is known.
    pub fn is_transferring(&self) -> Option<bool> {
        match self.transfer {
            Some(transfer) => (!transfer.is_uncertain).then_some(true),
            None => Some(false),
        }
    }

    /// Records a follower's message of the current term.
    pub fn receive(&mut self, raft: &Raft, message: &Message) {
        self.flow.receive(raft, message);
        self.reads.receive(raft, message);
    }

    pub fn timeout(&mut self, now: Nanos) {
        self.transfer.take_if(|transfer| now >= transfer.deadline);
    }

    pub fn send(&mut self, now: Nanos, message: &Message) -> Result<(), Violation> {
        if let Some(transfer) = &mut self.transfer {
            transfer.is_ordered |= message.body == Body::TimeoutNow && message.to == transfer.to;
        }
        self.flow.send(message);
        self.reads.send(now, message)
    }

    pub fn event(&mut self, now: Nanos, event: Event) -> Result<(), Violation> {
        match (event, &mut self.transfer) {
            (Event::Transfer { to }, transfer) => {
                *transfer = Some(Transfer {
                    to,
                    deadline: now + self.election_timeout,
                    is_ordered: false,
                    is_uncertain: false,
                });
            }
            (Event::GroupChanged, Some(transfer)) => transfer.is_uncertain = true,
            _ => {}
        }
        self.flow.event(event);
        self.reads.event(now, event)
    }

    /// Compares the leader with the predictions, once all outputs of a step have been handled.
    pub fn finish_step(&mut self, now: Nanos, raft: &Raft) -> Result<(), Violation> {
        let protocol = |problem| Violation::new("protocol", problem);
        self.flow.finish_step(raft).map_err(protocol)?;
        self.reads.finish_step(now, raft, self.transfer.is_some())?;

        let waiting = self
            .transfer
            .filter(|entry| !entry.is_ordered && !entry.is_uncertain);
        let mut followers = raft.progress().iter();
        match waiting {
            Some(Transfer { to, .. })
                if followers
                    .any(|entry| entry.id() == to && entry.matched() == raft.last_index()) =>
            {
                Err(protocol(format!(
                    "does not order node {to} to campaign, although that successor has all entries"
                )))
            }
            _ => Ok(()),
        }
    }
}
