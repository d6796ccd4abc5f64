//! The errors of DHT requests.

use crate::MAX_REPUBLISHED;
use holdfast_kademlia::{LookupError, item::ItemError};
use thiserror::Error;

/// An error from a DHT request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DhtError {
    /// The nodes are stopping or have stopped.
    #[error("the DHT is stopped")]
    Stopped,
    /// Too many requests are in flight.
    #[error("too many concurrent DHT requests; raise `dht.lookups` in the node's configuration")]
    Overloaded,
    /// There is no local node with this index.
    #[error("local node {0} not found")]
    NoSuchNode(usize),
    /// There are too many local nodes to run the request on each in turn.
    #[error("too many local nodes to run the request on each in turn")]
    TooManyNodes,
    /// The item is invalid, so no node would accept it.
    #[error("{0}")]
    Invalid(ItemError),
    /// The request timed out.
    #[error("the lookup timed out")]
    TimedOut,
    /// The request stores nothing, so it cannot be republished.
    #[error("only announcements and items can be republished")]
    NotRepublishable,
    /// The limit of republished entries is reached.
    #[error("limit of {MAX_REPUBLISHED} republished announcements and items reached")]
    KeepsEnough,
}

impl From<LookupError> for DhtError {
    fn from(rejection: LookupError) -> Self {
        match rejection {
            LookupError::Busy => DhtError::Overloaded,
            LookupError::Invalid(error) => DhtError::Invalid(error),
        }
    }
}
