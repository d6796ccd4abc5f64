//! Leases and locks in the REST interface, and how it shares keys and guards with etcd's.

use holdfast_test_node::{Response, TestNode, wait_for};
use serde_json::json;

fn grant(node: &TestNode, ttl: &str) -> String {
    let granted = node.post("/v1/kv/leases", &format!(r#"{{"ttl": {ttl}}}"#));
    granted.expect_json()["lease"]
        .as_str()
        .expect("an id")
        .to_owned()
}

fn lock(node: &TestNode, lease: &str) -> Response {
    let request = json!({"name": "jobs", "lease": lease, "wait": "20ms"});
    node.post("/v1/kv/lock", &request.to_string())
}

#[test]
fn key_is_deleted_with_its_lease_in_both_interfaces() {
    let node = TestNode::start();
    let lease = grant(&node, r#""1m""#);
    let key = format!("/v1/kv/keys/a?lease={lease}");
    let path = format!("/v1/kv/leases/{lease}");
    let put = || node.request("PUT", &key, &["If-None-Match: *"], b"1");
    assert_eq!(put().expect_json()["revision"], 2);
    put().expect_problem(412, "precondition-failed");
    let shown = node.get(&path).expect_json();
    assert_eq!((&shown["ttl"], &shown["keys"]), (&json!(60), &json!(["a"])));
    assert_eq!(
        node.get("/v1/kv/leases").expect_json()["leases"][0]["lease"],
        lease
    );
    let read = node
        .post("/v3/kv/range", r#"{"key": "YQ=="}"#)
        .expect_json();
    let number = i64::from_str_radix(&lease, 16).expect("hexadecimal");
    assert_eq!(read["kvs"][0]["lease"], number.to_string());

    node.post("/v3/kv/put", r#"{"key": "Yg==", "value": "Mg=="}"#)
        .expect_json();
    node.post(&format!("{path}/renew"), "").expect_json();
    node.request("DELETE", &path, &[], b"").expect_json();
    let left = node.get("/v1/kv/range?prefix=").expect_json();
    assert_eq!(
        (&left["count"], &left["kvs"][0]["key"]),
        (&json!(1), &json!("b"))
    );
    for gone in [
        put(),
        node.get(&path),
        node.post(&format!("{path}/renew"), ""),
    ] {
        gone.expect_problem(404, "not-found");
    }
    node.get("/v1/kv/leases/xyz")
        .expect_problem(400, "bad-request");
}

#[test]
fn lock_is_exclusive_and_its_fencing_token_increases() {
    let node = TestNode::start();
    let lease = grant(&node, "60");
    let other = grant(&node, "60");
    let acquired = lock(&node, &lease).expect_json();
    assert_eq!(
        lock(&node, &lease).expect_json(),
        acquired,
        "asking again changes nothing"
    );
    lock(&node, &other).expect_problem(409, "wrong-status");
    let candidates = || node.get("/v1/kv/range?prefix=jobs/").expect_json()["count"].clone();
    wait_for("the loser to leave the queue", || candidates() == 1);
    node.post(
        "/v1/kv/unlock",
        &json!({"key": acquired["key"]}).to_string(),
    )
    .expect_json();
    let next = lock(&node, &other).expect_json();
    assert!(next["fence"].as_u64() > acquired["fence"].as_u64());
}

#[test]
fn rest_api_cannot_bypass_etcd_authentication() {
    let mut node = TestNode::start_with(|config| config.etcd.password_rounds = 1);
    let root = r#"{"name": "root", "password": "secret"}"#;
    for (method, body) in [
        ("user/add", root),
        ("user/grant", r#"{"user": "root", "role": "root"}"#),
        ("enable", ""),
    ] {
        node.post(&format!("/v3/auth/{method}"), body).expect_json();
    }
    node.restart();
    for closed in ["/v1/kv/keys/a", "/v1/kv/watch?prefix=", "/v1/backup"] {
        node.get(closed).expect_problem(401, "unauthenticated");
    }
    assert_eq!(node.get("/metrics").status, 200);
    let token = node.post("/v3/auth/authenticate", root).expect_json()["token"].clone();
    let header = format!("Authorization: {}", token.as_str().expect("a token"));
    assert_eq!(node.post("/v3/auth/disable", "").status, 400);
    node.request("POST", "/v3/auth/disable", &[&header], b"")
        .expect_json();
    node.get("/v1/kv/keys/a")
        .expect_problem(404, "key-not-found");
}
