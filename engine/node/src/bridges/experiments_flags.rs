//! Lets experiments change flags, and records flag evaluations as exposures.

use holdfast_api::launch::StartContext;
use holdfast_experiments::{ExperimentsHandle, Refresh};
use holdfast_experiments_state::{
    apply::{Experiments, FlagChange, FlagTables},
    ramps::Ramps,
};
use holdfast_flags_service::LiveFlags;
use holdfast_flags_state::holds::{self, Edit, Overlay, is_off};
use holdfast_tables::{ApplyError, Change, Reader, Services, SqlError};
use serde_json::Value;

/// Adds the table services of experiments.
pub(crate) fn add_tables(services: Services) -> Services {
    services.with(tables()).with(Ramps::new(&Flags))
}

fn tables() -> Experiments {
    Experiments { flags: &Flags }
}

pub(crate) fn connect(context: &mut StartContext) {
    context.setup.resources.insert(tables());
}

/// Registers the hook that records exposures. Runs after the experiments service has started.
pub(crate) fn record_exposures(context: &mut StartContext) {
    let flags: LiveFlags = context
        .part()
        .cloned()
        .expect("`experiments` enables `flags`");
    let handle: ExperimentsHandle = context.part().cloned().expect("experiments have started");
    flags.set_witness(Box::new(move |id, terms, context| {
        handle.witness(id, terms, context)
    }));
    context.add_part(Refresh(Box::new(move || {
        let flags = flags.clone();
        // If the cluster is unreachable, the next evaluation reports it.
        Box::pin(async move { drop(flags.ask().await) })
    })));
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
    ) -> Result<(), ApplyError<String>> {
        edit(flags, |edit, overlays| edit.hold(change, overlays, terms))
    }

    fn release(
        &self,
        change: &mut Change<'_>,
        flags: &FlagChange,
    ) -> Result<(), ApplyError<String>> {
        edit(flags, |edit, overlays| edit.release(change, overlays))
    }

    fn is_off(&self, tables: Reader<'_>, set: &str, flag: &str) -> Result<bool, SqlError> {
        is_off(tables, set, flag)
    }

    fn replace(
        &self,
        change: &mut Change<'_>,
        flags: &FlagChange,
        terms: &str,
        phase: &str,
    ) -> Result<(), ApplyError<String>> {
        edit(flags, |edit, overlays| {
            edit.replace(change, overlays, terms, phase)
        })
    }

    fn eligibility(&self, tables: Reader<'_>, set: &str, flag: &str) -> Result<Value, SqlError> {
        holds::eligibility(tables, set, flag)
    }

    fn pauses(
        &self,
        tables: Reader<'_>,
        set: &str,
        flag: &str,
        since: i64,
    ) -> Result<Vec<(i64, Option<i64>)>, SqlError> {
        let micros = |nanos: u64| (nanos / 1_000).cast_signed();
        let pauses = holds::pauses(
            tables,
            set,
            flag,
            since.saturating_mul(1_000).cast_unsigned(),
        )?;
        Ok(pauses
            .into_iter()
            .map(|(begin, end)| (micros(begin), end.map(micros)))
            .collect())
    }
}
