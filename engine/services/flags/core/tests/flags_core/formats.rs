//! Files of Unleash and GrowthBook, with the answers of their own client libraries.
#![allow(clippy::disallowed_methods, reason = "cases are files")]

use holdfast_fixtures::public;
use holdfast_flags::{FlagSet, Format, Library};
use serde_json::{Value, json};
use std::fs;

const NOW: u64 = 1_766_000_000;

fn json_of(path: &std::path::Path) -> Value {
    let text = fs::read_to_string(path).expect("a readable file");
    serde_json::from_str(&text).expect("JSON")
}

fn list<'v>(value: &'v Value, name: &str) -> &'v [Value] {
    value[name].as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

#[test]
fn unleashs_cases_match_its_libraries() {
    let Some(directory) = public("flags/unleash") else {
        return;
    };
    let mut seen = (0, 0);
    for file in fs::read_dir(directory).expect("a folder") {
        let path = file.expect("a file").path();
        if path.extension().is_none_or(|end| end != "json") {
            continue;
        }
        let cases = json_of(&path);
        let (set, faults) = FlagSet::read(&cases["state"].to_string()).expect("a set");
        assert_eq!(
            (set.format(), faults),
            (Format::Unleash, Vec::new()),
            "{}",
            path.display()
        );
        assert_eq!(set.audit(&cases["state"].to_string()), []);
        for case in list(&cases, "tests") {
            let evaluation = set.evaluate(text(&case["toggleName"]), &case["context"], NOW);
            let is_enabled = evaluation.value.is_some_and(|value| *value != false);
            assert_eq!(case["expectedResult"], is_enabled, "{case}: {evaluation:?}");
            seen.0 += 1;
        }
        for case in list(&cases, "variantTests") {
            let evaluation = set.evaluate(text(&case["toggleName"]), &case["context"], NOW);
            let expected = &case["expectedResult"];
            if expected["enabled"] == false {
                assert!(
                    matches!(evaluation.variant, None | Some("on" | "off")),
                    "{case}: {evaluation:?}"
                );
            } else {
                let value = evaluation.value.expect("a value");
                let value = value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned);
                assert_eq!(evaluation.variant, expected["name"].as_str(), "{case}");
                assert_eq!(expected["payload"]["value"], value, "{case}");
            }
            seen.1 += 1;
        }
    }
    assert_eq!(seen, (76, 21));
}

/// The value of a feature; null for callers who have their own default.
fn value(file: &Value, feature: &str, attributes: &Value) -> Value {
    let (set, _) = FlagSet::read(&file.to_string()).expect("a set");
    set.evaluate(feature, attributes, NOW)
        .value
        .cloned()
        .unwrap_or_default()
}

#[test]
fn growthbooks_cases_match_its_libraries() {
    let Some(path) = public("flags/growthbook/cases.json") else {
        return;
    };
    let cases = json_of(&path);
    for case in list(&cases, "evalCondition") {
        let rule = json!({"condition": case[1], "force": true});
        let feature = json!({"defaultValue": false, "rules": [rule]});
        let file = json!({"features": {"a": feature}, "savedGroups": case[4]});
        assert_eq!(value(&file, "a", &case[2]), case[3], "{case}");
    }
    let mut seen = 0;
    for case in list(&cases, "feature") {
        let context = &case[1];
        // Contextual bandits are their client library's work.
        if context.get("contextualBandits").is_some() {
            continue;
        }
        let features = context.get("features").cloned().unwrap_or(json!({}));
        let file = json!({"features": features, "savedGroups": context["savedGroups"]});
        assert_eq!(
            value(&file, text(&case[2]), &context["attributes"]),
            case[3]["value"],
            "{case}"
        );
        seen += 1;
    }
    let mut runs = 0;
    for case in list(&cases, "run") {
        let context = &case[1];
        let mut experiment = case[2].clone();
        // These are settings of their client library.
        let is_set = |name: &str| context.get(name).is_some();
        if ["url", "qaMode", "enabled", "forcedVariations"]
            .into_iter()
            .any(is_set)
        {
            continue;
        }
        let members = experiment.as_object_mut().expect("an experiment");
        // An experiment that gives everybody one of its variations: features have rules for that.
        if members.contains_key("force") {
            continue;
        }
        // Who is in no variation gets the first one, and another value here.
        let mut features = context.get("features").cloned().unwrap_or(json!({}));
        features["experiment"] = json!({"defaultValue": "none", "rules": [experiment]});
        let file = json!({"features": features, "savedGroups": context["savedGroups"]});
        let expected = if case[4] == true {
            &case[3]
        } else {
            &json!("none")
        };
        assert_eq!(
            value(&file, "experiment", &context["attributes"]),
            *expected,
            "{case}"
        );
        runs += 1;
    }
    assert_eq!(
        (list(&cases, "evalCondition").len(), seen, runs),
        (124, 25, 32)
    );
}

#[test]
fn unleash_export_converts_numbers_to_strings() {
    let strategy = json!({"name": "flexibleRollout", "parameters": {"rollout": 50.0, "x": "007", "groupId": null, "stickiness": ""},
        "constraints": [{"contextName": "age", "operator": "IN", "values": [18, "07"]}]});
    let file = json!({"features": [{"name": "a", "strategies": [strategy]}, {"name": "b", "enabled": true}]});
    let (set, faults) = FlagSet::read(&file.to_string()).expect("a set");
    assert_eq!(faults, []);
    let exported = set.give(&file.to_string(), Library::Unleash).file;
    let [first, other] = [&exported["features"][0], &exported["features"][1]];
    assert_eq!(
        (&first["enabled"], &other["strategies"]),
        (&json!(false), &json!([]))
    );
    let strategy = &first["strategies"][0];
    assert_eq!(
        strategy["parameters"],
        json!({"rollout": "50", "x": "007", "groupId": "a"})
    );
    assert_eq!(strategy["constraints"][0]["values"], json!(["18", "07"]));
}

#[test]
fn overlong_prerequisite_chain_falls_back_to_the_caller_default() {
    let feature = |number: usize| {
        let parent = json!({"id": format!("f{}", number + 1), "condition": {"value": 1}});
        let rule = json!({"parentConditions": [parent], "force": 1});
        (
            format!("f{number}"),
            json!({"defaultValue": 1, "rules": [rule]}),
        )
    };
    let features: serde_json::Map<String, Value> = (0..10_000).map(feature).collect();
    let (set, _) = FlagSet::read(&json!({ "features": features }).to_string()).expect("a set");
    assert_eq!(set.evaluate("f0", &json!({}), NOW).value, None);
    assert_eq!(
        set.evaluate("f9990", &json!({}), NOW).value,
        Some(&json!(1))
    );
}
