//! The nodes of a query plan.

use crate::{
    SessionZone, Table,
    expr::{Expr, Id, Var},
    statement::Exclusion,
    working_table::WorkingTable,
};
use std::{
    any::Any,
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};

const UNIT: &str = "one row";

#[derive(Clone, Debug)]
pub(crate) enum Plan {
    /// Scans the rows for which all conditions hold. It has one output column per table column.
    Scan(Arc<Table>, Vec<Var>, Vec<Expr>),
    Filter(Box<Plan>, Vec<Expr>),
    Project(Box<Plan>, Vec<(Var, Expr)>),
    Join(Box<Join>),
    /// Groups by keys and computes aggregates. Without keys, it outputs exactly one row.
    Aggregate(Box<Plan>, Vec<(Var, Expr)>, Vec<(Var, Aggregate)>),
    /// Adds a column with the result of a window function.
    Window(Box<Plan>, Var, Box<Window>),
    /// Sorts the rows. If a limit is given, only that many rows are needed.
    Sort(Box<Plan>, Vec<SortKey>, Option<usize>),
    /// Applies an offset and a limit, in that order.
    Limit(Box<Plan>, usize, usize),
    /// Concatenates the inputs, each of which has one column per output column.
    Union(Vec<Plan>, Vec<Var>),
    /// Adds a column with the value of a scalar subquery, which runs once per distinct set of outer values.
    Apply(Box<Plan>, Var, Box<Plan>),
    /// One use of a `WITH` query, with its own ids for the columns.
    Shared(Arc<Shared>, Vec<Var>),
    Recursive(Box<Recursive>),
    Lateral(Box<Lateral>),
    Unnest(Box<Unnest>),
    /// `generate_series`, with its first value, last value and step.
    Series(Var, Vec<Expr>, SessionZone),
}

/// Outputs the rows of `start`, then runs `step` on the latest rows until it produces none.
#[derive(Clone, Debug)]
pub(crate) struct Recursive {
    pub start: Plan,
    pub step: Plan,
    /// The table through which `step` reads the latest rows.
    pub working: Arc<WorkingTable>,
    pub is_distinct: bool,
    pub columns: Vec<Var>,
}

/// Repeats each row for the elements of its arrays. Shorter arrays are padded with nulls.
#[derive(Clone, Debug)]
pub(crate) struct Unnest {
    pub input: Plan,
    /// The column for the elements of each array.
    pub arrays: Vec<(Var, Expr)>,
    /// The column that numbers the elements.
    pub number: Option<Var>,
    /// Whether a row without elements is kept.
    pub is_outer: bool,
}

impl Unnest {
    pub fn added(&self) -> Vec<Var> {
        self.arrays
            .iter()
            .map(|(var, _)| *var)
            .chain(self.number)
            .collect()
    }
}

/// A join that runs its right side for each left row.
#[derive(Clone, Debug)]
pub(crate) struct Lateral {
    pub left: Plan,
    pub right: Plan,
    /// Whether a left row without right rows is padded with nulls.
    pub is_outer: bool,
}

/// A join. The right (build) side is held in memory, and the left (probe) side is streamed.
#[derive(Clone, Debug)]
pub(crate) struct Join {
    pub kind: JoinKind,
    pub left: Plan,
    pub right: Plan,
    pub on: Vec<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// Like `Left`, but a second match is an error.
    Single,
    /// The left rows that have a match.
    Semi,
    /// The left rows that have no match.
    Anti,
    RightSemi,
    RightAnti,
    /// All left rows, with a column that indicates whether each has a match.
    Mark(Var),
}

impl JoinKind {
    /// Returns the kind that gives the same rows if the sides are swapped.
    pub fn swapped(self) -> Option<JoinKind> {
        Some(match self {
            JoinKind::Inner | JoinKind::Full => self,
            JoinKind::Left => JoinKind::Right,
            JoinKind::Right => JoinKind::Left,
            JoinKind::Semi => JoinKind::RightSemi,
            JoinKind::RightSemi => JoinKind::Semi,
            JoinKind::Anti => JoinKind::RightAnti,
            JoinKind::RightAnti => JoinKind::Anti,
            JoinKind::Single | JoinKind::Mark(_) => return None,
        })
    }

    pub fn shows_left(self) -> bool {
        !matches!(self, JoinKind::RightSemi | JoinKind::RightAnti)
    }

    pub fn shows_right(self) -> bool {
        !matches!(self, JoinKind::Semi | JoinKind::Anti | JoinKind::Mark(_))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

impl SortKey {
    pub fn ascending(expr: Expr) -> SortKey {
        SortKey {
            expr,
            descending: false,
            nulls_first: false,
        }
    }
}

/// An aggregate call. It ignores rows in which its argument is null.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Aggregate {
    pub fold: Fold,
    pub argument: Expr,
    pub distinct: bool,
    /// The input order of an ordered fold.
    pub order: Vec<SortKey>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fold {
    Count,
    Sum,
    Min,
    Max,
    /// The variance. The divisor is the number of rows minus this value.
    Variance(u8),
    /// The value of the last sort key in the first row. This fold and those below are ordered.
    First,
    /// Concatenates strings with this separator.
    Joined(Vec<u8>),
    /// The value below which this fraction of the rows lies, interpolated if necessary.
    Percentile(f64),
    DiscretePercentile(f64),
    /// The first of the most frequent values.
    Mode,
}

#[derive(Clone, Debug)]
pub(crate) struct Window {
    pub function: WindowFunction,
    pub arguments: Vec<Expr>,
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    pub frame: [Edge; 2],
    pub exclusion: Option<Exclusion>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile(usize),
    /// The first argument at this row offset, or the second argument if there is no such row.
    Shifted(i64),
    /// The row at this zero-based index in the frame. Negative indexes count from the end.
    Nth(i64),
    /// `Count`, `Sum`, `Min`, `Max`, `Variance` or `Joined`.
    Fold(Fold),
}

/// The start or end of a window frame.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Edge {
    /// An offset from the current row, clamped to the partition.
    Rows(i64),
    /// Extends over the current row's peers, which are the rows with equal sort keys.
    Peers,
    /// Extends until the sort key passes the value of the argument at this index.
    Reach(usize),
    /// Extends over the group of peers at this offset from that of the current row.
    Groups(i64),
}

impl Plan {
    /// Returns a plan that produces one row with no columns.
    pub fn unit() -> Plan {
        Plan::Scan(
            Arc::new(Table::of(UNIT, Vec::new(), &[Vec::new()])),
            Vec::new(),
            Vec::new(),
        )
    }

    pub fn is_unit(&self) -> bool {
        matches!(self, Plan::Scan(table, columns, _) if table.name == UNIT && columns.is_empty())
    }

    pub fn filter(self, conditions: Vec<Expr>) -> Plan {
        if conditions.is_empty() {
            self
        } else {
            Plan::Filter(Box::new(self), conditions)
        }
    }

    pub fn project(self, columns: Vec<(Var, Expr)>) -> Plan {
        Plan::Project(Box::new(self), columns)
    }

    pub fn join(self, kind: JoinKind, right: Plan, on: Vec<Expr>) -> Plan {
        Plan::Join(Box::new(Join {
            kind,
            left: self,
            right,
            on,
        }))
    }

    pub fn outputs(&self) -> Vec<Var> {
        match self {
            Plan::Scan(_, columns, _) | Plan::Union(_, columns) | Plan::Shared(_, columns) => {
                columns.clone()
            }
            Plan::Recursive(query) => query.columns.clone(),
            Plan::Lateral(join) => [join.left.outputs(), join.right.outputs()].concat(),
            Plan::Series(var, ..) => vec![*var],
            Plan::Unnest(unnest) => [unnest.input.outputs(), unnest.added()].concat(),
            Plan::Filter(input, _) | Plan::Sort(input, ..) | Plan::Limit(input, ..) => {
                input.outputs()
            }
            Plan::Project(_, columns) => columns.iter().map(|(var, _)| *var).collect(),
            Plan::Aggregate(_, keys, calls) => keys
                .iter()
                .map(|(var, _)| *var)
                .chain(calls.iter().map(|(var, _)| *var))
                .collect(),
            Plan::Window(input, var, _) | Plan::Apply(input, var, _) => {
                [input.outputs(), vec![*var]].concat()
            }
            Plan::Join(join) => {
                let mut outputs = if join.kind.shows_left() {
                    join.left.outputs()
                } else {
                    Vec::new()
                };
                match join.kind {
                    JoinKind::Mark(mark) => outputs.push(mark),
                    kind if kind.shows_right() => outputs.extend(join.right.outputs()),
                    _ => {}
                }
                outputs
            }
        }
    }

    pub fn ids(&self) -> BTreeSet<Id> {
        self.outputs().iter().map(|var| var.id).collect()
    }

    /// Returns the inputs and the expressions of this node.
    pub fn parts(&mut self) -> (Vec<&mut Plan>, Vec<&mut Expr>) {
        fn keys(keys: &mut [SortKey]) -> impl Iterator<Item = &mut Expr> {
            keys.iter_mut().map(|key| &mut key.expr)
        }
        match self {
            Plan::Scan(_, _, conditions) => (vec![], conditions.iter_mut().collect()),
            Plan::Filter(input, conditions) => (vec![input], conditions.iter_mut().collect()),
            Plan::Project(input, columns) => (
                vec![input],
                columns.iter_mut().map(|(_, expr)| expr).collect(),
            ),
            Plan::Join(join) => (
                vec![&mut join.left, &mut join.right],
                join.on.iter_mut().collect(),
            ),
            Plan::Aggregate(input, groups, calls) => {
                let arguments = calls
                    .iter_mut()
                    .flat_map(|(_, call)| keys(&mut call.order).chain([&mut call.argument]));
                (
                    vec![input],
                    groups
                        .iter_mut()
                        .map(|(_, expr)| expr)
                        .chain(arguments)
                        .collect(),
                )
            }
            Plan::Window(input, _, window) => (vec![input], window.exprs().collect()),
            Plan::Sort(input, order, _) => (vec![input], keys(order).collect()),
            Plan::Limit(input, ..) => (vec![input], vec![]),
            Plan::Union(inputs, _) => (inputs.iter_mut().collect(), vec![]),
            Plan::Apply(input, _, subquery) => (vec![input, subquery], vec![]),
            Plan::Shared(..) => (vec![], vec![]),
            Plan::Unnest(unnest) => (
                vec![&mut unnest.input],
                unnest.arrays.iter_mut().map(|(_, array)| array).collect(),
            ),
            Plan::Recursive(query) => (vec![&mut query.start, &mut query.step], vec![]),
            Plan::Lateral(join) => (vec![&mut join.left, &mut join.right], vec![]),
            Plan::Series(_, arguments, _) => (vec![], arguments.iter_mut().collect()),
        }
    }

    /// Visits the expressions of all nodes.
    pub fn for_each_expr(&mut self, visit: &mut dyn FnMut(&mut Expr)) {
        let (inputs, exprs) = self.parts();
        exprs.into_iter().for_each(&mut *visit);
        inputs
            .into_iter()
            .for_each(|input| input.for_each_expr(visit));
    }

    /// Returns the columns that a subquery references from enclosing queries.
    pub fn outer_columns(&mut self) -> BTreeSet<Id> {
        let mut own = if matches!(self, Plan::Scan(..)) {
            self.ids()
        } else {
            BTreeSet::new()
        };
        let mut used = BTreeSet::new();
        let (inputs, exprs) = self.parts();
        exprs
            .into_iter()
            .for_each(|expr| expr.add_columns(&mut used));
        for input in inputs {
            used.extend(input.outer_columns());
            own.extend(input.ids());
        }
        &used - &own
    }

    /// Formats the plan for `EXPLAIN`, with each node indented under its parent.
    /// A `WITH` query is shown at its first use, and then added to `explained`.
    pub fn explain(
        &mut self,
        depth: usize,
        name: &dyn Fn(Id) -> String,
        lines: &mut Vec<String>,
        explained: &mut Vec<Arc<Shared>>,
    ) {
        let title = match &*self {
            Plan::Scan(table, ..) => format!("Scan {}", table.name),
            Plan::Filter(..) => "Filter".into(),
            Plan::Project(..) => "Project".into(),
            Plan::Join(join) if matches!(join.kind, JoinKind::Mark(_)) => "Mark join".into(),
            Plan::Join(join) => format!("{:?} join", join.kind),
            Plan::Aggregate(_, keys, _) => format!("Aggregate by {} keys", keys.len()),
            Plan::Window(..) => "Window".into(),
            Plan::Sort(..) => "Sort".into(),
            Plan::Limit(..) => "Limit".into(),
            Plan::Union(..) => "Union".into(),
            Plan::Shared(shared, _) => format!("Read WITH query {}", shared.name),
            Plan::Recursive(_) => "Recursive union".into(),
            Plan::Lateral(_) => "Lateral join".into(),
            Plan::Series(..) => "Series".into(),
            Plan::Unnest(_) => "Unnest".into(),
            Plan::Apply(..) => "Run the subquery for each distinct set of outer values".into(),
        };
        let (inputs, exprs) = self.parts();
        let shown: Vec<String> = exprs.iter().map(|expr| expr.show(name)).collect();
        lines.push(format!(
            "{}{title}{}{}",
            "  ".repeat(depth),
            if shown.is_empty() { "" } else { ": " },
            shown.join(", ")
        ));
        inputs
            .into_iter()
            .for_each(|input| input.explain(depth + 1, name, lines, explained));
        if let Plan::Shared(shared, _) = self
            && !explained.iter().any(|other| Arc::ptr_eq(other, shared))
        {
            explained.push(shared.clone());
            shared
                .optimized()
                .0
                .clone()
                .explain(depth + 1, name, lines, explained);
        }
    }
}

impl Window {
    pub fn row_number(partition: Vec<Expr>, order: Vec<SortKey>) -> Window {
        Window {
            function: WindowFunction::RowNumber,
            arguments: Vec::new(),
            partition,
            order,
            frame: [Edge::Rows(i64::MIN), Edge::Peers],
            exclusion: None,
        }
    }

    pub fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.arguments
            .iter_mut()
            .chain(&mut self.partition)
            .chain(self.order.iter_mut().map(|key| &mut key.expr))
    }
}

/// The maximum estimated number of rows that are kept in memory only to save work.
const MAX_CACHED_ROWS: f64 = 100_000.0;
/// The maximum number of plan nodes that are copied into each of several uses.
const MAX_INLINED_NODES: usize = 300;

/// Optimizes a plan, and estimates its number of rows.
pub(crate) type Optimizer = fn(Plan) -> (Plan, f64);

/// A `WITH` query that references no enclosing query.
#[derive(Debug)]
pub(crate) struct Shared {
    pub name: String,
    pub plan: Plan,
    pub columns: Vec<Var>,
    /// The number of nodes and levels in the plan, including those of the `WITH` queries that it uses.
    nodes: usize,
    pub depth: usize,

    is_random: bool,
    uses: AtomicUsize,
    /// Whether a use may run more than once, as in a correlated subquery.
    is_repeated: AtomicBool,
    /// The optimized plan and its estimated number of rows.
    optimized: OnceLock<(Plan, f64)>,
    optimizer: Optimizer,
    /// The rows that the executor has buffered, in a type of its own.
    pub buffer: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// Returns the number of nodes and levels in a plan.
fn measure(plan: &mut Plan) -> (usize, usize) {
    if let Plan::Shared(shared, _) = plan {
        return (shared.nodes, shared.depth + 1);
    }
    let inputs = plan.parts().0.into_iter().map(measure);
    inputs.fold((1, 1), |(nodes, depth), input| {
        (input.0.saturating_add(nodes), depth.max(input.1 + 1))
    })
}

impl Shared {
    pub fn new(name: String, mut plan: Plan, columns: Vec<Var>, optimizer: Optimizer) -> Shared {
        let is_random = is_random(&mut plan);
        let (nodes, depth) = measure(&mut plan);
        Shared {
            name,
            plan,
            columns,
            nodes,
            depth,
            is_random,
            uses: AtomicUsize::new(0),
            is_repeated: AtomicBool::new(false),
            optimized: OnceLock::new(),
            optimizer,
            buffer: OnceLock::new(),
        }
    }

    pub fn add_use(&self, is_repeated: bool) {
        self.uses.fetch_add(1, Relaxed);
        self.is_repeated.fetch_or(is_repeated, Relaxed);
    }

    /// Returns the optimized plan and its estimated number of rows. All uses must have been added.
    pub fn optimized(&self) -> &(Plan, f64) {
        self.optimized
            .get_or_init(|| (self.optimizer)(self.plan.clone()))
    }

    /// Returns whether the rows are computed once and kept in memory. Otherwise each use gets a copy of the plan, which
    /// gives the same rows.
    pub fn is_buffered(&self) -> bool {
        let has_several_uses = self.uses.load(Relaxed) > 1;
        if self.is_random {
            return has_several_uses || self.is_repeated.load(Relaxed);
        }
        has_several_uses
            && (self.nodes > MAX_INLINED_NODES || self.optimized().1 <= MAX_CACHED_ROWS)
    }
}

/// Returns whether each run of a plan can give different rows.
pub(crate) fn is_random(plan: &mut Plan) -> bool {
    if let Plan::Shared(shared, _) = plan {
        return shared.is_random;
    }
    let (inputs, exprs) = plan.parts();
    exprs.iter().any(|expr| expr.is_random()) || inputs.into_iter().any(is_random)
}
