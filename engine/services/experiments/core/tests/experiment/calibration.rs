//! False alarms and power, with few experiments. The example `false_alarms` takes many.

use crate::data::{DAY, Data, Line, design};
use holdfast_experiment::{Horizon, Sizing, calibration::CASES, report::Decision};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

#[test]
fn false_positive_rates_stay_within_tolerance() {
    for case in CASES {
        let alarms = case.false_alarms(7, 400);
        let expected = 400.0 * case.promise;
        assert!(
            f64::from(alarms) <= expected + 3.5 * expected.sqrt(),
            "{}: {alarms}",
            case.name
        );
    }
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "planted bugs need debug assertions")]
fn mutants_inflate_the_false_positive_rate() {
    if holdfast_fixtures::left_out() {
        return;
    }
    for (name, bug) in [
        ("sequential-proportion", "peeking"),
        ("sequential-skewed-mean", "peeking"),
        ("sequential-clusters", "peeking"),
        ("sequential-benjamini-hochberg", "peeking"),
        ("ratio", "events-as-units"),
    ] {
        let case = CASES.iter().find(|case| case.name == name).unwrap();
        let _bug = holdfast_planted::select(Some(bug));
        let alarms = case.false_alarms(7, 1_000);
        println!("{name} with {bug}: {alarms} of 1,000");
        assert!(alarms > 100, "{name}: {alarms}");
    }
}

#[test]
fn planned_sizes_have_the_planned_power() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    for (method, share) in [
        ("fixed", 0.5),
        ("fixed", 0.2),
        ("fixed", 0.8),
        ("sequential", 0.5),
        ("group_sequential", 0.5),
    ] {
        let design = design(
            &json!({"method": method, "variants": {"control": 1.0 - share, "new": share},
            "metrics": [{"name": "m", "kind": "proportion", "event": "e", "baseline": 0.2, "effect": "50%"}]}),
        );
        let units = Sizing::of(&design).unwrap().units.unwrap() as i64;
        let wins = (0..1_000).filter(|_| {
            let mut data = Data::default();
            for unit in 0..units {
                let (variant, chance) = if rng.random_bool(share) {
                    ("new", 0.3)
                } else {
                    ("control", 0.2)
                };
                let line = |name| Line::new(unit * 7 * DAY / units, &unit.to_string(), name, None);
                data.exposures.push(line(variant));
                data.events
                    .extend(rng.random_bool(chance).then(|| line("e")));
            }
            data.report(&design, Horizon::Whole).decision == Decision::Ship
        });
        let wins = wins.count();
        println!("{method} with {share}: {wins} of 1,000 at {units} units");
        // The count has a standard deviation of 13.
        assert!((765..900).contains(&wins), "{method} {share}: {wins}");
    }
}

#[test]
fn fast_path_finds_the_same_alarms_as_daily_reports() {
    holdfast_experiment::calibration::check_fast_path();
}
