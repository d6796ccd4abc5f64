//! Computes a window function for each sorted row in turn.

use super::{
    pages::{ARGUMENTS, PARTITION_START, PEERS_START, PURPOSE, Pages},
    sliding::{Partial, Sliding},
};
use crate::{
    Array, Builder, ErrorKind, Result, Type, Value,
    eval::MAX_TEXT_BYTES,
    plan::{Edge, Fold, Window, WindowFunction},
    run::{
        context::{BATCH_ROWS, Context},
        memory::Reservation,
    },
    scale::untagged,
    statement::Exclusion,
};
use std::ops::Range;

/// A pass over all rows. Positions count from the first row of the first partition.
pub(super) struct Walk {
    window: Window,
    ty: Type,
    cursor: Cursor,
}

/// The position of a walk, and what it remembers of the current partition.
struct Cursor {
    pages: Pages,
    row: usize,
    partition: Range<usize>,
    /// The rows with the same sort keys as the current one.
    peers: Range<usize>,
    /// The number of distinct sort keys so far.
    rank: i64,
    /// For a `GROUPS` frame: the first row of each group of peers, and the end of the last.
    group_starts: Vec<usize>,
    /// For a `RANGE` frame with offsets: its edges. As in PostgreSQL, they only move forward.
    reached: [usize; 2],
    /// The folds of the rows before and after those that are excluded.
    sliding: [Sliding; 2],
    memory: Reservation,
}

impl Walk {
    pub fn new(window: Window, ty: Type, pages: Pages) -> Walk {
        let cursor = Cursor {
            pages,
            row: 0,
            partition: 0..0,
            peers: 0..0,
            rank: 0,
            group_starts: Vec::new(),
            reached: [0; 2],
            sliding: Default::default(),
            memory: Reservation::new(PURPOSE),
        };
        Walk { window, ty, cursor }
    }

    /// Returns the results of the next `count` rows.
    pub fn results(&mut self, count: usize, context: &mut Context<'_>) -> Result<Array> {
        let Walk { window, ty, cursor } = self;
        let mut results = Builder::new(*ty);
        let mut joined_bytes = 0;
        for _ in 0..count {
            cursor.enter_row(window, context)?;
            let result = cursor.result(window, context)?;
            if matches!(result, Value::Int(number) if !ty.holds(untagged(number))) {
                return Err(ty.out_of_range("a sum"));
            }
            if let WindowFunction::Fold(Fold::Joined(_)) = window.function {
                context.check()?;
                joined_bytes += result.bytes().len();
                if joined_bytes > MAX_TEXT_BYTES {
                    return Err(ErrorKind::Memory.because(format!(
                        "a window function returns more than {MAX_TEXT_BYTES} bytes; use a smaller frame"
                    )));
                }
            }
            results.push(&result);
            cursor.row += 1;
        }
        Ok(results.finish())
    }
}

impl Cursor {
    /// Finds the partition and the peers of the current row, if it starts them.
    fn enter_row(&mut self, window: &Window, context: &mut Context<'_>) -> Result<()> {
        let row = self.row;
        if row.is_multiple_of(BATCH_ROWS) {
            context.check()?;
        }
        if row == self.partition.end {
            self.enter_partition(window, context)?;
        }
        if row == self.peers.end {
            self.peers = row..self.pages.next_start(PEERS_START, row, context)?;
            self.rank += 1;
        }
        Ok(())
    }

    fn enter_partition(&mut self, window: &Window, context: &mut Context<'_>) -> Result<()> {
        let start = self.row;
        self.partition = start..self.pages.next_start(PARTITION_START, start, context)?;
        self.rank = 0;
        self.reached = [start; 2];
        self.sliding.iter_mut().for_each(|fold| fold.reset(start));

        if window
            .frame
            .iter()
            .any(|edge| matches!(edge, Edge::Groups(_)))
        {
            let mut next = start;
            self.group_starts = vec![start];
            while next < self.partition.end {
                next = self.pages.next_start(PEERS_START, next, context)?;
                self.group_starts.push(next);
                self.memory
                    .resize(context.budget, size_of_val(&self.group_starts[..]))?;
            }
        }
        Ok(())
    }

    fn argument(&mut self, number: usize, row: usize, context: &mut Context<'_>) -> Result<Value> {
        let (array, index) = self.pages.get(ARGUMENTS + number, row, context)?;
        Ok(array.get(index))
    }

    /// Returns the inclusive start (`side` 0) or the exclusive end (`side` 1) of the frame.
    fn edge(&mut self, window: &Window, side: usize, context: &mut Context<'_>) -> Result<usize> {
        let Range { start, end } = self.partition;
        let key = ARGUMENTS + window.arguments.len();
        let peers = [self.peers.start, self.peers.end][side];
        Ok(match window.frame[side] {
            Edge::Peers => peers,
            Edge::Rows(distance) => {
                let row = ((self.row + side) as i64).saturating_add(distance);
                row.clamp(start as i64, end as i64) as usize
            }
            Edge::Groups(offset) => {
                let group = (self.rank - 1 + side as i64).saturating_add(offset);
                self.group_starts[group.clamp(0, self.group_starts.len() as i64 - 1) as usize]
            }
            Edge::Reach(argument) => {
                let (keys, index) = self.pages.get(key, self.row, context)?;
                if keys.is_null(index) {
                    return Ok(peers);
                }
                let reach = self.argument(argument, self.row, context)?;
                let order = &window.order[0];
                while self.reached[side] < end {
                    let (keys, index) = self.pages.get(key, self.reached[side], context)?;
                    let is_before_edge = if keys.is_null(index) {
                        order.nulls_first
                    } else {
                        let ordering = keys.compare_with(index, &reach);
                        let ordering = if order.descending {
                            ordering.reverse()
                        } else {
                            ordering
                        };
                        ordering.is_lt() || side == 1 && ordering.is_eq()
                    };
                    if !is_before_edge {
                        break;
                    }
                    self.reached[side] += 1;
                }
                self.reached[side]
            }
        })
    }

    /// Returns the rows of the frame: those before the excluded ones, the current row among these, and those after them.
    fn frame(&mut self, window: &Window, context: &mut Context<'_>) -> Result<[Range<usize>; 3]> {
        let row = self.row;
        let start = self.edge(window, 0, context)?;
        let end = self.edge(window, 1, context)?.max(start);
        let excluded = match window.exclusion {
            None => return Ok([start..end, 0..0, 0..0]),
            Some(Exclusion::CurrentRow) => row..row + 1,
            Some(Exclusion::Group | Exclusion::Ties) => self.peers.clone(),
        };
        let keeps_current =
            window.exclusion == Some(Exclusion::Ties) && (start..end).contains(&row);
        Ok([
            start..excluded.start.clamp(start, end),
            row..row + usize::from(keeps_current),
            excluded.end.clamp(start, end)..end,
        ])
    }

    fn result(&mut self, window: &Window, context: &mut Context<'_>) -> Result<Value> {
        let count = self.partition.len();
        let position = self.row - self.partition.start;
        let rows_before = self.peers.start - self.partition.start;
        Ok(match &window.function {
            WindowFunction::RowNumber => (position as i64 + 1).into(),
            WindowFunction::Rank => (rows_before as i64 + 1).into(),
            WindowFunction::DenseRank => self.rank.into(),
            WindowFunction::PercentRank => (rows_before as f64 / (count - 1).max(1) as f64).into(),
            WindowFunction::CumeDist => {
                ((rows_before + self.peers.len()) as f64 / count as f64).into()
            }
            WindowFunction::Ntile(buckets) => {
                let small = count / buckets;
                let larger = count % buckets;
                let bucket = if position < larger * (small + 1) {
                    position / (small + 1)
                } else {
                    (position - larger) / small
                };
                (bucket as i64 + 1).into()
            }
            WindowFunction::Shifted(distance) => {
                let other = usize::try_from(distance.saturating_add(self.row as i64));
                match other.ok().filter(|other| self.partition.contains(other)) {
                    Some(other) => self.argument(0, other, context)?,
                    None => self.argument(1, self.row, context)?,
                }
            }
            WindowFunction::Nth(index) => {
                let mut rows = self.frame(window, context)?.into_iter().flatten();
                let row = if *index < 0 {
                    rows.nth_back(!*index as usize)
                } else {
                    rows.nth(*index as usize)
                };
                row.map_or(Ok(Value::Null), |row| self.argument(0, row, context))?
            }
            WindowFunction::Fold(Fold::Joined(separator)) => {
                let mut joined: Option<Vec<u8>> = None;
                for row in self.frame(window, context)?.into_iter().flatten() {
                    match (self.argument(0, row, context)?, &mut joined) {
                        (Value::Null, _) => {}
                        (value, None) => joined = Some(value.bytes().to_vec()),
                        // The caller rejects a result that is too long.
                        (_, Some(text)) if text.len() > MAX_TEXT_BYTES => break,
                        (value, Some(text)) => text.extend(separator.iter().chain(value.bytes())),
                    }
                }
                joined.map(Value::Text).into()
            }
            WindowFunction::Fold(fold) => self.fold(window, fold, context)?,
        })
    }

    fn fold(&mut self, window: &Window, fold: &Fold, context: &mut Context<'_>) -> Result<Value> {
        let [before, current, after] = self.frame(window, context)?;
        let ty = window.arguments[0].sql_type();
        let budget = context.budget;
        let mut partial = |row| {
            let (array, index) = self.pages.get(ARGUMENTS, row, context)?;
            Ok(Partial::of(array.get(index), ty, fold))
        };

        let mut all = self.sliding[0].over(before, fold, budget, &mut partial)?;
        if window.exclusion.is_some() {
            for row in current {
                all = all.with(&partial(row)?, fold);
            }
            let rest = self.sliding[1].over(after, fold, budget, &mut partial)?;
            all = all.with(&rest, fold);
        }
        Ok(all.finish(fold, ty))
    }
}
