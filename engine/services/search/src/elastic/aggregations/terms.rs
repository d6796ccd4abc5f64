//! The terms aggregation, and bucket ordering.

use super::{Aggregation, Source};
use crate::elastic::hits::{key_json, key_text};
use holdfast_fulltext::{
    Address, Error, Key,
    lucene::{Case, Pattern, Query},
    options::Options,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) type Group = (Key, Vec<Address>);

impl Aggregation<'_> {
    pub(super) fn terms(&self) -> Result<Value, Error> {
        let (source, search) = (self.source()?, self.scope.search);
        let (mut groups, least) = (
            self.groups(&source)?,
            self.options.count("min_doc_count")?.unwrap_or(1),
        );
        if least == 0 {
            let everything = search.groups(
                &source.name,
                &search.matches(&vec![Query::All; search.0.len()])?,
            )?;
            for key in everything.into_keys().filter(|key| *key != Key::Missing) {
                groups.entry(key).or_default();
            }
        }
        let mut groups: Vec<Group> = groups
            .into_iter()
            .filter(|(_, documents)| documents.len() >= least)
            .collect();
        ["include", "exclude"]
            .into_iter()
            .try_for_each(|option| self.choose(&source, option, &mut groups))?;
        let groups = self.ordered(groups, &json!({"_count": "desc"}))?;
        let (shown, others) =
            groups.split_at(groups.len().min(self.options.count("size")?.unwrap_or(10)));
        // Ignored: these trade accuracy for memory, but counts are exact here.
        self.options.ignore(&[
            "shard_size",
            "shard_min_doc_count",
            "execution_hint",
            "collect_mode",
        ]);
        let mut buckets = self.keyed_buckets(&source, shown)?;
        if self.options.flag("show_term_doc_count_error")? == Some(true) {
            for bucket in &mut buckets {
                bucket["doc_count_error_upper_bound"] = 0.into();
            }
        }
        Ok(json!({
            "doc_count_error_upper_bound": 0,
            "sum_other_doc_count": others.iter().map(|(_, documents)| documents.len()).sum::<usize>(),
            "buckets": buckets,
        }))
    }

    /// Applies `include` or `exclude`, which is a regular expression or a list of values.
    fn choose(
        &self,
        source: &Source<'_>,
        option: &'static str,
        groups: &mut Vec<Group>,
    ) -> Result<(), String> {
        match self.options.value(option) {
            Value::Null => {}
            Value::String(pattern) => {
                let mut pattern = Pattern::regexp(pattern, Case::Exact)?;
                groups
                    .retain(|(key, _)| pattern.matches(&key.to_string()) == (option == "include"));
                pattern.check()?;
            }
            _ => {
                let keys: BTreeSet<Key> = self
                    .options
                    .texts(option)?
                    .into_iter()
                    .map(|text| source.key(text))
                    .collect::<Result<_, _>>()?;
                groups.retain(|(key, _)| keys.contains(key) == (option == "include"));
            }
        }
        Ok(())
    }

    pub(super) fn keyed_buckets(
        &self,
        source: &Source<'_>,
        groups: &[Group],
    ) -> Result<Vec<Value>, Error> {
        let bucket = |(key, documents): &Group| {
            let mut bucket = self.bucket(documents)?;
            bucket["key"] = key_json(key);
            if let Some(text) = key
                .number()
                .and_then(|number| source.date(number))
                .or_else(|| key_text(source.field?, key))
            {
                bucket["key_as_string"] = text.into();
            }
            Ok(bucket)
        };
        groups.iter().map(bucket).collect()
    }

    /// Sorts groups by `order`. The input is in ascending key order, which breaks ties.
    pub(super) fn ordered(
        &self,
        mut groups: Vec<Group>,
        usual: &Value,
    ) -> Result<Vec<Group>, Error> {
        for level in holdfast_fulltext::options::listed(self.options.get("order").unwrap_or(usual))
            .iter()
            .rev()
        {
            let (path, direction) = Options::of("order", level)?.other("one key per list item")?;
            let is_descending = match direction.as_str().map(str::to_lowercase).as_deref() {
                Some(direction @ ("asc" | "desc")) => direction == "desc",
                _ => return Err(self.options.wrong("order", "asc or desc").into()),
            };
            let mut rated = groups
                .into_iter()
                .map(|group| Ok((self.rate(path, &group)?, group)))
                .collect::<Result<Vec<_>, Error>>()?;
            rated.sort_by(|(one, _), (other, _)| {
                (*one == Key::Missing)
                    .cmp(&(*other == Key::Missing))
                    .then(if is_descending {
                        other.cmp(one)
                    } else {
                        one.cmp(other)
                    })
            });
            groups = rated.into_iter().map(|(_, group)| group).collect();
        }
        Ok(groups)
    }

    /// Returns the value by which a group is ordered. A path such as `sold>price.max` names a sub-aggregation.
    fn rate(&self, path: &str, (key, documents): &Group) -> Result<Key, Error> {
        let names = match path {
            "_key" => return Ok(key.clone()),
            "_count" => return Ok(Key::Whole(documents.len() as i64)),
            _ => path.split(['>', '.']),
        };
        let unknown = || {
            format!("[order] refers to [{path}], which is not a numeric value of a sub-aggregation")
        };
        let first = names.clone().next().unwrap_or(path);
        let inner = super::of(
            self.scope,
            &json!({first: self.inner.get(first).ok_or_else(unknown)?}),
            documents,
        )?;
        let mut found = &inner;
        for name in names {
            let mut members = found.as_object().into_iter().flatten();
            found = members
                .find(|(key, _)| key.rsplit('#').next() == Some(name))
                .ok_or_else(unknown)?
                .1;
        }
        match found
            .get("value")
            .or(found.get("doc_count"))
            .unwrap_or(found)
        {
            Value::Null => Ok(Key::Missing),
            number => Ok(Key::Real(number.as_f64().ok_or_else(unknown)?)),
        }
    }
}
