//! The exports of analytics products.

use crate::{T, assert_rejected, assert_rows, run};
use holdfast_events::{Attributes, Kind, Row, read_with_attributes};
use serde_json::{Value, json};

/// Reads JSON lines, and describes each row.
fn described(
    kind: Kind,
    rows: &[Value],
    describe: fn(&Row<'_>, &Attributes<'_>) -> String,
) -> Vec<String> {
    let text = Vec::from_iter(rows.iter().map(Value::to_string)).join("\n");
    let mut all = Vec::new();
    let mut on_row = |row: &Row<'_>, attributes: &Attributes<'_>| {
        all.push(describe(row, attributes));
        Ok(())
    };
    read_with_attributes(
        kind,
        &mut text.as_bytes(),
        &Default::default(),
        &Default::default(),
        &mut on_row,
    )
    .unwrap();
    all
}

#[test]
fn segment_has_anonymous_visitors_and_calls_without_an_event() {
    let rows = [
        json!({"type": "track", "event": "view", "anonymousId": "a", "userId": null, "timestamp": T}),
        json!({"type": "page", "anonymousId": "b", "timestamp": T}),
        json!({"type": "identify", "anonymousId": "a", "userId": "ann", "timestamp": T}),
        json!({"type": "track", "event": "buy", "userId": "ann", "timestamp": T}),
    ];
    let found = described(Kind::Events, &rows, |row, more| {
        format!("{} {} {:?}", row.unit, row.name, more.anonymous_id())
    });
    assert_eq!(
        found,
        [
            "a view None",
            "b page None",
            "ann identify Some(\"a\")",
            "ann buy None"
        ]
    );
}

#[test]
fn ga4_has_parameters_in_a_list() {
    let parameters = json!([
        {"key": "value", "value": {"string_value": null, "int_value": "1250"}},
        {"key": "currency", "value": {"string_value": "JPY"}},
        {"key": "coupon", "value": {"string_value": "spring"}},
    ]);
    let row = json!({
        "event_date": "20260302", "event_timestamp": "1772460306000000", "event_name": "purchase", "event_params": parameters,
        "user_id": null, "user_pseudo_id": "1.1700000001", "geo": {"country": "Japan"},
    });
    let found = described(Kind::Events, &[row], |row, more| {
        format!(
            "{} {:?} {:?} {:?} {:?}",
            row.unit,
            row.value,
            more.currency(),
            more.get("coupon"),
            more.get("country")
        )
    });
    assert_eq!(
        found,
        [r#"1.1700000001 Some(1250.0) Some("JPY") Some("spring") Some("Japan")"#]
    );
}

#[test]
fn posthog_and_amplitude_name_the_flag_among_other_events() {
    let rows = [
        json!({"event": "$pageview", "distinct_id": "a", "timestamp": T}),
        json!({"event": "$feature_flag_called", "distinct_id": "a", "timestamp": T, "properties": {"$feature_flag": "f", "$feature_flag_response": "test"}}),
        json!({"event_type": "$exposure", "user_id": "b", "event_time": T, "event_properties": {"flag_key": "g", "variant": "on"}}),
    ];
    let found = described(Kind::Exposures, &rows, |row, more| {
        format!("{} {} {:?}", row.unit, row.name, more.flag())
    });
    assert_eq!(found, ["a test Some(\"f\")", "b on Some(\"g\")"]);
}

#[test]
fn amplitudes_event_counter_is_not_an_id() {
    let row = r#"{"amplitude_id": 5, "event_id": 1, "$insert_id": "x", "user_id": "a", "event_type": "buy", "event_time": "@", "event_properties": {"$revenue": 3}}"#;
    assert_rows(row, "{}", "@ a buy 3 x");
}

#[test]
fn properties_may_have_brackets_or_be_json_text() {
    let amplitude = json!({"[Experiment] Flag Key": "g", "[Experiment] Variant": "on"});
    let posthog = json!({"$feature_flag": "f", "$feature_flag_response": "test", "$set": {"a": 1}});
    let rows = [
        json!({"event_type": "[Experiment] Exposure", "user_id": "a", "event_time": T, "event_properties": amplitude}),
        json!({"event": "$feature_flag_called", "distinct_id": "b", "timestamp": T, "properties": posthog.to_string()}),
        json!({"event": "$pageview", "distinct_id": "c", "timestamp": T, "properties": "{\"variant\": \"cut off"}),
    ];
    let found = described(Kind::Exposures, &rows, |row, more| {
        format!("{} {} {:?}", row.unit, row.name, more.flag())
    });
    assert_eq!(found, ["a on Some(\"g\")", "b test Some(\"f\")"]);
}

#[test]
fn segment_product_variant_is_ignored_when_experiment_events_exist() {
    let track = |event, properties| json!({"type": "track", "event": event, "userId": "a", "timestamp": T, "properties": properties});
    let rows = [
        track("Product Viewed", json!({"sku": "7", "variant": "new"})),
        track(
            "Experiment Viewed",
            json!({"experiment_id": "e", "variation_name": "old"}),
        ),
    ];
    let names = |rows| described(Kind::Exposures, rows, |row, _| row.name.to_owned());
    assert_eq!(names(&rows[..]), ["old"]);
    assert_eq!(names(&rows[..1]), ["new"]);
}

#[test]
fn posthogs_tables_have_properties_as_json_text() {
    let table = r#"event,distinct_id,timestamp,properties
$feature_flag_called,a,@,"{""$feature_flag"": ""f"", ""$feature_flag_response"": ""test""}"
properties,event,distinct_id,timestamp
"{""revenue"": 2.5}",buy,b,@
,view,c,@
"{""$feature_flag_response"": ""control""}",$feature_flag_called,d,@
"#;
    assert_rows(
        table,
        "{}",
        "@ a $feature_flag_called|@ b buy 2.5|@ c view|@ d $feature_flag_called",
    );
    let text = table.replace('@', T);
    let (exposures, _) = run(Kind::Exposures, &mut text.as_bytes(), &Default::default()).unwrap();
    assert_eq!(exposures, ["@ a test", "@ d control"]);
    assert_rejected(
        "event,distinct_id,timestamp,properties\nbuy,a,@,{cut",
        "{}",
        "line 2: `properties` is not a JSON object",
    );
}
