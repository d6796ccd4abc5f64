//! Elasticsearch's official clients, unchanged, and their recorded calls.

use crate::{call, items, text};
use holdfast_fixtures::{Engine, public, skip};
use serde_json::Value;
use std::{path::PathBuf, process::Command};

fn run(variable: &str, script: &str, program: impl Fn(PathBuf) -> Command) {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os(variable) else {
        return skip(&format!(
            "search: {variable} does not name Elasticsearch's client"
        ));
    };
    let Some(node) = Engine::start(variable) else {
        return;
    };
    let arguments = [
        format!("{}/tests/search/{script}", env!("CARGO_MANIFEST_DIR")),
        format!("http://127.0.0.1:{}/elasticsearch", node.port),
    ];
    let output = program(home.into())
        .args(arguments)
        .output()
        .expect("it runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn the_client_for_python_works() {
    run("HOLDFAST_ELASTICSEARCH", "client.py", |home| {
        Command::new(home.join("bin/python3"))
    });
}

#[test]
fn the_client_for_node_js_works() {
    run("HOLDFAST_ELASTICSEARCH_NODE", "client.cjs", |home| {
        let mut node = Command::new("node");
        node.env("NODE_PATH", home.join("node_modules"));
        node
    });
}

/// True if an answer has all members of a recorded one, with the same types.
fn has_shape(ours: &Value, recorded: &Value) -> bool {
    match (ours, recorded) {
        (Value::Object(_), Value::Object(members)) => members
            .iter()
            .all(|(name, member)| has_shape(&ours[name], member)),
        (Value::Array(ours), Value::Array(recorded)) => {
            ours.is_empty() == recorded.is_empty()
                && ours
                    .iter()
                    .zip(recorded)
                    .all(|(left, other)| has_shape(left, other))
        }
        _ => std::mem::discriminant(ours) == std::mem::discriminant(recorded),
    }
}

#[test]
fn recorded_calls_have_responses_of_the_same_shape() {
    let (Some(file), Some(node)) = (
        public("elasticsearch/calls.json"),
        Engine::start("search-calls"),
    ) else {
        return;
    };
    let mut scroll = String::new();
    for recorded in items(
        &std::fs::read_to_string(file)
            .expect("a file")
            .parse()
            .expect("JSON"),
    ) {
        let request = &recorded["request"];
        let response = &recorded["response"];
        let body = request
            .get("body")
            .map(|body| body.as_str().map_or(body.to_string(), str::to_owned))
            .unwrap_or_default();
        // The server of the recording has ignored this parameter.
        let target = format!("/elasticsearch{}", text(&request["target"]))
            .replace("filter_path", "preference");
        let (status, actual) = call(
            &node,
            text(&request["method"]),
            &target,
            &body.replace("c2Nyb2xs", &scroll),
        );
        let is_same_error = actual["error"]["type"] == response["body"]["error"]["type"];
        assert!(
            response["status"] == status && is_same_error && has_shape(&actual, &response["body"]),
            "{recorded}\n{actual}"
        );
        scroll = actual["_scroll_id"].as_str().map_or(scroll, str::to_owned);
    }
}
