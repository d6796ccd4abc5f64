//! Documented bugs of other systems, planted one at a time behind a run-time switch that exists only with
//! debug assertions. The simulator is measured by how many it finds, and in how many seeds.

use holdfast_record::{Lane, worker::MutantInfo};
use holdfast_replica::Mutant;

/// The switch that plants a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// In a replica, its log or its Raft.
    Replica(Mutant),
    /// In the key-value store.
    Kv(holdfast_kv::Mutant),
    /// In the service tables, or in the storage layer under SQLite.
    Tables(holdfast_tables::Mutant),
    /// In the link checker.
    Links(holdfast_planted::links::Mutant),
    /// In a DHT node.
    Kademlia(holdfast_kademlia::Mutant),
    /// In the DHT driver.
    Peers(holdfast_planted::peers::Mutant),
    /// In the blob store or in blob fetching.
    Blobs(holdfast_blobs::Mutant),
    /// In the node's cluster discovery or blob announcements.
    Node(holdfast_cluster::Mutant),
    /// A bug that the scenario declares itself, by number.
    OfScenario(u8),
}

/// One planted bug.
#[derive(Clone, Copy, Debug)]
pub struct Planted {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its id, such as `R1`.
    pub id: &'static str,
    /// The system or publication where it was observed.
    pub source: &'static str,
    /// A description of the bug.
    pub description: &'static str,
    /// The package in which it is planted.
    pub package: &'static str,
    /// The scenario that must detect it.
    pub scenario: &'static str,
    /// The lane that must detect it.
    pub lane: Lane,
    /// The switch.
    pub switch: Switch,
}

impl Planted {
    /// Returns the description that `seeds mutants` prints.
    pub fn info(&self) -> MutantInfo {
        MutantInfo {
            name: self.name.into(),
            id: self.id.into(),
            source: self.source.into(),
            description: self.description.into(),
            package: self.package.into(),
            scenario: self.scenario.into(),
            lane: self.lane,
        }
    }

    /// Returns the bug if it is in a replica.
    pub fn replica(&self) -> Option<Mutant> {
        match self.switch {
            Switch::Replica(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the key-value store.
    pub fn kv(&self) -> Option<holdfast_kv::Mutant> {
        match self.switch {
            Switch::Kv(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the tables.
    pub fn tables(&self) -> Option<holdfast_tables::Mutant> {
        match self.switch {
            Switch::Tables(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in a DHT node.
    pub fn kademlia(&self) -> Option<holdfast_kademlia::Mutant> {
        match self.switch {
            Switch::Kademlia(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the DHT driver.
    pub fn peers(&self) -> Option<holdfast_planted::peers::Mutant> {
        match self.switch {
            Switch::Peers(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the blob store or in blob fetching.
    pub fn blobs(&self) -> Option<holdfast_blobs::Mutant> {
        match self.switch {
            Switch::Blobs(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the node itself.
    pub fn node(&self) -> Option<holdfast_cluster::Mutant> {
        match self.switch {
            Switch::Node(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the link checker.
    pub fn links(&self) -> Option<holdfast_planted::links::Mutant> {
        match self.switch {
            Switch::Links(mutant) => Some(mutant),
            _ => None,
        }
    }
}

/// Lists planted bugs by scenario and lane.
#[doc(hidden)]
#[macro_export]
macro_rules! planted_bugs {
    ($($scenario:literal $lane:ident {
        $($id:literal $name:literal $package:literal $switch:expr, $source:literal, $description:literal;)*
    })*) => {
        &[$($($crate::Planted {
            name: $name,
            id: $id,
            source: $source,
            description: $description,
            package: $package,
            scenario: $scenario,
            lane: holdfast_record::Lane::$lane,
            switch: $switch,
        }),*),*]
    };
}
