//! Drafts: changes to a flag set that await approval.

use crate::{
    definitions::definition_of,
    error::FlagsError,
    service::{NewVersion, count_change, put},
};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Row, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};

/// Maximum number of pending drafts.
pub const MAX_DRAFTS: usize = 100;

/// The tables of drafts and of protected sets, whose changes require approval.
#[derive(Clone, Copy, Debug, Default)]
pub struct Drafts;

/// A command that changes drafts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Stores a definition until it is approved.
    Propose {
        /// The set.
        set: String,
        /// The flag file, already validated by the proposer.
        definition: String,
        /// A description of the change.
        note: String,
        /// The author.
        author: String,
    },
    /// Approves and applies a draft.
    Approve {
        /// The draft.
        draft: u64,
        /// The approver.
        by: String,
    },
    /// Deletes a draft.
    Withdraw {
        /// The draft.
        draft: u64,
    },
    /// Protects or unprotects a set.
    Protect {
        /// The set.
        set: String,
        /// Whether changes to the set require approval from now on.
        is_protected: bool,
    },
}

/// The result of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// A draft with this number was created.
    Proposed(u64),
    /// The draft was applied.
    InForce {
        /// The set.
        set: String,
        /// The active version.
        version: u64,
        /// Whether a new version was created.
        is_new: bool,
    },
    /// The command succeeded.
    Done,
}

/// The reason that a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DraftError {
    /// There is no such draft.
    #[error("draft {0} not found")]
    Unknown(u64),
    /// The approver is the draft's author.
    #[error("the flag set is protected: a draft must be approved by a user other than its author")]
    OwnDraft,
    /// There are too many drafts.
    #[error("too many pending drafts: the limit is {MAX_DRAFTS}")]
    TooMany,
    /// The definition could not be applied to the set.
    #[error("{0}")]
    Set(FlagsError),
}

impl TableService for Drafts {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = DraftError;

    const SINCE: u32 = 5;
    const SCHEMA: Schema = Schema {
        name: "flag-drafts",
        migrations: &[Migration {
            number: 1,
            name: "drafts",
            sql: include_str!("schema/drafts-001.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Outcome, ApplyError<DraftError>> {
        match command {
            Command::Propose {
                set,
                definition,
                note,
                author,
            } => {
                change.concerns(format!("flag set {set}"));
                if drafts(**change)?.len() >= MAX_DRAFTS {
                    return Err(ApplyError::Rejected(DraftError::TooMany));
                }
                let current = definition_of(**change, &set, None)?;
                let base = current.map_or(0, |current| current.version);
                let draft = change.insert(
                    "INSERT INTO flag_drafts (set_name, definition, note, author, base, proposed_at)
                     VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
                    params![
                        set,
                        definition,
                        note,
                        author,
                        base.cast_signed(),
                        change.time().as_nanos().cast_signed(),
                    ],
                )?;
                change.concerns(format!("flag set {set}, draft {draft}"));
                Ok(Outcome::Proposed(draft.cast_unsigned()))
            }
            Command::Approve { draft, by } => approve(change, draft, &by),
            Command::Withdraw { draft } => {
                let found = find(**change, draft)?
                    .ok_or(ApplyError::Rejected(DraftError::Unknown(draft)))?;
                change.concerns(format!("flag set {}, draft {draft}", found.set));
                delete(change, draft)?;
                Ok(Outcome::Done)
            }
            Command::Protect { set, is_protected } => {
                change.concerns(format!("flag set {set}"));
                let statement = if is_protected {
                    "INSERT OR IGNORE INTO flag_protected_sets (set_name) VALUES (?1)"
                } else {
                    "DELETE FROM flag_protected_sets WHERE set_name = ?1"
                };
                change.execute(statement, params![set])?;
                Ok(Outcome::Done)
            }
        }
    }
}

fn approve(
    change: &mut Change<'_>,
    draft: u64,
    by: &str,
) -> Result<Outcome, ApplyError<DraftError>> {
    let found = find(**change, draft)?.ok_or(ApplyError::Rejected(DraftError::Unknown(draft)))?;
    if found.author == by && is_protected(**change, &found.set)? {
        return Err(ApplyError::Rejected(DraftError::OwnDraft));
    }
    let author = if found.author == by {
        found.author
    } else {
        format!("{}, approved by {by}", found.author)
    };
    let new = NewVersion {
        set: &found.set,
        definition: &found.definition,
        note: &found.note,
        author: &author,
        expected: Some(found.base),
    };
    let (version, is_new) = put(change, new).map_err(|fault| match fault {
        ApplyError::Rejected(rejection) => ApplyError::Rejected(DraftError::Set(rejection)),
        ApplyError::Sql(error) => ApplyError::Sql(error),
    })?;
    if is_new {
        count_change(change)?;
    }
    delete(change, draft)?;
    Ok(Outcome::InForce {
        set: found.set,
        version,
        is_new,
    })
}

fn delete(change: &Change<'_>, draft: u64) -> Result<(), SqlError> {
    let id = draft.cast_signed();
    change.execute("DELETE FROM flag_drafts WHERE id = ?1", params![id])?;
    Ok(())
}

/// A flag file awaiting approval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// The draft's id.
    pub id: u64,
    /// The flag set.
    pub set: String,
    /// The flag file.
    pub definition: String,
    /// The description of the change.
    pub note: String,
    /// The client that proposed it.
    pub author: String,
    /// The version of the set that it is based on.
    pub base: u64,
    /// Nanoseconds since the epoch.
    pub at: u64,
    /// Whether the set has changed since the draft was proposed.
    pub is_outdated: bool,
}

impl Draft {
    fn read(row: &Row<'_>) -> Result<Draft, SqlError> {
        Ok(Draft {
            id: row.get::<_, i64>(0)?.cast_unsigned(),
            set: row.get(1)?,
            definition: row.get(2)?,
            note: row.get(3)?,
            author: row.get(4)?,
            base: row.get::<_, i64>(5)?.cast_unsigned(),
            at: row.get::<_, i64>(6)?.cast_unsigned(),
            is_outdated: row.get(7)?,
        })
    }
}

/// Returns all drafts, without their definitions.
pub fn drafts(reader: Reader<'_>) -> Result<Vec<Draft>, SqlError> {
    reader.all(
        "SELECT id, set_name, '', note, author, base, proposed_at,
                base <> (SELECT coalesce(max(version), 0) FROM flag_definitions AS d WHERE d.set_name = flag_drafts.set_name)
         FROM flag_drafts ORDER BY id",
        [],
        Draft::read,
    )
}

/// Returns a draft by number.
pub fn find(reader: Reader<'_>, draft: u64) -> Result<Option<Draft>, SqlError> {
    reader.first(
        "SELECT id, set_name, definition, note, author, base, proposed_at,
                base <> (SELECT coalesce(max(version), 0) FROM flag_definitions AS d WHERE d.set_name = flag_drafts.set_name)
         FROM flag_drafts WHERE id = ?1",
        params![draft.cast_signed()],
        Draft::read,
    )
}

/// Returns whether changes to the set require approval.
pub fn is_protected(reader: Reader<'_>, set: &str) -> Result<bool, SqlError> {
    let found = reader.first(
        "SELECT 1 FROM flag_protected_sets WHERE set_name = ?1",
        params![set],
        |row| row.get::<_, i64>(0),
    )?;
    Ok(found.is_some())
}
