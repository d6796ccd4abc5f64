//! Every option has its effect, or is rejected by name before anything changes. The expected results are OpenSearch's.

use crate::{call, elastic, items, put_all, text};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

/// Creates an index whose documents have the ids 1, 2, ...
fn create(node: &Engine, index: &str, definition: Value, documents: Value) {
    elastic(node, "PUT", index, definition);
    put_all(node, index, (1..).zip(items(&documents).iter().cloned()));
}

/// Creates an index with the one field `f`.
fn create_field(node: &Engine, index: &str, mapping: Value, values: Value) {
    let documents = items(&values).iter().map(|value| json!({"f": value}));
    create(
        node,
        index,
        json!({"mappings": {"properties": {"f": mapping}}}),
        documents.collect(),
    );
}

/// The ids of the hits, best first.
fn ids(node: &Engine, index: &str, query: &str) -> String {
    let response = elastic(
        node,
        "POST",
        &format!("{index}/_search"),
        format!(r#"{{"query": {query}}}"#),
    );
    items(&response["hits"]["hits"])
        .iter()
        .map(|hit| text(&hit["_id"]))
        .collect()
}

/// Each line has the expected ids in brackets, the index and the query.
fn check_hits(node: &Engine, table: &str) {
    for line in table.trim().lines() {
        let [expected, index, query] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line} has too few parts");
        };
        assert_eq!(format!("[{}]", ids(node, index, query)), expected, "{line}");
    }
}

/// Each line has the name that the error must mention, the method, the path and the body.
const REJECTED: &str = r#"
sort POST t/_delete_by_query?sort=f:asc&max_docs=1 {"query": {"match_all": {}}}
from POST t/_delete_by_query?from=2 {"query": {"match_all": {}}}
min_score POST t/_delete_by_query?min_score=9 {"query": {"match_all": {}}}
max_docs POST t/_delete_by_query?max_docs=3 {"query": {"match_all": {}}, "max_docs": 1}
q POST t/_delete_by_query?q=* {"query": {"term": {"f": 1}}}
df POST t/_delete_by_query?df=g {"query": {"query_string": {"query": "1"}}}
expand_wildcards POST t*/_delete_by_query?expand_wildcards=closed {"query": {"match_all": {}}}
ignore_unavailable POST t/_delete_by_query?ignore_unavailable=no {"query": {"match_all": {}}}
_routing POST t/_delete_by_query {"query": {"bool": {"must_not": {"term": {"_routing": "a"}}}}}
_version POST t/_delete_by_query {"query": {"bool": {"must_not": {"range": {"_version": {"gt": 0}}}}}}
filter POST t/_delete_by_query {"query": {"bool": {"filter": {"term": {"f": 1}}, "filter": []}}}
gte POST t/_delete_by_query {"query": {"range": {"f": {"gt": 0, "gte": 3}}}}
sort POST t/_update_by_query?sort=f {}
q POST _reindex?q=f:1 {"source": {"index": "t"}, "dest": {"index": "u"}}
body DELETE t {"query": {"term": {"f": 1}}}
q DELETE t?q=f:1 {}
body DELETE t/_doc/1 {"if_seq_no": 7}
if_primary_term DELETE t/_doc/1?if_primary_term=1 {}
op_type PUT t/_doc/1?op_type=craete {"f": 0}
size PUT t/_doc/9?size=1 {"f": 0}
doc_as_upsert POST t/_update/9 {"doc": {"f": 0}, "doc_as_upsert": "untrue"}
if_seq_no POST t/_bulk?if_seq_no=7 {"delete": {"_id": "1"}}
index PUT t/_alias/a {"index": "u"}
mappings PUT t/_mapping {"mappings": {}, "settings": {"history": "1d"}}
format PUT t/_mapping {"properties": {"d": {"type": "date", "format": "MM/dd/yyyy"}}}
ignore_malformed PUT t/_settings {"index.mapping.ignore_malformed": true}
source PUT u {"settings": {"index.mapping.source.mode": "synthetic"}}
copy_to PUT u {"mappings": {"properties": {"f": {"type": "text", "fields": {"g": {"type": "text", "copy_to": "h"}}}}}}
index.sort PUT u {"settings": {"sort.field": "f"}}
default_pipeline PUT u {"settings": {"search.default_pipeline": "p"}}
type PUT u {"settings": {"similarity.default.type": "boolean"}}
similarity PUT t/_settings {"similarity.default": {"type": "BM25", "b": 0}}
ignore_above PUT u {"mappings": {"properties": {"f": {"type": "text", "ignore_above": 5}}}}
index_options PUT u {"mappings": {"properties": {"f": {"type": "text", "index_options": "none"}}}}
{name} PUT u {"mappings": {"dynamic_templates": [{"a": {"mapping": {"copy_to": "{name}_copy"}}}]}}
max_ngram_diff PUT u {"settings": {"max_ngram_diff": 2, "analysis": {"filter": {"g": {"type": "ngram", "max_gram": 4}}, "analyzer": {"g": {"tokenizer": "standard", "filter": "g"}}}}}
total_fields PUT u {"settings": {"mapping.total_fields.limit": 1}, "mappings": {"properties": {"a.b": {"type": "long"}}}}
fvh POST t/_search {"highlight": {"type": "fvh", "fields": {"f": {}}}}
size GET t/_count?size=1 {}
aggregations POST t/_search {"aggs": {}, "aggregations": {"a": {"max": {"field": "f"}}}}
_seq_no POST t/_search {"aggs": {"a": {"max": {"field": "_seq_no"}}}}
fuzziness POST t/_search {"query": {"term": {"g": {"value": "x", "fuzziness": 1}}}}
rewrite POST t/_search {"query": {"prefix": {"g": {"value": "x", "rewrite": "top_terms_1"}}}}
moving_fn POST t/_search {"aggs": {"a": {"terms": {"field": "none"}, "aggs": {"b": {"moving_fn": {}}}}}}
pit POST t/_search {"pit": {"id": "1"}}
size POST _search/scroll {"scroll_id": "1", "size": 1}
body POST t/_pit?keep_alive=1m {"index_filter": {"match_none": {}}}
filter POST _analyze {"analyzer": "standard", "filter": ["stop"], "text": "a"}
"#;

#[test]
fn unsupported_options_are_rejected_without_side_effects() {
    let Some(node) = Engine::start("search-rejected") else {
        return;
    };
    let definition =
        json!({"mappings": {"properties": {"d": {"type": "date", "format": "dd/MM/yyyy"}}}});
    create(
        &node,
        "t",
        definition,
        json!([{"f": 1}, {"f": 2}, {"f": 3}]),
    );
    let state = || {
        let hits = elastic(&node, "GET", "_search?seq_no_primary_term", "")["hits"].take();
        (hits, elastic(&node, "GET", "_all", ""))
    };
    let before = state();

    for line in REJECTED.trim().lines() {
        let [name, method, path, body] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line} has too few parts");
        };
        let (status, response) = call(&node, method, &format!("/elasticsearch/{path}"), body);
        assert!(
            status == 400 && text(&response["error"]["reason"]).contains(name),
            "{line}: {response}"
        );
    }
    let stale = "/elasticsearch/t/_doc/1?if_seq_no=0&if_primary_term=2";
    assert_eq!(call(&node, "DELETE", stale, "").0, 409);
    assert_eq!(state(), before);

    let path =
        "t/_delete_by_query?size=1&refresh=true&slices=auto&timeout=1m&expand_wildcards=open";
    assert_eq!(
        elastic(&node, "POST", path, json!({"query": {"match_all": {}}}))["deleted"],
        1
    );
}

const QUERIES: &str = r#"
[] t {"bool": {"must": {"match": {"f": "wind"}}, "should": [], "minimum_should_match": 1}}
[2] t {"bool": {"must": {"match": {"f": "wind"}}, "should": [], "minimum_should_match": "100%"}}
[] t {"bool": {"must_not": {"match": {"f": "wind"}}, "adjust_pure_negative": false}}
[1] t {"query_string": {"query": "f:wi-f*", "analyze_wildcard": true}}
[3] t {"simple_query_string": {"query": "running*", "analyze_wildcard": true}}
[] t {"simple_query_string": {"query": "running*"}}
[12] t {"match": {"f": {"query": "wind routr", "fuzziness": 1, "fuzzy_rewrite": "constant_score"}}}
[3] t {"query_string": {"query": "run shoe", "fields": ["f^2"], "default_operator": "and", "minimum_should_match": 1}}
[123] t {"term": {"_index": "live"}}
[123] t {"prefix": {"_index": "li"}}
[123] t {"query_string": {"query": "_index:t"}}
[] t {"bool": {"must_not": {"match": {"_index": "live"}}}}
[23] t {"range": {"_seq_no": {"gt": 0}}}
[13] t {"terms": {"_seq_no": [0, 2, -1]}}
"#;

#[test]
fn query_options_and_metadata_fields_have_their_effect() {
    let Some(node) = Engine::start("search-query-options") else {
        return;
    };
    let definition =
        json!({"mappings": {"properties": {"f": {"type": "text", "analyzer": "english"}}}});
    create(
        &node,
        "t",
        definition,
        json!([{"f": "wi-fi router"}, {"f": "wind"}, {"f": "running shoes"}]),
    );
    assert_eq!(ids(&node, "t", r#"{"term": {"_index": "live"}}"#), "");
    elastic(&node, "PUT", "t/_alias/live", "");

    check_hits(&node, QUERIES);

    assert_eq!(elastic(&node, "GET", "_alias/*,-li*", ""), json!({}));

    let search = json!({"aggs": {"a": {"avg": {"field": "none", "missing": 2}}}});
    assert_eq!(
        elastic(&node, "POST", "t/_search", search)["aggregations"]["a"]["value"],
        2.0
    );
    let searches = "{\"index\": \"t,none\", \"ignore_unavailable\": true}\n{}\n";
    assert_eq!(
        elastic(&node, "POST", "_msearch", searches)["responses"][0]["status"],
        200
    );
    elastic(
        &node,
        "POST",
        "t,none/_search?scroll=1m&ignore_unavailable",
        "",
    );
}

const INDEXED: &str = r#"
[21] typed {"multi_match": {"query": "green tea p", "type": "bool_prefix", "fields": ["f", "f._2gram", "f._3gram"]}}
[2] typed {"match": {"f._2gram": "green tea"}}
[21] docs {"match": {"f": "cat"}}
[21] norms {"match": {"f": "cat"}}
[1] scaled {"term": {"f": 19.99}}
[1] scaled {"term": {"f": 19.991}}
[12] lenient {"match_all": {}}
[2] routed {"term": {"_routing": "acme"}}
[1] routed {"bool": {"must_not": {"exists": {"field": "_routing"}}}}
[] routed {"query_string": {"query": "acme"}}
"#;

fn create_with_mapping_options(node: &Engine) {
    create_field(
        node,
        "typed",
        json!({"type": "search_as_you_type"}),
        json!(["tea green pot", "green tea pot with a lid"]),
    );
    create_field(
        node,
        "docs",
        json!({"type": "text", "index_options": "docs"}),
        json!(["cat cat cat cat dog owl", "cat x"]),
    );
    create_field(
        node,
        "norms",
        json!({"type": "text", "norms": false}),
        json!(["cat", "cat cat a b c d e f g h i j k"]),
    );
    create_field(
        node,
        "scaled",
        json!({"type": "scaled_float", "scaling_factor": 100}),
        json!([19.989, 5]),
    );
    let completion = json!({"type": "completion", "fields": {"g": {"type": "completion"}}});
    create_field(
        node,
        "completed",
        completion,
        json!([{"input": "lamp", "weight": 2}]),
    );
    let lenient = json!({"settings": {"index.mapping.ignore_malformed": true}});
    create(node, "lenient", lenient, json!([{"f": 1}, {"f": "n/a"}]));
}

#[test]
fn mapping_and_write_options_have_their_effect_also_after_a_restart() {
    let Some(mut node) = Engine::start("search-mapping-options") else {
        return;
    };
    create_with_mapping_options(&node);

    create(&node, "routed", json!({}), json!([{"f": 1}]));
    elastic(&node, "PUT", "routed/_doc/2?routing=acme", json!({"f": 1}));
    elastic(
        &node,
        "POST",
        "routed/_bulk?routing=other",
        "{\"index\": {\"_id\": 3}}\n{}\n",
    );
    let update = json!({"doc": {"f": 1}, "detect_noop": false});
    assert_eq!(
        elastic(&node, "POST", "routed/_update/2", update)["result"],
        "updated"
    );
    elastic(&node, "POST", "routed/_update_by_query", "");

    for _ in 0..2 {
        check_hits(&node, INDEXED);
        let suggest = json!({"suggest": {"s": {"prefix": "la", "completion": {"field": "f.g"}}}});
        assert_eq!(
            elastic(&node, "POST", "completed/_search", suggest)["suggest"]["s"][0]["options"][0]["text"],
            "lamp"
        );
        assert_eq!(
            call(
                &node,
                "GET",
                "/elasticsearch/docs/_search?q=f:%22cat%20x%22",
                ""
            )
            .0,
            400
        );

        // Dropping an index saves all, so the next start reads the definitions from files.
        elastic(&node, "PUT", "spare", "");
        elastic(&node, "DELETE", "spare", "");
        node.restart();
        node.out(&["search", "list"]);
    }
}

/// Each line has a limit, a document that reaches its value of 2, and one that exceeds it.
const LIMITS: &str = r#"
total_fields {"a":1} {"b":1}
depth {"a":{"b":1}} {"a":{"c":{"d":1}}}
field_name_length {"ab":1} {"abc":1}
nested_objects {"n":[{},{}]} {"n":[{},{},{}]}
"#;

#[test]
fn the_limits_of_an_index_reject_documents_until_they_are_raised() {
    let Some(node) = Engine::start("search-limits") else {
        return;
    };
    for line in LIMITS.trim().lines() {
        let [name, within, beyond] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line} has too few parts");
        };
        let setting = format!("index.mapping.{name}.limit");
        let mappings = json!({"properties": {"n": {"type": "nested"}}});
        elastic(
            &node,
            "PUT",
            name,
            json!({"settings": {&setting: 2}, "mappings": mappings}),
        );
        elastic(&node, "POST", &format!("{name}/_doc"), within);
        let (status, response) = call(
            &node,
            "POST",
            &format!("/elasticsearch/{name}/_doc"),
            beyond,
        );
        assert!(
            status == 400 && text(&response["error"]["reason"]).contains(&setting),
            "{line}: {response}"
        );

        elastic(
            &node,
            "PUT",
            &format!("{name}/_settings"),
            json!({setting: 3}),
        );
        elastic(&node, "POST", &format!("{name}/_doc"), beyond);
    }
}

const SEARCHED: &str = r#"
[12] t {"match": {"f": "tea"}}
[21] t {"match": {"own": "tea"}}
[2] t {"match": {"f": "how"}}
[] t {"query_string": {"query": "secret"}}
[] t {"simple_query_string": {"query": "7"}}
[] t {"exists": {"field": "hidden"}}
[1] t {"multi_match": {"query": "listed"}}
"#;

#[test]
fn the_default_similarity_and_unindexed_fields_have_their_effect() {
    let Some(node) = Engine::start("search-unindexed") else {
        return;
    };
    let properties = json!({
        "f": {"type": "text", "analyzer": "english", "copy_to": "own"},
        "own": {"type": "text", "similarity": "BM25"},
        "column": {"type": "keyword", "index": false},
        "hidden": {"type": "keyword", "index": false, "doc_values": false},
        "n": {"type": "long", "index": false, "doc_values": false},
    });
    let settings = json!({"similarity.default": {"type": "BM25", "b": 0}});
    let first = json!({"f": "tea tea one two three four five six seven eight nine ten", "column": "listed", "hidden": "secret", "n": 7});
    create(
        &node,
        "t",
        json!({"settings": settings, "mappings": {"properties": properties}}),
        json!([first, {"f": "how tea"}]),
    );

    check_hits(&node, SEARCHED);
    assert_eq!(
        elastic(&node, "GET", "t/_search?q=column:listed", "")["hits"]["max_score"],
        1.0
    );
    for query in [
        json!({"term": {"hidden": "secret"}}),
        json!({"range": {"n": {"gt": 0}}}),
    ] {
        let search = json!({"query": query}).to_string();
        assert_eq!(
            call(&node, "POST", "/elasticsearch/t/_search", &search).0,
            400,
            "{query}"
        );
    }
}
