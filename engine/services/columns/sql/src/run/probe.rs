//! Matches the left rows of a join with the right rows that are in memory.

use super::{
    columns::eval_all,
    context::{BATCH_ROWS, Context},
    keys::{ABSENT, Keys},
    memory::Reservation,
    ranges::{Inequalities, RangeIndex},
    step::{Part, Slices, Step},
    steps::several_rows,
};
use crate::{Array, Batch, Result, bits, expr::Expr, plan::JoinKind};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

/// The conditions and the output of a join.
pub(super) struct Spec {
    pub kind: JoinKind,
    pub left_keys: Vec<Expr>,
    pub right_keys: Vec<Expr>,
    pub inequalities: Inequalities,
    /// The residual filter, and the indexes of its columns among those of both sides.
    pub residue: Option<(Expr, Vec<usize>)>,
    /// The indexes of the output columns among those of both sides.
    pub outputs: Vec<usize>,
    pub no_left_rows: Batch,
}

impl Spec {
    /// Returns whether unmatched left rows have no effect on the result.
    pub fn drops_unmatched_rows(&self) -> bool {
        use JoinKind::*;
        matches!(self.kind, Inner | Right | Semi | RightSemi | RightAnti)
    }

    /// Returns the join of the right side with the left that has the same rows and columns, if there is one.
    pub fn swapped(&self, inequalities: Inequalities, no_right_rows: Batch) -> Option<Spec> {
        let left_width = self.no_left_rows.columns.len();
        let right_width = no_right_rows.columns.len();
        let moved = |indexes: &[usize]| {
            let moved =
                |index: &usize| index.checked_sub(left_width).unwrap_or(index + right_width);
            indexes.iter().map(moved).collect()
        };
        Some(Spec {
            kind: self.kind.swapped().filter(|_| !self.is_random())?,
            left_keys: self.right_keys.clone(),
            right_keys: self.left_keys.clone(),
            inequalities,
            residue: (self.residue.as_ref()).map(|(test, indexes)| (test.clone(), moved(indexes))),
            outputs: moved(&self.outputs),
            no_left_rows: no_right_rows,
        })
    }

    pub fn is_random(&self) -> bool {
        let residue = self.residue.iter().map(|(condition, _)| condition);
        self.left_keys
            .iter()
            .chain(&self.right_keys)
            .chain(residue)
            .any(Expr::is_random)
    }
}

/// The build (right) side.
pub(super) struct BuildSide {
    pub rows: Batch,
    keys: Keys,
    /// The first row with each key.
    first: Vec<u32>,
    /// For each row, the next row with the same key.
    next: Vec<u32>,
    ranges: Option<RangeIndex>,
    pub has_partner: Vec<AtomicBool>,
    _memory: Reservation,
}

impl BuildSide {
    pub fn new(
        spec: &Spec,
        mut rows: Batch,
        mut memory: Reservation,
        context: &Context<'_>,
    ) -> Result<BuildSide> {
        let mut keys = Keys::default();
        let mut numbers = Vec::with_capacity(rows.rows);
        for slice in Slices::of(rows.clone()) {
            numbers.extend(
                keys.insert(&eval_all(&spec.right_keys, &slice)?, slice.rows)
                    .0,
            );
            context.check()?;
        }
        keys.finish();
        memory.grow(context.budget, keys.text_size())?;

        let ranges = RangeIndex::build(&spec.inequalities, &mut rows, &mut numbers, keys.count());
        memory.grow(context.budget, ranges.as_ref().map_or(0, RangeIndex::size))?;
        let mut first = vec![ABSENT; keys.count()];
        for (row, number) in numbers.iter_mut().enumerate().rev() {
            *number = std::mem::replace(&mut first[*number as usize], row as u32);
        }
        let has_partner = (0..rows.rows).map(|_| AtomicBool::new(false)).collect();
        Ok(BuildSide {
            rows,
            keys,
            first,
            next: numbers,
            ranges,
            has_partner,
            _memory: memory,
        })
    }
}

/// A batch of the probe (left) side.
struct Probe {
    batch: Batch,
    /// For each row, the next candidate row on the right side.
    candidates: Vec<u32>,
    /// For each row, the right row at which its candidates end. Empty if they do not end early.
    ends: Vec<u32>,
    at: usize,
    has_partner: Vec<bool>,
}

pub(super) struct Prober {
    spec: Arc<Spec>,
    build_side: Arc<BuildSide>,
    left: Part,
    probe: Option<Probe>,
}

/// Combines rows of two batches pairwise, keeping the columns at these indexes among those of both.
pub(super) fn paired(left: (&Batch, &[u32]), right: (&Batch, &[u32]), indexes: &[usize]) -> Batch {
    let column = |index: &usize| match index.checked_sub(left.0.columns.len()) {
        None => left.0.columns[*index].take(left.1),
        Some(index) => right.0.columns[index].take(right.1),
    };
    Batch {
        rows: left.1.len(),
        columns: indexes.iter().map(column).collect(),
    }
}

impl Prober {
    pub fn new(spec: Arc<Spec>, build_side: Arc<BuildSide>, left: Part) -> Prober {
        Prober {
            spec,
            build_side,
            left,
            probe: None,
        }
    }

    fn start(&self, batch: Batch) -> Result<Probe> {
        let build_side = &self.build_side;
        let mut candidates = build_side
            .keys
            .find(&eval_all(&self.spec.left_keys, &batch)?, batch.rows);
        let ends = match &build_side.ranges {
            Some(ranges) => ranges.narrow(&self.spec.inequalities, &batch, &mut candidates),
            // If all keys are unique, a key's id is its row.
            None if build_side.first.len() == build_side.next.len() => Vec::new(),
            None => {
                candidates.iter_mut().for_each(|number| {
                    *number = build_side
                        .first
                        .get(*number as usize)
                        .copied()
                        .unwrap_or(ABSENT)
                });
                Vec::new()
            }
        };
        Ok(Probe {
            has_partner: vec![false; batch.rows],
            batch,
            candidates,
            ends,
            at: 0,
        })
    }

    /// Returns the next pairs of a left row and a right row with the same key.
    fn candidates(&self, probe: &mut Probe) -> (Vec<u32>, Vec<u32>) {
        let (Spec { kind, residue, .. }, build_side) = (&*self.spec, &*self.build_side);
        let needs_one = !kind.shows_right() && residue.is_none();
        let marks_only = !kind.shows_left() && residue.is_none();
        if (needs_one || build_side.first.len() == build_side.next.len())
            && build_side.ranges.is_none()
        {
            probe.at = probe.batch.rows;
            let mut lefts = vec![0; probe.at];
            let mut rights = std::mem::take(&mut probe.candidates);
            let mut count = 0;
            for row in 0..probe.at {
                (lefts[count], rights[count]) = (row as u32, rights[row]);
                count += usize::from(rights[count] != ABSENT);
            }
            lefts.truncate(count);
            rights.truncate(count);
            return (lefts, rights);
        }

        let mut lefts = Vec::new();
        let mut rights = Vec::new();
        while probe.at < probe.batch.rows && lefts.len() < BATCH_ROWS {
            let candidate = &mut probe.candidates[probe.at];
            let end = probe.ends.get(probe.at).copied().unwrap_or(ABSENT);
            if *candidate >= end || !kind.shows_right() && probe.has_partner[probe.at] {
                probe.at += 1;
            } else if marks_only {
                // All rows with the same key are marked together, so stop at the first marked one.
                let has_partner = &build_side.has_partner[*candidate as usize];
                let is_marked = has_partner.load(Relaxed) || has_partner.swap(true, Relaxed);
                *candidate = if is_marked {
                    ABSENT
                } else {
                    build_side.next[*candidate as usize]
                };
            } else {
                lefts.push(probe.at as u32);
                rights.push(*candidate);
                *candidate = build_side.next[*candidate as usize];
            }
        }
        (lefts, rights)
    }

    /// Produces the next matching pairs for a left batch.
    fn pairs(&self, probe: &mut Probe) -> Result<Batch> {
        let spec = &*self.spec;
        let build_side = &*self.build_side;
        let (mut lefts, mut rights) = self.candidates(probe);
        if let Some((condition, indexes)) = &spec.residue {
            let holds = condition.true_mask(&paired(
                (&probe.batch, &lefts),
                (&build_side.rows, &rights),
                indexes,
            ))?;
            (lefts, rights) = holds
                .true_idx_iter()
                .map(|pair| (lefts[pair], rights[pair]))
                .unzip();
        }

        let marks_right = matches!(
            spec.kind,
            JoinKind::Right | JoinKind::Full | JoinKind::RightSemi | JoinKind::RightAnti
        );
        for (left, right) in lefts
            .iter()
            .zip(&rights)
            .filter(|_| spec.kind != JoinKind::Inner)
        {
            if std::mem::replace(&mut probe.has_partner[*left as usize], true)
                && spec.kind == JoinKind::Single
            {
                return Err(several_rows());
            }
            if marks_right {
                build_side.has_partner[*right as usize].store(true, Relaxed);
            }
        }
        Ok(if spec.kind.shows_left() && spec.kind.shows_right() {
            paired(
                (&probe.batch, &lefts),
                (&build_side.rows, &rights),
                &spec.outputs,
            )
        } else {
            Batch::default()
        })
    }

    /// Returns the remaining output for a left batch once all its matches are known.
    fn settle(&self, probe: &Probe) -> Batch {
        let rows = |is_match: bool| -> Vec<u32> {
            (0..)
                .zip(&probe.has_partner)
                .filter(|(_, has)| **has == is_match)
                .map(|(row, _)| row)
                .collect()
        };
        let lefts = match self.spec.kind {
            JoinKind::Semi => rows(true),
            JoinKind::Left | JoinKind::Full | JoinKind::Single | JoinKind::Anti => rows(false),
            JoinKind::Mark(_) => {
                let columns = self
                    .spec
                    .outputs
                    .iter()
                    .map(|index| probe.batch.columns[*index].clone());
                return Batch {
                    rows: probe.batch.rows,
                    columns: columns
                        .chain([Array::bools(bits(&probe.has_partner, |has| *has))])
                        .collect(),
                };
            }
            _ => return Batch::default(),
        };
        paired(
            (&probe.batch, &lefts),
            (&self.build_side.rows, &vec![Array::NO_ROW; lefts.len()]),
            &self.spec.outputs,
        )
    }
}

impl Step for Prober {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let mut probe = match self.probe.take() {
            Some(probe) if probe.at == probe.batch.rows => return Ok(Some(self.settle(&probe))),
            Some(probe) => probe,
            None => match self.left.next(context)? {
                Some(batch) if batch.rows > 0 => self.start(batch)?,
                other => return Ok(other),
            },
        };
        let pairs = self.pairs(&mut probe)?;
        self.probe = Some(probe);
        Ok(Some(pairs))
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        Ok(!self.spec.is_random() && self.left.fork(context)?)
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        Some(Box::new(Prober::new(
            self.spec.clone(),
            self.build_side.clone(),
            self.left.next_part(context)?,
        )))
    }
}
