//! All simulated scenarios, and the catalog of planted bugs used to evaluate the simulator.
//!
//! A scenario has a topology, a workload, faults and properties. Those of the core are the crates `kv`, `kademlia`,
//! `documents` and `ledger` in this directory. The others are modules of `cluster`, `data`, `money`, `product` and `web`.
//!
//! This crate lists them, and has the two that need all services: `together` and `api`. Its `seeds` binary runs any of them
//! seed by seed. Use `cargo xtask simulate` instead of calling it directly.

#[cfg(all(feature = "columns", feature = "search"))]
mod api;
pub mod custom;
mod planted_bugs;
#[cfg(all(feature = "columns", feature = "search"))]
pub mod together;

pub use planted_bugs::{find_mutant, mutants};

use holdfast_cluster_scenario::{clocks, etcd, gnutella, groups, minority, segments};
#[cfg(feature = "search")]
use holdfast_data_scenario::search;
#[cfg(feature = "columns")]
use holdfast_data_scenario::{columns, experiments};
use holdfast_harness::Scenario;
use holdfast_money_scenario::{invoices, payouts};
use holdfast_product_scenario::{discovery, flags, models, operations};
use holdfast_record::coverage::Inventory;
use holdfast_web_scenario::{crawler, links};

/// All scenarios.
#[cfg(not(test))]
pub static SCENARIOS: &[&dyn Scenario] = ALL;
/// All scenarios. A static would compile them all again for the unit tests.
#[cfg(test)]
pub const SCENARIOS: &[&dyn Scenario] = ALL;

const ALL: &[&dyn Scenario] = &[
    &holdfast_kv_scenario::RaftKv,
    &clocks::Clocks,
    &holdfast_documents_scenario::Documents,
    &holdfast_documents_scenario::DocumentLifecycle,
    &segments::SegmentFiles,
    &flags::Flags,
    &groups::Groups,
    &operations::Operations,
    &minority::FaultyMinority,
    &holdfast_ledger_scenario::Ledger,
    &invoices::Invoices,
    &payouts::Payouts,
    &invoices::Business,
    #[cfg(feature = "search")]
    &search::FullText,
    #[cfg(feature = "columns")]
    &columns::ColumnStore,
    #[cfg(feature = "columns")]
    &columns::publish::Publishing,
    #[cfg(feature = "columns")]
    &experiments::Experiments,
    &models::Models,
    &links::BrokenLinks,
    &crawler::Crawler,
    &holdfast_kademlia_scenario::Kademlia,
    &discovery::Discovery,
    &gnutella::Gnutella,
    &etcd::Etcd,
    &etcd::EtcdFiles,
    #[cfg(all(feature = "columns", feature = "search"))]
    &together::Together,
    #[cfg(all(feature = "columns", feature = "search"))]
    &api::Api,
];

/// Returns the scenario with this name.
pub fn find(name: &str) -> Option<&'static dyn Scenario> {
    SCENARIOS.iter().copied().find(|s| s.info().name == name)
}

/// Returns the node's HTTP operations, the kinds of fault, and the engine's fault points.
pub fn inventory() -> Inventory {
    holdfast_harness::inventory(holdfast_node::OFFERED)
}
