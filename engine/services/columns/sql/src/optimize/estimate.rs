//! Estimates the output cardinality of plan nodes from table sizes and zone maps.

use crate::{
    Table, Value,
    expr::{Comparison, Expr, Id, Kind, Op},
    plan::{JoinKind, Plan},
};

/// The number of row groups that are sampled.
const SAMPLE: usize = 32;
/// The default selectivity of a condition.
pub(super) const USUAL: f64 = 0.25;

/// The assumed number of rows in a series, or of iterations in a recursive query.
const GENERATED: f64 = 100.0;

fn sample(table: &Table) -> impl Iterator<Item = usize> {
    let row_groups = table.rows.row_groups();
    let count = row_groups.min(SAMPLE);
    (0..count).map(move |at| at * (row_groups - 1) / (count - 1).max(1))
}

fn table_rows(table: &Table) -> f64 {
    let sampled = sample(table)
        .map(|row_group| table.rows.rows(row_group))
        .sum::<usize>();
    let row_groups = table.rows.row_groups();
    sampled as f64 * row_groups as f64 / row_groups.clamp(1, SAMPLE) as f64
}

/// Returns the minimum and maximum of an integer column in the sample.
fn span(table: &Table, column: usize) -> Option<(f64, f64)> {
    let zones = sample(table).filter_map(|row_group| table.rows.zone(row_group, column));
    let spans = zones.filter_map(|zone| match (zone.min, zone.max) {
        (Value::Int(min), Value::Int(max)) => Some((min as f64, max as f64)),
        _ => None,
    });
    spans.reduce(|left, other| (left.0.min(other.0), left.1.max(other.1)))
}

pub(crate) fn rows(plan: &Plan) -> f64 {
    let rows = match plan {
        Plan::Scan(table, columns, conditions) => {
            let span = |id| span(table, columns.iter().position(|column| column.id == id)?);
            table_rows(table) * share_of_all(conditions, &span)
        }
        Plan::Filter(input, conditions) => rows(input) * share_of_all(conditions, &|_| None),
        Plan::Project(input, _)
        | Plan::Window(input, ..)
        | Plan::Sort(input, ..)
        | Plan::Apply(input, ..) => rows(input),
        Plan::Limit(input, _, limit) => rows(input).min(*limit as f64),
        Plan::Union(inputs, _) => inputs.iter().map(rows).sum(),
        Plan::Shared(shared, _) => shared.optimized().1,
        Plan::Recursive(query) => rows(&query.start) * GENERATED,
        Plan::Lateral(join) => rows(&join.left),
        Plan::Series(..) => GENERATED,
        Plan::Unnest(unnest) => rows(&unnest.input) / USUAL,
        Plan::Aggregate(input, keys, _) => {
            let rows = rows(input);
            let distinct = |key: &Expr| {
                key.column()
                    .and_then(|id| origin(input, id))
                    .map_or(rows * USUAL, |origin| origin.distinct)
            };
            keys.iter()
                .map(|(_, key)| distinct(key))
                .product::<f64>()
                .min(rows * USUAL)
        }
        Plan::Join(join) => {
            let left = rows(&join.left);
            let right = rows(&join.right);
            match join.kind {
                JoinKind::Inner => joined(left, right, &join.on, &|id| {
                    origin(&join.left, id).or_else(|| origin(&join.right, id))
                }),
                JoinKind::Left | JoinKind::Right | JoinKind::Full => left.max(right),
                JoinKind::Semi | JoinKind::Anti => left * USUAL,
                JoinKind::RightSemi | JoinKind::RightAnti => right * USUAL,
                JoinKind::Single | JoinKind::Mark(_) => left,
            }
        }
    };
    rows.max(1.0)
}

type Span<'a> = &'a dyn Fn(Id) -> Option<(f64, f64)>;

fn share_of_all(conditions: &[Expr], span: Span<'_>) -> f64 {
    // Two bounds on the same column are not independent: the fractions that they exclude add up.
    let mut ranges = std::collections::BTreeMap::new();
    let mut others = 1.0;
    for condition in conditions {
        match condition.bound() {
            Some((id, comparison, _)) if comparison != Comparison::Equal && span(id).is_some() => {
                *ranges.entry(id).or_insert(1.0) -= 1.0 - share(condition, span)
            }
            _ => others *= share(condition, span),
        }
    }
    others
        * ranges
            .values()
            .map(|share: &f64| share.max(0.001))
            .product::<f64>()
}

fn share(condition: &Expr, span: Span<'_>) -> f64 {
    if let Some((id, comparison, value)) = condition.bound() {
        let (equal, below) = match span(id) {
            Some((min, max)) => (
                1.0 / (max - min + 1.0),
                ((value.int() as f64 - min) / (max - min + 1.0)).clamp(0.0, 1.0),
            ),
            None => (USUAL / 2.0, 0.5),
        };
        return match comparison {
            Comparison::Equal => equal,
            Comparison::NotEqual => 1.0 - equal,
            Comparison::Less | Comparison::LessOrEqual => below,
            Comparison::Greater | Comparison::GreaterOrEqual => 1.0 - below,
        };
    }
    match &condition.kind {
        Kind::Call(Op::And, parts) => share_of_all(parts, span),
        Kind::Call(Op::Or, parts) => parts
            .iter()
            .map(|part| share(part, span))
            .sum::<f64>()
            .min(1.0),
        Kind::Call(Op::Not, parts) => 1.0 - share(&parts[0], span),
        _ => USUAL,
    }
}

/// The statistics of a column in its source table.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    rows: f64,
    distinct: f64,
}

pub(super) fn origin(plan: &Plan, id: Id) -> Option<Origin> {
    match plan {
        Plan::Scan(table, columns, _) => {
            let column = columns.iter().position(|column| column.id == id)?;
            let rows = table_rows(table).max(1.0);
            Some(Origin {
                rows,
                distinct: span(table, column).map_or(rows, |(min, max)| rows.min(max - min + 1.0)),
            })
        }
        Plan::Project(input, columns) | Plan::Aggregate(input, columns, _) => origin(
            input,
            columns.iter().find(|(var, _)| var.id == id)?.1.column()?,
        ),
        Plan::Filter(input, _)
        | Plan::Window(input, ..)
        | Plan::Sort(input, ..)
        | Plan::Limit(input, ..)
        | Plan::Apply(input, ..) => origin(input, id),
        Plan::Join(join) => origin(&join.left, id).or_else(|| origin(&join.right, id)),
        Plan::Lateral(join) => origin(&join.left, id),
        Plan::Unnest(unnest) => origin(&unnest.input, id),
        Plan::Shared(shared, columns) => {
            let at = columns.iter().position(|column| column.id == id)?;
            origin(&shared.plan, shared.columns[at].id)
        }
        Plan::Union(..) | Plan::Recursive(_) | Plan::Series(..) => None,
    }
}

/// Estimates the cardinality of an inner join. The keys are assumed to be unique in the table with fewer distinct
/// values.
pub(super) fn joined<'a>(
    left: f64,
    right: f64,
    on: impl IntoIterator<Item = &'a Expr>,
    origin: &dyn Fn(Id) -> Option<Origin>,
) -> f64 {
    let mut keys = 1.0;
    let mut max_keys = 1.0f64;
    let mut others = 1.0;
    for condition in on {
        let Some(sides) = condition.arguments_of(&Op::Compare(Comparison::Equal)) else {
            others *= USUAL;
            continue;
        };
        let unknown = Origin {
            rows: left.min(right),
            distinct: left.min(right),
        };
        let [this, other] =
            [&sides[0], &sides[1]].map(|side| side.column().and_then(origin).unwrap_or(unknown));
        keys *= this.distinct.min(other.distinct);
        max_keys = max_keys.max(this.rows.min(other.rows));
    }
    (left * right * others / f64::min(keys, max_keys).max(1.0)).max(1.0)
}
