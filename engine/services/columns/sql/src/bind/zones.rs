//! Applies the session's time zone to operations on `timestamptz`.

use super::{Planner, build::function_call};
use crate::{Type, expr::Expr};

impl Planner<'_> {
    /// Returns whether values of this type need conversion to and from the session's time zone.
    pub(super) fn is_zoned(&self, ty: Type) -> bool {
        ty == Type::TimestampTz && !self.zone.is_utc()
    }

    /// Calls a function that takes the session's time zone before these arguments.
    pub(super) fn in_zone(&self, name: &str, ty: Type, mut arguments: Vec<Expr>) -> Expr {
        arguments.insert(0, Expr::text(self.zone.name()));
        function_call(name, ty, arguments)
    }

    /// Converts a `timestamptz` to local time. Other types are unchanged.
    pub(super) fn local(&self, time: Expr) -> Expr {
        if self.is_zoned(time.ty) {
            self.in_zone(":local", Type::Timestamp, vec![time])
        } else {
            time
        }
    }

    /// Builds a valid cast, if it depends on the session's time zone.
    pub(super) fn zoned_cast(&self, expr: &Expr, ty: Type) -> Option<Expr> {
        if expr.ty == ty || !self.is_zoned(expr.ty) && !self.is_zoned(ty) {
            return None;
        }
        let expr = expr.clone();
        Some(match (expr.ty, ty) {
            (Type::Text, _) => self.in_zone(":read_local", ty, vec![expr]),
            (_, Type::Text) => self.in_zone(":show_local", ty, vec![expr]),
            (Type::TimestampTz, _) => self.local(expr).cast(ty),
            _ => self.in_zone(":instant", ty, vec![expr.cast(Type::Timestamp)]),
        })
    }
}
