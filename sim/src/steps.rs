//! Steps: the unit of a workload that shrinking removes.
//!
//! Each step has its own random stream, so removing one leaves the choices of the others unchanged. A plan lists the
//! remaining steps under `calls`. [`Steps`] is for the fast lane; the full lane has
//! [`World::steps`](crate::full::World::steps).

use crate::{
    draw::{Domain, SeededRng, draw},
    plan::Plan,
    trace::Trace,
};
use holdfast_record::PlannedCall;

/// The steps of a workload that runs without simulated clients.
///
/// ```
/// use holdfast_sim::{plan::Plan, steps::Steps, trace::Trace};
///
/// let (plan, mut trace) = (Plan::quiet("sum", 7, 1, 1), Trace::new(7));
/// let mut steps = Steps::new(&plan, 100);
/// let mut sum = 0;
/// while let Some(mut draws) = steps.next(&mut trace) {
///     let term = draws.range(1, 10);
///     trace.operation(steps.number().into(), 0, || format!("add {term}"));
///     sum += term;
/// }
/// assert!(sum >= 100);
/// ```
#[derive(Clone, Debug)]
pub struct Steps {
    seed: u64,
    remaining: std::vec::IntoIter<u32>,
    number: u32,
}

impl Steps {
    /// Returns the steps that the plan lists, or `count` steps if it lists none.
    pub fn new(plan: &Plan, count: u32) -> Self {
        let numbers: Vec<u32> = match &plan.calls {
            Some(calls) => calls.iter().map(|call| call.number).collect(),
            None => (0..count).collect(),
        };
        Steps {
            seed: plan.seed,
            remaining: numbers.into_iter(),
            number: 0,
        }
    }

    /// Starts the next step, and returns its random stream.
    pub fn next(&mut self, trace: &mut Trace) -> Option<SeededRng> {
        self.number = self.remaining.next()?;
        let call = PlannedCall {
            at_ns: 0,
            client: 0,
            number: self.number,
        };
        trace.timeline(|timeline| timeline.called(call));
        Some(step_rng(self.seed, 0, self.number))
    }

    /// Returns the number of the current step. It stays the same when other steps are removed.
    pub fn number(&self) -> u32 {
        self.number
    }
}

/// Returns the random stream of one step of a client.
pub(crate) fn step_rng(seed: u64, client: u64, number: u32) -> SeededRng {
    let stream = draw(seed, Domain::Scenario, client, number.into());
    SeededRng::new(stream, Domain::Workload, client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_steps_does_not_change_the_others() {
        let run = |plan: &Plan| {
            let mut trace = Trace::with_timeline(plan.seed, Vec::new());
            let mut steps = Steps::new(plan, 10);
            let words = std::iter::from_fn(|| Some(steps.next(&mut trace)?.bits()));
            let words: Vec<u64> = words.collect();
            (words, trace.finish(String::new()).unwrap().calls)
        };
        let mut plan = Plan::quiet("steps", 3, 1, 1);
        let (all, calls) = run(&plan);
        assert_eq!(all.len(), 10);

        plan.calls = Some(vec![calls[2], calls[7]]);
        assert_eq!(run(&plan).0, [all[2], all[7]]);
    }
}
