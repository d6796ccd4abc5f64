//! The cases of `data/flags`: answers of flagd's official evaluators, and files with known results.
#![allow(clippy::disallowed_methods, reason = "cases are files")]

use holdfast_fixtures::public;
use holdfast_flags::{ErrorCode, FlagSet, Kind, Reason};
use serde_json::{Value, json};
use std::{fs, path::PathBuf};

const NOW: u64 = 1_766_000_000;

fn data(path: &str) -> Option<PathBuf> {
    public(&format!("flags/{path}"))
}

fn read(path: &str) -> Option<Value> {
    let text = fs::read_to_string(data(path)?).expect("a readable file");
    Some(serde_json::from_str(&text).expect("JSON"))
}

fn kind(name: &Value) -> Kind {
    match name.as_str().expect("a type") {
        "boolean" => Kind::Boolean,
        "string" => Kind::String,
        "number" => Kind::Number,
        "object" => Kind::Object,
        other => panic!("no type: {other}"),
    }
}

#[test]
fn every_case_matches_the_official_evaluators() {
    let Some(all) = read("flagd/evaluator-cases.json") else {
        return;
    };
    let (set, faults) = FlagSet::read(&all["flagSet"].to_string()).expect("a set");
    let [doubt] = faults.as_slice() else {
        panic!("{faults:?}");
    };
    assert!(
        doubt.is_doubt && doubt.reason.contains("`sideways`"),
        "{doubt}"
    );
    let cases = all["cases"].as_array().expect("cases");
    for case in cases {
        let flag = case["flag"].as_str().expect("a flag");
        let evaluation = set
            .evaluate(flag, &case["context"], NOW)
            .of(kind(&case["type"]));
        let expected = &case["expected"];
        let mut actual = json!({
            "value": evaluation.value.unwrap_or(&case["default"]),
            "reason": evaluation.reason.as_str(),
        });
        if let Some(variant) = evaluation.variant {
            actual["variant"] = variant.into();
        }
        if let Some((code, _)) = &evaluation.error {
            actual["errorCode"] = code.as_str().into();
        }
        assert_eq!(actual, *expected, "{}", case["id"]);
    }
    assert_eq!(cases.len(), 93);
}

#[test]
fn flagd_fixture_files_give_the_expected_results() {
    let Some(directory) = data("flagd/files") else {
        return;
    };
    let read = |name: &str| {
        let text = fs::read_to_string(directory.join(name)).expect("a readable file");
        FlagSet::read(&text)
    };
    let context = json!({});
    for name in [
        "invalid-flag-set-metadata.json",
        "invalid-flag-metadata.json",
        "basic-flag-invalid.not-json",
        "basic-flag-broken-default.json",
    ] {
        assert!(read(name).is_err(), "{name}");
    }
    for (name, is_right, reason, value, error) in [
        (
            "basic-flag-without-default.json",
            true,
            Reason::Default,
            None,
            None,
        ),
        (
            "basic-flag-combined-metadata.json",
            true,
            Reason::Static,
            Some(false),
            None,
        ),
        (
            "basic-flag-no-state.json",
            true,
            Reason::Static,
            Some(false),
            None,
        ),
        (
            "basic-flag-wrong-variant.json",
            false,
            Reason::Error,
            None,
            Some(ErrorCode::General),
        ),
        (
            "basic-flag-broken-targeting.json",
            false,
            Reason::Error,
            None,
            Some(ErrorCode::ParseError),
        ),
    ] {
        let (set, faults) = read(name).unwrap_or_else(|fault| panic!("{name}: {fault}"));
        assert_eq!(faults.is_empty(), is_right, "{name}: {faults:?}");
        let evaluation = set.evaluate("basic-flag", &context, NOW);
        assert_eq!(
            (evaluation.reason, evaluation.value),
            (reason, value.map(Value::Bool).as_ref()),
            "{name}"
        );
        assert_eq!(evaluation.error.map(|(code, _)| code), error, "{name}");
    }
    for name in ["invalid-semver-op.json", "invalid-fractional-args.json"] {
        let (set, faults) = read(name).unwrap_or_else(|fault| panic!("{name}: {fault}"));
        assert_eq!(faults.len(), 1, "{name}: {faults:?}");
        let evaluation = set.evaluate("basic-flag", &context, NOW);
        assert_eq!(
            (evaluation.variant, evaluation.reason),
            (Some("default"), Reason::Default),
            "{name}"
        );
    }
    let (set, _) = read("basic-flag-combined-metadata.json").expect("a set");
    let metadata = set.get("basic-flag").expect("a flag").metadata();
    assert_eq!((metadata.len(), &metadata["string"]), (8, &json!("a")));
}

#[test]
fn validation_matches_the_official_schema_tests() {
    let Some(directory) = data("flagd/schema/test") else {
        return;
    };
    let mut seen = 0;
    for kind in ["flagd", "flags", "targeting"] {
        for (verdict, is_right) in [("positive", true), ("negative", false)] {
            let Ok(files) = fs::read_dir(directory.join(kind).join(verdict)) else {
                continue;
            };
            for file in files {
                let path = file.expect("a file").path();
                let mut text = fs::read_to_string(&path).expect("a readable file");
                if kind == "targeting" {
                    let rules = text;
                    text = format!(
                        r#"{{"flags": {{"a": {{"variants": {{"x": 1}}, "targeting": {rules}}}}}}}"#
                    );
                }
                let faults = match FlagSet::read(&text) {
                    Ok((_, faults)) => faults,
                    Err(fault) => vec![fault],
                };
                let is_rejected = faults.iter().any(|fault| !fault.is_doubt);
                assert_eq!(!is_rejected, is_right, "{}: {faults:?}", path.display());
                seen += 1;
            }
        }
    }
    assert_eq!(seen, 18);
}
