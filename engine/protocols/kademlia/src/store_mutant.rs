/// A planted bug in a node's storage or write tokens, of a kind seen in real DHT clients. Takes effect only with debug
/// assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StoreMutant {
    /// The last put wins, regardless of its sequence number.
    LastPutWins,
    /// A put succeeds if the stored sequence number is at least `cas`, rather than equal to it.
    CasAtLeast,
    /// The signature of a mutable item is not verified.
    SignatureUnchecked,
    /// The target of a mutable item omits the salt.
    SaltLeftOut,
    /// A value is re-encoded before it is stored, which corrupts integers larger than 64 bits.
    ValueReencoded,
    /// A token is accepted from any address.
    TokenOfAnyAddress,
    /// Tokens from the previous period are rejected.
    OldTokenRefused,
    /// `implied_port` is ignored: a peer is stored with the port in the message, or 0 if there is none.
    ImpliedPortIgnored,
}
