/// A bug of the zoo, planted in the node itself: in how it finds its cluster, announces its blobs, and serves its operators. Has an effect
/// only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A blob is announced when it is stored, and never again.
    AnnouncedOnce,
    /// What the store holds at a start is not announced.
    StoredNotAnnounced,
    /// A blob that is found to be damaged, and removed, is announced all the same.
    DamagedStaysAnnounced,
    /// A list of members that has changed is signed with the number of the last one.
    SequenceNotRaised,
    /// Whatever list the DHT has is taken, also one that is older than one that was seen.
    OlderListTaken,
    /// What a node of the DHT says that the item is is taken for it, whoever has signed it.
    UnsignedBelieved,
    /// Where the item says that peers are is not told to who connects to them.
    HintsForgotten,
    /// A backup has what its node has, without asking the others.
    BackupStale,
    /// The log of a restored group may begin before the last entry that its data on the disk have.
    RestoredLogBehind,
    /// A restore does not sync the files of tables and groups.
    RestoreUnsynced,
    /// A peer without TLS is let in although TLS is required.
    PlainPeerLetIn,
    /// A cluster key that was changed is not read again.
    FilesReadOnce,
    /// A leader whose disk hangs goes on leading.
    HungLeaderStays,
}

impl Mutant {
    /// Whether this is the one that was planted.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
