//! Replays generated requests, and compares the responses with those that OpenSearch gave.
//!
//! `cargo xtask conformance search` runs the same comparison on a new recording.

use crate::{call, items, text};
use holdfast_fixtures::Engine;
use serde_json::Value;
use std::{io::Read, path::PathBuf};

/// Returns the first place where a response differs. Outside aggregations, it may have more members.
fn difference(expected: &Value, actual: &Value, path: &str) -> Option<String> {
    let is_equal = match (expected, actual) {
        (Value::Object(members), Value::Object(others))
            if members.len() == others.len() || !path.starts_with("/aggregations") =>
        {
            return members.iter().find_map(|(name, member)| {
                difference(member, &actual[name], &format!("{path}/{name}"))
            });
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            let mut pairs = items.iter().zip(others).enumerate();
            return pairs.find_map(|(index, (item, other))| {
                difference(item, other, &format!("{path}/{index}"))
            });
        }
        (Value::Number(left), Value::Number(other)) if left.is_f64() || other.is_f64() => {
            let left = left.as_f64()?;
            let other = other.as_f64()?;
            (left - other).abs() <= 1e-5 * left.abs().max(0.1)
        }
        _ => expected == actual,
    };
    (!is_equal).then(|| {
        format!(
            "{path}: expected {:.600}, got {:.600}",
            expected.to_string(),
            actual.to_string()
        )
    })
}

/// Orders the tokens at one position, whose order has no effect.
fn normalize(response: &mut Value) {
    if let Some(Value::Array(tokens)) = response.get_mut("tokens") {
        tokens.sort_by_key(|token| (token["position"].as_u64(), token["token"].to_string()));
        tokens.dedup();
    }
}

#[test]
fn responses_equal_those_of_opensearch() {
    let Some(node) = Engine::start("search-opensearch") else {
        return;
    };
    let committed = || {
        PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .join("../../../fixtures/search/opensearch.jsonl.gz")
    };
    let file = std::fs::File::open(
        std::env::var_os("HOLDFAST_SEARCH_RECORDING").map_or_else(committed, PathBuf::from),
    );
    let mut recording = String::new();
    flate2::read::GzDecoder::new(file.expect("the recording exists"))
        .read_to_string(&mut recording)
        .expect("it is gzip");

    let mut differences = Vec::new();
    for line in recording.lines() {
        let mut exchange: Value = line.parse().expect("JSON");
        let body = match &exchange["body"] {
            Value::Null => String::new(),
            lines @ Value::Array(_) => items(lines)
                .iter()
                .map(|line| format!("{line}\n"))
                .collect(),
            body => body.to_string(),
        };
        let request = format!(
            "{} {} {body:.1500}",
            text(&exchange["method"]),
            text(&exchange["path"])
        );
        let (status, mut response) = call(
            &node,
            text(&exchange["method"]),
            &format!("/elasticsearch{}", text(&exchange["path"])),
            &body,
        );
        normalize(&mut response);
        normalize(&mut exchange["response"]);
        let found = if exchange["status"] == status {
            difference(&exchange["response"], &response, "")
        } else {
            Some(format!(
                "expected status {}, got {status}: {:.300}",
                exchange["status"],
                response.to_string()
            ))
        };
        differences.extend(found.map(|found| format!("{request}\n  {found}")));
    }

    let count = recording.lines().count();
    assert!(count > 500, "the recording has only {count} requests");
    assert!(
        differences.is_empty(),
        "{} of {count} differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
}
