//! Window functions. The rows of a partition are held in memory.

use super::{
    Context, Input, Reservation, Slices, Step,
    fold::Precise,
    placed,
    sort::Order,
    spill::{MAX_LEVELS, Partitions},
};
use crate::{
    Array, Batch, Result, Type, Value,
    expr::{Expr, Var},
    plan::{Edge, Fold, SortKey, Window, WindowFunction},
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
        .for_each(|expr| *expr = placed(expr.clone(), &input.columns));
    let (columns, memory) = (
        [&input.columns[..], &[result]].concat(),
        Reservation::new("a window function"),
    );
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
    let (partition, order) = (Order::of(&partition, all)?, Order::of(&window.order, all)?);
    let arguments = window
        .arguments
        .iter()
        .map(|argument| argument.eval(all))
        .collect::<Result<Vec<_>>>()?;
    let key = window
        .order
        .first()
        .map(|key| key.expr.eval(all))
        .transpose()?;
    let mut results = vec![Value::Null; all.rows];
    for rows in sorted.chunk_by(|one, other| partition.compare(*one, *other).is_eq()) {
        context.check()?;
        let mut walk = Walk {
            window,
            rows,
            arguments: &arguments,
            key: key.as_ref(),
            peers: 0..0,
            rank: 0,
            sliding: Sliding::default(),
        };
        for peers in rows.chunk_by(|one, other| order.compare(*one, *other).is_eq()) {
            (walk.peers, walk.rank) = (walk.peers.end..walk.peers.end + peers.len(), walk.rank + 1);
            for (at, row) in walk.peers.clone().zip(peers) {
                results[*row as usize] = match walk.result(at) {
                    Value::Int(number) if !ty.holds(number) => return Err(ty.out_of_range("a sum")),
                    result => result,
                };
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
    sliding: Sliding,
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
            (Edge::Reach(argument), Some(key)) if !key.is_null(self.rows[at] as usize) => {
                let (reach, order) = (self.argument(argument, at), &self.window.order[0]);
                self.rows
                    .partition_point(|row| match key.is_null(*row as usize) {
                        true => order.nulls_first,
                        false => {
                            let place = key.compare_with(*row as usize, &reach);
                            (if order.descending {
                                place.reverse()
                            } else {
                                place
                            } as isize)
                                < side as isize
                        }
                    })
            }
            _ => peers,
        }
    }

    fn result(&mut self, at: usize) -> Value {
        let (count, first) = (self.rows.len(), self.edge(0, at));
        let frame = first..self.edge(1, at).max(first);
        let within = |place: i64, range: Range<usize>| {
            usize::try_from(place)
                .ok()
                .filter(|place| range.contains(place))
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
                let (small, larger) = (count / buckets, count % buckets);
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
            WindowFunction::Nth(place) => within(
                place.saturating_add(if *place < 0 { frame.end } else { frame.start } as i64),
                frame,
            )
            .map(|other| self.argument(0, other))
            .into(),
            WindowFunction::Fold(fold) => {
                let (values, rows) = (&self.arguments[0], self.rows);
                self.sliding
                    .over(frame, fold, &|at| values.get(rows[at] as usize))
            }
        }
    }
}

/// A partial aggregate over a range of rows.
#[derive(Clone, Default)]
struct Partial {
    value: Value,
    sum: Precise,
    count: i64,
}

impl Partial {
    fn of(value: Value) -> Partial {
        Partial {
            sum: Precise::of(value.float()),
            count: (!value.is_null()).into(),
            value,
        }
    }

    fn with(&self, other: &Partial, fold: &Fold) -> Partial {
        let value = match (fold, &self.value, &other.value) {
            (_, Value::Null, only) | (_, only, Value::Null) => only.clone(),
            (Fold::Sum, Value::Int(one), Value::Int(other)) => {
                Value::Int(one.saturating_add(*other))
            }
            (Fold::Max, one, other) => one.max(other).clone(),
            (_, one, other) => one.min(other).clone(),
        };
        Partial {
            value,
            sum: self.sum.plus(other.sum),
            count: self.count + other.count,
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
    fn over(&mut self, frame: Range<usize>, fold: &Fold, value: &dyn Fn(usize) -> Value) -> Value {
        for at in self.frame.end..frame.end {
            self.newer = self.newer.with(&Partial::of(value(at)), fold);
        }
        for oldest in self.frame.start..frame.start {
            if self.older.is_empty() {
                self.newer = Partial::default();
                for at in (oldest..frame.end).rev() {
                    self.older.push(
                        Partial::of(value(at)).with(self.older.last().unwrap_or(&self.newer), fold),
                    );
                }
            }
            self.older.pop();
        }
        self.frame = frame;
        let all = self
            .older
            .last()
            .map_or(self.newer.clone(), |older| older.with(&self.newer, fold));
        match (fold, all.value) {
            (Fold::Count, _) => all.count.into(),
            (Fold::Sum, Value::Float(_)) => all.sum.value().into(),
            (_, value) => value,
        }
    }
}
