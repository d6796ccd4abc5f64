//! The statistics by which readers skip a data file. A bound that a reader could misread is omitted.

use holdfast_columnar::{Batches, Nested, import_parquet};
use holdfast_sql::{Array, Budget, Field, Result, Type, Value, Zone, time::DAY};
use serde::Serialize;
use serde_json::value::RawValue;
use std::{collections::BTreeMap, io::Cursor, ops::RangeInclusive};

/// The number of leading columns that have statistics, as in Spark.
const MAX_COLUMNS: usize = 32;
const MAX_TEXT_CHARS: usize = 32;
/// Some readers parse a decimal as a double, which is exact only below this.
const MAX_UNSCALED: i128 = 10_i128.pow(15);
/// The years 1583 to 9999, in days since 1970. Readers disagree about the calendar of earlier dates.
const DAYS: RangeInclusive<i128> = -141_349..=2_932_896;

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Statistics<'a> {
    num_records: u64,
    min_values: BTreeMap<&'a str, Box<RawValue>>,
    max_values: BTreeMap<&'a str, Box<RawValue>>,
    null_count: BTreeMap<&'a str, usize>,
}

#[derive(Clone, Default)]
struct Column {
    bounds: Option<(Value, Value)>,
    nulls: usize,
}

impl Column {
    fn add(&mut self, array: &Array) {
        self.nulls += array.validity().map_or(0, |valid| valid.unset_bits());
        let Zone {
            min: lower,
            max: upper,
            ..
        } = Zone::of(array);
        if !lower.is_null() {
            self.bounds = Some(match self.bounds.take() {
                Some((min, max)) => (min.min(lower), max.max(upper)),
                None => (lower, upper),
            });
        }
    }
}

/// Opens a Parquet file that the publisher has written.
pub(super) fn read(parquet: &[u8]) -> Result<(Vec<Field>, Batches<'_>)> {
    let budget = Budget::new(usize::MAX / 2);
    import_parquet(Cursor::new(parquet), &budget, Nested::Reject)
}

/// Returns the number of rows in a Parquet file, and its statistics as JSON.
pub(super) fn of(parquet: &[u8]) -> Result<(u64, String)> {
    let (fields, batches) = read(parquet)?;
    let mut columns = vec![Column::default(); fields.len().min(MAX_COLUMNS)];
    let mut statistics = Statistics::default();
    for batch in batches {
        let batch = batch?;
        statistics.num_records += batch.rows as u64;
        for (column, array) in columns.iter_mut().zip(&batch.columns) {
            column.add(array);
        }
    }

    for (field, column) in fields.iter().zip(columns) {
        statistics.null_count.insert(&field.name, column.nulls);
        let bounds = column.bounds.and_then(|bounds| to_json(field.ty, bounds));
        if let Some(bounds) = bounds {
            let [min, max] = bounds.map(|json| RawValue::from_string(json).expect("it is JSON"));
            statistics.min_values.insert(&field.name, min);
            statistics.max_values.insert(&field.name, max);
        }
    }
    let json = serde_json::to_string(&statistics).expect("statistics encode");
    Ok((statistics.num_records, json))
}

fn to_json(ty: Type, (min, max): (Value, Value)) -> Option<[String; 2]> {
    let string = |text: String| serde_json::Value::from(text).to_string();
    let both = |json: &dyn Fn(&Value) -> Option<String>| Some([json(&min)?, json(&max)?]);
    match ty {
        Type::Int16 | Type::Int32 | Type::Int64 => both(&|value| Some(ty.show(value))),
        Type::Decimal(..) => {
            both(&|value| (value.int().abs() < MAX_UNSCALED).then(|| ty.show(value)))
        }
        Type::Float32 | Type::Float64 => {
            both(&|value| Some(serde_json::Number::from_f64(value.float())?.to_string()))
        }
        Type::Date => both(&|value| DAYS.contains(&value.int()).then(|| string(ty.show(value)))),
        Type::TimestampTz => {
            let millis = [min.int(), max.int() + 999].map(|micros| micros.div_euclid(1000));
            Some([string(timestamp(millis[0])?), string(timestamp(millis[1])?)])
        }
        Type::Text => {
            let prefix =
                |value: &Value| String::from_iter(value.text().chars().take(MAX_TEXT_CHARS));
            let mut upper = prefix(&max);
            if let Some(next) = max.text()[upper.len()..].chars().next() {
                (next < char::MAX).then(|| upper.push(char::MAX))?;
            }
            Some([string(prefix(&min)), string(upper)])
        }
        _ => None,
    }
}

fn timestamp(millis: i128) -> Option<String> {
    let per_day = i128::from(DAY / 1000);
    let day = Some(millis.div_euclid(per_day)).filter(|day| DAYS.contains(day))?;
    let time = millis.rem_euclid(per_day);
    Some(format!(
        "{}T{:02}:{:02}:{:02}.{:03}Z",
        Type::Date.show(&Value::Int(day)),
        time / 3_600_000,
        time / 60_000 % 60,
        time / 1000 % 60,
        time % 1000
    ))
}
