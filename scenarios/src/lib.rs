//! The simulated scenarios, one per module, each with its topology, workload, faults and properties, and the catalog of
//! planted bugs used to evaluate the simulator.
//!
//! The `seeds` binary runs scenarios seed by seed. Use `cargo xtask simulate` instead of calling it directly.

#[cfg(all(feature = "columns", feature = "search"))]
mod api;
pub mod clocks;
mod cluster;
#[cfg(feature = "columns")]
pub mod columns;
mod compat;
mod corruption;
pub mod crawler;
pub mod custom;
pub mod discovery;
pub mod documents;
pub mod etcd;
mod events;
mod expect;
#[cfg(feature = "columns")]
pub mod experiments;
pub mod flags;
mod full_lane;
pub mod gnutella;
pub mod groups;
mod inventory;
pub mod invoices;
pub mod kademlia;
pub mod ledger;
pub mod links;
pub mod models;
pub mod operations;
pub mod payouts;
mod person;
#[cfg(feature = "columns")]
mod publish;
pub mod raft_kv;
mod record;
#[cfg(feature = "search")]
pub mod search;
pub mod segments;
#[cfg(all(feature = "columns", feature = "search"))]
pub mod together;
pub mod web;
mod xml;
mod zoo;

use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};
use holdfast_worker::{RunOptions, info, machine};

pub use full_lane::FullLane;
pub use holdfast_worker::{BLACK_BOX, Outcome, Source};
pub use inventory::inventory;
pub use zoo::{MUTANTS, Planted, Switch, find as find_mutant, mutants};

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The lane to run in.
    pub lane: Lane,
    /// The seed or plan to run.
    pub source: Source,
    /// A bug to plant.
    pub mutant: Option<&'static Planted>,
    /// Whether only the properties in [`BLACK_BOX`] are checked.
    pub black_box: bool,
    /// Whether to record the timeline for the report page.
    pub timeline: bool,
}

impl Run {
    /// Returns the run's options, excluding the planted bug.
    fn options(&self) -> RunOptions {
        let mut options = RunOptions::new(self.lane, self.source.clone());
        options.black_box = self.black_box;
        options.timeline = self.timeline;
        options
    }
}

/// A scenario to simulate in one or both lanes.
pub trait Scenario: Sync {
    /// Returns the scenario's name, lanes and marks.
    fn info(&self) -> ScenarioInfo;

    /// Returns the planted bugs that the scenario declares itself. The others are in [`MUTANTS`].
    fn planted(&self) -> &'static [Planted] {
        &[]
    }

    /// Returns the menu from which its plans are generated, if the search may vary them.
    fn menu(&self, _lane: Lane) -> Option<Menu> {
        None
    }

    /// Returns the number of clients that a plan's calls can refer to.
    fn planned_clients(&self, lane: Lane, _plan: &FaultPlan) -> u32 {
        match (lane, self.full_lane()) {
            (Lane::Full, Some(full)) => full.clients(),
            _ => 1,
        }
    }

    /// Returns the scenario's full lane, if the shared harness runs it.
    fn full_lane(&self) -> Option<&'static FullLane> {
        None
    }

    /// Returns the largest clock offset or step under which the full lane's model can predict results, if there is one.
    fn max_clock_error_ns(&self) -> Option<u64> {
        None
    }

    /// Executes a run. In the full lane, a process executes only one run.
    fn run(&self, run: &Run) -> Outcome;
}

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
    &segments::SegmentFiles,
    &flags::Flags,
    &groups::Groups,
    &operations::Operations,
    &ledger::Ledger,
    &invoices::Invoices,
    &payouts::Payouts,
    &invoices::Business,
    #[cfg(feature = "search")]
    &search::FullText,
    #[cfg(feature = "columns")]
    &columns::ColumnStore,
    #[cfg(feature = "columns")]
    &publish::Publishing,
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
