//! Reads the three tree ensemble operators.

use super::{
    forest::{Aggregate, Branch, Child, Draft, Forest, Test, Vote},
    scores::{Classes, Transform, both_sides},
};
use crate::{
    file::Node,
    kernel::{Built, Kernel, Site, Types, malformed},
};
use holdfast_planted::planted;
use holdfast_tensor::{DataType, ModelError};
use std::collections::BTreeSet;

/// The maximum number of scores per row.
const MAX_TARGETS: i64 = 1 << 20;

/// The tests, indexed by their `TreeEnsemble` mode number, with their names in the older operators.
const TESTS: [(&[u8], Test); 6] = [
    (b"BRANCH_LEQ", Test::AtMost),
    (b"BRANCH_LT", Test::Below),
    (b"BRANCH_GTE", Test::AtLeast),
    (b"BRANCH_GT", Test::Above),
    (b"BRANCH_EQ", Test::Equal),
    (b"BRANCH_NEQ", Test::Unequal),
];
/// The mode number of `BRANCH_MEMBER`.
const MEMBER: i64 = 6;

fn sized<T>(name: &str, list: Vec<T>, count: usize) -> Result<Vec<T>, ModelError> {
    match list.len() {
        found if found == count => Ok(list),
        found => malformed(format!("`{name}` has {found} elements instead of {count}")),
    }
}

fn ints(node: &Node, name: &str, count: usize) -> Result<Vec<i64>, ModelError> {
    sized(name, node.ints(name)?, count)
}

fn floats(node: &Node, name: &str, count: usize) -> Result<Vec<f64>, ModelError> {
    sized(name, node.floats(name)?, count)
}

/// Returns for each node whether a missing value takes its true branch.
fn takes_missing(node: &Node, count: usize) -> Result<Vec<bool>, ModelError> {
    let mut all = node.ints("nodes_missing_value_tracks_true")?;
    all.resize(count, 0);
    Ok(all.into_iter().map(|value| value != 0).collect())
}

fn below(value: i64, end: usize, label: &str) -> Result<u32, ModelError> {
    match u32::try_from(value) {
        Ok(value) if (value as usize) < end => Ok(value),
        _ => malformed(format!("{label} {value} does not exist")),
    }
}

/// An index of nodes by tree id and node id.
struct Ids(Vec<((i64, i64), usize)>);

impl Ids {
    fn new(trees: &[i64], ids: Vec<i64>) -> Result<Ids, ModelError> {
        let mut all: Vec<_> = trees.iter().copied().zip(ids).zip(0..).collect();
        all.sort_unstable();
        match all.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some([((tree, id), _), _]) => malformed(format!("tree {tree} defines node {id} twice")),
            _ => Ok(Ids(all)),
        }
    }

    fn find(&self, tree: i64, id: i64) -> Result<usize, ModelError> {
        match self.0.binary_search_by_key(&(tree, id), |entry| entry.0) {
            Ok(at) => Ok(self.0[at].1),
            Err(_) => malformed(format!("tree {tree} has no node {id}")),
        }
    }
}

/// Reads the trees of the older operators, which list branches and leaves together. `prefix` is the prefix of the vote
/// attributes.
fn read_nodes(node: &Node, prefix: &str, targets: usize) -> Result<Draft, ModelError> {
    let trees = node.ints("nodes_treeids")?;
    let count = trees.len();
    let ids = Ids::new(&trees, ints(node, "nodes_nodeids", count)?)?;
    let modes = sized("nodes_modes", node.texts("nodes_modes").collect(), count)?;
    let mut draft = Draft::default();
    let mut children = Vec::new();
    let mut branches = 0;
    for mode in &modes {
        children.push(match *mode {
            b"LEAF" => Child::Leaf(children.len() as u32 - branches),
            _ => Child::Branch(branches),
        });
        branches += u32::from(*mode != b"LEAF");
    }
    draft.leaves = count - branches as usize;
    let features = ints(node, "nodes_featureids", count)?;
    let values = floats(node, "nodes_values", count)?;
    let yes = ints(node, "nodes_truenodeids", count)?;
    let no = ints(node, "nodes_falsenodeids", count)?;
    let missing = takes_missing(node, count)?;
    let mut has_parent = vec![false; count];
    for at in (0..count).filter(|at| modes[*at] != b"LEAF") {
        let Some((_, test)) = TESTS.iter().find(|(name, _)| *name == modes[at]) else {
            return malformed("a node has an unknown mode");
        };
        let yes = ids.find(trees[at], yes[at])?;
        let no = ids.find(trees[at], no[at])?;
        (has_parent[yes], has_parent[no]) = (true, true);
        draft.branches.push(Branch {
            feature: below(features[at], usize::MAX, "feature")?,
            test: *test,
            value: values[at],
            takes_missing: missing[at],
            yes: children[yes],
            no: children[no],
        });
    }
    let mut seen = BTreeSet::new();
    let roots = (0..count).filter(|at| !has_parent[*at] && seen.insert(trees[*at]));
    draft.roots = roots.map(|at| children[at]).collect();

    let name = |rest| format!("{prefix}_{rest}");
    let trees = node.ints(&name("treeids"))?;
    let count = trees.len();
    let leaves = ints(node, &name("nodeids"), count)?;
    let aims = ints(node, &name("ids"), count)?;
    for (at, weight) in floats(node, &name("weights"), count)?
        .into_iter()
        .enumerate()
    {
        if let Child::Leaf(leaf) = children[ids.find(trees[at], leaves[at])?] {
            let target = below(aims[at], targets, prefix)?;
            draft.votes.push((leaf, Vote { target, weight }));
        }
    }
    draft.base = node.floats("base_values")?;
    Ok(draft)
}

/// Reads the trees of `TreeEnsemble`, which lists branches and leaves separately.
fn read_branches(node: &Node, targets: usize) -> Result<Draft, ModelError> {
    let mut draft = Draft::default();
    let weights = node.floats("leaf_weights")?;
    draft.leaves = weights.len();
    let aims = ints(node, "leaf_targetids", draft.leaves)?;
    for (leaf, (aim, weight)) in (0..).zip(aims.into_iter().zip(weights)) {
        let target = below(aim, targets, "target")?;
        draft.votes.push((leaf, Vote { target, weight }));
    }
    let modes = node.ints("nodes_modes")?;
    let count = modes.len();
    let side = |side: &str| -> Result<Vec<Child>, ModelError> {
        let ids = ints(node, &format!("nodes_{side}nodeids"), count)?;
        let child = |(id, is_leaf)| match is_leaf {
            0 => below(id, count, "node").map(Child::Branch),
            _ => below(id, draft.leaves, "leaf").map(Child::Leaf),
        };
        let are_leaves = ints(node, &format!("nodes_{side}leafs"), count)?;
        ids.into_iter().zip(are_leaves).map(child).collect()
    };
    let yes = side("true")?;
    let no = side("false")?;
    let missing = takes_missing(node, count)?;
    let features = ints(node, "nodes_featureids", count)?;
    let values = floats(node, "nodes_splits", count)?;
    let members = node.floats("membership_values")?;
    let mut sets = members.split(|value| value.is_nan());
    let mut chains = Vec::new();
    for at in 0..count {
        let mut branch = Branch {
            feature: below(features[at], usize::MAX, "feature")?,
            test: Test::Equal,
            value: values[at],
            takes_missing: missing[at],
            yes: yes[at],
            no: no[at],
        };
        if modes[at] == MEMBER {
            let Some(set) = sets.next() else {
                return malformed("`membership_values` has too few sets");
            };
            // A set membership test becomes a chain of equality tests.
            branch.value = set.first().copied().unwrap_or(f64::NAN);
            for &value in set.iter().skip(1) {
                let next = Child::Branch((count + chains.len()) as u32);
                chains.push(Branch {
                    value,
                    takes_missing: false,
                    ..branch
                });
                branch.no = next;
            }
        } else {
            branch.test = TESTS[below(modes[at], TESTS.len(), "mode")? as usize].1;
        }
        draft.branches.push(branch);
    }
    draft.branches.extend(chains);
    for root in node.ints("tree_roots")? {
        draft.roots.push(Child::Branch(below(root, count, "node")?));
    }
    Ok(draft)
}

fn aggregate(node: &Node) -> Result<Aggregate, ModelError> {
    let name = node.text("aggregate_function").unwrap_or_default();
    Ok(match (name, node.int("aggregate_function").unwrap_or(1)) {
        (b"AVERAGE", _) | (b"", 0) => Aggregate::Average,
        (b"SUM", _) | (b"", 1) => Aggregate::Sum,
        (b"MIN", _) | (b"", 2) => Aggregate::Min,
        (b"MAX", _) | (b"", 3) => Aggregate::Max,
        _ => return malformed("unknown `aggregate_function`"),
    })
}

fn targets(node: &Node) -> Result<usize, ModelError> {
    match node.int("n_targets").unwrap_or(1) {
        count @ 1..=MAX_TARGETS => Ok(count as usize),
        count => malformed(format!("invalid number of targets: {count}")),
    }
}

fn scoring(site: &Site, draft: Draft, to: DataType) -> Built {
    let targets = targets(site.node)?;
    let transform = Transform::of(site.node)?;
    let forest = Forest::new(draft, targets, aggregate(site.node)?, site)?;
    let cost = forest.cost();
    let kernel = Kernel::single(to, move |call| {
        transform.apply(forest.scores(call.input(0)?, call.budget)?, targets, to)
    });
    Ok(kernel.costing(cost))
}

pub fn regressor(site: &Site) -> Built {
    let draft = read_nodes(site.node, "target", targets(site.node)?)?;
    scoring(site, draft, DataType::F32)
}

pub fn ensemble(site: &Site) -> Built {
    let draft = read_branches(site.node, targets(site.node)?)?;
    scoring(site, draft, site.input(0, Types::Floats)?)
}

pub fn classifier(site: &Site) -> Built {
    let classes = Classes::of(site.node)?;
    let types = classes.types();
    let count = classes.labels.len();
    let mut draft = read_nodes(site.node, "class", count)?;
    let mut aims = draft.votes.iter().map(|(_, vote)| vote.target);
    let first = aims.next();
    if count != 2 || aims.any(|aim| Some(aim) != first) {
        let forest = Forest::new(draft, count, Aggregate::Sum, site)?;
        let cost = forest.cost() + 10 * count;
        let kernel = Kernel::multi(types, move |call| {
            classes.best(forest.scores(call.input(0)?, call.budget)?, call.budget)
        });
        return Ok(kernel.costing(cost));
    }
    // The two classes share one score. It belongs to the second class, although converters assign it to the first.
    draft.votes.iter_mut().for_each(|(_, vote)| vote.target = 0);
    if draft.base.len() == 2 {
        draft.base = vec![draft.base[first.unwrap_or(0) as usize]];
    }
    // The score is a probability for a random forest, and a margin around zero for boosted trees.
    let is_probability = match classes.transform {
        Transform::None => draft.votes.iter().all(|(_, vote)| vote.weight >= 0.0),
        other => other == Transform::Probit,
    };
    let sum = f64::from(is_probability);
    let border = if planted!("binary-forest-labelled-zero") {
        f64::INFINITY
    } else {
        sum / 2.0
    };
    let forest = Forest::new(draft, 1, Aggregate::Sum, site)?;
    let cost = forest.cost();
    let kernel = Kernel::multi(types, move |call| {
        let scores = forest.scores(call.input(0)?, call.budget)?;
        let winners: Vec<u32> = scores
            .iter()
            .map(|score| u32::from(*score > border))
            .collect();
        classes.outputs(&winners, (both_sides(&scores, sum), 2), call.budget)
    });
    Ok(kernel.costing(cost))
}
