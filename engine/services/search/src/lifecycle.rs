//! The metrics of the indexes.

use crate::{SearchHandle, fulltext::Absent, machine::in_store};
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;

impl Lifecycle for SearchHandle {
    fn name(&self) -> &'static str {
        "search"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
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
