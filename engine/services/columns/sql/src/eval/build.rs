//! Builds calls, and folds those whose arguments are constants.

use crate::{
    Array, Batch, ErrorKind, Result, Subtype, Type, Value,
    convert::can_cast,
    expr::{Expr, Kind, Op, Var},
    scale::untagged,
};

impl Expr {
    /// Builds a call. A call with constant arguments is folded, unless evaluation fails: it may be in a branch that is
    /// never taken.
    pub fn call(op: Op, ty: Type, mut arguments: Vec<Expr>) -> Expr {
        if matches!(op, Op::Compare(_)) {
            // Only a plain constant can be tested against zone maps.
            for argument in &mut arguments {
                if let Kind::Literal(Value::Int(number)) = &mut argument.kind {
                    *number = untagged(*number);
                }
            }
        }
        let nullable = match &op {
            Op::IsNull | Op::Random(_) => false,
            Op::TryCast | Op::External(_) => true,
            Op::Function(function) if function.makes_nulls => true,
            Op::Coalesce => arguments.iter().all(|argument| argument.nullable),
            Op::Case => arguments
                .chunks(2)
                .any(|branch| branch[branch.len() - 1].nullable),
            _ => arguments.iter().any(|argument| argument.nullable),
        };
        let is_constant =
            !op.is_volatile() && arguments.iter().all(|argument| argument.value().is_some());
        let subtype = op.subtype(ty, &arguments);
        let call = Expr {
            kind: Kind::Call(op, arguments),
            ty,
            nullable,
            subtype,
        };
        if is_constant { call.folded() } else { call }
    }

    fn folded(self) -> Expr {
        match self.constant() {
            Ok(value) => Expr::literal(self.ty, value).refined(self.subtype),
            Err(_) => self,
        }
    }

    /// Casts an exact number to a `numeric` without a precision that is represented as `ty`. It keeps its scale.
    pub fn rescaled(self, ty: Type) -> Expr {
        if self.sql_type() == ty.with(Subtype::Numeric) {
            return self;
        }
        let is_constant = self.value().is_some();
        let cast = Expr {
            ty,
            nullable: self.nullable,
            subtype: Subtype::Numeric,
            kind: Kind::Call(Op::Cast, vec![self]),
        };
        if is_constant { cast.folded() } else { cast }
    }

    pub fn test(op: Op, arguments: Vec<Expr>) -> Expr {
        Expr::call(op, Type::Bool, arguments)
    }

    pub fn not(self) -> Expr {
        Expr::test(Op::Not, vec![self])
    }

    #[expect(clippy::wrong_self_convention, reason = "it builds SQL's IS NULL")]
    pub fn is_null(self) -> Expr {
        Expr::test(Op::IsNull, vec![self])
    }

    /// Combines conditions with `And` or `Or`.
    pub fn joined(op: Op, mut conditions: Vec<Expr>) -> Expr {
        match conditions.len() {
            0 => Expr::literal(Type::Bool, op == Op::And),
            1 => conditions.remove(0),
            _ => Expr::test(op, conditions),
        }
    }

    /// Returns an expression that has this value where the condition holds, and is null elsewhere.
    pub fn only_if(self, condition: Expr) -> Expr {
        let null = Expr::null(self.ty).refined(self.subtype);
        Expr::call(Op::Case, self.ty, vec![condition, self, null])
    }

    /// Evaluates an expression that references no columns.
    pub fn constant(&self) -> Result<Value> {
        match self.value() {
            Some(value) => Ok(value.clone()),
            None => Ok(self
                .eval_scaled(&Batch {
                    rows: 1,
                    columns: Vec::new(),
                })?
                .get(0)),
        }
    }

    /// Replaces columns with their definitions, preserving their types.
    pub fn substitute(&mut self, definitions: &[(Var, Expr)]) {
        self.replace(&mut |part| {
            let id = part.column()?;
            let (_, definition) = definitions.iter().find(|(var, _)| var.id == id)?;
            Some(definition.clone().cast(part.ty).refined(part.subtype))
        });
    }

    /// Casts the expression. The caller must ensure that the cast is valid.
    pub fn cast(self, ty: Type) -> Expr {
        let subtype = match ty {
            Type::Int64 if self.fits_integer() => Subtype::Widened,
            _ if ty == self.ty => self.subtype,
            _ => Subtype::None,
        };
        let cast = match self.kind {
            _ if self.ty == ty => self,
            Kind::Literal(Value::Null) | Kind::Parameter(_) => Expr { ty, ..self },
            // Keep it a plain column, so that it can be tested against zone maps.
            Kind::Column(_) if self.ty.is_within(ty) => Expr { ty, ..self },
            _ => Expr::call(Op::Cast, ty, vec![self]),
        };
        cast.refined(subtype)
    }
}

impl Op {
    /// Returns the subtype of a result of this type.
    fn subtype(&self, ty: Type, arguments: &[Expr]) -> Subtype {
        let has_scale = matches!(ty, Type::Decimal(..))
            && arguments
                .iter()
                .any(|argument| argument.subtype == Subtype::Numeric);
        let (source, keeps_width) = match self {
            Op::Arithmetic(_) if has_scale => return Subtype::Numeric,
            Op::Function(function) if has_scale && function.keeps_scale => return Subtype::Numeric,
            Op::External(function) => return function.result.subtype,
            Op::Function(function) => match function.result {
                Ok(_) if !function.name().starts_with("bit") => return function.subtype,
                result => (result.err().map(|at| &arguments[at]), true),
            },
            Op::Arithmetic(_)
                if arguments
                    .iter()
                    .all(|argument| argument.subtype == Subtype::Hours) =>
            {
                return Subtype::Hours;
            }
            Op::Arithmetic(_) => (None, true),
            Op::Case | Op::Coalesce | Op::Let(_) => (arguments.last(), true),
            _ => (None, false),
        };
        let mut numbers = arguments.iter().filter(|argument| argument.ty.is_number());
        match source.filter(|source| source.ty == ty && source.subtype != Subtype::Widened) {
            _ if ty == Type::Int64 && keeps_width && numbers.all(Expr::fits_integer) => {
                Subtype::Widened
            }
            source => source.map_or(Subtype::None, |source| source.subtype),
        }
    }
}

/// Converts an array as `CAST` does.
pub fn cast(array: &Array, from: Type, to: Type) -> Result<Array> {
    if !can_cast(from, to) && array.validity().is_none_or(|valid| valid.set_bits() > 0) {
        return Err(ErrorKind::Type.because(format!("cannot cast {from} to {to}")));
    }
    if from == to {
        return Ok(array.clone());
    }
    let batch = Batch {
        rows: array.len(),
        columns: vec![array.clone()],
    };
    Expr::from(Var {
        id: 0,
        ty: from,
        nullable: true,
        subtype: Subtype::None,
    })
    .cast(to)
    .eval(&batch)
}
