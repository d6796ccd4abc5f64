/// A planted bug in downloads or uploads. Has an effect only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A download completes without hash verification.
    HashUnchecked,
    /// A 200 response to a `Range` request is written at the offset of the range.
    WholeTakenForRange,
    /// A download gets its final name before its bytes are synced.
    NamedUnsynced,
    /// A file that changed after it was hashed is served under its old hash.
    ChangedFileServed,
}

/// A planted bug that loses an acknowledged change in a restart.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartMutant {
    /// Shares change only in memory.
    Shares,
    /// Added peers change only in memory.
    Peers,
    /// A download is first saved when it has made progress.
    Downloads,
}

impl Mutant {
    /// Returns whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
