/// A planted bug in the store or in fetching. Has an effect only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A blob is renamed to its ID before its data is synced.
    AcknowledgedUnsynced,
    /// Data from providers is accepted without verifying its hash.
    HashUnchecked,
    /// Drafts left over from a previous run are never removed.
    DraftsLeft,
    /// Drafts are not counted toward the size limit.
    DraftsUncounted,
}

impl Mutant {
    /// Returns whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
