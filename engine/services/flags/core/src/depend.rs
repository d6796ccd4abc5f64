//! Flags whose rules ask for the variants of other flags.

use crate::{Fault, Flag, set::Rules};
use std::collections::BTreeSet;

/// Most flags that need each other in a row. More count as a circle.
pub(crate) const MAX_CHAIN: usize = 20;

/// Another flag that rules ask for.
#[derive(Debug)]
pub(crate) struct Need {
    pub flag: Box<str>,
    /// A fault at that place of the file, without a reason.
    pub place: Fault,
}

/// Returns a fault for each flag that needs one that is not there, or itself in the end. The rules of such a flag are not used.
pub(crate) fn check(flags: &mut [Flag]) -> Vec<Fault> {
    let names: BTreeSet<Box<str>> = flags.iter().map(|flag| flag.key.clone()).collect();
    // Those whose needs are all settled, round by round.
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
            ..need.place.clone()
        };
        flag.rules = Rules::Broken(fault.to_string());
        faults.push(fault);
    }
    faults
}
