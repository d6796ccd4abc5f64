//! Hash joins of all kinds. In a join without equality conditions, all rows share one key.

use super::{
    BATCH_ROWS, Context, Input, KeySet, Reservation, Step,
    keys::{ABSENT, Keys},
    placed,
    steps::several_rows,
};
use crate::{
    Array, Batch, Result, bits,
    expr::{Comparison, Expr, Id, Op, Var},
    plan::{self, JoinKind},
};
use std::{collections::BTreeSet, sync::Arc};

struct Join {
    kind: JoinKind,
    left: Input,
    right: Input,
    left_keys: Vec<Expr>,
    right_keys: Vec<Expr>,
    /// The residual filter, and the indexes of its columns among those of both sides.
    residue: Option<(Expr, Vec<usize>)>,
    /// The indexes of the output columns among those of both sides.
    outputs: Vec<usize>,
    held: Option<Held>,
    probe: Option<Probe>,
    /// The right rows that remain to be emitted after the left side is exhausted.
    rest: Option<std::vec::IntoIter<u32>>,
    memory: Reservation,
}

/// The build (right) side.
struct Held {
    rows: Batch,
    keys: Keys,
    /// The first row with each key.
    first: Vec<u32>,
    /// For each row, the next row with the same key.
    next: Vec<u32>,
    has_partner: Vec<bool>,
}

/// A batch of the probe (left) side.
struct Probe {
    batch: Batch,
    /// For each row, the next candidate row on the right side.
    candidates: Vec<u32>,
    at: usize,
    has_partner: Vec<bool>,
}

pub(super) fn build(join: plan::Join, needed: &BTreeSet<Id>, used: &BTreeSet<Id>) -> Input {
    let (of_left, of_right) = (join.left.ids(), join.right.ids());
    let (left, right) = (
        super::build(join.left, used),
        super::build(join.right, used),
    );
    let both = [&left.columns[..], &right.columns].concat();
    let (mut left_keys, mut right_keys, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for condition in join.on {
        let sides = condition
            .arguments_of(&Op::Compare(Comparison::Equal))
            .map(|sides| [(&sides[0], &sides[1]), (&sides[1], &sides[0])]);
        let keys = sides
            .into_iter()
            .flatten()
            .find(|(one, other)| !one.uses(&of_right) && !other.uses(&of_left));
        match keys {
            Some((one, other)) => {
                left_keys.push(placed(one.clone(), &left.columns));
                right_keys.push(placed(other.clone(), &right.columns));
            }
            None => others.push(condition),
        }
    }
    let among = |wanted: &BTreeSet<Id>| -> (Vec<usize>, Vec<Var>) {
        both.iter()
            .copied()
            .enumerate()
            .filter(|(_, var)| wanted.contains(&var.id))
            .unzip()
    };
    let residue = (!others.is_empty())
        .then(|| Expr::joined(Op::And, others))
        .map(|condition| {
            let (places, columns) = among(&condition.columns());
            (placed(condition, &columns), places)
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
    let memory = Reservation::new("a join");
    let step = Join {
        kind: join.kind,
        left,
        right,
        left_keys,
        right_keys,
        residue,
        outputs,
        held: None,
        probe: None,
        rest: None,
        memory,
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

fn eval_all(exprs: &[Expr], batch: &Batch) -> Result<Vec<Array>> {
    exprs.iter().map(|expr| expr.eval(batch)).collect()
}

/// Combines rows of two batches pairwise, keeping the columns at these indexes among those of both.
fn paired(left: (&Batch, &[u32]), right: (&Batch, &[u32]), places: &[usize]) -> Batch {
    let column = |place: &usize| match place.checked_sub(left.0.columns.len()) {
        None => left.0.columns[*place].take(left.1),
        Some(place) => right.0.columns[place].take(right.1),
    };
    Batch {
        rows: left.1.len(),
        columns: places.iter().map(column).collect(),
    }
}

impl Join {
    /// Returns whether unmatched left rows have no effect on the result.
    fn drops_lone_rows(&self) -> bool {
        use JoinKind::*;
        matches!(self.kind, Inner | Right | Semi | RightSemi | RightAnti)
    }

    fn hold(&mut self, context: &mut Context<'_>) -> Result<Held> {
        let rows = self.right.collect(context, &mut self.memory, 13)?;
        let (mut keys, mut numbers, mut memory) = (
            Keys::default(),
            Vec::with_capacity(rows.rows),
            Reservation::new("a join"),
        );
        let columns = Batch {
            rows: rows.rows,
            columns: eval_all(&self.right_keys, &rows)?,
        };
        for slice in super::Slices::of(columns.clone()) {
            numbers.extend(keys.insert(&slice.columns, slice.rows).0);
            memory.resize(context.budget, keys.size())?;
        }
        drop(memory);
        self.memory.grow(context.budget, keys.size())?;
        let mut first = vec![ABSENT; keys.count()];
        for (row, number) in numbers.iter_mut().enumerate().rev() {
            *number = std::mem::replace(&mut first[*number as usize], row as u32);
        }
        for (key, column) in self.left_keys.iter().zip(&columns.columns) {
            if self.drops_lone_rows()
                && let Some(place) = key.column()
                && let Some(set) = KeySet::of(column)
            {
                self.left.step.restrict(place, &Arc::new(set));
            }
        }
        Ok(Held {
            has_partner: vec![false; rows.rows],
            rows,
            keys,
            first,
            next: numbers,
        })
    }

    /// Produces the next matching pairs for a left batch.
    fn pairs(&self, held: &mut Held, probe: &mut Probe) -> Result<Batch> {
        let (mut lefts, mut rights) = (Vec::new(), Vec::new());
        let needs_one = !self.kind.shows_right() && self.residue.is_none();
        let marks_only = !self.kind.shows_left() && self.residue.is_none();
        while probe.at < probe.batch.rows && lefts.len() < BATCH_ROWS {
            let candidate = &mut probe.candidates[probe.at];
            if *candidate == ABSENT || !self.kind.shows_right() && probe.has_partner[probe.at] {
                probe.at += 1;
                continue;
            }
            if marks_only {
                // All rows with the same key are marked together, so stop at the first marked one.
                let is_marked = std::mem::replace(&mut held.has_partner[*candidate as usize], true);
                *candidate = if is_marked {
                    ABSENT
                } else {
                    held.next[*candidate as usize]
                };
                continue;
            }
            lefts.push(probe.at as u32);
            rights.push(*candidate);
            *candidate = if needs_one {
                ABSENT
            } else {
                held.next[*candidate as usize]
            };
        }
        if let Some((condition, places)) = &self.residue {
            let holds = condition.truths(&paired(
                (&probe.batch, &lefts),
                (&held.rows, &rights),
                places,
            ))?;
            (lefts, rights) = holds
                .true_idx_iter()
                .map(|pair| (lefts[pair], rights[pair]))
                .unzip();
        }
        if self.kind != JoinKind::Inner {
            for (left, right) in lefts.iter().zip(&rights) {
                if std::mem::replace(&mut probe.has_partner[*left as usize], true)
                    && self.kind == JoinKind::Single
                {
                    return Err(several_rows());
                }
                held.has_partner[*right as usize] = true;
            }
        }
        Ok(match self.kind.shows_left() && self.kind.shows_right() {
            true => paired((&probe.batch, &lefts), (&held.rows, &rights), &self.outputs),
            false => Batch::default(),
        })
    }

    /// Returns the remaining output for a left batch once all its matches are known.
    fn settle(&self, held: &Held, probe: &Probe) -> Batch {
        let rows = |wanted: bool| -> Vec<u32> {
            (0..)
                .zip(&probe.has_partner)
                .filter(|(_, has)| **has == wanted)
                .map(|(row, _)| row)
                .collect()
        };
        let lefts = match self.kind {
            JoinKind::Semi => rows(true),
            JoinKind::Left | JoinKind::Full | JoinKind::Single | JoinKind::Anti => rows(false),
            JoinKind::Mark(_) => {
                let columns = self
                    .outputs
                    .iter()
                    .map(|place| probe.batch.columns[*place].clone());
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
            (&held.rows, &vec![Array::NO_ROW; lefts.len()]),
            &self.outputs,
        )
    }

    fn step(&mut self, held: &mut Held, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if let Some(rest) = &mut self.rest {
            let rights: Vec<u32> = rest.take(BATCH_ROWS).collect();
            return Ok((!rights.is_empty()).then(|| {
                paired(
                    (&self.left.empty(), &vec![Array::NO_ROW; rights.len()]),
                    (&held.rows, &rights),
                    &self.outputs,
                )
            }));
        }
        if let Some(mut probe) = self.probe.take() {
            if probe.at == probe.batch.rows {
                return Ok(Some(self.settle(held, &probe)));
            }
            let pairs = self.pairs(held, &mut probe)?;
            self.probe = Some(probe);
            return Ok(Some(pairs));
        }
        let is_hopeless = held.rows.rows == 0 && self.drops_lone_rows();
        match if is_hopeless {
            None
        } else {
            self.left.next(context)?
        } {
            Some(batch) => {
                let mut candidates = held
                    .keys
                    .find(&eval_all(&self.left_keys, &batch)?, batch.rows);
                candidates.iter_mut().for_each(|number| {
                    *number = held.first.get(*number as usize).copied().unwrap_or(ABSENT)
                });
                self.probe = Some(Probe {
                    has_partner: vec![false; batch.rows],
                    batch,
                    candidates,
                    at: 0,
                });
            }
            None => {
                let wanted = match self.kind {
                    JoinKind::RightSemi => Some(true),
                    JoinKind::Right | JoinKind::Full | JoinKind::RightAnti => Some(false),
                    _ => None,
                };
                let rest: Vec<u32> = (0..)
                    .zip(&held.has_partner)
                    .filter(|(_, has)| Some(**has) == wanted)
                    .map(|(row, _)| row)
                    .collect();
                self.rest = Some(rest.into_iter());
            }
        }
        Ok(Some(Batch::default()))
    }
}

impl Step for Join {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let mut held = match self.held.take() {
            Some(held) => held,
            None if self.rest.is_some() => return Ok(None),
            None => self.hold(context)?,
        };
        let batch = self.step(&mut held, context)?;
        match batch {
            Some(_) => self.held = Some(held),
            None => self.memory = Reservation::new("a join"),
        }
        Ok(batch)
    }

    fn restrict(&mut self, column: usize, keys: &Arc<KeySet>) {
        // A row whose match is filtered out is padded with nulls, which are not in the key set either. Only `Single`
        // must see all matches.
        match self
            .outputs
            .get(column)
            .map(|place| (*place, place.checked_sub(self.left.columns.len())))
        {
            Some((place, None)) => self.left.step.restrict(place, keys),
            Some((_, Some(place))) if self.kind != JoinKind::Single => {
                self.right.step.restrict(place, keys)
            }
            _ => {}
        }
    }
}
