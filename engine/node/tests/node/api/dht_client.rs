//! The client's calls for the DHT.

use holdfast_client::{Client, ClientConfig, wire::Value};
use holdfast_cluster::Catalog;
use holdfast_kademlia::item::SecretKey;
use holdfast_peers::{
    NewItem,
    api::types::{DhtPutRequest, DhtSigned},
};
use holdfast_peers_cli::client::DhtClient;
use holdfast_runtime::{ServiceList, catalog};
use holdfast_test_node::{
    TestNode,
    dht::{network, section},
};

static CATALOG: Catalog = catalog![holdfast_peers::MANIFEST];

#[test]
fn mutable_item_is_signed_by_the_client() {
    let node = TestNode::with_services(|_| ServiceList::new(&CATALOG).with(section()));
    let _network = network(&node);
    let client = Client::new(
        node.host(),
        ClientConfig::new(vec![node.address.to_string()]),
    );
    let key = SecretKey::from_seed(&[6; 32]);
    let request = |sequence: i64, cas| {
        let value = NewItem::text(format!("number {sequence}").as_bytes());
        let raw = holdfast_kademlia::bencode::Raw::parse(&value).expect("bencode");
        let signature = key.sign(b"", sequence, raw).expect("signed");
        DhtPutRequest {
            value: Some(Value::from(value.clone())),
            mutable: Some(DhtSigned {
                key: Value::from(key.public().to_vec()),
                salt: Value::default(),
                sequence,
                signature: Value::from(signature.to_vec()),
                cas,
            }),
            ..DhtPutRequest::default()
        }
    };
    let put = |request: &DhtPutRequest| {
        let put = node.runtime.block_on(client.dht_put(request));
        put.expect("it is carried out")
    };
    let first = put(&request(1, None));
    assert!(first.stored >= 8, "{first:?}");
    let found = node.runtime.block_on(client.dht_get(first.target, b""));
    assert_eq!(found.expect("found").text.as_deref(), Some("number 1"));
    let late = put(&request(2, Some(0)));
    assert_eq!(late.stored, 0);
    assert!(
        late.rejections
            .iter()
            .any(|rejection| rejection.code == 301)
    );
    // A forged one is refused by the node that is asked.
    let mut forged = request(3, None);
    forged.text = forged.value.take().map(|_| "another".to_owned());
    let result = node.runtime.block_on(client.dht_put(&forged));
    let error = result.expect_err("refused").to_string();
    assert!(error.contains("signature"), "{error}");
}
