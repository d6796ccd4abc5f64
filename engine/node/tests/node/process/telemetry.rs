//! Metrics, alert rules, the slow-request log and traces.

use crate::process::engine::{ANY_PORTS, Engine, failed_start, succeed, wait_for};
use holdfast_fixtures::skip;
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    process::{Command, Stdio},
};

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const PARENT: &str = "b7ad6b7169203331";

pub fn start(directory: &tempfile::TempDir, settings: &[&str]) -> Engine {
    let settings = settings.iter().flat_map(|setting| ["--set", setting]);
    let arguments: Vec<&str> = ANY_PORTS.into_iter().chain(settings).collect();
    let engine = Engine::start_with(directory.path(), &arguments);
    engine.out(&["status", "--ready"]);
    engine
}

/// Sends a request, and returns the body of the response.
pub fn request(engine: &Engine, line: &str, header: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(&engine.address).expect("it listens");
    let length = body.len();
    let head = format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n"
    );
    write!(
        stream,
        "{head}{header}Content-Length: {length}\r\n\r\n{body}"
    )
    .expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
        .split_once("\r\n\r\n")
        .expect("a head")
        .1
        .to_owned()
}

pub fn get(engine: &Engine, path: &str) -> Value {
    serde_json::from_str(&request(engine, &format!("GET {path}"), "", "")).expect("JSON")
}

fn traceparent(flags: &str) -> String {
    format!("traceparent: 00-{TRACE}-{PARENT}-{flags}\r\n")
}

#[test]
fn requests_are_counted_by_service() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[]);
    request(&engine, "PUT /v1/kv/keys/a", "", "12345");
    request(&engine, "GET /v1/kv/keys/missing", "", "");

    for (sample, expected) in [
        (
            r#"holdfast_service_request_duration_seconds_count{service="kv"}"#,
            2.0,
        ),
        (
            r#"holdfast_service_request_duration_seconds_count{service="keys"}"#,
            0.0,
        ),
        (
            r#"holdfast_service_errors_total{service="kv",side="client"}"#,
            1.0,
        ),
        (
            r#"holdfast_service_errors_total{service="kv",side="server"}"#,
            0.0,
        ),
        (
            r#"holdfast_service_body_bytes_total{service="kv",direction="in"}"#,
            5.0,
        ),
    ] {
        assert_eq!(engine.metric(sample), expected, "{sample}");
    }
    assert!(engine.metric("process_resident_memory_bytes") > 1e6);
    assert!(engine.metric("process_open_fds") < engine.metric("process_max_fds"));
    wait_for("the size of the tables", || {
        engine
            .metrics()
            .contains(r#"holdfast_service_disk_bytes{service="tables"}"#)
    });
}

#[test]
fn the_ledger_reports_its_accounts_and_transfers() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &["ledger.enabled=true"]);
    for command in [
        "ledger open 1",
        "ledger open 2",
        "ledger transfer 10 --debit 1 --credit 2 --amount 5",
        "ledger transfer 11 --debit 1 --credit 2 --amount 5",
        "ledger transfer 12 --debit 1 --credit 2 --amount 5 --kind pending",
    ] {
        engine.out(&Vec::from_iter(command.split(' ')));
    }

    assert_eq!(engine.metric("holdfast_ledger_accounts"), 2.0);
    assert_eq!(engine.metric("holdfast_ledger_transfers_total"), 3.0);
    assert_eq!(engine.metric("holdfast_ledger_pending_transfers"), 1.0);
}

#[test]
#[cfg(all(feature = "columns", feature = "search"))]
fn search_and_the_column_store_report_their_contents_and_definitions() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[]);
    engine.out(&[
        "sql",
        "CREATE TABLE numbers AS SELECT * FROM generate_series(1, 7)",
    ]);
    let writes = json!({"index": "notes", "put": [{"id": "1", "document": {"text": "a"}}]});
    request(&engine, "POST /v1/search/writes", "", &writes.to_string());

    assert_eq!(engine.metric("holdfast_columns_rows"), 7.0);
    assert_eq!(engine.metric("holdfast_search_documents"), 1.0);

    request(&engine, "DELETE /elasticsearch/notes", "", "");
    let trail = || get(&engine, "/v1/audit").to_string();
    wait_for("the entry of the index", || trail().contains("searchDrop"));
    assert!(trail().contains("create numbers"), "{}", trail());
}

#[test]
fn promtool_accepts_the_metrics_and_the_alert_rules() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let promtool = || {
        let mut command = Command::new("promtool");
        command.current_dir(DEPLOY);
        command
    };
    if promtool().arg("--version").output().is_err() {
        return skip("alert rules: promtool is not installed");
    }
    succeed(promtool().args(["check", "rules", "alerts.yml"]));
    succeed(promtool().args(["test", "rules", "alerts.test.yml"]));

    let directory = tempfile::tempdir().expect("a directory");
    let page = request(&start(&directory, &[]), "GET /metrics", "", "");
    let rules = std::fs::read_to_string(format!("{DEPLOY}/alerts.yml")).expect("the rules");
    let words = rules.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    for name in words.filter(|word| word.starts_with("holdfast_") || word.starts_with("process_")) {
        let family = name.trim_end_matches("_bucket").trim_end_matches("_count");
        assert!(page.contains(&format!("# TYPE {family} ")), "{name}");
    }

    let check = promtool()
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut check = check.expect("promtool runs");
    check
        .stdin
        .take()
        .expect("piped")
        .write_all(page.as_bytes())
        .expect("written");
    let findings = check.wait_with_output().expect("it ends").stderr;
    // etcd's metrics keep their names, whatever the conventions say.
    let findings = String::from_utf8_lossy(&findings);
    let own: Vec<&str> = findings
        .lines()
        .filter(|line| !line.starts_with("etcd_"))
        .collect();
    assert!(own.is_empty(), "{own:#?}");
}

#[test]
fn a_slow_request_is_logged_with_its_trace_and_without_its_query() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &["telemetry.slow_request=200ms"]);
    let mut stream = TcpStream::connect(&engine.address).expect("it listens");
    let head = format!(
        "PUT /v1/kv/keys/slow?prev_kv=true HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{}",
        traceparent("00")
    );
    write!(
        stream,
        "{head}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n"
    )
    .expect("sent");
    stream
        .read_exact(&mut [0; 12])
        .expect("the handler waits for the body");
    std::thread::sleep(std::time::Duration::from_millis(300));
    stream.write_all(b"x").expect("sent");
    stream.read_to_end(&mut Vec::new()).expect("a response");

    engine.signal("-TERM");
    let (_, log) = engine.wait();
    let mut events = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let event = events
        .find(|event| event["fields"]["operation"] == "kvPut")
        .expect(&log);
    assert_eq!(event["fields"]["message"], "slow request");
    assert_eq!(event["fields"]["resource"], "/v1/kv/keys/slow");
    assert_eq!(event["fields"]["trace"], TRACE);
}

#[test]
fn a_sampled_request_is_exported_as_a_child_span() {
    let collector = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!(
        "telemetry.otlp_endpoint=http://{}",
        collector.local_addr().expect("an address")
    );
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[&endpoint]);
    request(&engine, "GET /v1/kv/keys/unsampled", &traceparent("00"), "");
    request(&engine, "PUT /v1/kv/keys/sampled", &traceparent("01"), "x");

    let mut export = BufReader::new(collector.accept().expect("an export").0);
    let head: Vec<String> = export
        .by_ref()
        .lines()
        .map(|line| line.expect("a line"))
        .take_while(|line| !line.is_empty())
        .collect();
    assert_eq!(head[0], "POST /v1/traces HTTP/1.1");
    let body = serde_json::Deserializer::from_reader(&mut export)
        .into_iter::<Value>()
        .next();
    let body = body.expect("a body").expect("JSON");
    let spans = &body["resourceSpans"][0]["scopeSpans"][0]["spans"];
    assert_eq!(spans.as_array().map(Vec::len), Some(1), "{body}");
    assert_eq!(
        [
            &spans[0]["traceId"],
            &spans[0]["parentSpanId"],
            &spans[0]["name"]
        ],
        [TRACE, PARENT, "kvPut"]
    );

    drop((export, collector));
    wait_for("the failed export", || {
        engine.metric("holdfast_spans_dropped_total") == 1.0
    });
}

#[test]
fn invalid_telemetry_settings_are_rejected() {
    let directory = tempfile::tempdir().expect("a directory");
    for setting in [
        "telemetry.otlp_endpoint=collector:4318",
        "telemetry.sample_percent=5",
        "telemetry.sample_percent=101",
    ] {
        let (code, message) = failed_start(directory.path(), &["--set", setting]);
        let key = setting.split('=').next().expect("a key");
        assert!(code == Some(2) && message.contains(key), "{message}");
    }
}

#[test]
fn memory_is_attributed_to_the_service_that_holds_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[]);
    for key in 0..8 {
        request(
            &engine,
            &format!("PUT /v1/kv/keys/{key}"),
            "",
            &"x".repeat(500_000),
        );
    }
    let edit = json!({"changes": [{"write": {"text": "y".repeat(100_000)}}]});
    request(&engine, "POST /v1/documents/notes", "", &edit.to_string());

    let sample = |service| format!(r#"holdfast_service_memory_bytes{{service="{service}"}}"#);
    wait_for("a measurement", || {
        engine.metrics().contains(&sample("documents"))
    });
    assert!((4e6..5e6).contains(&engine.metric(&sample("kv"))));
    assert!((1e5..1e6).contains(&engine.metric(&sample("documents"))));
    assert!(engine.metric(&sample("tables")) > 1e4);
}
