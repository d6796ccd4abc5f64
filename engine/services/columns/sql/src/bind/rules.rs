//! The default values and constraints of a table.

use super::{
    Planner, invalid,
    scope::{Entry, Visibility},
};
use crate::{
    Array, Batch, Condition, ErrorKind, Field, Name, Result, Subtype, Value,
    expr::{Expr, Var},
    quote,
    run::resolve_columns,
    statement::{find_name, suggestion},
};
use sqlparser::ast;

/// The rules for the new rows of a table.
#[derive(Clone, Debug)]
pub struct TableRules {
    /// The qualified name of the table.
    pub name: Name,
    /// Its columns.
    pub columns: Vec<ColumnRules>,
    /// The name of each unique key, and the indexes of its columns.
    pub keys: Vec<(String, Vec<usize>)>,
    /// The name and the condition of each `CHECK` constraint.
    pub checks: Vec<(String, String)>,
}

/// The rules for the values of a column.
#[derive(Clone, Debug)]
pub struct ColumnRules {
    /// The name and type.
    pub field: Field,
    /// The refinement of the type.
    pub subtype: Subtype,
    /// The SQL expression for the default value.
    pub default: Option<String>,
    /// Whether statements must use the default value: `GENERATED ALWAYS`.
    pub is_generated: bool,
}

impl From<Field> for ColumnRules {
    fn from(field: Field) -> ColumnRules {
        ColumnRules {
            field,
            subtype: Subtype::None,
            default: None,
            is_generated: false,
        }
    }
}

impl TableRules {
    /// Creates rules without constraints.
    pub fn new(name: Name, columns: Vec<ColumnRules>) -> TableRules {
        TableRules {
            name,
            columns,
            keys: Vec::new(),
            checks: Vec::new(),
        }
    }

    /// Returns the indexes of the named columns, or of all columns if `names` is empty.
    pub fn column_indexes<'n>(
        &self,
        names: impl IntoIterator<Item = &'n String>,
    ) -> Result<Vec<usize>> {
        let own = || self.columns.iter().map(|column| column.field.name.as_str());
        let mut indexes = Vec::new();
        for name in names {
            let missing = || {
                ErrorKind::NoColumn.because(format!(
                    "column {} does not exist{}",
                    quote(name),
                    suggestion(own(), name)
                ))
            };
            let at = find_name(own(), name).ok_or_else(missing)?;
            if indexes.contains(&at) {
                return invalid(format!("column {} is specified twice", quote(name)));
            }
            indexes.push(at);
        }
        Ok(if indexes.is_empty() {
            (0..self.columns.len()).collect()
        } else {
            indexes
        })
    }
}

/// A column that is being assigned.
#[derive(Clone)]
pub(super) struct Target {
    pub column: ColumnRules,
    pub default: Expr,
}

impl Target {
    pub fn constant((field, default): &(Field, Value)) -> Target {
        Target {
            column: field.clone().into(),
            default: Expr::literal(field.ty, default.clone()),
        }
    }
}

/// Turns the values of some columns, in their plain types, into whole rows.
#[derive(Debug)]
pub struct Completion(Vec<Expr>);

impl Completion {
    /// Converts the given values, and adds the default values.
    pub fn complete(&self, batch: &Batch) -> Result<Batch> {
        let columns = self
            .0
            .iter()
            .map(|value| value.eval_scaled(batch))
            .collect::<Result<_>>()?;
        Ok(Batch {
            rows: batch.rows,
            columns,
        })
    }
}

/// The `NOT NULL` and `CHECK` constraints of a table.
#[derive(Debug)]
pub struct Checks {
    table: Name,
    fields: Vec<Field>,
    conditions: Vec<(String, Expr)>,
}

impl Checks {
    /// Checks whole rows.
    pub fn check(&self, batch: &Batch) -> Result<()> {
        let has_null =
            |(field, array): &(&Field, &Array)| !field.nullable && array.validity().is_some();
        if let Some((field, _)) = self.fields.iter().zip(&batch.columns).find(has_null) {
            return Err(ErrorKind::NotNull.because(format!(
                "null value in column {} of table {} violates its NOT NULL constraint",
                quote(&field.name),
                self.table
            )));
        }
        for (name, is_violated) in &self.conditions {
            if is_violated.true_mask(batch)?.set_bits() > 0 {
                return Err(Condition::CheckViolation.error(format!(
                    "{} violates check constraint \"{name}\"",
                    self.table
                )));
            }
        }
        Ok(())
    }
}

impl<'a> Planner<'a> {
    /// Binds the default value of each column.
    pub(super) fn targets(&mut self, rules: &TableRules) -> Result<Vec<Target>> {
        rules
            .columns
            .iter()
            .map(|column| {
                Ok(Target {
                    column: column.clone(),
                    default: self.default_of(column)?,
                })
            })
            .collect()
    }

    fn default_of(&mut self, column: &ColumnRules) -> Result<Expr> {
        let value = column
            .default
            .as_ref()
            .map_or(Ok(Expr::null(column.field.ty)), |sql| {
                self.stored_expr(sql, Vec::new())
            })?;
        self.assign(value, &column.field, column.subtype)
    }

    /// Evaluates the default value of a column. Returns `None` if it differs from row to row.
    pub fn default_value(&mut self, column: &ColumnRules) -> Result<Option<Value>> {
        let default = self.default_of(column)?;
        (!default.is_random())
            .then(|| default.constant())
            .transpose()
    }

    /// Binds the value for a column, which may be `DEFAULT`.
    pub(super) fn assigned(&mut self, written: &'a ast::Expr, target: &Target) -> Result<Expr> {
        match written {
            ast::Expr::Identifier(word)
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default") =>
            {
                Ok(target.default.clone())
            }
            _ => self
                .exact_expr(written)
                .and_then(|value| self.assign_to(value, &target.column)),
        }
    }

    pub(super) fn assign_to(&mut self, value: Expr, column: &ColumnRules) -> Result<Expr> {
        if column.is_generated {
            return invalid(format!(
                "column {} is GENERATED ALWAYS: omit it, or insert with OVERRIDING SYSTEM VALUE",
                quote(&column.field.name)
            ));
        }
        let value = self.truncated_for(value, column.field.ty)?;
        self.assign(value, &column.field, column.subtype)
    }

    /// Plans the completion of rows that have values for the columns at these indexes.
    pub fn completion(&mut self, rules: &TableRules, provided: &[usize]) -> Result<Completion> {
        let inputs: Vec<Var> = provided
            .iter()
            .map(|at| {
                let column = &rules.columns[*at];
                let mut input = self.var("", column.field.ty, true);
                // These values arrive with their scales.
                if column.subtype == Subtype::Numeric {
                    input.subtype = column.subtype;
                }
                input
            })
            .collect();
        let mut values = Vec::new();
        for (at, column) in rules.columns.iter().enumerate() {
            let value = match provided.iter().position(|provided| *provided == at) {
                Some(index) => self.assign(inputs[index].into(), &column.field, column.subtype)?,
                None => self.default_of(column)?,
            };
            values.push(resolve_columns(value, &inputs));
        }
        Ok(Completion(values))
    }

    /// Plans the checks of a table's new rows.
    pub fn checks(&mut self, rules: &TableRules) -> Result<Checks> {
        let mut inputs = Vec::new();
        let mut entries = Vec::new();
        let mut conditions = Vec::new();
        for ColumnRules { field, subtype, .. } in
            rules.columns.iter().filter(|_| !rules.checks.is_empty())
        {
            let var = Var {
                subtype: *subtype,
                ..self.var(&field.name, field.ty, true)
            };
            inputs.push(var);
            entries.push(Entry {
                table: rules.name.clone(),
                name: field.name.clone(),
                expr: var.into(),
                visibility: Visibility::Usual,
            });
        }
        for (name, sql) in &rules.checks {
            let holds = self
                .stored_expr(sql, entries.clone())
                .and_then(|condition| self.coerce_to_bool(condition))?;
            conditions.push((name.clone(), resolve_columns(holds.not(), &inputs)));
        }
        Ok(Checks {
            table: rules.name.clone(),
            fields: rules
                .columns
                .iter()
                .map(|column| column.field.clone())
                .collect(),
            conditions,
        })
    }
}
