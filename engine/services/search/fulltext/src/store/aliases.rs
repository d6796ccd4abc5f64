//! Changes aliases, and finds the filter that one puts on a search.

use super::{Absent, Store, names::check_name, parse};
use crate::{
    AliasAction, AliasChange, Error, ErrorKind,
    legacy::Edition,
    options::{Options, fits},
};
use serde_json::{Map, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The maximum number of aliases per index.
const MAX_ALIASES: usize = 1000;

/// A change, with the filter and routing of an alias that it adds.
type Change = (AliasChange, Map<String, Value>);

/// Reads the options of an alias that is added.
fn addition(
    indexes: &str,
    alias: &str,
    options: &Value,
    edition: Edition,
) -> Result<Change, Error> {
    let options = Options::of(alias, options)?;
    let mut stored = Map::new();
    if edition.has_all_options() {
        Options::of("filter", options.value("filter"))?;
        stored.extend(
            options
                .get("filter")
                .map(|filter| ("filter".to_owned(), filter.clone())),
        );
        let both = options.text("routing")?;
        for name in ["index_routing", "search_routing"] {
            stored.extend(
                options
                    .text(name)?
                    .or(both.clone())
                    .map(|routing| (name.to_owned(), routing.into())),
            );
        }
    }
    let takes_writes = options.flag("is_write_index")?;
    options.finish()?;
    Ok((
        AliasChange {
            indexes: indexes.to_owned(),
            alias: alias.to_owned(),
            adds: true,
            takes_writes,
        },
        stored,
    ))
}

/// Reads the `aliases` of a new index.
pub(super) fn of_new_index(
    index: &str,
    aliases: &Value,
    edition: Edition,
) -> Result<Vec<Change>, Error> {
    let aliases = Options::of("aliases", aliases)?.others().into_iter();
    aliases
        .map(|(alias, options)| addition(index, alias, options, edition))
        .collect()
}

impl Store {
    /// Returns the query that restricts a search of an index that a list of names resolves to.
    pub(super) fn alias_filter(&self, index: &str, names: &str) -> Option<Value> {
        let index = self
            .indexes
            .get(index)
            .filter(|index| !index.definition.state.aliases.is_empty())?;
        index
            .definition
            .alias_filter(names, index.head.aliases.keys().chain([&index.head.name]))
    }

    pub(super) fn apply_alias_actions(&mut self, actions: &[AliasAction]) -> Result<(), Error> {
        let mut changes = Vec::new();
        let mut dropped = Vec::new();
        for action in actions {
            match action.clone() {
                AliasAction::Add(indexes, alias, options) => changes.push(addition(
                    &indexes,
                    &alias,
                    &parse(&options)?,
                    Edition::Current,
                )?),
                AliasAction::Remove(indexes, alias) => changes.push((
                    AliasChange {
                        indexes,
                        alias,
                        adds: false,
                        takes_writes: None,
                    },
                    Map::new(),
                )),
                AliasAction::RemoveIndex(name) => {
                    dropped.push(self.index(&name)?.head.name.clone())
                }
            }
        }
        self.check_droppable(&dropped)?;
        self.change_aliases(changes, &dropped)?;
        self.drop_indexes(&dropped)
    }

    /// Applies all changes or none. The names of the indexes in `dropped` may be used for aliases.
    pub(super) fn change_aliases(
        &mut self,
        changes: Vec<Change>,
        dropped: &[String],
    ) -> Result<(), Error> {
        let current = self.indexes.iter().map(|(name, index)| {
            (
                name.clone(),
                (
                    index.head.aliases.clone(),
                    index.definition.state.aliases.clone(),
                ),
            )
        });
        let mut all: BTreeMap<_, _> = current.collect();
        for (change @ AliasChange { alias, .. }, options) in &changes {
            for name in self.resolve(&change.indexes, Absent::Rejected)? {
                let stream = self.indexes[&name].definition.data_stream();
                let (aliases, all_options) = all.entry(name).or_default();
                aliases.retain(|known, _| !fits(alias, known) || Some(known.as_str()) == stream);
                all_options.retain(|known, _| !fits(alias, known));
                if !change.adds {
                    continue;
                }

                check_name(alias)?;
                if stream.is_some() || self.is_data_stream(alias) {
                    return Err(format!(
                        "cannot create alias [{alias}]: a data stream cannot have aliases, or share its name with one"
                    )
                    .into());
                }
                if self.indexes.contains_key(alias) && !dropped.contains(alias) {
                    return Err(ErrorKind::Exists.because(format!(
                        "cannot create alias [{alias}]: an index with that name exists"
                    )));
                }
                if aliases.len() == MAX_ALIASES {
                    return Err(
                        format!("too many aliases: the limit is {MAX_ALIASES} per index").into(),
                    );
                }
                aliases.insert(alias.clone(), change.takes_writes);
                all_options.extend((!options.is_empty()).then(|| (alias.clone(), options.clone())));
            }
        }

        let mut written = BTreeSet::new();
        let mut remaining = all
            .iter()
            .filter(|(name, _)| !dropped.contains(name))
            .flat_map(|(_, (aliases, _))| aliases);
        if let Some((alias, _)) = remaining
            .find(|(alias, takes_writes)| **takes_writes == Some(true) && !written.insert(*alias))
        {
            return Err(format!("alias [{alias}] would have more than one write index").into());
        }

        for (index, (aliases, options)) in self.indexes.values_mut().zip(all.into_values()) {
            if index.head.aliases != aliases || index.definition.state.aliases != options {
                index.head.aliases = aliases;
                Arc::make_mut(&mut index.definition).state.aliases = options;
                index.forget_view();
            }
        }
        Ok(())
    }
}
