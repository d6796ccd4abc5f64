//! The requests of dashboards and log shippers. The expected results are OpenSearch's.

use crate::{call, elastic, items, put_all};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

/// Each line has the value of a metric or the keys of the buckets, and then the aggregation.
const AGGREGATIONS: &str = r#"
3.5 {"sum": {"field": "b", "script": "_value / 2"}}
24.0 {"sum": {"field": "b", "missing": "10", "script": {"inline": "_value * 2"}}}
7.0 {"sum": {"script": "doc['b']"}}
3 {"value_count": {"script": "doc['h'].value"}}
2 {"cardinality": {"script": "doc['h'].value"}}
[0.5,1.0,2.0] {"terms": {"field": "b", "script": "_value / 2"}}
["b!","a!"] {"terms": {"field": "h", "script": "_value + '!'"}}
["1","2","4"] {"terms": {"script": "doc['b']"}}
[1,2,4] {"terms": {"script": "doc['b']", "value_type": "long"}}
[0.0,2.0] {"histogram": {"script": "doc['b'].size()", "interval": 2}}
["b","a"] {"terms": {"field": "h", "order": {"p[95.0]": "asc"}}, "aggs": {"p": {"percentiles": {"field": "b", "percents": ["95"]}}}}
["b"] {"terms": {"field": "h", "shard_min_doc_count": 2}}
"#;

fn pluck(list: &Value, member: &str) -> Value {
    items(list)
        .iter()
        .map(|item| item[member].clone())
        .collect()
}

#[test]
fn aggregations_take_scripts_and_sort_objects_keep_their_order() {
    let Some(node) = Engine::start("search-dashboards") else {
        return;
    };
    elastic(
        &node,
        "PUT",
        "t",
        json!({"mappings": {"properties": {"h": {"type": "keyword"}}}}),
    );
    put_all(
        &node,
        "t",
        (1..).zip([
            json!({"b": [1, 4], "h": "a"}),
            json!({"b": 2, "h": "b"}),
            json!({"h": "b"}),
        ]),
    );

    for line in AGGREGATIONS.trim().lines() {
        let (expected, aggregation) = line.split_once(' ').expect("two parts");
        let response = elastic(
            &node,
            "POST",
            "t/_search",
            format!(r#"{{"aggs": {{"a": {aggregation}}}}}"#),
        );
        let result = &response["aggregations"]["a"];
        let actual = result
            .get("buckets")
            .map_or(result["value"].clone(), |buckets| pluck(buckets, "key"));
        assert_eq!(actual.to_string(), expected, "{line}");
    }

    let searches = r#"{"index": "t"}
{"sort": {"h": {"order": "asc"}, "_doc": {"order": "desc"}}}
"#;
    let response = elastic(&node, "POST", "_msearch?ignore_throttled=false", searches);
    assert_eq!(
        pluck(&response["responses"][0]["hits"]["hits"], "_id"),
        json!(["1", "3", "2"])
    );
}

#[test]
fn dates_may_omit_optional_sections() {
    let Some(node) = Engine::start("search-optional-dates") else {
        return;
    };
    let field = json!({"type": "date", "format": "yyyy-MM-dd[ HH:mm[:ss]][.SSS][XXX]"});
    elastic(
        &node,
        "PUT",
        "t",
        json!({"mappings": {"properties": {"f": field}}}),
    );
    let dates = [
        "2025-01-01",
        "2025-01-01 10:00+01:00",
        "2025-01-01 10:00:05.120Z",
    ];
    put_all(&node, "t", (1..).zip(dates.map(|date| json!({"f": date}))));
    assert_eq!(
        call(
            &node,
            "POST",
            "/elasticsearch/t/_doc",
            r#"{"f": "2025-01-01 10"}"#
        )
        .0,
        400
    );

    let response = elastic(&node, "GET", "t/_search?docvalue_fields=f", "");
    let printed = [
        "2025-01-01 00:00:00.000Z",
        "2025-01-01 09:00:00.000Z",
        "2025-01-01 10:00:05.120Z",
    ];
    assert_eq!(
        pluck(&response["hits"]["hits"], "fields"),
        json!(printed.map(|date| json!({"f": [date]})))
    );
}

/// Each line has the method, the path and the body of a request that would break the data stream `logs-a`.
const REJECTED: &str = r#"
POST logs-a/_doc {"text": "no timestamp"}
POST logs-a/_doc {"@timestamp": ["2025-01-01", "2025-01-02"]}
PUT logs-a/_doc/1 {"@timestamp": "2025-01-01"}
POST logs-a/_update/1 {"doc": {"n": 1}}
DELETE logs-a/_doc/1 {}
DELETE logs-a {}
DELETE .ds-logs-a-000002 {}
POST _aliases {"actions": [{"remove_index": {"index": ".ds-logs-a-000002"}}]}
PUT other/_alias/logs-a {}
DELETE _index_template/logs {}
PUT logs-b {}
PUT _data_stream/logs-a {}
PUT _data_stream/unmatched {}
"#;

#[test]
fn data_stream_is_append_only_and_survives_a_restart() {
    let Some(mut node) = Engine::start("search-data-streams") else {
        return;
    };
    elastic(
        &node,
        "PUT",
        "_index_template/logs",
        json!({"index_patterns": ["logs-*"], "data_stream": {}}),
    );
    let event = json!({"@timestamp": "2025-01-01"});
    assert_eq!(
        elastic(&node, "PUT", "logs-a/_create/1", &event)["_index"],
        ".ds-logs-a-000001"
    );
    assert_eq!(
        elastic(&node, "POST", "logs-a/_rollover", "")["new_index"],
        ".ds-logs-a-000002"
    );
    elastic(&node, "PUT", "other", "");
    elastic(&node, "DELETE", "_all/_alias/*", "");

    // Deleting a stream saves the store, so the next start reads it from files.
    elastic(&node, "PUT", "_data_stream/logs-spare", "");
    elastic(&node, "DELETE", "_data_stream/logs-spare", "");
    node.restart();
    node.out(&["search", "list"]);

    assert_eq!(
        elastic(&node, "POST", "logs-a/_doc", &event)["_index"],
        ".ds-logs-a-000002"
    );
    for line in REJECTED.trim().lines() {
        let [method, path, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line} has too few parts");
        };
        let (status, response) = call(&node, method, &format!("/elasticsearch/{path}"), body);
        assert_eq!(status, 400, "{line}: {response}");
    }
    assert_eq!(elastic(&node, "GET", "logs-*/_count", "")["count"], 2);
    assert_eq!(elastic(&node, "GET", "*,-logs-a/_count", "")["count"], 0);
    assert_eq!(elastic(&node, "GET", "_alias/*", ""), json!({}));
    let streams = elastic(&node, "GET", "_data_stream", "");
    assert_eq!(pluck(&streams["data_streams"], "generation"), json!([2]));

    let all = json!({"query": {"match_all": {}}});
    assert_eq!(
        elastic(&node, "POST", "logs-a/_delete_by_query", all)["deleted"],
        2
    );
    elastic(&node, "DELETE", ".ds-logs-a-000001", "");
    elastic(&node, "DELETE", "_data_stream/logs-*", "");
    assert_eq!(
        elastic(&node, "GET", "_alias", ""),
        json!({"other": {"aliases": {}}})
    );
}
