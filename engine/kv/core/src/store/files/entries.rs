//! The entries of the store's sorted files.
//!
//! | file | key | number | value |
//! |---|---|---|---|
//! | keys | the key | the revision with all bits inverted, so that the newest comes first | facts |
//! | history | none | a revision that is not swept | its marks |
//! | history | the revision (8 bytes, big endian), the key | the order within the revision | facts, the value |
//!
//! Facts (`None` for a deletion) and marks are encoded with postcard.

use super::run::Draft;
use crate::store::{
    Change, Stored,
    lookup::Revision,
    version::{Facts, Mark, Version},
};
use bytes::Bytes;
use holdfast_sorted::{Cursor, Entry, SortedFile};
use serde::de::DeserializeOwned;
use std::io;

/// A revision, and the marks of its changes.
pub(in crate::store) type Marks = (u64, Vec<Mark>);

/// An upper bound on the encoded size of `Facts`.
const FACTS_BYTES: usize = 48;
/// Beyond this many versions of one key, seeking is faster than scanning.
const WALKED_VERSIONS: usize = 16;

/// Decodes the start of a value, and also returns the rest.
fn decode<'a, T: DeserializeOwned>(
    file: &SortedFile,
    value: &'a [u8],
) -> io::Result<(T, &'a [u8])> {
    postcard::take_from_bytes(value).map_err(|error| file.corruption_error(error))
}

fn encode(facts: Option<Facts>, buffer: &mut [u8; FACTS_BYTES]) -> &[u8] {
    postcard::to_slice(&facts, buffer).expect("there is room for any facts")
}

/// Returns the revision of a key file entry, and whether it is a tombstone.
pub(super) fn describe(entry: &Entry<'_>) -> (u64, bool) {
    (!entry.number, entry.value == [0])
}

impl Draft<'_> {
    pub fn add_version(&mut self, revision: u64, change: &Change) -> io::Result<()> {
        let facts = change.stored.as_ref().map(Stored::facts);
        let mut buffer = [0; FACTS_BYTES];
        self.add(&change.key, !revision, &[encode(facts, &mut buffer)])
    }

    pub fn add_marks(&mut self, revision: u64, marks: &[Mark]) -> io::Result<()> {
        let marks = postcard::to_vec(marks).expect("it is plain data");
        self.add(&[], revision, &[&marks])
    }

    pub fn add_changes(&mut self, revision: u64, changes: &[Change]) -> io::Result<()> {
        let mut sorted: Vec<(u64, &Change)> = (0..).zip(changes).collect();
        sorted.sort_by_key(|(_, change)| &change.key);
        let mut buffer = [0; FACTS_BYTES];
        for (order, Change { key, stored, .. }) in sorted {
            let facts = encode(stored.as_ref().map(Stored::facts), &mut buffer);
            let value = stored.as_ref().map_or(&[][..], |stored| &stored.value);
            self.add(&history_key(revision, key), order, &[facts, value])?;
        }
        Ok(())
    }
}

fn history_key(revision: u64, key: &[u8]) -> Vec<u8> {
    [&revision.to_be_bytes(), key].concat()
}

/// A cursor in a key file.
pub(in crate::store) struct KeyCursor<'a> {
    file: &'a SortedFile,
    cursor: Cursor<'a>,
    /// The exclusive upper bound.
    end: Option<Bytes>,
}

impl<'a> KeyCursor<'a> {
    /// Seeks to the key's latest version at or before `revision`, or else to the next key.
    pub(super) fn new(file: &'a SortedFile, key: &[u8], revision: u64) -> io::Result<Self> {
        Ok(KeyCursor {
            file,
            cursor: file.seek(key, !revision)?,
            end: None,
        })
    }

    pub(super) fn until(self, end: Option<Bytes>) -> Self {
        KeyCursor { end, ..self }
    }

    pub fn key(&self) -> Option<&[u8]> {
        let key = self.cursor.entry()?.key;
        self.end.as_ref().is_none_or(|end| key < end).then_some(key)
    }

    /// Returns the version at the cursor, if it belongs to this key.
    pub(super) fn version_of(&self, key: &[u8]) -> io::Result<Option<Version<'static>>> {
        let Some(entry) = self.cursor.entry().filter(|entry| entry.key == key) else {
            return Ok(None);
        };
        Ok(Some(Version {
            modified: !entry.number,
            facts: decode(self.file, entry.value)?.0,
            value: None,
        }))
    }

    /// Advances past the current key. Returns its latest version, and its latest at or before `revision`.
    pub fn pass(
        &mut self,
        key: &[u8],
        revision: u64,
    ) -> io::Result<(Version<'static>, Option<Version<'static>>)> {
        let last = self.version_of(key)?.expect("it stands at the key");
        let mut found = Some(last);
        if last.modified > revision {
            self.skip_to(key, revision)?;
            found = self.version_of(key)?;
        }
        // No change has revision 0.
        self.skip_to(key, 0)?;
        Ok((last, found))
    }

    /// Skips the key's versions after `revision`.
    fn skip_to(&mut self, key: &[u8], revision: u64) -> io::Result<()> {
        for _ in 0..WALKED_VERSIONS {
            match self.cursor.entry() {
                Some(entry) if entry.key == key && !entry.number > revision => {
                    self.cursor.advance()?;
                }
                _ => return Ok(()),
            }
        }
        self.cursor.seek(key, !revision)
    }
}

/// Reads the value written to a key at a revision.
pub(super) fn value_in(history: &SortedFile, revision: u64, key: &[u8]) -> io::Result<Bytes> {
    let entry_key = history_key(revision, key);
    let cursor = history.seek(&entry_key, 0)?;
    let Some(entry) = cursor.entry().filter(|entry| entry.key == entry_key) else {
        return Err(history.corruption_error(format_args!("missing value for revision {revision}")));
    };
    Ok(cursor.keep(decode::<Option<Facts>>(history, entry.value)?.1))
}

/// Reads the marks in a history file from a revision onward.
pub(super) fn marks_in(
    history: &SortedFile,
    first: u64,
) -> io::Result<impl FnMut() -> io::Result<Option<Marks>>> {
    let mut cursor = history.seek(&[], first)?;
    Ok(move || {
        let Some(entry) = cursor.entry().filter(|entry| entry.key.is_empty()) else {
            return Ok(None);
        };
        let marks = (entry.number, decode(history, entry.value)?.0);
        cursor.advance()?;
        Ok(Some(marks))
    })
}

/// Reads the changes in a history file from a revision onward.
pub(super) fn changes_in(
    history: &SortedFile,
    first: u64,
) -> io::Result<impl FnMut() -> io::Result<Option<Revision>>> {
    let mut cursor = history.seek(&first.to_be_bytes(), 0)?;
    Ok(move || {
        let mut revision = None;
        let mut changes = Vec::new();
        while let Some(entry) = cursor.entry() {
            let parts = entry.key.split_first_chunk::<8>();
            let (at, key) =
                parts.ok_or_else(|| history.corruption_error("a change has no revision"))?;
            if *revision.get_or_insert(*at) != *at {
                break;
            }
            let (facts, value) = decode::<Option<Facts>>(history, entry.value)?;
            let change = Change {
                key: Bytes::copy_from_slice(key),
                stored: facts.map(|facts| Stored {
                    value: cursor.keep(value),
                    create_revision: facts.create_revision,
                    version: facts.version,
                    lease: facts.lease,
                }),
                replaced: None,
            };
            changes.push((entry.number, change));
            cursor.advance()?;
        }
        changes.sort_unstable_by_key(|(order, _)| *order);
        let changes = changes.into_iter().map(|(_, change)| change);
        Ok(revision.map(|at| (u64::from_be_bytes(at), changes.collect())))
    })
}
