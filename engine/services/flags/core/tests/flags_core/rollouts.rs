//! Ids, edits, the rules of experiments, and evaluation for browsers.

use holdfast_flags::{
    FlagSet, Library, add_flag,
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
fn a_64_bit_id_equals_itself_and_its_digits_but_not_its_neighbour() {
    let id = json!({"var": "id"});
    for condition in [
        json!({"in": [id, [7, ID]]}),
        json!({"==": [id, ID]}),
        json!({"===": [id, ID.to_string()]}),
    ] {
        for (given, expected) in [
            (json!(ID), true),
            (json!(ID.to_string()), true),
            (json!(ID + 1), false),
        ] {
            assert_eq!(
                holds(&condition, &json!({"id": given})),
                expected,
                "{condition} {given}"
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

#[test]
fn an_experiment_gets_only_the_users_that_the_rules_leave_open() {
    let (is, is_not) = (
        json!({"==": [{"var": "country"}, "XX"]}),
        json!({"!=": [{"var": "country"}, "XX"]}),
    );
    let split = json!({"fractional": [["on", 1], ["off", 9]]});
    for rules in [
        json!({"if": [is, "off", "on"]}),
        json!({"if": [is, "on"]}),
        json!({"if": [is_not, "on", "off"]}),
        json!({"if": [{"!": is}, "on"]}),
        json!({"if": [is, null, split]}),
        json!({"if": [is_not, split, "off"]}),
        json!({"if": [{"var": "staff"}, "on", {"if": [is, "off", null]}]}),
    ] {
        let shipped = json!({"if": [Shipped::condition("e", []), "on", rules]});
        assert_eq!(layers(&shipped).last().as_ref(), Some(&rules));
        let condition = eligibility(&shipped);
        assert!(
            holds(&condition, &json!({"country": "NL"}))
                && !holds(&condition, &json!({"country": "XX"})),
            "{rules}"
        );
    }
    assert_eq!(
        [json!({}), split].map(|rules| eligibility(&rules)),
        [true, true]
    );
}

#[test]
fn libraries_receive_a_shipped_variant_with_its_exclusions() {
    let own = json!({"if": [{"==": [{"var": "country"}, "XX"]}, "off", null]});
    let definition =
        file(&json!({"if": [Shipped::condition("e", [eligibility(&own)]), "on", own]}));
    for library in [Library::Unleash, Library::GrowthBook, Library::Flagd] {
        let given = FlagSet::read(&definition)
            .unwrap()
            .0
            .give(&definition, library)
            .file
            .to_string();
        assert!(
            is_on(&given, &json!({"country": "NL"})) && !is_on(&given, &json!({"country": "XX"})),
            "{given}"
        );
    }
}

#[test]
fn a_flag_is_added_and_its_percentage_raised_without_moving_anyone_back() {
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
fn browsers_get_payloads_and_tracking_data_as_the_files_have_them() {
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
    fn any_rules_can_be_overlaid_and_edited(rules in rule()) {
        let condition = eligibility(&rules);
        prop_assert!(condition == true || condition["if"].is_array());
        if let Ok(edited) = set_percentage(&file(&rules), "f", "on", 10) {
            prop_assert!(FlagSet::read(&edited).is_ok());
        }
    }
}
