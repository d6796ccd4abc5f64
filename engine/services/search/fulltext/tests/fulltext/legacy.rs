//! Indexes of earlier data versions keep their rules.

use holdfast_fulltext::{Definition, Edition, Format};
use holdfast_lucene::Number;
use serde_json::{Value, json};

fn restored(definition: &Definition) -> Definition {
    let order: Vec<String> = definition
        .fields()
        .iter()
        .map(|field| field.name.clone())
        .collect();
    Definition::restore(definition.saved_settings(), &definition.mappings(), &order)
        .expect("it loads")
}

#[test]
fn an_index_keeps_the_analysis_and_similarity_of_its_data_version() {
    let settings = json!({"similarity.default": {"type": "BM25", "b": 0}});
    let mappings = json!({"properties": {"f": {"type": "text", "analyzer": "english"}}});

    for (edition, terms, b) in [(Edition::Version22, 1, 0.75), (Edition::Current, 2, 0.0)] {
        let created = Definition::empty(edition)
            .changed(&settings, &mappings)
            .expect("it is valid");
        let definition = restored(&created.upgraded_to_29());
        let field = definition.known("f").expect("it is mapped");
        assert_eq!(field.analyzer.tokens("how the tea").iter().count(), terms);
        assert_eq!(field.bm25, (1.2, b));
        assert!(!definition.has_old_analysis());
    }
}

#[test]
fn limits_and_optional_date_sections_start_with_the_upgrade() {
    let limit = json!({"mapping.total_fields.limit": 1});
    let field = |name: &str| json!({"properties": {name: {"type": "long"}}});
    let date = json!({"properties": {"a": {"type": "date", "format": "yyyy[-MM]"}}});
    let empty = Definition::empty(Edition::Version22)
        .changed(&Value::Null, &Value::Null)
        .expect("it is valid");
    assert!(empty.changed(&Value::Null, &date).is_err());
    assert!(empty.validate_change(&Value::Null, &date).is_ok());

    let full = empty.changed(&limit, &field("a")).expect("it is valid");
    let over = full
        .changed(&Value::Null, &field("b"))
        .expect("the limit is not enforced yet");
    assert_eq!(
        over.saved_settings()["saved_state"],
        json!({"edition": "current", "is_closed": false, "aliases": {}})
    );

    let upgraded = restored(&over.upgraded_to_29());
    assert!(upgraded.changed(&Value::Null, &field("b")).is_ok());
    assert!(upgraded.changed(&Value::Null, &field("c")).is_err());
}

#[test]
fn fields_of_earlier_versions_are_indexed_as_before() {
    let mappings = |name: &str| {
        let scaled = json!({"type": "scaled_float", "scaling_factor": 10});
        json!({"properties": {name: {"properties": {"price": scaled, "title": {"type": "search_as_you_type"}}}}})
    };
    let settings = json!({"mapping.source.mode": "synthetic"});
    assert!(Definition::validate_new(&settings, &Value::Null).is_err());

    let old = Definition::restore(settings, &mappings("old"), &[]).expect("it loads");
    assert_eq!(old.saved_settings(), *old.settings());
    old.validate_change(&Value::Null, &mappings("old"))
        .expect("it is valid");
    old.validate_change(&Value::Null, &mappings("new"))
        .expect("it is valid");

    let both = old
        .changed_in(Format::Extended, &Value::Null, &mappings("new"))
        .expect("it is valid");
    let order: Vec<String> = both
        .fields()
        .iter()
        .map(|field| field.name.clone())
        .collect();
    let restored =
        Definition::restore(both.saved_settings(), &both.mappings(), &order).expect("it loads");
    for definition in [both, restored] {
        let stored = |name| {
            definition
                .known(name)
                .and_then(|field| field.number("1.26"))
        };
        assert_eq!(stored("old.price"), Ok(Number::Real(1.26)));
        assert_eq!(stored("new.price"), Ok(Number::Real(1.3)));
        assert!(definition.field("old.title._2gram").is_none());
        assert!(definition.field("new.title._2gram").is_some());
    }
}
