//! API keys that the cluster keeps: made, used, listed and revoked through the interface.

use crate::api::node::TestNode;
use holdfast_api::{Consistency, ProblemKind, page::ListRequest};
use holdfast_client::{Client, ClientConfig};
use holdfast_keys::{
    NewKeyRequest,
    api::{Create, Get, GetRequest, List, Revoke, RevokeRequest},
};
use holdfast_node::config::{AuthKey, AuthMode};
use holdfast_secrets::api_key::ApiKey;
use holdfast_test_node::{Response, wait_for};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use serde_json::{Value, json};
use std::time::Duration;

fn key(seed: u64) -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(seed))
}

/// A node whose configuration lists keys from 0 on, each with these scopes.
fn start(scopes: &[&[&str]], cache_ttl: Duration) -> TestNode {
    TestNode::start_with(|config| {
        config.auth.mode = AuthMode::Keys;
        config.auth.cache_ttl = cache_ttl;
        let entry = |(seed, scopes): (u64, &&[&str])| AuthKey {
            id: key(seed).id(),
            hash: key(seed).hash(),
            scopes: scopes
                .iter()
                .map(|scope| scope.parse().expect("ok"))
                .collect(),
            expires: None,
            name: String::new(),
        };
        config.auth.keys = (0..).zip(scopes).map(entry).collect();
    })
}

const LONG: Duration = Duration::from_secs(600);

fn send(node: &TestNode, secret: &str, method: &str, target: &str, body: &str) -> Response {
    let bearer = format!("Authorization: Bearer {secret}");
    let headers = [&bearer[..], "Content-Type: application/json"];
    node.request(method, target, &headers, body.as_bytes())
}

#[track_caller]
fn create(node: &TestNode, secret: &str, request: Value) -> Value {
    let response = send(node, secret, "POST", "/v1/keys", &request.to_string());
    assert_eq!(response.status, 201, "{response:?}");
    assert_eq!(response.headers["cache-control"], "no-store");
    let created = response.json();
    let location = format!("/v1/keys/{}", created["id"].as_str().expect("an id"));
    assert_eq!(response.headers["location"], location);
    created
}

fn text(value: &Value) -> &str {
    value.as_str().expect("text")
}

#[test]
fn key_is_created_used_and_revoked() {
    // A time that no test waits for: this node forgets what it has remembered of a key that it revokes.
    let mut node = start(&[&["*"]], LONG);
    let root = key(0).reveal().to_owned();
    let created = create(
        &node,
        &root,
        json!({"scopes": ["kv:*"], "name": "ci", "expires_at": "2250-01-01T00:00:00Z"}),
    );
    let secret = text(&created["key"]).to_owned();
    let id = text(&created["id"]).to_owned();
    assert_eq!(secret[3..15], id);
    assert_eq!(created["created_by"], key(0).id().to_string());
    let may = |node: &TestNode| {
        send(node, &secret, "GET", "/v1/kv/range?prefix=", "").expect_json();
        send(node, &secret, "GET", "/v1/status", "").expect_problem(403, "insufficient-scope");
    };
    may(&node);
    node.restart();
    may(&node);

    let fetched = send(&node, &root, "GET", &format!("/v1/keys/{id}"), "").expect_json();
    let mut expected = created.clone();
    expected.as_object_mut().expect("an object").remove("key");
    assert_eq!(fetched, expected);
    let revoked = send(&node, &root, "DELETE", &format!("/v1/keys/{id}"), "");
    assert_eq!((revoked.status, revoked.body.len()), (204, 0));
    let rejected = send(&node, &secret, "GET", "/v1/kv/range?prefix=", "");
    let problem = rejected.expect_problem(401, "unauthenticated");
    assert!(text(&problem["detail"]).contains("revoked"), "{problem}");
    // Once more is no mistake, and does not change when it was.
    let fetched = send(&node, &root, "GET", &format!("/v1/keys/{id}"), "").expect_json();
    assert!(fetched["revoked_at"].is_string());
    let again = send(&node, &root, "DELETE", &format!("/v1/keys/{id}"), "");
    assert_eq!(again.status, 204);
    let same = send(&node, &root, "GET", &format!("/v1/keys/{id}"), "").expect_json();
    assert_eq!(fetched, same);

    let audit = send(&node, &root, "GET", "/v1/audit", "").expect_json();
    let changes = audit["entries"].as_array().expect("entries").iter();
    let changes: Vec<&str> = changes.map(|entry| text(&entry["operation"])).collect();
    assert_eq!(changes, ["keysRevoke", "keysRevoke", "keysCreate"]);
    let serialized = audit.to_string();
    assert!(serialized.contains(&id) && !serialized.contains(&secret[16..]));
}

#[test]
fn a_key_grants_no_more_than_its_creator_may() {
    let node = start(&[&["keys:write", "kv:read"], &["keys:*", "*:read"]], LONG);
    let of = |seed: u64, scopes: &[&str]| {
        let body = json!({"scopes": scopes}).to_string();
        send(&node, key(seed).reveal(), "POST", "/v1/keys", &body)
    };
    for (seed, scopes, rejection) in [
        (0, &["kv:read"][..], None),
        (0, &["kv:read", "keys:write"], None),
        (0, &["kv:read", "kv:write"], Some("kv:write")),
        (0, &["kv:*"], Some("kv:*")),
        (0, &["*:read"], Some("*:read")),
        (0, &["*"], Some("*")),
        (0, &["admin"], Some("admin")),
        (1, &["*:read", "keys:*", "status:read"], None),
        (1, &["kv:*"], Some("kv:*")),
    ] {
        let response = of(seed, scopes);
        match rejection {
            None => assert_eq!(response.status, 201, "{scopes:?}"),
            Some(scope) => {
                let problem = response.expect_problem(403, "insufficient-scope");
                assert_eq!(problem["scope"], scope);
                let challenge = &response.headers["www-authenticate"];
                assert!(challenge.contains(&format!("scope=\"{scope}\"")));
            }
        }
    }
    // What was made so passes on no more, either.
    let created = of(0, &["keys:write", "kv:read"]).json();
    let body = json!({"scopes": ["links:read"]}).to_string();
    send(&node, text(&created["key"]), "POST", "/v1/keys", &body)
        .expect_problem(403, "insufficient-scope");
    let reads = send(&node, key(0).reveal(), "GET", "/v1/keys", "");
    assert_eq!(
        reads.expect_problem(403, "insufficient-scope")["scope"],
        "keys:read"
    );
}

#[test]
fn a_prefix_limits_every_operation() {
    let node = start(&[&["*"]], LONG);
    let scopes = json!(["keys:write", "kv:*:App/", "kv:read:all/"]);
    let created = create(&node, key(0).reveal(), json!({"scopes": scopes}));
    assert_eq!(created["scopes"], scopes);
    let own = text(&created["key"]);
    let put = |key: &str| format!(r#"{{"put": {{"key": "{key}", "value": ""}}}}"#);
    let compares =
        |key: &str| format!(r#"{{"compare": [{{"key": "{key}", "op": "=", "version": 0}}]}}"#);
    let both = format!(
        r#"{{"success": [{}], "failure": [{}]}}"#,
        put("App/a"),
        put("all/a")
    );
    let reads = r#"{"success": [{"range": {"prefix": "a"}}]}"#;
    for (method, target, body, expected) in [
        ("PUT", "kv/keys/App/a?prev_kv=true", "1", 200),
        ("GET", "kv/keys/all/a", "", 404),
        ("GET", "kv/range?prefix=App/", "", 200),
        ("GET", "kv/range?start=App/a&end=App/z", "", 200),
        ("POST", "kv/txn", &compares("all/a"), 200),
        ("DELETE", "kv/range?prefix=App/", "", 200),
        ("PUT", "kv/keys/all/a", "1", 403),
        ("PUT", "kv/keys/app/a", "1", 403),
        ("GET", "kv/keys/App", "", 403),
        ("DELETE", "kv/keys/all/a", "", 403),
        ("GET", "kv/range?prefix=App", "", 403),
        ("GET", "kv/range?start=App/", "", 403),
        ("GET", "kv/range?start=App/&end=App00", "", 403),
        ("GET", "kv/watch?prefix=", "", 403),
        ("DELETE", "kv/range?prefix=", "", 403),
        ("POST", "kv/txn", &both, 403),
        ("POST", "kv/txn", reads, 403),
        ("POST", "kv/txn", &compares("other"), 403),
        ("POST", "kv/compact", r#"{"revision": 2}"#, 403),
        ("GET", "backup", "", 403),
        ("POST", "keys", r#"{"scopes": ["kv:read"]}"#, 403),
        ("POST", "keys", r#"{"scopes": ["kv:write:App/own/"]}"#, 201),
    ] {
        let response = send(&node, own, method, &format!("/v1/{target}"), body);
        assert_eq!(
            response.status, expected,
            "{method} {target} {body}: {response:?}"
        );
    }
}

#[test]
fn a_repeated_request_creates_one_key_and_reveals_it_once() {
    let node = start(&[&["*"], &["*"]], LONG);
    let post = |seed: u64, body: Value| {
        let bearer = format!("Authorization: Bearer {}", key(seed).reveal());
        let headers = [
            &bearer[..],
            "Content-Type: application/json",
            "Idempotency-Key: \"one\"",
        ];
        let body = body.to_string();
        node.request("POST", "/v1/keys", &headers, body.as_bytes())
    };
    let body = json!({"scopes": ["kv:read"]});
    let first = post(0, body.clone());
    let created = first.json();
    assert!(created["key"].is_string() && created["note"].is_null());
    assert!(!first.headers.contains_key("idempotent-replayed"));
    let second = post(0, body.clone());
    assert_eq!(
        (second.status, &second.headers["idempotent-replayed"][..]),
        (201, "true")
    );
    let replayed = second.json();
    assert!(replayed["key"].is_null() && text(&replayed["note"]).contains("revoke it"));
    assert_eq!(replayed["id"], created["id"]);
    // The first is the one that works, and there is no other.
    send(
        &node,
        text(&created["key"]),
        "GET",
        "/v1/kv/range?prefix=",
        "",
    )
    .expect_json();
    post(0, json!({"scopes": ["kv:write"]})).expect_problem(422, "idempotency-key-reused");
    // Another client's name for another request.
    assert_ne!(post(1, body).json()["id"], created["id"]);
    let all = send(&node, key(0).reveal(), "GET", "/v1/keys", "").expect_json();
    assert_eq!(all["keys"].as_array().map(Vec::len), Some(2));
}

#[test]
fn key_list_is_paginated_and_omits_secrets() {
    let node = start(&[&["*"]], LONG);
    let root = key(0).reveal().to_owned();
    let created: Vec<Value> = (0..3)
        .map(|at| {
            create(
                &node,
                &root,
                json!({"scopes": ["kv:read"], "name": format!("n{at}")}),
            )
        })
        .collect();
    let page = send(&node, &root, "GET", "/v1/keys?limit=2", "");
    let first = page.expect_json();
    let next = text(&first["next"]);
    assert!(page.headers["link"].contains(next));
    let second = send(
        &node,
        &root,
        "GET",
        &format!("/v1/keys?limit=2&cursor={next}"),
        "",
    );
    let second = second.expect_json();
    let ids = |value: &Value| -> Vec<String> {
        let keys = value["keys"].as_array().expect("keys").iter();
        keys.map(|key| text(&key["id"]).to_owned()).collect()
    };
    let listed = [ids(&first), ids(&second)].concat();
    let expected: Vec<&str> = created
        .iter()
        .rev()
        .map(|created| text(&created["id"]))
        .collect();
    assert_eq!(listed, expected);
    assert!(second["next"].is_null());
    let serialized = format!("{first}{second}");
    assert!(!serialized.contains("sha256"), "{serialized}");
    assert!(
        created
            .iter()
            .all(|created| !serialized.contains(&text(&created["key"])[16..]))
    );
    send(&node, &root, "GET", &format!("/v1/audit?cursor={next}"), "")
        .expect_problem(400, "invalid-cursor");
}

#[test]
fn invalid_key_requests_are_rejected() {
    let node = start(&[&["*"]], LONG);
    let root = key(0).reveal().to_owned();
    for (body, field) in [
        (json!({"scopes": []}), Some("scopes")),
        (json!({"scopes": ["kv:reed"]}), Some("scopes")),
        (json!({"scopes": ["*"], "name": "a\u{7}"}), Some("name")),
        (
            json!({"scopes": ["*"], "name": "n".repeat(201)}),
            Some("name"),
        ),
        (
            json!({"scopes": ["*"], "expires_at": "soon"}),
            Some("expires_at"),
        ),
        (
            json!({"scopes": ["*"], "expires_at": "2001-01-01T00:00:00Z"}),
            Some("expires_at"),
        ),
        (json!({"scopes": ["*"], "hash": "x"}), None),
        (json!({}), None),
    ] {
        let response = send(&node, &root, "POST", "/v1/keys", &body.to_string());
        let problem = response.expect_problem(400, "bad-request");
        assert_eq!(problem.get("field").map(text), field, "{body}");
    }
    for method in ["GET", "DELETE"] {
        let known = format!("/v1/keys/{}", key(0).id());
        let response = send(&node, &root, method, &known, "");
        response.expect_problem(404, "not-found");
        send(&node, &root, method, "/v1/keys/short", "").expect_problem(400, "bad-request");
    }
    let none = send(&node, &root, "GET", "/v1/keys", "").expect_json();
    assert_eq!(none, json!({"keys": []}));
}

#[test]
fn key_is_rejected_after_it_expires() {
    let node = start(&[&["*"]], LONG);
    let now = node.host().unix_time().as_nanos();
    let soon = holdfast_units::time::format(now + 3_000_000_000);
    let created = create(
        &node,
        key(0).reveal(),
        json!({"scopes": ["kv:read"], "expires_at": soon}),
    );
    let mut was_taken = false;
    wait_for("the key's end", || {
        let response = send(
            &node,
            text(&created["key"]),
            "GET",
            "/v1/kv/range?prefix=",
            "",
        );
        was_taken |= response.status == 200;
        response.status == 401
    });
    // Not before its time; on a machine that stood still in between nothing was seen of it.
    assert!(was_taken || node.host().unix_time().as_nanos() > now + 3_000_000_000);
}

#[test]
fn client_creates_and_revokes_keys() {
    let node = start(&[&["*"]], LONG);
    let mut config = ClientConfig::new(vec![node.address.to_string()]);
    config.api_key = Some(key(0));
    let client = Client::new(node.host(), config);
    node.runtime.block_on(async {
        let request = NewKeyRequest {
            scopes: vec!["kv:read".to_owned()],
            name: "a name".to_owned(),
            expires_at: None,
        };
        let created = client.ask::<Create>(&request).await.expect("made");
        let made_key: ApiKey = created.key.expect("told").parse().expect("a key");
        let id = made_key.id();
        let get = GetRequest {
            id,
            consistency: Consistency::default(),
        };
        assert_eq!(client.ask::<Get>(&get).await.expect("there"), created.info);
        let page = client
            .ask::<List>(&ListRequest::default())
            .await
            .expect("a page");
        assert_eq!((page.keys, page.next), (vec![created.info], None));
        client
            .ask::<Revoke>(&RevokeRequest { id })
            .await
            .expect("revoked");
        let fetched = client.ask::<Get>(&get).await.expect("there");
        assert!(fetched.revoked_at.is_some());
        let unknown = RevokeRequest { id: key(9).id() };
        let unknown = client.ask::<Revoke>(&unknown).await.expect_err("unknown");
        assert_eq!(unknown.problem_kind(), Some(ProblemKind::NotFound));
    });
}

/// Whoever may do everything may do this: keys can be made before anybody is asked for one.
#[test]
fn keys_can_be_created_while_auth_is_disabled() {
    let node = TestNode::start();
    let response = node.post("/v1/keys", r#"{"scopes": ["*"]}"#);
    assert_eq!(
        (response.status, response.json()["created_by"].as_str()),
        (201, Some("anonymous"))
    );
}
