//! The responses on a connection to a peer.

use super::{
    ACKNOWLEDGED, ACKNOWLEDGED_BY_VERSION_1, Link, LogLimiter, Met, NO_MEMBER, OTHER_GROUP,
    PeerEvent,
};
use holdfast_host::Stream;
use holdfast_raft::NodeId;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};
use tokio::io::{AsyncReadExt, ReadHalf};

/// The responses received from a peer on one connection.
#[derive(Default)]
pub(super) struct AckState {
    pub acknowledged: AtomicU64,
    pub is_accepted: AtomicBool,
    /// Whether the last batch is large enough to be acknowledged in parts.
    pub is_long: AtomicBool,
}

/// The reading side of a connection to a peer.
pub(super) struct Acks {
    pub link: Link,
    pub peer: NodeId,
    pub rejections: LogLimiter,
    pub ack_state: Arc<AckState>,
}

impl Acks {
    /// Counts acknowledgements until the connection closes.
    pub async fn listen(self, mut read: ReadHalf<Stream>) {
        let ack_state = &self.ack_state;
        let peer = self.peer;
        let mut buffer = [0; 256];
        loop {
            let bytes = match read.read(&mut buffer).await {
                Ok(0) | Err(_) => break,
                Ok(n) => &buffer[..n],
            };
            // A different protocol is served on this port, such as a node's client API. Do not count this as a
            // response.
            if bytes[0] > NO_MEMBER {
                break;
            }
            ack_state
                .acknowledged
                .fetch_add(bytes.len() as u64, Ordering::Relaxed);
            if bytes[0] == OTHER_GROUP {
                if let Ok(other) = Met::read(&mut (&bytes[1..]).chain(read)).await {
                    self.log_other_group(&other);
                    let is_newer = self.link.recovery.is_before(other.recovery);
                    if self.link.is_related(&other) && is_newer {
                        let _ = self.link.arrivals.send(PeerEvent::LeftBehind(peer)).await;
                    } else if self.link.has_other_initial_members(&other) {
                        let _ = self.link.arrivals.send(PeerEvent::Elsewhere(peer)).await;
                    }
                }
                break;
            }
            if bytes[0] == NO_MEMBER {
                let _ = self.link.arrivals.send(PeerEvent::Rejected(peer)).await;
                break;
            }
            if bytes[0] == ACKNOWLEDGED_BY_VERSION_1 {
                self.link.record_version(peer, 1);
                break;
            }
            let is_accepted = bytes.iter().all(|byte| *byte == ACKNOWLEDGED);
            if ack_state.is_long.load(Ordering::Relaxed) {
                let _ = self.link.arrivals.send(PeerEvent::Delivered(peer)).await;
            }
            if is_accepted && !ack_state.is_accepted.swap(true, Ordering::Relaxed) {
                let _ = self.link.arrivals.send(PeerEvent::Met(peer)).await;
            }
        }
    }

    fn log_other_group(&self, other: &Met) {
        if !self.rejections.is_due(self.peer, self.link.host.now()) {
            return;
        }
        let (_, last_index) = self.link.last.get();
        let joining = match last_index {
            0 => "This node has no data and can join the peer",
            _ => {
                "Keep the directory that has your data, and start the other node with an empty one so that it can join"
            }
        };
        let (reason, advice) = if self.link.is_foreign(other.data_id) {
            (
                "has the data of another cluster with the same name and initial members",
                "Keep the directory that has this cluster's data, and start the other node with an empty one so that it can join",
            )
        } else if self.link.is_related(other) {
            (
                "has data from before or after `engine cluster recover`",
                joining,
            )
        } else if other.initial_members == *self.link.initial_members {
            (
                "belongs to a cluster with a different name",
                "Start both with the same --cluster-name (cluster.name)",
            )
        } else {
            (
                "belongs to a cluster with different initial members",
                joining,
            )
        };
        tracing::warn!(peer = self.peer, "a peer {reason}. {advice}");
    }
}
