/// A planted bug in a servent. Takes effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// The TTL of a relayed query is not decremented.
    TtlKept,
    /// A query is relayed without limiting its TTL.
    HighTtlAccepted,
    /// A query is also forwarded on the link it arrived on.
    ForwardedBack,
    /// A query that is repeated with a higher TTL gets a second response.
    ProbeAnsweredAgain,
    /// A query that is repeated with a higher TTL is dropped as a duplicate.
    DeeperProbeDropped,
    /// Routes expire while their queries are still in flight.
    RoutesForgottenEarly,
    /// A new link receives QRP patches without a preceding reset.
    PatchBeforeReset,
    /// The two nibbles of each patch byte are read in the wrong order.
    NibblesSwapped,
    /// An ultrapeer does not publish a new leaf's keywords to its neighbours.
    LeafWordsUnpublished,
    /// A push is routed by its message id instead of the servent id.
    PushRoutedByMessageId,
    /// A compressed link is not flushed after a message.
    DeflateUnflushed,
    /// A dynamic query continues after it has enough results.
    SearchNeverStops,
    /// Incoming queries are not rate-limited.
    QueriesUnlimited,
    /// Results from a single host can satisfy a search.
    SpamCounted,
    /// A host is removed from the cache after a single failure.
    HostsForgotten,
    /// An unresponsive link is never closed.
    DeadLinksKept,
}

impl Mutant {
    /// Returns whether this bug is the planted one.
    #[inline]
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
