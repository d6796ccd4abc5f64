//! Groups beside the first, as operators see them.

use crate::api::node::TestNode;
use holdfast_kv_core::{Kv, KvCommand, Put};
use holdfast_replica::{Consistency, ReplicaHandle};
use holdfast_test_node::wait_for;
use serde_json::Value;

fn start(node: &TestNode) -> ReplicaHandle<Kv> {
    let started = node.node().start_group("ledger", Kv::new());
    node.runtime.block_on(started).expect("it starts")
}

fn put(node: &TestNode, group: &ReplicaHandle<Kv>, key: &str) {
    let put = KvCommand::Put(Put {
        key: key.to_owned().into(),
        value: "1".into(),
        return_previous: false,
    });
    wait_for("a leader of the group", || {
        let proposed = group.propose(None, put.encode());
        node.runtime.block_on(proposed).is_ok()
    });
}

fn group_statuses(node: &TestNode) -> Value {
    let status: Value = serde_json::from_slice(&node.get("/v1/status").body).expect("JSON");
    status["groups"].clone()
}

#[test]
fn a_group_has_its_own_data_and_is_named_in_status_and_metrics() {
    let mut node = TestNode::start();
    assert_eq!(group_statuses(&node), Value::Null);
    let group = start(&node);
    put(&node, &group, "a");
    let groups = group_statuses(&node);
    assert_eq!(
        (&groups[0]["name"], &groups[0]["role"]),
        (&"ledger".into(), &"leader".into())
    );
    assert_eq!(node.metric("holdfast_group_leader{group=\"ledger\"}"), 1);
    assert_eq!(node.metric("holdfast_kv_keys"), 0);
    wait_for("a group that rests", || {
        group_statuses(&node)[0]["rests"] == true
    });
    drop(group);
    node.restart();
    let group = start(&node);
    put(&node, &group, "b");
    let read = node.runtime.block_on(group.read(Consistency::Linearizable));
    let store = read.expect("it leads");
    assert!(store.get(b"a").is_some() && store.get(b"b").is_some());
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test removes real files")]
fn a_group_whose_files_are_missing_does_not_start_empty() {
    let mut node = TestNode::start();
    let group = start(&node);
    put(&node, &group, "a");
    let data = node.config.node.data.clone();
    wait_for("the record of the group", || {
        data.join("replica/group-ledger").exists()
    });
    drop(group);
    node.restart();

    std::fs::remove_dir_all(data.join("groups/ledger")).expect("removed");
    let started = node
        .runtime
        .block_on(node.node().start_group("ledger", Kv::new()));
    let error = started.map(drop).expect_err("it is rejected").to_string();
    assert!(error.contains("engine restore"), "{error}");
}
