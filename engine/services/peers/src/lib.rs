//! Production BitTorrent DHT nodes: runs the cores of [`holdfast_kademlia`] on the datagram sockets of a
//! [`Host`](holdfast_host::Host).
//!
//! One task drives any number of local nodes ([`Dht::start`]), with a socket per node and address family, one timer for
//! the next deadline, one receive buffer and one send buffer. Callers use a [`DhtHandle`], which sends commands over a
//! bounded queue. A storing [`Request`](holdfast_kademlia::Request) started with [`DhtHandle::keep`] is republished
//! before it expires. Routing tables are saved, so a restarted node can rejoin without bootstrap nodes.
//!
//! A node in both address families is two cores with one ID (BEP 32); each request runs in both and has one combined
//! outcome. A host with several addresses in a family runs several nodes (BEP 45) with widely spaced IDs, and a [`Via`]
//! selects the nodes for a request. The sections of BEP 45 are implemented as follows:
//!
//! - "Mandatory": each address has its own socket, responses, tokens and ID, regenerated until it is far from the
//!   others; no two nodes send the same request at once, whether taking turns or republishing;
//! - "Recommended/Optional": the operator configures the addresses ([`Settings::nodes`]); none is detected
//!   automatically;
//! - "Determining Connectivity": a request for any node uses one that gets responses; all nodes maintain their routing
//!   tables, and a link that is down costs the other addresses no contacts;
//! - "Shared Routing Table", "Shared Storage": each address has its own, which is the BEP's basic approach;
//! - "Multi addresses `announce_peer`": the nodes announce in turn, each with its own tokens, starting from the
//!   contacts that the previous one found;
//! - "Other write operations": sent through one node, chosen each time.

pub mod api;
pub mod cluster;
mod config;
mod crawl;
mod direct;
mod driver;
mod error;
mod handle;
mod launch;
mod lifecycle;
mod local;
mod pending;
mod ready;
mod republish;
mod saves;
mod settings;
mod start;
mod status;
mod time;
mod via;

pub use config::DhtSection;
pub use crawl::{Crawl, CrawlLimits};
pub use error::DhtError;
pub use handle::{DhtHandle, Lookup, NewItem};
pub use launch::MANIFEST;
pub use pending::{Family, Found, FoundItem, FoundSamples, Hop, NodeContact, Outcome, Report};
pub use republish::{
    ITEM_INTERVAL, MAX_REPUBLISHED, PEER_INTERVAL, RepublishKind, RepublishStatus,
};
pub use settings::{LocalNode, MAX_BOOTSTRAP, MAX_NODES, PUBLIC_ROUTERS, Settings, SettingsError};
pub use start::{Dht, StartError};
pub use status::{FamilyStatus, NodeStatus, Status, Traffic};
pub use via::Via;
