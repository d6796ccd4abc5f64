//! Hash joins of all kinds. In a join without equality conditions, all rows share one key.
//!
//! The hash table is built on the right side, where the optimizer puts the one that it estimates to be smaller. If that turns
//! out to be wrong, the sides are swapped.
//!
//! If the right side does not fit in memory, both sides are divided into partitions on disk, which are joined one by one.

use super::{
    columns::{eval_all, resolve_columns},
    context::{BATCH_ROWS, Context},
    join_side::Side,
    key_set::KeySet,
    memory::{Reservation, check_rows},
    probe::{BuildSide, Prober, Spec, paired},
    ranges::Inequalities,
    spill::{MAX_LEVELS, Partitions},
    step::{Input, Part, Step},
    subplan::Subplans,
};
use crate::{
    Array, Batch, Result,
    expr::{Comparison, Expr, Id, Op, Var},
    optimize::estimated_rows,
    plan::{self, JoinKind, Plan},
};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
};

/// The memory of the hash table and its chains per right row, besides the words of its key.
const BYTES_PER_ROW: usize = 24;

/// The maximum size of a left side whose keys restrict the right side.
const MAX_PREVIEW_BYTES: usize = 4 << 20;

/// The number of right rows from which a wrong estimate is worth correcting.
const MIN_ROWS_TO_SWAP: usize = 1 << 16;

struct Join {
    spec: Arc<Spec>,
    /// The same join with its sides swapped, and the number of right rows from which the left side should be smaller.
    swapped: Option<(Arc<Spec>, usize)>,
    /// Whether the right side computes groups, of which only those with a partner are needed.
    previews_left: bool,
    /// The pairs of left and right rows that remain, each with the number of times that it has been divided.
    inputs: Vec<(Input, Input, u64)>,
    /// The pair that is being joined.
    running: Option<Running>,
}

struct Running {
    build_side: Arc<BuildSide>,
    /// The rows that the left side produces.
    probed: Input,
    /// The right rows that remain to be returned after those.
    rest: Option<std::vec::IntoIter<u32>>,
}

pub(super) fn build(
    join: plan::Join,
    needed: &BTreeSet<Id>,
    used: &BTreeSet<Id>,
    subplans: Subplans,
) -> Input {
    let of_left = join.left.ids();
    let of_right = join.right.ids();
    let previews_left =
        matches!(join.kind, JoinKind::Single | JoinKind::Left) && is_grouped(&join.right);
    let max_right_rows = MIN_ROWS_TO_SWAP.max((2.0 * estimated_rows(&join.left)) as usize);
    let left = subplans.build(join.left, used);
    let right = subplans.build(join.right, used);
    let both = [&left.columns[..], &right.columns].concat();
    let mut left_keys = Vec::new();
    let mut right_keys = Vec::new();
    let mut others = Vec::new();
    for condition in join.on {
        match condition.comparison_between(&of_left, &of_right) {
            Some((operand, Comparison::Equal, other)) => {
                left_keys.push(resolve_columns(operand.clone(), &left.columns));
                right_keys.push(resolve_columns(other.clone(), &right.columns));
            }
            _ => others.push(condition),
        }
    }
    let inequalities = Inequalities::among(&others, &left.columns, &right.columns);
    let swapped_inequalities = Inequalities::among(&others, &right.columns, &left.columns);
    let among = |ids: &BTreeSet<Id>| -> (Vec<usize>, Vec<Var>) {
        both.iter()
            .copied()
            .enumerate()
            .filter(|(_, var)| ids.contains(&var.id))
            .unzip()
    };
    let residue = (!others.is_empty())
        .then(|| Expr::joined(Op::And, others))
        .map(|condition| {
            let (indexes, columns) = among(&condition.columns());
            (resolve_columns(condition, &columns), indexes)
        });
    let shown = [
        (join.kind.shows_left(), of_left),
        (join.kind.shows_right(), of_right),
    ]
    .into_iter()
    .filter(|(is_shown, _)| *is_shown);
    let (outputs, mut columns) = among(&shown.flat_map(|(_, ids)| &ids & needed).collect());
    if let JoinKind::Mark(mark) = join.kind {
        columns.push(mark);
    }
    let spec = Spec {
        kind: join.kind,
        left_keys,
        right_keys,
        inequalities,
        residue,
        outputs,
        no_left_rows: left.empty(),
    };
    let swapped = spec.swapped(swapped_inequalities, right.empty());
    let step = Join {
        swapped: swapped.map(|spec| (Arc::new(spec), max_right_rows)),
        previews_left: previews_left && !spec.left_keys.is_empty() && !spec.is_random(),
        spec: Arc::new(spec),
        inputs: vec![(left, right, 0)],
        running: None,
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

impl Join {
    /// Reads right sides until one fits in memory, and starts to join it. Returns false if none remains.
    fn start(&mut self, context: &mut Context<'_>) -> Result<bool> {
        while let Some((mut left, mut right, level)) = self.inputs.pop() {
            if std::mem::take(&mut self.previews_left) {
                left = restrict_right(&self.spec, left, &mut right, context)?;
            }
            let bytes_per_row = BYTES_PER_ROW + 8 * self.spec.right_keys.len();
            let mut right = Side::new(right, bytes_per_row);
            if let Some((swapped, max_right_rows)) = self.swapped.take()
                && right.read_to(max_right_rows, context)?
            {
                let mut other = Side::new(left, bytes_per_row);
                if other.ends_before(&mut right, context)? {
                    std::mem::swap(&mut other, &mut right);
                    self.spec = swapped;
                }
                left = other.into_input();
            }

            let spec = &self.spec;
            let Side {
                input: mut right,
                mut batches,
                mut memory,
                ..
            } = right;
            let may_spill = level < MAX_LEVELS && !spec.right_keys.is_empty() && !spec.is_random();
            let (rest, file) = right.read_all(context, &mut memory, bytes_per_row, may_spill)?;
            batches.extend(rest);
            check_rows(batches.iter().map(|batch| batch.rows).sum())?;
            if let Some(file) = file {
                let rights = right.partition(
                    batches,
                    &spec.right_keys,
                    Partitions::new(&file, level),
                    context,
                )?;
                memory.clear();
                let lefts = left.gathered().partition(
                    Vec::new(),
                    &spec.left_keys,
                    Partitions::new(&file, level),
                    context,
                )?;
                self.inputs.extend(
                    lefts
                        .into_iter()
                        .zip(rights)
                        .map(|(left, right)| (left, right, level + 1)),
                );
                continue;
            }

            let build_side = Arc::new(BuildSide::new(
                spec,
                Batch::concat(batches),
                memory,
                context,
            )?);
            if spec.drops_unmatched_rows() {
                restrict_left(spec, &build_side, &mut left)?;
            }
            let step = Box::new(Prober::new(spec.clone(), build_side.clone(), left.step));
            self.running = Some(Running {
                build_side,
                probed: Input {
                    step,
                    columns: Vec::new(),
                }
                .gathered(),
                rest: None,
            });
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns whether the result has the right rows with a partner, or those without one, after all others.
    fn final_rows(&self) -> Option<bool> {
        match self.spec.kind {
            JoinKind::RightSemi => Some(true),
            JoinKind::Right | JoinKind::Full | JoinKind::RightAnti => Some(false),
            _ => None,
        }
    }
}

fn is_grouped(plan: &Plan) -> bool {
    match plan {
        Plan::Project(input, _) => is_grouped(input),
        other => matches!(other, Plan::Aggregate(..)),
    }
}

/// Reads the left side if it is small, and lets the right side omit the rows that cannot match. Returns the left side.
fn restrict_right(
    spec: &Spec,
    left: Input,
    right: &mut Input,
    context: &mut Context<'_>,
) -> Result<Input> {
    let mut left = left.gathered();
    let mut batches = VecDeque::new();
    let mut bytes = 0;
    let mut memory = Reservation::new("a join");
    while let Some(batch) = left.next(context)? {
        bytes += batches.push_back_mut(batch.compact()).size();
        memory.resize(context.budget, bytes)?;
        if bytes > MAX_PREVIEW_BYTES || memory.should_spill(context.budget) {
            return Ok(left.preceded_by(batches, memory));
        }
    }

    let rows = Batch::concat(
        [left.empty()]
            .into_iter()
            .chain(batches.iter().cloned())
            .collect(),
    );
    for (key, column) in spec
        .right_keys
        .iter()
        .zip(eval_all(&spec.left_keys, &rows)?)
    {
        if let Some((index, set)) = key.column().zip(KeySet::of(&column)) {
            right.step.restrict(index, &set);
        }
    }
    // An operator must not be polled after its end.
    drop(left.take());
    Ok(left.preceded_by(batches, memory))
}

/// Lets the left side omit the rows that cannot match.
fn restrict_left(spec: &Spec, build_side: &BuildSide, left: &mut Input) -> Result<()> {
    if build_side.rows.rows == 0 {
        drop(left.take());
    }
    for (key, column) in spec
        .left_keys
        .iter()
        .zip(eval_all(&spec.right_keys, &build_side.rows)?)
    {
        if let Some(index) = key.column().filter(|_| !spec.is_random())
            && let Some(set) = KeySet::of(&column)
        {
            left.step.restrict(index, &set);
        }
    }
    Ok(())
}

impl Step for Join {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let final_rows = self.final_rows();
        let Some(Running {
            build_side,
            probed,
            rest,
        }) = &mut self.running
        else {
            return Ok(self.start(context)?.then(Batch::default));
        };
        if rest.is_none()
            && let Some(batch) = probed.step.next(context)?
        {
            return Ok(Some(batch));
        }

        let rest = rest.get_or_insert_with(|| {
            let rows = (0..)
                .zip(&build_side.has_partner)
                .filter(|(_, has)| Some(has.load(Relaxed)) == final_rows);
            rows.map(|(row, _)| row).collect::<Vec<u32>>().into_iter()
        });
        let rights: Vec<u32> = rest.take(BATCH_ROWS).collect();
        let batch = paired(
            (&self.spec.no_left_rows, &vec![Array::NO_ROW; rights.len()]),
            (&build_side.rows, &rights),
            &self.spec.outputs,
        );
        if batch.rows == 0 {
            self.running = None;
        }
        Ok(Some(batch))
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        if self.running.is_none() {
            self.start(context)?;
        }
        let can_fork = self.final_rows().is_none() && self.inputs.is_empty();
        match &mut self.running {
            Some(running) if can_fork => running.probed.step.fork(context),
            _ => Ok(false),
        }
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        let part = self.running.as_mut()?.probed.step.next_part(context);
        self.running.take_if(|_| part.is_none());
        part
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        // A row whose match is filtered out is padded with nulls, which are not in the key set either. Only `Single`
        // must see all matches.
        let (Some(index), [(left, right, 0)]) =
            (self.spec.outputs.get(column), &mut self.inputs[..])
        else {
            return;
        };
        match index.checked_sub(left.columns.len()) {
            None => left.step.restrict(*index, keys),
            Some(index) if self.spec.kind != JoinKind::Single => right.step.restrict(index, keys),
            Some(_) => {}
        }
    }
}
