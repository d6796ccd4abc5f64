//! The item of a cluster in the DHT: a signed list of its members and their addresses.

mod key;
mod lookup;
mod roster;

pub use key::{ClusterKey, ClusterSecret, ItemName, MalformedClusterKey, seed_digits};
pub use lookup::{LookError, Unusable, load, look};
pub use roster::{
    Addresses, MAX_MEMBERS, Roster, RosterError, SignError, SignedRoster, is_address,
};
