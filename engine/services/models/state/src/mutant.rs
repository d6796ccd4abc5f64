/// A planted bug for testing the simulator. Has an effect only if debug assertions are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// N1: a batch's output rows are distributed to its requests in arrival order, although priorities reordered them.
    ScatteredByArrival,
    /// N2: a request that does not fit in a batch is still removed from the queue.
    OverflowLost,
    /// N3: a request that the model rejects fails its whole batch.
    BatchFailsTogether,
    /// N4: a response reports the version that is live when it is sent, not the one that computed it.
    NamedAfterwards,
    /// N5: canary routing is random, even for a request that specifies its unit.
    CanaryByChance,
    /// N6: the canary keeps its traffic after a rollback.
    CanaryKept,
    /// N7: a version is published before its file is stored.
    PublishedFirst,
    /// N8: the number of a deleted version is reused.
    NumberReused,
    /// N9: a node serves an older revision to a client that has seen a newer one.
    RevisionIgnored,
    /// N10: a log page is stored twice when its proposal is retried.
    PageStoredTwice,
    /// N11: routes whose versions loaded slowly overwrite newer routes.
    OlderRoutesInstalled,
}
