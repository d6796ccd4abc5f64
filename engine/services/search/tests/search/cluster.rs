//! Search on three nodes that are killed and emptied.

use crate::{elastic, items, put_all};
use holdfast_fixtures::Engine;
use serde_json::json;

#[test]
fn all_nodes_give_the_same_pages_after_crashes_and_a_lost_disk() {
    let settings = |node| {
        [
            "raft.snapshot_entries=16".to_owned(),
            "raft.keep_entries=4".to_owned(),
            format!("search.buffer_bytes={}", 4096 << (4 * node)),
        ]
    };
    let Some(mut nodes) = Engine::cluster_with("search-cluster", 3, |node| {
        settings(node)
            .map(|setting| format!("--set={setting}"))
            .into()
    }) else {
        return;
    };
    assert_eq!(nodes[0].out(&["search", "list"]), "");
    assert!(
        !nodes[0].data_dir().join("groups/search").exists(),
        "a read has founded the group"
    );
    nodes[1].out(&["search", "create", "notes"]);
    for round in 0..40 {
        let note = |id: u64| {
            (
                id % 300,
                json!({"text": format!("sea {}", "salt ".repeat(id as usize % 7))}),
            )
        };
        put_all(
            &nodes[round as usize % 3],
            "notes",
            (round * 20..round * 20 + 20).map(note),
        );
    }
    let first = elastic(&nodes[0], "POST", "notes/_search?scroll=10m&size=200", "");
    let query = [
        "search",
        "query",
        "notes",
        "sea salt",
        "--size=300",
        "--json",
        "--timeout=60s",
    ];
    let before = nodes[0].out(&query);
    nodes.iter_mut().for_each(Engine::restart);
    nodes
        .iter()
        .for_each(|node| assert_eq!(node.out(&query), before));
    nodes[2].restart_empty();
    assert_eq!(nodes[2].out(&query), before);
    nodes[1].out(&["search", "delete", "notes", "199"]);
    let rest = elastic(
        &nodes[2],
        "POST",
        "_search/scroll",
        json!({"scroll_id": first["_scroll_id"]}),
    );
    assert_eq!(
        (
            items(&rest["hits"]["hits"]).len(),
            &rest["hits"]["hits"][99]["_id"]
        ),
        (100, &json!("199"))
    );
}

#[test]
fn cluster_recover_reports_the_last_entry_of_the_search_log() {
    let Some(mut node) = Engine::start("search-recover") else {
        return;
    };
    (0..30).for_each(|id| put_all(&node, "notes", [(id, json!({}))]));
    node.kill();
    let mut recover = std::process::Command::new(
        std::env::var_os(holdfast_fixtures::ENGINE).expect("it has run"),
    );
    let output = recover
        .args(["cluster", "recover", "--data"])
        .arg(node.data_dir())
        .output()
        .expect("it runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let entry = stderr
        .split_once("`search`")
        .and_then(|(_, rest)| rest.split(' ').find_map(|word| word.parse::<u64>().ok()));
    assert!(entry >= Some(30), "{stderr}");
}
