//! Bound expressions, with resolved names and checked types.

use crate::{
    ExternalFunction, SqlType, Subtype, Type, Value, functions::Function, integer_set::IntegerSet,
    pattern::Pattern, scale::untagged,
};
use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, atomic::AtomicU64},
};

/// The id of a column within a plan. During execution, it is the column's index in a batch.
pub(crate) type Id = usize;

/// An output column of a plan node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Var {
    pub id: Id,
    pub ty: Type,
    pub nullable: bool,
    pub subtype: Subtype,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Expr {
    pub kind: Kind,
    pub ty: Type,
    /// Whether it can be null.
    pub nullable: bool,
    pub subtype: Subtype,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    Column(Id),
    Literal(Value),
    /// A parameter without a value, in a statement that is only being described.
    Parameter(usize),
    /// The value that the enclosing [`Op::Let`] with this number has computed.
    Operand(usize),
    Call(Op, Vec<Expr>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Op {
    And,
    Or,
    Not,
    IsNull,
    /// Both operands have the same type.
    Compare(Comparison),
    /// Both operands are floats, or integers at the scales that the result needs.
    Arithmetic(Arithmetic),
    Cast,
    /// A cast that returns null instead of failing.
    TryCast,
    /// The arguments are condition and result pairs, followed by the `ELSE` result.
    Case,
    Coalesce,
    /// Membership in a sorted list of non-null values.
    In(Arc<[Value]>),
    Matches(Arc<Pattern>),
    /// Membership in the keys of the other side of a join.
    Among(Arc<IntegerSet>),
    Function(&'static Function),
    External(Arc<ExternalFunction>),
    Random(Counter),
    /// Evaluates the first argument once, and returns the second, which may use it several times.
    Let(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// Returns the equivalent comparison for swapped operands.
    pub fn swapped(self) -> Comparison {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            same => same,
        }
    }

    /// Returns whether it holds for operands in this order.
    pub fn holds(self, order: std::cmp::Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    pub fn negated(self) -> Comparison {
        match self {
            Self::Equal => Self::NotEqual,
            Self::NotEqual => Self::Equal,
            Self::Less => Self::GreaterOrEqual,
            Self::LessOrEqual => Self::Greater,
            Self::Greater => Self::LessOrEqual,
            Self::GreaterOrEqual => Self::Less,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl Arithmetic {
    pub fn symbol(self) -> &'static str {
        ["+", "-", "*", "/", "%"][self as usize]
    }
}

/// The state of one `random()` call site.
#[derive(Clone, Debug)]
pub(crate) struct Counter(pub Arc<AtomicU64>);

impl PartialEq for Counter {
    fn eq(&self, other: &Counter) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl From<Var> for Expr {
    fn from(var: Var) -> Expr {
        Expr {
            kind: Kind::Column(var.id),
            ty: var.ty,
            nullable: var.nullable,
            subtype: var.subtype,
        }
    }
}

impl Expr {
    pub fn literal(ty: Type, value: impl Into<Value>) -> Expr {
        let value = value.into();
        Expr {
            nullable: value.is_null(),
            kind: Kind::Literal(value),
            ty,
            subtype: Subtype::None,
        }
    }

    pub fn int(number: i64) -> Expr {
        Expr::literal(Type::Int64, number)
    }

    pub fn text(text: &str) -> Expr {
        Expr::literal(Type::Text, text)
    }

    pub fn null(ty: Type) -> Expr {
        Expr::literal(ty, Value::Null)
    }

    pub fn sql_type(&self) -> SqlType {
        self.ty.with(self.subtype)
    }

    /// Changes the subtype, but not the values.
    pub fn refined(self, subtype: Subtype) -> Expr {
        Expr { subtype, ..self }
    }

    /// Returns whether PostgreSQL's type for it is `smallint` or `integer`, or is inferred from the context.
    pub fn fits_integer(&self) -> bool {
        self.subtype == Subtype::Widened
            || matches!(self.ty, Type::Int16 | Type::Int32 | Type::Text)
    }

    pub fn value(&self) -> Option<&Value> {
        match &self.kind {
            Kind::Literal(value) => Some(value),
            _ => None,
        }
    }

    pub fn column(&self) -> Option<Id> {
        match self.kind {
            Kind::Column(id) => Some(id),
            _ => None,
        }
    }

    /// Returns the arguments if this is a call of the given operator.
    pub fn arguments_of(&self, expected: &Op) -> Option<&[Expr]> {
        match &self.kind {
            Kind::Call(op, arguments) if op == expected => Some(arguments),
            _ => None,
        }
    }

    /// Destructures a comparison between a column and a constant.
    pub fn bound(&self) -> Option<(Id, Comparison, &Value)> {
        let Kind::Call(Op::Compare(comparison), sides) = &self.kind else {
            return None;
        };
        match (&sides[0].kind, &sides[1].kind) {
            (Kind::Column(id), Kind::Literal(value)) => Some((*id, *comparison, value)),
            (Kind::Literal(value), Kind::Column(id)) => Some((*id, comparison.swapped(), value)),
            _ => None,
        }
        .filter(|(.., value)| untagged(value.int()) == value.int())
    }

    /// Destructures a comparison of which one operand does not use the `right` columns, and the other not the `left` ones.
    /// The operands are returned in that order.
    pub fn comparison_between(
        &self,
        left: &BTreeSet<Id>,
        right: &BTreeSet<Id>,
    ) -> Option<(&Expr, Comparison, &Expr)> {
        let Kind::Call(Op::Compare(comparison), sides) = &self.kind else {
            return None;
        };
        let orders = [
            (&sides[0], *comparison, &sides[1]),
            (&sides[1], comparison.swapped(), &sides[0]),
        ];
        orders
            .into_iter()
            .find(|(this, _, other)| !this.uses(right) && !other.uses(left))
    }

    /// Returns whether the predicate holds for this expression or any subexpression.
    pub fn any(&self, test: &mut dyn FnMut(&Expr) -> bool) -> bool {
        test(self)
            || matches!(&self.kind, Kind::Call(_, arguments) if arguments.iter().any(|argument| argument.any(test)))
    }

    pub fn add_columns(&self, columns: &mut BTreeSet<Id>) {
        self.any(&mut |part| {
            columns.extend(part.column());
            false
        });
    }

    pub fn columns(&self) -> BTreeSet<Id> {
        let mut columns = BTreeSet::new();
        self.add_columns(&mut columns);
        columns
    }

    pub fn uses(&self, columns: &BTreeSet<Id>) -> bool {
        self.any(&mut |part| part.column().is_some_and(|id| columns.contains(&id)))
    }

    /// Returns whether each evaluation can give a different result.
    pub fn is_random(&self) -> bool {
        self.any(&mut |part| matches!(&part.kind, Kind::Call(op, _) if op.is_volatile()))
    }

    /// Returns whether evaluation can fail for some input.
    pub fn may_fail(&self) -> bool {
        self.any(&mut |part| {
            matches!(
                part.kind,
                Kind::Call(
                    Op::Arithmetic(_) | Op::Cast | Op::Function(_) | Op::External(_),
                    _
                )
            )
        })
    }

    /// Replaces the outermost subexpressions for which `with` returns a replacement.
    pub fn replace(&mut self, with: &mut dyn FnMut(&Expr) -> Option<Expr>) {
        match (with(self), &mut self.kind) {
            (Some(other), _) => *self = other,
            (None, Kind::Call(_, arguments)) => arguments
                .iter_mut()
                .for_each(|argument| argument.replace(with)),
            (None, _) => {}
        }
    }

    /// Splits the expression into the conditions that `op` combines.
    pub fn split(self, op: &Op, parts: &mut Vec<Expr>) {
        match self.kind {
            Kind::Call(own, arguments) if own == *op => arguments
                .into_iter()
                .for_each(|argument| argument.split(op, parts)),
            _ => parts.push(self),
        }
    }

    /// Formats the expression for `EXPLAIN` output.
    pub fn show(&self, name: &dyn Fn(Id) -> String) -> String {
        let (op, arguments) = match &self.kind {
            Kind::Column(id) => return name(*id),
            Kind::Parameter(number) => return format!("${}", number + 1),
            Kind::Operand(_) => return "operand".into(),
            Kind::Literal(Value::Null) => return "NULL".into(),
            Kind::Literal(value) if self.ty.is_number() || self.ty == Type::Bool => {
                return self.sql_type().show(value);
            }
            Kind::Literal(value) => return format!("'{}'", self.ty.show(value)),
            Kind::Call(op, arguments) => (op, arguments),
        };
        let shown: Vec<String> = arguments
            .iter()
            .map(|argument| argument.show(name))
            .collect();
        match op {
            Op::And | Op::Or | Op::Compare(_) | Op::Arithmetic(_) => {
                format!("({})", shown.join(&format!(" {op} ")))
            }
            Op::Cast => format!("{}::{}", shown[0], self.ty),
            Op::IsNull | Op::In(_) | Op::Matches(_) | Op::Among(_) => {
                format!("({} {op})", shown[0])
            }
            _ => format!("{op}({})", shown.join(", ")),
        }
    }
}

impl Op {
    pub fn is_volatile(&self) -> bool {
        match self {
            Op::External(function) => function.is_volatile,
            other => matches!(other, Op::Random(_)),
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Op::And => "AND",
            Op::Or => "OR",
            Op::Not => "NOT",
            Op::IsNull => "IS NULL",
            Op::Compare(comparison) => ["=", "<>", "<", "<=", ">", ">="][*comparison as usize],
            Op::Arithmetic(arithmetic) => arithmetic.symbol(),
            Op::Cast => "CAST",
            Op::TryCast => "TRY_CAST",
            Op::Case => "CASE",
            Op::Coalesce => "coalesce",
            Op::In(values) => return write!(f, "IN {} values", values.len()),
            Op::Matches(pattern) => return write!(f, "MATCHES '{}'", pattern.source),
            Op::Among(_) => "IN join keys",
            Op::Function(function) => function.name(),
            Op::External(function) => &function.name,
            Op::Random(_) => "random",
            Op::Let(_) => "let",
        })
    }
}
