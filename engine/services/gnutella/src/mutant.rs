/// A bug of the zoo, planted in downloads or uploads. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A download ends without a check of its hash.
    HashUnchecked,
    /// A 200 answer to a `Range` request is written at the offset of the range.
    WholeTakenForRange,
    /// A download gets its final name before its bytes are synced.
    NamedUnsynced,
    /// A file that changed after it was hashed is served under its old hash.
    ChangedFileServed,
}

impl Mutant {
    /// Whether this is the one that was planted.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
