//! Creates, replaces and releases an experiment's holds.
//!
//! These functions run inside an experiment's command, so the experiment and its flags change in one transaction.

use crate::{
    definitions::definition_of,
    drafts::is_protected,
    holds::{Hold, of_set},
    service::{NewVersion, count_change, put},
};
use holdfast_flags::{retarget, rules_and_variants};
use holdfast_tables::{ApplyError, Change, Reader, params};
use serde_json::{Map, Value, json};

/// A rule to prepend to a flag's own rules.
#[derive(Clone, Copy, Debug)]
pub struct Overlay<'a> {
    /// The flag.
    pub flag: &'a str,
    /// The variants that the flag must have.
    pub variants: &'a [String],
    /// The condition under which the rule applies.
    pub condition: &'a Value,
    /// The rule.
    pub choice: &'a Value,
}

/// A change to a set, made by an experiment.
#[derive(Clone, Copy, Debug)]
pub struct Edit<'a> {
    /// The set.
    pub set: &'a str,
    /// The experiment.
    pub holder: &'a str,
    /// The author, for the history.
    pub author: &'a str,
    /// The note, for the history.
    pub note: &'a str,
    /// Whether the edit may change a protected set.
    pub is_approved: bool,
}

impl Edit<'_> {
    fn current(&self, reader: Reader<'_>) -> Result<String, ApplyError<String>> {
        let set = self.set;
        if !self.is_approved && is_protected(reader, set)? {
            return Err(ApplyError::Rejected(format!(
                "flag set `{set}` is protected: this operation requires a key with the `admin` scope"
            )));
        }
        let found = definition_of(reader, set, None)?.map(|applied| applied.definition);
        found.ok_or_else(|| {
            ApplyError::Rejected(format!(
                "flag set `{set}` not found: create it with `engine flags apply FILE`"
            ))
        })
    }

    /// Inserts a rule into a file, and returns the corresponding hold.
    fn overlay(
        &self,
        definition: &mut String,
        overlay: &Overlay<'_>,
    ) -> Result<Hold, ApplyError<String>> {
        let set = self.set;
        let flag = overlay.flag;
        let (before, available) = rules_and_variants(definition, flag).ok_or_else(|| {
            ApplyError::Rejected(format!("flag set `{set}` has no flag `{flag}`, or does not use the flagd format and flagd bucketing"))
        })?;
        let mut variants = Map::new();
        for name in overlay.variants {
            let lacking = || {
                ApplyError::Rejected(format!(
                    "flag `{flag}` has no variant `{name}` (available: {available})"
                ))
            };
            variants.insert(
                name.clone(),
                available.get(name).ok_or_else(lacking)?.clone(),
            );
        }
        let otherwise =
            Some(&before).filter(|rules| **rules != json!({}) && *overlay.condition != true);
        let rules = json!({"if": [overlay.condition, overlay.choice, otherwise]});
        *definition = retarget(definition, flag, &rules).expect("it has the flag");
        Ok(Hold {
            flag: flag.to_owned(),
            holder: self.holder.to_owned(),
            terms: String::new(),
            before,
            rules,
            variants: variants.into(),
        })
    }

    fn put(&self, change: &mut Change<'_>, definition: &str) -> Result<(), ApplyError<String>> {
        let new = NewVersion {
            set: self.set,
            definition,
            note: self.note,
            author: self.author,
            expected: None,
        };
        match put(change, new) {
            Ok(_) => Ok(count_change(change)?),
            Err(ApplyError::Rejected(rejection)) => {
                Err(ApplyError::Rejected(rejection.to_string()))
            }
            Err(ApplyError::Sql(error)) => Err(ApplyError::Sql(error)),
        }
    }

    /// Prepends rules to flags and holds those flags. `terms` is passed to the
    /// exposure callback.
    ///
    /// # Errors
    /// Returns a message explaining why the flags cannot be held.
    pub fn hold(
        &self,
        change: &mut Change<'_>,
        overlays: &[Overlay<'_>],
        terms: &str,
    ) -> Result<(), ApplyError<String>> {
        let definition = self.current(**change)?;
        self.hold_in(change, definition, overlays, terms)
    }

    /// Replaces the rules of the flags that the experiment holds. The history records the old ones under `phase`.
    ///
    /// # Errors
    /// Returns a message explaining why the flags cannot be changed.
    pub fn replace(
        &self,
        change: &mut Change<'_>,
        overlays: &[Overlay<'_>],
        terms: &str,
        phase: &str,
    ) -> Result<(), ApplyError<String>> {
        let definition = self.restore(change, &format!("{} ({phase})", self.holder))?;
        self.hold_in(change, definition, overlays, terms)
    }

    fn hold_in(
        &self,
        change: &mut Change<'_>,
        mut definition: String,
        overlays: &[Overlay<'_>],
        terms: &str,
    ) -> Result<(), ApplyError<String>> {
        let others = of_set(**change, self.set)?;
        for overlay in overlays {
            if let Some(Hold { flag, holder, .. }) =
                others.iter().find(|hold| hold.flag == overlay.flag)
            {
                return Err(ApplyError::Rejected(format!(
                    "flag `{flag}` is in use by the running experiment `{holder}`"
                )));
            }
            let hold = self.overlay(&mut definition, overlay)?;
            change.execute(
                "INSERT INTO flag_holds (set_name, flag, holder, terms, rules_before, rules, variants) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
                params![self.set, hold.flag, hold.holder, terms, hold.before.to_string(), hold.rules.to_string(), hold.variants.to_string()],
            )?;
        }
        self.put(change, &definition)
    }

    /// Restores the original rules of the held flags, then prepends the permanent rules in `lasting`.
    ///
    /// # Errors
    /// Returns a message explaining why the permanent rules cannot be applied.
    pub fn release(
        &self,
        change: &mut Change<'_>,
        lasting: &[Overlay<'_>],
    ) -> Result<(), ApplyError<String>> {
        let mut definition = self.restore(change, self.holder)?;
        lasting
            .iter()
            .try_for_each(|overlay| self.overlay(&mut definition, overlay).map(drop))?;
        self.put(change, &definition)
    }

    /// Ends the experiment's holds, and records their rules under `name`. Returns the file without them.
    fn restore(&self, change: &mut Change<'_>, name: &str) -> Result<String, ApplyError<String>> {
        let mut definition = self.current(**change)?;
        for hold in of_set(**change, self.set)?
            .iter()
            .filter(|hold| hold.holder == self.holder)
        {
            definition = retarget(&definition, &hold.flag, &hold.before).unwrap_or(definition);
        }
        change.execute(
            "INSERT INTO flag_ended_holds SELECT set_name, flag, ?3, rules FROM flag_holds WHERE set_name = ?1 AND holder = ?2", params![self.set, self.holder, name],
        )?;
        change.execute(
            "DELETE FROM flag_holds WHERE set_name = ?1 AND holder = ?2",
            params![self.set, self.holder],
        )?;
        Ok(definition)
    }
}
