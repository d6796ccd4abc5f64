/// A planted bug in serving the REST or etcd API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiMutant {
    /// A new leader starts all leases again.
    ResetByNewLeader,
    /// A new leader expires leases before their holders can have found it.
    NoGracePeriod,
    /// The time without a quorum counts against a lease.
    OutageCounted,
    /// A new leader waits two request timeouts instead of two election timeouts.
    LongGracePeriod,
    /// A TTL is not extended for a fast clock.
    NoDriftMargin,
    /// A former leader's expiry is forwarded to its successor.
    ExpiryForwarded,
    /// A lease gets no checkpoint in its last five minutes.
    LastCheckpointSkipped,
    /// A REST range reports the revision of its newest key instead of the store's.
    RevisionOfNewestKey,
    /// An etcd stream checks only whether its API key has expired.
    StreamIgnoresRevocation,
    /// An etcd stream checks only whether its API key was revoked.
    StreamIgnoresExpiry,
    /// The events for a watch stream are buffered without a limit.
    StreamUnbounded,
}
