//! Scripts give the results of Painless, or an error.

use crate::{call, elastic, put_all, text};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

/// Each line has the value that OpenSearch 3.5.0 stores in `r`, or `error`, and then the script.
const RESULTS: &str = include_str!("scripts.txt");

/// Scripts that would not end, exhaust the memory or store a wrapped number, each with a part of its error.
const REJECTED: [(&str, &str); 9] = [
    (
        "def s='a'; while (s.length()<9999) {s+=s} def m = [s: 1]; for (;;) { m[s] }",
        "bytes",
    ),
    (
        "def s='a'; while (s.length()<9999) {s+=s} for (;;) { s === s }",
        "bytes",
    ),
    (
        "def s='a'; while (s.length()<9999) {s+=s} for (;;) { 'b'.contains(s) }",
        "bytes",
    ),
    ("def s = 'a'; for (;;) { s += s }", "bytes"),
    ("def l = [1]; for (;;) { l.addAll(l) }", "bytes"),
    (
        "def l = []; for (;;) { l = [l] ; ctx._source.r = '' + l }",
        "nested",
    ),
    ("ctx._source.r = ctx._source.n * 2000000000", "overflows"),
    ("ctx._source.n += 2147483647L", "overflows"),
    ("ctx._source.r = new HashSet()", "HashSet"),
];

/// Runs a script on a fresh document. Returns the member `r`, or the error.
fn update(node: &Engine, source: &str) -> Result<Value, Value> {
    let document = json!({
        "n": 5, "f": 1.5, "big": 5_000_000_000_i64, "s": "Hello, World", "tags": ["a", "b"], "o": {"x": 1, "y": 2},
        "items": [{"id": 1, "q": 1}, {"id": 2, "q": 5}],
    });
    elastic(node, "PUT", "t/_doc/1", document);
    let body = json!({"script": {"source": source, "params": {"one": 1, "list": [1, 2, 3]}}});
    match call(
        node,
        "POST",
        "/elasticsearch/t/_update/1?_source=true",
        &body.to_string(),
    ) {
        (200, mut response) => Ok(response["get"]["_source"]["r"].take()),
        (400, mut response) => Err(response["error"]["reason"].take()),
        (status, response) => panic!("{source}: {status} {response}"),
    }
}

#[test]
fn update_scripts_agree_with_painless() {
    let Some(node) = Engine::start("search-painless") else {
        return;
    };
    elastic(&node, "PUT", "t", json!({"mappings": {"dynamic": false}}));
    for line in RESULTS.lines() {
        let (expected, source) = line.split_once(" <- ").expect("a result and a script");
        assert_eq!(
            update(&node, source).ok(),
            expected.parse().ok(),
            "{source}"
        );
    }
    for (source, cause) in REJECTED {
        let error = update(&node, source).expect_err(source);
        let (_, reason) = text(&error)
            .split_once(source)
            .expect("it names the script");
        assert!(reason.contains(cause), "{error}");
    }
}

#[test]
fn search_scripts_read_fields_and_cannot_mutate_params() {
    let Some(node) = Engine::start("search-script-fields") else {
        return;
    };
    put_all(
        &node,
        "t",
        [(1, json!({"at": "2025-03-29T02:10:00.120Z", "n": 4}))],
    );
    let search = |source: &str| json!({"script_fields": {"s": {"script": {"source": source, "params": {"f": "n", "l": []}}}}});
    let source = "def d = doc['at'].value; [d.year, d.monthValue, d.dayOfMonth, d.dayOfYear, d.hour, d.dayOfWeek.value, \
        doc.containsKey('at'), doc.containsKey('none'), doc[params.f].value * 2000000000]";
    assert_eq!(
        elastic(&node, "POST", "t/_search", search(source))["hits"]["hits"][0]["fields"]["s"],
        json!([2025, 3, 29, 88, 2, 6, true, false, 8_000_000_000_i64])
    );
    let change = search("params.l.add(1)").to_string();
    assert_eq!(
        call(&node, "POST", "/elasticsearch/t/_search", &change).0,
        400
    );
}

#[test]
fn the_results_of_a_script_are_limited_across_documents() {
    let Some(node) = Engine::start("search-script-results") else {
        return;
    };
    put_all(&node, "t", (1..=20).map(|id| (id, json!({"n": id}))));
    let large = "def s = 'a'; for (int i = 0; i < 24; ++i) { s += s } return s";
    for body in [
        json!({"sort": {"_script": {"type": "string", "script": large}}}),
        json!({"size": 0, "aggs": {"a": {"cardinality": {"script": large}}}}),
    ] {
        let (status, response) = call(&node, "POST", "/elasticsearch/t/_search", &body.to_string());
        assert_eq!(status, 400, "{body}");
        assert!(
            text(&response["error"]["reason"]).contains("for all documents"),
            "{response}"
        );
    }
}
