//! The command that applies a flag file.

use crate::{
    definitions::{MAX_SETS, definition_of, sets},
    error::FlagsError,
    holds,
};
use holdfast_planted::planted;
use holdfast_tables::{ApplyError, Change, Migration, Schema, SqlError, TableService, params};
use serde::{Deserialize, Serialize};

/// The set used when a request names none.
pub const DEFAULT_SET: &str = "default";
/// Maximum number of versions retained per set.
pub const MAX_VERSIONS: u64 = 100;

/// The flag set tables and the commands that change them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags;

/// A command that changes a flag set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Makes a definition the active version.
    Apply {
        /// The set.
        set: String,
        /// The flag file, already validated by the proposer.
        definition: String,
        /// A description of the change.
        note: String,
        /// The author.
        author: String,
        /// The version that the definition is based on, or `None` to skip the check.
        expected: Option<u64>,
    },
}

impl TableService for Flags {
    type Command = Command;
    /// The active version, and whether it is new. Reapplying the same definition creates no version.
    type Outcome = (u64, bool);
    type Rejection = FlagsError;

    const SINCE: u32 = 4;
    const SCHEMA: Schema = Schema {
        name: "flags",
        migrations: &[Migration {
            number: 1,
            name: "flags",
            sql: include_str!("schema/001-flags.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<(u64, bool), ApplyError<FlagsError>> {
        let Command::Apply {
            set,
            definition,
            note,
            author,
            expected,
        } = command;
        let new = NewVersion {
            set: &set,
            definition: &definition,
            note: &note,
            author: &author,
            expected: expected.filter(|_| !planted!("version-ignored")),
        };
        let (version, is_new) = put(change, new)?;
        if is_new && !(version > 1 && planted!("change-not-counted")) {
            count_change(change)?;
        }
        Ok((version, is_new))
    }
}

/// A definition to apply.
pub(crate) struct NewVersion<'n> {
    pub set: &'n str,
    pub definition: &'n str,
    pub note: &'n str,
    pub author: &'n str,
    /// The version that the definition is based on, or `None` to skip the check.
    pub expected: Option<u64>,
}

/// Applies a definition. Returns its version, and whether it is new. The caller must increment the change counter.
pub(crate) fn put(
    change: &mut Change<'_>,
    new: NewVersion<'_>,
) -> Result<(u64, bool), ApplyError<FlagsError>> {
    let set = new.set;
    change.concerns(format!("flag set {set}"));
    let current = definition_of(**change, set, None)?;
    let version = current.as_ref().map_or(0, |current| current.version);
    if new.expected.is_some_and(|expected| expected != version) {
        return Err(ApplyError::Rejected(FlagsError::OtherVersion(version)));
    }
    let definition = holds::admitted(**change, set, new.definition)?;
    if current.is_some_and(|current| current.definition == definition) {
        return Ok((version, false));
    }
    if version == 0 && sets(**change)?.len() >= MAX_SETS {
        return Err(ApplyError::Rejected(FlagsError::TooManySets));
    }
    let version = version + 1;
    change.concerns(match new.note {
        "" => format!("flag set {set}, version {version}"),
        note => format!("flag set {set}, version {version}: {note}"),
    });
    change.execute(
        "INSERT INTO flag_definitions (set_name, version, definition, note, author, applied_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
        params![
            set,
            version.cast_signed(),
            &*definition,
            new.note,
            new.author,
            change.time().as_nanos().cast_signed(),
        ],
    )?;
    change.execute(
        "DELETE FROM flag_definitions WHERE set_name = ?1 AND version <= ?2",
        params![set, version.saturating_sub(MAX_VERSIONS).cast_signed()],
    )?;
    Ok((version, true))
}

/// Increments the change counter, so that all nodes reload.
pub(crate) fn count_change(change: &Change<'_>) -> Result<(), SqlError> {
    change.execute(
        "INSERT INTO flag_changes (id, last) VALUES (1, 1)
         ON CONFLICT (id) DO UPDATE SET last = last + 1",
        [],
    )?;
    Ok(())
}
