//! The streaming join against a plain one.

use crate::data::{DAY, Data, HOUR, Line, design};
use holdfast_experiment::{
    Design, Horizon, Report,
    plan::{Kind, Metric, Term},
};
use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const START: i64 = 10 * DAY;
const DURATION: i64 = 6 * DAY;
const VARIANTS: [&str; 3] = ["control", "one", "two"];
const HORIZONS: [Horizon; 6] = [
    Horizon::Whole,
    Horizon::Running(START - DAY),
    Horizon::Running(START + 4 * DAY),
    Horizon::Running(START + 5 * DAY + 6 * HOUR),
    Horizon::Running(START + 30 * DAY),
    Horizon::Stopped(START + 5 * DAY + 6 * HOUR),
];

fn all_kinds(is_clustered: bool) -> Design {
    let cuped = (!is_clustered).then_some("2d");
    let mut design = design(
        &json!({"variants": VARIANTS, "window": "2d", "duration": "6d",
            "cluster": is_clustered.then_some("company"), "metrics": [
            {"name": "share", "kind": "proportion", "event": "a", "window": "1d"},
            {"name": "back", "kind": "retention", "event": "a", "after": "1d", "window": "3d"},
            {"name": "count", "kind": "count", "event": "b", "cap": 2},
            {"name": "mean", "kind": "mean", "event": "a", "cuped": cuped},
            {"name": "capped", "kind": "mean", "event": "b", "cap": 50},
            {"name": "ratio", "kind": "ratio", "numerator": {"sum": "a"}, "denominator": {"count": "b"}},
            {"name": "slow", "kind": "quantile", "event": "b", "quantile": 0.75},
        ]}),
    );
    design.start = Some(START);
    design
}

/// Draws rows whose times lie on a coarse grid or a microsecond beside it, so that many are at the edge of a window.
fn draw(rng: &mut ChaCha8Rng) -> Data {
    let time = |rng: &mut ChaCha8Rng, days: i64| {
        START + rng.random_range(-4..4 * days) * 6 * HOUR + [-1, 0, 0, 1][rng.random_range(0..4)]
    };
    let mut data = Data::default();
    for _ in 0..700 {
        let unit = rng.random_range(0..400_usize);
        let arm = (unit % 120 + usize::from(rng.random_bool(0.02))) % 3;
        data.exposures.push(Line {
            cluster: Some(format!("c{}", unit % 120)),
            experiment: rng.random_bool(0.05).then(|| format!("other{unit}")),
            ..Line::new(time(rng, 7), &format!("ü{unit}"), VARIANTS[arm], None)
        });
    }
    for id in 0..8_000 {
        let unit = format!("ü{}", rng.random_range(0..420));
        let name = ["a", "b", "c"][id % 3];
        let value = rng
            .random_bool(0.9)
            .then(|| f64::from(rng.random_range(-1_000..9_000)) / 100.0);
        let mut line = Line::new(time(rng, 10), &unit, name, value);
        if rng.random_bool(0.6) {
            line.id = Some(id.to_string());
            data.events
                .extend(vec![line.clone(); rng.random_range(0..3)]);
        }
        data.events.push(line);
    }
    data
}

fn end_of(horizon: Horizon) -> i64 {
    match horizon {
        Horizon::Whole => i64::MAX,
        Horizon::Running(time) | Horizon::Stopped(time) => time,
    }
}

/// Returns the first exposure of each unit that counts, with all its distinct events.
fn plain_join<'a>(
    data: &'a Data,
    design: &Design,
    horizon: Horizon,
) -> Vec<(&'a Line, Vec<&'a Line>)> {
    let end = end_of(horizon);
    let counts = |line: &&Line| {
        line.experiment.is_none() && (START..end.min(START + DURATION)).contains(&line.time)
    };
    let exposures: Vec<&Line> = data.exposures.iter().filter(counts).collect();
    let names: BTreeSet<&String> = exposures.iter().map(|line| &line.unit).collect();
    let unit = |name: &String| {
        let unit_exposures = exposures.iter().filter(|line| line.unit == *name);
        let first = *unit_exposures.min_by_key(|line| line.time)?;
        let is_related = |line: &Line| {
            line.unit == *name || (design.plan.cluster.is_some() && line.cluster == first.cluster)
        };
        let is_mixed = exposures
            .iter()
            .any(|line| is_related(line) && line.name != first.name);
        let mut ids = BTreeSet::new();
        let events = data
            .events
            .iter()
            .filter(|line| line.unit == *name && line.time < end);
        let events = events.filter(|line| line.id.as_ref().is_none_or(|id| ids.insert(id)));
        (!is_mixed).then_some((first, events.collect()))
    };
    names.into_iter().filter_map(unit).collect()
}

/// Returns a metric among some units, and its standard error where the formula is the textbook's.
fn plain_value(
    metric: &Metric,
    design: &Design,
    units: &[&(&Line, Vec<&Line>)],
) -> (Option<f64>, Option<f64>) {
    let span = metric.after.unwrap_or_default().0..metric.window.unwrap_or(design.plan.window).0;
    let mut groups = BTreeMap::new();
    let mut values = Vec::new();
    for (first, events) in units {
        let of = |name: &str| -> Vec<Option<f64>> {
            let counts =
                |line: &&&Line| line.name == name && span.contains(&(line.time - first.time));
            events
                .iter()
                .filter(counts)
                .map(|line| line.value)
                .collect()
        };
        let term = |term: &Option<Term>| match term.as_ref().unwrap() {
            Term::Sum(name) => of(name).iter().flatten().sum(),
            Term::Count(name) => of(name).len() as f64,
        };
        let matching = of(metric.event.as_deref().unwrap_or(""));
        let cap = metric.fixed_cap().unwrap_or(f64::MAX);
        values.extend(matching.iter().flatten().copied());
        let (y, x) = match metric.kind {
            Kind::Proportion | Kind::Retention => (f64::from(!matching.is_empty()), 1.0),
            Kind::Count => (cap.min(matching.len() as f64), 1.0),
            Kind::Mean | Kind::Quantile => (cap.min(matching.iter().flatten().sum()), 1.0),
            Kind::Ratio => (term(&metric.numerator), term(&metric.denominator)),
        };
        let key = design
            .plan
            .cluster
            .as_ref()
            .and(first.cluster.as_ref())
            .unwrap_or(&first.unit);
        let total = groups.entry(key).or_insert((0.0, 0.0));
        *total = (total.0 + y, total.1 + x);
    }
    if let Some(share) = metric.quantile {
        values.sort_by(f64::total_cmp);
        let position = share.0 * values.len().saturating_sub(1) as f64;
        let ends = values
            .get(position as usize)
            .zip(values.get(position.ceil() as usize));
        return (
            ends.map(|(low, high)| low + position.fract() * (high - low)),
            None,
        );
    }
    let (y, x) = groups
        .values()
        .fold((0.0, 0.0), |sum, (y, x)| (sum.0 + y, sum.1 + x));
    let n = groups.len() as f64;
    let value = y / x;
    let squares: f64 = groups
        .values()
        .map(|(y, x)| (y - value * x) * (y - value * x))
        .sum();
    let has_error = x > 0.0 && n > 1.0 && metric.cuped.is_none();
    (
        (x > 0.0).then_some(value),
        has_error.then(|| (squares * n / (n - 1.0)).sqrt() / x),
    )
}

/// Returns the first thing in which a report differs from the plain join.
fn difference(report: &Report, data: &Data, design: &Design, horizon: Horizon) -> Option<String> {
    let units = plain_join(data, design, horizon);
    let last_look = match horizon {
        Horizon::Running(time) => time - time % DAY,
        _ => end_of(horizon),
    };
    let is_same =
        |a: Option<f64>, b: Option<f64>| a.zip(b).map_or(a == b, |(a, b)| (a - b).abs() < 1e-9);
    for (metric, result) in design.plan.metrics.iter().zip(&report.metrics) {
        let window = metric.window.unwrap_or(design.plan.window).0;
        for (found, share) in result.variants.iter().zip(&report.split.variants) {
            let mut arm_units: Vec<_> = units
                .iter()
                .filter(|(first, _)| first.name == found.variant)
                .collect();
            let all = arm_units.len() as u64;
            let (so_far, _) = plain_value(metric, design, &arm_units);
            arm_units.retain(|(first, _)| first.time + window <= last_look);
            let (value, stderr) = plain_value(metric, design, &arm_units);
            let is_right = (share.units, found.units) == (all, arm_units.len() as u64)
                && is_same(found.value, value)
                && is_same(found.so_far, so_far)
                && (stderr.is_none() || is_same(found.stderr, stderr));
            if !is_right {
                return Some(format!(
                    "{} {horizon:?}: {found:?} is not {} {value:?} {stderr:?} {so_far:?}",
                    metric.name,
                    arm_units.len()
                ));
            }
        }
    }
    None
}

#[test]
fn all_kinds_of_metrics_agree_with_a_plain_join() {
    for seed in 0..6 {
        let data = draw(&mut ChaCha8Rng::seed_from_u64(seed));
        let design = all_kinds(seed % 2 == 1);
        for horizon in HORIZONS {
            assert_eq!(
                difference(&data.report(&design, horizon), &data, &design, horizon),
                None
            );
        }
    }
}

#[test]
fn reference_join_detects_the_mutants() {
    let data = draw(&mut ChaCha8Rng::seed_from_u64(0));
    let horizon = HORIZONS[3];
    for bug in [
        "repeated-events-counted",
        "arrival-decides",
        "mixed-units-kept",
        "open-windows-counted",
        "window-end-included",
        "events-as-units",
    ] {
        let design = all_kinds(false);
        let selection = holdfast_planted::select(Some(bug));
        let report = data.report(&design, horizon);
        drop(selection);

        let found = difference(&report, &data, &design, horizon);
        assert_eq!(found.is_some(), cfg!(debug_assertions), "{bug}");
    }
}

#[test]
fn report_is_identical_regardless_of_row_order_and_pass_count() {
    for seed in 0..4 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut data = draw(&mut rng);
        let mut design = all_kinds(seed % 2 == 1);
        design.start = design.start.filter(|_| seed < 2);
        // Some copies of events disagree in time and value.
        let copies = data.events[..500].iter().map(|line| Line {
            time: line.time + 7 * HOUR,
            value: Some(3.3),
            ..line.clone()
        });
        data.events.extend(copies.collect::<Vec<_>>());
        for horizon in HORIZONS {
            let expected = format!("{:?}", data.report(&design, horizon));
            for bytes in [1 << 20, 4_000, 300] {
                data.exposures.shuffle(&mut rng);
                data.events.shuffle(&mut rng);
                let (report, passes) = data.report_within(&design, horizon, bytes);
                assert!(
                    format!("{report:?}") == expected,
                    "{seed} {horizon:?} {bytes}"
                );
                assert!(horizon != Horizon::Whole || (passes > 1) == (bytes < 1 << 20));
            }
        }
    }
}

#[test]
fn repeated_rows_change_no_result() {
    let data = draw(&mut ChaCha8Rng::seed_from_u64(9));
    let design = all_kinds(false);
    let mut twice = data.clone();
    twice.exposures.extend(data.exposures.iter().cloned());
    twice
        .events
        .extend(data.events.iter().filter(|line| line.id.is_some()).cloned());
    let [one, two] = [data, twice].map(|data| data.report(&design, Horizon::Whole));
    assert_eq!((one.split, one.metrics), (two.split, two.metrics));
    assert!(two.repeated_events > one.repeated_events);
}
