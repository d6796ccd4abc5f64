//! What is simulated: one module a scenario, each with its topology, its workload, what may befall it, and the
//! properties that must hold all the same; and the zoo of planted bugs by which the simulator is measured.
//!
//! The binary `seeds` runs scenarios seed by seed. It is not meant to be called by hand: `cargo xtask simulate` is.

pub mod clocks;
mod cluster;
#[cfg(feature = "columns")]
pub mod columns;
pub mod crawler;
pub mod discovery;
pub mod documents;
pub mod etcd;
#[cfg(feature = "columns")]
pub mod experiments;
pub mod flags;
pub mod gnutella;
pub mod groups;
mod info;
pub mod invoices;
pub mod kademlia;
pub mod ledger;
pub mod links;
mod machine;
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

use holdfast_record::{Lane, SeedRecord, Timeline, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};

pub use zoo::{MUTANTS, Planted, Switch, find as find_mutant, mutants};

/// Properties that are seen from outside: in what clients were told, in what replicas applied and became, and in
/// silence. The others look into the workings of Raft, and see a bug before it has done any harm.
pub const BLACK_BOX: &[&str] = &[
    "amplification",
    "announce",
    "announces-what-it-has",
    "answers",
    "blob-answer",
    "blob-bytes",
    "blob-found",
    "blob-list",
    "blob-lost",
    "blob-quota",
    "books-agree",
    "bounded",
    "busy-loop",
    "cluster-serves",
    "convergence",
    "coverage",
    "download",
    "drafts-left",
    "equal-state",
    "exactly-once",
    "fetched-bytes",
    "fetched-once",
    "finds-closest",
    "finds-peers",
    "finds-stored",
    "hops",
    "idle-traffic",
    "intention",
    "item-found",
    "item-told",
    "lease-keys",
    "lease-time",
    "linearizability",
    "list-found",
    "list-goes-back",
    "list-right",
    "list-signed",
    "liveness",
    "lookup-budget",
    "lookup-ends",
    "lookup-messages",
    "lookup-result",
    "lookup-time",
    "members-agree",
    "members-known",
    "model",
    "never-put",
    "no-panic",
    "numbering",
    "one-cas-wins",
    "one-holder",
    "own-id",
    "peers-told",
    "permissions",
    "polite-gap",
    "put-stores",
    "quota-honest",
    "read-after-put",
    "real-time-order",
    "recall",
    "recorded-once",
    "recovery",
    "refusal",
    "refusals",
    "refuses-malformed",
    "register",
    "reply-length",
    "revisit-in-time",
    "robots-obeyed",
    "samples",
    "scope",
    "state-machine-safety",
    "storage",
    "token",
    "unanswered",
    "unasked-answer",
    "watch",
    "webhooks",
    "well-formed",
    "witness",
];

/// What to run.
#[derive(Clone, Debug)]
pub enum Source {
    /// Everything drawn from a seed.
    Seed(u64),
    /// A fault plan as it is written; its seed draws the rest.
    Plan(FaultPlan),
}

impl Source {
    /// The seed from which whatever is not in the plan is drawn.
    pub fn seed(&self) -> u64 {
        match self {
            Source::Seed(seed) => *seed,
            Source::Plan(plan) => plan.seed,
        }
    }
}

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

/// What a run led to.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Its record.
    pub record: SeedRecord,
    /// What the report's page shows, when that was asked for.
    pub timeline: Option<Timeline>,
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
pub static SCENARIOS: &[&dyn Scenario] = &[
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
