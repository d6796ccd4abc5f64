//! Table scans. Zone maps prune row groups, and each condition reduces the rows for which further columns are decoded.

use super::{
    columns::resolve_columns,
    context::Context,
    key_set::KeySet,
    memory::Reservation,
    order::Order,
    sort,
    step::{Input, Part, Slices, Step},
};
use crate::{
    Array, Batch, Bitmap, Result, Table, Type, Value, Zone,
    expr::{Comparison, Expr, Id, Kind, Op, Var},
    plan::SortKey,
};
use std::{collections::BTreeSet, ops::Range, sync::Arc};

struct Scan {
    table: Arc<Table>,
    conditions: Vec<Expr>,
    /// Text columns, each with the sorted values outside which no row is needed.
    lookups: Vec<(usize, Arc<[Value]>)>,
    /// The indexes of the output columns in the table.
    outputs: Vec<usize>,
    /// The row groups that remain.
    row_groups: Range<usize>,
    ready: Slices,
    /// The order and the number of the rows that are needed, until they have been found.
    first: Option<(Vec<SortKey>, usize)>,
    /// The positions of those rows, in ascending order.
    chosen: Option<Arc<[i64]>>,
}

/// The index of the pseudo-column that holds a row's position: its row group in the upper 32 bits, and its offset.
const POSITION: usize = usize::MAX;
/// The maximum number of rows that are found before their other columns are read.
const MAX_CHOSEN: usize = 10_000;
/// A quarter of the row groups may be read to bound the first rows, or this many if that is more.
const MIN_SAMPLED_ROW_GROUPS: usize = 4;

pub(super) fn build(
    table: Arc<Table>,
    columns: &[Var],
    conditions: Vec<Expr>,
    needed: &BTreeSet<Id>,
) -> Input {
    let mut conditions: Vec<Expr> = conditions
        .into_iter()
        .map(|condition| resolve_columns(condition, columns))
        .collect();
    // Test numbers first, since they are cheaper to read than strings. Fallible conditions go last, after those that
    // may guard them.
    let reads_text = |condition: &Expr| condition.any(&mut |part| part.ty.is_string());
    conditions.sort_by_key(|condition| match condition.may_fail() {
        true => 3,
        false if reads_text(condition) => 2,
        false => u8::from(condition.bound().is_none()),
    });
    let (outputs, columns) = columns
        .iter()
        .copied()
        .enumerate()
        .filter(|(_, column)| needed.contains(&column.id))
        .unzip();
    Input {
        step: Box::new(Scan {
            row_groups: 0..table.rows.row_groups(),
            table,
            lookups: conditions.iter().filter_map(lookup).collect(),
            conditions,
            outputs,
            ready: Slices::default(),
            first: None,
            chosen: None,
        }),
        columns,
    }
}

/// Returns the column and the values, if a condition holds only for certain strings.
fn lookup(condition: &Expr) -> Option<(usize, Arc<[Value]>)> {
    match (condition.bound(), &condition.kind) {
        (Some((column, Comparison::Equal, value @ Value::Text(_))), _) => {
            Some((column, [value.clone()].into()))
        }
        (_, Kind::Call(Op::In(values), of)) if of[0].ty.is_string() => {
            Some((of[0].column()?, values.clone()))
        }
        _ => None,
    }
}

/// Returns whether any row within these zones may satisfy the condition.
fn may_hold(condition: &Expr, zone: &dyn Fn(usize) -> Option<Zone>) -> bool {
    let within = |column: Option<usize>, test: &dyn Fn(Zone) -> bool| {
        column
            .and_then(zone)
            .is_none_or(|zone| !zone.min.is_null() && test(zone))
    };
    if let Some((column, comparison, value)) = condition.bound() {
        // An unknown upper bound is null, which sorts above all values.
        return !value.is_null()
            && within(Some(column), &|Zone { min, max, .. }| match comparison {
                Comparison::Equal => min <= *value && *value <= max,
                Comparison::NotEqual => min != *value || max != *value,
                Comparison::Less => min < *value,
                Comparison::LessOrEqual => min <= *value,
                Comparison::Greater => max > *value,
                Comparison::GreaterOrEqual => max >= *value,
            });
    }
    match &condition.kind {
        Kind::Literal(value) => *value == Value::Bool(true),
        Kind::Call(Op::And, parts) => parts.iter().all(|part| may_hold(part, zone)),
        Kind::Call(Op::Or, parts) => parts.iter().any(|part| may_hold(part, zone)),
        Kind::Call(Op::IsNull, of) => of[0]
            .column()
            .and_then(zone)
            .is_none_or(|zone| zone.has_nulls),
        Kind::Call(Op::In(values), of) => within(of[0].column(), &|zone| {
            values
                .get(values.partition_point(|value| *value < zone.min))
                .is_some_and(|value| *value <= zone.max)
        }),
        Kind::Call(Op::Among(keys), of) => within(of[0].column(), &|zone| keys.overlaps(&zone)),
        _ => true,
    }
}

/// Narrows a mask. `stays` has one bit for each set bit of `mask`, which indicates whether that row is kept.
fn narrow_mask(mask: &Bitmap, stays: &Bitmap) -> Bitmap {
    let words = |bitmap: &Bitmap| {
        let chunks = bitmap.chunks::<u64>();
        let rest = chunks.remainder() & !(u64::MAX << (bitmap.len() % 64));
        chunks.chain([rest, 0]).collect::<Vec<u64>>()
    };
    let stays = words(stays);
    let mut used = 0;
    let thin = |mut rows: u64| {
        let pair = u128::from(stays[used / 64]) | u128::from(stays[used / 64 + 1]) << 64;
        let mut next = (pair >> (used % 64)) as u64;
        let mut retained = 0;
        used += rows.count_ones() as usize;
        while next != 0 && rows != 0 {
            retained |= rows.isolate_lowest_one() & (next & 1).wrapping_neg();
            rows &= rows.wrapping_sub(1);
            next >>= 1;
        }
        retained.to_le_bytes()
    };
    let retained: Vec<[u8; 8]> = words(mask).into_iter().map(thin).collect();
    Bitmap::from_u8_vec(retained.into_flattened(), mask.len())
}

/// A row group that is being read.
struct RowGroupReader<'a> {
    table: &'a Table,
    number: usize,
    /// The remaining rows, or `None` for all rows.
    mask: Option<Bitmap>,
    /// The values of the remaining rows, with one slot per table column.
    batch: Batch,
    is_read: Vec<bool>,
    /// The rows of the batch that have satisfied all conditions since it was last filtered.
    passed: Option<Bitmap>,
}

impl RowGroupReader<'_> {
    fn narrow(&mut self, still_needed: &dyn Fn(usize) -> bool) {
        let Some(passed) = self.passed.take().filter(|passed| passed.unset_bits() > 0) else {
            return;
        };
        for (index, column) in self.batch.columns.iter_mut().enumerate() {
            if self.is_read[index] && still_needed(index) {
                *column = column.filter(&passed);
            }
        }
        self.batch.rows = passed.set_bits();
        self.mask = Some(match &self.mask {
            None => passed,
            Some(mask) => narrow_mask(mask, &passed),
        });
    }

    fn read(
        &mut self,
        columns: impl IntoIterator<Item = usize>,
        context: &mut Context<'_>,
    ) -> Result<()> {
        for index in columns {
            if !std::mem::replace(&mut self.is_read[index], true) {
                self.batch.columns[index] =
                    self.table
                        .rows
                        .read(context.files, self.number, index, self.mask.as_ref())?;
            }
        }
        Ok(())
    }
}

impl Scan {
    fn read(&self, number: usize, context: &mut Context<'_>) -> Result<Batch> {
        let rows = &self.table.rows;
        for (column, values) in &self.lookups {
            if !rows.may_contain(context.files, number, *column, values)? {
                return Ok(Batch::default());
            }
        }

        let width = self.table.fields.len();
        let mask = match &self.chosen {
            None => rows.visible(context.files, number)?,
            Some(chosen) => {
                let mut is_chosen = vec![false; rows.rows(number)];
                chosen_in(chosen, number)
                    .iter()
                    .for_each(|position| is_chosen[*position as u32 as usize] = true);
                Some(crate::bits(&is_chosen, |is_chosen| *is_chosen))
            }
        };
        let batch = Batch {
            rows: mask.as_ref().map_or(rows.rows(number), Bitmap::set_bits),
            columns: vec![Array::ints(Vec::new()); width],
        };
        let mut reader = RowGroupReader {
            table: &self.table,
            number,
            mask,
            batch,
            is_read: vec![false; width],
            passed: None,
        };
        let used: Vec<BTreeSet<usize>> = self.conditions.iter().map(Expr::columns).collect();
        for (at, condition) in self.conditions.iter().enumerate() {
            if condition.may_fail() || used[at].iter().any(|index| !reader.is_read[*index]) {
                reader.narrow(&|index| {
                    self.outputs.contains(&index)
                        || used[at..].iter().any(|used| used.contains(&index))
                });
            }
            if reader.batch.rows == 0 {
                return Ok(Batch::default());
            }
            reader.read(used[at].iter().copied(), context)?;
            let true_mask = condition.true_mask(&reader.batch)?;
            reader.passed = Some(
                reader
                    .passed
                    .as_ref()
                    .map_or(true_mask.clone(), |passed| passed & &true_mask),
            );
        }
        reader.narrow(&|index| self.outputs.contains(&index));
        if reader.batch.rows == 0 {
            return Ok(Batch::default());
        }
        reader.read(
            self.outputs
                .iter()
                .copied()
                .filter(|index| *index != POSITION),
            context,
        )?;
        let column = |index: &usize| match *index {
            POSITION => {
                let all = Array::ints(
                    (0..rows.rows(number))
                        .map(|row| (number << 32 | row) as i64)
                        .collect(),
                );
                reader
                    .mask
                    .as_ref()
                    .map_or(all.clone(), |mask| all.filter(mask))
            }
            index => reader.batch.columns[index].clone(),
        };
        Ok(Batch {
            rows: reader.batch.rows,
            columns: self.outputs.iter().map(column).collect(),
        })
    }

    /// Returns whether the zones of a row group allow all conditions to hold.
    fn may_match(&self, number: usize) -> bool {
        let zone = |column| self.table.rows.zone(number, column);
        self.conditions
            .iter()
            .all(|condition| may_hold(condition, &zone))
    }

    /// Returns the next row group that may have rows.
    fn next_row_group(&mut self, context: &mut Context<'_>) -> Option<usize> {
        loop {
            let number = self.row_groups.next()?;
            let may_match = self.may_match(number);
            context.scanned.skipped += u64::from(!may_match);
            let has_chosen = |chosen: &Arc<[i64]>| !chosen_in(chosen, number).is_empty();
            if may_match && self.chosen.as_ref().is_none_or(has_chosen) {
                return Some(number);
            }
        }
    }

    fn with_row_groups(&self, row_groups: Range<usize>) -> Scan {
        Scan {
            table: self.table.clone(),
            conditions: self.conditions.clone(),
            lookups: self.lookups.clone(),
            outputs: self.outputs.clone(),
            row_groups,
            ready: Slices::default(),
            first: None,
            chosen: self.chosen.clone(),
        }
    }

    /// Adds a condition that excludes most rows after the first `rows` in the order of `key`, so that zone maps can skip
    /// them. The bound comes from the row groups whose zones reach furthest ahead.
    fn bound_first(&mut self, key: &SortKey, rows: usize, context: &mut Context<'_>) -> Result<()> {
        let Some(output) = key.expr.column().filter(|_| key.is_comparable()) else {
            return Ok(());
        };
        if rows == 0
            || self.row_groups.len() <= MIN_SAMPLED_ROW_GROUPS
            || self.conditions.iter().any(Expr::is_random)
        {
            return Ok(());
        }
        let column = self.outputs[output];
        let mut candidates: Vec<(Value, usize)> = self
            .row_groups
            .clone()
            .filter(|number| self.may_match(*number))
            .filter_map(|number| {
                let zone = self.table.rows.zone(number, column)?;
                let bound = if key.descending {
                    zone.max
                } else {
                    zone.min.clone()
                };
                (!zone.min.is_null()).then_some((bound, number))
            })
            .collect();
        candidates.sort_unstable();
        if key.descending {
            candidates.reverse();
        }

        let sampler = Scan {
            outputs: vec![column],
            ..self.with_row_groups(0..0)
        };
        let limit = (self.row_groups.len() / 4).max(MIN_SAMPLED_ROW_GROUPS);
        let mut best = Array::of(key.expr.ty, []);
        let mut last = Value::Null;
        for (bound, number) in candidates.into_iter().take(limit) {
            let may_improve = if key.descending {
                bound > last
            } else {
                bound < last
            };
            if !last.is_null() && !may_improve {
                break;
            }
            let Some(values) = sampler.read(number, context)?.columns.pop() else {
                continue;
            };
            // Rows with nulls are kept if they come first, so they need no bound.
            let values = values
                .validity()
                .map_or(values.clone(), |valid| values.filter(valid));
            let values = Array::concat([&best, &values.untagged()]);
            let order = Order(vec![Order::key(values.clone(), key)?]);
            best = values.take(&order.first(values.len(), rows)).compact();
            if best.len() == rows {
                last = best.get(rows - 1);
            }
        }
        self.exclude_after(key, column, last);
        Ok(())
    }

    /// Drops the rows whose value in `column` comes after `last` in the order of `key`.
    fn exclude_after(&mut self, key: &SortKey, column: usize, last: Value) {
        if last.is_null() {
            return;
        }
        let mut key = key.clone();
        key.expr.kind = Kind::Column(column);
        let mut condition = key.up_to(last);
        if key.nulls_first {
            let is_null = Expr::test(Op::IsNull, vec![key.expr]);
            condition = Expr::joined(Op::Or, vec![condition, is_null]);
        }
        self.conditions.insert(0, condition);
    }

    /// Finds the first rows by reading only their sort keys (late materialization).
    fn choose(&mut self, context: &mut Context<'_>) -> Result<()> {
        let Some((order, rows)) = self.first.take() else {
            return Ok(());
        };
        self.bound_first(&order[0], rows, context)?;
        let keys: BTreeSet<usize> = order.iter().flat_map(|key| key.expr.columns()).collect();
        if self.outputs.len() <= keys.len() + 1 {
            return Ok(());
        }

        let var = |id, ty| Var {
            id,
            ty,
            nullable: true,
            subtype: crate::Subtype::None,
        };
        let columns = keys
            .iter()
            .map(|at| var(*at, self.table.fields[self.outputs[*at]].ty));
        let outputs = keys
            .iter()
            .map(|at| self.outputs[*at])
            .chain([POSITION])
            .collect();
        let scan = Scan {
            outputs,
            ..self.with_row_groups(self.row_groups.clone())
        };
        let input = Input {
            columns: columns.chain([var(POSITION, Type::Int64)]).collect(),
            step: Box::new(scan),
        };

        let first = sort::build(input, order, Some(rows)).collect(
            context,
            &mut Reservation::new("sorting"),
            0,
        )?;
        let mut positions: Vec<i64> = first.columns[keys.len()]
            .values()
            .map(|position| position.int() as i64)
            .collect();
        positions.sort_unstable();
        self.chosen = Some(positions.into());
        self.conditions = Vec::new();
        Ok(())
    }
}

fn chosen_in(chosen: &[i64], row_group: usize) -> &[i64] {
    let start_of =
        |row_group: usize| chosen.partition_point(|position| *position < (row_group as i64) << 32);
    &chosen[start_of(row_group)..start_of(row_group + 1)]
}

impl Step for Scan {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if let Some(batch) = self.ready.next() {
            return Ok(Some(batch));
        }
        self.ready = Slices::default();
        self.choose(context)?;
        let Some(number) = self.next_row_group(context) else {
            return Ok(None);
        };
        context.scanned.row_groups += 1;
        context.scanned.rows += self.table.rows.rows(number) as u64;
        self.ready = Slices::of(self.read(number, context)?);
        Ok(Some(self.ready.next().unwrap_or_default()))
    }

    fn keep_first(&mut self, order: Vec<SortKey>, rows: usize) {
        let saves_work =
            !order.is_empty() && self.row_groups.len() > 1 && !self.outputs.contains(&POSITION);
        self.first = (saves_work && rows <= MAX_CHOSEN).then_some((order, rows));
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        self.choose(context)?;
        Ok(self.table.rows.row_groups() > 1 && !self.conditions.iter().any(Expr::is_random))
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        let number = self.next_row_group(context)?;
        Some(Box::new(self.with_row_groups(number..number + 1)))
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        let id = self.outputs[column];
        if let KeySet::Listed(values) = keys {
            self.lookups.push((id, values.clone()));
        }
        let Some(test) = keys.test() else {
            return;
        };
        let condition = Expr::test(
            test,
            vec![
                Var {
                    id,
                    ty: self.table.fields[id].ty,
                    nullable: true,
                    subtype: crate::Subtype::None,
                }
                .into(),
            ],
        );
        self.conditions.insert(
            if keys.is_sparse() {
                0
            } else {
                self.conditions.len()
            },
            condition,
        );
    }
}
