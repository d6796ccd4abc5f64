//! Helpers for the records of runs and for planted bugs.

use crate::{Run, Switch};
pub use holdfast_worker::record::{Stepped, cpu_ns, failure, in_fast_lane};

/// Returns the bug to plant, if it is one of the scenario's own `bugs`.
pub fn own_bug<M: Copy>(run: &Run, bugs: &[M], number: impl Fn(M) -> u8) -> Option<M> {
    let planted = run.mutant.map(|planted| planted.switch);
    let is_planted = |bug: &M| planted == Some(Switch::OfScenario(number(*bug)));
    bugs.iter().copied().find(is_planted)
}
