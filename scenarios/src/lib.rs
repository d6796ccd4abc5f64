//! What is simulated: one module a scenario, each with its topology, its workload, what may befall it, and the
//! properties that must hold all the same; and the zoo of planted bugs by which the simulator is measured.
//!
//! The binary `seeds` runs scenarios seed by seed. It is not meant to be called by hand: `cargo xtask simulate` is.

pub mod clocks;
mod cluster;
#[cfg(feature = "columns")]
pub mod columns;
mod compat;
pub mod crawler;
pub mod discovery;
pub mod documents;
pub mod etcd;
#[cfg(feature = "columns")]
pub mod experiments;
pub mod flags;
pub mod gnutella;
pub mod groups;
pub mod invoices;
pub mod kademlia;
pub mod ledger;
pub mod links;
pub mod models;
pub mod operations;
pub mod payouts;
mod person;
pub mod raft_kv;
mod record;
#[cfg(feature = "search")]
pub mod search;
pub mod segments;
#[cfg(all(feature = "columns", feature = "search"))]
pub mod together;
pub mod web;
mod zoo;

use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};
use holdfast_worker::{RunOptions, info, machine};

pub use holdfast_worker::{BLACK_BOX, Outcome, Source};
pub use zoo::{MUTANTS, Planted, Switch, find as find_mutant, mutants};

/// One run to make.
#[derive(Clone, Debug)]
pub struct Run {
    /// Where.
    pub lane: Lane,
    /// What.
    pub source: Source,
    /// A bug to plant.
    pub mutant: Option<&'static Planted>,
    /// Whether only the properties of [`BLACK_BOX`] count.
    pub black_box: bool,
    /// Whether to record what the report's page shows.
    pub timeline: bool,
}

impl Run {
    /// The run without its planted bug.
    fn options(&self) -> RunOptions {
        let mut options = RunOptions::new(self.lane, self.source.clone());
        options.black_box = self.black_box;
        options.timeline = self.timeline;
        options
    }
}

/// A scenario: something to simulate in one lane or in both.
pub trait Scenario: Sync {
    /// Its name, its lanes, its marks.
    fn info(&self) -> ScenarioInfo;

    /// The planted bugs that it declares itself. Others are in [`MUTANTS`].
    fn planted(&self) -> &'static [Planted] {
        &[]
    }

    /// The menu that its plans are drawn from, if the search may vary them.
    fn menu(&self, _lane: Lane) -> Option<Menu> {
        None
    }

    /// How many clients there are for a plan's calls to name.
    fn planned_clients(&self, _lane: Lane, _plan: &FaultPlan) -> u32 {
        0
    }

    /// Makes a run. In the full lane a process makes one run only.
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
    #[cfg(feature = "search")]
    &search::FullText,
    #[cfg(feature = "columns")]
    &columns::ColumnStore,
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
];

/// The scenario of that name.
pub fn find(name: &str) -> Option<&'static dyn Scenario> {
    SCENARIOS.iter().copied().find(|s| s.info().name == name)
}
