//! The sender's flow control for snapshot transfers.

use crate::SnapshotFile;
use holdfast_raft::{Index, Nanos, NodeId};
use std::collections::BTreeMap;

/// The number of consecutive duplicate acknowledgements after which the next chunk is considered lost.
const DUPLICATE_ACKS: u32 = 3;

/// A snapshot chunk to read and send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChunkRead {
    pub to: NodeId,
    pub file: SnapshotFile,
    pub offset: u64,
}

/// A snapshot transfer to one peer.
#[derive(Clone, Debug)]
struct Outgoing {
    file: SnapshotFile,
    /// The number of bytes that the peer last acknowledged.
    received: u64,
    /// The offset of the next chunk. The bytes between `received` and this offset are in flight.
    next: u64,
    /// Whether the chunk at `next` is being read. Reads are sequential, because each read determines the next offset.
    is_reading: bool,
    /// The number of acknowledgements since `received` last increased.
    repeated: u32,
    /// Whether the peer may have restarted the transfer, as after a timeout. If so, its next acknowledgement is
    /// accepted even if the offset is lower. Otherwise such an acknowledgement is stale.
    is_probing: bool,
    retry_at: Nanos,
}

/// The snapshot transfers in progress: at most one per peer, each limited by a window of bytes in flight. Also tracks
/// the sender of the incoming snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Transfers {
    retry_after: Nanos,
    window: u64,
    outgoing: BTreeMap<NodeId, Outgoing>,
    source: Option<(NodeId, SnapshotFile)>,
}

impl Transfers {
    pub fn new(retry_after: Nanos, window: u64) -> Self {
        Transfers {
            retry_after,
            window,
            outgoing: BTreeMap::new(),
            source: None,
        }
    }

    /// Starts sending `file`, or resumes if it is already being sent.
    pub fn begin(&mut self, now: Nanos, to: NodeId, file: SnapshotFile) -> ChunkRead {
        let received = match self.outgoing.get(&to) {
            Some(outgoing) if outgoing.file == file => outgoing.received,
            _ => 0,
        };
        let outgoing = Outgoing {
            file: file.clone(),
            received,
            next: received,
            is_reading: true,
            repeated: 0,
            is_probing: true,
            retry_at: now.saturating_add(self.retry_after),
        };
        self.outgoing.insert(to, outgoing);
        ChunkRead {
            to,
            file,
            offset: received,
        }
    }

    /// Records that a chunk of `len` bytes was read. Returns whether it should still be sent.
    pub fn was_read(&mut self, to: NodeId, file: &SnapshotFile, offset: u64, len: u64) -> bool {
        let Some(outgoing) = self.outgoing.get_mut(&to).filter(|o| o.file == *file) else {
            return false;
        };
        if outgoing.is_reading && offset == outgoing.next {
            outgoing.next += len;
            outgoing.is_reading = false;
        }
        true
    }

    /// Returns the next chunk to read for a peer, if its window has room.
    pub fn next_chunk(&mut self, to: NodeId) -> Option<ChunkRead> {
        let window = self.window;
        let outgoing = self.outgoing.get_mut(&to)?;
        let has_room = outgoing.next - outgoing.received < window;
        if outgoing.is_reading || outgoing.next >= outgoing.file.bytes || !has_room {
            return None;
        }
        outgoing.is_reading = true;
        Some(outgoing.chunk(to, outgoing.next))
    }

    /// Records that the peer has `received` bytes. Returns the next chunk, if one should be sent now.
    pub fn advance(
        &mut self,
        now: Nanos,
        to: NodeId,
        index: Index,
        received: u64,
    ) -> Option<ChunkRead> {
        let retry_at = now.saturating_add(self.retry_after);
        let outgoing = self.outgoing.get_mut(&to)?;
        if outgoing.file.meta.index != index || received >= outgoing.file.bytes {
            return None;
        }
        if received > outgoing.received || (outgoing.is_probing && received < outgoing.received) {
            let begins_anew = received < outgoing.received || received > outgoing.next;
            outgoing.received = received;
            outgoing.repeated = 0;
            outgoing.is_probing = false;
            outgoing.retry_at = retry_at;
            if begins_anew {
                outgoing.next = received;
                outgoing.is_reading = false;
            }
            return self.next_chunk(to);
        }
        if received < outgoing.received {
            return None;
        }
        outgoing.repeated += 1;
        (outgoing.repeated == DUPLICATE_ACKS).then(|| outgoing.chunk(to, received))
    }

    /// Records that the peer has the whole snapshot. Returns whether this ended a transfer.
    pub fn complete(&mut self, to: NodeId, index: Index) -> bool {
        let current = self
            .outgoing
            .get(&to)
            .is_some_and(|outgoing| outgoing.file.meta.index == index);
        if current {
            self.outgoing.remove(&to);
        }
        current
    }

    /// Returns true if this snapshot is being sent to any peer.
    pub fn is_sending(&self, file: &SnapshotFile) -> bool {
        self.outgoing
            .values()
            .any(|outgoing| outgoing.file == *file)
    }

    /// Stops sending to a peer.
    pub fn end(&mut self, to: NodeId) {
        self.outgoing.remove(&to);
    }

    pub fn is_sending_to(&self, to: NodeId) -> bool {
        self.outgoing.contains_key(&to)
    }

    /// Stops the transfers to all peers that `keep` rejects.
    pub fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.outgoing.retain(|to, _| keep(*to));
    }

    /// Returns the first unacknowledged chunk of a transfer that has timed out. The transfer resumes from there.
    pub fn due(&mut self, now: Nanos) -> Option<ChunkRead> {
        let retry_at = now.saturating_add(self.retry_after);
        let (&to, outgoing) = self.outgoing.iter_mut().find(|(_, o)| o.retry_at <= now)?;
        outgoing.next = outgoing.received;
        outgoing.is_reading = true;
        outgoing.repeated = 0;
        outgoing.is_probing = true;
        outgoing.retry_at = retry_at;
        Some(outgoing.chunk(to, outgoing.received))
    }

    /// Returns the earliest time at which a transfer times out.
    #[inline]
    pub fn timeout(&self) -> Option<Nanos> {
        self.outgoing.values().map(|o| o.retry_at).min()
    }

    /// Records the sender of `file`. Returns whether a different node had started sending it.
    pub fn note_source(&mut self, from: NodeId, file: &SnapshotFile) -> bool {
        let resumed = self
            .source
            .as_ref()
            .is_some_and(|(old, known)| known == file && *old != from);
        self.source = Some((from, file.clone()));
        resumed
    }
}

impl Outgoing {
    fn chunk(&self, to: NodeId, offset: u64) -> ChunkRead {
        ChunkRead {
            to,
            file: self.file.clone(),
            offset,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_raft::{Membership, SnapshotMeta};
    use std::sync::Arc;

    const PEER: NodeId = 2;
    const INDEX: Index = 7;

    fn file() -> SnapshotFile {
        SnapshotFile {
            meta: SnapshotMeta {
                index: INDEX,
                term: 1,
                membership: Arc::new(Membership {
                    voters: vec![1, PEER],
                    learners: Vec::new(),
                }),
                joint: None,
            },
            bytes: 1_000,
            checksum: 0,
            is_whole: true,
        }
    }

    /// Reads chunks of 100 bytes until the window is full. Returns the offsets of the chunks that were sent.
    fn pump(transfers: &mut Transfers, first: Option<ChunkRead>) -> Vec<u64> {
        let mut sent = Vec::new();
        let mut chunk = first;
        while let Some(ChunkRead { to, file, offset }) = chunk {
            assert!(transfers.was_read(to, &file, offset, 100));
            sent.push(offset);
            chunk = transfers.next_chunk(to);
        }
        sent
    }

    #[test]
    fn a_window_of_chunks_is_in_flight_and_each_acknowledgement_releases_more() {
        let mut transfers = Transfers::new(50, 300);
        let first = transfers.begin(0, PEER, file());
        assert_eq!(pump(&mut transfers, Some(first)), [0, 100, 200]);
        let more = transfers.advance(10, PEER, INDEX, 100);
        assert_eq!(pump(&mut transfers, more), [300]);
        let more = transfers.advance(20, PEER, INDEX, 400);
        assert_eq!(pump(&mut transfers, more), [400, 500, 600]);
        let more = transfers.advance(30, PEER, INDEX, 200);
        assert_eq!(more, None, "a late answer changes nothing");
        let more = transfers.advance(40, PEER, INDEX, 700);
        assert_eq!(
            pump(&mut transfers, more),
            [700, 800, 900],
            "and no further"
        );
        assert!(transfers.complete(PEER, INDEX));
        assert_eq!(transfers.timeout(), None);
    }

    #[test]
    fn a_lost_chunk_is_sent_again_after_duplicate_acknowledgements() {
        let mut transfers = Transfers::new(50, 400);
        let first = transfers.begin(0, PEER, file());
        pump(&mut transfers, Some(first));
        // The chunk at 100 is lost; those at 200 and 300 arrive, and one of them twice.
        assert!(transfers.advance(1, PEER, INDEX, 100).is_some());
        assert_eq!(transfers.advance(2, PEER, INDEX, 100), None);
        assert_eq!(transfers.advance(3, PEER, INDEX, 100), None);
        let again = transfers.advance(4, PEER, INDEX, 100).expect("it is lost");
        assert_eq!(again.offset, 100);
        assert_eq!(transfers.advance(5, PEER, INDEX, 100), None, "once");
    }

    #[test]
    fn after_a_timeout_the_transfer_rewinds_to_the_offset_the_peer_reports() {
        let mut transfers = Transfers::new(50, 200);
        let first = transfers.begin(0, PEER, file());
        pump(&mut transfers, Some(first));
        let more = transfers.advance(10, PEER, INDEX, 200);
        assert_eq!(pump(&mut transfers, more), [200, 300]);
        assert_eq!(transfers.due(59), None);
        let probe = transfers.due(60);
        assert_eq!(
            pump(&mut transfers, probe),
            [200, 300],
            "all of it may be lost"
        );
        // It was started again and has lost what it had.
        let more = transfers.advance(70, PEER, INDEX, 0);
        assert_eq!(pump(&mut transfers, more), [0, 100]);
        assert_eq!(transfers.timeout(), Some(120));
    }

    #[test]
    fn chunk_of_a_superseded_snapshot_is_not_sent() {
        let mut transfers = Transfers::new(50, 200);
        let old = transfers.begin(0, PEER, file());
        let newer = SnapshotFile {
            checksum: 1,
            ..file()
        };
        transfers.begin(1, PEER, newer);
        assert!(!transfers.was_read(PEER, &old.file, 0, 100));
    }
}
