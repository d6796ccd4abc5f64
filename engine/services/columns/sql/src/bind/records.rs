//! Binds whole rows as arguments, and the functions that turn JSON objects into rows.

use super::{
    Bound, Planner,
    arguments::{name_of, wrong_count},
    build::{function_call, typed},
    invalid,
    json::flavor,
    reject_unsupported,
    scope::Visibility,
};
use crate::{Error, Name, Result, SqlType, Type, expr::Expr, parse::type_of};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};

pub(super) fn is_record_function(name: &str) -> bool {
    matches!(
        &*name.replace("jsonb", "json"),
        "json_to_record" | "json_to_recordset"
    )
}

impl<'a> Planner<'a> {
    /// Returns a column of a table that is null only if an outer join has found no row.
    pub(super) fn row_marker(&self, table: &Name) -> Option<Expr> {
        let mut scopes = self.scopes.iter().rev();
        let scope = scopes.find(|scope| {
            scope
                .entries
                .iter()
                .any(|entry| entry.belongs_to(table, str::eq))
        })?;
        let own = || {
            scope
                .entries
                .iter()
                .filter(|entry| entry.belongs_to(table, str::eq))
        };
        let marker = own().find(|entry| !entry.expr.nullable).or_else(|| {
            own().find(|entry| entry.visibility == Visibility::Hidden && entry.name == "_row")
        });
        marker.map(|entry| entry.expr.clone())
    }

    /// Returns the argument that `count(t.*)` counts, or `None` for any other call.
    pub(super) fn counted_row(&mut self, function: &ast::Function) -> Result<Option<Expr>> {
        let FunctionArguments::List(list) = &function.args else {
            return Ok(None);
        };
        let [FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table))] = &list.args[..]
        else {
            return Ok(None);
        };
        if self.is_clickhouse()
            || name_of(function) != "count"
            || list.duplicate_treatment.is_some()
        {
            return Ok(None);
        }
        match self.row_marker(&self.object_name(table)?) {
            Some(marker) => Ok(Some(marker)),
            None => Err(Error::unsupported(format!(
                "count({table}.*) of anything but a table"
            ))),
        }
    }

    /// Plans `json_to_record` or `json_to_recordset`. The alias has the names and types of the columns.
    pub(super) fn json_records(
        &mut self,
        name: &str,
        arguments: &[&'a ast::Expr],
        alias: &ast::TableAlias,
        is_numbered: bool,
    ) -> Result<Bound> {
        let [argument] = arguments else {
            return Err(wrong_count(name, arguments.len()));
        };
        let (json, scope) = self.within(Vec::new(), |planner| planner.expr(argument))?;
        reject_unsupported([
            (is_numbered, &format!("{name} WITH ORDINALITY")),
            (
                !scope.subqueries.is_empty(),
                &format!("a subquery as the argument of {name}"),
            ),
        ])?;
        let json = self.convert(json, flavor(name))?;
        let (plan, object) = if name.ends_with("set") {
            let function = name.replace("to_recordset", "array_elements");
            let elements = self
                .set_in_from(&function, "", &[json], false)?
                .expect("it returns a set");
            (elements.plan, elements.columns[0].1.into())
        } else {
            (crate::plan::Plan::unit(), json)
        };

        let mut items = Vec::new();
        for column in &alias.columns {
            let Some(written) = &column.data_type else {
                return invalid(format!("{name} requires a type for column {}", column.name));
            };
            let name = self.fold(&column.name);
            let value = self.json_field(object.clone(), &name, type_of(written)?.0)?;
            items.push((name, value));
        }
        if items.is_empty() {
            return invalid(format!(
                "{name} requires a list of columns, such as AS t(id integer)"
            ));
        }
        Ok(self.select_from(plan, items))
    }

    /// Converts a member of a JSON object to a type.
    fn json_field(&mut self, object: Expr, name: &str, ty: SqlType) -> Result<Expr> {
        let member = typed(
            ":json_field",
            object.sql_type(),
            vec![object, Expr::text(name)],
        );
        let value = if ty.ty == Type::Json {
            member
        } else {
            function_call(":json_text", Type::Text, vec![member])
        };
        self.assign(value, &crate::Field::new(name, ty.ty), ty.subtype)
    }
}
