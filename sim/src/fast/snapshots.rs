//! A model of snapshot transfers: the sender keeps its window full but never overfills it, and the receiver stores exactly
//! the chunks that it needs.

use holdfast_raft::{Index, NodeId, Raft, Role, Term};
use holdfast_replica::{Message, StoreCommand};
use std::collections::BTreeMap;

type Checked = Result<(), String>;

/// A transfer to one follower.
#[derive(Clone, Copy, Debug, Default)]
struct Transfer {
    index: Index,
    /// The size of the snapshot, once a chunk has been read.
    total: u64,
    /// The end of the furthest chunk that was sent.
    sent: u64,
    /// The offset up to which chunks must have been sent when the disk is next idle.
    due: u64,
}

/// A chunk that the replica has received in this step.
#[derive(Clone, Copy, Debug)]
struct Chunk {
    term: Term,
    index: Index,
    is_stored: bool,
    is_declined: bool,
}

/// Observes the inputs and outputs of one process.
#[derive(Clone, Debug)]
pub(super) struct SnapshotModel {
    window: u64,
    /// The transfers that the leader has started in its current term, by follower.
    transfers: BTreeMap<NodeId, Transfer>,
    /// The most that each follower has ever acknowledged of each snapshot.
    acknowledged: BTreeMap<(NodeId, Index), u64>,
    chunk: Option<Chunk>,
}

impl SnapshotModel {
    pub fn new(window: u64) -> SnapshotModel {
        SnapshotModel {
            window,
            transfers: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            chunk: None,
        }
    }

    pub fn begin(&mut self, to: NodeId, index: Index) {
        let transfer = Transfer {
            index,
            ..Transfer::default()
        };
        self.transfers.insert(to, transfer);
    }

    pub fn end(&mut self, to: NodeId) {
        self.transfers.remove(&to);
    }

    pub fn end_all(&mut self) {
        self.transfers.clear();
    }

    /// Records a message. Returns the follower and the snapshot's index, if it completes a transfer.
    pub fn receive(&mut self, message: &Message) -> Option<(NodeId, Index)> {
        match *message {
            Message::SnapshotChunk { term, ref meta, .. } => {
                self.chunk = Some(Chunk {
                    term,
                    index: meta.index,
                    is_stored: false,
                    is_declined: false,
                });
            }
            Message::SnapshotReceived {
                from,
                index,
                received,
                complete,
            } => {
                let max_received = self.acknowledged.entry((from, index)).or_default();
                let is_progress = received > *max_received;
                *max_received = received.max(*max_received);

                let transfer = self.transfers.get_mut(&from);
                let transfer = transfer.filter(|transfer| transfer.index == index)?;
                if complete {
                    self.end(from);
                    return Some((from, index));
                }
                // Any other acknowledgement may mean that the follower has started again.
                transfer.due = if is_progress && received < transfer.total {
                    (received + self.window).min(transfer.total)
                } else {
                    0
                };
            }
            Message::Raft(_) => {}
        }
        None
    }

    pub fn send(&mut self, to: NodeId, message: &Message) {
        match (message, &mut self.chunk, self.transfers.get_mut(&to)) {
            (Message::SnapshotReceived { complete: true, .. }, Some(chunk), _) => {
                chunk.is_declined = true;
            }
            (Message::SnapshotChunk { offset, bytes, .. }, _, Some(transfer)) => {
                transfer.sent = transfer.sent.max(offset + bytes.len() as u64);
            }
            _ => {}
        }
    }

    pub fn store<S>(&mut self, command: &StoreCommand<S>) -> Checked {
        match (command, &mut self.chunk) {
            (StoreCommand::ReceiveChunk { .. }, Some(chunk)) => chunk.is_stored = true,
            (StoreCommand::ReadChunk { to, file, offset }, _) => {
                if let Some(transfer) = self.transfers.get_mut(to) {
                    transfer.total = file.bytes;
                }
                let acknowledged = self.acknowledged.get(&(*to, file.meta.index));
                let acknowledged = acknowledged.copied().unwrap_or(0);
                if *offset >= (acknowledged + self.window).min(file.bytes) {
                    return Err(format!(
                        "reads a snapshot of {} bytes at offset {offset} for node {to}, which has acknowledged \
                         {acknowledged}; the window is {}",
                        file.bytes, self.window
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Compares the replica with the predictions, once all outputs of a step have been handled.
    pub fn finish_step(&mut self, raft: &Raft, is_disk_idle: bool) -> Checked {
        if let Some(chunk) = self.chunk.take() {
            let is_current = chunk.term == raft.term() && raft.role() != Role::Leader;
            let is_needed = chunk.index > raft.commit();
            let expected = (is_current && is_needed, is_current && !is_needed);
            if (chunk.is_stored, chunk.is_declined) != expected {
                return Err(format!(
                    "mishandles {chunk:?} in term {} with {} committed entries",
                    raft.term(),
                    raft.commit()
                ));
            }
        }

        let mut transfers = self.transfers.iter();
        match transfers.find(|(_, transfer)| is_disk_idle && transfer.sent < transfer.due) {
            Some((to, transfer)) => Err(format!(
                "has sent {} bytes of its snapshot to node {to}, although the window reaches {}",
                transfer.sent, transfer.due
            )),
            None => Ok(()),
        }
    }
}
