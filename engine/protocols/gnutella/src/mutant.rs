/// A bug of the zoo, planted in a servent. It has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A relayed query keeps its TTL.
    TtlKept,
    /// A query with any TTL is relayed as it came.
    HighTtlAccepted,
    /// A query also goes to the link that brought it.
    ForwardedBack,
    /// A query that comes again with a higher TTL is answered again.
    ProbeAnsweredAgain,
    /// A query that comes again with a higher TTL is dropped as a duplicate.
    DeeperProbeDropped,
    /// Routes are forgotten while their queries are still under way.
    RoutesForgottenEarly,
    /// A new link gets patches without a reset.
    PatchBeforeReset,
    /// The two slots in a byte of a patch are read in the wrong order.
    NibblesSwapped,
    /// An ultrapeer does not tell its neighbours of the words of a new leaf.
    LeafWordsUnpublished,
    /// A push is routed by the id of its message, not by that of the servent.
    PushRoutedByMessageId,
    /// A compressed link is not flushed after a message.
    DeflateUnflushed,
    /// A dynamic query goes on when it has enough results.
    SearchNeverStops,
    /// The queries of a link are not counted against a budget.
    QueriesUnlimited,
    /// One host's results can satisfy a search.
    SpamCounted,
    /// A host that does not answer once is forgotten.
    HostsForgotten,
    /// A link that has fallen silent stays open.
    DeadLinksKept,
}

impl Mutant {
    /// Whether this is the one that was planted.
    #[inline]
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
