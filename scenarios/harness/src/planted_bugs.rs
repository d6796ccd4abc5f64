//! Documented bugs of other systems, planted one at a time behind a run-time switch that exists only with
//! debug assertions. The simulator is measured by how many it finds, and in how many seeds.

use holdfast_record::{Lane, worker::MutantInfo};

/// One planted bug.
#[derive(Clone, Copy, Debug)]
pub struct Planted {
    /// Its name on the command line, and in `planted!`.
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
}

/// Lists planted bugs by scenario and lane.
#[macro_export]
macro_rules! planted_bugs {
    ($($scenario:literal $lane:ident {
        $($id:literal $name:literal $package:literal, $source:literal, $description:literal;)*
    })*) => {
        &[$($($crate::Planted {
            name: $name,
            id: $id,
            source: $source,
            description: $description,
            package: $package,
            scenario: $scenario,
            lane: holdfast_record::Lane::$lane,
        }),*),*]
    };
}
