//! Dependencies between flags.

use crate::{Fault, Flag, set::Rules};
use std::collections::BTreeSet;

/// Maximum length of a dependency chain. A longer chain is treated as a cycle.
pub(crate) const MAX_CHAIN: usize = 20;

/// A dependency on another flag.
#[derive(Debug)]
pub(crate) struct Dependency {
    pub flag: Box<str>,
    /// The location of the reference, as an error with an empty reason.
    pub location: Fault,
}

/// Returns an error for each flag with a missing or circular dependency, and marks its rules as invalid.
pub(crate) fn check(flags: &mut [Flag]) -> Vec<Fault> {
    let names: BTreeSet<Box<str>> = flags.iter().map(|flag| flag.key.clone()).collect();
    // Flags whose dependencies are all resolved. Each round adds one level.
    let mut settled: BTreeSet<Box<str>> = BTreeSet::new();
    for _ in 0..=MAX_CHAIN {
        let is_ready = |flag: &&Flag| flag.needs.iter().all(|need| settled.contains(&need.flag));
        let ready: Vec<Box<str>> = flags
            .iter()
            .filter(is_ready)
            .map(|flag| flag.key.clone())
            .collect();
        settled.extend(ready);
    }
    let mut faults = Vec::new();
    for flag in flags {
        let needs = &flag.needs;
        let unknown = needs.iter().find(|need| !names.contains(&need.flag));
        let unsettled = needs.iter().find(|need| !settled.contains(&need.flag));
        let Some(need) = unknown.or(unsettled) else {
            continue;
        };
        let reason = match unknown {
            Some(need) => format!("flag `{}` not found", need.flag),
            None => format!(
                "the flag has a circular dependency, or a dependency chain longer than {MAX_CHAIN} flags"
            ),
        };
        let fault = Fault {
            reason,
            ..need.location.clone()
        };
        flag.rules = Rules::Broken(fault.to_string());
        faults.push(fault);
    }
    faults
}
