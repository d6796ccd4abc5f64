//! Field collapsing, which keeps the best hit for each value of a field.

use super::{
    fields::value_of,
    hits::{Extras, HitsRequest},
    scope::Scope,
};
use holdfast_fulltext::{Address, Clause, Error, Field, Hit, Hits, Key, options::Options};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) struct Collapse<'a> {
    scope: Scope<'a>,
    name: String,
    pub field: Option<&'a Field>,
    inner_hits: &'a [Value],
}

/// The value of a hit, and all matches that have it if inner hits are wanted.
pub(super) type Group = (Key, Vec<Address>);

impl<'a> Collapse<'a> {
    pub fn read(scope: Scope<'a>, collapse: &'a Value) -> Result<Collapse<'a>, Error> {
        let options = Options::of("collapse", collapse)?;
        let name = options.required("field")?;
        let field = scope.search.valued(&name)?;
        if field.is_none() && !scope.search.0.is_empty() {
            return Err(format!("no mapping found for `{name}` in order to collapse on").into());
        }
        let inner_hits = options.list("inner_hits");
        inner_hits
            .iter()
            .try_for_each(|inner| HitsRequest::of_inner_hits(scope, inner).map(drop))?;
        // Groups are searched one at a time.
        options.ignore(&["max_concurrent_group_searches"]);
        options.finish()?;
        Ok(Collapse {
            scope,
            name,
            field,
            inner_hits,
        })
    }

    /// Returns the value of each hit.
    fn keys(&self, hits: &[Hit]) -> Result<Vec<Key>, Error> {
        let documents = BTreeSet::from_iter(hits.iter().map(|hit| hit.address));
        let keys = self
            .scope
            .search
            .keys(&self.name, &Vec::from_iter(documents))?;
        if keys.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(format!(
                "failed to collapse: the field [{}] must be single valued",
                self.name
            )
            .into());
        }
        let key = |hit: &Hit| {
            keys.binary_search_by_key(&hit.address, |(address, _)| *address)
                .map_or(Key::Missing, |position| keys[position].1.clone())
        };
        Ok(hits.iter().map(key).collect())
    }

    /// Finds the first hits of `size` groups. `top` finds a number of hits without collapsing.
    pub fn top(
        &self,
        size: usize,
        top: &dyn Fn(usize) -> Result<Hits, Error>,
    ) -> Result<Hits, Error> {
        let mut fetched = 4 * size;
        loop {
            let Hits { total, hits } = top(fetched)?;
            let is_complete = hits.len() < fetched;
            let mut seen = BTreeSet::new();
            let firsts = self
                .keys(&hits)?
                .into_iter()
                .zip(hits)
                .filter_map(|(key, hit)| seen.insert(key).then_some(hit));
            let hits: Vec<Hit> = firsts.take(size).collect();
            if is_complete || hits.len() == size {
                return Ok(Hits { total, hits });
            }
            fetched *= 16;
        }
    }

    /// Returns the group of each hit.
    pub fn groups(
        &self,
        hits: &[Hit],
        matches: impl FnOnce() -> Result<Vec<Address>, Error>,
    ) -> Result<Vec<Group>, Error> {
        let keys = self.keys(hits)?;
        let matches = if self.inner_hits.is_empty() {
            Vec::new()
        } else {
            matches()?
        };
        let mut groups = self
            .scope
            .search
            .groups_among(&self.name, &matches, Some(&keys))?;
        Ok(keys
            .into_iter()
            .map(|key| groups.remove_entry(&key).unwrap_or((key, Vec::new())))
            .collect())
    }

    /// Adds the value and the inner hits of a group to its hit.
    pub fn describe(
        &self,
        clauses: &[Clause],
        (key, documents): &Group,
        extras: &mut Extras,
    ) -> Result<(), Error> {
        extras.fields.insert(
            self.name.clone(),
            json!([self.field.map(|field| value_of(field, key, None))]),
        );
        for inner in self.inner_hits {
            let (name, hits_request) = HitsRequest::of_inner_hits(self.scope, inner)?;
            extras.inner_hits.push((
                name.unwrap_or_else(|| self.name.clone()),
                hits_request.among(clauses, documents)?,
            ));
        }
        Ok(())
    }
}
