//! The tables visible to a statement: user tables, tables of other services, and system catalogues.

mod system;

use crate::{
    Columns,
    access::{check_table, visible},
    handle::{READS, error_of},
};
use holdfast_api::auth::Identity;
use holdfast_columnar::{
    self as columnar,
    sql::{
        self, Batch, Dialect, Environment, ErrorKind, Field, Moment, Name, Planner, Reservation,
        Result, Statement, Table, Type, Value,
    },
};
use std::{cell::Cell, collections::BTreeMap};

/// The schema that exposes the data of other services.
const OWN: &str = "holdfast";
/// The base of the PostgreSQL OIDs of user tables.
const FIRST_OID: i64 = 16_384;

/// Returns whether this is a system schema, in which tables cannot be created.
pub(crate) fn is_system(schema: &str) -> bool {
    [OWN, "pg_catalog", "information_schema", "system"].contains(&schema.to_lowercase().as_str())
}

/// Returns the tables, without the hidden placeholders for empty schemas.
pub(crate) fn user_tables(
    catalog: &columnar::Catalog,
) -> impl Iterator<Item = (&Name, &columnar::Table)> {
    catalog.tables().filter(|(name, _)| !name.is_schema())
}

/// Qualifies a name with the first schema in the search path that has such a table, or else with the first schema.
pub(crate) fn qualify(catalog: &columnar::Catalog, search_path: &[String], name: &Name) -> Name {
    let mut candidates = search_path.iter().map(|schema| name.within(schema));
    candidates
        .find(|name| catalog.find(name).is_ok())
        .unwrap_or_else(|| name.within(&search_path[0]))
}

pub(crate) struct Scene {
    pub columns: Columns,
    pub catalog: columnar::Catalog,
    pub environment: Environment,
    identity: Identity,
    search_path: Vec<String>,
    /// The loaded tables of other services, by their index in the node's list.
    own: BTreeMap<usize, Table>,
    /// The index of such a table that the statement references but that is not loaded yet.
    wanted: Cell<Option<usize>>,
}

impl Scene {
    pub fn new(
        columns: &Columns,
        identity: &Identity,
        catalog: columnar::Catalog,
        environment: Environment,
        search_path: Vec<String>,
    ) -> Scene {
        Scene {
            columns: columns.clone(),
            identity: identity.clone(),
            catalog: visible(identity, catalog),
            environment,
            search_path,
            own: BTreeMap::new(),
            wanted: Cell::new(None),
        }
    }

    /// Finds a user table.
    pub fn stored(&self, name: &Name) -> Result<(&Name, &columnar::Table)> {
        let name = qualify(&self.catalog, &self.search_path, name);
        match is_system(&name.schema) {
            true => Err(ErrorKind::Invalid.because(format!(
                "tables in schema {} are read-only and have no history",
                name.schema
            ))),
            false => self.catalog.find(&name),
        }
    }

    /// Evaluates the default value of a column.
    pub fn constant(&self, default: &str, field: &Field) -> Result<Value> {
        Planner::constant(self, &self.environment, default, field)
    }

    pub fn take_wanted(&mut self) -> Option<usize> {
        self.wanted.take()
    }

    /// Loads a table of another service.
    pub async fn load(&mut self, wanted: usize, memory: &mut Reservation) -> Result<()> {
        let columns = self.columns.clone();
        let (own, mut batches, mut last) = (&columns.own[wanted], Vec::new(), None);
        self.identity.check(own.scope).map_err(error_of)?;
        loop {
            let mut rows = (own.page)(last).await.map_err(error_of)?;
            let batch = Batch::of(own.fields.iter().map(|field| field.ty), &rows);
            memory.grow(&columns.budget, batch.size())?;
            batches.push(batch);
            last = rows.pop();
            if last.is_none() {
                self.own.insert(
                    wanted,
                    Table::in_memory(format!("{OWN}.{}", own.name), own.fields.clone(), batches),
                );
                return Ok(());
            }
        }
    }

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
                    .filter(|_| schema == OWN);
                let stored = user_tables(&self.catalog)
                    .filter(|(name, _)| name.schema == schema)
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
                    .map(|schema| vec![self.spelt(schema).into()])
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
                let columns: Vec<(Field, Option<String>)> = match self.stored(name) {
                    Ok((_, table)) => table
                        .schema()
                        .columns
                        .iter()
                        .map(|column| (column.field.clone(), column.default.clone()))
                        .collect(),
                    Err(_) => sql::Catalog::table(self, name, None)?
                        .fields
                        .into_iter()
                        .map(|field| (field, None))
                        .collect(),
                };
                let row = |(field, default): (Field, Option<String>)| match self.environment.dialect
                {
                    Dialect::Postgres => [
                        field.name,
                        field.ty.to_string(),
                        if field.nullable { "" } else { "not null" }.into(),
                        default.unwrap_or_default(),
                    ]
                    .map(Value::from)
                    .to_vec(),
                    Dialect::ClickHouse => [
                        &*field.name,
                        &crate::clickhouse::type_name(&field),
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

    /// Returns the schemas that were created or have tables, and the default schema.
    pub fn schemas(&self) -> Vec<&str> {
        let all: std::collections::BTreeSet<&str> = self
            .catalog
            .tables()
            .map(|(name, _)| name.schema.as_str())
            .chain([Name::PUBLIC])
            .collect();
        all.into_iter().collect()
    }

    /// Returns the name of a schema in the statement's dialect.
    fn spelt<'a>(&self, schema: &'a str) -> &'a str {
        if schema == Name::PUBLIC && self.environment.dialect == Dialect::ClickHouse {
            "default"
        } else {
            schema
        }
    }

    /// Returns the qualified name of a system table, or `None` for a user table.
    fn system_name(&self, name: &Name) -> Option<String> {
        match name.schema.as_str() {
            "" if name.table.starts_with("pg_") && self.stored(name).is_err() => {
                Some(format!("pg_catalog.{}", name.table))
            }
            _ => Some(qualify(&self.catalog, &self.search_path, name))
                .filter(|name| is_system(&name.schema))
                .map(|name| format!("{}.{}", name.schema, name.table).to_lowercase()),
        }
    }
}

impl sql::Catalog for Scene {
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table> {
        let Some(full) = self.system_name(name).filter(|_| moment.is_none()) else {
            let (name, table) = self.stored(name)?;
            check_table(&self.identity, READS, name)?;
            return table.view(name, moment);
        };
        match self
            .columns
            .own
            .iter()
            .position(|own| format!("{OWN}.{}", own.name) == full)
        {
            Some(at) => self.own.get(&at).cloned().ok_or_else(|| {
                self.wanted.set(Some(at));
                ErrorKind::Unavailable.because(format!("{full} has not been loaded yet"))
            }),
            None => system::table(self, &full)
                .ok_or_else(|| ErrorKind::NoTable.because(format!("table {name} does not exist"))),
        }
    }

    fn qualify(&self, name: &Name) -> Name {
        match self.system_name(name) {
            Some(full) if full.starts_with("pg_catalog.") => name.within("pg_catalog"),
            _ => qualify(&self.catalog, &self.search_path, name),
        }
    }

    fn listed(&self) -> Vec<(Name, i64, u64)> {
        user_tables(&self.catalog)
            .map(|(name, table)| (name.clone(), FIRST_OID + table.id as i64, table.files().1))
            .collect()
    }

    fn is_always_empty(&self, name: &Name) -> bool {
        self.system_name(name).is_some_and(|full| {
            system::ALWAYS_EMPTY
                .split_whitespace()
                .any(|empty| full.rsplit('.').next() == Some(empty))
        })
    }
}
