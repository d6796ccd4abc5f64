//! Range buckets of numbers, dates, distances and addresses. The lower bound is inclusive and the upper bound exclusive.

use super::{Aggregation, add_once};
use holdfast_fulltext::{
    Address, Encoding, Error, Key,
    geo::{Point, distance},
    network,
    options::Options,
};
use serde_json::{Value, json};
use std::net::Ipv6Addr;

impl Aggregation<'_> {
    /// Returns the distance of each point from `origin`.
    fn distances(&self) -> Result<Vec<(Address, f64)>, Error> {
        let origin = Point::read(self.options.value("origin"))?;
        let unit = distance(&format!(
            "1{}",
            self.options.text("unit")?.unwrap_or_default()
        ))?;
        self.options
            .choice("distance_type", &[("arc", ()), ("plane", ())])?;
        let points = self
            .scope
            .search
            .points(&self.options.required("field")?, self.documents)?;
        Ok(points
            .into_iter()
            .map(|(address, point)| (address, point.distance(origin) / unit))
            .collect())
    }

    pub(super) fn ranges(&self) -> Result<Value, Error> {
        let source = (self.kind != "geo_distance")
            .then(|| self.source())
            .transpose()?;
        let mut ranges = Vec::new();
        for range in self.options.list("ranges") {
            let range = Options::of("ranges", range)?;
            let end = |name| match &source {
                Some(source) => range
                    .text(name)?
                    .map(|text| source.number(&text))
                    .transpose(),
                None => Ok(range.number(name)?),
            };
            let bounds =
                end("from")?.unwrap_or(f64::NEG_INFINITY)..end("to")?.unwrap_or(f64::INFINITY);
            ranges.push((bounds, range.text("key")?, Vec::new()));
            range.finish()?;
        }
        ranges.sort_by(|(left, ..), (other, ..)| {
            left.start
                .total_cmp(&other.start)
                .then(left.end.total_cmp(&other.end))
        });

        let mut add = |address, number| {
            ranges
                .iter_mut()
                .filter(|(bounds, ..)| bounds.contains(&number))
                .for_each(|(.., documents)| add_once(documents, address));
        };
        match &source {
            Some(source) => source.numbers(self.documents, add)?,
            None => self
                .distances()?
                .into_iter()
                .for_each(|(address, distance)| add(address, distance)),
        }

        let mut buckets = Vec::new();
        for (bounds, key, documents) in ranges {
            let mut bucket = self.bucket(&documents)?;
            if source.is_none() {
                bucket["from"] = 0.0.into();
            }
            let ends =
                [("from", bounds.start), ("to", bounds.end)].map(|(name, end)| match &source {
                    _ if end.is_infinite() => "*".to_owned(),
                    Some(source) => {
                        source.set(&mut bucket, name, Some(end));
                        source.date(end).unwrap_or_else(|| format!("{end:?}"))
                    }
                    None => {
                        bucket[name] = end.into();
                        format!("{end:?}")
                    }
                });
            bucket["key"] = key.unwrap_or_else(|| ends.join("-")).into();
            buckets.push(bucket);
        }
        Ok(json!({"buckets": buckets}))
    }

    pub(super) fn ip_ranges(&self) -> Result<Value, Error> {
        let source = self.source()?;
        if let Some(field) = source
            .field
            .as_ref()
            .filter(|field| field.encoding() != Encoding::Ip)
        {
            return Err(field
                .rejects("[ip_range] requires a field of type [ip]")
                .into());
        }
        let mut ranges = Vec::new();
        for range in self.options.list("ranges") {
            let range = Options::of("ranges", range)?;
            let end = |name| {
                range
                    .text(name)?
                    .map(|text| network(&text).map(|(first, _)| first))
                    .transpose()
            };
            let mask = range.text("mask")?;
            let ends = match mask.as_deref().map(network).transpose()? {
                Some((first, last)) => [
                    Some(first).filter(|first| !first.is_unspecified()),
                    last.to_bits().checked_add(1).map(Ipv6Addr::from),
                ],
                None => [end("from")?, end("to")?],
            };
            ranges.push((ends, range.text("key")?.or(mask)));
            range.finish()?;
        }
        ranges.sort_by_key(|([from, to], _)| (*from, to.is_none(), *to));

        let groups = source.groups(self.documents, None)?;
        let mut buckets = Vec::new();
        for (ends, key) in ranges {
            let [from, to] = ends.map(|end| end.map(|address| address.to_canonical().to_string()));
            let [low, high] =
                [&from, &to].map(|end| end.clone().map(|text| source.key(text)).transpose());
            let low = low?;
            let high = high?;
            let is_within = |key: &Key| {
                *key != Key::Missing
                    && low.as_ref().is_none_or(|low| key >= low)
                    && high.as_ref().is_none_or(|high| key < high)
            };
            let mut documents: Vec<Address> = groups
                .iter()
                .filter(|(key, _)| is_within(key))
                .flat_map(|(_, group)| group)
                .copied()
                .collect();
            documents.sort_unstable();
            documents.dedup();

            let mut bucket = self.bucket(&documents)?;
            bucket["key"] = key
                .unwrap_or_else(|| {
                    [&from, &to]
                        .map(|end| end.as_deref().unwrap_or("*"))
                        .join("-")
                })
                .into();
            for (name, end) in [("from", from), ("to", to)]
                .into_iter()
                .filter(|(_, end)| end.is_some())
            {
                bucket[name] = end.into();
            }
            buckets.push(bucket);
        }
        Ok(json!({"buckets": buckets}))
    }
}
