//! The planted bugs of all scenarios.

use crate::SCENARIOS;
use holdfast_harness::Planted;

/// Returns all planted bugs.
pub fn mutants() -> Vec<&'static Planted> {
    let planted = SCENARIOS.iter().flat_map(|scenario| scenario.planted());
    planted.collect()
}

/// Returns the planted bug with this name or id.
pub fn find_mutant(name: &str) -> Option<&'static Planted> {
    let mut all = mutants().into_iter();
    all.find(|bug| bug.name == name || bug.id == name)
}
