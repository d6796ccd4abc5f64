//! Counts the error and recovery branches that a run takes, by the warnings and errors that they log.

use holdfast_record::coverage::branch_mark;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};
use tracing::{
    Event, Level, Metadata, Subscriber,
    level_filters::LevelFilter,
    span::{Attributes, Id, Record},
};

/// The number of events from each file and line.
static COUNTS: Mutex<BTreeMap<(&str, u32), u64>> = Mutex::new(BTreeMap::new());

/// A subscriber without spans. madsim enters one at each poll, and a registry of them would take over a tenth of a seed's time.
struct Counter;

impl Subscriber for Counter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_engine = metadata
            .file()
            .is_some_and(|file| file.starts_with("engine/"));
        is_engine && metadata.is_event() && *metadata.level() <= Level::WARN
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        if let Some(location) = metadata.file().zip(metadata.line()) {
            let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
            *counts.entry(location).or_default() += 1;
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// Starts to count, as the process's subscriber.
pub(super) fn install() {
    tracing::subscriber::set_global_default(Counter).expect("a worker has one subscriber");
}

/// Returns the counts since the last call, as marks.
pub(super) fn take() -> BTreeMap<String, u64> {
    let counts = std::mem::take(&mut *COUNTS.lock().unwrap_or_else(PoisonError::into_inner));
    counts
        .into_iter()
        .map(|((file, line), count)| (branch_mark(&format!("{file}:{line}")), count))
        .collect()
}
