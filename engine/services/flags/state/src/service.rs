use crate::Mutant;
use holdfast_planted::planted;
use holdfast_tables::{Change, Fault, Migration, Reader, Row, Schema, Service, SqlError, params};
use serde::{Deserialize, Serialize};

/// The set used when a request names none.
pub const DEFAULT_SET: &str = "default";
/// Maximum number of sets.
pub const MAX_SETS: usize = 100;
/// Maximum number of versions retained per set.
pub const MAX_VERSIONS: u64 = 100;

/// The flag set tables and the commands that change them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags {
    /// A planted bug.
    pub mutant: Option<Mutant>,
}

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

/// The reason that a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum FlagsError {
    /// The set's current version differs from the expected one.
    #[error("the flag set is now at version {0}")]
    OtherVersion(u64),
    /// There are too many sets.
    #[error("too many flag sets: the limit is {MAX_SETS}")]
    TooManySets,
    /// The file changes a flag that an experiment holds.
    #[error(
        "flag `{flag}` is in use by the running experiment `{holder}`: leave its rules and variants unchanged, or stop \
         the experiment"
    )]
    Held {
        /// The flag.
        flag: String,
        /// The experiment.
        holder: String,
    },
    /// The file contains the rule of an experiment that has ended.
    #[error(
        "flag `{flag}` contains the rule of experiment `{holder}`, which has ended: use a version from before or after \
         the experiment"
    )]
    Ended {
        /// The flag.
        flag: String,
        /// The experiment.
        holder: String,
    },
}

impl Service for Flags {
    type Command = Command;
    /// The active version, and whether it is new. Reapplying the same definition creates no version.
    type Outcome = (u64, bool);
    type Refusal = FlagsError;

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
    ) -> Result<(u64, bool), Fault<FlagsError>> {
        let Command::Apply {
            set,
            definition,
            note,
            author,
            expected,
        } = command;
        let new = New {
            set: &set,
            definition: &definition,
            note: &note,
            author: &author,
            expected: expected.filter(|_| !planted!(self.mutant, VersionIgnored)),
        };
        let (version, is_new) = put(change, new)?;
        if is_new && !(version > 1 && planted!(self.mutant, ChangeNotCounted)) {
            count(change)?;
        }
        Ok((version, is_new))
    }
}

/// A definition to apply.
pub(crate) struct New<'n> {
    pub set: &'n str,
    pub definition: &'n str,
    pub note: &'n str,
    pub author: &'n str,
    /// The version that the definition is based on, or `None` to skip the check.
    pub expected: Option<u64>,
}

/// Applies a definition. Returns its version, and whether it is new. The caller must increment the change counter.
pub(crate) fn put(change: &mut Change<'_>, new: New<'_>) -> Result<(u64, bool), Fault<FlagsError>> {
    let set = new.set;
    change.concerns(format!("flag set {set}"));
    let current = definition_of(**change, set, None)?;
    let version = current.as_ref().map_or(0, |current| current.version);
    if new.expected.is_some_and(|expected| expected != version) {
        return Err(Fault::Refused(FlagsError::OtherVersion(version)));
    }
    let definition = crate::holds::admitted(**change, set, new.definition)?;
    if current.is_some_and(|current| current.definition == definition) {
        return Ok((version, false));
    }
    if version == 0 && sets(**change)?.len() >= MAX_SETS {
        return Err(Fault::Refused(FlagsError::TooManySets));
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
pub(crate) fn count(change: &Change<'_>) -> Result<(), SqlError> {
    change.execute(
        "INSERT INTO flag_changes (id, last) VALUES (1, 1)
         ON CONFLICT (id) DO UPDATE SET last = last + 1",
        [],
    )?;
    Ok(())
}

/// A definition as it was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub version: u64,
    pub definition: String,
    pub note: String,
    pub author: String,
    /// Nanoseconds since the epoch.
    pub at: u64,
}

impl Applied {
    fn read(row: &Row<'_>) -> Result<Applied, SqlError> {
        Ok(Applied {
            version: row.get::<_, i64>(0)?.cast_unsigned(),
            definition: row.get(1)?,
            note: row.get(2)?,
            author: row.get(3)?,
            at: row.get::<_, i64>(4)?.cast_unsigned(),
        })
    }
}

/// Returns the definition of a set at `version`, or the latest.
pub fn definition_of(
    reader: Reader<'_>,
    set: &str,
    version: Option<u64>,
) -> Result<Option<Applied>, SqlError> {
    reader.first(
        "SELECT version, definition, note, author, applied_at FROM flag_definitions
         WHERE set_name = ?1 AND (?2 IS NULL OR version = ?2) ORDER BY version DESC LIMIT 1",
        params![set, version.map(u64::cast_signed)],
        Applied::read,
    )
}

/// Returns the versions of a set below `before`, newest first.
pub fn history(
    reader: Reader<'_>,
    set: &str,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<Applied>, SqlError> {
    reader.all(
        "SELECT version, '', note, author, applied_at FROM flag_definitions
         WHERE set_name = ?1 AND (?2 IS NULL OR version < ?2) ORDER BY version DESC LIMIT ?3",
        params![set, before.map(u64::cast_signed), limit as i64],
        Applied::read,
    )
}

/// Returns the name and current version of each set.
pub fn sets(reader: Reader<'_>) -> Result<Vec<(String, u64)>, SqlError> {
    reader.all(
        "SELECT set_name, max(version) FROM flag_definitions GROUP BY set_name",
        [],
        |row| Ok((row.get(0)?, row.get::<_, i64>(1)?.cast_unsigned())),
    )
}

/// Returns the total number of changes to all sets.
pub fn changes(reader: Reader<'_>) -> Result<u64, SqlError> {
    let last = reader.first("SELECT last FROM flag_changes", [], |row| {
        row.get::<_, i64>(0)
    })?;
    Ok(last.unwrap_or(0).cast_unsigned())
}
