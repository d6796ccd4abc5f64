/// A bug that is planted to measure the simulator. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// N1: the rows of a batch go back to its requests in the order of arrival, though priorities have changed the order.
    ScatteredByArrival,
    /// N2: the request that no longer fits into a batch is taken from the queue all the same.
    OverflowLost,
    /// N3: a request that the model refuses makes its whole batch fail.
    BatchFailsTogether,
    /// N4: a reply names the version that is live when it is sent, not the one that has computed it.
    NamedAfterwards,
    /// N5: chance decides who gets the canary, also for a request that names its unit.
    CanaryByChance,
    /// N6: a rollback leaves the canary its traffic.
    CanaryKept,
    /// N7: a version is published before its file is stored.
    PublishedFirst,
    /// N8: the number of a deleted version is given again.
    NumberReused,
    /// N9: a node answers a client that has seen a newer revision from an older one.
    RevisionIgnored,
    /// N10: a page of the log is stored again when its proposal is repeated.
    PageStoredTwice,
    /// N11: routes whose versions were slow to load replace newer ones.
    OlderRoutesInstalled,
}
