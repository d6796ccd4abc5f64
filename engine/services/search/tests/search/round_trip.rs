//! Documents with odd Unicode, written through each write path and read through every read path.

use crate::{Random, call, elastic, items, text};
use holdfast_api::percent_encode;
use holdfast_fixtures::Engine;
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs};

/// Characters that change their length in lower case, combine, end a line, or mean something in JSON, HTML or a query.
const FRAGMENTS: [&str; 28] = [
    "a",
    "Word",
    " ",
    ". ",
    "İ",
    "ẞ",
    "ǅ",
    "ﬃ",
    "e\u{301}",
    "\u{301}",
    "😀",
    "👩‍👩‍👧",
    "🇩🇪",
    "日本",
    "עב",
    "\u{202e}",
    "\u{feff}",
    "\u{2028}",
    "\u{10ffff}",
    "\0",
    "\r\n",
    "\"",
    "\\",
    "/",
    "%",
    "<b>",
    "&eacute;",
    "*",
];
const WRITE_PATHS: usize = 7;

/// By id.
type Documents = BTreeMap<String, Value>;

fn document(random: &mut Random) -> Value {
    let body = format!(
        "{} needle {}",
        random.text(&FRAGMENTS, 12),
        random.text(&FRAGMENTS, 12)
    );
    let name = format!(
        "x{}",
        random.text(&["İ", "😀", " y", "\"", "\\", "\u{2028}"], 2)
    );
    json!({
        "text": body,
        "key": random.text(&FRAGMENTS, 2),
        "number": random.pick(&[0, -1, i64::MAX, i64::MIN]),
        "extra": {name: [random.text(&FRAGMENTS, 3), null]},
    })
}

/// Writes all characters beyond ASCII as escapes, as Python's clients do.
fn escaped(json: &str) -> String {
    let escape = |unit| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    json.encode_utf16().map(escape).collect()
}

fn path_segment(id: &str) -> String {
    percent_encode(id.as_bytes()).replace('/', "%2F")
}

fn write(node: &Engine, path: usize, id: &str, source: &str) {
    let in_url = path_segment(id);
    let action = json!({"index": {"_id": id}});
    match path {
        0 => drop(elastic(
            node,
            "PUT",
            &format!("odd/_doc/{in_url}?routing={in_url}"),
            source,
        )),
        1 => drop(elastic(
            node,
            "PUT",
            &format!("odd/_create/{in_url}"),
            source,
        )),
        2 => drop(elastic(
            node,
            "POST",
            "odd/_bulk",
            format!("{action}\n{source}\n"),
        )),
        3 => {
            elastic(node, "PUT", &format!("odd/_doc/{in_url}"), "{}");
            elastic(
                node,
                "POST",
                &format!("odd/_update/{in_url}"),
                format!(r#"{{"doc": {source}}}"#),
            );
        }
        4 => {
            elastic(node, "PUT", &format!("staged/_doc/{in_url}"), source);
            let copy = json!({"source": {"index": "staged", "query": {"ids": {"values": [id]}}}, "dest": {"index": "odd"}});
            elastic(node, "POST", "_reindex", copy);
        }
        5 => {
            let body = format!(
                r#"{{"index": "odd", "put": [{{"id": {}, "document": {source}}}]}}"#,
                json!(id)
            );
            let (status, response) = call(node, "POST", "/v1/search/writes", &body);
            assert_eq!(status, 200, "{response}");
        }
        _ => {
            let file = node.data_dir().join("one.ndjson").display().to_string();
            fs::write(&file, format!("{action}\n{source}\n")).expect("a file");
            node.out(&["search", "index", "odd", &file]);
        }
    }
}

fn check_gets(node: &Engine, written: &Documents) {
    let all = elastic(
        node,
        "POST",
        "odd/_mget",
        json!({"ids": written.keys().collect::<Vec<_>>()}),
    );
    assert_eq!(by_id(&all["docs"], "_id", "_source"), *written);
    for (id, document) in written {
        let in_url = path_segment(id);
        assert_eq!(
            elastic(node, "GET", &format!("odd/_doc/{in_url}?pretty"), "")["_source"],
            *document
        );
        let part = elastic(
            node,
            "GET",
            &format!("odd/_source/{in_url}?_source=extra.*"),
            "",
        );
        assert_eq!(part, json!({"extra": document["extra"]}));
    }
}

fn by_id(list: &Value, id: &str, source: &str) -> Documents {
    items(list)
        .iter()
        .map(|hit| (text(&hit[id]).to_owned(), hit[source].clone()))
        .collect()
}

fn check_searches(node: &Engine, written: &Documents) {
    let (_, native) = call(
        node,
        "GET",
        "/v1/search/indexes/odd/query?q=needle&size=100&facets=key",
        "",
    );
    assert_eq!(by_id(&native["hits"], "id", "document"), *written);

    for (id, document) in written {
        let clauses = json!([{"match": {"text": document["text"]}}, {"term": {"key": document["key"]}}, {"ids": {"values": [id]}}]);
        let search = json!({
            "query": {"bool": {"must": clauses}}, "sort": ["key", "number"], "fields": ["*"], "explain": true,
            "highlight": {"pre_tags": "«", "post_tags": "»", "fields": {"text": {"number_of_fragments": 0}}},
            "suggest": {"text": document["text"], "a": {"term": {"field": "text"}}, "b": {"completion": {"field": "key.typed"}}},
        });
        let response = elastic(node, "POST", "odd/_search", search);
        let hit = &response["hits"]["hits"][0];
        assert_eq!(hit["_source"], *document);
        assert_eq!(hit["sort"], json!([document["key"], document["number"]]));
        assert_eq!(hit["fields"]["text"][0], document["text"]);
        assert_eq!(
            text(&hit["highlight"]["text"][0])
                .replace(['«', '»'], "")
                .trim(),
            text(&document["text"]).trim()
        );

        let search = json!({
            "query": {"bool": {"filter": {"ids": {"values": [id]}}, "should": {"multi_match": {"query": document["text"], "fields": "text.*"}}}},
            "highlight": {"pre_tags": "«", "post_tags": "»", "fields": {"text.*": {"fragment_size": 3}}},
        });
        let response = elastic(node, "POST", "odd/_search", search);
        let fields = response["hits"]["hits"][0]["highlight"]
            .as_object()
            .expect("highlights");
        for fragment in fields.values().flat_map(items) {
            assert!(
                text(&document["text"]).contains(&text(fragment).replace(['«', '»'], "")),
                "{fragment} {document}"
            );
        }
    }
}

fn check_aggregations(node: &Engine, written: &Documents) {
    let search = json!({"aggs": {"keys": {"terms": {"field": "key", "size": 100}, "aggs": {"top": {"top_hits": {"size": 100}}}}}});
    let response = elastic(node, "POST", "odd/_search", search);
    let mut found = Documents::new();
    for bucket in items(&response["aggregations"]["keys"]["buckets"]) {
        let documents = by_id(&bucket["top"]["hits"]["hits"], "_id", "_source");
        assert!(
            documents
                .values()
                .all(|document| document["key"] == bucket["key"]),
            "{bucket}"
        );
        assert_eq!(bucket["doc_count"], documents.len());
        found.extend(documents);
    }
    assert_eq!(found, *written);
}

fn check_export(node: &Engine, written: &Documents) {
    let file = node.data_dir().join("all.ndjson").display().to_string();
    node.out(&["search", "export", &file, "--index", "odd"]);
    let content = fs::read_to_string(file).expect("the export");
    let lines: Vec<Value> = content
        .lines()
        .map(|line| line.parse().expect("JSON"))
        .collect();
    let exported = lines
        .chunks(2)
        .map(|pair| (text(&pair[0]["index"]["_id"]).to_owned(), pair[1].clone()));
    assert_eq!(exported.collect::<Documents>(), *written);
}

#[test]
fn documents_round_trip_through_all_write_and_read_apis() {
    let Some(node) = Engine::start("search-round-trip") else {
        return;
    };
    let folded = json!({"char_filter": "html_strip", "tokenizer": "standard", "filter": ["lowercase", "asciifolding", "edge_ngram"]});
    let subfields = json!({"folded": {"type": "text", "analyzer": "folded"}, "typed": {"type": "search_as_you_type"}});
    let fields = json!({"text": {"type": "text", "fields": subfields}, "key": {"type": "keyword", "fields": {"typed": {"type": "completion"}}}});
    elastic(
        &node,
        "PUT",
        "odd",
        json!({"settings": {"analysis.analyzer.folded": folded}, "mappings": {"properties": fields}}),
    );

    let mut random = Random::new();
    let mut written = Documents::new();
    for number in 0..6 * WRITE_PATHS {
        let id = format!("{number}-{}", random.text(&FRAGMENTS, 3));
        let document = document(&mut random);
        let source = document.to_string();
        write(
            &node,
            number % WRITE_PATHS,
            &id,
            &random.pick(&[escaped(&source), source]),
        );
        written.insert(id, document);
    }

    check_gets(&node, &written);
    check_searches(&node, &written);
    check_aggregations(&node, &written);
    check_export(&node, &written);

    // Half a surrogate pair is valid JSON and not Unicode. It fails its request, and is not stored.
    assert_eq!(
        call(
            &node,
            "PUT",
            "/elasticsearch/odd/_doc/half",
            r#"{"text": "\ud83d"}"#
        )
        .0,
        400
    );
}
