//! The engine's interfaces to the same keys: gRPC, the JSON gateway, REST and the command line.

use crate::server::{Program, Server, get, named, put, unary};
use bytes::Bytes;
use holdfast_etcd::{Call, Json, messages::*};
use holdfast_fixtures::{ENGINE, Response, request};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path, process::Command};

async fn start(engine: &Path) -> Server {
    Program::Engine(engine.to_owned()).start(1).await.remove(0)
}

fn gateway(server: &Server, method: &str, body: &str) -> Response {
    let line = format!("POST /v3/{method}");
    request(server.address.port(), &line, &[], body.as_bytes())
}

fn parsed(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{}", response.text());
    serde_json::from_slice(&response.body).expect("JSON")
}

/// Pieces that are special in URLs or JSON, or are not UTF-8, such as half an emoji.
fn random_bytes(rng: &mut ChaCha8Rng, min_fragments: usize) -> Bytes {
    let fragments: Vec<&[u8]> =
        b"a,.,/,%,+, ,?,#,\",\\,\n,\0,\xff,\xc3\xbc,\xf0\x9f,\xed\xa0\xbd,\xf0\x9f\x98\x80"
            .split(|byte| *byte == b',')
            .collect();
    let count = rng.random_range(min_fragments..5);
    let chosen = (0..count).flat_map(|_| fragments.choose(rng).expect("a piece").to_vec());
    chosen.collect()
}

/// The key or value in a line of `kv export`.
fn exported(line: &Value, name: &str) -> Bytes {
    match line[name].as_str() {
        Some(text) => text.to_owned().into(),
        None => Bytes::from_json(&line[format!("{name}_base64")]).expect("base64"),
    }
}

#[tokio::test]
async fn any_pair_written_through_one_interface_is_read_through_all() {
    let Some(engine) = named("round trips", ENGINE) else {
        return;
    };
    let server = start(&engine).await;
    let channel = server.connect().await;
    let rest = |line: &str, body: &[u8]| request(server.address.port(), line, &[], body);
    let mut rng = ChaCha8Rng::seed_from_u64(59);
    let mut model = BTreeMap::new();

    for round in 0..90 {
        let key = random_bytes(&mut rng, 1);
        let value = random_bytes(&mut rng, 0);
        let escaped: String = key.iter().map(|byte| format!("%{byte:02X}")).collect();
        let write = put(key.clone(), value.clone());
        if round % 3 == 0 {
            unary(&channel, Call::PUT, &write).await.expect("a put");
        } else if round % 3 == 1 {
            parsed(&gateway(&server, "kv/put", &write.to_json().to_string()));
        } else {
            parsed(&rest(&format!("PUT /v1/kv/keys/{escaped}"), &value));
        }

        let read = get(key.clone());
        let by_grpc = unary(&channel, Call::RANGE, &read).await.expect("a range");
        assert_eq!((&by_grpc.kvs[0].key, &by_grpc.kvs[0].value), (&key, &value));
        let by_gateway = parsed(&gateway(&server, "kv/range", &read.to_json().to_string()));
        assert_eq!(
            Vec::<KeyValue>::from_json(&by_gateway["kvs"]),
            Ok(by_grpc.kvs)
        );
        let by_key = parsed(&rest(&format!("GET /v1/kv/keys/{escaped}"), b""));
        assert_eq!(by_key["value"], value.to_json(), "{key:?}");
        let by_range = parsed(&rest(&format!("GET /v1/kv/range?key={escaped}"), b""));
        assert_eq!(by_range["kvs"][0]["value"], value.to_json(), "{key:?}");
        model.insert(key, value);
    }

    let run = |command: &str| {
        let arguments = ["kv", command, "--endpoint", &server.address.to_string()];
        let output = Command::new(&engine)
            .args(arguments)
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };
    let export = run("export");
    let lines = serde_json::Deserializer::from_slice(&export).into_iter::<Value>();
    let lines = lines.map(|line| line.expect("JSON"));
    let pairs = lines.map(|line| (exported(&line, "key"), exported(&line, "value")));
    assert_eq!(pairs.collect::<BTreeMap<_, _>>(), model);
    assert!(!run("list").is_empty());
}

#[tokio::test]
async fn write_with_an_unsupported_field_is_rejected() {
    let Some(engine) = named("ignored parts", ENGINE) else {
        return;
    };
    let server = start(&engine).await;
    let pair = json!({"key": "YQ==", "value": "MQ=="});
    let all = json!({"key": "AA==", "range_end": "AA=="});
    let limited = json!({"key": "AA==", "range_end": "AA==", "limit": 1});
    parsed(&gateway(&server, "kv/put", &pair.to_string()));

    for (method, body, expected) in [
        ("kv/deleterange", limited.clone(), "`limit`"),
        ("kv/put", json!({"key": "YQ==", "ttl": 5}), "`ttl`"),
        (
            "kv/txn",
            json!({"compares": [pair], "success": [{"request_delete_range": all}]}),
            "`compares`",
        ),
        (
            "kv/txn",
            json!({"success": [{"requestDeleteRange": limited}]}),
            "`success.requestDeleteRange.limit`",
        ),
        (
            "kv/txn",
            json!({"success": [{"request_put": pair, "request_delete_range": all}]}),
            "several requests",
        ),
        (
            "maintenance/alarm",
            json!({"action": 3, "alarm": "CORRUPT"}),
            "alarm action 3",
        ),
    ] {
        let response = gateway(&server, method, &body.to_string());
        assert_eq!(response.status, 400, "{body}");
        assert!(response.text().contains(expected), "{}", response.text());
    }
    assert_eq!(
        gateway(&server, "kv/put", &format!("{pair}{pair}")).status,
        400
    );

    let left = parsed(&gateway(&server, "kv/range", &all.to_string()));
    assert_eq!(left["kvs"][0]["version"], "1");
}
