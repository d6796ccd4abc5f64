//! A small DHT on loopback around a node.

use crate::{Endpoint, TestNode, wait_for};
use holdfast_host::Host;
use holdfast_kademlia::limiter::RateLimits;
use holdfast_peers::{Dht, DhtHandle, DhtSection, LocalNode, Settings};
use std::net::{Ipv4Addr, SocketAddrV4};
use tokio::runtime::Runtime;

/// Returns the section of a node that is part of the DHT, on loopback.
pub fn section() -> DhtSection {
    DhtSection {
        enabled: true,
        listen: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0),
        ..DhtSection::default()
    }
}

/// Starts twelve more DHT nodes, which join through `node`.
pub fn network(node: &TestNode) -> DhtHandle {
    network_around(node, node.host(), &node.runtime)
}

/// Like [`network`], for any node.
pub fn network_around(node: &Endpoint, host: &Host, runtime: &Runtime) -> DhtHandle {
    let address = |n| SocketAddrV4::new(Ipv4Addr::new(127, 0, 4, n), 0);
    let local = |n| LocalNode {
        v4: Some(address(n)),
        ..LocalNode::default()
    };
    let seed = node.get("/v1/dht").expect_json()["families"][0]["address"].clone();
    let mut settings = Settings {
        nodes: (1..=12).map(local).collect(),
        bootstrap: vec![seed.as_str().expect("an address").to_owned()],
        ..Settings::default()
    };
    settings.config.rates = RateLimits::NONE;
    let started = runtime.block_on(Dht::start(host, settings));
    let handle = started.expect("loopback has ports");
    wait_for("the node knows the others", || {
        node.get("/v1/dht").json()["families"][0]["good"].as_u64() >= Some(8)
    });
    handle
}
