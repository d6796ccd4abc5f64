//! Names of indexes, aliases, and lists such as `logs-*,-logs-old`.

use super::Store;
use crate::{
    Error, ErrorKind,
    options::{excerpt, fits},
};
use std::collections::BTreeSet;

/// The handling of a name that matches no index. A wildcard pattern is always allowed to match nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// The name is an error.
    Rejected,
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
            .find(|_| self == Absent::Rejected)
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

pub(super) fn check_name(name: &str) -> Result<(), Error> {
    let is_odd = |letter: char| {
        letter.is_uppercase()
            || letter.is_whitespace()
            || letter.is_control()
            || "\\/*?\"<>|,#:".contains(letter)
    };
    if matches!(name, "" | "." | "..")
        || name.len() > 255
        || name.starts_with(['_', '-', '+'])
        || name.contains(is_odd)
    {
        Err(Error::from(format!(
            "invalid name [{}]: must be lowercase, be 1 to 255 bytes long, not start with _, - or +, and not contain \
             spaces or any of \\/*?\"<>|,#:",
            excerpt(name)
        )))
    } else {
        Ok(())
    }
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
                found.retain(|index| {
                    let stream = self.indexes[*index].definition.data_stream();
                    !fits(excluded, index) && !stream.is_some_and(|stream| fits(excluded, stream))
                });
            }
            let heads = self.indexes.values().map(|index| &index.head);
            let mut heads = heads
                .filter(|head| {
                    head.aliases
                        .keys()
                        .chain([&head.name])
                        .any(|alias| fits(name, alias))
                })
                .peekable();
            if heads.peek().is_none() {
                absent.check(name)?;
            }
            found.extend(heads.map(|head| &head.name));
        }
        Ok(found.into_iter().cloned().collect())
    }

    /// Like [`resolve`](Self::resolve), without closed indexes. One that is named exactly is treated as absent.
    pub(super) fn resolve_open(&self, names: &str, absent: Absent) -> Result<Vec<String>, Error> {
        let mut found = self.resolve(names, absent)?;
        let mut closed = found
            .extract_if(.., |name| self.indexes[name].definition.is_closed())
            .collect::<Vec<_>>()
            .into_iter();
        let is_named = |index: &String| {
            names
                .split(',')
                .any(|name| name == index || self.indexes[index].head.aliases.contains_key(name))
        };
        match closed.find(is_named).filter(|_| absent == Absent::Rejected) {
            Some(name) => Err(Error::closed(&name)),
            None => Ok(found),
        }
    }

    /// Resolves a name to exactly one index.
    pub(super) fn only(&self, name: &str) -> Result<String, Error> {
        let mut names = self.resolve(name, Absent::Rejected)?;
        match names.len() {
            0 | 1 => names.pop().ok_or_else(|| Error::no_index(name)),
            _ => Err(format!(
                "[{name}] resolves to more than one index: {}",
                names.join(", ")
            )
            .into()),
        }
    }

    /// Returns the name of the index that takes the writes to a name.
    pub fn write_index(&self, name: &str) -> Result<String, Error> {
        Ok(self.behind_alias(name)?.unwrap_or_else(|| name.to_owned()))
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
        if self.resolve(name, Absent::Skipped)?.is_empty() {
            Ok(())
        } else {
            Err(ErrorKind::Exists.because(format!("index [{name}] already exists")))
        }
    }
}
