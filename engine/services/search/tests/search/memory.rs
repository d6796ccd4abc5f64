//! Responses count against the memory budget.

use crate::{call, elastic, items};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

#[test]
fn a_large_response_is_complete_or_rejected() {
    // One request may use 32 MiB, and a document needs three times its size. Only the overdraft holds several.
    let limits = [
        "--set=limits.memory_bytes=64MiB",
        "--set=limits.request_memory_bytes=1MiB",
    ];
    let settings = |_| limits.map(str::to_owned).to_vec();
    let Some(nodes) = Engine::cluster_with("search-memory", 1, settings) else {
        return;
    };
    let node = &nodes[0];
    let document = json!({"text": "x".repeat(1_200_000)});
    elastic(
        node,
        "PUT",
        "large",
        json!({"mappings": {"dynamic": false}}),
    );
    for id in 0..12 {
        elastic(node, "PUT", &format!("large/_doc/{id}"), &document);
    }

    let requests = |size: usize| {
        let ids: Vec<usize> = (0..size).collect();
        let top = json!({"size": 0, "aggs": {"top": {"top_hits": {"size": size}}}});
        let searches = "{}\n{\"size\":1}\n".repeat(size);
        [
            ("_search", json!({"size": size}).to_string(), "/hits/hits"),
            ("_search", top.to_string(), "/aggregations/top/hits/hits"),
            ("_mget", json!({"ids": ids}).to_string(), "/docs"),
            ("_msearch", searches, "/responses"),
        ]
    };
    for (path, body, list) in requests(6) {
        let response = elastic(node, "POST", &format!("large/{path}"), body);
        let found = items(response.pointer(list).expect("the list exists"));
        let has_source = |item: &&Value| {
            item["_source"] == document || item["hits"]["hits"][0]["_source"] == document
        };
        assert_eq!(found.iter().filter(has_source).count(), 6, "{list}");
    }
    for (path, body, list) in requests(12) {
        let (status, response) = call(node, "POST", &format!("/elasticsearch/large/{path}"), &body);
        // `_msearch` reports the error of each search separately.
        let last = response["responses"][11]["status"].as_u64();
        assert_eq!(last.unwrap_or(status.into()), 413, "{list}");
    }

    let query = |size| {
        call(
            node,
            "GET",
            &format!("/v1/search/indexes/large/query?size={size}"),
            "",
        )
    };
    assert_eq!(items(&query(6).1["hits"]).len(), 6);
    assert_eq!(query(12).0, 413);
}
