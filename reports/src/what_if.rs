//! The statistics of a sweep. Its requests are written to Parquet, and aggregated from there with polars.

use crate::{
    ReportError,
    frame::{SEED, number, read_parquet, text, write_columns},
};
use holdfast_record::what_if::{Sample, Sweep, longest_outage};
use polars::prelude::*;
use std::path::Path;

const VALUE: &str = "value";
const AT: &str = "at_ns";
const LATENCY: &str = "latency_ns";
const IS_WRITE: &str = "is_write";
const IS_OK: &str = "is_ok";
const INTERVAL: &str = "interval";
/// The number of intervals on the time axis.
const INTERVALS: u64 = 40;
/// The percentiles of latency that are computed.
pub const PERCENTILES: [f64; 6] = [10.0, 25.0, 50.0, 75.0, 90.0, 99.0];

/// The statistics of a set of requests.
#[derive(Clone, Debug, PartialEq)]
pub struct Statistics {
    /// The number of requests.
    pub requests: u64,
    /// The percentage that succeeded.
    pub availability: f64,
    /// The latency in milliseconds of those that succeeded, at each of [`PERCENTILES`]. Empty if none did.
    pub latencies_ms: Vec<f64>,
}

/// The statistics of one value of the setting, over all seeds.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// The value.
    pub value: String,
    /// All requests.
    pub overall: Statistics,
    /// The requests of each interval, with the time of its middle in seconds.
    pub over_time: Vec<(f64, Statistics)>,
    /// Each seed's longest time without an acknowledged write, in seconds and in ascending order.
    pub failovers: Vec<f64>,
}

/// Writes one row per request.
///
/// # Errors
/// The file cannot be written.
pub fn write_requests(sweep: &Sweep, path: &Path) -> Result<(), ReportError> {
    let mut rows: Vec<(&str, u64, &Sample)> = Vec::new();
    for variant in &sweep.variants {
        for (seed, samples) in &variant.runs {
            rows.extend(
                samples
                    .iter()
                    .map(|sample| (variant.value.as_str(), *seed, sample)),
            );
        }
    }

    let columns = [
        text(VALUE, &rows, |row| Some(row.0.to_owned())),
        number(SEED, &rows, |row| Some(row.1)),
        number(AT, &rows, |row| Some(row.2.at_ns)),
        number(LATENCY, &rows, |row| Some(row.2.latency_ns)),
        number(IS_WRITE, &rows, |row| Some(row.2.is_write.into())),
        number(IS_OK, &rows, |row| Some(row.2.is_ok.into())),
    ];
    write_columns(&columns, path).map(drop)
}

/// Aggregates a file of [`write_requests`], for each value of the sweep.
///
/// # Errors
/// The file cannot be read.
pub fn aggregate(sweep: &Sweep, path: &Path) -> Result<Vec<Series>, ReportError> {
    let mut requests = read_parquet(path)?;
    let longest = sweep
        .variants
        .iter()
        .map(|variant| variant.duration_ns)
        .max();
    let interval_ns = longest.unwrap_or(0).div_ceil(INTERVALS).max(1);
    let intervals = requests.column(AT)?.u64()? / interval_ns;
    requests.with_column(intervals.with_name(INTERVAL.into()).into_column())?;

    let mut all = Vec::new();
    for variant in &sweep.variants {
        let own = requests.filter(&requests.column(VALUE)?.str()?.equal(variant.value.as_str()))?;
        let mut over_time = Vec::new();
        for (interval, group) in groups(&own, INTERVAL)? {
            over_time.push((
                (interval as f64 + 0.5) * interval_ns as f64 / 1e9,
                statistics(&group)?,
            ));
        }

        // A seed without requests has never had a write acknowledged.
        let mut failovers = Vec::new();
        for (_, run) in groups(&own, SEED)? {
            failovers.push(longest_outage(&samples(&run)?, variant.duration_ns).1 as f64 / 1e9);
        }
        failovers.resize(variant.runs.len(), variant.duration_ns as f64 / 1e9);
        failovers.sort_by(f64::total_cmp);

        all.push(Series {
            value: variant.value.clone(),
            overall: statistics(&own)?,
            over_time,
            failovers,
        });
    }
    Ok(all)
}

/// Splits rows by a numeric column, in ascending order.
fn groups(rows: &DataFrame, column: &str) -> PolarsResult<Vec<(u64, DataFrame)>> {
    if rows.height() == 0 {
        return Ok(Vec::new());
    }
    let sorted = rows.sort([column], SortMultipleOptions::default())?;
    let keyed = |group: DataFrame| Ok((group.column(column)?.u64()?.get(0).unwrap_or(0), group));
    sorted
        .partition_by_stable([column], true)?
        .into_iter()
        .map(keyed)
        .collect()
}

fn statistics(rows: &DataFrame) -> PolarsResult<Statistics> {
    let succeeded = rows.filter(&rows.column(IS_OK)?.u64()?.equal(1))?;
    let latencies = succeeded.column(LATENCY)?.u64()?;
    let mut latencies_ms = Vec::new();
    for percentile in PERCENTILES {
        let latency = latencies.quantile(percentile / 100.0, QuantileMethod::Equiprobable)?;
        latencies_ms.extend(latency.map(|nanos| nanos / 1e6));
    }
    Ok(Statistics {
        requests: rows.height() as u64,
        availability: 100.0 * succeeded.height() as f64 / rows.height().max(1) as f64,
        latencies_ms,
    })
}

fn samples(rows: &DataFrame) -> PolarsResult<Vec<Sample>> {
    let column = |name| {
        PolarsResult::Ok(Vec::from_iter(
            rows.column(name)?.u64()?.into_no_null_iter(),
        ))
    };
    let at = column(AT)?;
    let latency = column(LATENCY)?;
    let is_write = column(IS_WRITE)?;
    let is_ok = column(IS_OK)?;
    let sample = |row: usize| Sample {
        at_ns: at[row],
        latency_ns: latency[row],
        is_write: is_write[row] == 1,
        is_ok: is_ok[row] == 1,
    };
    Ok((0..rows.height()).map(sample).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_record::what_if::{FaultPeriod, Variant};

    const MS: u64 = 1_000_000;

    #[test]
    fn known_outage_yields_the_expected_statistics() {
        // One write every 100 ms, of which number n takes n ms. Those from 4 s to 6 s fail.
        let write = |n: u64| Sample {
            at_ns: n * 100 * MS,
            latency_ns: n * MS,
            is_write: true,
            is_ok: !(40..60).contains(&n),
        };
        let variant = |value: &str, runs| Variant {
            value: value.to_owned(),
            duration_ns: 10_000 * MS,
            runs,
        };
        let sweep = Sweep {
            scenario: "<b>".to_owned(),
            setting: "nodes".to_owned(),
            reproduce: String::new(),
            faults: vec![FaultPeriod {
                name: "kill".to_owned(),
                at_ns: 4_000 * MS,
                until_ns: 5_000 * MS,
            }],
            has_other_faults: false,
            variants: vec![
                variant("<i>", vec![(0, (0..100).map(write).collect())]),
                variant("5", vec![(0, Vec::new())]),
            ],
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        write_requests(&sweep, file.path()).unwrap();
        let series = aggregate(&sweep, file.path()).unwrap();

        assert_eq!(series[0].overall.availability, 80.0);
        assert_eq!(
            series[0].overall.latencies_ms,
            [7.0, 19.0, 39.0, 79.0, 91.0, 99.0]
        );
        assert_eq!(series[0].failovers, [2.121]);
        let down = series[0]
            .over_time
            .iter()
            .filter(|(_, statistics)| statistics.availability == 0.0);
        assert_eq!(
            Vec::from_iter(down.map(|(at, _)| *at)),
            Vec::from_iter((0..8).map(|n| 4.125 + 0.25 * f64::from(n)))
        );
        assert_eq!(
            (series[1].overall.requests, &series[1].failovers[..]),
            (0, &[10.0][..])
        );

        let page = crate::html::what_if(&sweep, &series);
        assert!(page.contains("CPU time is not modelled") && page.contains(">kill<"));
        assert!(!page.contains("<b>") && !page.contains("<i>") && !page.contains("NaN"));
    }
}
