//! A cluster that is too old for a rolling upgrade opens once all its members are stopped and upgraded together.

use crate::process::engine::Engine;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{fs, net::SocketAddr, path::Path, process::Command, thread, time::Duration};

/// Three members of version 28, of which the third lacks the last writes. `xtask/conformance/record_cluster.py` made it.
const ARCHIVE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../fixtures/clusters/28.tar.gz"
);
const MAX_ATTEMPTS: u32 = 600;

/// A request, with the fields that its response had in version 28.
#[derive(Deserialize)]
struct Read {
    path: String,
    body: Option<Value>,
    expected: Value,
}

fn start(directory: &Path, id: u32) -> Engine {
    let peer_address = |id| format!("127.28.0.{id}:7481");
    let mut arguments = vec![
        format!("--id={id}"),
        format!("--peer-listen={}", peer_address(id)),
        "--listen=127.0.0.1:0".to_owned(),
        "--set=ledger.enabled=true".to_owned(),
    ];
    arguments.extend((1..=3).map(|peer| format!("--peer={peer}={}", peer_address(peer))));

    let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    Engine::start_with(&directory.join(format!("node-{id}/data")), &arguments)
}

/// Sends a request, and repeats it while the node is unavailable.
fn call(engine: &Engine, method: &str, path: &str, body: Option<&Value>) -> Value {
    let port = engine.address.parse::<SocketAddr>().unwrap().port();
    let line = format!("{method} {path}");
    let body = body.map(Value::to_string).unwrap_or_default();
    let headers = [("Content-Type", "application/json")];
    for _ in 0..MAX_ATTEMPTS {
        let response = holdfast_fixtures::request(port, &line, &headers, body.as_bytes());
        if response.status != 503 {
            assert!(response.status < 300, "{line}: {}", response.text());
            return serde_json::from_slice(&response.body).unwrap();
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("{line}: the node stays unavailable");
}

/// Returns whether `actual` has everything in `expected`.
fn matches(actual: &Value, expected: &Value) -> bool {
    if let Some(fields) = expected.get("$includes") {
        let mut elements = actual.as_array().into_iter().flatten();
        return elements.any(|element| matches(element, fields));
    }
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| matches(&actual[name], value)),
        (Value::Array(actual), Value::Array(expected)) => {
            let mut pairs = actual.iter().zip(expected);
            actual.len() == expected.len() && pairs.all(|(left, right)| matches(left, right))
        }
        (Value::Number(_), Value::Number(_)) => actual.as_f64() == expected.as_f64(),
        _ => actual == expected,
    }
}

fn verify(engine: &Engine, read: &Read) {
    let method = if read.body.is_some() { "POST" } else { "GET" };
    let actual = call(engine, method, &read.path, read.body.as_ref());
    assert!(
        matches(&actual, &read.expected),
        "{}: expected {}, got {actual}",
        read.path,
        read.expected
    );
}

fn have_equal_digests(engines: &[Engine]) -> bool {
    let digests = Vec::from_iter(engines.iter().map(|engine| {
        let status = call(engine, "GET", "/v1/status?digest=true", None);
        ["applied", "digest", "tables_digest"].map(|field| status[field].clone())
    }));
    assert!(!digests[0].contains(&Value::Null), "{digests:?}");
    digests.iter().all(|digest| *digest == digests[0])
}

#[test]
fn a_stopped_cluster_of_version_28_opens_and_accepts_writes() {
    let directory = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf", ARCHIVE]);
    assert!(tar.current_dir(&directory).status().unwrap().success());
    let reads = fs::read(directory.path().join("reads.json")).unwrap();
    let reads: Vec<Read> = serde_json::from_slice(&reads).unwrap();
    assert!(!reads.is_empty());

    let engines = [1, 2, 3].map(|id| start(directory.path(), id));
    for engine in &engines {
        engine.out(&["status", "--ready"]);
        reads.iter().for_each(|read| verify(engine, read));
    }

    // Both writes need a data version above 28.
    let [first, _, third] = &engines;
    for sql in [
        "CREATE TABLE prices (price numeric)",
        "INSERT INTO prices VALUES (1.50)",
    ] {
        call(third, "POST", "/v1/columns/sql", Some(&json!({"sql": sql})));
    }
    let prices = json!({"sql": "SELECT price::text FROM prices"});
    let prices = call(first, "POST", "/v1/columns/sql", Some(&prices));
    assert_eq!(prices["rows"], json!([["1.50"]]));

    let mut attempts = 0;
    while !have_equal_digests(&engines) {
        attempts += 1;
        assert!(attempts < MAX_ATTEMPTS, "the replicas differ");
        thread::sleep(Duration::from_millis(100));
    }
}
