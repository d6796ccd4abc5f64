//! All simulated scenarios, and the catalog of planted bugs used to evaluate the simulator.
//!
//! Each scenario is a crate in `scenarios/NAME`, with its topology, workload, faults and properties. This crate re-exports
//! them, and has the two that need all services: `together` and `api`. Its `seeds` binary runs any of them seed by seed.
//! Use `cargo xtask simulate` instead of calling it directly.

#[cfg(all(feature = "columns", feature = "search"))]
mod api;
mod compat;
pub mod custom;
mod planted_bugs;
#[cfg(all(feature = "columns", feature = "search"))]
pub mod together;

pub use holdfast_clocks_scenario as clocks;
#[cfg(feature = "columns")]
pub use holdfast_columns_scenario as columns;
pub use holdfast_crawler_scenario as crawler;
pub use holdfast_discovery_scenario as discovery;
pub use holdfast_documents_scenario as documents;
pub use holdfast_etcd_scenario as etcd;
#[cfg(feature = "columns")]
pub use holdfast_experiments_scenario as experiments;
pub use holdfast_flags_scenario as flags;
pub use holdfast_gnutella_scenario as gnutella;
pub use holdfast_groups_scenario as groups;
pub use holdfast_invoices_scenario as invoices;
pub use holdfast_kademlia_scenario as kademlia;
pub use holdfast_kv_scenario as raft_kv;
pub use holdfast_ledger_scenario as ledger;
pub use holdfast_links_scenario as links;
pub use holdfast_models_scenario as models;
pub use holdfast_operations_scenario as operations;
pub use holdfast_payouts_scenario as payouts;
#[cfg(feature = "search")]
pub use holdfast_search_scenario as search;
pub use holdfast_segments_scenario as segments;

pub use holdfast_harness::{BLACK_BOX, FullLane, Outcome, Planted, Run, Scenario, Source, Switch};
pub use links::web;
pub use planted_bugs::{MUTANTS, find_mutant, mutants};

use holdfast_record::coverage::Inventory;

/// All scenarios.
#[cfg(not(test))]
pub static SCENARIOS: &[&dyn Scenario] = ALL;
/// All scenarios. A static would compile them all again for the unit tests.
#[cfg(test)]
pub const SCENARIOS: &[&dyn Scenario] = ALL;

const ALL: &[&dyn Scenario] = &[
    &raft_kv::RaftKv,
    &clocks::Clocks,
    &documents::Documents,
    &documents::DocumentLifecycle,
    &segments::SegmentFiles,
    &flags::Flags,
    &groups::Groups,
    &operations::Operations,
    &holdfast_minority_scenario::FaultyMinority,
    &ledger::Ledger,
    &invoices::Invoices,
    &payouts::Payouts,
    &invoices::Business,
    #[cfg(feature = "search")]
    &search::FullText,
    #[cfg(feature = "columns")]
    &columns::ColumnStore,
    #[cfg(feature = "columns")]
    &columns::Publishing,
    #[cfg(feature = "columns")]
    &experiments::Experiments,
    &models::Models,
    &links::BrokenLinks,
    &crawler::Crawler,
    &kademlia::Kademlia,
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
