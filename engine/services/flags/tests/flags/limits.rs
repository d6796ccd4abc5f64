//! The limits on versions, drafts and sets.

use holdfast_cluster::Catalog;
use holdfast_flags_service::api::MANIFEST;
use holdfast_runtime::{ServiceList, catalog};
use holdfast_test_node::{Response, TestNode};
use serde_json::json;

/// The number that the manual states for each.
const LIMIT: u64 = 100;

static CATALOG: Catalog = catalog![MANIFEST];

fn start() -> TestNode {
    TestNode::with_services(|_| ServiceList::new(&CATALOG))
}

/// Returns a request body with a file that is different for each number.
fn change(set: &str, number: u64) -> String {
    let file = json!({"flags": {"a": {"variants": {"n": number}, "defaultVariant": "n"}}});
    json!({"set": set, "definition": file.to_string()}).to_string()
}

fn apply(node: &TestNode, set: &str, number: u64) -> Response {
    let headers = ["Content-Type: application/json"];
    let body = change(set, number);
    node.request("PUT", "/v1/flags/definition", &headers, body.as_bytes())
}

#[test]
fn each_set_retains_its_last_100_versions() {
    let node = start();
    let longest_name = "h".repeat(64);
    apply(&node, "other", 1).expect_json();
    for number in 1..=LIMIT + 2 {
        apply(&node, &longest_name, number).expect_json();
    }

    let show =
        |set, version| node.get(&format!("/v1/flags/definition?set={set}&version={version}"));
    show(&*longest_name, 2).expect_problem(404, "not-found");
    show(&*longest_name, 3).expect_json();
    show("other", 1).expect_json();
    let rollback = json!({"set": longest_name, "version": 2}).to_string();
    let rolled_back = node.post("/v1/flags/history", &rollback);
    rolled_back.expect_problem(404, "not-found");

    let history = node.get(&format!(
        "/v1/flags/history?set={longest_name}&limit={LIMIT}"
    ));
    let history = history.expect_json();
    let versions = history["versions"].as_array().expect("a list").iter();
    let numbers = versions.filter_map(|version| version["version"].as_u64());
    assert!(numbers.eq((3..=LIMIT + 2).rev()), "{history}");
}

#[test]
fn all_sets_together_have_at_most_100_drafts() {
    let node = start();
    let propose = |set| node.post("/v1/flags/drafts", &change(set, 1));
    for set in ["a", "b"].into_iter().cycle().take(LIMIT as usize) {
        propose(set).expect_json();
    }
    propose("a").expect_problem(409, "quota-reached");
}

#[test]
fn at_100_sets_only_the_existing_ones_can_be_changed() {
    let node = start();
    for number in 0..LIMIT {
        apply(&node, &format!("set-{number}"), 1).expect_json();
    }
    apply(&node, "one-more", 1).expect_problem(409, "quota-reached");
    assert_eq!(apply(&node, "set-0", 2).expect_json()["version"], 2);
}
