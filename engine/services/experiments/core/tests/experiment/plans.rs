//! Plans as users write them, and their validation errors.

use crate::data::{DAY, Data, plan};
use holdfast_experiment::{Design, Horizon, Sizing};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The start of the plan below.
const START: i64 = 10_957 * DAY;
const YAML: &str = "# A comment
name: checkout
description: One page sells more
variants:
  new: 10%
  control: 90%
flag: checkout
traffic: 50 %
layer: shop
holdout: {name: year, share: '2,5%'}
start: 2000-01-01T00:00:00Z
duration: 2 weeks
units_per_day: 5000
look_every: 12h
prior: 10%
metrics:
  - name: bought
    type: conversion
    event: e
    baseline: 0.1
    mde: 5%
  - {name: spent, kind: sum, event: e, cuped: 7d, cap: 500, role: secondary}
  - {name: basket, kind: ratio, numerator: {sum: e}, denominator: {count: e}}
  - {name: slow, kind: quantile, quantile: 95%, event: e, role: guardrail, better: lower, margin: 2%, stops: true}
";

#[test]
fn yaml_and_json_give_the_same_plan() {
    let design = Design::read(YAML).unwrap();
    assert_eq!(design.variants().collect::<Vec<_>>(), ["control", "new"]);
    assert_eq!(
        (design.slots(), design.start, design.look_every()),
        (5_000, Some(START), DAY / 2)
    );
    assert_eq!(design.plan.duration.unwrap().0, 14 * DAY);
    let json = serde_json::to_string_pretty(&design.plan).unwrap();
    for text in [YAML, &json] {
        for text in [
            text.to_owned(),
            format!("\u{feff}{text}"),
            text.replace('\n', "\r\n"),
        ] {
            assert_eq!(Design::read(&text).unwrap().plan, design.plan);
        }
    }
}

#[track_caller]
fn assert_rejected(changes: &Value, words: &str) {
    let reason = Design::read(&plan(changes).to_string())
        .map(|_| changes)
        .unwrap_err()
        .to_string();
    assert!(reason.contains(words), "{changes}: {reason}");
}

#[test]
fn wrong_settings_are_rejected() {
    let factor = |name| json!({"name": name, "levels": ["x", "y+z"]});
    let cases = json!([
        [{"id": "a b"}, "id:"], [{"id": null}, "`id`"], [{"layer": "-"}, "layer:"], [{"trafic": 1}, "unknown field"],
        [{"variants": ["one"]}, "at least two"], [{"variants": ["a", "A"]}, "twice"], [{"variants": ["a", " b"]}, "surrounding whitespace"],
        [{"variants": {"a": 1, "b": 1}}, "no order"], [{"variants": {"control": 1, "b": 0}}, "above 0"],
        [{"variants": {"control": 1, "b": "NaN"}}, "above 0"], [{"variants": "a"}, "write"],
        [{"variants": ["a", {"name": "b", "weight": 1}]}, "or on none"], [{"variants": [{"name": "b", "share": 1}]}, "`share`"],
        [{"variants": (0..33).collect::<Vec<_>>()}, "at most 32"], [{"factors": [factor("a"), factor("b")]}, "on each factor"],
        [{"variants": null, "factors": [factor("a")]}, "at least two"], [{"variants": null, "factors": [factor("a"), factor("b")]}, "`+`"],
        [{"traffic": 50}, "invalid fraction"], [{"traffic": 0}, "traffic:"], [{"alpha": 0.95}, "alpha:"], [{"power": 1}, "power:"],
        [{"prior": 0}, "prior:"], [{"window": 7}, "invalid duration"], [{"window": "-1d"}, "invalid duration"], [{"duration": "0s"}, "duration:"],
        [{"look_every": "0s"}, "look_every:"], [{"units": 0}, "units:"], [{"units_per_day": 0}, "units_per_day:"],
        [{"start": "soon"}, "start:"], [{"unit": ""}, "unit:"], [{"metrics": []}, "at least one"],
        [{"holdout": {"name": "h", "share": 0.9}}, "holdout.share"], [{"holdout": {"name": "", "share": 0.1}}, "holdout.name"],
        [{"method": "group-sequential"}, "requires `units`"], [{"audience": "NL"}, "audience:"],
        [{"audience": {"no_such": [1]}}, "audience:"], [{"audience": {"var": "$flagd.timestamp"}}, "audience:"],
        [{"hypothesis": "x".repeat(70_000)}, "64 KiB"]
    ]);
    for case in cases.as_array().unwrap() {
        assert_rejected(&case[0], case[1].as_str().unwrap());
    }
}

#[test]
fn wrong_metrics_are_rejected() {
    let cases = json!([
        [{"kind": "ratio"}, "a ratio requires"], [{"event": null}, "`event` is required"], [{"numerator": "e"}, "write"],
        [{"kind": "quantile"}, "between 0 and 1"], [{"quantile": 0.5}, "not allowed for other kinds"], [{"quantile": 1}, "not allowed for other kinds"],
        [{"kind": "retention"}, "requires `after`"], [{"after": "1d"}, "later than"], [{"event": ""}, "event:"],
        [{"kind": "quantile", "quantile": 0.5, "cuped": "7d"}, "not supported"], [{"cap": 0}, "`cap`"],
        [{"role": "guardrail"}, "`better`"], [{"margin": 0.1}, "guardrail"], [{"stops": true}, "guardrail"],
        [{"baseline": 1}, "both"], [{"baseline": 1, "effect": 0.1}, "`deviation`"],
        [{"kind": "proportion", "baseline": 0.99, "effect": 0.1}, "with and without the effect"],
        [{"kind": "quantile", "quantile": 0.5, "baseline": 1, "effect": 0.1}, "cannot be planned"],
        [{"baseline": 1, "effect": 1e-12, "deviation": 9}, "too small"]
    ]);
    for case in cases.as_array().unwrap() {
        let mut metric = json!({"name": "m", "kind": "mean", "event": "e"});
        metric
            .as_object_mut()
            .unwrap()
            .extend(case[0].as_object().unwrap().clone());
        assert_rejected(&json!({"metrics": [metric]}), case[1].as_str().unwrap());
    }
}

/// Replaces one value somewhere in a document.
fn mutate(value: &mut Value, with: &Value, rng: &mut ChaCha8Rng) {
    let mut inner: Vec<&mut Value> = match value {
        Value::Object(members) if !members.is_empty() => members.values_mut().collect(),
        Value::Array(items) if !items.is_empty() => items.iter_mut().collect(),
        _ => return value.clone_from(with),
    };
    let at = rng.random_range(0..inner.len());
    mutate(inner[at], with, rng);
}

fn odd_values() -> Value {
    json!([
        null,
        0,
        1,
        -1,
        0.3,
        0.999_999,
        1e-6,
        1e-300,
        1e300,
        u64::MAX,
        "",
        "é",
        "1s",
        "0s",
        "3660d",
        "100%",
        [],
        {},
        true,
        "fixed",
        "group_sequential",
        "none",
        "count",
        "guardrail",
        "lower",
        "2199-12-31T23:59:59Z",
        "1990-01-01T00:00:00Z"
    ])
}

#[test]
fn mutated_plans_never_panic_and_accepted_ones_round_trip() {
    let odd = odd_values();
    let odd = odd.as_array().unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let original = serde_json::to_value(Design::read(YAML).unwrap().plan).unwrap();
    let mut data =
        Data::default()
            .with("control", 180, &[1.0, 2.0, 7.0])
            .with("new", 25, &[0.0, 5.0]);
    for line in data.exposures.iter_mut().chain(&mut data.events) {
        line.time += START;
    }
    let mut accepted = 0;
    for round in 0..12_000 {
        let mut plan = original.clone();
        for _ in 0..=round % 2 {
            mutate(&mut plan, &odd[rng.random_range(0..odd.len())], &mut rng);
        }
        let mut bytes = YAML.as_bytes().to_vec();
        bytes[rng.random_range(0..YAML.len())] = rng.random();
        let text = if round % 5 == 0 {
            String::from_utf8_lossy(&bytes).into_owned()
        } else {
            plan.to_string()
        };
        let Ok(design) = Design::read(&text) else {
            continue;
        };
        accepted += 1;
        let written = serde_json::to_string(&design.plan).unwrap();
        assert_eq!(Design::read(&written).unwrap().plan, design.plan);
        assert!(!Sizing::of(&design).unwrap().text().is_empty());
        if design.variants().eq(["control", "new"]) {
            let horizon = [
                Horizon::Whole,
                Horizon::Running(START + 20 * DAY),
                Horizon::Stopped(START + 9 * DAY),
            ][round % 3];
            crate::reports::assert_finite(&data.report(&design, horizon));
        }
    }
    assert!(accepted > 500, "{accepted}");
}

#[test]
fn a_span_is_serialized_with_one_unit() {
    for (text, json) in [("1h30m", "90m"), ("1w 1d", "8d"), ("2000ms", "2s")] {
        let span: holdfast_experiment::Span = text.parse().expect(text);
        assert_eq!(serde_json::to_value(span).expect(text), json);
    }
}
