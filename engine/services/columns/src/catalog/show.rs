//! `SHOW`, `DESCRIBE` and `EXISTS`.

use super::{SERVICE_SCHEMA, StatementContext, user_relations};
use crate::clickhouse::types::type_name;
use holdfast_sql::{
    Dialect, ErrorKind, Field, Name, Result, SqlType, Statement, Table, Type, Value,
    command::RelationKind,
};

impl StatementContext {
    /// Returns the result of `SHOW`, `DESCRIBE` or `EXISTS`.
    pub fn show(&self, statement: &Statement) -> Result<Table> {
        let texts = |names: &[&str], rows: Vec<Vec<Value>>| {
            Table::of(
                "",
                names
                    .iter()
                    .map(|name| Field {
                        nullable: false,
                        ..Field::new(*name, Type::Text)
                    })
                    .collect(),
                &rows,
            )
        };
        Ok(match statement {
            Statement::ShowTables(schema) => {
                let schema = Name::new(schema.as_deref().unwrap_or_default(), "")
                    .within(&self.environment.schema)
                    .schema;
                let own = self
                    .columns
                    .own
                    .iter()
                    .map(|own| own.name)
                    .chain(["tables", "versions"])
                    .filter(|_| schema == SERVICE_SCHEMA);
                let stored = user_relations(&self.names.catalog)
                    .filter(|(name, table)| {
                        name.schema == schema && table.schema().kind() != RelationKind::Sequence
                    })
                    .map(|(name, _)| name.table.as_str());
                texts(
                    &["name"],
                    stored.chain(own).map(|name| vec![name.into()]).collect(),
                )
            }
            Statement::Show(name) if name == "databases" || name == "schemas" => texts(
                &["name"],
                self.schemas()
                    .into_iter()
                    .map(|schema| vec![self.schema_in_dialect(schema).into()])
                    .collect(),
            ),
            Statement::Show(name) => {
                let value =
                    self.environment.settings.get(name).ok_or_else(|| {
                        ErrorKind::Invalid.because(format!("unknown setting {name}"))
                    })?;
                texts(&[name], vec![vec![value.as_str().into()]])
            }
            Statement::Exists(name) => Table::of(
                "",
                vec![Field {
                    nullable: false,
                    ..Field::new("result", Type::Int16)
                }],
                &[vec![i64::from(self.stored(name).is_ok()).into()]],
            ),
            Statement::Describe(name) => {
                let columns: Vec<(Field, SqlType, Option<String>)> = match self.stored(name) {
                    Ok((_, table)) => table
                        .schema()
                        .columns
                        .iter()
                        .map(|column| {
                            (
                                column.field.clone(),
                                table.schema().type_of(column),
                                column.default.clone(),
                            )
                        })
                        .collect(),
                    Err(_) => {
                        let table = holdfast_sql::Catalog::table(self, name, None)?;
                        let column = |(at, field): (usize, &Field)| {
                            (field.clone(), field.ty.with(table.rows.subtype(at)), None)
                        };
                        table.fields[..table.fields.len() - table.hidden]
                            .iter()
                            .enumerate()
                            .map(column)
                            .collect()
                    }
                };
                let row = |(field, ty, default): (Field, SqlType, Option<String>)| match self
                    .environment
                    .dialect
                {
                    Dialect::Postgres => [
                        field.name,
                        ty.to_string(),
                        if field.nullable { "" } else { "not null" }.into(),
                        default.unwrap_or_default(),
                    ]
                    .map(Value::from)
                    .to_vec(),
                    Dialect::ClickHouse => [
                        &*field.name,
                        &type_name(&field, ty),
                        default.as_ref().map_or("", |_| "DEFAULT"),
                        &default.unwrap_or_default(),
                        "",
                        "",
                        "",
                    ]
                    .map(Value::from)
                    .to_vec(),
                };
                let names: &[&str] = match self.environment.dialect {
                    Dialect::Postgres => &["name", "type", "nulls", "default"],
                    Dialect::ClickHouse => &[
                        "name",
                        "type",
                        "default_type",
                        "default_expression",
                        "comment",
                        "codec_expression",
                        "ttl_expression",
                    ],
                };
                texts(names, columns.into_iter().map(row).collect())
            }
            _ => unreachable!("other statements run as queries or return no rows"),
        })
    }
}
