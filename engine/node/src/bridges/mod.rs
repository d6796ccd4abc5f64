//! Connects services, which never depend on each other. A service defines a trait for what it needs, and a bridge implements
//! that trait with another service.

#[cfg(feature = "bank")]
pub(crate) mod bank;
#[cfg(feature = "columns")]
pub(crate) mod columns_feeds;
#[cfg(feature = "columns")]
pub(crate) mod columns_tables;
#[cfg(feature = "crawl")]
pub(crate) mod crawl;
#[cfg(all(feature = "documents", feature = "search"))]
pub(crate) mod documents_search;
#[cfg(all(feature = "experiments", feature = "columns"))]
pub(crate) mod experiments_columns;
#[cfg(feature = "experiments")]
pub(crate) mod experiments_flags;
#[cfg(feature = "gnutella")]
pub(crate) mod gnutella_blobs;
#[cfg(feature = "invoices")]
pub(crate) mod invoices_ledger;
#[cfg(feature = "bank")]
mod ledger_entries;
#[cfg(feature = "models")]
pub(crate) mod models_runtimes;
#[cfg(feature = "payouts")]
pub(crate) mod payouts_ledger;
#[cfg(any(feature = "documents", feature = "invoices", feature = "payouts"))]
pub(crate) mod recovery_pause;
#[cfg(all(feature = "models", feature = "search"))]
pub(crate) mod search_models;

use holdfast_api::launch::{Launcher, StartContext, Step};

/// A bridge that runs at its position in the start order.
#[allow(dead_code, reason = "some builds have no bridge")]
pub(crate) struct Bridge(pub fn(&mut StartContext));

impl Launcher for Bridge {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        self.0(context);
        Box::pin(std::future::ready(Ok(())))
    }
}
