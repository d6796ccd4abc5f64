//! Simulates complete experiments with no true effect, analyses them daily, and counts false positives.
//!
//! Each one runs the production code: a [`Design`], its variant assignment, [`Exposed`], the join, and reports. The
//! final report shows on which days a false positive is possible, and a daily report is computed only for those days.

use crate::{
    Design, Exposed, Horizon, Report,
    plan::Method,
    quantity::DAY,
    report::{Point, Status},
};
use holdfast_events::{Row, format_time};
use holdfast_statistics::sample_ratio_p;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::{ops::RangeInclusive, sync::Arc};

const UNITS: usize = 1_008;
const CLUSTERS: usize = 120;
/// The number of days on which units arrive.
const DAYS: i64 = 14;
/// The days of the looks (interim analyses). Windows last one day, and the experiment starts at time 0.
const INTERIM_DAYS: RangeInclusive<i64> = 2..=DAYS + 1;

/// A plan, and a data model in which its variants have no effect.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The case name.
    pub name: &'static str,
    /// The nominal false positive rate.
    pub promise: f64,
    /// The plan fields, excluding those common to all cases.
    plan: [&'static str; 3],
    model: DataModel,
    units: usize,
    /// The share of `new` in each third of the experiment, if it is not that of the plan's hash.
    ramp: Option<[f64; 3]>,
    alarm: Alarm,
}

/// The model of unit behaviour.
#[derive(Clone, Copy, Debug, PartialEq)]
enum DataModel {
    /// A unit has an event with this probability.
    Chance(f64),
    /// A unit has an event with a probability of 30 % in the control, and 5 % (relative) less in other arms.
    Harmed,
    /// Four in ten units spend a log-normal amount.
    Skewed,
    /// One unit in twenty places an order, of a log-normal value.
    FewOrders,
    /// A unit's spending follows its own baseline, before and after its exposure.
    Habits,
    /// A unit has several values around its own baseline.
    Several,
    /// Clusters have unequal sizes and their own baselines, and their units arrive on any day.
    Clustered,
    /// One unit in twenty-five places an order, of a widely varying value.
    RareOrders,
    /// Half of the units spend an amount from a Pareto distribution with infinite variance.
    HeavyTailed,
    /// The probability of an event rises from 10 % to 50 % during the experiment.
    Rising,
    /// Units that arrive at weekends have an event three times as often, and of twice the value.
    Weekly,
    /// Units have no events.
    Silent,
}

/// The part of a report that is checked for a false positive.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Alarm {
    Status,
    Mixture,
    Split,
}

const TWO: &str = r#""variants": ["control", "new"]"#;
const THREE: &str = r#""variants": ["control", "one", "two"]"#;
const UNEVEN: &str = r#""variants": {"control": 90, "new": 10}"#;
const BY_CLUSTER: &str = r#""variants": ["control", "new"], "cluster": "company""#;
const FACTORS: &str =
    r#""factors": [{"name": "a", "levels": [0, 1]}, {"name": "b", "levels": [0, 1]}]"#;

const DECLARED: &str = r#""variants": {"control": 90, "new": 10},
    "ramp": [{"after": "5d", "weights": {"control": 50, "new": 50}}, {"after": "10d", "weights": {"control": 10, "new": 90}}]"#;
const FIXED: &str = r#""method": "fixed""#;
const SEQUENTIAL: &str = r#""method": "sequential""#;
const GROUPED: &str = r#""method": "group_sequential""#;
const FIXED_RATE: &str = r#""method": "fixed", "correction": "benjamini_hochberg""#;
const SEQUENTIAL_RATE: &str = r#""method": "sequential", "correction": "benjamini_hochberg""#;

const SHARE: &str = r#"{"name": "m", "kind": "proportion", "event": "e"}"#;
const MEAN: &str = r#"{"name": "m", "kind": "mean", "event": "e"}"#;
const BOTH: &str = r#"{"name": "m", "kind": "mean", "event": "e"}, {"name": "p", "kind": "proportion", "event": "e"}"#;
const CUPED: &str = r#"{"name": "m", "kind": "mean", "event": "e", "cuped": "7d"}"#;
const RATIO: &str =
    r#"{"name": "m", "kind": "ratio", "numerator": {"sum": "e"}, "denominator": {"count": "e"}}"#;
const QUANTILE: &str = r#"{"name": "m", "kind": "quantile", "event": "e", "quantile": 0.9}"#;
const GUARDRAIL: &str = r#"{"name": "m", "kind": "proportion", "event": "e", "role": "guardrail", "better": "higher", "margin": "5%"}"#;
const PLANNED: &str =
    r#"{"name": "m", "kind": "proportion", "event": "e", "baseline": 0.3, "effect": "25%"}"#;

const RAMP: Option<[f64; 3]> = Some([0.1, 0.5, 0.9]);
/// The factor by which other arms exceed the control when power is measured.
const LIFT: f64 = 1.25;
const COMMON: DataModel = DataModel::Chance(0.3);
const RARE: DataModel = DataModel::Chance(0.02);

const fn case(name: &'static str, plan: [&'static str; 3], model: DataModel) -> Case {
    Case {
        name,
        promise: 0.05,
        plan,
        model,
        units: UNITS,
        ramp: None,
        alarm: Alarm::Status,
    }
}

/// All cases. The names of those that decide by a confidence sequence begin with `sequential`.
#[rustfmt::skip]
pub const CASES: &[Case] = &[
    case("fixed-proportion", [TWO, FIXED, SHARE], COMMON),
    case("fixed-skewed-mean", [TWO, FIXED, MEAN], DataModel::Skewed),
    case("sequential-proportion", [TWO, SEQUENTIAL, SHARE], COMMON),
    case("sequential-skewed-mean", [TWO, SEQUENTIAL, MEAN], DataModel::Skewed),
    case("group-sequential-proportion", [TWO, GROUPED, SHARE], COMMON),
    case("group-sequential-skewed-mean", [TWO, GROUPED, MEAN], DataModel::Skewed),
    case("fixed-uneven-skewed-mean", [UNEVEN, FIXED, MEAN], DataModel::Skewed),
    case("sequential-uneven-rare", [UNEVEN, SEQUENTIAL, SHARE], RARE),
    case("cuped", [TWO, FIXED, CUPED], DataModel::Habits),
    case("ratio", [TWO, FIXED, RATIO], DataModel::Several),
    case("quantile", [TWO, FIXED, QUANTILE], DataModel::Several),
    case("fixed-clusters", [BY_CLUSTER, FIXED, MEAN], DataModel::Clustered),
    case("sequential-clusters", [BY_CLUSTER, SEQUENTIAL, MEAN], DataModel::Clustered),
    case("holm", [THREE, FIXED, BOTH], DataModel::Skewed),
    case("benjamini-hochberg", [THREE, FIXED_RATE, BOTH], DataModel::Skewed),
    case("sequential-benjamini-hochberg", [THREE, SEQUENTIAL_RATE, BOTH], DataModel::Skewed),
    case("factorial", [FACTORS, FIXED, SHARE], COMMON),
    case("guardrail", [TWO, SEQUENTIAL, GUARDRAIL], DataModel::Harmed),
    Case { alarm: Alarm::Mixture, ..case("mixture", [TWO, SEQUENTIAL, PLANNED], COMMON) },
    Case { alarm: Alarm::Split, promise: 0.01, ..case("split", [TWO, SEQUENTIAL, SHARE], DataModel::Silent) },
    case("sequential-ratio-of-few-orders", [TWO, SEQUENTIAL, RATIO], DataModel::FewOrders),
    case("group-sequential-ratio-of-few-orders", [TWO, GROUPED, RATIO], DataModel::FewOrders),
    case("fixed-rare-denominator", [TWO, FIXED, RATIO], DataModel::RareOrders),
    Case { units: 5 * UNITS, ..case("fixed-uneven-rare-denominator", [UNEVEN, FIXED, RATIO], DataModel::RareOrders) },
    Case { units: 56, ..case("fixed-tiny-proportion", [TWO, FIXED, SHARE], COMMON) },
    Case { units: 56, ..case("fixed-tiny-skewed-mean", [TWO, FIXED, MEAN], DataModel::Skewed) },
    Case { units: 56, ..case("group-sequential-tiny-proportion", [TWO, GROUPED, SHARE], COMMON) },
    Case { units: 56, ..case("sequential-tiny-proportion", [TWO, SEQUENTIAL, SHARE], COMMON) },
    case("fixed-heavy-tail", [TWO, FIXED, MEAN], DataModel::HeavyTailed),
    case("fixed-uneven-heavy-tail", [UNEVEN, FIXED, MEAN], DataModel::HeavyTailed),
    case("sequential-uneven-heavy-tail", [UNEVEN, SEQUENTIAL, MEAN], DataModel::HeavyTailed),
    Case { ramp: RAMP, ..case("fixed-ramp", [DECLARED, FIXED, SHARE], DataModel::Rising) },
    Case { ramp: RAMP, ..case("fixed-undeclared-ramp", [TWO, FIXED, SHARE], DataModel::Rising) },
    Case { ramp: RAMP, ..case("group-sequential-ramp", [DECLARED, GROUPED, SHARE], DataModel::Rising) },
    Case { ramp: RAMP, ..case("sequential-undeclared-ramp", [TWO, SEQUENTIAL, SHARE], DataModel::Rising) },
    Case { ramp: RAMP, ..case("fixed-ramp-weekly-ratio", [DECLARED, FIXED, RATIO], DataModel::Weekly) },
    case("fixed-weekly", [TWO, FIXED, MEAN], DataModel::Weekly),
    case("group-sequential-weekly", [TWO, GROUPED, SHARE], DataModel::Weekly),
    case("sequential-weekly", [TWO, SEQUENTIAL, MEAN], DataModel::Weekly),
];

/// A simulated unit.
struct SimulatedUnit {
    name: String,
    cluster: Option<usize>,
    arm: usize,
    time: i64,
}

/// The rows of one experiment.
#[derive(Default)]
struct Rows {
    population: Vec<SimulatedUnit>,
    /// The name and the baseline of each cluster.
    clusters: Vec<(String, f64)>,
    /// The unit, the time and the value of each event.
    events: Vec<(usize, i64, f64)>,
}

fn name(rng: &mut ChaCha8Rng) -> String {
    let bits = rng.next_u64();
    (0..12)
        .map(|at| char::from(b'@' + (bits >> (5 * at) & 31) as u8))
        .collect()
}

/// Samples a log-normal value whose logarithm has this standard deviation, using Marsaglia's polar method.
fn log_normal(rng: &mut ChaCha8Rng, deviation: f64) -> f64 {
    loop {
        let [x, y] = [(); 2].map(|()| 2.0 * rng.random::<f64>() - 1.0);
        let square = x * x + y * y;
        if square > 0.0 && square < 1.0 {
            return libm::exp(deviation * x * (-2.0 * libm::log(square) / square).sqrt());
        }
    }
}

impl Rows {
    /// Draws an experiment in which the other arms exceed the control by the factor `lift`.
    fn draw(design: &Design, case: &Case, lift: f64, rng: &mut ChaCha8Rng) -> Rows {
        let model = case.model;
        let mut rows = Rows::default();
        let assign_arm = design.arm_assigner();
        if model == DataModel::Clustered {
            let cluster = |_| (name(rng), log_normal(rng, 0.5));
            rows.clusters = (0..CLUSTERS).map(cluster).collect();
        }
        for unit in 0..case.units {
            let cluster = (model == DataModel::Clustered).then(|| {
                let uniform = rng.random::<f64>();
                (uniform * (1.0 + uniform) / 2.0 * CLUSTERS as f64) as usize
            });
            let name = name(rng);
            let arm = match case.ramp {
                Some(shares) => usize::from(rng.random_bool(shares[unit % DAYS as usize / 5])),
                None => assign_arm(cluster.map_or(&name, |at| &rows.clusters[at].0)),
            };
            rows.population.push(SimulatedUnit {
                arm,
                time: unit as i64 % DAYS * DAY + rng.random_range(1..DAY),
                name,
                cluster,
            });
            rows.behave(unit, model, if arm == 0 { 1.0 } else { lift }, rng);
        }
        rows
    }

    fn behave(&mut self, unit: usize, model: DataModel, lift: f64, rng: &mut ChaCha8Rng) {
        let subject = &self.population[unit];
        let day = subject.time / DAY;
        let mut add = |since: i64, value: f64| {
            self.events.push((
                unit,
                subject.time + since,
                if since < 0 { value } else { value * lift },
            ))
        };
        match model {
            DataModel::Chance(chance) if rng.random_bool(chance * lift) => add(1, 1.0),
            DataModel::Rising if rng.random_bool(lift * (0.1 + 0.4 * day as f64 / DAYS as f64)) => {
                add(1, 1.0)
            }
            DataModel::Weekly if rng.random_bool(lift * if day % 7 < 5 { 0.2 } else { 0.6 }) => {
                add(
                    1,
                    if day % 7 < 5 { 20.0 } else { 40.0 } * log_normal(rng, 0.6),
                );
            }
            DataModel::RareOrders if rng.random_bool(0.04) => add(1, 30.0 * log_normal(rng, 1.0)),
            DataModel::HeavyTailed if rng.random_bool(0.5) => {
                add(1, libm::pow(1.0 - rng.random::<f64>(), -1.0 / 1.5))
            }
            DataModel::Harmed if rng.random_bool([0.3, 0.285][subject.arm]) => add(1, 1.0),
            DataModel::Skewed if rng.random_bool(0.4) => add(1, 20.0 * log_normal(rng, 1.0)),
            DataModel::FewOrders if rng.random_bool(0.05) => add(1, 30.0 * log_normal(rng, 0.6)),
            DataModel::Habits => {
                let level = log_normal(rng, 0.7);
                for since in [-DAY, 1] {
                    add(since, level * (0.5 + rng.random::<f64>()));
                }
            }
            DataModel::Several => {
                let level = log_normal(rng, 0.6);
                for since in 0..rng.random_range(1..=5_i64) {
                    add(since, level * (0.8 + 0.4 * rng.random::<f64>()));
                }
            }
            DataModel::Clustered => {
                let level = subject.cluster.map_or(1.0, |at| self.clusters[at].1);
                add(1, 2.0 * level * rng.random::<f64>());
            }
            _ => {}
        }
    }

    fn report(&self, design: &Arc<Design>, day: i64) -> Report {
        let row = |unit: usize, time, name, value| Row {
            line: 1,
            time,
            unit: &self.population[unit].name,
            name,
            value,
            id: None,
            experiment: None,
            cluster: self.population[unit]
                .cluster
                .map(|at| &*self.clusters[at].0),
        };
        let mut exposed = Exposed::new(design.clone(), Horizon::Running(day * DAY));
        for (unit, subject) in self.population.iter().enumerate() {
            let exposure = row(unit, subject.time, &*design.arms[subject.arm].name, None);
            exposed.take(&exposure).expect("the variant is the plan's");
        }
        let mut join = exposed.join();
        for (unit, time, value) in &self.events {
            join.take(&row(*unit, *time, "e", Some(*value)));
        }
        let has_more = join.end_pass();
        assert!(!has_more, "events without ids take one pass");
        join.report()
    }

    /// Returns whether the sample ratio of two equal variants is skewed enough on a day to require that day's report.
    fn is_split_skewed(&self, day: i64) -> bool {
        let mut counts = [0; 2];
        for subject in &self.population {
            counts[subject.arm] += u64::from(subject.time < day * DAY);
        }
        sample_ratio_p(&counts, &[1.0; 2]).is_some_and(|p| p < 0.01)
    }
}

impl Case {
    /// Simulates experiments, and returns how many have a false positive at any of their 14 daily looks.
    ///
    /// A sample ratio mismatch counts only in the case `split`, because that check has its own false positive rate.
    pub fn false_alarms(&self, seed: u64, experiments: u32) -> u32 {
        self.simulate(seed, experiments, 1.0)
    }

    /// Simulates experiments in which the other arms' probabilities and values are 25 % higher, and returns how many show
    /// an effect. Returns `None` for a case that tests no improvement.
    pub fn detections(&self, seed: u64, experiments: u32) -> Option<u32> {
        let has_effect = !matches!(self.model, DataModel::Harmed | DataModel::Silent);
        has_effect.then(|| self.simulate(seed, experiments, LIFT))
    }

    fn simulate(&self, seed: u64, experiments: u32, lift: f64) -> u32 {
        let design = self.design();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let alarms = (0..experiments)
            .filter(|_| self.ever_alarms(&design, &Rows::draw(&design, self, lift, &mut rng)));
        alarms.count() as u32
    }

    fn design(&self) -> Arc<Design> {
        let ([arms, method, metrics], units) = (self.plan, self.units);
        let plan = format!(
            r#"{{"id": "calibration", "window": "1d", "duration": "{DAYS}d", "units": {units}, {arms}, {method}, "metrics": [{metrics}]}}"#
        );
        let mut design = Design::read(&plan).expect("the plan of a case is right");
        design.start = Some(0);
        Arc::new(design)
    }

    fn alarms(&self, report: &Report) -> bool {
        let mut all = report.metrics.iter().flat_map(|result| &result.comparisons);
        match self.alarm {
            Alarm::Split => !report.split.is_healthy,
            Alarm::Mixture => all.any(|result| result.mixture_p.is_some_and(|p| p < report.alpha)),
            Alarm::Status => all.any(|result| {
                !matches!(
                    result.status,
                    Status::TooEarly | Status::Unclear | Status::Holds
                )
            }),
        }
    }

    fn ever_alarms(&self, design: &Arc<Design>, rows: &Rows) -> bool {
        let last = rows.report(design, *INTERIM_DAYS.end());
        let mut earlier = *INTERIM_DAYS.start()..*INTERIM_DAYS.end();
        let on = |day| self.alarms(&rows.report(design, day));
        self.alarms(&last)
            || match self.alarm {
                Alarm::Split => earlier.any(|day| rows.is_split_skewed(day) && on(day)),
                // The mixture p-value is already the minimum over all looks.
                Alarm::Mixture => false,
                Alarm::Status if last.method == Method::Fixed => false,
                // Which changes of the split are found depends on the day, so the last report says little about earlier ones.
                Alarm::Status if self.ramp.is_some() => earlier.any(on),
                Alarm::Status => earlier.any(|day| is_apart(design, &last, day) && on(day)),
            }
    }
}

/// Returns whether any interval of a day excludes 0, which every false positive requires. A margin can narrow a
/// guardrail's interval proportionally.
fn is_apart(design: &Design, last: &Report, day: i64) -> bool {
    let time = format_time(day * DAY);
    let mut metrics = design.plan.metrics.iter().zip(&last.metrics);
    metrics.any(|(metric, result)| {
        let part = 0.999 - metric.margin.unwrap_or_default().0;
        let is_far = |look: &Point| look.effect.abs() > part * (look.ci[1] - look.effect);
        let mut looks = result
            .comparisons
            .iter()
            .flat_map(|comparison| &comparison.looks);
        looks.any(|look| is_far(look) && look.time == time)
    })
}

/// Compares the shortcut that the simulations take with a full report for each day, in every case.
///
/// # Panics
/// Panics if they find different alarms.
pub fn check_fast_path() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for case in CASES {
        // A high alpha and a tilted split make alarms common.
        let mut design = Arc::unwrap_or_clone(case.design());
        design.plan.alpha.0 = 0.3;
        let design = Arc::new(design);
        for _ in 0..25 {
            let mut rows = Rows::draw(&design, case, 1.0, &mut rng);
            if case.alarm == Alarm::Split {
                rows.population[..80]
                    .iter_mut()
                    .for_each(|subject| subject.arm = 0);
            }
            let daily: Vec<Report> = INTERIM_DAYS.map(|day| rows.report(&design, day)).collect();
            let expected = daily.iter().any(|report| case.alarms(report));
            assert_eq!(case.ever_alarms(&design, &rows), expected, "{}", case.name);
            // Finding an undeclared change stratifies the earlier looks too, so these cases check every day.
            if case.ramp.is_some() && case.plan[0] != DECLARED {
                continue;
            }
            let all = &daily[daily.len() - 1].metrics[0].comparisons[0].looks;
            for report in &daily {
                let known = &report.metrics[0].comparisons[0].looks;
                assert!(all.starts_with(known), "{}: a look changed", case.name);
            }
        }
    }
}
