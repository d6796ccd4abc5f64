//! Scopes that are limited to a name prefix, tokens, and the lifetime of delegated keys.

use crate::api::{
    auth::{bearer, entry, guarded, key, start},
    node::TestNode,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use holdfast_host::UnixTime;
use holdfast_test_node::Response;
use serde_json::{Value, json};

const ADMIN: u64 = 0;
const RED: u64 = 1;
const FLAGS: &str =
    r#"{"flags": {"f": {"state": "ENABLED", "variants": {"a": 1}, "defaultVariant": "a"}}}"#;

/// Sends a request that is written as `METHOD TARGET BODY`.
fn send(node: &TestNode, seed: u64, request: &str) -> Response {
    let (method, rest) = request.split_once(' ').unwrap();
    let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let headers = [&bearer(&key(seed)), "Content-Type: application/json"];
    node.request(method, target, &headers, body.as_bytes())
}

fn sql(statement: &str) -> String {
    format!("POST /v1/columns/sql {}", json!({"sql": statement}))
}

/// Requests that create and then use the objects of `TEAM`.
fn requests() -> Vec<String> {
    let flags = json!({"set": "TEAM", "definition": FLAGS});
    let mut requests = Vec::from(
        [
            r#"POST /v1/documents/TEAM/a {"changes": [{"write": {"text": "TEAM-secret"}}]}"#,
            r#"POST /v1/versions/TEAM/a {"version": "one"}"#,
            "GET /v1/documents/TEAM/a",
            "GET /v1/versions/TEAM/a",
            "GET /v1/comparisons/TEAM/a?from=one",
            r#"PUT /elasticsearch/TEAM-i {"aliases": {"TEAM-all": {}}}"#,
            r#"PUT /elasticsearch/TEAM-i/_doc/1 {"text": "TEAM-secret"}"#,
            "GET /elasticsearch/TEAM-i/_doc/1",
            "GET /elasticsearch/TEAM*/_search",
            "GET /elasticsearch/red-i,TEAM-all/_count",
            "GET /elasticsearch/TEAM-i/_mapping",
            "POST /elasticsearch/TEAM-i/_pit?keep_alive=1m",
            "POST /elasticsearch/_bulk {\"index\": {\"_index\": \"TEAM-i\"}}\n{}\n",
            r#"POST /elasticsearch/_reindex {"source": {"index": "TEAM-i"}, "dest": {"index": "red-copy"}}"#,
            r#"POST /elasticsearch/_aliases {"actions": [{"add": {"index": "TEAM-i", "alias": "red-x"}}]}"#,
            r#"PUT /elasticsearch/red-j {"aliases": {"TEAM-y": {}}}"#,
            "DELETE /elasticsearch/red-j",
            "GET /v1/search/indexes/TEAM-i/query?q=secret",
            "GET /v1/search/indexes/TEAM-i/documents/1",
        ]
        .map(String::from),
    );
    requests.extend(
        [
            "CREATE TABLE TEAM_t AS SELECT 'TEAM-secret' AS a",
            "INSERT INTO TEAM_t VALUES ('b')",
            "SELECT * FROM red_t, TEAM_t",
            "DELETE FROM TEAM_t WHERE a = 'b'",
            "ALTER TABLE red_t RENAME TO TEAM_u; ALTER TABLE TEAM_u RENAME TO red_t",
        ]
        .map(sql),
    );
    requests.push("GET /v1/columns/tables/TEAM_t".into());
    requests.extend(
        [
            "PUT /v1/flags/definition",
            "POST /v1/flags/diff",
            "POST /v1/flags/drafts",
        ]
        .map(|start| format!("{start} {flags}")),
    );
    requests.extend(
        [
            "flags",
            "flags/definition",
            "flags/history",
            "flags/clients",
            "flags/evaluate/f",
            "flags/explain/f",
        ]
        .map(|path| format!("GET /v1/{path}?set=TEAM")),
    );
    requests.extend(
        [
            r#"POST /v1/flags/off/f {"set": "TEAM"}"#,
            r#"POST /v1/flags/history {"set": "TEAM", "version": 1}"#,
            "GET /api/features/TEAM",
            "GET /api/client/features?project=TEAM",
        ]
        .map(String::from),
    );
    requests
}

#[test]
fn prefix_scope_grants_access_only_to_matching_objects() {
    let node = start(&[&[
        "documents:*:red",
        "search:*:red",
        "columns:*:red",
        "flags:*:red",
        "models:*:red",
    ]]);
    for (seed, team) in [(RED, "red"), (ADMIN, "blue")] {
        for request in requests() {
            let response = send(&node, seed, &request.replace("TEAM", team));
            assert!(
                response.status < 300,
                "{team} {request}: {}",
                String::from_utf8_lossy(&response.body)
            );
        }
    }
    send(&node, ADMIN, "DELETE /elasticsearch/red-copy").expect_json();
    send(&node, ADMIN, "DELETE /elasticsearch/blue-i/_alias/red-x").expect_json();

    for request in requests().iter().filter(|request| request.contains("TEAM")) {
        let response = send(&node, RED, &request.replace("TEAM", "blue"));
        // A table that a client may not access does not exist for it.
        let is_hidden = response.status == 404 && request.contains("/columns/");
        assert!(
            response.status == 403 || is_hidden,
            "{request}: {}",
            String::from_utf8_lossy(&response.body)
        );
    }
    for request in [
        "GET /v1/models/blue",
        "POST /v2/models/blue/infer {}",
        "GET /v2/models/stats",
        "POST /ofrep/v1/evaluate/flags {}",
    ] {
        assert_eq!(send(&node, RED, request).status, 403, "{request}");
    }
    assert_eq!(send(&node, RED, "GET /v1/models/red").status, 404);

    let tables = sql("SELECT table_name FROM information_schema.tables");
    let lists = [
        "/v1/documents",
        "/v1/search/indexes",
        "/elasticsearch/_search",
        "/v1/columns/tables",
        "/v1/flags/drafts",
    ];
    for request in lists
        .map(|target| format!("GET {target}"))
        .into_iter()
        .chain([tables])
    {
        let text = send(&node, RED, &request).expect_json().to_string();
        assert!(
            text.contains("red") && !text.contains("blue"),
            "{request}: {text}"
        );
    }
}

#[test]
fn a_key_cannot_outlive_its_creator() {
    let node = TestNode::start_with(|config| {
        let mut expiring = entry(&key(0), &["*"]);
        expiring.expires = Some(UnixTime::from_nanos(4_102_444_800_000_000_000));
        guarded(config, vec![expiring]);
    });
    let create = |expires: Value| {
        send(
            &node,
            0,
            &format!(
                "POST /v1/keys {}",
                json!({"scopes": ["kv:read"], "expires_at": expires})
            ),
        )
    };

    create("2100-01-01T00:00:01Z".into()).expect_problem(403, "insufficient-scope");
    for (requested, year) in [
        (Value::Null, "2100"),
        ("2099-01-01T00:00:00Z".into(), "2099"),
    ] {
        let created = create(requested).json();
        assert!(
            created["expires_at"].as_str().unwrap().starts_with(year),
            "{created}"
        );
    }
}

#[test]
fn a_token_has_the_scopes_of_its_roles() {
    const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, SECRET).unwrap();
    let node = TestNode::start_with(|config| {
        guarded(config, vec![entry(&key(0), &["*"])]);
        (config.jwt.issuer, config.jwt.audience) = ("issuer".into(), "holdfast".into());
        config.jwt.secret_file = Some(secret.path().into());
        config.jwt.roles = [("app".into(), ["kv:*:app/".parse().unwrap()].into())].into();
    });
    let claims =
        json!({"iss": "issuer", "aud": "holdfast", "sub": "a", "exp": 4e9, "scope": "openid app"});
    let signed = [json!({"alg": "HS256"}), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = ring::hmac::sign(
        &ring::hmac::Key::new(ring::hmac::HMAC_SHA256, SECRET),
        signed.as_bytes(),
    );
    let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));

    let put = |key: &str, token: &str| {
        let header = format!("Authorization: Bearer {token}");
        node.request("PUT", &format!("/v1/kv/keys/{key}"), &[&header], b"1")
            .status
    };
    assert_eq!(
        [
            put("app/a", &token),
            put("b", &token),
            put("app/a", &format!("{signed}.AAAA"))
        ],
        [200, 403, 401]
    );
    node.get(&format!("/v1/kv/keys/app/a?access_token={token}"))
        .expect_json();
}
