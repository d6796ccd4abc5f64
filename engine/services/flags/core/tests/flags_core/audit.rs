//! A file is evaluated as it is written, or rejected before it is put into force.

use holdfast_flags::{Fault, FlagSet};
use serde_json::{Value, json};
use std::assert_matches;
use std::sync::atomic::AtomicU64;

fn read(file: &Value) -> (FlagSet, Vec<Fault>) {
    let text = file.to_string();
    let (set, mut faults) = FlagSet::read(&text).expect("a set");
    faults.extend(set.audit(&text));
    (set, faults)
}

fn flagd(condition: Value) -> Value {
    let flag = json!({"variants": {"on": true, "off": false}, "targeting": {"if": [condition, "on", "off"]}});
    json!({"flags": {"f": flag}})
}

fn unleash(strategy: Value) -> Value {
    json!({"version": 2, "features": [{"name": "f", "enabled": true, "strategies": [strategy]}]})
}

fn growthbook(rule: Value) -> Value {
    json!({"features": {"f": {"defaultValue": false, "rules": [rule]}}})
}

/// Asserts that a file has no faults, and the value of its flag for some ids.
#[track_caller]
fn assert_values(file: &Value, expected: &[(Value, bool)]) {
    let (set, faults) = read(file);
    assert_eq!(faults, []);
    for (id, value) in expected {
        let evaluation = set.evaluate("f", &json!({"id": id}), 0);
        assert_eq!(
            evaluation.value,
            Some(&json!(value)),
            "{id}: {evaluation:?}"
        );
    }
}

#[test]
fn members_that_would_be_ignored_are_errors() {
    let environments = json!([{"name": "production", "enabled": true}]);
    let constraint = json!({"contextName": "a", "operator": "IN", "values": ["x"], "negate": true});
    for (file, field) in [
        (
            json!({"features": {}, "encryptedFeatures": "A"}),
            "encryptedFeatures",
        ),
        (
            json!({"features": {"f": {}}, "encryptedSavedGroups": "A"}),
            "encryptedSavedGroups",
        ),
        (json!({"features": [], "type": "FeatureCollection"}), "type"),
        (json!({"flags": {}, "features": {"f": {}}}), "features"),
        (
            json!({"features": {"f": {"value": true}}}),
            "features.f.value",
        ),
        (
            json!({"features": {"f": {"defaultValue": 1, "rule": [{"force": 2}]}}}),
            "features.f.rule",
        ),
        (
            json!({"features": [{"name": "f", "environments": environments}]}),
            "features[0].environments",
        ),
        (
            growthbook(json!({"force": true, "when": {"id": "a"}})),
            "features.f.rules[0].when",
        ),
        (
            growthbook(json!({"force": true, "enabled": false})),
            "features.f.rules[0].enabled",
        ),
        (
            unleash(json!({"name": "default", "disabled": true})),
            "features[0].strategies[0].disabled",
        ),
        (
            unleash(json!({"name": "default", "constraints": [constraint]})),
            "features[0].strategies[0].constraints[0].negate",
        ),
    ] {
        let (_, faults) = read(&file);
        let found: Vec<_> = faults
            .iter()
            .map(|fault| (&*fault.field, fault.is_doubt))
            .collect();
        assert_eq!(found, [(field, false)], "{file}");
    }
}

#[test]
fn descriptive_members_are_accepted() {
    let strategy =
        json!({"name": "default", "id": "1", "title": null, "disabled": false, "sortOrder": 0});
    let mut file = unleash(strategy);
    file["meta"] = json!({"revisionId": 7});
    file["features"][0]["impressionData"] = false.into();
    assert_values(&file, &[(json!("a"), true)]);

    file["features"][0]["owner"] = "ann".into();
    let (_, faults) = read(&file);
    assert!(
        matches!(&faults[..], [fault] if fault.is_doubt),
        "{faults:?}"
    );

    assert_eq!(
        read(&json!({"status": 200, "features": {}, "encryptedFeatures": ""})).1,
        []
    );
}

#[test]
fn lone_surrogate_is_an_error() {
    assert!(FlagSet::read(r#"{"flags": {"\ud83d": {"variants": {"a": 1}}}}"#).is_err());

    let text = r#"{"features": [{"name": "f", "enabled": true, "description": "\ud83d"}]}"#;
    let (set, _) = FlagSet::read(text).expect("a stored file stays readable");
    assert_matches!(&set.audit(text)[..], [fault] if !fault.is_doubt);
}

#[test]
fn case_insensitive_patterns_fold_all_letters() {
    let expected = [
        (json!("MÜNCHEN"), true),
        (json!("münchen"), true),
        (json!("Mainz"), false),
    ];
    let rule =
        |pattern| growthbook(json!({"condition": {"id": {"$regexi": pattern}}, "force": true}));
    assert_values(&rule("^mü"), &expected);
    assert_values(&rule("^m[Üö][a-z]"), &expected);
    let constraint =
        json!({"contextName": "id", "operator": "REGEX", "value": "^mü", "caseInsensitive": true});
    assert_values(
        &unleash(json!({"name": "default", "constraints": [constraint]})),
        &expected,
    );

    let (_, faults) = read(&rule("[а-я]"));
    assert!(
        matches!(&faults[..], [fault] if fault.is_doubt),
        "{faults:?}"
    );
}

#[test]
fn unleash_picks_a_new_bucket_unless_the_user_is_known() {
    for (stickiness, context, expected) in [
        ("random", json!({"userId": "a"}), 250..=350),
        ("default", json!({}), 250..=350),
        ("default", json!({"userId": "a"}), 0..=0),
    ] {
        let parameters = json!({"rollout": "30", "stickiness": stickiness});
        let (set, _) = read(&unleash(
            json!({"name": "flexibleRollout", "parameters": parameters}),
        ));
        let rng = AtomicU64::new(0);
        let evaluations = (0..1000).map(|_| set.evaluate_with_rng("f", &context, 0, &rng));
        let on = evaluations
            .filter(|evaluation| evaluation.variant == Some("on"))
            .count();
        assert!(
            expected.contains(&(on % 1000)),
            "{stickiness} {context}: {on}"
        );
    }
}

#[test]
fn a_long_allow_list_is_evaluated() {
    let mut ids: Vec<Value> = (0..60_000).map(|n| json!(format!("u{n}"))).collect();
    ids.extend([json!(7), json!(0), json!(true)]);
    let expected = [
        (json!("u0"), true),
        (json!("u59999"), true),
        (json!(7.0), true),
        (json!(-0.0), true),
        (json!(true), true),
        (json!("7"), false),
        (json!(false), false),
        (json!(null), false),
    ];
    assert_values(&flagd(json!({"in": [{"var": "id"}, ids]})), &expected);

    let mut shared = flagd(json!({"in": [{"var": "id"}, {"$ref": "ids"}]}));
    shared["$evaluators"] = json!({"ids": ids});
    assert_values(&shared, &expected);

    let file = growthbook(json!({"condition": {"id": {"$in": ids}}, "force": true}));
    assert_values(&file, &expected);
    assert_values(&file, &[(json!(vec!["x"; 20]), false)]);
}

#[test]
fn rules_that_can_exceed_the_step_limit_are_errors() {
    let comparisons = |count| {
        let all: Vec<Value> = (0..count)
            .map(|n| json!({"==": [{"var": "id"}, n]}))
            .collect();
        json!({"and": [{"var": "id"}, {"or": all}]})
    };
    assert_values(&flagd(comparisons(12_000)), &[(json!(-1), false)]);

    let ids: Vec<u32> = (0..20_000).collect();
    let conditions: Vec<Value> = ids.iter().map(|id| json!({"id": id})).collect();
    for file in [
        flagd(comparisons(20_000)),
        flagd(json!({"some": [ids, {"==": [{"var": ""}, -1]}]})),
        flagd(json!({"in": [{"var": "id"}, {"merge": [ids, ids]}]})),
        growthbook(json!({"condition": {"$nor": conditions}, "force": true})),
    ] {
        let (set, faults) = read(&file);
        assert!(set.evaluate("f", &json!({"id": -1}), 0).error.is_some());
        assert!(
            matches!(&faults[..], [fault] if !fault.is_doubt && fault.reason.contains("steps")),
            "{faults:?}"
        );
    }
}
