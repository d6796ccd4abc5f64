//! Tests of vectors, index management, tasks, languages, corruption and the unprefixed port.

use crate::{Random, call, elastic, items, put_all, text};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

fn ids(response: &Value) -> Vec<&str> {
    items(&response["hits"]["hits"])
        .iter()
        .map(|hit| text(&hit["_id"]))
        .collect()
}

fn status(node: &Engine, method: &str, path: &str, body: Value) -> u16 {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    call(node, method, &format!("/elasticsearch/{path}"), &body).0
}

/// Returns Elasticsearch's score of a vector.
fn score(similarity: &str, left: &[f64], other: &[f64]) -> f64 {
    let product =
        |left: &[f64], other: &[f64]| left.iter().zip(other).map(|(a, b)| a * b).sum::<f64>();
    match (similarity, product(left, other)) {
        ("cosine", dot) => (1.0 + dot / (product(left, left) * product(other, other)).sqrt()) / 2.0,
        ("l2_norm", dot) => 1.0 / (1.0 + product(left, left) + product(other, other) - 2.0 * dot),
        (_, dot) if dot < 0.0 => 1.0 / (1.0 - dot),
        (_, dot) => dot + 1.0,
    }
}

#[test]
fn nearest_neighbours_are_exact_before_and_after_a_restart() {
    let small_parts = |_| vec!["--set=search.buffer_bytes=16384".to_owned()];
    let Some(mut nodes) = Engine::cluster_with("search-vectors", 1, small_parts) else {
        return;
    };
    let node = &mut nodes[0];
    let mut random = Random::new();
    // One large coordinate makes the quantized others imprecise.
    let mut vector = || {
        Vec::from_iter((0..19).map(|dimension| {
            (random.below(2001) as f64 - 1000.0) / if dimension == 0 { 8.0 } else { 256.0 }
        }))
    };
    let vectors = Vec::from_iter((0..400).map(|_| vector()));
    let queries = Vec::from_iter((0..5).map(|_| vector()));
    let similarities = ["cosine", "l2_norm", "max_inner_product"];
    for index in similarities {
        let field = json!({"type": "dense_vector", "dims": 19, "similarity": index});
        elastic(
            node,
            "PUT",
            index,
            json!({"mappings": {"properties": {"v": field}}}),
        );
        for first in (0..400).step_by(50) {
            put_all(
                node,
                index,
                (first..first + 50)
                    .map(|id| (id, json!({"v": vectors[id as usize], "group": id % 3}))),
            );
        }
        elastic(
            node,
            "POST",
            &format!("{index}/_delete_by_query"),
            json!({"query": {"term": {"group": 0}}}),
        );
    }

    for _ in 0..2 {
        for (index, query) in similarities
            .iter()
            .flat_map(|index| queries.iter().map(move |query| (index, query)))
        {
            let knn = json!({"field": "v", "query_vector": query, "k": 7, "filter": {"range": {"group": {"lt": 2}}}});
            let response = elastic(
                node,
                "POST",
                &format!("{index}/_search"),
                json!({"knn": knn}),
            );

            let mut expected = Vec::from_iter(
                (1..400)
                    .step_by(3)
                    .map(|id| (score(index, query, &vectors[id]), id)),
            );
            expected.sort_by(|left, other| other.0.total_cmp(&left.0));
            assert_eq!(
                ids(&response),
                Vec::from_iter(expected[..7].iter().map(|(_, id)| id.to_string())),
                "{index}"
            );
            let best = response["hits"]["max_score"].as_f64().expect("a score");
            assert!((best / expected[0].0 - 1.0).abs() < 1e-5, "{index}: {best}");
        }
        node.restart();
        node.out(&["search", "list", "--timeout=60s"]);
    }
    assert_eq!(
        status(node, "PUT", "cosine/_doc/x", json!({"v": [1, 2]})),
        400
    );
    assert_eq!(
        status(node, "PUT", "cosine/_doc/x", json!({"v": vec![0; 19]})),
        400
    );
}

#[test]
fn rank_fusion_adds_reciprocal_ranks() {
    let Some(node) = Engine::start("search-fusion") else {
        return;
    };
    let field = json!({"type": "dense_vector", "dims": 1, "similarity": "l2_norm"});
    elastic(
        &node,
        "PUT",
        "t",
        json!({"mappings": {"properties": {"v": field}}}),
    );
    put_all(
        &node,
        "t",
        [
            (1, json!({"t": "sea", "v": [9]})),
            (2, json!({"t": "sea salt", "v": [0]})),
            (3, json!({"t": "salt", "v": [1]})),
        ],
    );
    let query = json!({"match": {"t": "sea"}});
    let knn = json!({"field": "v", "query_vector": [0], "k": 2});

    let ranked = json!({"query": query, "knn": knn, "rank": {"rrf": {"rank_constant": 1}}});
    let retrieved = json!({"retriever": {"rrf": {"rank_constant": 1, "retrievers": [{"standard": {"query": query}}, {"knn": knn}]}}});
    for search in [ranked, retrieved] {
        let response = elastic(&node, "POST", "t/_search", search);
        assert_eq!(ids(&response), ["2", "1", "3"]);
        let best = response["hits"]["hits"][0]["_score"]
            .as_f64()
            .expect("a score");
        assert!((best - (1.0 / 3.0 + 1.0 / 2.0)).abs() < 1e-6, "{best}");
    }
}

#[test]
fn templates_aliases_and_blocks_survive_a_restart() {
    let Some(mut node) = Engine::start("search-management") else {
        return;
    };
    let mappings = json!({"properties": {"tenant": {"type": "keyword"}, "from": {"type": "ip"}}});
    elastic(
        &node,
        "PUT",
        "_component_template/fields",
        json!({"template": {"mappings": mappings}}),
    );
    let aliases = json!({"acme": {"filter": {"term": {"tenant": "acme"}}}});
    let template = json!({"index_patterns": ["logs-*"], "composed_of": ["fields"], "template": {"aliases": aliases}});
    elastic(&node, "PUT", "_index_template/logs", template);
    elastic(
        &node,
        "PUT",
        "logs-000001",
        json!({"aliases": {"logs": {"is_write_index": true}}}),
    );
    put_all(
        &node,
        "logs",
        [
            (1, json!({"tenant": "acme"})),
            (2, json!({"tenant": "other"})),
        ],
    );
    elastic(
        &node,
        "DELETE",
        "logs/_doc/2?version=9&version_type=external",
        "",
    );
    elastic(&node, "PUT", "closed", "");
    elastic(&node, "POST", "closed/_close", "");
    elastic(
        &node,
        "PUT",
        "blocked",
        json!({"settings": {"index.blocks.write": true}}),
    );
    // Dropping an index saves the state, so that the restart reads it from files.
    elastic(&node, "PUT", "other", "");
    elastic(&node, "DELETE", "other", "");
    node.restart();
    node.out(&["search", "list", "--timeout=60s"]);

    assert_eq!(
        status(
            &node,
            "PUT",
            "logs/_doc/2?version=8&version_type=external",
            json!({})
        ),
        409
    );
    assert_eq!(status(&node, "GET", "closed/_search", Value::Null), 400);
    assert_eq!(status(&node, "PUT", "blocked/_doc/1", json!({})), 403);
    let rollover = |documents| {
        elastic(
            &node,
            "POST",
            "logs/_rollover",
            json!({"conditions": {"max_docs": documents}}),
        )
    };
    assert_eq!(rollover(2)["rolled_over"], false);
    assert_eq!(rollover(1)["new_index"], "logs-000002");
    put_all(
        &node,
        "logs",
        [
            (3, json!({"tenant": "acme", "from": "10.0.0.1"})),
            (4, json!({"tenant": "other"})),
        ],
    );
    assert_eq!(ids(&elastic(&node, "GET", "acme/_search", "")), ["1", "3"]);
    assert_eq!(
        ids(&elastic(
            &node,
            "POST",
            "logs-000002/_search",
            json!({"query": {"term": {"from": "10.0.0.0/8"}}})
        )),
        ["3"]
    );

    let deletion = elastic(
        &node,
        "POST",
        "acme/_delete_by_query?wait_for_completion=false",
        json!({"query": {"match_all": {}}}),
    );
    let task = elastic(
        &node,
        "GET",
        &format!(
            "_tasks/{}?wait_for_completion=true",
            text(&deletion["task"])
        ),
        "",
    );
    assert_eq!(
        (&task["completed"], &task["response"]["deleted"]),
        (&json!(true), &json!(2))
    );
    assert_eq!(ids(&elastic(&node, "GET", "logs/_search", "")), ["4"]);
}

#[test]
fn the_second_port_serves_only_the_elasticsearch_api() {
    let port = holdfast_fixtures::free_ports(1)[0];
    let listen = |_| vec![format!("--set=elasticsearch.listen=127.0.0.1:{port}")];
    let Some(mut nodes) = Engine::cluster_with("search-listener", 1, listen) else {
        return;
    };
    put_all(&nodes[0], "t", [(1, json!({}))]);

    nodes[0].port = port;
    assert_eq!(ids(&call(&nodes[0], "GET", "/t/_search", "").1), ["1"]);
    assert_ne!(call(&nodes[0], "GET", "/v1/search/indexes", "").0, 200);
}

#[test]
fn a_corrupt_file_affects_only_its_index() {
    let Some(mut node) = Engine::start("search-corrupt") else {
        return;
    };
    for (index, count) in [("bad", 2000), ("good", 3)] {
        put_all(
            &node,
            index,
            (0..count).map(|id| (id, json!({"word": format!("{index}{id}")}))),
        );
    }
    elastic(&node, "PUT", "other", "");
    elastic(&node, "DELETE", "other", "");
    let files = files_under(&node.data_dir().join("groups/search"));
    let segments = files.iter().filter(|path| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("segment-"))
    });
    let largest = segments
        .max_by_key(|path| path.metadata().map_or(0, |metadata| metadata.len()))
        .expect("the parts are saved");
    // This write is only in the log when the node starts again.
    put_all(&node, "bad", [(7, json!({"word": "late"}))]);
    node.kill();
    let intact = std::fs::read(largest).expect("it exists");
    std::fs::write(largest, &intact[..intact.len() / 2]).expect("it is writable");
    node.restart();
    node.out(&["search", "query", "good", "*", "--timeout=60s"]);

    put_all(&node, "good", [(3, json!({}))]);
    assert_eq!(elastic(&node, "GET", "good/_count", "")["count"], 4);
    let (code, error) = call(&node, "GET", "/elasticsearch/bad/_count", "");
    assert!(
        code >= 500 && error.to_string().contains("segment-"),
        "{error}"
    );
    assert!(status(&node, "PUT", "bad/_doc/rejected", json!({})) >= 500);
    elastic(&node, "PUT", "other", "");
    elastic(&node, "DELETE", "other", "");

    node.kill();
    std::fs::write(largest, intact).expect("it is writable");
    node.restart();
    node.out(&["search", "list", "--timeout=60s"]);
    assert_eq!(elastic(&node, "GET", "bad/_count", "")["count"], 2000);
    assert_eq!(elastic(&node, "GET", "bad/_source/7", "")["word"], "late");
}

fn files_under(path: &std::path::Path) -> Vec<std::path::PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries
            .flatten()
            .flat_map(|entry| files_under(&entry.path()))
            .collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// An analyzer, a query, and a text that it must match.
const LANGUAGES: [(&str, &str, &str); 7] = [
    ("french", "eleve", "L'élève"),
    ("spanish", "camion", "El camión"),
    ("portuguese", "cafe", "O café"),
    ("german", "muller", "Herr Müller"),
    ("cjk", "東京", "東京都に住む"),
    ("thai", "ภาษา", "ภาษาไทย"),
    ("standard", "🍕", "pizza 🍕 tonight"),
];

#[test]
fn language_analyzers_match_typical_user_queries() {
    let Some(node) = Engine::start("search-languages") else {
        return;
    };
    for (analyzer, query, document) in LANGUAGES {
        elastic(
            &node,
            "PUT",
            analyzer,
            json!({"mappings": {"properties": {"t": {"type": "text", "analyzer": analyzer}}}}),
        );
        put_all(
            &node,
            analyzer,
            [
                (1, json!({"t": document})),
                (2, json!({"t": "京都 東 ไทย 🍔"})),
            ],
        );
        let response = elastic(
            &node,
            "POST",
            &format!("{analyzer}/_search"),
            json!({"query": {"match": {"t": query}}}),
        );
        assert_eq!(ids(&response), ["1"], "{analyzer}");
    }
}
