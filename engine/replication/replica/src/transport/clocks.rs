//! Reads the other members' wall clocks for the [`ClusterClock`](crate::ClusterClock). Each response also has the
//! member's data version.

use super::{Link, call, meet, versions::own_version, wire::Hello};
use holdfast_host::Stream;
use holdfast_raft::NodeId;
use std::{io, sync::atomic::Ordering, time::Duration};
use tokio::io::AsyncReadExt;

/// The group number in the [`Hello`] of a request for the time.
pub(super) const READING_CLOCK: u64 = u64::MAX - 1;
/// The maximum duration of a request, which bounds the error of its reading.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Link {
    /// Reads a peer's clock if it is unknown or the peer is outdated. Called before a connection's first message, it ensures
    /// that a new leader knows the clocks and versions of those that have elected it.
    pub(super) async fn read_unknown_clock(&self, peer: NodeId, address: &str) {
        let clock = self.node.clock.get();
        let is_unknown = clock.is_some_and(|clock| !clock.has_reading(peer));
        if self.group == 0 && (is_unknown || self.is_outdated(peer)) {
            // The peer may not know yet that this node is a member.
            let _ = self.read_clock(peer, address).await;
        }
    }

    /// Records a peer's time and version.
    pub(crate) async fn read_clock(&self, peer: NodeId, address: &str) -> io::Result<()> {
        let hello = Hello {
            group: READING_CLOCK,
            ..self.hello(self.cluster, peer)
        };
        let request = async {
            let mut stream = call(&self.host, address, hello).await?;
            let response = read_time_and_version(&mut stream).await;
            // An outdated peer may not serve its time, but it describes its group.
            if response.is_err()
                && let Ok(met) = meet(&self.host, self.id, peer, address).await
                && self.is_related(&met)
            {
                self.record_version(peer, met.version);
            }
            response
        };
        let is_bootstrap = self.data_id.load(Ordering::Relaxed) == 0;
        let started_at = self.host.now();
        let response = self.host.timeout(TIMEOUT, request).await;

        // A process that was suspended finds the response before it notices the timeout.
        let is_recent = self.host.now().since(started_at) <= TIMEOUT;
        let response = response.ok().filter(|_| is_recent);
        let (time, version) = response.ok_or(io::ErrorKind::TimedOut)??;
        self.record_version(peer, version);
        if let Some(clock) = self.node.clock.get() {
            clock.record(peer, time);
        }
        if is_bootstrap {
            self.node.bootstrap_versions.send_modify(|versions| {
                versions.insert(peer, version);
            });
        }
        Ok(())
    }

    /// Serves a request for the time.
    pub(super) async fn send_time(&self, stream: &mut Stream) -> io::Result<()> {
        let Some(clock) = self.node.clock.get() else {
            return Ok(());
        };
        let mut response = clock.local_time().to_le_bytes().to_vec();
        response.extend(own_version(&self.host).to_le_bytes());
        self.write(stream, &response).await
    }
}

async fn read_time_and_version(stream: &mut Stream) -> io::Result<(u64, u32)> {
    let time = stream.read_u64_le().await?;
    let version = stream.read_u32_le().await?;
    Ok((time, version))
}
