//! Who may ask for what, and what is remembered of who asked.

use crate::api::node::TestNode;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    ProblemKind,
    audit::{Audit, Record},
};
use holdfast_client::{Client, ClientConfig, Condition};
use holdfast_host::UnixTime;
use holdfast_node::config::{AuthKey, AuthMode, EngineConfig};
use holdfast_runtime::Hooks;
use holdfast_secrets::api_key::ApiKey;
use holdfast_test_node::{Response, Watch, wait_for};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{
    io::Write,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub fn key(seed: u64) -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(seed))
}

/// What a configuration says of a key.
pub fn entry(key: &ApiKey, scopes: &[&str]) -> AuthKey {
    let scopes = scopes.iter().map(|scope| scope.parse().expect("a scope"));
    AuthKey {
        id: key.id(),
        hash: key.hash(),
        scopes: scopes.collect(),
        expires: None,
        name: String::new(),
    }
}

pub fn guarded(config: &mut EngineConfig, keys: Vec<AuthKey>) {
    config.auth.mode = AuthMode::Keys;
    config.auth.keys = keys;
}

/// A node with one key that may do everything, number 0, and others from 1 on that may do this.
pub fn start(others: &[&[&str]]) -> TestNode {
    TestNode::start_with(|config| {
        let all = [&["*"][..]].into_iter().chain(others.iter().copied());
        let keys = all.zip(0..).map(|(scopes, seed)| entry(&key(seed), scopes));
        guarded(config, keys.collect());
    })
}

pub fn bearer(key: &ApiKey) -> String {
    format!("Authorization: Bearer {}", key.reveal())
}

#[track_caller]
fn expect_401(response: &Response, word: &str) {
    let problem = response.expect_problem(401, "unauthenticated");
    let detail = problem["detail"].as_str().expect("text");
    assert!(detail.contains(word), "{detail}");
    assert!(response.headers["www-authenticate"].starts_with("Bearer realm=\"holdfast\""));
}

#[test]
fn a_watch_ends_when_its_key_has_expired() {
    let reader = key(7);
    let node = TestNode::start_with(|config| {
        let mut expiring = entry(&reader, &["kv:read"]);
        let soon = Duration::from_secs(2);
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let end = now.expect("after 1970") + soon;
        expiring.expires = Some(UnixTime::from_nanos(end.as_nanos() as u64));
        guarded(config, vec![entry(&key(0), &["*"]), expiring]);
    });
    let mut watch = Watch::open(&node, "prefix=a", &format!("{}\r\n", bearer(&reader)));
    assert_eq!(watch.line()["type"], "created");
    while watch.text().is_some() {}
    expect_401(
        &node.request("GET", "/v1/kv/keys/a", &[&bearer(&reader)], b""),
        "expired",
    );
}

#[test]
fn unauthenticated_requests_reach_only_probes_and_openapi() {
    let node = start(&[]);
    for open in ["/healthz", "/readyz", "/openapi.json"] {
        assert_eq!(node.get(open).status, 200, "{open}");
    }
    for (method, target) in [
        ("GET", "/v1/kv/keys/a"),
        ("HEAD", "/v1/kv/range?prefix="),
        ("PUT", "/v1/kv/keys/a"),
        ("DELETE", "/v1/kv/keys/a"),
        ("DELETE", "/v1/kv/range?prefix="),
        ("POST", "/v1/kv/txn"),
        ("POST", "/v1/kv/compact"),
        ("GET", "/v1/kv/watch?prefix="),
        ("GET", "/v1/status"),
        ("POST", "/v1/cluster/transfer"),
        ("GET", "/metrics"),
    ] {
        let response = node.request(method, target, &[], b"v");
        assert_eq!(response.status, 401, "{method} {target}");
        assert_eq!(
            response.headers["www-authenticate"],
            "Bearer realm=\"holdfast\""
        );
    }
    node.get("/v1/nothing").expect_problem(404, "unknown-route");
    node.request("BREW", "/v1/status", &[], b"")
        .expect_problem(405, "method-not-allowed");
    // As clients of other systems send it.
    let good = key(0).reveal().to_owned();
    let encoded = |pair: String| BASE64.encode(pair);
    for header in [
        bearer(&key(0)),
        format!("Authorization: Basic {}", encoded(format!("anna:{good}"))),
        format!("Authorization: ApiKey {good}"),
        format!("authorization: apikey {}", encoded(format!("id:{good}"))),
    ] {
        let got = node.request("GET", "/v1/kv/keys/a", &[&header], b"");
        got.expect_problem(404, "key-not-found");
    }
}

#[test]
fn key_is_accepted_in_authorization_or_x_api_key_header() {
    let node = start(&[]);
    let secret = key(0).reveal().to_owned();
    for header in [
        format!("Authorization: Bearer {secret}"),
        format!("authorization: bearer   {secret}"),
        format!("X-Api-Key: {secret}"),
    ] {
        node.request("PUT", "/v1/kv/keys/a", &[&header], b"v")
            .expect_json();
    }
    let two = [&format!("X-Api-Key: {secret}")[..], &bearer(&key(0))];
    node.request("GET", "/v1/status", &two, b"")
        .expect_problem(400, "bad-request");
    let twice = [&bearer(&key(0))[..], &bearer(&key(1))];
    node.request("GET", "/v1/status", &twice, b"")
        .expect_problem(400, "bad-request");
}

#[test]
fn invalid_key_is_rejected() {
    let node = TestNode::start_with(|config| {
        let mut late = entry(&key(1), &["*"]);
        late.expires = Some(holdfast_host::UnixTime::from_nanos(1));
        let mut others = entry(&key(2), &["*"]);
        others.hash = key(3).hash();
        guarded(config, vec![entry(&key(0), &["*"]), late, others]);
    });
    let good = key(0).reveal().to_owned();
    let mut misspelt = good.clone();
    let other = if &good[20..21] == "0" { "1" } else { "0" };
    misspelt.replace_range(20..21, other);
    let unknown = key(9).reveal().to_owned();
    let late = key(1).reveal().to_owned();
    let forged = key(2).reveal().to_owned();
    for (header, word) in [
        ("Authorization: Bearer".to_owned(), "starting with hf_"),
        ("Authorization: Bearer x".to_owned(), "starting with hf_"),
        (
            "Authorization: Basic aGY6aGY=".to_owned(),
            "starting with hf_",
        ),
        ("Authorization: Digest x".to_owned(), "Bearer"),
        (format!("Authorization: {good}x"), "Bearer"),
        ("X-Api-Key: \u{e9}".to_owned(), "starting with hf_"),
        (format!("X-Api-Key: {good}{good}"), "starting with hf_"),
        (format!("X-Api-Key: {misspelt}"), "checksum"),
        (format!("X-Api-Key: {unknown}"), "unknown API key"),
        (format!("X-Api-Key: {forged}"), "unknown API key"),
        (format!("X-Api-Key: {late}"), "expired"),
    ] {
        let response = node.request("PUT", "/v1/kv/keys/a", &[&header], b"v");
        expect_401(&response, word);
        assert!(response.headers["www-authenticate"].ends_with("error=\"invalid_token\""));
        let body = String::from_utf8_lossy(&response.body).into_owned();
        assert!(!body.contains(&good[16..30]), "{body}");
    }
    // Unleash's client libraries send it bare.
    for header in [bearer(&key(0)), format!("Authorization: {good}")] {
        let got = node.request("GET", "/v1/kv/keys/a", &[&header], b"");
        got.expect_problem(404, "key-not-found");
    }
}

#[test]
fn key_authorizes_only_its_granted_scopes() {
    let node = start(&[
        &["kv:read"],
        &["kv:*"],
        &["*:read"],
        &["admin", "links:write"],
    ]);
    let send = |seed: u64, method: &str, target: &str, body: &str| {
        let headers = [&bearer(&key(seed))[..], "Content-Type: application/json"];
        let response = node.request(method, target, &headers, body.as_bytes());
        if response.status != 403 {
            return None;
        }
        let problem = response.expect_problem(403, "insufficient-scope");
        let scope = problem["scope"].as_str().expect("a scope").to_owned();
        let challenge = format!("error=\"insufficient_scope\", scope=\"{scope}\"");
        assert!(response.headers["www-authenticate"].ends_with(&challenge));
        Some(scope)
    };
    let operations = [
        (
            "GET",
            "/v1/kv/keys/a",
            "",
            "kv:read",
            [true, true, true, false],
        ),
        (
            "GET",
            "/v1/kv/range?prefix=",
            "",
            "kv:read",
            [true, true, true, false],
        ),
        (
            "PUT",
            "/v1/kv/keys/a",
            "",
            "kv:write",
            [false, true, false, false],
        ),
        (
            "DELETE",
            "/v1/kv/keys/a",
            "",
            "kv:write",
            [false, true, false, false],
        ),
        (
            "POST",
            "/v1/kv/txn",
            "{}",
            "kv:write",
            [false, true, false, false],
        ),
        (
            "GET",
            "/v1/status",
            "",
            "status:read",
            [false, false, true, false],
        ),
        (
            "GET",
            "/metrics",
            "",
            "status:read",
            [false, false, true, false],
        ),
        (
            "POST",
            "/v1/cluster/transfer",
            "{\"to\": 1}",
            "admin",
            [false, false, false, true],
        ),
    ];
    for (method, target, body, scope, may) in operations {
        assert_eq!(send(0, method, target, body), None, "{method} {target}");
        for (seed, may) in (1..).zip(may) {
            let rejection = send(seed, method, target, body);
            let expected = (!may).then(|| scope.to_owned());
            assert_eq!(rejection, expected, "{seed} {method} {target}");
        }
    }
}

/// A key that may only write learns nothing about stored values.
#[test]
fn responses_that_reveal_stored_data_require_the_right_to_read() {
    let node = start(&[&["kv:write"], &["kv:read", "kv:write"]]);
    let send = |seed: u64, (method, target, body): (&str, &str, &str)| {
        let headers = [&bearer(&key(seed))[..], "Content-Type: application/json"];
        node.request(method, target, &headers, body.as_bytes())
    };
    let txn = "/v1/kv/txn";
    for quiet in [
        ("PUT", "/v1/kv/keys/a", "1"),
        (
            "POST",
            txn,
            r#"{"success": [{"put": {"key": "a", "value": "eA=="}}]}"#,
        ),
        (
            "POST",
            txn,
            r#"{"compare": [{"key": "a", "op": ">", "version": 0}]}"#,
        ),
    ] {
        assert_eq!(send(1, quiet).status, 200, "{quiet:?}");
    }
    for revealing in [
        ("PUT", "/v1/kv/keys/a?prev_kv", "1"),
        ("DELETE", "/v1/kv/range?prefix=&prev_kv", ""),
        ("DELETE", "/v1/kv/keys/a?prev_kv=true", ""),
        ("POST", txn, r#"{"success": [{"range": {"prefix": ""}}]}"#),
        (
            "POST",
            txn,
            r#"{"failure": [{"delete": {"key": "a", "prev_kv": true}}]}"#,
        ),
        (
            "POST",
            txn,
            r#"{"success": [{"put": {"key": "a", "value": "", "prev_kv": true}}]}"#,
        ),
        (
            "POST",
            txn,
            r#"{"compare": [{"key": "a", "op": "=", "value": "eA=="}]}"#,
        ),
    ] {
        let problem = send(1, revealing).expect_problem(403, "insufficient-scope");
        assert_eq!(problem["scope"], "kv:read", "{revealing:?}");
        assert_eq!(send(2, revealing).status, 200, "{revealing:?}");
    }
}

#[test]
fn client_sends_its_api_key() {
    let node = start(&[&["kv:read"]]);
    let client = |key: Option<ApiKey>| {
        let mut config = ClientConfig::new(vec![node.address.to_string()]);
        config.api_key = key;
        Client::new(node.host(), config)
    };
    node.runtime.block_on(async {
        let put = client(Some(key(0))).put(b"a", "v", Condition::None).await;
        assert_eq!(put.expect("put").revision, 2);
        let put = client(Some(key(1))).put(b"a", "v", Condition::None).await;
        assert_eq!(
            put.expect_err("refused").problem_kind(),
            Some(ProblemKind::InsufficientScope)
        );
        let put = client(None).put(b"a", "v", Condition::None).await;
        assert_eq!(
            put.expect_err("refused").problem_kind(),
            Some(ProblemKind::Unauthenticated)
        );
    });
}

/// Keeps records as text.
#[derive(Default)]
struct Recorder(Mutex<Vec<String>>);

impl Audit for Recorder {
    fn record(&self, record: &Record<'_>) {
        assert!(record.time.as_nanos() > 1_600_000_000_000_000_000);
        assert!(record.remote.ip().is_loopback());
        let status = record
            .status
            .map_or("gone".to_owned(), |status| status.to_string());
        let actor = record.actor;
        let operation = record.operation;
        let line = format!(
            "{} {actor} {operation} {} {status}",
            record.request, record.resource
        );
        self.0.lock().expect("unpoisoned").push(line);
    }
}

#[test]
fn every_change_is_audited_regardless_of_outcome() {
    let recorder = Arc::new(Recorder::default());
    let hooks = Hooks {
        audit: Some(recorder.clone()),
        ..Hooks::default()
    };
    let node = TestNode::start_with_hooks(hooks, |config| {
        guarded(
            config,
            vec![entry(&key(0), &["*"]), entry(&key(1), &["kv:read"])],
        );
        config.limits.value_bytes = 10;
    });
    let send = |name: &str, seed: Option<u64>, method: &str, target: &str, body: &[u8]| {
        let mut headers = vec![format!("X-Request-Id: {name}")];
        headers.extend(seed.map(|seed| bearer(&key(seed))));
        let headers: Vec<&str> = headers.iter().map(String::as_str).collect();
        let response = node.request(method, target, &headers, body);
        assert_eq!(response.headers["x-request-id"], name);
    };
    send("1", Some(0), "PUT", "/v1/kv/keys/a%20b", b"v");
    send("2", Some(1), "PUT", "/v1/kv/keys/a", b"v");
    send("3", None, "DELETE", "/v1/kv/range?prefix=", b"");
    send("4", Some(9), "POST", "/v1/kv/txn", b"{}");
    send("5", Some(0), "PUT", "/v1/kv/keys/a", b"more than ten");
    send("6", Some(0), "GET", "/v1/kv/keys/a", b"");
    send("7", Some(0), "POST", "/v1/cluster/transfer", b"{}");
    // A client that goes away while its value is still expected.
    let mut stream = node.connect();
    let header = bearer(&key(0));
    let begun = format!(
        "PUT /v1/kv/keys/gone HTTP/1.1\r\nHost: n\r\nX-Request-Id: 8\r\n{header}\r\nContent-Length: 5\r\n\r\nab"
    );
    stream.write_all(begun.as_bytes()).expect("sent");
    std::thread::sleep(std::time::Duration::from_millis(50));
    drop(stream);
    let all = key(0).id();
    let reader = key(1).id();
    let expected = [
        format!("1 {all} kvPut /v1/kv/keys/a%20b 200"),
        format!("2 {reader} kvPut /v1/kv/keys/a 403"),
        "3 anonymous kvDeleteRange /v1/kv/range 401".to_owned(),
        "4 anonymous kvTxn /v1/kv/txn 401".to_owned(),
        format!("5 {all} kvPut /v1/kv/keys/a 413"),
        format!("7 {all} transferLeadership /v1/cluster/transfer 415"),
    ];
    wait_for("the last record", || {
        recorder.0.lock().expect("unpoisoned").len() > 6
    });
    let records = recorder.0.lock().expect("unpoisoned");
    assert_eq!(records[..6], expected);
    let last = &records[6];
    assert!(
        last.starts_with(&format!("8 {all} kvPut /v1/kv/keys/gone ")),
        "{last}"
    );
    assert!(last.ends_with(" gone") || last.ends_with(" 400"), "{last}");
    assert_eq!(records.len(), 7);
}

#[test]
fn request_id_is_echoed_or_generated() {
    let node = TestNode::start();
    let name = |headers: &[&str]| {
        let response = node.request("GET", "/healthz", headers, b"");
        response.headers["x-request-id"].clone()
    };
    assert_eq!(name(&["X-Request-Id: a.B_1-2"]), "a.B_1-2");
    let first = name(&[]);
    let two = name(&[]);
    assert_ne!(first, two);
    assert_eq!(first[..16], two[..16], "of one run");
    for bad in ["a b", "", "\"", "a/b", "\u{e9}", &"a".repeat(65)] {
        let header = format!("X-Request-Id: {bad}");
        assert_eq!(name(&[&header])[..16], first[..16], "{bad}");
    }
}

#[test]
fn cors_allows_only_configured_origins() {
    let node = TestNode::start_with(|config| {
        config.http.origins = vec!["https://app.example".to_owned()];
    });
    let page = "Origin: https://app.example";
    let preflight = [
        page,
        "Access-Control-Request-Method: PUT",
        "Access-Control-Request-Headers: authorization,x-y",
    ];
    let allowed = node.request("OPTIONS", "/v1/kv/keys/a", &preflight, b"");
    assert_eq!(allowed.status, 204, "{allowed:?}");
    assert_eq!(
        allowed.headers["access-control-allow-origin"],
        "https://app.example"
    );
    assert_eq!(
        allowed.headers["access-control-allow-headers"],
        "authorization,x-y"
    );
    assert!(allowed.headers["access-control-allow-methods"].contains("PUT"));
    // A page can also read why it was refused.
    for (target, status) in [("/v1/kv/range?prefix=", 200), ("/v1/kv/keys/a", 404)] {
        let response = node.request("GET", target, &[page], b"");
        assert_eq!(response.status, status);
        assert_eq!(
            response.headers["access-control-allow-origin"],
            "https://app.example"
        );
        assert_eq!(response.headers["vary"], "Origin");
    }
    for method in ["OPTIONS", "GET"] {
        let other = [&["Origin: https://other.example"], &preflight[1..]].concat();
        let rejected = node.request(method, "/v1/kv/keys/a", &other, b"");
        rejected.expect_problem(403, "foreign-origin");
        assert!(!rejected.headers.contains_key("access-control-allow-origin"));
    }
}
