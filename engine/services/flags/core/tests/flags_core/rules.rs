//! Rules: what people write, what is refused, and that nothing of a context makes them fail.

use holdfast_flags::{Fault, FlagSet, Reason, Step, difference};
use proptest::prelude::*;
use serde_json::{Value, json};

const NOW: u64 = 1_766_000_000;

fn set(rules: &Value) -> FlagSet {
    let (set, faults) = read(rules);
    assert_eq!(faults, [], "{rules}");
    set
}

fn read(rules: &Value) -> (FlagSet, Vec<Fault>) {
    let file = json!({
        "$evaluators": {
            "isStaff": {"ends_with": [{"var": "email"}, "@example.org"]},
            "isTester": {"and": [{"$ref": "isStaff"}, {"var": "tests"}]},
        },
        "flags": {"a": {
            "variants": {"on": true, "off": false, "true": true, "false": false, "7": true},
            "defaultVariant": "off",
            "targeting": rules,
        }},
    });
    FlagSet::read(&file.to_string()).expect("a set")
}

/// The variant, or `None` if no rule has chosen any.
fn chosen(rules: &Value, context: &Value) -> Option<String> {
    let set = set(rules);
    let evaluation = set.evaluate("a", context, NOW);
    (evaluation.reason == Reason::TargetingMatch)
        .then(|| evaluation.variant.expect("a variant").to_owned())
}

#[test]
fn operators_follow_jsonlogic_semantics() {
    let context = json!({
        "email": "ann@example.org", "tests": true, "age": 18, "tags": ["a", "b"], "app": {"version": "v2.4"},
        "orders": [{"total": 5}, {"total": 12}], "empty": "", "zero": 0, "text": "10",
    });
    for (rule, holds) in [
        (json!({"==": [{"var": "text"}, 10]}), true),
        (json!({"===": [{"var": "text"}, 10]}), false),
        (json!({"!==": [{"var": "text"}, 10]}), true),
        (json!({"<": [17, {"var": "age"}, 19]}), true),
        (json!({"<=": [18, {"var": "age"}, 17]}), false),
        (json!({"<": [{"var": "nobody"}, 19]}), false),
        (json!({">": [{"var": "nobody"}, -1]}), false),
        (json!({"<": [{"var": "email"}, 19]}), false),
        (json!({"in": ["b", {"var": "tags"}]}), true),
        (json!({"in": ["ann", {"var": "email"}]}), true),
        (json!({"in": ["b", {"var": "nobody"}]}), false),
        (json!({"in": [18, [17, 18.0]]}), true),
        (json!({"==": [{"var": "orders.1.total"}, 12]}), true),
        (json!({"==": [{"var": ["nobody", 4]}, 4]}), true),
        (json!({"==": [{"+": [1, "2", 3]}, 6]}), true),
        (json!({"==": [{"-": 3}, -3]}), true),
        (json!({"==": [{"%": [{"var": "age"}, 5]}, 3]}), true),
        (json!({"==": [{"/": [1, 0]}, 1]}), false),
        (json!({"==": [{"max": [1, 5, 3]}, 5]}), true),
        (
            json!({"==": [{"substr": ["jsonlogic", -5]}, "logic"]}),
            true,
        ),
        (
            json!({"==": [{"substr": ["jsonlogic", 1, -5]}, "son"]}),
            true,
        ),
        (
            json!({"==": [{"cat": ["a", 1.0, null, true]}, "a1true"]}),
            true,
        ),
        (json!({"!": [{"missing": ["email", "age"]}]}), true),
        (
            json!({"==": [{"cat": {"missing": ["email", "empty", "x"]}}, "empty,x"]}),
            true,
        ),
        (json!({"!": {"missing_some": [1, ["x", "email"]]}}), true),
        (
            json!({"all": [{"var": "orders"}, {">": [{"var": "total"}, 4]}]}),
            true,
        ),
        (
            json!({"some": [{"var": "orders"}, {">": [{"var": "total"}, 11]}]}),
            true,
        ),
        (
            json!({"none": [{"var": "orders"}, {">": [{"var": "total"}, 11]}]}),
            false,
        ),
        (json!({"all": [[], true]}), false),
        (
            json!({"==": [{"reduce": [{"var": "orders"}, {"+": [{"var": "accumulator"}, {"var": "current.total"}]}, 0]}, 17]}),
            true,
        ),
        (
            json!({"==": [{"cat": {"map": [{"filter": [{"var": "orders"}, {"<": [{"var": "total"}, 9]}]}, {"var": "total"}]}}, "5"]}),
            true,
        ),
        (
            json!({"sem_ver": [{"var": "app.version"}, ">=", "2.4.0"]}),
            true,
        ),
        (
            json!({"sem_ver": [{"var": "app.version"}, "~", "2.4.9"]}),
            true,
        ),
        (json!({"sem_ver": ["2.4.0-rc.1", "<", "2.4.0"]}), true),
        (json!({"$ref": "isTester"}), true),
        (json!({"==": [{"var": "$flagd.timestamp"}, NOW]}), true),
        (json!({"==": [{"var": "$flagd.flagKey"}, "a"]}), true),
        (
            json!({"or": [{"var": "empty"}, {"var": "zero"}, {"var": "tags"}]}),
            true,
        ),
        (
            json!({"==": [{"cat": {"merge": [{"var": "tags"}, "c", ["d"]]}}, "a,b,c,d"]}),
            true,
        ),
    ] {
        let rules = json!({"if": [rule, "on", null]});
        assert_eq!(chosen(&rules, &context).is_some(), holds, "{rules}");
    }
}

#[test]
fn a_rule_may_name_a_variant_without_if() {
    let context = json!({"email": "a@example.org", "seven": 7});
    assert_eq!(
        chosen(&json!({"$ref": "isStaff"}), &context).as_deref(),
        Some("true")
    );
    assert_eq!(
        chosen(&json!({"var": "seven"}), &context).as_deref(),
        Some("7")
    );
    assert_eq!(chosen(&json!({"var": "nobody"}), &context), None);
}

#[test]
fn errors_give_location_and_reason() {
    for (rules, field, reason) in [
        (json!({"iff": [1, 2]}), "targeting.iff", "unknown operator"),
        (
            json!({"endsWith": ["a", "b"]}),
            "targeting.endsWith",
            "did you mean `ends_with`?",
        ),
        (
            json!({"if": [{"and": [true, {"no": 1}]}, "on"]}),
            "targeting.if[0].and[1].no",
            "unknown operator",
        ),
        (json!({"==": [1]}), "targeting.==", "at least 2 arguments"),
        (
            json!({"var": "a", "or": "b"}),
            "targeting",
            "one, its operator",
        ),
        (json!({"$ref": "nobody"}), "targeting.$ref", "`nobody`"),
        (
            json!({"fractional": [["on", 1.5]]}),
            "targeting.fractional",
            "non-negative integer",
        ),
        (
            json!({"fractional": [["on", 2_147_483_647], ["off", 1]]}),
            "targeting.fractional",
            "2147483647",
        ),
        (
            json!({"sem_ver": ["1", "like", "1"]}),
            "targeting.sem_ver",
            "operators are",
        ),
        (json!([1]), "targeting", "must be an object"),
    ] {
        let (_, faults) = read(&rules);
        let [fault] = faults.as_slice() else {
            panic!("{rules}: {faults:?}");
        };
        assert_eq!(fault.field, format!("flags.a.{field}"), "{rules}");
        assert!(fault.reason.contains(reason), "{rules}: {fault}");
    }
    for (text, line, message) in [
        (
            "{\n \"flags\": {\n  \"a\": {\"variants\": {\"x\": 1,\n \"x\": 2}}}}",
            3,
            "flags.a.variants.x: duplicate key",
        ),
        (
            "{\n \"flags\": {\n  \"a\": {\"variants\": {\"x\": 1,\n \"y\": \"2\"}}}}",
            4,
            "the others are numbers",
        ),
        (
            "{\n \"flags\": {\n  \"a\": {\"variants\": {\"x\": 1},\n \"default_variant\": \"x\"}}}",
            4,
            "did you mean `defaultVariant`?",
        ),
        ("{\n \"flags\": {,}}", 2, "invalid JSON"),
        ("[]", 1, "a JSON object with `flags`"),
        ("{}", 1, "flags: is missing"),
    ] {
        let fault = FlagSet::read(text).expect_err(text);
        assert_eq!(fault.line, line, "{fault}");
        assert!(fault.to_string().contains(message), "{fault}");
    }
}

#[test]
fn likely_mistakes_produce_warnings() {
    for (rules, message) in [
        (json!({"fractional": [["on", 10]]}), "all users get it"),
        (json!({"if": [true, "of", "on"]}), "can select `of`"),
    ] {
        let (_, faults) = read(&rules);
        let [doubt] = faults.as_slice() else {
            panic!("{rules}: {faults:?}");
        };
        assert!(doubt.is_doubt && doubt.reason.contains(message), "{doubt}");
    }
    let text = r#"{"flags": {"a": {"variants": {"on": 1}, "enabled": false, "targeting": {"if": [true, true]}}}}"#;
    let (_, faults) = FlagSet::read(text).expect("a set");
    let fields: Vec<&str> = faults.iter().map(|fault| fault.field.as_str()).collect();
    assert_eq!(
        fields,
        ["flags.a.enabled", "flags.a.targeting"],
        "{faults:?}"
    );
    assert!(faults.iter().all(|fault| fault.is_doubt));
}

#[test]
fn cyclic_or_too_deeply_nested_shared_rules_are_errors() {
    let round = json!({
        "$evaluators": {"a": {"!": {"$ref": "b"}}, "b": {"!": {"$ref": "a"}}},
        "flags": {"x": {"variants": {"true": 1}, "targeting": {"$ref": "a"}}},
    });
    let (set, faults) = FlagSet::read(&round.to_string()).expect("a set");
    assert!(
        faults
            .iter()
            .any(|fault| fault.reason.contains("refers to itself")),
        "{faults:?}"
    );
    assert_eq!(set.evaluate("x", &json!({}), NOW).reason, Reason::Error);
    // Each alone is flat, and all together are too deep.
    let mut chain = serde_json::Map::new();
    for at in 0..5_000 {
        chain.insert(
            format!("r{at}"),
            json!({"!": {"$ref": format!("r{}", at + 1)}}),
        );
    }
    chain.insert("r5000".to_owned(), json!(true));
    let deep = json!({"$evaluators": chain, "flags": {}});
    let (_, faults) = FlagSet::read(&deep.to_string()).expect("a set");
    assert!(
        faults
            .iter()
            .any(|fault| fault.reason.contains("rules are nested more than")),
        "{faults:?}"
    );
    let nested = (0..100).fold(json!(true), |inner, _| json!({"!": inner}));
    let (_, faults) = read(&nested);
    assert!(
        faults[0].reason.contains("rules are nested more than"),
        "{faults:?}"
    );
}

#[test]
fn an_evaluation_is_bounded() {
    let items: Vec<u32> = (0..60).collect();
    let both = json!({"cat": [{"var": "accumulator"}, {"var": "accumulator"}]});
    let set = set(&json!({"reduce": [items, both, "x"]}));
    let evaluation = set.evaluate("a", &json!({}), NOW);
    let (_, message) = evaluation.error.expect("it is too much");
    assert!(message.contains("steps"), "{message}");
}

#[test]
fn time_based_rollout_grows_with_the_timestamp() {
    let part = json!({"-": [{"var": "$flagd.timestamp"}, NOW]});
    let set = set(
        &json!({"fractional": [["on", part], ["off", {"-": [NOW + 100, {"var": "$flagd.timestamp"}]}]]}),
    );
    let mut before = 0;
    for time in (0..=100).step_by(10) {
        let is_on = |user: &u32| {
            let context = json!({"targetingKey": format!("u{user}")});
            set.evaluate("a", &context, NOW + time).variant == Some("on")
        };
        let on = (0..1000).filter(is_on).count();
        assert!(on >= before, "{on} after {before}");
        assert!(on.abs_diff(10 * time as usize) < 60, "{on} at {time} %");
        before = on;
    }
}

#[test]
fn an_explanation_names_attributes_conditions_and_bucket() {
    let set = set(
        &json!({"if": [{"==": [{"var": "plan"}, "pro"]}, {"fractional": [["on", 1], ["off", 99]]}, "off"]}),
    );
    let context = json!({"plan": "pro", "targetingKey": "u1"});
    let (evaluation, steps) = set.explain("a", &context, NOW);
    assert_eq!(evaluation, set.evaluate("a", &context, NOW));
    let lines: Vec<String> = steps.iter().map(Step::to_string).collect();
    assert_eq!(lines[0], r#"plan is "pro""#);
    assert_eq!(lines[1], r#"{"==":[{"var":"plan"},"pro"]} is true"#);
    assert!(
        lines[2].starts_with("`au1` is in bucket ") && lines[2].contains(" of 100"),
        "{lines:?}"
    );
}

#[test]
fn diff_lists_the_users_whose_variant_changes() {
    let rollout = |share: u32| set(&json!({"fractional": [["on", share], ["off", 100 - share]]}));
    let users: Vec<Value> = (0..1000)
        .map(|user| json!({"targetingKey": format!("u{user}")}))
        .collect();
    let changed = difference(&rollout(10), &rollout(30), &users, NOW);
    let [flag] = changed.as_slice() else {
        panic!("{changed:?}");
    };
    let [gained] = flag.moves.as_slice() else {
        panic!("only into one direction: {changed:?}");
    };
    assert_eq!((gained.from.as_str(), gained.to.as_str()), ("off", "on"));
    assert!(
        gained.contexts.len().abs_diff(200) < 50,
        "{}",
        gained.contexts.len()
    );
    assert_eq!(difference(&rollout(10), &rollout(10), &users, NOW), []);
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        "[a-c0-9.]{0,4}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let operators = prop::sample::select(
            &[
                "var",
                "missing",
                "missing_some",
                "if",
                "==",
                "!=",
                "===",
                "!==",
                "<",
                "<=",
                ">",
                ">=",
                "!",
                "!!",
                "and",
                "or",
                "+",
                "-",
                "*",
                "/",
                "%",
                "min",
                "max",
                "in",
                "cat",
                "substr",
                "merge",
                "map",
                "filter",
                "all",
                "some",
                "none",
                "reduce",
                "starts_with",
                "ends_with",
                "sem_ver",
                "fractional",
                "a",
                "b",
            ][..],
        );
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            (operators, prop::collection::vec(inner, 0..4))
                .prop_map(|(name, values)| json!({name: values})),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(2_000) })]

    #[test]
    fn evaluation_of_arbitrary_rules_is_deterministic_and_never_panics(rules in any_value(), context in any_value()) {
        let (set, _) = read(&rules);
        let evaluation = set.evaluate("a", &context, NOW);
        prop_assert_eq!(&evaluation, &set.evaluate("a", &context, NOW));
        prop_assert_eq!(&evaluation, &set.explain("a", &context, NOW).0);
    }

    #[test]
    fn parser_does_not_panic_on_arbitrary_text(text in "[\\[\\]{}:,\"a-c0-9 \n]{0,40}") {
        let _ = FlagSet::read(&text);
    }
}

/// Rules inside each other are evaluated on the stack.
#[test]
fn deep_rules_in_a_long_flag_chain_do_not_overflow_the_stack() {
    let row = |depth: u32| {
        let flag = |number: u32| {
            let condition = json!({"==": [{"variant_of": format!("f{}", number + 1)}, "on"]});
            let deep = (0..depth).fold(condition, |rule, _| json!({"and": [rule]}));
            let rules = if number == 20 {
                json!({})
            } else {
                json!({"if": [deep, "on", "off"]})
            };
            let flag = json!({"variants": {"on": true, "off": false}, "defaultVariant": "on", "targeting": rules});
            (format!("f{number}"), flag)
        };
        let flags: serde_json::Map<String, Value> = (0..=20).map(flag).collect();
        FlagSet::read(&json!({ "flags": flags }).to_string()).expect("a set")
    };
    let (set, faults) = row(50);
    assert_eq!(faults, []);
    assert_eq!(set.evaluate("f0", &json!({}), NOW).variant, Some("on"));
    let (_, faults) = row(60);
    assert!(
        faults[0].reason.contains("rules are nested more than"),
        "{faults:?}"
    );
}
