//! The alarms and metrics of the indexes.

use crate::{SearchHandle, machine::in_store};
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_fulltext::{Absent, Field, Kind};
use holdfast_host::BoxFuture;
use std::sync::atomic::Ordering::Relaxed;

/// The maximum number of indexes that an alarm names.
const MAX_NAMES: usize = 10;

impl SearchHandle {
    /// Returns the indexes that have the analysis of an earlier data version.
    async fn outdated_indexes(&self) -> Option<Vec<String>> {
        let read = self.group.peek(|access| {
            in_store(access, |store, _| {
                let mut indexes = store.describe("*", Absent::Skipped)?;
                indexes.retain(|index| index.definition.has_old_analysis());
                let is_final = store.is_upgraded() && indexes.is_empty();
                let is_text = |field: &Field| field.kind == Kind::Text;
                indexes.retain(|index| index.definition.fields().iter().any(is_text));
                let names: Vec<String> = indexes.into_iter().map(|index| index.name).collect();
                Ok((names, is_final))
            })
        });
        let (names, is_final) = read.await?.ok()?;
        self.is_analysis_current.store(is_final, Relaxed);
        (!names.is_empty()).then_some(names)
    }
}

fn outdated_alarm(names: Vec<String>) -> String {
    let more = match names.len().saturating_sub(MAX_NAMES) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    format!(
        "these indexes use the text analysis of an earlier release: {}{more}. They keep working. To repair one, create an index \
         NEW with its settings and mappings, send {{\"source\":{{\"index\":\"OLD\"}},\"dest\":{{\"index\":\"NEW\"}}}} to \
         `POST /elasticsearch/_reindex`, and then run `engine search drop OLD`",
        names[..names.len().min(MAX_NAMES)].join(", ")
    )
}

impl Lifecycle for SearchHandle {
    fn name(&self) -> &'static str {
        "search"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if !self.is_analysis_current.load(Relaxed) {
                let outdated = check.read_disk(Box::pin(self.outdated_indexes())).await;
                check.raise(outdated.flatten().map(outdated_alarm));
            }
            if check.metrics().is_none() {
                return;
            }
            let read = self
                .group
                .peek(|access| in_store(access, |store, _| store.describe("*", Absent::Skipped)));
            let indexes = check.read_disk(Box::pin(read)).await.flatten();
            if let (Some(Ok(indexes)), Some(page)) = (indexes, check.metrics()) {
                let documents: u64 = indexes.iter().map(|index| index.documents).sum();
                page.gauge(
                    "holdfast_search_indexes",
                    "Search indexes.",
                    indexes.len() as f64,
                );
                page.gauge(
                    "holdfast_search_documents",
                    "Documents in all search indexes.",
                    documents as f64,
                );
            }
        })
    }
}
