//! The DHT through the interface: what a node finds and stores among others.

use holdfast_cluster::Catalog;
use holdfast_kademlia::Id;
use holdfast_peers::{DhtSection, MANIFEST, NewItem};
use holdfast_runtime::{ServiceList, catalog};
use holdfast_test_node::{
    TestNode,
    dht::{network, section},
};
use serde_json::json;
use std::{collections::BTreeSet, net::SocketAddr};

static CATALOG: Catalog = catalog![MANIFEST];

fn start(section: DhtSection) -> TestNode {
    TestNode::with_services(|_| ServiceList::new(&CATALOG).with(section))
}

#[test]
fn dht_endpoints_return_404_when_the_dht_is_disabled() {
    let node = start(DhtSection::default());
    for path in ["/v1/dht", "/v1/dht/nodes", "/v1/dht/kept"] {
        let problem = node.get(path);
        problem.expect_problem(404, "not-found");
        assert!(
            String::from_utf8_lossy(&problem.body).contains("dht.enabled"),
            "{problem:?}"
        );
    }
}

#[test]
fn items_round_trip_between_the_http_api_and_other_dht_nodes() {
    let node = start(section());
    let network = network(&node);
    let stored = node.post("/v1/dht/items", r#"{"text": "hello"}"#);
    let stored = stored.expect_json();
    assert!(stored["stored"].as_u64() >= Some(8), "{stored}");
    let target = stored["target"].as_str().expect("an id");
    let got = network.get(5, target.parse().expect("an id"), b"");
    let got = node.runtime.block_on(got).expect("it ends");
    assert_eq!(got.item.expect("found").value, b"5:hello");

    let seed = [5; 32];
    let item = NewItem::signed(&seed, b"a b", 7, b"i42e".to_vec(), None).expect("an item");
    let target = item.target();
    let put = node.runtime.block_on(network.put(3, item));
    assert!(put.expect("it ends").stored() >= 8);
    let found = node.get(&format!("/v1/dht/items/{target}?salt=a%20b"));
    let found = found.expect_json();
    assert_eq!(
        (&found["value"], &found["sequence"]),
        (&json!("aTQyZQ=="), &json!(7))
    );
    // Without its salt nobody can check it.
    node.get(&format!("/v1/dht/items/{target}"))
        .expect_problem(404, "not-found");
}

#[test]
fn a_host_with_several_addresses_is_a_peer_at_each() {
    let mut section = section();
    section.listen.set_ip([127, 0, 14, 1].into());
    let also = [2, 3].map(|n| SocketAddr::from(([127, 0, 14, n], 0)));
    section.also = also.to_vec();
    let node = start(section);
    let network = network(&node);
    let status = node.get("/v1/dht").expect_json();
    let families = status["families"].as_array().expect("a list");
    let ids: BTreeSet<&str> = families.iter().filter_map(|f| f["id"].as_str()).collect();
    assert_eq!((families.len(), ids.len()), (3, 3), "{status}");
    assert_eq!(families[0]["id"], status["id"]);
    let torrent = Id::new([7; 20]);
    let peers = format!("/v1/dht/peers/{torrent}");
    let stored = node.post(&peers, r#"{"port": 4242, "keep": true}"#);
    let stored = stored.expect_json();
    assert!(stored["stored"].as_u64() >= Some(24), "{stored}");
    let found = node.runtime.block_on(network.get_peers(5, torrent));
    let expected = [1, 2, 3].map(|n| SocketAddr::from(([127, 0, 14, n], 4242)));
    assert_eq!(found.expect("it ends").peers, expected);
    let republished = node.get("/v1/dht/kept").expect_json();
    assert_eq!(
        republished["kept"].as_array().map(Vec::len),
        Some(3),
        "{republished}"
    );
    let known = node.get("/v1/dht/nodes").expect_json();
    let known = known["nodes"].as_array().expect("a list").iter();
    let known: Vec<_> = known.map(|node| node.to_string()).collect();
    let once: BTreeSet<_> = known.iter().collect();
    assert_eq!(known.len(), once.len(), "each is listed once");
}
