//! The rules of flags, the assigner and the analysis must agree on who gets which variant.

use crate::data::{Data, Line, design};
use holdfast_experiment::{Assigner, Assignment, Design, Horizon, Skip};
use holdfast_flags::FlagSet;
use serde_json::{Map, Value, json};

const UNITS: usize = 20_000;

fn assigner(design: &Design, first_slot: u32) -> Assigner {
    Assignment { design, first_slot }.assigner().unwrap()
}

fn flag_file(design: &Design, first_slot: u32) -> (FlagSet, Vec<String>) {
    let assignment = Assignment { design, first_slot };
    let mut flags = Map::new();
    let mut keys = Vec::new();
    for (key, names, condition, rule) in assignment.rules() {
        let variants: Map<String, Value> = names
            .iter()
            .map(|name| ((*name).to_owned(), json!(name)))
            .collect();
        let flag = json!({"state": "ENABLED", "variants": variants, "defaultVariant": null, "targeting": {"if": [condition, rule, null]}});
        flags.insert(key.to_owned(), flag);
        keys.push(key.to_owned());
    }
    let (set, faults) = FlagSet::read(&json!({"flags": flags}).to_string()).unwrap();
    assert!(faults.iter().all(|error| error.is_doubt), "{faults:?}");
    (set, keys)
}

fn key(at: u64) -> Value {
    match at % 5 {
        0 => json!(at),
        1 => json!(format!("ユーザー😀é{at}")),
        2 => json!(-(at as i64)),
        3 => json!((1 << 53) - at),
        _ => json!(format!("user-{at}")),
    }
}

fn text(key: &Value) -> String {
    key.as_str().map_or(key.to_string(), str::to_owned)
}

#[test]
fn flags_assigner_and_analysis_agree() {
    let factors = json!([{"name": "a", "levels": ["x", "y"], "flag": "f"}, {"name": "b", "levels": {"control": 1, "p": 2, "q": 3}, "flag": "g"}]);
    for changes in [
        json!({"flag": "f"}),
        json!({"flag": "f", "variants": {"control": 90, "ä": 7, "b": 3}, "unit": "user", "salt": "grüße"}),
        json!({"flag": "f", "cluster": "company", "traffic": "40%", "layer": "l", "holdout": {"name": "h", "share": 0.1}}),
        json!({"variants": null, "factors": factors, "audience": {"==": [{"var": "country"}, "NL"]}}),
    ] {
        let design = design(&changes);
        let first_slot = if design.plan.layer.is_some() {
            1_500
        } else {
            0
        };
        let (set, flags) = flag_file(&design, first_slot);
        let assigner = assigner(&design, first_slot);
        let mut data = Data::default();
        for at in 0..3_000 {
            let country = if at % 7 == 0 { "DE" } else { "NL" };
            let context =
                json!({design.unit(): key(at), "company": key(at / 3), "country": country});
            let levels: Option<Vec<&str>> = flags
                .iter()
                .map(|flag| set.evaluate(flag, &context, 0).variant)
                .collect();
            let variant = assigner.assign(&context).ok();
            assert_eq!(levels.map(|levels| levels.join("+")), variant, "{context}");
            data.exposures.extend(variant.map(|variant| Line {
                cluster: Some(text(&key(at / 3))),
                ..Line::new(0, &text(&key(at)), &variant, None)
            }));
        }
        let is_warned = |data: &Data| {
            data.report(&design, Horizon::Whole)
                .text()
                .contains("a different variant than the flag")
        };
        let report = data.report(&design, Horizon::Whole);
        assert!(
            data.exposures.len() > 900 && report.split.is_healthy,
            "{}",
            report.text()
        );
        assert!(!is_warned(&data), "{changes}: {:?}", report.warnings);
        let other = design
            .variants()
            .find(|name| *name != data.exposures[0].name);
        data.exposures[0].name = other.unwrap().to_owned();
        assert!(is_warned(&data));
    }
}

#[test]
fn context_without_a_unit_or_cluster_id_is_not_assigned() {
    let design = design(&json!({"flag": "f", "unit": "user", "cluster": "company"}));
    let (set, _) = flag_file(&design, 0);
    let assigner = assigner(&design, 0);
    for context in [
        json!({}),
        json!({"user": "u"}),
        json!({"company": "c"}),
        json!({"user": null, "company": "c"}),
        json!({"user": "u", "company": null}),
        json!({"user": "", "company": "c"}),
    ] {
        assert_eq!(assigner.assign(&context), Err(Skip::Unnamed), "{context}");
        assert_eq!(set.evaluate("f", &context, 0).variant, None, "{context}");
    }
    assert!(assigner.assign(&json!({"user": 0, "company": 0})).is_ok());
}

fn outcomes(changes: &Value, first_slot: u32) -> Vec<Result<String, Skip>> {
    let assigner = assigner(&design(changes), first_slot);
    (0..UNITS)
        .map(|at| assigner.assign(&json!({"targetingKey": format!("user-{at}")})))
        .collect()
}

#[track_caller]
fn assert_share(holds: impl Fn(usize) -> bool, expected: f64) {
    let share = (0..UNITS).filter(|at| holds(*at)).count() as f64 / UNITS as f64;
    let noise = (expected * (1.0 - expected) / UNITS as f64).sqrt();
    assert!(
        (share - expected).abs() <= 4.0 * noise,
        "{share} is not {expected}"
    );
}

#[test]
fn experiments_in_a_layer_are_mutually_exclusive() {
    let first = outcomes(&json!({"id": "one", "layer": "l", "traffic": 0.3}), 0);
    let two = outcomes(&json!({"id": "two", "layer": "l", "traffic": 0.7}), 3_000);
    let apart = outcomes(&json!({"id": "three", "layer": "k", "traffic": 0.5}), 0);
    assert_share(|at| first[at].is_ok() != two[at].is_ok(), 1.0);
    assert_share(|at| first[at].as_deref() == Ok("new"), 0.15);
    assert_share(|at| first[at].is_ok() && apart[at].is_ok(), 0.15);
}

#[test]
fn factors_holdouts_and_experiments_are_independent() {
    let factors = json!([{"name": "a", "levels": [0, 1]}, {"name": "b", "levels": [0, 1]}]);
    let with_holdout = outcomes(
        &json!({"variants": null, "factors": factors, "holdout": {"name": "h", "share": "20%"}}),
        0,
    );
    let other = outcomes(
        &json!({"id": "other", "holdout": {"name": "g", "share": "50%"}}),
        0,
    );
    for arm in ["0+0", "0+1", "1+0", "1+1"] {
        assert_share(|at| with_holdout[at].as_deref() == Ok(arm), 0.2);
        assert_share(
            |at| with_holdout[at].as_deref() == Ok(arm) && other[at].as_deref() == Ok("new"),
            0.05,
        );
    }
    assert_share(|at| with_holdout[at].is_err() && other[at].is_err(), 0.1);
}

#[test]
fn a_plan_with_the_salt_of_a_holdout_measures_it() {
    let with_holdout = outcomes(&json!({"holdout": {"name": "h", "share": "7%"}}), 0);
    let measured = outcomes(
        &json!({"id": "all", "salt": "holdout/h", "variants": {"control": 7, "rest": 93}}),
        0,
    );
    assert_share(|at| with_holdout[at] == Err(Skip::Holdout), 0.07);
    assert_share(
        |at| with_holdout[at].is_err() == (measured[at].as_deref() == Ok("control")),
        1.0,
    );
}
