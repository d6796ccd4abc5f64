//! Session and PostgreSQL catalogue information functions. Drivers call them to list tables.

use super::Planner;
use crate::{
    Error, ErrorKind, ExternalFunction, Name, Result, SqlType, Subtype, Type, Value, expr::Expr,
    parse_name, parse_sql_type, quote, time::DAY,
};
use std::collections::BTreeMap;

/// Finds the OID of a named object.
type Lookup = dyn Fn(&str) -> Result<i64> + Send + Sync;

/// The OID of the result type of trigger functions, which clients use to filter the list of functions.
const TRIGGER_OID: i64 = 2279;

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
            ("pg_typeof" | "totypename", [value]) => {
                Expr::text(&value.sql_type().unbounded().to_string())
            }
            ("pg_encoding_to_char", [_]) => Expr::text("UTF8"),
            ("pg_get_expr", [text, ..]) => text.clone(),
            ("current_schemas", [includes_implicit]) => {
                let implicit = self.known(includes_implicit.clone(), Type::Bool)? == true.into();
                let path = self
                    .environment
                    .settings
                    .get("search_path")
                    .map_or("", String::as_str);
                let path = path
                    .split(',')
                    .map(|schema| schema.trim().trim_matches('"'))
                    .filter(|schema| !["", "$user"].contains(schema));
                self.array(
                    implicit
                        .then_some("pg_catalog")
                        .into_iter()
                        .chain(path)
                        .map(Expr::text)
                        .collect(),
                )?
            }
            // Access is granted by API keys, which hide the tables that they do not cover.
            (
                "pg_type_is_visible"
                | "pg_function_is_visible"
                | "pg_collation_is_visible"
                | "pg_has_role",
                _,
            ) => Expr::literal(Type::Bool, true),
            _ if name.starts_with("has_") && name.ends_with("_privilege") => {
                Expr::literal(Type::Bool, true)
            }
            ("pg_table_is_visible", [_]) => {
                let is_visible = |name: &Name, _| Value::from(self.is_visible(name));
                let function = self.by_oid(name, Type::Bool, is_visible);
                self.external(function, arguments.to_vec())?
            }
            ("pg_table_size" | "pg_relation_size" | "pg_total_relation_size", [_]) => {
                let function = self.by_oid(name, Type::Int64, |_, bytes| Value::Int(bytes.into()));
                self.external(function, arguments.to_vec())?
            }
            ("to_regclass" | "to_regtype" | "to_regnamespace", [text]) => {
                let subtype = parse_sql_type(&name["to_".len()..])?.subtype;
                let mut function = self.object_lookup(subtype)?;
                let run = function.run;
                function.run = Box::new(move |name| Ok(run(name).unwrap_or_default()));
                self.external(function, vec![text.clone()])?
            }
            _ => return Ok(None),
        }))
    }

    /// Returns whether the search path finds a relation without its schema.
    fn is_visible(&self, name: &Name) -> bool {
        self.qualified(&Name::new("", &name.table)) == *name
    }

    /// Creates a function from the OID of a relation to a property of its name and size.
    fn by_oid(
        &self,
        name: &str,
        result: Type,
        property: impl Fn(&Name, u64) -> Value,
    ) -> ExternalFunction {
        let listed = self.catalog.listed().into_iter();
        let values: BTreeMap<i128, Value> = listed
            .map(|(name, oid, bytes)| (oid.into(), property(&name, bytes)))
            .collect();
        ExternalFunction::new(name, &[SqlType::REGCLASS], result.into(), move |oid| {
            Ok(values.get(&oid[0].int()).cloned().into())
        })
    }

    /// Returns the function that finds the OID of a named object.
    fn object_lookup(&self, subtype: Subtype) -> Result<ExternalFunction> {
        let ty = Type::Int64.with(subtype);
        let function = |run: Box<Lookup>| {
            ExternalFunction::new(&ty.to_string(), &[Type::Text.into()], ty, move |name| {
                let name = name[0].text();
                name.parse().or_else(|_| run(&name)).map(Value::from)
            })
        };
        match subtype {
            Subtype::RegType => Ok(function(Box::new(|name| match name {
                "trigger" => Ok(TRIGGER_OID),
                _ => Ok(parse_sql_type(name)?.oid().into()),
            }))),
            Subtype::RegClass => {
                let mut oids = BTreeMap::new();
                for (name, oid, _) in self.catalog.listed() {
                    oids.extend(
                        self.is_visible(&name)
                            .then(|| (Name::new("", &name.table), oid)),
                    );
                    oids.insert(name, oid);
                }
                Ok(function(Box::new(move |name| {
                    let name = parse_name(name)?;
                    oids.get(&name).copied().ok_or_else(|| {
                        ErrorKind::NoTable.because(format!("table {name} does not exist"))
                    })
                })))
            }
            _ => self
                .catalog
                .function(&format!("{ty}in"), 1)
                .ok_or_else(|| Error::unsupported(format!("type {ty}"))),
        }
    }

    /// Converts the name of an object to its OID.
    pub(super) fn object_id_of(&mut self, name: Expr, subtype: Subtype) -> Result<Expr> {
        self.external(self.object_lookup(subtype)?, vec![name])
    }

    /// Converts the OID of an object to its name. An unknown OID is shown as a number.
    pub(super) fn object_name_of(&mut self, oid: Expr) -> Result<Expr> {
        let ty = oid.sql_type();
        let oid = oid.refined(Subtype::Oid);
        let name = match ty.subtype {
            Subtype::RegType => {
                self.call("format_type", vec![oid.clone(), Expr::null(Type::Int64)])?
            }
            Subtype::RegClass => {
                let function = self.by_oid("regclassout", Type::Text, |name, _| {
                    if self.is_visible(name) {
                        quote(&name.table).into()
                    } else {
                        format!("{}.{}", quote(&name.schema), quote(&name.table)).into()
                    }
                });
                self.external(function, vec![oid.clone()])?
            }
            _ => self.call(&format!("{ty}out"), vec![oid.clone()])?,
        };
        self.coalesce(vec![name, oid.cast(Type::Text)])
    }
}
