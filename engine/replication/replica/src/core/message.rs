//! The messages between the replicas of a group.

use crate::snapshot::SnapshotFile;
use bytes::Bytes;
use holdfast_raft::{NodeId, SnapshotMeta};
use serde::{Deserialize, Serialize};

/// A message between replicas of one group: a Raft message or part of a snapshot transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A message between the Raft cores.
    Raft(holdfast_raft::Message),
    /// A snapshot chunk from the leader.
    SnapshotChunk {
        /// The leader.
        from: NodeId,
        /// The leader's term.
        term: u64,
        /// The snapshot's metadata.
        meta: SnapshotMeta,
        /// The length of the whole snapshot.
        total: u64,
        /// The checksum of the whole snapshot.
        checksum: u32,
        /// The chunk's offset in the snapshot.
        offset: u64,
        /// The chunk's data.
        bytes: Bytes,
    },
    /// Acknowledges part of a snapshot. The leader continues from `received`.
    SnapshotReceived {
        /// The receiver.
        from: NodeId,
        /// The snapshot's index.
        index: u64,
        /// The offset of the next expected byte.
        received: u64,
        /// Whether the snapshot is complete and verified.
        complete: bool,
    },
}

impl Message {
    /// Returns the sender.
    pub fn from(&self) -> NodeId {
        match self {
            Message::Raft(message) => message.from,
            Message::SnapshotChunk { from, .. } | Message::SnapshotReceived { from, .. } => *from,
        }
    }

    /// Returns whether this message is about membership.
    pub fn is_about_group(&self) -> bool {
        use holdfast_raft::Body;
        match self {
            Message::Raft(message) => matches!(
                message.body,
                Body::Ask { .. } | Body::AskResponse { .. } | Body::Admit { .. }
            ),
            Message::SnapshotChunk { .. } | Message::SnapshotReceived { .. } => false,
        }
    }

    /// Returns the approximate encoded size in bytes.
    pub fn wire_bytes(&self) -> usize {
        use holdfast_raft::Body;
        match self {
            Message::Raft(message) => match &message.body {
                Body::Append { entries, .. } => {
                    48 + entries.iter().map(|e| 16 + e.payload.len()).sum::<usize>()
                }
                Body::Propose { payloads, .. } => {
                    24 + payloads.iter().map(|p| 4 + p.len()).sum::<usize>()
                }
                _ => 32,
            },
            Message::SnapshotChunk { bytes, .. } => 64 + bytes.len(),
            Message::SnapshotReceived { .. } => 32,
        }
    }

    pub(crate) fn chunk(
        from: NodeId,
        term: u64,
        file: SnapshotFile,
        offset: u64,
        bytes: Bytes,
    ) -> Self {
        Message::SnapshotChunk {
            from,
            term,
            meta: file.meta,
            total: file.bytes,
            checksum: file.checksum,
            offset,
            bytes,
        }
    }
}
