//! Ids, edits, the rules of experiments, and evaluation for browsers.

use holdfast_flags::{
    FlagSet, Library, add_flag,
    eligibility::{Eligibility, SelectionError, is_adopted},
    overlay::{Shipped, eligibility, layers},
    rules_and_variants, set_percentage,
};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::sync::atomic::AtomicU64;

const ID: u64 = 1_234_567_890_123_456_789;

fn file(rules: &Value) -> String {
    json!({"flags": {"f": {"variants": {"on": true, "off": false}, "defaultVariant": "off", "targeting": rules}}}).to_string()
}

fn is_on(file: &str, context: &Value) -> bool {
    FlagSet::read(file)
        .unwrap()
        .0
        .evaluate("f", context, 0)
        .value
        == Some(&json!(true))
}

fn holds(condition: &Value, context: &Value) -> bool {
    is_on(&file(&json!({"if": [condition, "on", "off"]})), context)
}

#[test]
fn ids_of_64_bits_are_compared_exactly_as_numbers_or_strings() {
    let id = json!({"var": "id"});
    for condition in [
        json!({"in": [id, [7, ID]]}),
        json!({"==": [id, ID]}),
        json!({"===": [id, ID.to_string()]}),
    ] {
        for (input, expected) in [
            (json!(ID), true),
            (json!(ID.to_string()), true),
            (json!(ID + 1), false),
        ] {
            assert_eq!(
                holds(&condition, &json!({"id": input})),
                expected,
                "{condition} {input}"
            );
        }
        // gRPC clients can send only the nearest double.
        assert!(holds(&condition, &json!({"id": ID as f64})), "{condition}");
        let definition = file(&json!({"if": [condition, "on", "off"]}));
        let unleash = FlagSet::read(&definition)
            .unwrap()
            .0
            .give(&definition, Library::Unleash)
            .file
            .to_string();
        assert!(
            is_on(&unleash, &json!({"id": ID})) && !is_on(&unleash, &json!({"id": ID + 1})),
            "{unleash}"
        );
    }
    assert!(holds(&json!({"<": [id, ID]}), &json!({"id": ID - 1})));
    assert!(holds(&json!({"<": [id, ID]}), &json!({"id": ID / 2})));
}

#[test]
fn a_numeric_id_is_bucketed_like_its_text() {
    for split in [
        json!([["on", 50], ["off", 50]]),
        json!([{"var": "targetingKey"}, ["on", 50], ["off", 50]]),
    ] {
        let file = file(&json!({"fractional": split}));
        let on = (0..100)
            .map(|step| ID / 10_u64.pow(step % 18) + u64::from(step))
            .filter(|id| {
                let on = is_on(&file, &json!({"targetingKey": id}));
                assert_eq!(on, is_on(&file, &json!({"targetingKey": id.to_string()})));
                on
            });
        assert!((35..65).contains(&on.count()));
    }
}

fn state(own: &Value) -> Eligibility {
    Eligibility {
        flag: "f".to_owned(),
        own: Some(own.clone()),
        ..Eligibility::default()
    }
}

#[test]
fn an_experiment_gets_only_the_users_of_the_rule_that_it_replaces() {
    let adult = json!({">=": [{"var": "age"}, 18]});
    let minor = json!({"<": [{"var": "age"}, 18]});
    let split = json!({"fractional": [["on", 1], ["off", 9]]});
    let paused = json!({"fractional": [["on", 0], ["off", 9]]});
    for (rules, number, is_implied) in [
        (json!({"if": [adult, "on"]}), 1, false),
        (json!({"if": [adult, "on", "off"]}), 1, false),
        (json!({"if": [minor, "off"]}), 2, false),
        (json!({"?:": [{"!": adult}, "off", "on"]}), 2, false),
        (
            json!({"if": [{"var": "staff"}, "on", {"if": [minor, "off", null]}]}),
            3,
            false,
        ),
        (json!({"if": [adult, split, paused]}), 1, false),
        (json!({"and": [adult, {"!": {"var": "barred"}}]}), 1, false),
        (json!({"!": minor}), 1, false),
        (json!({"if": [minor, null, split]}), 2, true),
        (json!({"if": [adult, split, "off"]}), 1, true),
    ] {
        let state = state(&rules);
        let condition = state.select(&[number], &["off", "on"]).unwrap().condition;
        assert!(holds(&condition, &json!({"age": 30})), "{rules}");
        assert!(!holds(&condition, &json!({"age": 12})), "{rules}");

        let implied = state
            .select(&[], &["off", "on"])
            .map(|selection| selection.numbers);
        let expected = if is_implied {
            Ok(vec![number])
        } else {
            Err(SelectionError::Unnamed)
        };
        assert_eq!(implied, expected, "{rules}");
    }

    let shipped = json!({"if": [Shipped::condition("e", []), "on", split]});
    assert_eq!(layers(&shipped).last().as_ref(), Some(&split));
    assert_eq!(
        [json!({}), shipped].map(|rules| eligibility(&rules)),
        [true, true]
    );
}

#[test]
fn a_rule_that_may_hide_conditions_cannot_be_replaced() {
    let adult = json!({">=": [{"var": "age"}, 18]});
    for rules in [
        json!({"$ref": "rollout"}),
        json!({"var": "tier"}),
        json!({"or": [{"and": [adult, "on"]}, "off"]}),
        json!({"fractional": [["on", {"if": [adult, 1, 0]}], ["off", 1]]}),
        json!({"fractional": [[{"if": [adult, "on", "off"]}, 1], ["off", 1]]}),
    ] {
        for numbers in [&[][..], &[1]] {
            let error = state(&rules).select(numbers, &["off", "on"]).unwrap_err();
            assert_eq!(error, SelectionError::Opaque(1), "{rules}");
        }
    }
    for number in [0, 2] {
        let error = state(&json!({})).select(&[number], &[]).unwrap_err();
        assert_eq!(error, SelectionError::Unknown(number));
    }
}

#[test]
fn an_overlay_remembers_its_rule_until_the_flag_changes() {
    let own = json!({"if": [{"$ref": "adult"}, "on"]});
    let mut state = state(&own);
    let selection = state.select(&[1], &[]).unwrap();
    let has_id = json!({"!=": [{"var": "targetingKey"}, ""]});
    let condition =
        json!({"and": [selection.marker(), selection.condition, has_id, {"if": [true]}]});
    state
        .overlays
        .insert("e".to_owned(), json!({"if": [condition, "off", own]}));
    assert_eq!((state.named("e"), state.operands("e").len()), (vec![1], 2));

    assert!(state.needs_file());
    let mut document: Value = serde_json::from_str(&file(&own)).unwrap();
    document["$evaluators"] = json!({"adult": {">=": [{"var": "age"}, 18]}});
    state.file = Some(document.to_string());
    assert_eq!(
        [30, 12].map(|age| state.admits("e", &json!({"age": age}), 0)),
        [true, false]
    );

    state.own = Some(json!({"if": [{"var": "minor"}, "off", "on"]}));
    assert!(state.named("e").is_empty());
}

#[test]
fn a_file_adopts_a_shipped_variant_only_if_it_serves_it_to_the_same_users() {
    let adult = json!({">=": [{"var": "age"}, 18]});
    let own = json!({"if": [adult, "on"]});
    let condition = state(&own).select(&[1], &[]).unwrap().condition;
    let shipped = json!({"if": [Shipped::condition("e", [condition]), "off", own]});
    for (new, default, expected) in [
        (own.clone(), "off", false),
        (json!({"if": [{"var": "staff"}, "on"]}), "off", false),
        (json!({}), "on", false),
        (json!({}), "off", true),
        (json!({"if": [adult, "off"]}), "on", true),
    ] {
        assert_eq!(
            is_adopted(&shipped, &new, Some(default)),
            Some(expected),
            "{new}"
        );
    }
}

#[test]
fn libraries_receive_a_shipped_variant_with_its_exclusions() {
    let own = json!({"if": [{"==": [{"var": "country"}, "XX"]}, "off", null]});
    let condition = state(&own).select(&[2], &[]).unwrap().condition;
    let definition = file(&json!({"if": [Shipped::condition("e", [condition]), "on", own]}));
    for library in [Library::Unleash, Library::GrowthBook, Library::Flagd] {
        let exported = FlagSet::read(&definition)
            .unwrap()
            .0
            .give(&definition, library)
            .file
            .to_string();
        assert!(
            is_on(&exported, &json!({"country": "NL"}))
                && !is_on(&exported, &json!({"country": "XX"})),
            "{exported}"
        );
    }
}

#[test]
fn raising_the_percentage_of_a_new_flag_keeps_enabled_users_enabled() {
    let mut file = add_flag(&add_flag("{\"flags\": {}}", "other").unwrap(), "f").unwrap();
    assert_eq!(add_flag(&file, "f"), Err("the flag exists"));
    let mut before = Vec::new();
    for percent in [0, 10, 50, 100] {
        file = set_percentage(&file, "f", "on", percent).unwrap();
        let on =
            Vec::from_iter((0..300).filter(|user| is_on(&file, &json!({"targetingKey": user}))));
        assert!(
            on.len().abs_diff(3 * usize::from(percent)) < 25
                && before.iter().all(|user| on.contains(user))
        );
        before = on;
    }
    let named = self::file(&json!({"if": [{"var": "staff"}, "on"]}));
    let (rules, _) =
        rules_and_variants(&set_percentage(&named, "f", "on", 5).unwrap(), "f").unwrap();
    assert_eq!(
        rules,
        json!({"if": [{"var": "staff"}, "on", {"fractional": [["on", 5], ["off", 95]]}]})
    );
    assert!(set_percentage(&named, "f", "maybe", 5).is_err());
}

#[test]
fn browser_sdks_get_payloads_and_tracking_data_unchanged() {
    let variant =
        json!({"name": "blue", "weight": 1000, "payload": {"type": "csv", "value": "a,b"}});
    let feature =
        json!({"name": "f", "enabled": true, "impressionData": true, "variants": [variant]});
    let set = FlagSet::read(&json!({"features": [feature]}).to_string())
        .unwrap()
        .0;
    let toggle = set
        .unleash_toggle(set.get("f").unwrap(), &json!({}), 0, &AtomicU64::new(0))
        .unwrap();
    assert_eq!(
        (&toggle["variant"]["payload"], &toggle["impressionData"]),
        (&variant["payload"], &json!(true))
    );

    let rule = json!({"key": "trial", "variations": ["a", "b"], "weights": [0, 1], "meta": [{"key": "x"}, {"key": "y"}]});
    let set = FlagSet::read(&json!({"features": {"f": {"rules": [rule]}}}).to_string())
        .unwrap()
        .0;
    let track = set
        .growthbook_tracking(set.get("f").unwrap(), &json!({"id": "ann"}))
        .unwrap();
    let result = &track["result"];
    assert_eq!(
        json!([
            track["experiment"]["key"],
            result["key"],
            result["value"],
            result["hashValue"]
        ]),
        json!(["trial", "y", "b", "ann"])
    );
}

fn rule() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(json!(null)),
        Just(json!("on")),
        Just(json!({"var": "a"})),
        Just(json!(["on", 1])),
        Just(json!([]))
    ];
    leaf.prop_recursive(4, 30, 5, |inner| {
        let operator = prop::sample::select(&["if", "fractional", "and", "!", "in"][..]);
        (operator, prop::collection::vec(inner, 0..5))
            .prop_map(|(operator, operands)| json!({operator: operands}))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_user_reaches_at_most_one_rule_and_gets_its_variant(rules in rule(), a in any::<bool>()) {
        let (state, context) = (state(&rules), json!({"a": a}));
        let lines = state.describe();
        let reached = Vec::from_iter((1..=lines.len()).filter(|number| {
            state.select(&[*number], &[]).is_ok_and(|selection| holds(&selection.condition, &context))
        }));
        prop_assert!(reached.len() <= 1);

        let is_valid = FlagSet::read(&file(&rules)).is_ok_and(|(_, faults)| faults.is_empty());
        if let ([number], true) = (&reached[..], is_valid && rules.is_object()) {
            let line = &lines[number - 1];
            if line.ends_with(": `on`") || line.ends_with(": the default variant") {
                prop_assert_eq!(is_on(&file(&rules), &context), line.ends_with("`on`"));
            }
        }
    }

    #[test]
    fn any_rules_can_be_overlaid_and_edited(rules in rule()) {
        let condition = eligibility(&rules);
        prop_assert!(condition.is_boolean() || condition["if"].is_array());
        if let Ok(edited) = set_percentage(&file(&rules), "f", "on", 10) {
            prop_assert!(FlagSet::read(&edited).is_ok());
        }
    }
}
