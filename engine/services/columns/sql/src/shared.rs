//! The state that the uses of a `WITH` query share.

use crate::{
    Array, Batch, Bitmap, Files, Result, Rows,
    expr::Var,
    optimize::{estimated_rows, optimize},
    plan::Plan,
    run::Buffer,
};
use std::sync::{
    Mutex, MutexGuard, OnceLock,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

/// The maximum estimated number of rows that are kept in memory only to save work.
const MAX_CACHED_ROWS: f64 = 100_000.0;
/// The maximum number of plan nodes that are copied into each of several uses.
const MAX_INLINED_NODES: usize = 300;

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
    pub buffer: Mutex<Buffer>,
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
    pub fn new(name: String, mut plan: Plan, columns: Vec<Var>) -> Shared {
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
            buffer: Mutex::default(),
        }
    }

    pub fn add_use(&self, is_repeated: bool) {
        self.uses.fetch_add(1, Relaxed);
        self.is_repeated.fetch_or(is_repeated, Relaxed);
    }

    /// Returns the optimized plan and its estimated number of rows. All uses must have been added.
    pub fn optimized(&self) -> &(Plan, f64) {
        self.optimized.get_or_init(|| {
            let plan = optimize(self.plan.clone());
            let rows = estimated_rows(&plan);
            (plan, rows)
        })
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

/// The rows that the previous iteration of a recursive query produced.
#[derive(Debug, Default)]
pub(crate) struct WorkingTable(Mutex<Batch>);

impl WorkingTable {
    pub fn batch(&self) -> MutexGuard<'_, Batch> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl Rows for WorkingTable {
    fn pieces(&self) -> usize {
        1
    }

    fn rows(&self, _: usize) -> usize {
        self.batch().rows
    }

    fn read(
        &self,
        _: &mut dyn Files,
        _: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let array = self.batch().columns[column].clone();
        Ok(mask.map_or(array.clone(), |mask| array.filter(mask)))
    }
}
