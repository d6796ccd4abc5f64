/// A planted bug in [`Segments`](crate::Segments), modelled on bugs in similar stores. Has an effect only with debug
/// assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Commits without first syncing the directory entries of new segments.
    NamesUnsynced,
    /// Renames the state file before syncing its contents.
    StateUnsynced,
    /// Starts up from files that may exist only in the page cache.
    FoundUnsynced,
    /// Removes segments while a reader still holds their version.
    PinsIgnored,
    /// Falls back to the previous state file if the latest is corrupt.
    OlderInstead,
    /// Trusts a successful sync after a failed one.
    SyncedAgain,
    /// Never removes the files of interrupted commits.
    LeftoversStay,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 7] = [
        Mutant::NamesUnsynced,
        Mutant::StateUnsynced,
        Mutant::FoundUnsynced,
        Mutant::PinsIgnored,
        Mutant::OlderInstead,
        Mutant::SyncedAgain,
        Mutant::LeftoversStay,
    ];
}
