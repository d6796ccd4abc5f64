/// A bug that stores of this kind had, planted in [`Segments`](crate::Segments). Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A commit does not wait until the names of its segments are on the platter.
    NamesUnsynced,
    /// The list of versions gets its name before its bytes are on the platter.
    StateUnsynced,
    /// A start continues with files that may be in the page cache only.
    FoundUnsynced,
    /// Segments are removed while a reader still has their version.
    PinsIgnored,
    /// A damaged list of versions is passed over for the one before.
    OlderInstead,
    /// After a failed sync the next one counts.
    SyncedAgain,
    /// Files of interrupted commits are never removed.
    LeftoversStay,
}

impl Mutant {
    /// All of them.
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
