//! Binds `OVER` clauses and window functions.

use super::{
    Planner,
    arguments::{arguments_of, wrong_count},
    clauses::has_aggregate_clauses,
    invalid, reject_unsupported,
};
use crate::{
    Error, ErrorKind, Result, Type,
    error::MISPLACED,
    expr::{Arithmetic, Expr, Var},
    parse::EXCLUSIONS,
    plan::{Edge, Window, WindowFunction},
};
use sqlparser::ast::{self, NamedWindowExpr, WindowFrameBound, WindowFrameUnits, WindowType};

impl<'a> Planner<'a> {
    /// Binds a window without its function. Its arguments are only those of the frame.
    pub(super) fn window(&mut self, written: &'a WindowType) -> Result<Window> {
        let Some(windows) = self.scope().windows.take() else {
            return invalid(format!(
                "window functions are {MISPLACED}; use QUALIFY or a subquery"
            ));
        };
        let window = match written {
            WindowType::WindowSpec(spec) => self.window_spec(spec),
            WindowType::NamedWindow(name) => self.named_window(name),
        };
        self.scope().windows = Some(windows);
        window
    }

    fn named_window(&mut self, name: &ast::Ident) -> Result<Window> {
        let definitions = self.scope().named_windows;
        match definitions
            .iter()
            .find(|definition| self.fold(&definition.0) == self.fold(name))
            .map(|definition| &definition.1)
        {
            Some(NamedWindowExpr::WindowSpec(spec)) => {
                self.deeper(|planner| planner.window_spec(spec))
            }
            _ => invalid(format!("window {name} does not exist")),
        }
    }

    fn window_spec(&mut self, spec: &'a ast::WindowSpec) -> Result<Window> {
        let ast::WindowSpec {
            window_name,
            partition_by,
            order_by,
            window_frame,
        } = spec;
        let bare = Window::row_number(Vec::new(), Vec::new());
        let mut window = window_name
            .as_ref()
            .map_or(Ok(bare), |name| self.named_window(name))?;
        window.partition.extend(self.exprs(partition_by)?);
        for key in order_by {
            if let Some((_, exclusion)) = EXCLUSIONS
                .iter()
                .find(|(words, _)| is_marker(&key.expr, words))
            {
                window.exclusion = Some(*exclusion);
                continue;
            }
            window.order.push(
                self.expr(&key.expr)
                    .and_then(|expr| self.sort_key(expr, key))?,
            );
        }
        if let Some(ast::WindowFrame {
            units,
            start_bound,
            end_bound,
        }) = window_frame
        {
            if *units == WindowFrameUnits::Groups {
                reject_unsupported([(self.is_clickhouse(), "a GROUPS frame")])?;
                if window.order.is_empty() {
                    return invalid("a GROUPS frame requires ORDER BY");
                }
            }
            let end = end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow);
            window.frame = [
                self.edge(start_bound, *units, &mut window)?,
                self.edge(end, *units, &mut window)?,
            ];
        }
        Ok(window)
    }

    fn edge(
        &mut self,
        bound: &'a WindowFrameBound,
        units: WindowFrameUnits,
        window: &mut Window,
    ) -> Result<Edge> {
        let (distance, sign) = match bound {
            WindowFrameBound::CurrentRow => {
                return Ok(if units == WindowFrameUnits::Rows {
                    Edge::Rows(0)
                } else {
                    Edge::Peers
                });
            }
            WindowFrameBound::Preceding(None) => return Ok(Edge::Rows(i64::MIN)),
            WindowFrameBound::Following(None) => return Ok(Edge::Rows(i64::MAX)),
            WindowFrameBound::Preceding(Some(distance)) => (distance, -1),
            WindowFrameBound::Following(Some(distance)) => (distance, 1),
        };
        if units != WindowFrameUnits::Range {
            let offset = sign * self.count(Some(distance))?.unwrap_or(0) as i64;
            return Ok(if units == WindowFrameUnits::Rows {
                Edge::Rows(offset)
            } else {
                Edge::Groups(offset)
            });
        }
        let [key] = &mut window.order[..] else {
            return invalid("RANGE with an offset requires exactly one ORDER BY key");
        };
        let distance = match self.bind_standalone(distance)? {
            // The parser treats `'3' PRECEDING` as an interval.
            interval if key.expr.ty.is_number() && interval.ty == Type::Interval => {
                return invalid("the RANGE offset must be a number for a numeric ORDER BY key");
            }
            distance => distance,
        };
        let reach = self.arithmetic(
            if (sign < 0) == key.descending {
                Arithmetic::Add
            } else {
                Arithmetic::Subtract
            },
            key.expr.clone(),
            distance,
        )?;
        window.arguments.push(reach);
        let mut all = self.unify(
            [key.expr.clone()]
                .into_iter()
                .chain(std::mem::take(&mut window.arguments))
                .collect(),
        )?;
        key.expr = all.remove(0);
        window.arguments = all;
        Ok(Edge::Reach(window.arguments.len() - 1))
    }

    pub(super) fn window_function(
        &mut self,
        name: &str,
        function: &'a ast::Function,
        window: Window,
    ) -> Result<Expr> {
        reject_unsupported([(
            has_aggregate_clauses(function),
            "a clause in the arguments of this window function",
        )])?;
        let windows = self.scope().windows.take();
        let mut arguments = self.exprs(arguments_of(&function.args)?)?;
        self.scope().windows = windows;
        let offset = arguments.get(usize::from(name != "ntile"));
        let has_null_offset = !self.is_clickhouse()
            && offset
                .and_then(Expr::value)
                .is_some_and(crate::Value::is_null);
        let mut number = |planner: &mut Self, at: usize| match (at < arguments.len())
            .then(|| arguments.remove(at))
        {
            Some(number) => planner.known(number, Type::Int64).map(|number| {
                if number.is_null() {
                    1
                } else {
                    number.int() as i64
                }
            }),
            None => Ok(1),
        };
        let count = arguments_of(&function.args)?.len();
        let (function, ty) = match (name, count) {
            ("row_number", 0) => (WindowFunction::RowNumber, Some(Type::Int64)),
            ("rank", 0) => (WindowFunction::Rank, Some(Type::Int64)),
            ("dense_rank", 0) => (WindowFunction::DenseRank, Some(Type::Int64)),
            ("percent_rank", 0) => (WindowFunction::PercentRank, Some(Type::Float64)),
            ("cume_dist", 0) => (WindowFunction::CumeDist, Some(Type::Float64)),
            ("ntile", 1) => (
                WindowFunction::Ntile(positive(number(self, 0)?, name)? as usize),
                Some(Type::Int32),
            ),
            ("lag", 1..=3) => (
                WindowFunction::Shifted(number(self, 1)?.saturating_neg()),
                None,
            ),
            ("lead", 1..=3) => (WindowFunction::Shifted(number(self, 1)?), None),
            ("first_value", 1) => (WindowFunction::Nth(0), None),
            ("last_value", 1) => (WindowFunction::Nth(-1), None),
            ("nth_value", 2) => (
                WindowFunction::Nth(positive(number(self, 1)?, name)? - 1),
                None,
            ),
            (
                "row_number" | "rank" | "dense_rank" | "ntile" | "lag" | "lead" | "first_value"
                | "last_value" | "nth_value",
                _,
            ) => return Err(wrong_count(name, count)),
            _ => return Err(Error::unsupported(format!("window function {name}"))),
        };
        if ty.is_none() {
            arguments.resize(2, Expr::null(Type::Text));
            arguments = self.unify(arguments)?;
        }
        let mut var = self.var("", ty.unwrap_or_else(|| arguments[0].ty), ty.is_none());
        if ty.is_none() {
            var.subtype = arguments[0].subtype;
        }
        let result = self.add_window(var, window.with(function, arguments))?;
        Ok(if has_null_offset {
            result.only_if(Expr::literal(Type::Bool, false))
        } else {
            result
        })
    }

    pub(super) fn add_window(&mut self, var: Var, window: Window) -> Result<Expr> {
        self.count_relation()?;
        self.scope()
            .windows
            .get_or_insert_default()
            .push((var, window));
        Ok(var.into())
    }
}

/// Returns whether a sort key stands for the clause with these words.
fn is_marker(key: &ast::Expr, words: &str) -> bool {
    matches!(key, ast::Expr::Value(value) if matches!(&value.value, ast::Value::Placeholder(text) if text == words))
}

fn positive(number: i64, function: &str) -> Result<i64> {
    if number > 0 {
        Ok(number)
    } else {
        Err(ErrorKind::Value.because(format!("the argument of {function} must be positive")))
    }
}

impl Window {
    /// Sets the window function, and inserts its arguments before those of the frame.
    pub(super) fn with(mut self, function: WindowFunction, arguments: Vec<Expr>) -> Window {
        for edge in &mut self.frame {
            if let Edge::Reach(index) = edge {
                *index += arguments.len();
            }
        }
        self.arguments.splice(..0, arguments);
        Window { function, ..self }
    }
}
