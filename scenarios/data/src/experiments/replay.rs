//! An analyst sends the rows of an experiment in random order, some of them twice. Every node must report the correct
//! results.

use crate::experiments::Experimenter;
use holdfast_events::format_time;
use holdfast_experiment::Report;
use holdfast_harness::client::TestClient;
use holdfast_sim::draw::SeededRng;
use holdfast_worker::step_log::mismatch;
use serde_json::json;
use std::collections::BTreeMap;

const DAY: i64 = 86_400;
const WINDOW: i64 = 3 * DAY;
const VARIANTS: [&str; 2] = ["control", "new"];
/// Amounts are in hundredths, so that floating-point sums would depend on the order of the rows.
const CENTS: f64 = 100.0;
const UNITS: u32 = 120;
const EXPOSURE_FILES: usize = 6;
const EVENT_FILES: usize = 12;

/// A row of a unit, with its time in seconds since the start.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Row {
    Exposure { time: i64, variant: usize },
    Purchase { time: i64, amount: u64 },
}

/// Distinct rows, by unit and position among the unit's rows.
pub(super) type Rows = BTreeMap<(u32, usize), Row>;

fn draw_exposures(rng: &mut SeededRng, first: i64) -> Vec<Row> {
    let variant = rng.range(0, 2) as usize;
    let mut rows = vec![Row::Exposure {
        time: first,
        variant,
    }];
    for _ in 0..rng.range(0, 3) {
        rows.push(Row::Exposure {
            time: first + rng.range(1, DAY as u64) as i64,
            variant: variant ^ usize::from(rng.chance(0.05)),
        });
    }
    rows
}

fn draw_purchases(rng: &mut SeededRng, first: i64) -> Vec<Row> {
    let mut rows = Vec::new();
    for _ in 0..rng.range(0, 5) {
        let anywhere = rng.range(0, 5 * DAY as u64) as i64 - DAY;
        let since = *rng.pick(&[anywhere, anywhere, anywhere, -1, 0, WINDOW - 1, WINDOW]);
        let row = Row::Purchase {
            time: first + since,
            amount: rng.range(1, 100),
        };
        rows.extend(std::iter::repeat_n(row, 1 + usize::from(rng.chance(0.1))));
    }
    rows
}

/// Returns whether a unit's purchases have ids.
fn has_ids(unit: u32) -> bool {
    unit % 2 == 1
}

/// Distributes the rows of all units over files, in random order. Some rows are in two files.
fn draw_files(rng: &mut SeededRng) -> Vec<Rows> {
    let mut exposures = vec![Rows::new(); EXPOSURE_FILES];
    let mut events = vec![Rows::new(); EVENT_FILES];
    for unit in 0..UNITS {
        let first = rng.range(0, 5 * DAY as u64) as i64;
        let mut keys = (0..).map(|position| (unit, position));
        let mut with_keys = |rows: Vec<Row>| {
            Vec::from_iter(rows.into_iter().zip(&mut keys).map(|(row, key)| (key, row)))
        };
        let own_exposures = with_keys(draw_exposures(rng, first));
        let purchases = with_keys(draw_purchases(rng, first));

        let mut add = |files: &mut [Rows], rows: &[_]| {
            for _ in 0..1 + u64::from(rng.chance(0.2)) {
                let file = rng.range(0, files.len() as u64) as usize;
                files[file].extend(rows.iter().copied());
            }
        };
        own_exposures
            .chunks(1)
            .for_each(|rows| add(&mut exposures, rows));
        // Identical purchases without ids are distinct only within one file.
        let together = if has_ids(unit) { 1 } else { usize::MAX };
        purchases
            .chunks(together)
            .for_each(|rows| add(&mut events, rows));
    }

    let mut files = [exposures, events].concat();
    rng.shuffle(&mut files);
    files
}

/// Returns the path and the body of the request that uploads a file.
fn to_request(file: &Rows, start: i64) -> (&'static str, String) {
    let date = |seconds: &i64| format_time((start + seconds) * 1_000_000);
    let line = |((unit, position), row): (&(u32, usize), &Row)| match row {
        Row::Exposure { time, variant } => {
            format!("{},u{unit},{}\n", date(time), VARIANTS[*variant])
        }
        Row::Purchase { time, amount } => {
            let id = if has_ids(*unit) {
                format!("p{position}")
            } else {
                String::new()
            };
            let amount = *amount as f64 / CENTS;
            format!("{},u{unit},purchase,{amount},{id}\n", date(time))
        }
    };
    let lines: String = file.iter().map(line).collect();
    match file.values().next() {
        Some(Row::Exposure { .. }) => (
            "/exposures?experiment=replay",
            format!("time,unit,variant\n{lines}"),
        ),
        _ => ("/events", format!("time,unit,event,value,id\n{lines}")),
    }
}

/// Returns a unit's variant and the amounts of the purchases in its window, unless it has no variant or several.
fn outcome(rows: &Rows, unit: u32) -> Option<(usize, Vec<u64>)> {
    let own = || rows.range((unit, 0)..(unit + 1, 0)).map(|(_, row)| *row);
    let exposures = own().filter_map(|row| match row {
        Row::Exposure { time, variant } => Some((time, variant)),
        Row::Purchase { .. } => None,
    });
    let exposures: Vec<(i64, usize)> = exposures.collect();
    let (first, variant) = *exposures.iter().min()?;
    let amounts = own().filter_map(|row| match row {
        Row::Purchase { time, amount } if (first..first + WINDOW).contains(&time) => Some(amount),
        _ => None,
    });
    let is_mixed = exposures.iter().any(|(_, other)| *other != variant);
    (!is_mixed).then(|| (variant, amounts.collect()))
}

/// Checks a report against the rows that were uploaded.
fn check(client: &TestClient, rows: &Rows, report: &Report) -> Option<()> {
    let outcomes = Vec::from_iter((0..UNITS).filter_map(|unit| outcome(rows, unit)));
    for (variant, name) in VARIANTS.iter().enumerate() {
        let own = || {
            outcomes
                .iter()
                .filter(|(own, _)| *own == variant)
                .map(|(_, amounts)| amounts)
        };
        let units = own().count() as f64;
        let buyers = own().filter(|amounts| !amounts.is_empty()).count() as f64;
        let purchases = own().flatten().count() as f64;
        let revenue = own().flatten().sum::<u64>() as f64 / CENTS;
        // The window of the last metric is still open for every unit.
        let expected = [
            (units, buyers / units),
            (units, revenue / units),
            (units, revenue / purchases),
            (0.0, f64::NAN),
        ];

        for (index, (units, value)) in expected.into_iter().enumerate() {
            let metric = &report.metrics[index];
            let got = &metric.variants[variant];
            client.check(got.units == units as u64, "true-events", || {
                format!(
                    "{} of variant {name}: expected {units} units, got {}",
                    metric.name, got.units
                )
            })?;
            let is_right =
                value.is_nan() || got.value.is_some_and(|got| (got - value).abs() < 1e-9);
            client.check(is_right, "true-events", || {
                let got = got.value.unwrap_or(f64::NAN);
                format!(
                    "{} of variant {name}: expected {value}, got {got}",
                    metric.name
                )
            })?;
        }
    }
    Some(())
}

/// Starts the experiment, and uploads one file in each step. Returns the rows that were uploaded.
pub(super) async fn upload(client: &mut TestClient) -> Option<Rows> {
    let files = draw_files(&mut client.rng);
    // Far enough in the past that all but the longest window have closed by any node's clock.
    let start = (client.host.unix_time().as_nanos() / 1_000_000_000).cast_signed() - 1_500 * DAY;
    let metrics = json!([
        {"name": "buyers", "kind": "proportion", "event": "purchase"},
        {"name": "revenue", "kind": "mean", "event": "purchase", "cuped": "1d"},
        {"name": "basket", "kind": "ratio", "numerator": {"sum": "purchase"}, "denominator": {"count": "purchase"}},
        {"name": "loyal", "kind": "retention", "event": "purchase", "after": "1d", "window": "3600d", "role": "secondary"},
    ]);
    let began = format_time(start * 1_000_000);
    let plan = json!({"id": "replay", "variants": VARIANTS, "start": began, "duration": "7d", "window": "3d", "metrics": metrics});
    client.start(plan).await?;

    let mut uploaded = Rows::new();
    let mut steps = client.world.steps(1..2_000);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        let node = client.rng.range(0, client.clients.len() as u64) as usize;
        let reads_report = client.rng.chance(0.1);
        let file = &files[steps.number() as usize % files.len()];
        let (path, body) = to_request(file, start);
        client.post(path, body).await?;
        uploaded.extend(file);

        if reads_report {
            let report = client.report(node, "replay").await?;
            check(client, &uploaded, &report)?;
        }
    }
    Some(uploaded)
}

/// Checks that every node has the correct report, and the same one.
pub(super) async fn check_nodes(client: &mut TestClient, uploaded: Option<Rows>) -> Option<()> {
    let uploaded = uploaded?;
    let mut first = None;
    for node in 0..client.clients.len() {
        let mut report = client.report(node, "replay").await?;
        check(client, &uploaded, &report)?;

        // The last metric's query contains the node's current time.
        report.metrics.pop();
        let first = first.get_or_insert_with(|| report.metrics.clone());
        client.check(*first == report.metrics, "same-report", || {
            let difference = mismatch(first, &report.metrics);
            format!(
                "the report of node-{}, compared with node-1: {difference}",
                node + 1
            )
        })?;
    }
    Some(())
}
