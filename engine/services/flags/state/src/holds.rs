//! Holds: an experiment prepends a rule to a flag's own rules and locks it in place.

use crate::{
    definitions::{Applied, definition_of},
    error::FlagsError,
};
use holdfast_flags::{
    eligibility::Eligibility, is_disabled, overlay::layers, retarget, rules_and_variants,
};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::borrow::Cow;

pub use crate::hold_edits::{Edit, Overlay};

/// The table of holds. It has no commands of its own.
#[derive(Clone, Copy, Debug)]
pub struct Holds;

/// The command and error type of [`Holds`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Never {}

impl TableService for Holds {
    type Command = Never;
    type Outcome = ();
    type Rejection = Never;

    const SINCE: u32 = 11;
    const SCHEMA: Schema = Schema {
        name: "flag-holds",
        migrations: &[Migration {
            number: 1,
            name: "holds",
            sql: include_str!("schema/holds-001.sql"),
        }],
    };

    fn apply(&self, _: &mut Change<'_>, command: Never) -> Result<(), ApplyError<Never>> {
        match command {}
    }
}

/// A flag whose rules another service controls, such as for an experiment.
#[derive(Clone, Debug)]
pub struct Hold {
    /// The flag's key.
    pub flag: String,
    /// The name of the holder.
    pub holder: String,
    /// The holder's terms.
    pub terms: String,
    /// The flag's rules before the hold.
    pub before: Value,
    /// Its rules during the hold.
    pub rules: Value,
    pub(crate) variants: Value,
}

/// Reads the holds of a flag set, ordered by flag.
pub fn of_set(reader: Reader<'_>, set: &str) -> Result<Vec<Hold>, SqlError> {
    let sql = "SELECT flag, holder, terms, rules_before, rules, variants FROM flag_holds WHERE set_name = ?1 ORDER BY flag";
    reader.all(sql, params![set], |row| {
        let json = |at| {
            Ok::<_, SqlError>(
                serde_json::from_str(&row.get::<_, String>(at)?).unwrap_or(Value::Null),
            )
        };
        Ok(Hold {
            flag: row.get(0)?,
            holder: row.get(1)?,
            terms: row.get(2)?,
            before: json(3)?,
            rules: json(4)?,
            variants: json(5)?,
        })
    })
}

/// Returns a new file with the set's holds applied. Rejects a file that changes a held flag or contains the rule of an
/// ended hold.
pub(crate) fn admitted<'d>(
    reader: Reader<'_>,
    set: &str,
    definition: &'d str,
) -> Result<Cow<'d, str>, ApplyError<FlagsError>> {
    let holds = of_set(reader, set)?;
    let definition = with_holds(&holds, definition).map_err(ApplyError::Rejected)?;
    let sql = "SELECT flag, holder, rules FROM flag_ended_holds WHERE set_name = ?1 ORDER BY flag, holder";
    let ended = reader.all(sql, params![set], |row| {
        Ok((row.get(0)?, row.get(1)?, row.get(2)?))
    })?;
    for of_flag in ended.chunk_by(|left: &(String, String, String), other| left.0 == other.0) {
        let is_free = holds.iter().all(|hold| hold.flag != of_flag[0].0);
        let new_rules = rules_and_variants(&definition, &of_flag[0].0)
            .filter(|_| is_free)
            .map(|(rules, _)| rules);
        if let Some((flag, holder, _)) = of_flag.iter().find(|(_, _, rules)| {
            new_rules.is_some() && new_rules == serde_json::from_str(rules).ok()
        }) {
            return Err(ApplyError::Rejected(FlagsError::Ended {
                flag: flag.clone(),
                holder: holder.clone(),
            }));
        }
    }
    Ok(definition)
}

/// Returns the file with the rules of `holds` applied. Each held flag must have either its original or its held rules.
pub fn with_holds<'d>(holds: &[Hold], definition: &'d str) -> Result<Cow<'d, str>, FlagsError> {
    let mut definition = Cow::Borrowed(definition);
    for hold in holds {
        let has_variants = |actual: &Value| {
            hold.variants
                .as_object()
                .into_iter()
                .flatten()
                .all(|(name, value)| actual[name] == *value)
        };
        match rules_and_variants(&definition, &hold.flag)
            .filter(|(_, variants)| has_variants(variants))
        {
            Some((rules, _)) if rules == hold.rules => {}
            Some((rules, _)) if rules == hold.before => {
                definition = retarget(&definition, &hold.flag, &hold.rules)
                    .expect("it has the flag")
                    .into();
            }
            _ => {
                return Err(FlagsError::Locked {
                    flag: hold.flag.clone(),
                    holder: hold.holder.clone(),
                });
            }
        }
    }
    Ok(definition)
}

/// Returns whether a flag exists and is disabled.
///
/// # Errors
/// Fails if the tables cannot be read.
pub fn is_off(reader: Reader<'_>, set: &str, flag: &str) -> Result<bool, SqlError> {
    let current = definition_of(reader, set, None)?;
    Ok(current.is_some_and(|current| is_disabled(&current.definition, flag)))
}

/// Returns the times since `since` at which a flag was disabled, each with the time at which it was enabled again.
/// Times are nanoseconds since the epoch. Only the retained versions are known.
///
/// # Errors
/// Fails if the tables cannot be read.
pub fn pauses(
    reader: Reader<'_>,
    set: &str,
    flag: &str,
    since: u64,
) -> Result<Vec<(u64, Option<u64>)>, SqlError> {
    let sql = "SELECT applied_at, definition FROM flag_definitions WHERE set_name = ?1 AND applied_at >= ?2 ORDER BY version";
    let states = reader.all(sql, params![set, since.cast_signed()], |row| {
        Ok((
            row.get::<_, i64>(0)?.cast_unsigned(),
            is_disabled(&row.get::<_, String>(1)?, flag),
        ))
    })?;
    let runs: Vec<(u64, bool)> = states
        .chunk_by(|state, next| state.1 == next.1)
        .map(|run| run[0])
        .collect();
    let off = runs.iter().enumerate().filter(|(_, (_, is_off))| *is_off);
    Ok(off
        .map(|(index, (time, _))| (*time, runs.get(index + 1).map(|(time, _)| *time)))
        .collect())
}

/// Returns the state of a flag that determines which users an experiment may enrol, as the JSON of an `Eligibility`.
///
/// # Errors
/// Fails if the tables cannot be read.
pub fn eligibility(reader: Reader<'_>, set: &str, flag: &str) -> Result<Value, SqlError> {
    // The holder of an earlier phase has a space in its name.
    let sql = "SELECT holder, rules, rules_before FROM flag_holds WHERE set_name = ?1 AND flag = ?2 UNION ALL \
               SELECT holder, rules, NULL FROM flag_ended_holds WHERE set_name = ?1 AND flag = ?2 AND instr(holder, ' ') = 0";
    let holds: Vec<(String, String, Option<String>)> =
        reader.all(sql, params![set, flag], |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?))
        })?;

    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
    let mut state = Eligibility::default();
    let mut targeting = None;
    flag.clone_into(&mut state.flag);
    for (holder, rules, before) in holds {
        state.overlays.insert(holder, parse(&rules));
        targeting = targeting.or(before.as_deref().map(parse));
    }

    let needs_file = state.needs_file();
    if (needs_file || targeting.is_none())
        && let Some(Applied { definition, .. }) = definition_of(reader, set, None)?
    {
        targeting = targeting.or_else(|| Some(rules_and_variants(&definition, flag)?.0));
        state.file = needs_file.then_some(definition);
    }
    state.own = targeting.and_then(|targeting| layers(&targeting).last());
    Ok(json!(state))
}
