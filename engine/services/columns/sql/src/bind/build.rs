//! Builds calls and literals whose types are already known.

use crate::{
    SqlType, Subtype, Type,
    expr::{Counter, Expr, Op},
    functions::Function,
    time::Interval,
};
use std::sync::{Arc, atomic::AtomicU64};

/// Builds a function call from arguments that already have the right types.
pub(super) fn function_call(name: &str, ty: Type, arguments: Vec<Expr>) -> Expr {
    Expr::call(
        Op::Function(Function::find(name).expect("the planner names functions that exist")),
        ty,
        arguments,
    )
}

/// Calls a function whose result has a refined type.
pub(super) fn typed(name: &str, ty: SqlType, arguments: Vec<Expr>) -> Expr {
    function_call(name, ty.ty, arguments).refined(ty.subtype)
}

/// Returns one unit of time as a literal.
pub(super) fn unit_interval(unit: Interval) -> Expr {
    let is_hours = (1..crate::time::DAY).contains(&unit.micros);
    Expr::literal(Type::Interval, unit).refined(if is_hours {
        Subtype::Hours
    } else {
        Subtype::None
    })
}

/// Builds `random()` with this seed.
pub(super) fn random_from(seed: u64) -> Expr {
    Expr::call(
        Op::Random(Counter(Arc::new(AtomicU64::new(seed)))),
        Type::Float64,
        Vec::new(),
    )
}
