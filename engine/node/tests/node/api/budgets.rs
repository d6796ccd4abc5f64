//! A node under pressure: memory, disk space, quotas and connections.

use crate::api::node::TestNode;
use holdfast_http::grpc::{Channel, Status};
use holdfast_test_node::{Response, wait_for};
use serde_json::json;
use std::{
    io::{Read, Write},
    net::TcpStream,
    time::Duration,
};

const JSON: &str = "Content-Type: application/json";

fn sql(node: &TestNode, statement: &str) -> Response {
    node.post("/v1/columns/sql", &json!({"sql": statement}).to_string())
}

fn write_document(node: &TestNode, name: &str, bytes: usize) -> Response {
    let changes = json!({"changes": [{"write": {"text": "x".repeat(bytes)}}]});
    node.post(&format!("/v1/documents/{name}"), &changes.to_string())
}

fn has_alarm(node: &TestNode, name: &str) -> bool {
    let alarms = node.get("/v1/status").expect_json()["alarms"].take();
    alarms
        .as_array()
        .into_iter()
        .flatten()
        .any(|alarm| alarm["name"] == name)
}

/// Starts a node, and an upload that holds the memory for large requests until it is dropped.
fn node_without_memory() -> (TestNode, TcpStream) {
    let node = TestNode::start_with(|config| {
        config.limits.request_memory_bytes = Some(1 << 20);
        config.limits.request_timeout = Duration::from_secs(1);
    });
    let mut stalled = node.connect();
    let head = "PUT /v1/kv/keys/a HTTP/1.1\r\nHost: n\r\nExpect: 100-continue\r\nContent-Length: 900000\r\n\r\n";
    stalled.write_all(head.as_bytes()).unwrap();
    // The interim response shows that the memory is reserved.
    stalled.peek(&mut [0]).unwrap();
    (node, stalled)
}

#[test]
fn large_request_is_rejected_without_effect_when_memory_budget_is_exhausted() {
    let (node, stalled) = node_without_memory();
    let large = "x".repeat(900_000);
    node.put("b", &large).expect_problem(503, "overloaded");
    let bulk = format!("{{\"index\":{{}}}}\n{{\"text\":\"{large}\"}}\n");
    assert_eq!(node.post("/elasticsearch/logs/_bulk", &bulk).status, 429);
    assert_eq!(node.get("/v1/kv/keys/b").status, 404);
    assert_eq!(node.put("small", "value").status, 200);
    assert_eq!(node.metric("holdfast_request_memory_rejections_total"), 2);

    drop(stalled);
    wait_for("the memory", || node.put("b", &large).status == 200);
}

#[test]
fn large_grpc_message_is_rejected_when_memory_budget_is_exhausted() {
    let (node, stalled) = node_without_memory();
    let channel = Channel::connect(node.host(), node.address);
    let channel = node.runtime.block_on(channel).unwrap();
    let error = |method, message: &[u8]| {
        let result = node.runtime.block_on(channel.call(method, message));
        result.err().map(|status| status.code)
    };
    // Field 1 is `b`, and field 2 has 2^19 bytes.
    let large = [&b"\x0a\x01b\x12\x80\x80\x20"[..], &[b'x'; 1 << 19]].concat();
    let put = "/etcdserverpb.KV/Put";

    for method in [put, "/urlfrontier.URLFrontier/GetStats"] {
        assert_eq!(error(method, &large), Some(Status::RESOURCE_EXHAUSTED));
    }
    assert_eq!(node.get("/v1/kv/keys/b").status, 404);
    assert_eq!(error(put, b"\x0a\x01c"), None);

    drop(stalled);
    wait_for("the memory", || error(put, &large).is_none());
    assert_eq!(node.get("/v1/kv/keys/b").status, 200);
    wait_for("the release", || {
        node.metric("holdfast_request_memory_bytes") == 0
    });
}

#[test]
fn websocket_closes_with_1013_when_memory_budget_is_exhausted() {
    let (node, _stalled) = node_without_memory();
    let mut socket = node.connect();
    let upgrade = "GET /v1/documents/a HTTP/1.1\r\nHost: n\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                   Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    socket.write_all(upgrade.as_bytes()).unwrap();
    socket.peek(&mut [0]).unwrap();

    // A masked binary frame of 60,000 bytes.
    let frame = [&b"\x82\xfe\xea\x60"[..], &[0; 4 + 60_000]].concat();
    socket.write_all(&frame).unwrap();
    let mut received = Vec::new();
    socket.read_to_end(&mut received).unwrap();
    let try_again_later = [&b"\x88\x02"[..], &1013u16.to_be_bytes()].concat();
    assert!(received.ends_with(&try_again_later), "{received:?}");
}

#[test]
fn request_larger_than_the_memory_budget_returns_413() {
    let node = TestNode::start_with(|config| config.limits.memory_bytes = Some(128 << 20));
    assert_eq!(sql(&node, "CREATE TABLE t (a int)").status, 200);
    let insert = |rows| format!("INSERT INTO t VALUES {}", vec!["(1)"; rows].join(","));
    sql(&node, &insert(200_000)).expect_problem(413, "too-large");
    assert_eq!(sql(&node, &insert(1000)).status, 200);

    let records = json!({"changes": [{"insert": {"values": vec![json!({"a": 1}); 200_000]}}]});
    node.post("/v1/documents/a", &records.to_string())
        .expect_problem(413, "too-large");
}

#[test]
fn full_disk_still_allows_reads_deletes_and_restarts() {
    let mut node = TestNode::start();
    node.put("a", "1").expect_json();
    assert_eq!(write_document(&node, "d", 10).status, 204);
    assert_eq!(node.post("/elasticsearch/logs/_doc/1", "{}").status, 201);
    sql(&node, "CREATE TABLE t AS SELECT 1 AS a").expect_json();

    node.config.limits.disk_reserve_bytes = Some(u64::MAX / 2);
    node.restart();
    assert!(has_alarm(&node, "disk-full"));
    node.put("b", "1").expect_problem(503, "overloaded");
    write_document(&node, "e", 10).expect_problem(503, "overloaded");
    assert_eq!(node.post("/elasticsearch/logs/_doc/2", "{}").status, 429);
    assert_eq!(sql(&node, "INSERT INTO t VALUES (2)").status, 503);
    let etcd_put = node.post("/v3/kv/put", r#"{"key": "YQ=="}"#);
    assert!(String::from_utf8_lossy(&etcd_put.body).contains("database space exceeded"));

    assert_eq!(
        sql(&node, "SELECT a FROM t").expect_json()["rows"],
        json!([[1]])
    );
    sql(&node, "DELETE FROM t").expect_json();
    sql(&node, "DROP TABLE t").expect_json();
    for target in [
        "/v1/kv/keys/a",
        "/v1/documents/d",
        "/elasticsearch/logs/_doc/1",
        "/elasticsearch/logs",
    ] {
        assert_eq!(node.get(target).status, 200, "{target}");
        assert!(
            node.request("DELETE", target, &[], b"").status < 300,
            "{target}"
        );
    }
}

#[test]
fn a_quota_stops_only_its_services_until_data_is_deleted() {
    let mut node = TestNode::start_with(|config| config.quotas.tables = 3 << 20);
    for name in ["a", "b", "c", "d"] {
        assert_eq!(write_document(&node, name, 1 << 20).status, 204);
    }
    node.restart();
    let maintenance = node.runtime.spawn(node.node().tend());
    wait_for("the quota", || has_alarm(&node, "quota"));
    write_document(&node, "e", 1).expect_problem(409, "quota-reached");
    let deletion = r#"{"changes": [{"delete": {"at": 0, "length": 1}}]}"#;
    for target in ["/v1/documents/a", "/v1/documents/a?w=all"] {
        assert_eq!(node.post(target, deletion).status, 204);
    }
    assert_eq!(
        node.request("PUT", "/elasticsearch/logs", &[JSON], b"{}")
            .status,
        200
    );
    node.put("a", "1").expect_json();

    for name in ["a", "b", "c", "d"] {
        assert_eq!(
            node.request("DELETE", &format!("/v1/documents/{name}"), &[], b"")
                .status,
            204
        );
    }
    wait_for("the database to shrink", || {
        write_document(&node, "e", 1).status == 204
    });
    maintenance.abort();
}

#[test]
fn probes_and_status_are_served_at_the_connection_limit() {
    let node = TestNode::start_with(|config| config.limits.connections = 4);
    // More than the limit and the overflow together.
    let _idle = Vec::from_iter((0..100).map(|_| node.connect()));
    for target in ["/healthz", "/readyz", "/v1/status", "/metrics"] {
        assert_eq!(node.get(target).status, 200, "{target}");
    }
}

#[test]
fn a_keyless_node_on_loopback_rejects_unknown_domains() {
    let node =
        TestNode::start_with(|config| config.http.origins = vec!["https://app.example".into()]);
    let status = |target: &str, host: &str| {
        let request = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        node.exchange(request.as_bytes())[9..12].to_owned()
    };
    assert_eq!(status("/v1/status", "other.example:7480"), "403");
    assert_eq!(status("/healthz", "other.example:7480"), "200");
    assert_eq!(status("/v1/status", "app.example"), "200");

    let preflight = [
        "Origin: https://app.example",
        "Access-Control-Request-Method: PATCH",
    ];
    let allowed = node.request("OPTIONS", "/v1/invoices/seller", &preflight, b"");
    assert!(allowed.headers["access-control-allow-methods"].contains("PATCH"));
}
