//! The aggregations `terms`, `rare_terms` and `multi_terms`, and bucket ordering.

use super::{Aggregation, Source, pipelines};
use holdfast_fulltext::{
    Address, Encoding, Error, ErrorKind, Key,
    options::{Options, listed, text_of},
};
use holdfast_lucene::{Case, Pattern};
use serde_json::{Value, json};
use std::{cmp::Ordering, collections::BTreeSet, hash::Hasher, ops::RangeInclusive};

/// The maximum number of combinations of values in `multi_terms`.
const MAX_COMBINATIONS: usize = 1_000_000;

/// The documents with one key.
pub(super) struct Group<K> {
    pub key: K,
    pub count: u64,
    /// Empty until they are needed.
    pub documents: Vec<Address>,
}

/// One key of `order`.
enum Criterion<'a> {
    Key,
    Count,
    /// A path such as `sold>price.max`, which names a sub-aggregation.
    Value(&'a str),
}

/// The keys of `order`, each with whether it is descending.
pub(super) struct Order<'a>(Vec<(Criterion<'a>, bool)>);

impl<'a> Order<'a> {
    pub fn read(options: &Options<'a>) -> Result<Order<'a>, Error> {
        let read = |level| {
            let (path, direction) = Options::of("order", level)?.other("one key per list item")?;
            let criterion = match path {
                "_key" | "_term" | "_time" => Criterion::Key,
                "_count" => Criterion::Count,
                _ => Criterion::Value(path),
            };
            match direction.as_str().map(str::to_lowercase).as_deref() {
                Some(direction @ ("asc" | "desc")) => Ok((criterion, direction == "desc")),
                _ => Err(options.wrong("order", "asc or desc").into()),
            }
        };
        listed(options.value("order"))
            .iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map(Order)
    }

    fn or_by_count(self) -> Order<'a> {
        if self.0.is_empty() {
            Order(vec![(Criterion::Count, true)])
        } else {
            self
        }
    }

    fn needs_documents(&self) -> bool {
        self.0
            .iter()
            .any(|(criterion, _)| matches!(criterion, Criterion::Value(_)))
    }
}

impl Aggregation<'_> {
    pub(super) fn terms(&self) -> Result<Value, Error> {
        let source = self.source()?;
        let is_rare = self.kind == "rare_terms";
        let (order, size, counts) = if is_rare {
            // It tunes an approximation, but counts are exact here.
            self.options.ignore(&["precision"]);
            (
                Order(vec![(Criterion::Count, false)]),
                usize::MAX,
                1..=self.options.count("max_doc_count")?.unwrap_or(1) as u64,
            )
        } else {
            (
                Order::read(&self.options)?.or_by_count(),
                self.size()?,
                self.min_doc_count()?..=u64::MAX,
            )
        };

        let is_unfiltered = counts == (1..=u64::MAX)
            && ["include", "exclude"]
                .iter()
                .all(|option| self.options.value(option).is_null());
        let (counted, total) = match order.0[..] {
            [(Criterion::Count, true)] if is_unfiltered => {
                source.top_counts(self.documents, size)?
            }
            _ => self.eligible(&source, &counts)?,
        };
        let mut groups: Vec<_> = counted
            .into_iter()
            .map(|(key, count)| Group {
                key,
                count,
                documents: Vec::new(),
            })
            .collect();
        let fill = |groups: &mut [Group<Key>], requested: Option<&[Key]>| {
            let mut found = source.groups(self.documents, requested)?;
            groups
                .iter_mut()
                .for_each(|group| group.documents = found.remove(&group.key).unwrap_or_default());
            Ok::<_, Error>(())
        };
        if order.needs_documents() {
            fill(&mut groups, None)?;
        }
        let mut groups = self.ordered(groups, &order, size)?;
        if !order.needs_documents() && !self.inner.is_null() {
            let requested: Vec<Key> = groups.iter().map(|group| group.key.clone()).collect();
            fill(&mut groups, Some(&requested))?;
        }

        let buckets = groups.iter().map(|group| {
            self.keyed_bucket(group, source.json(&group.key), source.text(&group.key))
        });
        let buckets = buckets.collect::<Result<Vec<_>, _>>()?;
        if is_rare {
            Ok(json!({"buckets": buckets}))
        } else {
            self.with_error_bounds(buckets, total)
        }
    }

    /// Counts the values that pass `include` and `exclude`, and whose counts are in a range. Also returns the sum of the counts.
    fn eligible(
        &self,
        source: &Source<'_>,
        counts: &RangeInclusive<u64>,
    ) -> Result<(Vec<(Key, u64)>, u64), Error> {
        let mut counted = source.counts(self.documents)?;
        if counts.contains(&0) {
            counted.extend(
                source
                    .counts(&self.everything()?)?
                    .into_iter()
                    .map(|(key, _)| (key, 0)),
            );
            counted.sort_by(|(left, _), (other, _)| left.cmp(other));
            counted.dedup_by(|(next, _), (previous, _)| next == previous);
        }
        ["include", "exclude"]
            .into_iter()
            .try_for_each(|option| self.choose(source, option, &mut counted))?;
        counted.retain(|(_, count)| counts.contains(count));
        let total = counted.iter().map(|(_, count)| count).sum();
        Ok((counted, total))
    }

    /// Returns the lowest count of a bucket. The one shard has all documents, so its minimum applies to the same count.
    fn min_doc_count(&self) -> Result<u64, Error> {
        let overall = self.options.count("min_doc_count")?.unwrap_or(1);
        let in_shard = self.options.count("shard_min_doc_count")?.unwrap_or(0);
        Ok(overall.max(in_shard) as u64)
    }

    fn size(&self) -> Result<usize, Error> {
        Ok(self.options.count("size")?.unwrap_or(10))
    }

    /// Returns the response for the top buckets. `total` is the sum of the counts of all eligible ones.
    fn with_error_bounds(&self, mut buckets: Vec<Value>, total: u64) -> Result<Value, Error> {
        // Ignored: these trade accuracy for memory, but counts are exact here.
        self.options
            .ignore(&["shard_size", "execution_hint", "collect_mode"]);
        if self.options.flag("show_term_doc_count_error")? == Some(true) {
            buckets
                .iter_mut()
                .for_each(|bucket| bucket["doc_count_error_upper_bound"] = 0.into());
        }
        let shown: u64 = buckets
            .iter()
            .filter_map(|bucket| bucket["doc_count"].as_u64())
            .sum();
        Ok(
            json!({"doc_count_error_upper_bound": 0, "sum_other_doc_count": total - shown, "buckets": buckets}),
        )
    }

    /// Applies `include` or `exclude`, which is a regular expression, a list of values or a partition.
    fn choose(
        &self,
        source: &Source<'_>,
        option: &'static str,
        counted: &mut Vec<(Key, u64)>,
    ) -> Result<(), Error> {
        let includes = option == "include";
        match self.options.value(option) {
            Value::Null => {}
            Value::String(_)
                if source
                    .field
                    .as_ref()
                    .is_some_and(|field| field.encoding() != Encoding::Plain) =>
            {
                return Err(self
                    .options
                    .wrong(option, "a list of values for this field")
                    .into());
            }
            Value::String(pattern) => {
                let mut pattern = Pattern::regexp(pattern, Case::Exact)?;
                counted.retain(|(key, _)| pattern.matches(&key.to_string()) == includes);
                pattern.check()?;
            }
            partition @ Value::Object(_) if includes => {
                let options = Options::of("include", partition)?;
                let valid = options
                    .count("partition")?
                    .zip(options.count("num_partitions")?)
                    .filter(|(own, count)| own < count);
                let (own, count) = valid.ok_or_else(|| {
                    ErrorKind::Invalid
                        .because("[include] requires a [partition] below [num_partitions]")
                })?;
                options.finish()?;
                counted.retain(|(key, _)| {
                    let mut hasher = fnv::FnvHasher::default();
                    hasher.write(key.to_string().as_bytes());
                    (hasher.finish() ^ hasher.finish() >> 32) % count as u64 == own as u64
                });
            }
            _ => {
                let keys = self
                    .options
                    .texts(option)?
                    .into_iter()
                    .map(|text| source.key(text))
                    .collect::<Result<BTreeSet<_>, _>>()?;
                counted.retain(|(key, _)| keys.contains(key) == includes);
            }
        }
        Ok(())
    }

    pub(super) fn multi_terms(&self) -> Result<Value, Error> {
        let read = |term| {
            let options = Options::of("terms", term)?;
            let source = Source::read(self.scope, self.kind, &options)?;
            options.finish()?;
            Ok(source)
        };
        let sources = self
            .options
            .list("terms")
            .iter()
            .map(read)
            .collect::<Result<Vec<_>, Error>>()?;
        if sources.len() < 2 {
            return Err("[multi_terms] requires at least two [terms]"
                .to_owned()
                .into());
        }

        let mut groups = self.combinations(&sources, self.documents)?;
        let minimum = self.min_doc_count()?;
        if minimum == 0 {
            let all = self
                .combinations(&sources, &self.everything()?)?
                .into_iter();
            groups.extend(all.map(|group| Group {
                key: group.key,
                count: 0,
                documents: Vec::new(),
            }));
            groups.sort_by(|left, other| left.key.cmp(&other.key));
            groups.dedup_by(|next, previous| next.key == previous.key);
        }
        groups.retain(|group| group.count >= minimum);
        let total = groups.iter().map(|group| group.count).sum();

        let bucket = |group: &Group<Vec<Key>>| {
            let part = |(source, key): (&Source<'_>, &Key)| match source.text(key) {
                Some(text) => text
                    .parse::<bool>()
                    .map_or_else(|_| text.clone().into(), Value::from),
                None => source.json(key),
            };
            let key: Vec<Value> = sources.iter().zip(&group.key).map(part).collect();
            let text = Vec::from_iter(key.iter().filter_map(text_of)).join("|");
            self.keyed_bucket(group, key.into(), Some(text))
        };
        let groups = self.ordered(
            groups,
            &Order::read(&self.options)?.or_by_count(),
            self.size()?,
        )?;
        self.with_error_bounds(groups.iter().map(bucket).collect::<Result<_, _>>()?, total)
    }

    /// Groups documents by their values in several fields, in ascending order.
    fn combinations(
        &self,
        sources: &[Source<'_>],
        documents: &[Address],
    ) -> Result<Vec<Group<Vec<Key>>>, Error> {
        let mut groups = vec![Group {
            key: Vec::new(),
            count: 0,
            documents: documents.to_vec(),
        }];
        for source in sources {
            for outer in std::mem::take(&mut groups) {
                for (key, documents) in source
                    .groups(&outer.documents, None)?
                    .into_iter()
                    .filter(|(key, _)| *key != Key::Missing)
                {
                    groups.push(Group {
                        key: [&outer.key[..], &[key]].concat(),
                        count: self.scope.doc_count(&documents)?,
                        documents,
                    });
                }
                if groups.len() > MAX_COMBINATIONS {
                    return Err(format!("[multi_terms] exceeds the limit of {MAX_COMBINATIONS} combinations; use [composite]").into());
                }
            }
        }
        Ok(groups)
    }

    pub(super) fn keyed_bucket<K>(
        &self,
        group: &Group<K>,
        key: Value,
        text: Option<String>,
    ) -> Result<Value, Error> {
        let mut bucket = self.bucket(&group.documents)?;
        bucket["doc_count"] = group.count.into();
        bucket["key"] = key;
        if let Some(text) = text {
            bucket["key_as_string"] = text.into();
        }
        Ok(bucket)
    }

    /// Returns the first `size` groups in an order. The input is in ascending key order, which breaks ties.
    pub(super) fn ordered<K>(
        &self,
        groups: Vec<Group<K>>,
        order: &Order<'_>,
        size: usize,
    ) -> Result<Vec<Group<K>>, Error> {
        let column = |(criterion, _): &(Criterion<'_>, bool)| match criterion {
            Criterion::Value(path) => groups
                .iter()
                .map(|group| self.value_at(path, &group.documents))
                .collect(),
            _ => Ok(Vec::new()),
        };
        let columns = order
            .0
            .iter()
            .map(column)
            .collect::<Result<Vec<Vec<Option<f64>>>, Error>>()?;
        let compare = |left: &usize, other: &usize| {
            let orders =
                order
                    .0
                    .iter()
                    .zip(&columns)
                    .map(|((criterion, is_descending), values)| {
                        let (first, second) = if *is_descending {
                            (*other, *left)
                        } else {
                            (*left, *other)
                        };
                        match criterion {
                            Criterion::Key => first.cmp(&second),
                            Criterion::Count => groups[first].count.cmp(&groups[second].count),
                            Criterion::Value(_) => {
                                let by_presence =
                                    values[*left].is_none().cmp(&values[*other].is_none());
                                by_presence.then(
                                    values[first]
                                        .unwrap_or(0.0)
                                        .total_cmp(&values[second].unwrap_or(0.0)),
                                )
                            }
                        }
                    });
            orders
                .fold(Ordering::Equal, Ordering::then)
                .then(left.cmp(other))
        };

        let mut indexes: Vec<usize> = (0..groups.len()).collect();
        if indexes.len() > size {
            indexes.select_nth_unstable_by(size, compare);
            indexes.truncate(size);
        }
        indexes.sort_unstable_by(compare);
        let mut groups: Vec<_> = groups.into_iter().map(Some).collect();
        Ok(indexes
            .into_iter()
            .filter_map(|index| groups[index].take())
            .collect())
    }

    /// Computes the number at a path for the documents of a bucket.
    fn value_at(&self, path: &str, documents: &[Address]) -> Result<Option<f64>, Error> {
        let first = pipelines::first_name(path, |name| self.inner.get(name).is_some());
        let only = first.map_or(Value::Null, |name| json!({name: self.inner[name]}));
        let bucket = super::of(self.scope, &only, documents)?;
        Ok(pipelines::number_at(&bucket, path).map_err(|error| format!("[order]: {error}"))?)
    }
}
