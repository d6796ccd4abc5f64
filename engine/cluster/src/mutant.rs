/// A planted bug in the node itself: in cluster discovery, blob announcement or administration. Takes effect only when
/// debug assertions are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A blob is announced when it is stored, and never again.
    AnnouncedOnce,
    /// Blobs already in the store at startup are not announced.
    StoredNotAnnounced,
    /// A blob that was found corrupt and removed is still announced.
    DamagedStaysAnnounced,
    /// A changed member list is signed with the previous sequence number.
    SequenceNotRaised,
    /// Any member list in the DHT is accepted, even one older than a list already seen.
    OlderListTaken,
    /// An item returned by a DHT node is accepted regardless of who signed it.
    UnsignedBelieved,
    /// The peer addresses in the item are not passed to the transport.
    HintsForgotten,
    /// A backup contains the node's local state, without consulting a quorum.
    BackupStale,
    /// The log of a restored group may start before the last entry included in its on-disk data.
    RestoredLogBehind,
    /// A restore does not fsync the files of tables and groups.
    RestoreUnsynced,
    /// A peer without TLS is accepted although TLS is required.
    PlainPeerLetIn,
    /// A changed cluster key is not reloaded.
    FilesReadOnce,
    /// A leader whose disk hangs does not step down.
    HungLeaderStays,
}

impl Mutant {
    /// Whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
