//! The ledger's own metrics.

use crate::LedgerHandle;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;

impl Lifecycle for LedgerHandle {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if check.metrics().is_none() {
                return;
            }
            let counts = check.read_disk(Box::pin(self.counts())).await.flatten();
            let (Some(counts), Some(page)) = (counts, check.metrics()) else {
                return;
            };

            page.gauge(
                "holdfast_ledger_accounts",
                "Accounts in the ledger.",
                counts.accounts as f64,
            );
            page.counter(
                "holdfast_ledger_transfers_total",
                "Transfers in the ledger, including pending ones and those that end them.",
                counts.transfers as f64,
            );
            page.gauge(
                "holdfast_ledger_pending_transfers",
                "Pending transfers that are still open.",
                counts.pending_transfers as f64,
            );
        })
    }
}
