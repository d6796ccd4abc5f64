//! Tests of the import of Unleash's exports.

use holdfast_flags::{Fault, unleash::export::for_clients};
use serde_json::{Value, json};

fn written(export: &Value) -> Result<Value, Fault> {
    let written = for_clients(&export.to_string()).expect("it is an export");
    written.map(|text| serde_json::from_str(&text).expect("it is JSON"))
}

#[test]
fn export_is_converted_to_the_client_format() {
    let mut export = json!({
        "features": [
            {"name": "new-shop", "type": "release", "project": "default"},
            {"name": "old-shop", "type": "release"},
            {"name": "paused"},
        ],
        "featureStrategies": [
            {"featureName": "new-shop", "name": "userWithId", "title": null, "disabled": false,
             "parameters": {"userIds": "ann"}, "constraints": [], "segments": [7]},
            {"featureName": "new-shop", "name": "default", "disabled": true, "parameters": {}},
            {"featureName": "paused", "name": "default", "disabled": true, "parameters": {}},
        ],
        "featureEnvironments": [
            {"featureName": "new-shop", "environment": "production", "enabled": true,
             "variants": [{"name": "blue", "weight": 1000}]},
            {"featureName": "old-shop", "environment": "production", "enabled": false},
            {"featureName": "paused", "environment": "production", "enabled": true},
        ],
        "dependencies": [{"feature": "new-shop", "dependencies": [{"feature": "old-shop", "enabled": false}]}],
        "segments": [{"id": 7, "name": "friends", "constraints": []}],
    });
    let file = written(&export).expect("nothing is missing");
    let [new, old, paused] = file["features"].as_array().expect("a list").as_slice() else {
        panic!("there are three features: {file}");
    };
    assert_eq!(new["enabled"], true);
    let strategy = json!({
        "name": "userWithId", "parameters": {"userIds": "ann"}, "constraints": [], "segments": [7]
    });
    assert_eq!(new["strategies"], json!([strategy]));
    assert_eq!(new["variants"][0]["name"], "blue");
    assert_eq!(new["dependencies"][0]["feature"], "old-shop");
    assert_eq!([&old["enabled"], &paused["enabled"]], [false, false]);
    export["segments"] = json!([{"id": 7, "name": "friends"}]);
    let fault = written(&export).expect_err("nobody knows whom the segment has");
    assert!(fault.reason.contains("segment 7"), "{fault:?}");
}

#[test]
fn non_export_files_are_not_converted() {
    for text in [
        r#"{"version": 2, "features": [{"name": "a", "description": "see featureStrategies"}]}"#,
        r#"{"flags": {}}"#,
    ] {
        assert!(for_clients(text).is_none(), "{text}");
    }
}
