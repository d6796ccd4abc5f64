//! Counts the error and recovery branches that a run takes, by the warnings and errors that they log.

use holdfast_record::coverage::branch_mark;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};
use tracing::{Event, Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{Layer, layer::Context, prelude::*};

static COUNTS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

struct Counter;

impl<S: Subscriber> Layer<S> for Counter {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let file = metadata.file().filter(|file| file.starts_with("engine/"));
        if let Some((file, line)) = file.zip(metadata.line()) {
            let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
            *counts
                .entry(branch_mark(&format!("{file}:{line}")))
                .or_default() += 1;
        }
    }
}

/// Starts to count, as the process's subscriber.
pub(super) fn install() {
    let subscriber = tracing_subscriber::registry().with(LevelFilter::WARN);
    subscriber.with(Counter).init();
}

/// Returns the counts since the last call, as marks.
pub(super) fn take() -> BTreeMap<String, u64> {
    std::mem::take(&mut COUNTS.lock().unwrap_or_else(PoisonError::into_inner))
}
