//! An analyst sends the rows of an experiment in random order, some of them twice. Every node must report the correct
//! results.

use super::Person;
use holdfast_experiment::{Report, events::format_time};
use holdfast_sim::draw::Draws;
use serde_json::json;

const DAY: i64 = 86_400;
const WINDOW: i64 = 3 * DAY;
const VARIANTS: [&str; 2] = ["control", "new"];

/// The ground truth for a unit. Times are in seconds since the start.
struct Unit {
    /// The times and variants of its exposures, the earliest first.
    exposures: Vec<(i64, usize)>,
    /// The times and amounts of its purchases.
    purchases: Vec<(i64, u64)>,
}

impl Unit {
    fn draw(draws: &mut Draws) -> Unit {
        let (first, variant) = (
            draws.range(0, 5 * DAY as u64) as i64,
            draws.range(0, 2) as usize,
        );
        let mut exposures = vec![(first, variant)];
        for _ in 0..draws.range(0, 3) {
            exposures.push((
                first + draws.range(1, DAY as u64) as i64,
                variant ^ usize::from(draws.chance(0.05)),
            ));
        }
        let mut purchases = Vec::new();
        for _ in 0..draws.range(0, 5) {
            let anywhere = draws.range(0, 5 * DAY as u64) as i64 - DAY;
            let since = *draws.pick(&[anywhere, anywhere, anywhere, -1, 0, WINDOW - 1, WINDOW]);
            let purchase = (first + since, draws.range(1, 100));
            purchases.extend(std::iter::repeat_n(
                purchase,
                1 + usize::from(draws.chance(0.1)),
            ));
        }
        Unit {
            exposures,
            purchases,
        }
    }

    fn variant(&self) -> Option<usize> {
        let first = self.exposures[0].1;
        self.exposures
            .iter()
            .all(|(_, variant)| *variant == first)
            .then_some(first)
    }

    fn amounts(&self) -> impl Iterator<Item = u64> {
        let first = self.exposures[0].0;
        self.purchases
            .iter()
            .filter(move |(time, _)| (first..first + WINDOW).contains(time))
            .map(|(_, amount)| *amount)
    }
}

/// Returns the requests that upload all rows, in random order. A unit's purchases without ids stay in one file, which
/// preserves their order.
fn requests(units: &[Unit], start: i64, draws: &mut Draws) -> Vec<(&'static str, String)> {
    let time = |seconds: i64| format_time((start + seconds) * 1_000_000);
    let (mut exposures, mut events) = (vec![String::new(); 6], vec![String::new(); 12]);
    let mut add = |files: &mut Vec<String>, rows: String| {
        for _ in 0..1 + u64::from(draws.chance(0.2)) {
            let file = draws.range(0, files.len() as u64) as usize;
            if !files[file].contains(&rows) {
                files[file] += &rows;
            }
        }
    };
    for (number, unit) in units.iter().enumerate() {
        for (at, variant) in &unit.exposures {
            add(
                &mut exposures,
                format!("{},u{number},{}\n", time(*at), VARIANTS[*variant]),
            );
        }
        let rows = unit
            .purchases
            .iter()
            .map(|(at, amount)| format!("{},u{number},purchase,{amount},", time(*at)));
        match number % 2 {
            0 => add(&mut events, rows.map(|row| row + "\n").collect()),
            _ => rows
                .enumerate()
                .for_each(|(id, row)| add(&mut events, format!("{row}p{id}\n"))),
        }
    }
    let exposures = exposures.into_iter().map(|rows| {
        (
            "/exposures?experiment=replay",
            format!("time,unit,variant\n{rows}"),
        )
    });
    let mut all: Vec<_> = exposures
        .chain(
            events
                .into_iter()
                .map(|rows| ("/events", format!("time,unit,event,value,id\n{rows}"))),
        )
        .collect();
    draws.shuffle(&mut all);
    all
}

fn judge(person: &Person, units: &[Unit], report: &Report) -> Option<()> {
    for variant in 0..VARIANTS.len() {
        let own: Vec<&Unit> = units
            .iter()
            .filter(|unit| unit.variant() == Some(variant))
            .collect();
        let total = |of: fn(&Unit) -> u64| own.iter().map(|unit| of(unit)).sum::<u64>() as f64;
        let (count, revenue, purchases) = (
            own.len() as f64,
            total(|unit| unit.amounts().sum()),
            total(|unit| unit.amounts().count() as u64),
        );
        let buyers = total(|unit| unit.amounts().next().is_some().into());
        for (metric, truth) in
            report
                .metrics
                .iter()
                .zip([buyers / count, revenue / count, revenue / purchases])
        {
            let told = &metric.variants[variant];
            let is_right = told.units == own.len() as u64
                && told.value.is_some_and(|value| (value - truth).abs() < 1e-9);
            person.check(is_right, "true-events", || {
                format!(
                    "{}: reported {told:?}, expected {truth} over {count} units",
                    metric.name
                )
            })?;
        }
        let open = &report.metrics[3].variants[variant];
        person.check(open.units == 0, "true-events", || {
            format!("units with an open window are counted: {open:?}")
        })?;
    }
    Some(())
}

pub(super) async fn run(person: &mut Person) -> Option<()> {
    // Far enough in the past that all but the longest window have closed by any node's clock.
    let start = (person.host.unix_time().as_nanos() / 1_000_000_000).cast_signed() - 1_500 * DAY;
    let metrics = json!([
        {"name": "buyers", "kind": "proportion", "event": "purchase"},
        {"name": "revenue", "kind": "mean", "event": "purchase", "cuped": "1d"},
        {"name": "basket", "kind": "ratio", "numerator": {"sum": "purchase"}, "denominator": {"count": "purchase"}},
        {"name": "loyal", "kind": "retention", "event": "purchase", "after": "1d", "window": "3600d", "role": "secondary"},
    ]);
    let began = format_time(start * 1_000_000);
    let plan = json!({"id": "replay", "variants": VARIANTS, "start": began, "duration": "7d", "window": "3d", "metrics": metrics});
    person.start(plan).await?;
    let units: Vec<Unit> = (0..120).map(|_| Unit::draw(&mut person.draws)).collect();
    for (path, file) in requests(&units, start, &mut person.draws) {
        person.pause(2_000).await;
        person.post(path, file).await?;
    }
    let mut first = None;
    for node in 0..person.clients.len() {
        let mut report = person.report(node, "replay").await?;
        judge(person, &units, &report)?;
        // The last metric's query contains the node's current time.
        report.metrics.pop();
        let first = first.get_or_insert_with(|| report.metrics.clone());
        person.check(*first == report.metrics, "same-report", || {
            format!(
                "the report on node {} differs from that on node 1",
                node + 1
            )
        })?;
    }
    Some(())
}
