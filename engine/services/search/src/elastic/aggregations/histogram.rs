//! Histogram buckets of equal width or of one calendar unit.

use super::{Aggregation, Source, add_once};
use crate::elastic::hits::MAX_BUCKETS;
use holdfast_fulltext::{
    Address, Error, Key,
    date::{Unit, Zone, duration},
    options::Options,
};
use serde_json::Value;
use std::collections::BTreeMap;

/// The bucket width. A numeric bucket is identified by its ordinal, and a date bucket by its first millisecond.
#[derive(Clone, Copy)]
enum Interval {
    /// A numeric width, with the offset of bucket 0.
    Numbers(f64, f64),
    Fixed(i64),
    Calendar(Unit),
}

impl Interval {
    fn read(kind: &str, options: &Options<'_>) -> Result<Interval, String> {
        if kind == "histogram" {
            let width = options
                .number("interval")?
                .filter(|width| *width > 0.0)
                .ok_or_else(|| options.wrong("interval", "above 0"))?;
            return Ok(Interval::Numbers(
                width,
                options.number("offset")?.unwrap_or(0.0),
            ));
        }
        match (
            options.text("calendar_interval")?,
            options
                .text("fixed_interval")?
                .map(|text| duration(&text))
                .transpose()?,
        ) {
            (Some(name), None) => Unit::named(&name)
                .map(Interval::Calendar)
                .ok_or_else(|| options.wrong("calendar_interval", "one unit, such as day or 1M")),
            (None, Some(length @ 1..)) => Ok(Interval::Fixed(length)),
            _ => Err(
                "[date_histogram] requires either [calendar_interval] or a [fixed_interval] greater than 0"
                    .to_owned(),
            ),
        }
    }

    fn bucket(self, number: f64, zone: &Zone) -> Option<i64> {
        match self {
            Interval::Numbers(width, offset) => Some(((number - offset) / width).floor())
                .filter(|ordinal| ordinal.abs() < 9e18)
                .map(|ordinal| ordinal as i64),
            Interval::Fixed(length) => zone.floor_to(number as i64, length),
            Interval::Calendar(unit) => zone.floor(number as i64, unit),
        }
    }

    fn after(self, bucket: i64, zone: &Zone) -> Option<i64> {
        // When clocks are set back, one step may end in the same bucket.
        let ahead = |steps: i64| match self {
            Interval::Numbers(..) => Some(bucket + 1),
            Interval::Fixed(length) => zone.floor_to(bucket + steps * length, length),
            Interval::Calendar(unit) => zone.floor(zone.add(bucket, steps, unit)?, unit),
        };
        (1..=3).filter_map(ahead).find(|next| *next > bucket)
    }

    fn key(self, bucket: i64) -> Key {
        match self {
            Interval::Numbers(width, offset) => Key::Real(bucket as f64 * width + offset),
            _ => Key::Whole(bucket),
        }
    }
}

impl Aggregation<'_> {
    pub(super) fn histogram(&self) -> Result<Value, Error> {
        let (source, interval) = (self.source()?, Interval::read(self.kind, &self.options)?);
        let (zone, mut buckets, mut invalid) = (
            &source.context.zone,
            BTreeMap::<i64, Vec<Address>>::new(),
            None,
        );
        self.numbers(&source, |address, number| {
            match interval.bucket(number, zone) {
                Some(bucket) => add_once(buckets.entry(bucket).or_default(), address),
                None => invalid = Some(number),
            }
        })?;
        if let Some(number) = invalid {
            return Err(format!(
                "value {number:e} of [{}] is out of range for this interval",
                source.name
            )
            .into());
        }
        for bucket in self
            .extended_bounds(&source)?
            .into_iter()
            .filter_map(|bound| interval.bucket(bound, zone))
        {
            buckets.entry(bucket).or_default();
        }
        let least = self.options.count("min_doc_count")?.unwrap_or(0);
        let (first, last) = (
            buckets.keys().next().copied().filter(|_| least == 0),
            buckets.keys().next_back().copied(),
        );
        // One bucket over the limit is enough to trigger the error.
        for bucket in std::iter::successors(first, |bucket| interval.after(*bucket, zone))
            .take_while(|bucket| Some(*bucket) < last)
            .take(MAX_BUCKETS)
        {
            buckets.entry(bucket).or_default();
        }
        let groups = buckets
            .into_iter()
            .filter(|(_, documents)| documents.len() >= least)
            .map(|(bucket, documents)| (interval.key(bucket), documents));
        self.buckets(self.keyed_buckets(&source, &self.ordered(groups.collect(), &Value::Null)?)?)
    }

    fn extended_bounds(&self, source: &Source<'_>) -> Result<Vec<f64>, String> {
        let bounds = Options::of("extended_bounds", self.options.value("extended_bounds"))?;
        let ends = [bounds.text("min")?, bounds.text("max")?];
        bounds.finish()?;
        ends.iter()
            .flatten()
            .map(|text| source.number(text))
            .collect()
    }
}
