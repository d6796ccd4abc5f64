//! Introduces new members to one that was down while they were added.
//!
//! Their addresses are in the log. If one of them leads, the returning member needs its address to receive that log.

use super::{Link, PeerEvent, call, read_frame, wire::Hello};
use holdfast_host::Stream;
use holdfast_raft::{Index, NodeId};
use serde::{Deserialize, Serialize};
use std::io;

/// The group number in the [`Hello`] of an introduction.
pub(super) const INTRODUCING: u64 = u64::MAX - 2;
const MAX_FRAME_BYTES: usize = 32 << 10;

/// The members that were added after bootstrap.
#[derive(Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The index of the last membership change that the sender has applied.
    pub since: Index,
    pub addresses: Vec<(NodeId, String)>,
}

impl Link {
    /// Sends an introduction to a peer that has rejected this node. If it is lost, the next rejection causes another.
    pub(crate) fn introduce(&self, peer: NodeId, address: String, introduction: Introduction) {
        let link = self.clone();
        let hello = Hello {
            group: INTRODUCING,
            ..self.hello(self.cluster, peer)
        };
        self.host.spawn("replica-introduce", async move {
            let send = async {
                let mut stream = call(&link.host, &address, hello).await?;
                link.write_frame(&mut stream, &introduction).await
            };
            let result = link.host.timeout(link.ack_timeout, send).await;
            tracing::debug!(peer, ?result, "introduced the new members");
        });
    }

    /// Receives an introduction, unless the caller belongs to another cluster.
    pub(super) async fn receive_introduction(
        &self,
        hello: &Hello,
        stream: &mut Stream,
    ) -> io::Result<()> {
        // This member has no data id if it stopped right after bootstrap.
        let is_same_cluster =
            hello.cluster == self.cluster && hello.data_id != 0 && !self.is_foreign(hello.data_id);
        if !is_same_cluster || !self.is_intended_recipient(hello) {
            return Ok(());
        }

        let mut body = Vec::new();
        let read = read_frame(stream, &mut body, MAX_FRAME_BYTES);
        let read = self.host.timeout(self.ack_timeout, read).await;
        let introduction = read.map_err(|_| io::ErrorKind::TimedOut)??;
        // The replica may have stopped.
        let _ = self
            .arrivals
            .send(PeerEvent::Introduced(introduction))
            .await;
        Ok(())
    }
}
