//! The `composite` aggregation, which pages through all combinations of values in key order.

use super::{Aggregation, Source, histogram::Histogram};
use crate::{budget::MAX_BUCKETS, elastic::fields::key_json};
use holdfast_fulltext::{
    Address, Error, Key, Kind,
    options::{Options, text_of},
};
use serde_json::{Value, json};
use std::cmp::Ordering;

/// One part of the key.
struct Part<'a> {
    name: &'a str,
    source: Source<'a>,
    histogram: Option<Histogram>,
    is_descending: bool,
    /// Whether documents without a value come last, if they have a bucket.
    is_missing_last: Option<bool>,
}

impl Part<'_> {
    fn compare(&self, left: &Key, other: &Key) -> Ordering {
        let is_last = |key: &Key| (*key == Key::Missing) == (self.is_missing_last == Some(true));
        is_last(left).cmp(&is_last(other)).then_with(|| {
            if self.is_descending {
                other.cmp(left)
            } else {
                left.cmp(other)
            }
        })
    }

    fn parse(&self, value: &Value) -> Result<Key, Error> {
        match (text_of(value), &self.histogram, value.as_i64()) {
            (None, ..) => Ok(Key::Missing),
            (_, Some(histogram), Some(date)) if histogram.has_dates() => Ok(Key::Whole(date)),
            (Some(text), Some(histogram), _) => self.source.number(&text).map(|number| {
                if histogram.has_dates() {
                    Key::Whole(number as i64)
                } else {
                    Key::Real(number)
                }
            }),
            (Some(text), None, _) => self.source.key(text),
        }
    }

    fn print(&self, key: &Key) -> Value {
        let kind = self.source.field.as_ref().map(|field| field.kind);
        let has_format = self.source.context.format.is_some();
        match (&self.histogram, key.number()) {
            (Some(_), Some(date)) if has_format => self.source.date(date).into(),
            (Some(_), _) => key_json(key),
            (None, Some(bit)) if kind == Some(Kind::Boolean) => (bit == 1.0).into(),
            (None, _) if has_format => self.source.text(key).into(),
            (None, _) => self.source.json(key),
        }
    }

    /// Groups documents by their values, in order, from a key on. At most `limit` groups are needed.
    fn groups(
        &self,
        documents: &[Address],
        from: Option<&Key>,
        limit: usize,
    ) -> Result<Vec<(Key, Vec<Address>)>, Error> {
        let is_selected = |key: &Key| {
            (*key != Key::Missing || self.is_missing_last.is_some())
                && from.is_none_or(|from| self.compare(key, from).is_ge())
        };
        let mut groups: Vec<_> = match &self.histogram {
            Some(histogram) => {
                let mut without = self.source.groups(
                    if self.is_missing_last.is_some() {
                        documents
                    } else {
                        &[]
                    },
                    None,
                )?;
                let buckets = histogram
                    .buckets(&self.source, documents)?
                    .into_iter()
                    .map(|(bucket, documents)| (histogram.key(bucket), documents));
                buckets.chain(without.remove_entry(&Key::Missing)).collect()
            }
            None if limit == usize::MAX => {
                self.source.groups(documents, None)?.into_iter().collect()
            }
            None => {
                let mut keys: Vec<Key> = self
                    .source
                    .counts(documents)?
                    .into_iter()
                    .map(|(key, _)| key)
                    .filter(is_selected)
                    .collect();
                if self.is_descending {
                    keys.reverse();
                }
                keys.truncate(limit);
                let found = self.source.groups(documents, Some(&keys))?.into_iter();
                found
                    .filter(|(key, _)| {
                        *key == Key::Missing
                            || keys
                                .last()
                                .is_some_and(|last| self.compare(key, last).is_le())
                    })
                    .collect()
            }
        };
        groups.retain(|(key, _)| is_selected(key));
        groups.sort_by(|(left, _), (other, _)| self.compare(left, other));
        Ok(groups)
    }
}

/// Finds the first `size` keys after a position.
struct Pager<'a> {
    parts: &'a [Part<'a>],
    size: usize,
    found: Vec<(Vec<Key>, Vec<Address>)>,
}

impl Pager<'_> {
    /// Extends a prefix of a key. `after` is the rest of the position, if the prefix equals its beginning.
    fn extend(
        &mut self,
        prefix: Vec<Key>,
        documents: &[Address],
        after: Option<&[Key]>,
    ) -> Result<(), Error> {
        let Some(part) = self.parts.get(prefix.len()) else {
            self.found
                .extend(after.is_none().then(|| (prefix, documents.to_vec())));
            return Ok(());
        };
        // Each value of the last part gives a bucket, except the one at the position.
        let limit = if prefix.len() + 1 == self.parts.len() {
            self.size - self.found.len() + 1
        } else {
            usize::MAX
        };
        for (key, documents) in part.groups(documents, after.and_then(<[Key]>::first), limit)? {
            if self.found.len() == self.size {
                break;
            }
            let rest = after.and_then(|after| after.strip_prefix(std::slice::from_ref(&key)));
            self.extend([&prefix[..], &[key]].concat(), &documents, rest)?;
        }
        Ok(())
    }
}

impl<'a> Aggregation<'a> {
    fn part(&self, named: &'a Value) -> Result<Part<'a>, Error> {
        let (name, body) = Options::of("sources", named)?.other("one name")?;
        let (kind, options) = Options::of(name, body)?.other("one source type")?;
        let options = Options::of(kind, options)?;
        let is_descending = options
            .choice("order", &[("asc", false), ("desc", true)])?
            .unwrap_or(false);
        let is_last = options.choice(
            "missing_order",
            &[("default", is_descending), ("first", false), ("last", true)],
        )?;
        let part = Part {
            name,
            source: Source::read(self.scope, kind, &options)?,
            histogram: match kind {
                "terms" => None,
                "histogram" | "date_histogram" => {
                    Some(Histogram::read(kind, &options, self.scope.now)?)
                }
                _ => return Err(format!("[composite] does not support the source [{kind}]").into()),
            },
            is_descending,
            is_missing_last: (options.flag("missing_bucket")? == Some(true))
                .then_some(is_last.unwrap_or(is_descending)),
        };
        options.finish()?;
        Ok(part)
    }

    pub(super) fn composite(&self) -> Result<Value, Error> {
        let parts = self
            .options
            .list("sources")
            .iter()
            .map(|named| self.part(named))
            .collect::<Result<Vec<_>, _>>()?;
        if parts.is_empty() {
            return Err("Composite [sources] cannot be null or empty"
                .to_owned()
                .into());
        }
        if let Some((_, twin)) = parts
            .iter()
            .enumerate()
            .find(|(index, part)| parts[..*index].iter().any(|other| other.name == part.name))
        {
            return Err(format!(
                "Composite source names must be unique, found duplicates: [{}]",
                twin.name
            )
            .into());
        }
        let size = self.options.count("size")?.unwrap_or(10);
        if size > MAX_BUCKETS {
            return Err(
                format!("Trying to create too many buckets: the limit is {MAX_BUCKETS}").into(),
            );
        }
        let after = self.options.get("after").map(|after| {
            let has_all = after.as_object().is_some_and(|keys| {
                keys.len() == parts.len() && parts.iter().all(|part| keys.contains_key(part.name))
            });
            has_all.then_some(()).ok_or_else(|| {
                self.options
                    .wrong("after", "an object with a value for each source")
            })?;
            parts
                .iter()
                .map(|part| part.parse(&after[part.name]))
                .collect::<Result<Vec<_>, _>>()
        });

        let mut pager = Pager {
            parts: &parts,
            size,
            found: Vec::new(),
        };
        pager.extend(Vec::new(), self.documents, after.transpose()?.as_deref())?;
        let mut buckets = Vec::new();
        for (key, documents) in pager.found {
            let mut bucket = self.bucket(&documents)?;
            bucket["key"] = parts
                .iter()
                .zip(&key)
                .map(|(part, key)| (part.name, part.print(key)))
                .collect();
            buckets.push(bucket);
        }
        Ok(match buckets.last() {
            Some(last) => json!({"after_key": last["key"], "buckets": buckets}),
            None => json!({"buckets": []}),
        })
    }
}
