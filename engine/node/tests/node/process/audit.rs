//! The audit trail of administrative changes.

use crate::process::{
    engine::{Engine, wait_for},
    telemetry::{get, request, start},
};
use holdfast_fixtures::free_ports;
use serde_json::{Value, json};

#[test]
fn only_successful_administrative_changes_enter_the_audit_table() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[]);
    request(&engine, "DELETE /v1/cluster/members/9", "", "");
    request(
        &engine,
        "POST /v3/auth/role/add",
        "",
        r#"{"name": "readers"}"#,
    );
    request(
        &engine,
        "POST /v1/cluster/members",
        "",
        r#"{"node": 2, "address": "127.0.0.1:1"}"#,
    );
    request(&engine, "DELETE /v1/cluster/members/2", "", "");

    let entries = || {
        get(&engine, "/v1/audit")["entries"]
            .as_array()
            .expect("entries")
            .clone()
    };
    wait_for("the entries", || entries().len() == 3);
    let recorded = entries()
        .into_iter()
        .map(|entry| json!([entry["operation"], entry["resource"]]));
    let expected = json!([
        ["removeMember", "node 2"],
        ["addMember", "node 2 at 127.0.0.1:1"],
        ["/etcdserverpb.Auth/RoleAdd", ""]
    ]);
    assert_eq!(Value::from_iter(recorded), expected);
}

#[test]
fn an_administrative_change_is_recorded_although_its_node_is_killed_without_a_quorum() {
    let directory = tempfile::tempdir().expect("a directory");
    let addresses: Vec<String> = free_ports(2)
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    let start_node = |node: usize| {
        let id = node.to_string();
        let peers = [1, 2].map(|peer| format!("{peer}={}", addresses[peer - 1]));
        let own = [
            "--id",
            &id,
            "--listen",
            "127.0.0.1:0",
            "--peer-listen",
            &addresses[node - 1],
        ];
        let arguments = [&own[..], &["--peer", &peers[0], "--peer", &peers[1]]].concat();
        Engine::start_with(&directory.path().join(&id), &arguments)
    };
    let engine = start_node(1);
    let other = start_node(2);
    engine.out(&["status", "--ready"]);
    other.kill();
    request(&engine, "POST /v1/cluster/transfer", "", r#"{"to": 1}"#);
    request(&engine, "POST /v1/cluster/transfer", "", r#"{"to": 9}"#);
    engine.kill();

    // A change that the kill has interrupted, and a file that was not written completely.
    let pending = directory.path().join("1/audit");
    let interrupted =
        r#"{"actor": "anonymous", "operation": "searchDrop", "resource": "index notes"}"#;
    std::fs::write(pending.join("9-0-0.begun"), interrupted).expect("written");
    std::fs::write(pending.join("9-0-1.begun.new"), &interrupted[..9]).expect("written");
    let engine = start_node(1);
    let _other = start_node(2);
    wait_for("the files to be removed", || {
        pending.read_dir().expect("a directory").count() == 0
    });

    let entries = get(&engine, "/v1/audit")["entries"].take();
    let resources = entries
        .as_array()
        .expect("entries")
        .iter()
        .map(|entry| entry["resource"].clone());
    assert_eq!(
        Value::from_iter(resources),
        json!(["index notes (outcome unknown)", "node 1"])
    );
}
