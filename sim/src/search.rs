//! Coverage-guided search: keeps the plans that reached rare states, and mutates them from the time at which they did.
//!
//! It is for outside programs. The built-in scenarios run only random seeds.

use crate::{
    draw::{Domain, SeededRng},
    plan::{Menu, Plan},
};
use std::{collections::BTreeMap, sync::Arc};

/// The number of states sampled when choosing the rarest.
const CANDIDATES: usize = 8;

/// The plan that reached each state soonest, and how often the state has been visited.
#[derive(Clone, Debug)]
pub struct RareStates {
    rng: SeededRng,
    /// The index of each state in `entries`.
    indexes: BTreeMap<u32, usize>,
    entries: Vec<Entry>,
}

#[derive(Clone, Debug)]
struct Entry {
    plan: Arc<Plan>,
    at_ns: u64,
    /// The number of runs that reached the state or were derived from it.
    uses: u64,
}

impl RareStates {
    /// Creates an empty set, whose choices follow from `seed`.
    pub fn new(seed: u64) -> Self {
        RareStates {
            rng: SeededRng::new(seed, Domain::Branch, 0),
            indexes: BTreeMap::new(),
            entries: Vec::new(),
        }
    }

    /// Adds a run with the states it reached and their first times. Returns the number of new states.
    pub fn add(&mut self, plan: Plan, states: &BTreeMap<u32, u64>) -> usize {
        let plan = Arc::new(plan);
        let before = self.entries.len();
        for (&state, &at_ns) in states {
            let index = *self.indexes.entry(state).or_insert(self.entries.len());
            if index == self.entries.len() {
                self.entries.push(Entry {
                    plan: plan.clone(),
                    at_ns,
                    uses: 0,
                });
            }
            let entry = &mut self.entries[index];
            entry.uses += 1;
            if at_ns < entry.at_ns {
                entry.plan = plan.clone();
                entry.at_ns = at_ns;
            }
        }
        self.entries.len() - before
    }

    /// Picks a rare state. Returns the plan that reaches it, the time at which it does, and a seed for what follows.
    pub fn pick(&mut self) -> Option<(&Plan, u64, u64)> {
        let count = self.entries.len();
        let drawn =
            (0..CANDIDATES * count.min(1)).map(|_| self.rng.range(0, count as u64) as usize);
        // No fault can follow a state that came after the horizon.
        let rank = |entry: &Entry| (entry.at_ns >= entry.plan.horizon_ns, entry.uses);
        let rarest = drawn.min_by_key(|index| rank(&self.entries[*index]))?;
        let entry = &mut self.entries[rarest];
        entry.uses += 1;
        Some((&entry.plan, entry.at_ns, self.rng.bits()))
    }
}

/// The [`RareStates`] of plans that come from one [`Menu`].
#[derive(Clone, Debug)]
pub struct Corpus {
    menu: Menu,
    states: RareStates,
}

impl Corpus {
    /// Creates an empty corpus, whose variants are generated from `menu` with `seed`.
    pub fn new(menu: Menu, seed: u64) -> Self {
        let states = RareStates::new(seed);
        Corpus { menu, states }
    }

    /// Adds a run with the states it reached and their first times. Returns the number of new states.
    pub fn add(&mut self, plan: Plan, states: &BTreeMap<u32, u64>) -> usize {
        self.states.add(plan, states)
    }

    /// Returns a plan that reaches a rare state and then continues differently, or `None` if the corpus is empty.
    pub fn variant(&mut self) -> Option<Plan> {
        let (plan, at_ns, seed) = self.states.pick()?;
        Some(plan.vary(&self.menu, at_ns, seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variants_share_the_fault_prefix_that_reaches_the_rarest_state() {
        const AT: u64 = 20_000_000_000;
        let menu = Menu::new("search");
        let mut corpus = Corpus::new(menu.clone(), 1);
        assert_eq!(corpus.variant(), None);
        for seed in 0..100 {
            let new = corpus.add(Plan::draw(seed, &menu), &[(1, 5)].into());
            assert_eq!(new, usize::from(seed == 0));
        }
        let rare = Plan::draw(100, &menu);
        assert_eq!(corpus.add(rare.clone(), &[(1, 5), (2, AT)].into()), 1);
        let shared = rare.faults.partition_point(|fault| fault.at_ns <= AT);
        assert!(shared > 0);
        for _ in 0..10 {
            let variant = corpus.variant().expect("there are plans");
            assert_eq!((variant.seed, variant.check()), (100, Ok(())));
            assert_eq!(variant.faults[..shared], rare.faults[..shared]);
            assert_ne!(variant.faults[shared..], rare.faults[shared..]);
        }
    }
}
