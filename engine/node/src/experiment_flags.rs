//! Lets the commands of experiments change flags.

use holdfast_api::Planted;
use holdfast_experiments::{Experiments, FlagChange, FlagTables};
use holdfast_flags_service::holds::{Edit, Overlay, is_off};
use holdfast_tables::{Change, Fault, Reader, SqlError};
use serde_json::Value;

/// Returns the service of tables.
pub(crate) fn tables(planted: &Planted) -> Experiments {
    Experiments {
        flags: &Flags,
        mutant: planted.get(),
    }
}

struct Flags;

fn edit<T>(flags: &FlagChange, work: impl FnOnce(Edit<'_>, &[Overlay<'_>]) -> T) -> T {
    let read = |text: &str| serde_json::from_str(text).unwrap_or(Value::Null);
    let values: Vec<(Value, Value)> = flags
        .rules
        .iter()
        .map(|rule| (read(&rule.condition), read(&rule.choice)))
        .collect();
    let rules = flags.rules.iter().zip(&values);
    let overlays = rules.map(|(rule, (condition, choice))| Overlay {
        flag: &rule.flag,
        variants: &rule.variants,
        condition,
        choice,
    });
    let edit = Edit {
        set: &flags.set,
        holder: &flags.holder,
        author: &flags.author,
        note: &flags.note,
        is_approved: flags.is_approved,
    };
    work(edit, &overlays.collect::<Vec<_>>())
}

impl FlagTables for Flags {
    fn hold(
        &self,
        change: &mut Change<'_>,
        flags: &FlagChange,
        terms: &str,
    ) -> Result<(), Fault<String>> {
        edit(flags, |edit, overlays| edit.hold(change, overlays, terms))
    }

    fn release(&self, change: &mut Change<'_>, flags: &FlagChange) -> Result<(), Fault<String>> {
        edit(flags, |edit, overlays| edit.release(change, overlays))
    }

    fn is_off(&self, tables: Reader<'_>, set: &str, flag: &str) -> Result<bool, SqlError> {
        is_off(tables, set, flag)
    }
}
