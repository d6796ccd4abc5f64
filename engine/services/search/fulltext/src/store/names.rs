//! Names of indexes, aliases, and lists such as `logs-*,-logs-old`.

use super::Store;
use crate::{
    AliasChange, Error, ErrorKind,
    options::{Options, excerpt, fits},
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of aliases per index.
const MAX_ALIASES: usize = 1000;

/// The handling of a name that matches no index. A wildcard pattern is always allowed to match nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// The name is an error.
    Refused,
    /// The name is skipped.
    Skipped,
}

impl Absent {
    /// Applies this policy to a list of names that matched no index.
    pub fn check(self, names: &str) -> Result<(), Error> {
        let mut exact = names
            .split(',')
            .filter(|name| !name.contains('*') && !name.starts_with('-') && *name != "_all");
        exact
            .find(|_| self == Absent::Refused)
            .map_or(Ok(()), |name| Err(Error::no_index(name)))
    }
}

impl Error {
    /// Returns the error for a missing index.
    pub fn no_index(name: &str) -> Error {
        Error {
            index: Some(name.to_owned()),
            ..ErrorKind::NoIndex.because(format!("no such index [{name}]"))
        }
    }
}

fn check_name(name: &str) -> Result<(), Error> {
    let is_odd = |letter: char| {
        letter.is_uppercase()
            || letter.is_whitespace()
            || letter.is_control()
            || "\\/*?\"<>|,#:".contains(letter)
    };
    match matches!(name, "" | "." | "..")
        || name.len() > 255
        || name.starts_with(['_', '-', '+'])
        || name.contains(is_odd)
    {
        true => Err(Error::from(format!(
            "invalid name [{}]: must be lowercase, be 1 to 255 bytes long, not start with _, - or +, and not contain \
             spaces or any of \\/*?\"<>|,#:",
            excerpt(name)
        ))),
        false => Ok(()),
    }
}

/// Reads the `aliases` of a new index.
pub(super) fn first_aliases(index: &str, aliases: &Value) -> Result<Vec<AliasChange>, String> {
    let read = |(alias, options): (&str, _)| {
        let options = Options::of(alias, options)?;
        let takes_writes = options.flag("is_write_index")?;
        options.finish().map(|()| AliasChange {
            indexes: index.to_owned(),
            alias: alias.to_owned(),
            adds: true,
            takes_writes,
        })
    };
    Options::of("aliases", aliases)?
        .others()
        .into_iter()
        .map(read)
        .collect()
}

impl Store {
    /// Resolves a list of names and patterns to sorted index names.
    pub(super) fn resolve(&self, names: &str, absent: Absent) -> Result<Vec<String>, Error> {
        if self.indexes.contains_key(names) {
            return Ok(vec![names.to_owned()]);
        }
        let mut found = BTreeSet::<&String>::new();
        for name in names
            .split(',')
            .map(|name| if name == "_all" { "*" } else { name })
        {
            if let Some(excluded) = name.strip_prefix('-') {
                found.retain(|index| !fits(excluded, index));
            }
            let heads = self.indexes.values().map(|index| &index.head);
            let mut heads = heads
                .filter(|head| {
                    head.aliases
                        .keys()
                        .chain([&head.name])
                        .any(|one| fits(name, one))
                })
                .peekable();
            if heads.peek().is_none() {
                absent.check(name)?;
            }
            found.extend(heads.map(|head| &head.name));
        }
        Ok(found.into_iter().cloned().collect())
    }

    /// Resolves a name to exactly one index.
    pub(super) fn only(&self, name: &str) -> Result<String, Error> {
        let mut names = self.resolve(name, Absent::Refused)?;
        match names.len() {
            0 | 1 => names.pop().ok_or_else(|| Error::no_index(name)),
            _ => Err(format!(
                "[{name}] resolves to more than one index: {}",
                names.join(", ")
            )
            .into()),
        }
    }

    /// Returns the write index of an alias, or `None` if the name is not an alias.
    pub(super) fn behind_alias(&self, alias: &str) -> Result<Option<String>, Error> {
        if self.indexes.contains_key(alias) {
            return Ok(None);
        }
        let all: Vec<_> = self
            .indexes
            .iter()
            .filter_map(|(name, index)| Some((name, *index.head.aliases.get(alias)?)))
            .collect();
        match all
            .iter()
            .find(|(_, takes_writes)| takes_writes.unwrap_or(all.len() == 1))
        {
            None if !all.is_empty() => Err(format!(
                "no write index is defined for alias [{alias}]; set [is_write_index] for one"
            )
            .into()),
            found => Ok(found.map(|(name, _)| (*name).clone())),
        }
    }

    pub(super) fn check_new_name(&self, name: &str) -> Result<(), Error> {
        check_name(name)?;
        match self.resolve(name, Absent::Skipped)?.is_empty() {
            true => Ok(()),
            false => Err(ErrorKind::Exists.because(format!("index [{name}] already exists"))),
        }
    }

    pub(super) fn change_aliases(&mut self, changes: &[AliasChange]) -> Result<(), Error> {
        let mut all: BTreeMap<_, _> = self
            .indexes
            .iter()
            .map(|(name, index)| (name.clone(), index.head.aliases.clone()))
            .collect();
        for change @ AliasChange { alias, .. } in changes {
            for name in self.resolve(&change.indexes, Absent::Refused)? {
                let aliases = all.entry(name).or_default();
                aliases.retain(|known, _| !fits(alias, known));
                if !change.adds {
                    continue;
                }
                check_name(alias)?;
                if self.indexes.contains_key(alias) {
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
            }
        }
        let mut written = BTreeSet::new();
        if let Some((alias, _)) = all
            .values()
            .flatten()
            .find(|(alias, takes_writes)| **takes_writes == Some(true) && !written.insert(*alias))
        {
            return Err(format!("alias [{alias}] would have more than one write index").into());
        }
        for (index, aliases) in self.indexes.values_mut().zip(all.into_values()) {
            if index.head.aliases != aliases {
                index.head.aliases = aliases;
                index.forget_view();
            }
        }
        Ok(())
    }
}
