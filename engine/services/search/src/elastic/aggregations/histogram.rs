//! Histogram buckets of equal width or of one calendar unit.

use super::{
    Aggregation, Source, add_once,
    terms::{Group, Order},
};
use crate::{
    budget::MAX_BUCKETS,
    elastic::{fields::key_json, query::read_context},
};
use holdfast_fulltext::{
    Address, Error, ErrorKind, Key,
    date::{Unit, Zone, duration},
    options::Options,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::Range};

#[derive(Clone, Copy)]
enum Interval {
    Numbers(f64),
    Fixed(i64),
    Calendar(Unit),
}

/// The bucket boundaries. A numeric bucket is identified by its ordinal, and a date bucket by its first millisecond without
/// the offset.
pub(super) struct Histogram {
    interval: Interval,
    offset: f64,
    zone: Zone,
}

impl Interval {
    fn of_dates(options: &Options<'_>) -> Result<Interval, Error> {
        let calendar = |name: &str| Unit::named(name).map(Interval::Calendar);
        let fixed = |text: &str| {
            duration(text)
                .ok()
                .filter(|length| *length > 0)
                .map(Interval::Fixed)
        };
        let interval = match (options.text("calendar_interval")?, options.text("fixed_interval")?, options.text("interval")?) {
            (Some(name), None, None) => calendar(&name).ok_or_else(|| options.wrong("calendar_interval", "one unit, such as day or 1M")),
            (None, Some(text), None) => fixed(&text).ok_or_else(|| options.wrong("fixed_interval", "a duration greater than 0, such as 90m")),
            (None, None, Some(text)) => calendar(&text).or(fixed(&text)).ok_or_else(|| options.wrong("interval", "a unit or a duration")),
            _ => return Err(ErrorKind::Invalid.because("[date_histogram] requires either [calendar_interval] or a [fixed_interval] greater than 0")),
        };
        Ok(interval?)
    }
}

impl Histogram {
    pub fn read(kind: &str, options: &Options<'_>, now: i64) -> Result<Histogram, Error> {
        let zone = read_context(options, now)?.zone;
        if kind == "histogram" {
            let width = options
                .number("interval")?
                .filter(|width| *width > 0.0)
                .ok_or_else(|| options.wrong("interval", "above 0"))?;
            return Ok(Histogram {
                interval: Interval::Numbers(width),
                offset: options.number("offset")?.unwrap_or(0.0),
                zone,
            });
        }
        let text = options.text("offset")?.unwrap_or("0".to_owned());
        let length = duration(text.trim_start_matches(['+', '-']))? as f64;
        Ok(Histogram {
            interval: Interval::of_dates(options)?,
            offset: if text.starts_with('-') {
                -length
            } else {
                length
            },
            zone,
        })
    }

    pub fn has_dates(&self) -> bool {
        !matches!(self.interval, Interval::Numbers(_))
    }

    fn bucket(&self, number: f64) -> Option<i64> {
        let number = number - self.offset;
        match self.interval {
            Interval::Numbers(width) => Some((number / width).floor())
                .filter(|ordinal| ordinal.abs() < 9e18)
                .map(|ordinal| ordinal as i64),
            Interval::Fixed(length) => self.zone.floor_to(number as i64, length),
            Interval::Calendar(unit) => self.zone.floor(number as i64, unit),
        }
    }

    fn after(&self, bucket: i64) -> Option<i64> {
        // When clocks are set back, one step may end in the same bucket.
        let ahead = |steps: i64| match self.interval {
            Interval::Numbers(_) => Some(bucket + 1),
            Interval::Fixed(length) => self.zone.floor_to(bucket + steps * length, length),
            Interval::Calendar(unit) => self.zone.floor(self.zone.add(bucket, steps, unit)?, unit),
        };
        (1..=3).filter_map(ahead).find(|next| *next > bucket)
    }

    pub fn key(&self, bucket: i64) -> Key {
        match self.interval {
            Interval::Numbers(width) => Key::Real(bucket as f64 * width + self.offset),
            _ => Key::Whole(bucket + self.offset as i64),
        }
    }

    /// Returns dates that are certain to be in a bucket, which saves calendar arithmetic for the next ones.
    fn span(&self, bucket: i64) -> Option<Range<f64>> {
        let end = self.after(bucket).filter(|_| self.has_dates())? as f64 + self.offset;
        (self.bucket(end - 1.0) == Some(bucket)).then_some(bucket as f64 + self.offset..end)
    }

    /// Returns the non-empty buckets of sorted documents.
    pub fn buckets(
        &self,
        source: &Source<'_>,
        documents: &[Address],
    ) -> Result<BTreeMap<i64, Vec<Address>>, Error> {
        let mut indexes = BTreeMap::new();
        let mut buckets: Vec<(i64, Range<f64>, Vec<Address>)> = Vec::new();
        let mut current = 0;
        let mut invalid = None;
        source.numbers(documents, |address, number| {
            if !buckets
                .get(current)
                .is_some_and(|(_, span, _)| span.contains(&number))
            {
                let Some(bucket) = self.bucket(number) else {
                    return invalid = Some(number);
                };
                current = *indexes.entry(bucket).or_insert_with(|| {
                    buckets.push((bucket, self.span(bucket).unwrap_or(0.0..0.0), Vec::new()));
                    buckets.len() - 1
                });
            }
            add_once(&mut buckets[current].2, address);
        })?;
        match invalid {
            Some(number) => Err(format!(
                "value {number:e} of [{}] is out of range for this interval",
                source.name
            )
            .into()),
            None => Ok(buckets
                .into_iter()
                .map(|(bucket, _, documents)| (bucket, documents))
                .collect()),
        }
    }
}

impl Aggregation<'_> {
    pub(super) fn histogram(&self) -> Result<Value, Error> {
        let source = self.source()?;
        let histogram = Histogram::read(self.kind, &self.options, self.scope.now)?;
        let mut buckets = histogram.buckets(&source, self.documents)?;

        let [low, high] = self.bounds("hard_bounds", &source)?;
        buckets.retain(|bucket, _| match histogram.key(*bucket) {
            // The upper bound of dates is exclusive.
            Key::Whole(_) => {
                let [low, high] =
                    [low, high].map(|bound| bound.and_then(|bound| histogram.bucket(bound)));
                low.is_none_or(|low| *bucket >= low) && high.is_none_or(|high| *bucket < high)
            }
            key => {
                low.is_none_or(|low| key.number() >= Some(low))
                    && high.is_none_or(|high| key.number() <= Some(high))
            }
        });
        for bucket in self
            .bounds("extended_bounds", &source)?
            .into_iter()
            .filter_map(|bound| histogram.bucket(bound?))
        {
            buckets.entry(bucket).or_default();
        }

        let minimum = self.options.count("min_doc_count")?.unwrap_or(0) as u64;
        let first = buckets.keys().next().copied().filter(|_| minimum == 0);
        let last = buckets.keys().next_back().copied();
        // One bucket over the limit is enough to trigger the error.
        let between = std::iter::successors(first, |bucket| histogram.after(*bucket))
            .take_while(|bucket| Some(*bucket) < last);
        for bucket in between.take(MAX_BUCKETS) {
            buckets.entry(bucket).or_default();
        }

        let group = |(bucket, documents): (i64, Vec<Address>)| {
            Ok(Group {
                key: histogram.key(bucket),
                count: self.scope.doc_count(&documents)?,
                documents,
            })
        };
        let mut groups = buckets
            .into_iter()
            .map(group)
            .collect::<Result<Vec<_>, Error>>()?;
        groups.retain(|group| group.count >= minimum);
        let groups = self.ordered(groups, &Order::read(&self.options)?, usize::MAX)?;
        let buckets = groups.iter().map(|group| {
            self.keyed_bucket(
                group,
                key_json(&group.key),
                group.key.number().and_then(|date| source.date(date)),
            )
        });
        Ok(json!({"buckets": buckets.collect::<Result<Vec<_>, _>>()?}))
    }

    /// Reads an object with `min` and `max`.
    fn bounds(&self, name: &'static str, source: &Source<'_>) -> Result<[Option<f64>; 2], Error> {
        let bounds = Options::of(name, self.options.value(name))?;
        let end = |name| {
            bounds
                .text(name)?
                .map(|text| source.number(&text))
                .transpose()
        };
        let ends = [end("min")?, end("max")?];
        bounds.finish()?;
        Ok(ends)
    }
}
