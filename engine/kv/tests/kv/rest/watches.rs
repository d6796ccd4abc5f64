//! What watches promise.

use holdfast_test_node::{TestNode, Watch, wait_for};
use serde_json::json;
use std::time::Duration;

fn revisions(watch: &mut Watch, count: usize) -> Vec<u64> {
    let mut seen = Vec::new();
    while seen.len() < count {
        let line = watch.line();
        if line["type"] == "events" {
            seen.push(line["revision"].as_u64().expect("a revision"));
        }
    }
    seen
}

#[test]
fn a_watch_delivers_past_and_then_live_events() {
    let node = TestNode::start();
    for key in ["a/1", "b/1", "a/2"] {
        node.put(key, "v").expect_json();
    }
    let mut watch = Watch::open(&node, "prefix=a/&from_revision=2", "");
    assert_eq!(
        watch.line(),
        json!({"type": "created", "revision": 4, "from_revision": 2})
    );
    let first = watch.line();
    assert_eq!(
        first,
        json!({"type": "events", "revision": 2, "events": [{"kind": "put", "kv": {
            "key": "a/1", "value": "dg==", "create_revision": 2, "mod_revision": 2, "version": 1
        }}]})
    );
    assert_eq!(revisions(&mut watch, 1), [4]);
    node.put("b/1", "w").expect_json();
    let txn = r#"{"success": [{"put": {"key": "a/3", "value": ""}}, {"delete": {"key": "a/1"}}]}"#;
    node.post("/v1/kv/txn", txn).expect_json();
    let line = watch.line();
    assert_eq!(
        line["revision"], 6,
        "one revision is one line, and other keys' changes are none: {line}"
    );
    assert_eq!(line["events"].as_array().map(Vec::len), Some(2));
    assert_eq!(line["events"][1], json!({"kind": "delete", "key": "a/1"}));
}

#[test]
fn watch_without_a_revision_starts_after_the_last_acknowledged_write() {
    let node = TestNode::start();
    node.put("a", "1").expect_json();
    let mut watch = Watch::open(&node, "key=a", "");
    assert_eq!(
        watch.line(),
        json!({"type": "created", "revision": 2, "from_revision": 3})
    );
    node.put("a", "2").expect_json();
    assert_eq!(revisions(&mut watch, 1), [3]);
}

#[test]
fn a_watch_may_begin_in_the_future() {
    let node =
        TestNode::start_with(|config| config.limits.watch_progress = Duration::from_millis(20));
    let mut watch = Watch::open(&node, "prefix=&from_revision=4", "");
    assert_eq!(
        watch.line(),
        json!({"type": "created", "revision": 1, "from_revision": 4})
    );
    assert_eq!(
        watch.line(),
        json!({"type": "progress", "revision": 1}),
        "what has not happened has not been reported"
    );
    for _ in 0..4 {
        node.put("a", "1").expect_json();
    }
    assert_eq!(revisions(&mut watch, 2), [4, 5]);
}

#[test]
fn many_watches_see_every_revision_once_and_in_order() {
    let node = TestNode::start();
    let mut watches: Vec<Watch> = (0..8).map(|_| Watch::open(&node, "prefix=", "")).collect();
    for watch in &mut watches {
        assert_eq!(watch.line()["type"], "created");
    }
    // More than one fetch from the store, and more bytes than wait for a slow client.
    let value = "v".repeat(10_000);
    for _ in 0..300 {
        node.put("a", &value).expect_json();
    }
    let expected: Vec<u64> = (2..302).collect();
    for watch in &mut watches {
        assert_eq!(revisions(watch, 300), expected);
    }
}

#[test]
fn idle_watch_sends_progress_notifications() {
    let node =
        TestNode::start_with(|config| config.limits.watch_progress = Duration::from_millis(20));
    node.put("b", "1").expect_json();
    let mut watch = Watch::open(&node, "key=a", "");
    assert_eq!(watch.line()["type"], "created");
    assert_eq!(watch.line(), json!({"type": "progress", "revision": 2}));
    // The sign covers changes of other keys too.
    node.put("b", "2").expect_json();
    while watch.line() != json!({"type": "progress", "revision": 3}) {}
}

#[test]
fn idle_watch_on_a_busy_store_sends_progress_notifications() {
    let node =
        TestNode::start_with(|config| config.limits.watch_progress = Duration::from_millis(300));
    let mut watch = Watch::open(&node, "key=a", "");
    assert_eq!(watch.line()["type"], "created");
    let reader = std::thread::spawn(move || watch.line());
    // Far more often than the watch is quiet for.
    wait_for("a sign of life", || {
        node.put("b", "1").expect_json();
        reader.is_finished()
    });
    let line = reader.join().expect("a line");
    assert_eq!(line["type"], "progress", "{line}");
    assert!(line["revision"].as_u64() > Some(1), "{line}");
}

#[test]
fn server_sent_events_resume_from_last_event_id() {
    let node = TestNode::start();
    for value in ["1", "2", "3"] {
        node.put("a", value).expect_json();
    }
    let headers = "Accept: text/event-stream\r\nLast-Event-ID: 3\r\n";
    let mut watch = Watch::open(&node, "key=a", headers);
    let created = watch.text().expect("a line");
    assert!(
        created.starts_with("data: {\"type\":\"created\"")
            && created.contains("\"from_revision\":4"),
        "{created}"
    );
    assert_eq!(watch.text().expect("a line"), "id: 4");
    assert!(
        watch
            .text()
            .expect("a line")
            .starts_with("data: {\"type\":\"events\",\"revision\":4")
    );
    // A browser reconnects to the address at which it began.
    for (query, from) in [("key=a&from_revision=2", 4), ("key=a&from_revision=5", 5)] {
        let mut watch = Watch::open(&node, query, headers);
        let created = watch.text().expect("a line");
        assert!(
            created.contains(&format!("\"from_revision\":{from}")),
            "{created}"
        );
    }
    let bad = node.request("GET", "/v1/kv/watch?key=a", &["Last-Event-ID: x"], b"");
    bad.expect_problem(400, "bad-request");
}

#[test]
fn watch_from_a_compacted_revision_is_rejected() {
    let node = TestNode::start();
    for value in ["1", "2", "3"] {
        node.put("a", value).expect_json();
    }
    node.post("/v1/kv/compact", "{\"revision\": 3}")
        .expect_json();
    for from in [0, 1, 2] {
        let response = node.get(&format!("/v1/kv/watch?prefix=&from_revision={from}"));
        assert_eq!(
            response.expect_problem(410, "compacted")["compact_revision"],
            3
        );
    }
    let mut watch = Watch::open(&node, "prefix=&from_revision=3", "");
    assert_eq!(revisions(&mut watch, 2), [3, 4]);
}

#[test]
fn watch_limit_is_enforced_and_closed_watches_free_their_slots() {
    let node = TestNode::start_with(|config| config.limits.watches = 2);
    let first = Watch::open(&node, "key=a", "");
    let _two = Watch::open(&node, "key=a", "");
    let rejected = node.get("/v1/kv/watch?key=a");
    rejected.expect_problem(503, "overloaded");
    assert!(rejected.headers.contains_key("retry-after"));
    drop(first);
    // The node notices when it next looks at the connection.
    let query = "/v1/kv/watch?key=a&nonsense";
    node.get(query).expect_problem(400, "bad-request");
    wait_for("the watch to end", || node.metric("holdfast_watches") == 1);
    Watch::open(&node, "key=a", "");
}

#[test]
fn shutdown_ends_watches_with_a_closing_message() {
    let mut node = TestNode::start();
    let mut watch = Watch::open(&node, "prefix=", "");
    assert_eq!(watch.line()["type"], "created");
    node.put("a", "1").expect_json();
    node.begin_shutdown(Duration::from_secs(60));
    assert_eq!(watch.line()["type"], "events");
    let last = watch.line();
    assert_eq!(last["type"], "closing", "{last}");
    assert_eq!(watch.text(), None, "the stream ends in order");
}

#[test]
fn watch_of_a_stalled_client_is_closed_after_the_write_timeout() {
    let node =
        TestNode::start_with(|config| config.limits.write_timeout = Duration::from_millis(200));
    let deaf = Watch::open(&node, "prefix=", "");
    let mut other = Watch::open(&node, "prefix=", "");
    assert_eq!(other.line()["type"], "created");
    // Far more than the operating system keeps for a socket that nobody reads.
    let value = "v".repeat(500_000);
    for revision in 2..82 {
        node.put("a", &value).expect_json();
        assert_eq!(revisions(&mut other, 1), [revision]);
    }
    wait_for("the watch to end", || node.metric("holdfast_watches") == 1);
    drop(deaf);
}
