//! Discovery of a cluster's members through the DHT.
//!
//! A cluster has an ed25519 key. A mutable item under that key (BEP 44) lists each member's ID, peer address and client
//! address. A member with the secret key keeps its own addresses in the list up to date, and keeps the item from
//! expiring. The public key is enough to read it.
//!
//! # Scope
//! Discovery provides addresses; it does not determine the membership.
//!
//! - A node with configured members (`--peer`, `cluster.peers`) alternates between the item's addresses and the
//!   configured ones. A list of different members is only logged as an error.
//! - A node whose data directory belongs to a cluster uses the members recorded there, and ignores a list of different
//!   members.
//! - A node with no data and no configured members adopts the listed members as if they had been configured. This
//!   happens once; afterwards the data directory records them. The list must contain this node and at least one other,
//!   so no item can make a node a single-node cluster. Nodes of different clusters, or with different configured
//!   members, treat each other as unknown peers.
//! - A node never accepts a lower sequence number than it has seen. Replaying an old item after the latest has expired
//!   therefore cannot send it back to addresses that may have been reassigned.
//!
//! # Two writers
//! A writer updates its own entry in the list that it found, signs the list with a higher sequence number, and stores
//! it with compare-and-swap (`cas`). If any node reports a conflict, even though others accepted the write, the writer
//! looks the item up again and updates that list. The sequence number is the Unix time in microseconds, or the last
//! number plus one if that is higher: two writers do not collide, and it increases even after the last item has expired
//! everywhere. Compare-and-swap is impossible while no item exists, so a writer repeats the lookup shortly after every
//! change that it sees.
//!
//! # Republishing
//! The leader republishes the item at every interval. A new leader does so soon after its election, since a refresh may
//! have been due. Any other writer stores the item if it is missing.
//!
//! The item's contents are public: its public key is enough to read it.

pub mod api;
mod config;
mod handlers;
mod launch;
mod lifecycle;
mod publisher;
mod resolve;
mod table;

pub use config::{DiscoveryConfig, DiscoverySection};
pub use launch::MANIFEST;
pub use publisher::{DiscoveryHandle, DiscoveryState, Publisher, PublisherParts, RoundError};
pub use resolve::{DiscoveryError, find_members, secret_of};
pub use table::SERVICE;
