//! Detects flags that would exceed the evaluation step limit, before they are applied.

use crate::{
    Flag, FlagEvaluation, FlagSet,
    logic::{ITEMS_PER_STEP, MAX_STEPS, Name, Node, Other, Pass, Weights},
    set::Rules,
};
use serde_json::json;
use std::collections::BTreeMap;

/// Far above the limit, and low enough that no sum or product of costs overflows.
const CAP: u64 = 1 << 24;

/// The worst-case cost of a rule, assuming that every list in the context has one item.
#[derive(Clone, Copy, Default)]
struct Cost {
    steps: u64,
    /// The length of the result, if it is a list.
    items: u64,
}

struct Estimator<'s> {
    set: &'s FlagSet,
    shared: Vec<Cost>,
    flags: BTreeMap<&'s str, u64>,
}

/// Returns the first flag whose rules are too large to evaluate.
pub(crate) fn too_expensive(set: &FlagSet) -> Option<&Flag> {
    let mut estimator = Estimator {
        set,
        shared: Vec::new(),
        flags: BTreeMap::new(),
    };
    // A shared rule refers only to earlier ones.
    for rule in &set.shared {
        let cost = estimator.cost(rule);
        estimator.shared.push(cost);
    }

    set.flags().find(|flag| match &flag.rules {
        // A user without attributes matches no rule, and so passes through all of them.
        Rules::GrowthBook(feature) => {
            feature.evaluate(set, flag, &json!({})) == FlagEvaluation::too_long()
        }
        _ => estimator.flag(&flag.key) > u64::from(MAX_STEPS),
    })
}

impl<'s> Estimator<'s> {
    /// The recursion ends because flags in a cycle or a long chain have [`Rules::Broken`].
    fn flag(&mut self, key: &'s str) -> u64 {
        if let Some(steps) = self.flags.get(key) {
            return *steps;
        }
        let steps = match self.set.get(key).map(|flag| &flag.rules) {
            Some(Rules::Logic(rules)) => self.cost(rules).steps,
            _ => 0,
        };
        self.flags.insert(key, steps);
        steps
    }

    /// Returns the steps needed to evaluate all of `nodes`.
    fn sum(&mut self, nodes: impl IntoIterator<Item = &'s Node>) -> u64 {
        nodes.into_iter().map(|node| self.cost(node).steps).sum()
    }

    /// Returns the maximum cost of evaluating one of `nodes`.
    fn max(&mut self, nodes: impl IntoIterator<Item = &'s Node>) -> Cost {
        let costs = nodes.into_iter().map(|node| self.cost(node));
        costs.fold(Cost::default(), |max, cost| Cost {
            steps: max.steps.max(cost.steps),
            items: max.items.max(cost.items),
        })
    }

    /// Returns the steps needed to evaluate `rule` for each item of `list`, and the number of items.
    fn iteration(&mut self, list: &'s Node, rule: &'s Node) -> (u64, u64) {
        let list = self.cost(list);
        let passes = list.items * self.cost(rule).steps;
        (
            list.steps + list.items / ITEMS_PER_STEP as u64 + passes,
            list.items,
        )
    }

    fn cost(&mut self, node: &'s Node) -> Cost {
        let (steps, items) = match node {
            Node::Value(_) | Node::Variant(_) | Node::FlagKey | Node::Timestamp => (0, 1),
            Node::Constants(list) => (0, list.items().len() as u64),
            Node::List(parts) => (self.sum(parts), parts.len() as u64),
            Node::Attribute(attribute) => match &attribute.name {
                Name::Constant(_) => (self.sum([&attribute.or]), 1),
                Name::Computed(name) => (self.sum([name, &attribute.or]), 1),
            },
            Node::If(branches, otherwise) => {
                let conditions = self.sum(branches.iter().map(|branch| &branch.condition));
                let results = branches.iter().map(|branch| &branch.then);
                let result = self.max(results.chain([&**otherwise]));
                (conditions + result.steps, result.items)
            }
            Node::And(parts) | Node::Or(parts) | Node::Join(parts) | Node::Part(parts) => {
                (self.sum(parts), 1)
            }
            Node::Compare(_, parts) | Node::Count(_, parts) | Node::Missing(_, parts) => {
                (self.sum(parts), 1)
            }
            Node::Not(inner) | Node::Truth(inner) => (self.cost(inner).steps, 1),
            Node::In(parts) | Node::Affix(_, parts) => (self.sum(parts.iter()), 1),
            Node::Merge(parts) => parts.iter().fold((0, 0), |(steps, items), part| {
                let part = self.cost(part);
                let items = (items + part.items).min(CAP);
                (
                    steps + part.steps + part.items / ITEMS_PER_STEP as u64 + items,
                    items,
                )
            }),
            Node::Each(Pass::Map | Pass::Filter, parts) => self.iteration(&parts[0], &parts[1]),
            Node::Each(_, parts) => (self.iteration(&parts[0], &parts[1]).0, 1),
            Node::Fold(parts) => (
                self.iteration(&parts[0], &parts[1]).0 + self.cost(&parts[2]).steps,
                1,
            ),
            Node::Version(versions) => match &versions.other {
                Other::Constant(_) => (self.sum([&versions.left]), 1),
                Other::Computed(other) => (self.sum([&versions.left, other]), 1),
            },
            Node::Split(split) => {
                let weights = match &split.weights {
                    Weights::Constant(..) => 0,
                    Weights::Computed(weights) => self.sum(weights),
                };
                (
                    self.sum(&split.by) + weights + self.max(&split.variants).steps,
                    1,
                )
            }
            Node::VariantOf(key) => (self.flag(key), 1),
            Node::Shared(index) => (self.shared[*index].steps, self.shared[*index].items),
        };
        Cost {
            steps: (steps + 1).min(CAP),
            items: items.min(CAP),
        }
    }
}
