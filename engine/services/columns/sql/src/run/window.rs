//! Window functions. The rows of a partition are held in memory.

use super::{
    Context, Input, Reservation, Slices, Step,
    fold::{CompensatedSum, variance},
    resolve_columns,
    sort::Order,
    spill::{MAX_LEVELS, Partitions},
};
use crate::{
    Array, Batch, ErrorKind, Result, SqlType, Subtype, Type, Value,
    eval::MAX_TEXT_BYTES,
    expr::{Expr, Var},
    plan::{Edge, Exclusion, Fold, SortKey, Window, WindowFunction},
    scale::untagged,
};
use std::ops::Range;

struct Windowed {
    /// The rows that remain, in sets of whole partitions, each with the number of times that it has been divided.
    inputs: Vec<(Input, u64)>,
    window: Window,
    ty: Type,
    ready: Slices,
    memory: Reservation,
}

pub(super) fn build(input: Input, result: Var, mut window: Window) -> Input {
    window
        .exprs()
        .for_each(|expr| *expr = resolve_columns(expr.clone(), &input.columns));
    let columns = [&input.columns[..], &[result]].concat();
    let memory = Reservation::new("a window function");
    Input {
        step: Box::new(Windowed {
            inputs: vec![(input, 0)],
            window,
            ty: result.ty,
            ready: Slices::default(),
            memory,
        }),
        columns,
    }
}

impl Step for Windowed {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if let Some(batch) = self.ready.next() {
            return Ok(Some(batch));
        }
        self.ready = Slices::default();
        self.memory.clear();
        let Some((mut input, level)) = self.inputs.pop() else {
            return Ok(None);
        };

        let keys = &self.window.partition;
        let may_spill = level < MAX_LEVELS && !keys.is_empty() && !keys.iter().any(Expr::is_random);
        match input.read_all(
            context,
            &mut self.memory,
            Order::BYTES_PER_ROW + 2 * size_of::<Value>(),
            may_spill,
        )? {
            (batches, Some(file)) => {
                let partitions =
                    input.partition(batches, keys, Partitions::new(&file, level), context)?;
                self.inputs
                    .extend(partitions.into_iter().map(|input| (input, level + 1)));
            }
            (batches, None) => {
                let mut all = Batch::concat(batches);
                all.columns
                    .push(compute(&self.window, self.ty, &all, context)?);
                self.ready = Slices::of(all);
            }
        }
        Ok(Some(Batch::default()))
    }
}

fn compute(window: &Window, ty: Type, all: &Batch, context: &Context<'_>) -> Result<Array> {
    let partition: Vec<SortKey> = window
        .partition
        .iter()
        .cloned()
        .map(SortKey::ascending)
        .collect();
    let sorted = Order::of(&[&partition[..], &window.order].concat(), all)?.sort(all.rows);
    let partition = Order::of(&partition, all)?;
    let order = Order::of(&window.order, all)?;
    let arguments = window
        .arguments
        .iter()
        .map(|argument| argument.eval_scaled(all))
        .collect::<Result<Vec<_>>>()?;
    let key = window
        .order
        .first()
        .map(|key| key.expr.eval(all))
        .transpose()?;
    let mut results = vec![Value::Null; all.rows];
    let mut joined_bytes = 0;
    for rows in sorted.chunk_by(|left, other| partition.compare(*left, *other).is_eq()) {
        context.check()?;
        let groups = || rows.chunk_by(|left, other| order.compare(*left, *other).is_eq());
        let mut group_starts = Vec::new();
        if window
            .frame
            .iter()
            .any(|edge| matches!(edge, Edge::Groups(_)))
        {
            group_starts.push(0);
            groups().for_each(|peers| {
                group_starts.push(group_starts[group_starts.len() - 1] + peers.len())
            });
        }
        let mut walk = Walk {
            group_starts,
            window,
            rows,
            arguments: &arguments,
            key: key.as_ref(),
            peers: 0..0,
            rank: 0,
            sliding: Default::default(),
        };
        for peers in groups() {
            (walk.peers, walk.rank) = (walk.peers.end..walk.peers.end + peers.len(), walk.rank + 1);
            for (at, row) in walk.peers.clone().zip(peers) {
                results[*row as usize] = match walk.result(at) {
                    Value::Int(number) if !ty.holds(untagged(number)) => {
                        return Err(ty.out_of_range("a sum"));
                    }
                    result => result,
                };
                if let WindowFunction::Fold(Fold::Joined(_)) = window.function {
                    context.check()?;
                    joined_bytes += results[*row as usize].bytes().len();
                    if joined_bytes > MAX_TEXT_BYTES {
                        return Err(ErrorKind::Memory.because(format!("a window function returns more than {MAX_TEXT_BYTES} bytes; use a smaller frame")));
                    }
                }
            }
        }
    }
    Ok(Array::of(ty, &results))
}

/// The state of a pass over one partition.
struct Walk<'a> {
    window: &'a Window,
    rows: &'a [u32],
    arguments: &'a [Array],
    /// The first sort key.
    key: Option<&'a Array>,
    /// The current row's peers, which are the rows with equal sort keys.
    peers: Range<usize>,
    /// The number of distinct sort keys so far.
    rank: i64,
    /// For a `GROUPS` frame: the first row of each group of peers, and the end of the last.
    group_starts: Vec<usize>,
    /// The folds of the rows before and after those that are excluded.
    sliding: [Sliding; 2],
}

impl Walk<'_> {
    fn argument(&self, argument: usize, at: usize) -> Value {
        self.arguments[argument].get(self.rows[at] as usize)
    }

    /// Returns the inclusive start (`side` 0) or the exclusive end (`side` 1) of the frame.
    fn edge(&self, side: usize, at: usize) -> usize {
        let peers = [self.peers.start, self.peers.end][side];
        match (self.window.frame[side], self.key) {
            (Edge::Rows(distance), _) => (at as i64 + side as i64)
                .saturating_add(distance)
                .clamp(0, self.rows.len() as i64) as usize,
            (Edge::Groups(offset), _) => {
                let group = (self.rank - 1 + side as i64).saturating_add(offset);
                self.group_starts[group.clamp(0, self.group_starts.len() as i64 - 1) as usize]
            }
            (Edge::Reach(argument), Some(key)) if !key.is_null(self.rows[at] as usize) => {
                let reach = self.argument(argument, at);
                let order = &self.window.order[0];
                self.rows.partition_point(|row| {
                    if key.is_null(*row as usize) {
                        order.nulls_first
                    } else {
                        let ordering = key.compare_with(*row as usize, &reach);
                        (if order.descending {
                            ordering.reverse()
                        } else {
                            ordering
                        } as isize)
                            < side as isize
                    }
                })
            }
            _ => peers,
        }
    }

    /// Returns the rows of the frame: those before the excluded ones, the current row among these, and those after them.
    fn frame(&self, at: usize) -> [Range<usize>; 3] {
        let start = self.edge(0, at);
        let end = self.edge(1, at).max(start);
        let excluded = match self.window.exclusion {
            None => return [start..end, 0..0, 0..0],
            Some(Exclusion::CurrentRow) => at..at + 1,
            Some(Exclusion::Group | Exclusion::Ties) => self.peers.clone(),
        };
        let keeps_current =
            self.window.exclusion == Some(Exclusion::Ties) && (start..end).contains(&at);
        [
            start..excluded.start.clamp(start, end),
            at..at + usize::from(keeps_current),
            excluded.end.clamp(start, end)..end,
        ]
    }

    fn result(&mut self, at: usize) -> Value {
        let count = self.rows.len();
        let frame = self.frame(at);
        let within = |position: i64, range: Range<usize>| {
            usize::try_from(position)
                .ok()
                .filter(|position| range.contains(position))
        };
        match &self.window.function {
            WindowFunction::RowNumber => (at as i64 + 1).into(),
            WindowFunction::Rank => (self.peers.start as i64 + 1).into(),
            WindowFunction::DenseRank => self.rank.into(),
            WindowFunction::PercentRank => {
                (self.peers.start as f64 / (count - 1).max(1) as f64).into()
            }
            WindowFunction::CumeDist => (self.peers.end as f64 / count as f64).into(),
            WindowFunction::Ntile(buckets) => {
                let small = count / buckets;
                let larger = count % buckets;
                (1 + if at < larger * (small + 1) {
                    at / (small + 1)
                } else {
                    (at - larger) / small
                } as i64)
                    .into()
            }
            WindowFunction::Shifted(distance) => {
                within(distance.saturating_add(at as i64), 0..count)
                    .map_or_else(|| self.argument(1, at), |other| self.argument(0, other))
            }
            WindowFunction::Nth(index) => {
                let mut rows = frame.into_iter().flatten();
                let row = if *index < 0 {
                    rows.nth_back(!*index as usize)
                } else {
                    rows.nth(*index as usize)
                };
                row.map(|row| self.argument(0, row)).into()
            }
            WindowFunction::Fold(Fold::Joined(separator)) => {
                let values = frame.into_iter().flatten().map(|row| self.argument(0, row));
                let parts: Vec<Vec<u8>> = values
                    .filter(|value| !value.is_null())
                    .map(|value| value.bytes().to_vec())
                    .collect();
                (!parts.is_empty())
                    .then(|| Value::Text(parts.join(&separator[..])))
                    .into()
            }
            WindowFunction::Fold(fold) => {
                let values = &self.arguments[0];
                let rows = self.rows;
                let ty = self.window.arguments[0].sql_type();
                let value = |at: usize| Partial::of(values.get(rows[at] as usize), ty);
                let [before, current, after] = frame;
                let mut all = self.sliding[0].over(before, fold, &value);
                if self.window.exclusion.is_some() {
                    all = current.fold(all, |all, at| all.with(&value(at), fold));
                    all = all.with(&self.sliding[1].over(after, fold, &value), fold);
                }
                all.finish(fold, ty)
            }
        }
    }
}

/// A partial aggregate over a range of rows.
#[derive(Clone, Default)]
struct Partial {
    value: Value,
    /// The scale of `value`, if it is a `numeric` without a precision.
    scale: u8,
    sum: CompensatedSum,
    squares: CompensatedSum,
    count: i64,
}

impl Partial {
    fn of(value: Value, ty: SqlType) -> Partial {
        let sum = CompensatedSum::of(value.float());
        Partial {
            sum,
            squares: sum.times(sum),
            count: (!value.is_null()).into(),
            scale: ty.scale_of(value.int()),
            value: value.untagged(),
        }
    }

    fn with(&self, other: &Partial, fold: &Fold) -> Partial {
        let value_of = |from: &Partial| (from.value.clone(), from.scale);
        let (value, scale) = match (fold, &self.value, &other.value) {
            (_, Value::Null, _) => value_of(other),
            (_, _, Value::Null) => value_of(self),
            (Fold::Sum, Value::Int(one), Value::Int(two)) => (
                Value::Int(one.saturating_add(*two)),
                self.scale.max(other.scale),
            ),
            (Fold::Max, one, two) => value_of(if one > two { self } else { other }),
            (_, one, two) => value_of(if one <= two { self } else { other }),
        };
        Partial {
            value,
            scale,
            sum: self.sum.plus(other.sum),
            squares: self.squares.plus(other.squares),
            count: self.count + other.count,
        }
    }

    fn finish(self, fold: &Fold, ty: SqlType) -> Value {
        match (fold, self.value) {
            (Fold::Count, _) => self.count.into(),
            (Fold::Variance(fewer), _) => {
                variance([self.sum, self.squares], self.count as u64, *fewer)
            }
            (Fold::Sum, Value::Float(_)) => self.sum.value().into(),
            (_, Value::Int(number)) if ty.subtype == Subtype::Numeric => {
                Value::Int(ty.ty.tagged(number, self.scale))
            }
            (_, value) => value,
        }
    }
}

/// Folds a frame whose edges only move forward, in amortized constant time per row, using a two-stack queue.
#[derive(Default)]
struct Sliding {
    frame: Range<usize>,
    /// For each older row, the fold from that row to the last older row. The oldest is on top.
    older: Vec<Partial>,
    newer: Partial,
}

impl Sliding {
    fn over(
        &mut self,
        frame: Range<usize>,
        fold: &Fold,
        value: &dyn Fn(usize) -> Partial,
    ) -> Partial {
        for at in self.frame.end..frame.end {
            self.newer = self.newer.with(&value(at), fold);
        }
        for oldest in self.frame.start..frame.start {
            if self.older.is_empty() {
                self.newer = Partial::default();
                for at in (oldest..frame.end).rev() {
                    self.older
                        .push(value(at).with(self.older.last().unwrap_or(&self.newer), fold));
                }
            }
            self.older.pop();
        }
        self.frame = frame;
        self.older
            .last()
            .map_or(self.newer.clone(), |older| older.with(&self.newer, fold))
    }
}
