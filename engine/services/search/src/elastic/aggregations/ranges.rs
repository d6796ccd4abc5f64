//! Range buckets. The lower bound is inclusive and the upper bound exclusive.

use super::{Aggregation, add_once};
use holdfast_fulltext::{Error, options::Options};
use serde_json::Value;

impl Aggregation<'_> {
    pub(super) fn ranges(&self) -> Result<Value, Error> {
        let (source, mut ranges) = (self.source()?, Vec::new());
        for range in self.options.list("ranges") {
            let range = Options::of("ranges", range)?;
            let end = |name, open| {
                range
                    .text(name)?
                    .map_or(Ok(open), |text| source.number(&text))
            };
            ranges.push((
                end("from", f64::NEG_INFINITY)?..end("to", f64::INFINITY)?,
                range.text("key")?,
            ));
            range.finish()?;
        }
        ranges.sort_by(|(one, _), (other, _)| {
            one.start
                .total_cmp(&other.start)
                .then(one.end.total_cmp(&other.end))
        });
        let mut buckets = Vec::new();
        for (range, key) in ranges {
            let mut documents = Vec::new();
            self.numbers(&source, |address, number| {
                if range.contains(&number) {
                    add_once(&mut documents, address);
                }
            })?;
            let mut bucket = self.bucket(&documents)?;
            let ends = [("from", range.start), ("to", range.end)].map(|(name, end)| {
                if end.is_infinite() {
                    return "*".to_owned();
                }
                source.tell(&mut bucket, name, Some(end));
                source.date(end).unwrap_or_else(|| format!("{end:?}"))
            });
            bucket["key"] = key.unwrap_or_else(|| ends.join("-")).into();
            buckets.push(bucket);
        }
        self.buckets(buckets)
    }
}
