//! Session and PostgreSQL catalogue information functions. Drivers call them to list tables.

use super::Planner;
use crate::{
    ErrorKind, Result, Type, Value,
    expr::{Comparison, Expr},
    parse_name, parse_type,
    time::DAY,
};
use sqlparser::ast::DataType;

impl Planner<'_> {
    fn setting(&self, name: &str) -> Expr {
        Expr::literal(Type::Text, self.environment.settings.get(name).cloned())
    }

    /// Returns the value of a function that is called without parentheses.
    pub(super) fn session_value(&self, name: &str) -> Option<Expr> {
        let now = self.environment.now;
        let local = self.zone.to_local(now);
        Some(match name.to_lowercase().as_str() {
            "current_timestamp" => Expr::literal(Type::TimestampTz, now),
            "localtimestamp" => Expr::literal(Type::Timestamp, local),
            "current_date" => Expr::literal(Type::Date, local.div_euclid(DAY)),
            "current_time" | "localtime" => Expr::literal(Type::Time, local.rem_euclid(DAY)),
            "current_user" | "session_user" | "current_role" | "user" => self.setting("user"),
            "current_catalog" => self.setting("database"),
            "current_schema" => Expr::text(&self.environment.schema),
            _ => return None,
        })
    }

    pub(super) fn system_function(
        &mut self,
        name: &str,
        arguments: &[Expr],
    ) -> Result<Option<Expr>> {
        Ok(Some(match (name, arguments) {
            ("now", []) if self.is_clickhouse() => Expr::literal(
                Type::Timestamp,
                self.environment.now / crate::time::SECOND * crate::time::SECOND,
            ),
            ("now" | "transaction_timestamp" | "statement_timestamp" | "now64", []) => {
                Expr::literal(Type::TimestampTz, self.environment.now)
            }
            ("today", []) => return Ok(self.session_value("current_date")),
            ("version", []) => self.setting("version"),
            ("timezone", []) => Expr::text(self.zone.name()),
            ("current_database", []) => self.setting("database"),
            ("currentdatabase", []) => {
                Expr::text(if self.environment.schema == crate::Name::PUBLIC {
                    "default"
                } else {
                    &self.environment.schema
                })
            }
            ("currentuser", []) | ("pg_get_userbyid", [_]) => self.setting("user"),
            (_, []) => return Ok(self.session_value(name)),
            ("current_setting", [name, ..]) => {
                let name = self.known(name.clone(), Type::Text)?;
                self.setting(&name.text().to_lowercase())
            }
            ("pg_typeof" | "totypename", [value]) => Expr::text(&value.ty.to_string()),
            ("pg_encoding_to_char", [_]) => Expr::text("UTF8"),
            ("pg_get_expr", [text, ..]) => text.clone(),
            (
                "obj_description"
                | "col_description"
                | "shobj_description"
                | "pg_get_indexdef"
                | "pg_get_constraintdef"
                | "pg_get_serial_sequence",
                _,
            ) => Expr::null(Type::Text),
            ("array_to_string", [array, ..]) if array.ty == Type::Text => array.clone(),
            (
                "pg_type_is_visible"
                | "has_table_privilege"
                | "has_schema_privilege"
                | "has_database_privilege",
                _,
            ) => Expr::literal(Type::Bool, true),
            ("pg_table_is_visible", [oid]) => {
                let visible = self.catalog.listed().into_iter().filter(|(name, ..)| {
                    *name == self.qualified(&crate::Name::new("", &name.table))
                });
                self.among(
                    oid.clone(),
                    visible.map(|(_, oid, _)| Expr::int(oid)).collect(),
                )?
            }
            ("pg_table_size" | "pg_relation_size" | "pg_total_relation_size", [table]) => {
                let oid = self.oid_of(table)?;
                self.by_oid(oid, &|_, bytes| Expr::int(bytes as i64))?
            }
            ("to_regclass", [name]) if name.value().is_some() => {
                self.oid_of(name).unwrap_or(Expr::null(Type::Int64))
            }
            ("to_regtype", [name]) => {
                let name = self.known(name.clone(), Type::Text)?;
                Expr::literal(
                    Type::Int64,
                    parse_type(&name.text())
                        .ok()
                        .map(|ty| i64::from(ty.in_postgres().0)),
                )
            }
            _ => return Ok(None),
        }))
    }

    /// Returns the OID of a table given by name or OID.
    fn oid_of(&mut self, table: &Expr) -> Result<Expr> {
        let Some(text @ Value::Text(_)) = table
            .value()
            .filter(|text| text.text().parse::<i64>().is_err())
        else {
            return self.coerce(table.clone(), Type::Int64);
        };
        let name = self.qualified(&parse_name(&text.text())?);
        // Drivers look this up to find table comments.
        if name.table == "pg_class" {
            return Ok(Expr::int(1259));
        }
        let found = self
            .catalog
            .listed()
            .into_iter()
            .find(|(listed, ..)| *listed == name);
        found
            .map(|(_, oid, _)| Expr::int(oid))
            .ok_or_else(|| ErrorKind::NoTable.because(format!("table {name} does not exist")))
    }

    fn by_oid(&mut self, oid: Expr, fact: &dyn Fn(&crate::Name, u64) -> Expr) -> Result<Expr> {
        let listed = self.catalog.listed();
        let branch = |(name, own, bytes)| {
            Ok((
                self.compare(Comparison::Equal, oid.clone(), Expr::int(own))?,
                fact(&name, bytes),
            ))
        };
        let branches = listed.into_iter().map(branch).collect::<Result<_>>()?;
        self.case(branches, Expr::null(Type::Text))
    }

    /// Binds casts to `regclass` and `regtype`. A name is converted to its OID, and an OID to its name.
    pub(super) fn catalog_cast(
        &mut self,
        value: &Expr,
        written: &DataType,
    ) -> Result<Option<Expr>> {
        if !matches!(written, DataType::Regclass | DataType::Custom(..)) {
            return Ok(None);
        }
        Some(
            match (
                written
                    .to_string()
                    .to_lowercase()
                    .trim_start_matches("pg_catalog."),
                value.ty,
            ) {
                ("regclass", Type::Text) => self.oid_of(value),
                ("regclass", _) => {
                    self.by_oid(value.clone(), &|name, _| Expr::text(&name.to_string()))
                }
                ("regtype", Type::Text) => self.call("to_regtype", vec![value.clone()]),
                ("regtype", _) => self.call("format_type", vec![value.clone(), Expr::int(-1)]),
                _ => return Ok(None),
            },
        )
        .transpose()
    }
}
