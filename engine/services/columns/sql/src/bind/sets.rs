//! Binds set-returning functions, in `FROM` and in the select list. Each computes arrays, whose elements become rows.

use super::{
    Bound, Planner,
    arrays::element_of,
    build::{function_call, typed},
    invalid,
    json::flavor,
    scope::PendingSet,
};
use crate::{
    Error, Result, SqlType, Subtype, Type,
    expr::{Arithmetic, Expr, Var},
    plan::{Lateral, Plan, Unnest},
};

/// A column of a set-returning function.
pub(super) struct SetColumn {
    /// The name, if it differs from that of the function.
    name: Option<&'static str>,
    /// The values, as an array.
    array: Expr,
    /// The type that the elements have.
    ty: SqlType,
    /// Whether the elements are JSON, and are returned as text.
    is_unquoted: bool,
}

impl SetColumn {
    fn of(array: Expr) -> Result<SetColumn> {
        Ok(SetColumn {
            name: None,
            ty: element_of(&array)?,
            array,
            is_unquoted: false,
        })
    }

    fn value(&self, element: Var) -> Expr {
        if self.is_unquoted {
            function_call(":json_text", Type::Text, vec![element.into()])
        } else {
            element.into()
        }
    }
}

impl Planner<'_> {
    /// Returns the columns of a set-returning function, or `None` for any other function.
    fn set_columns(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Vec<SetColumn>>> {
        let mut json = |function, column| -> Result<SetColumn> {
            let json = self.convert(arguments[0].clone(), flavor(name))?;
            let is_keys = function == ":json_keys";
            let ty = if is_keys {
                Type::Text.into()
            } else {
                flavor(name)
            };
            Ok(SetColumn {
                name: column,
                array: typed(function, SqlType::TEXTS, vec![json]),
                ty,
                is_unquoted: !is_keys && name.ends_with("_text"),
            })
        };
        Ok(Some(
            match (name.replace("jsonb", "json").as_str(), arguments.len()) {
                ("unnest" | "arrayjoin", 1..) => arguments
                    .iter()
                    .cloned()
                    .map(SetColumn::of)
                    .collect::<Result<_>>()?,
                ("json_array_elements" | "json_array_elements_text", 1) => {
                    vec![json(":json_elements", Some("value"))?]
                }
                ("json_object_keys", 1) => vec![json(":json_keys", None)?],
                ("json_each" | "json_each_text", 1) => vec![
                    json(":json_keys", Some("key"))?,
                    json(":json_values", Some("value"))?,
                ],
                ("generate_subscripts", 2) => vec![SetColumn::of(
                    self.call(":subscripts", arguments.to_vec())?
                        .refined(Subtype::Array(Type::Int32)),
                )?],
                ("regexp_split_to_table" | "string_to_table", _) => vec![SetColumn::of(
                    self.call(&name.replace("table", "array"), arguments.to_vec())?,
                )?],
                ("regexp_matches", _) => {
                    let matches = self
                        .call(":regexp_matches", arguments.to_vec())?
                        .refined(SqlType::TEXTS.subtype);
                    vec![SetColumn {
                        ty: SqlType::TEXTS,
                        ..SetColumn::of(matches)?
                    }]
                }
                ("pg_options_to_table", 1) => {
                    let options = self.coerce(arguments[0].clone(), SqlType::TEXTS)?;
                    let part = |name, part| {
                        Ok::<_, Error>(SetColumn {
                            name: Some(name),
                            ..SetColumn::of(typed(
                                ":option_parts",
                                SqlType::TEXTS,
                                vec![options.clone(), Expr::int(part)],
                            ))?
                        })
                    };
                    vec![part("option_name", 0)?, part("option_value", 1)?]
                }
                _ => return Ok(None),
            },
        ))
    }

    fn element_var(&mut self, name: &str, column: &SetColumn) -> Var {
        Var {
            subtype: column.ty.subtype,
            ..self.var(name, column.ty.ty, true)
        }
    }

    /// Plans a set-returning function in `FROM`. A column without a name of its own is called `column_name`.
    pub(super) fn set_in_from(
        &mut self,
        name: &str,
        column_name: &str,
        arguments: &[Expr],
        is_numbered: bool,
    ) -> Result<Option<Bound>> {
        let Some(columns) = self.set_columns(name, arguments)? else {
            return Ok(None);
        };
        let mut arrays = Vec::new();
        let mut items = Vec::new();
        let column_name = if columns.len() == 1 {
            column_name
        } else {
            name
        };
        for column in columns {
            let name = column.name.unwrap_or(column_name);
            let element = self.element_var(name, &column);
            items.push((name.to_owned(), column.value(element)));
            arrays.push((element, column.array));
        }
        let number = is_numbered.then(|| self.var("ordinality", Type::Int64, false));
        items.extend(number.map(|number| ("ordinality".to_owned(), number.into())));
        let plan = Plan::Unnest(Box::new(Unnest {
            input: Plan::unit(),
            arrays,
            number,
            is_outer: false,
        }));
        Ok(Some(self.select_from(plan, items)))
    }

    /// Binds a set-returning call in a select list. Returns `None` for any other function.
    pub(super) fn set_in_select(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        if let ("_pg_expandarray", [array]) = (name, arguments) {
            return self.expand_array(array).map(Some);
        }
        let (set, value) = if name == "generate_series" && (2..=3).contains(&arguments.len()) {
            let (ty, arguments) = self.series_arguments(arguments.to_vec())?;
            let var = Var {
                subtype: ty.subtype,
                ..self.var(name, ty.ty, true)
            };
            (PendingSet::Series(var, arguments), var.into())
        } else {
            match self.set_columns(name, arguments)?.as_deref() {
                None => return Ok(None),
                Some([column]) => {
                    let var = self.element_var(name, column);
                    (
                        PendingSet::Array(var, column.array.clone()),
                        column.value(var),
                    )
                }
                Some(_) => {
                    return Err(Error::unsupported(format!(
                        "{name} with several columns outside FROM"
                    )));
                }
            }
        };

        let is_clickhouse = self.is_clickhouse();
        let Some(sets) = &mut self.scope().sets else {
            return invalid(format!(
                "set-returning function {name} is allowed only in FROM and in the select list"
            ));
        };
        // A call that is repeated, as in `GROUP BY` or `ORDER BY`, refers to the same rows.
        for known in sets.iter() {
            let is_same = match (known, &set) {
                (PendingSet::Array(this, array), PendingSet::Array(other, same)) => {
                    array == same && this.subtype == other.subtype
                }
                (PendingSet::Series(_, arguments), PendingSet::Series(_, same)) => {
                    arguments == same
                }
                _ => false,
            };
            if is_same {
                let mut value: Expr = value;
                value.substitute(&[(set.result(), known.result().into())]);
                return Ok(Some(value));
            }
        }
        if is_clickhouse && !sets.is_empty() {
            return Err(Error::unsupported("several calls of arrayJoin"));
        }
        sets.push(set);
        Ok(Some(value))
    }

    /// Binds `information_schema._pg_expandarray`, with which drivers list the columns of a key.
    fn expand_array(&mut self, array: &Expr) -> Result<Expr> {
        if !element_of(array)?.ty.is_integer() {
            return Err(Error::unsupported(
                "_pg_expandarray of other values than integers",
            ));
        }
        let at = self
            .set_in_select("generate_subscripts", &[array.clone(), Expr::int(1)])?
            .expect("it returns a set");
        let offset = Expr::int((array.subtype == Subtype::Vector).into());
        let position = self.arithmetic(Arithmetic::Add, at.clone(), offset)?;
        let fields = vec![
            ("x".to_owned(), self.subscript(array.clone(), at)?),
            ("n".to_owned(), position),
        ];
        Ok(self.record(fields)?.refined(Subtype::Expanded))
    }

    /// Adds the results of set-returning calls to a plan. Calls at the same level of nesting advance together.
    pub(super) fn with_sets(&mut self, mut plan: Plan, mut sets: Vec<PendingSet>) -> Result<Plan> {
        while !sets.is_empty() {
            let pending = sets.iter().map(|set| set.result().id).collect();
            let mut ready: Vec<_> = sets
                .extract_if(.., |set| {
                    !set.exprs().iter().any(|expr| expr.uses(&pending))
                })
                .collect();
            if let [PendingSet::Series(var, arguments)] = &mut ready[..] {
                let right = Plan::Series(*var, std::mem::take(arguments), self.series_zone(var.ty));
                plan = Plan::Lateral(Box::new(Lateral {
                    left: plan,
                    right,
                    is_outer: false,
                }));
                continue;
            }
            let array = |set| match set {
                PendingSet::Array(var, array) => Ok((var, array)),
                PendingSet::Series(var, arguments) if var.ty == Type::Int64 => Ok((
                    var,
                    typed(":series", SqlType::from(var.ty).array(), arguments),
                )),
                PendingSet::Series(var, _) => Err(Error::unsupported(format!(
                    "a series of {} beside another set-returning function",
                    var.ty
                ))),
            };
            let arrays = ready.into_iter().map(array).collect::<Result<_>>()?;
            plan = Plan::Unnest(Box::new(Unnest {
                input: plan,
                arrays,
                number: None,
                is_outer: false,
            }));
        }
        Ok(plan)
    }
}
