//! Branchless evaluation of tree ensembles.
//!
//! Each feature is mapped to a key: an order-preserving integer, with the maximum key for a missing value. Keys wrap
//! around, so every test, including its rule for missing values, checks whether a key lies in one wrapping range (an
//! arc). Traversal is memory-bound, so several trees are traversed in lockstep. Votes are added in tree order.

use crate::{
    budget::{Budget, RunError},
    kernel::{Site, Types, malformed},
    values,
};
use holdfast_planted::planted;
use holdfast_tensor::{DataType, ModelError, Tensor};

/// The number of trees traversed in lockstep.
const GROUP: usize = 8;
/// The number of rows that pass through one group before the next group, so that its nodes stay in the cache.
const BLOCK_ROWS: usize = 128;
/// The number of levels that a group descends before first checking whether all its trees have reached a leaf.
const FIRST_LEVELS: usize = 8;
/// The number of levels between subsequent checks.
const LATER_LEVELS: usize = 3;
/// The key of a missing value. No value has the key 0.
const MISSING: u32 = u32::MAX;

/// The comparison that a branch applies to a feature and its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Test {
    AtMost,
    Below,
    AtLeast,
    Above,
    Equal,
    Unequal,
}

/// An index into the branches or leaves of a [`Draft`].
#[derive(Clone, Copy)]
pub enum Child {
    Branch(u32),
    Leaf(u32),
}

/// A decision node.
#[derive(Clone, Copy)]
pub struct Branch {
    pub feature: u32,
    pub test: Test,
    pub value: f64,
    /// Whether a missing value passes the test.
    pub takes_missing: bool,
    pub yes: Child,
    pub no: Child,
}

/// A leaf's contribution to one score.
#[derive(Clone, Copy)]
pub struct Vote {
    pub target: u32,
    pub weight: f64,
}

/// The function that combines a target's votes into its score.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Aggregate {
    Sum,
    Average,
    Min,
    Max,
}

/// Trees as read from a file. All indices are in bounds, but branches may share children or form cycles.
#[derive(Default)]
pub struct Draft {
    pub branches: Vec<Branch>,
    pub leaves: usize,
    /// The votes, each paired with its leaf index.
    pub votes: Vec<(u32, Vote)>,
    pub roots: Vec<Child>,
    /// The base value added to each score. Absent entries count as zero.
    pub base: Vec<f64>,
}

impl Draft {
    /// Adds a separate branch for missing values where they pass an equality test, which would otherwise need two arcs.
    fn separate_missing(&mut self) {
        for at in 0..self.branches.len() {
            let branch = self.branches[at];
            if branch.test == Test::Equal && branch.takes_missing {
                self.branches[at].no = Child::Branch(self.branches.len() as u32);
                self.branches[at].takes_missing = false;
                let value = f64::NAN;
                self.branches.push(Branch { value, ..branch });
            }
        }
    }

    /// Returns the longest path length from each branch. Fails if there is a cycle.
    fn depths(&self) -> Result<Vec<usize>, ModelError> {
        let children = |at: usize| {
            let Branch { yes, no, .. } = self.branches[at];
            [yes, no].into_iter().filter_map(|child| match child {
                Child::Branch(at) => Some(at as usize),
                Child::Leaf(_) => None,
            })
        };
        let count = self.branches.len();
        let mut parents = vec![0usize; count];
        (0..count)
            .flat_map(children)
            .for_each(|at| parents[at] += 1);
        let mut order: Vec<usize> = (0..count).filter(|at| parents[*at] == 0).collect();
        for next in 0..count {
            let Some(&at) = order.get(next) else {
                return malformed("a tree has a cycle");
            };
            for child in children(at) {
                parents[child] -= 1;
                order.extend((parents[child] == 0).then_some(child));
            }
        }
        let mut depths = vec![0; count];
        for at in order.into_iter().rev() {
            depths[at] = 1 + children(at).map(|child| depths[child]).max().unwrap_or(0);
        }
        Ok(depths)
    }
}

/// The mapping from values to keys.
enum Keys {
    /// Uses the bits of an `f32`.
    Bits,
    /// Uses the rank among these sorted values, which are the thresholds of all branches.
    Ranks(Vec<f64>),
}

fn bits_key(value: f32) -> u32 {
    let bits = (value + 0.0).to_bits();
    let key = bits ^ ((bits as i32 >> 31) as u32 | 1 << 31);
    if value.is_nan() { MISSING } else { key }
}

impl Keys {
    fn new(branches: &[Branch], input: DataType) -> Keys {
        let values = branches
            .iter()
            .map(|branch| branch.value)
            .filter(|value| !value.is_nan());
        if input != DataType::F64 && values.clone().all(|value| f64::from(value as f32) == value) {
            return Keys::Bits;
        }
        let mut values: Vec<f64> = values.collect();
        values.sort_unstable_by(f64::total_cmp);
        values.dedup();
        Keys::Ranks(values)
    }

    fn of(&self, value: f64) -> u32 {
        match self {
            Keys::Bits => bits_key(value as f32),
            Keys::Ranks(_) if value.is_nan() => MISSING,
            Keys::Ranks(all) => {
                let below = all.partition_point(|threshold| *threshold < value);
                2 * below as u32 + 1 + u32::from(all.get(below) == Some(&value))
            }
        }
    }

    /// Returns the first and last key of the arc that passes a test; for `Unequal`, of the arc that fails it.
    fn arc(&self, branch: &Branch) -> (u32, u32) {
        let key = self.of(branch.value);
        let has_missing = branch.takes_missing;
        let (min, max) = if has_missing {
            (MISSING, MISSING)
        } else {
            (0, MISSING - 1)
        };
        match branch.test {
            Test::Unequal if key == MISSING => (0, 0),
            _ if key == MISSING => (min, 0),
            Test::AtMost => (min, key),
            Test::Below => (min, key - 1),
            Test::AtLeast => (key, max),
            Test::Above => (key + 1, max),
            Test::Equal | Test::Unequal => (key, key),
        }
    }
}

/// A branch or a leaf. A leaf's arc is the whole circle and leads to the leaf itself.
#[derive(Clone, Copy, Default)]
#[repr(align(16))]
struct Node {
    /// The index of the node's feature in a row's keys.
    column: u32,
    /// The first key of the arc. For a leaf, its index, or its weight if `is_plain` is set on the forest.
    first: u32,
    /// The last key of the arc, as an offset from the first.
    span: u32,
    /// The next node for keys on the arc. Other keys go to `next + 1`.
    next: u32,
}

/// Trees that are traversed in lockstep. The last group is padded by repeating a root.
struct Group {
    roots: [u32; GROUP],
    trees: usize,
    depth: usize,
}

/// A compiled tree ensemble.
pub struct Forest {
    nodes: Vec<Node>,
    groups: Vec<Group>,
    /// The features that the branches read, in ascending order.
    features: Vec<u32>,
    keys: Keys,
    votes: Vec<Vote>,
    /// The start offset of each leaf's votes, followed by the end offset of the last.
    starts: Vec<u32>,
    /// The base value of each target.
    base: Vec<f64>,
    aggregate: Aggregate,
    /// Whether sums are kept in `f64`, as they are for inputs of that type.
    is_double: bool,
    /// Whether there is a single `f32` sum, and each leaf has exactly one vote.
    is_plain: bool,
    /// The maximum number of steps per row.
    steps: usize,
}

impl Forest {
    /// Compiles trees that produce `targets` scores.
    pub fn new(
        mut draft: Draft,
        targets: usize,
        aggregate: Aggregate,
        site: &Site,
    ) -> Result<Forest, ModelError> {
        let input = site.input(0, Types::Numbers)?;
        if draft.base.len() > targets {
            return malformed("there are more base values than scores");
        }
        let paid = site.budget.reserve(&[targets]);
        paid.map_err(|error| ModelError::Unsupported(error.text()))?;
        draft.base.resize(targets, 0.0);
        draft.separate_missing();
        draft.votes.sort_by_key(|(leaf, _)| *leaf);
        let start = |leaf| draft.votes.partition_point(|item| item.0 < leaf) as u32;
        let starts: Vec<u32> = (0..=draft.leaves as u32).map(start).collect();
        let counts = starts.windows(2).map(|pair| (pair[1] - pair[0]) as usize);
        let mut features: Vec<u32> = draft.branches.iter().map(|item| item.feature).collect();
        features.sort_unstable();
        features.dedup();
        let groups = groups(&draft)?;
        let is_double = input == DataType::F64;
        let max_votes = counts.clone().max().unwrap_or(0);
        let steps = groups
            .iter()
            .map(|item| (item.depth + max_votes + 1) * GROUP);
        let mut forest = Forest {
            nodes: Vec::new(),
            steps: steps.sum::<usize>() + features.len() + targets,
            groups,
            features,
            keys: Keys::new(&draft.branches, input),
            votes: draft.votes.iter().map(|(_, vote)| *vote).collect(),
            is_plain: targets == 1
                && !is_double
                && matches!(aggregate, Aggregate::Sum | Aggregate::Average)
                && counts.into_iter().all(|count| count == 1),
            starts,
            base: std::mem::take(&mut draft.base),
            aggregate,
            is_double,
        };
        forest.lay_out(&draft);
        Ok(forest)
    }

    /// Writes the roots, and then the two children of each branch side by side. A shared child is written for each parent.
    fn lay_out(&mut self, draft: &Draft) {
        let pairs = draft.branches.iter().flat_map(|item| match item.test {
            Test::Unequal => [item.no, item.yes],
            _ => [item.yes, item.no],
        });
        let node = |(child, position): (Child, u32)| match child {
            Child::Leaf(leaf) => Node {
                column: 0,
                first: if self.is_plain {
                    (self.votes[leaf as usize].weight as f32).to_bits()
                } else {
                    leaf
                },
                span: u32::MAX,
                next: position,
            },
            Child::Branch(at) => {
                let mut branch = draft.branches[at as usize];
                if branch.test == Test::AtMost && planted!("strict-split") {
                    branch.test = Test::Below;
                }
                let (first, last) = self.keys.arc(&branch);
                Node {
                    column: self.features.partition_point(|item| *item < branch.feature) as u32,
                    first,
                    span: last.wrapping_sub(first),
                    next: draft.roots.len() as u32 + 2 * at,
                }
            }
        };
        let children = draft.roots.iter().copied().chain(pairs);
        self.nodes = children.zip(0..).map(node).collect();
    }

    /// Returns the estimated cost in nanoseconds per row.
    pub fn cost(&self) -> usize {
        self.steps / 2
    }

    /// Returns the scores of each row.
    pub fn scores(&self, x: &Tensor, budget: &Budget) -> Result<Vec<f64>, RunError> {
        let (rows, columns) = super::table(x)?;
        let targets = self.base.len();
        if let Some(last) = self
            .features
            .last()
            .filter(|last| **last as usize >= columns)
        {
            let reason = format!("the model reads feature {last}, but a row has only {columns}");
            return Err(RunError::Shape(reason));
        }
        budget.spend(rows, self.steps)?;
        let is_sum = matches!(self.aggregate, Aggregate::Sum | Aggregate::Average);
        let start = if is_sum { 0.0 } else { f64::NAN };
        let mut scores = vec![start; budget.reserve(&[rows, targets])?];
        let keys = self.keys(x, rows, columns);
        let width = self.features.len().max(1);
        let is_backwards = rows > 1 && planted!("sum-depends-on-batch");
        for first in (0..rows).step_by(BLOCK_ROWS) {
            for at in 0..self.groups.len() {
                let group = &self.groups[if is_backwards {
                    self.groups.len() - 1 - at
                } else {
                    at
                }];
                for row in first..rows.min(first + BLOCK_ROWS) {
                    let mut leaves = self.walk(group, &keys[row * width..][..width]);
                    if is_backwards {
                        leaves[..group.trees].reverse();
                    }
                    self.count(
                        &leaves[..group.trees],
                        &mut scores[row * targets..][..targets],
                    );
                }
            }
        }
        let trees = self.groups.iter().map(|group| group.trees).sum::<usize>();
        for (score, base) in scores.iter_mut().zip(self.base.iter().cycle()) {
            let aggregated = match self.aggregate {
                Aggregate::Sum => *score,
                Aggregate::Average => self.round(*score / trees.max(1) as f64),
                _ if score.is_nan() => 0.0,
                _ => *score,
            };
            *score = self.round(aggregated + base);
        }
        Ok(scores)
    }

    fn round(&self, sum: f64) -> f64 {
        if self.is_double {
            sum
        } else {
            f64::from(sum as f32)
        }
    }

    /// Returns the keys of the features that the branches read, with at least one key per row.
    fn keys(&self, x: &Tensor, rows: usize, columns: usize) -> Vec<u32> {
        if self.features.is_empty() {
            return vec![0; rows];
        }
        let mut keys = Vec::with_capacity(rows * self.features.len());
        let features = self.features.iter().map(|feature| *feature as usize);
        if let Keys::Bits = self.keys {
            for row in values::singles(x.data()).chunks(columns) {
                keys.extend(features.clone().map(|at| bits_key(row[at])));
            }
        } else {
            for row in values::floats(x.data()).chunks(columns) {
                keys.extend(features.clone().map(|at| self.keys.of(row[at])));
            }
        }
        keys
    }

    /// Traverses a group for one row, and returns the contents of the leaves reached.
    #[inline(always)]
    fn walk(&self, group: &Group, keys: &[u32]) -> [u32; GROUP] {
        let nodes = &self.nodes[..];
        let mut positions = group.roots;
        let mut left = group.depth;
        let mut levels = FIRST_LEVELS;
        loop {
            for _ in 0..levels.min(left) {
                for position in &mut positions {
                    let node = &nodes[*position as usize];
                    let is_off = keys[node.column as usize].wrapping_sub(node.first) > node.span;
                    *position = node.next.wrapping_add(u32::from(is_off));
                }
            }
            left = left.saturating_sub(levels);
            levels = LATER_LEVELS;
            let has_ended =
                |all, position: &u32| all & (nodes[*position as usize].next == *position);
            if left == 0 || positions.iter().fold(true, has_ended) {
                for position in &mut positions {
                    *position = nodes[*position as usize].first;
                }
                return positions;
            }
        }
    }

    /// Adds the votes of the given leaves to the scores of a row.
    #[inline(always)]
    fn count(&self, leaves: &[u32], scores: &mut [f64]) {
        if self.is_plain {
            let add = |sum, bits: &u32| sum + f32::from_bits(*bits);
            scores[0] = leaves.iter().fold(scores[0] as f32, add).into();
            return;
        }
        for leaf in leaves.iter().map(|leaf| *leaf as usize) {
            for vote in &self.votes[self.starts[leaf] as usize..self.starts[leaf + 1] as usize] {
                let score = &mut scores[vote.target as usize];
                *score = match self.aggregate {
                    Aggregate::Sum | Aggregate::Average => self.round(*score + vote.weight),
                    Aggregate::Min if *score <= vote.weight => *score,
                    Aggregate::Max if *score >= vote.weight => *score,
                    _ => vote.weight,
                };
            }
        }
    }
}

fn groups(draft: &Draft) -> Result<Vec<Group>, ModelError> {
    let depths = draft.depths()?;
    let depth = |root: &Child| match root {
        Child::Branch(at) => depths[*at as usize],
        Child::Leaf(_) => 0,
    };
    let group = |(at, roots): (usize, &[Child])| Group {
        roots: std::array::from_fn(|tree| (at * GROUP + tree.min(roots.len() - 1)) as u32),
        trees: roots.len(),
        depth: roots.iter().map(depth).max().unwrap_or(0),
    };
    Ok(draft.roots.chunks(GROUP).enumerate().map(group).collect())
}
