//! The relations visible to a statement: those of users, tables of other services, and system catalogues.

mod definitions;
mod functions;
mod postgres;
mod relations;
mod sequences;
mod show;
mod standard;
mod system;
mod views;

use crate::{
    Columns,
    access::{READS, check_table, visible},
    activity::Activity,
    error::error_of,
    settings::Settings,
};
use holdfast_api::{Scope, auth::Identity};
use holdfast_columnar::Temporary;
use holdfast_sql::{
    Batch, Dialect, Environment, ErrorKind, ExternalFunction, Moment, Name, Planner, Reservation,
    Result, Table, View, command::RelationKind,
};
pub(crate) use relations::{MAX_CHECKS, MAX_KEYS};
pub(crate) use sequences::{Sequences, UsedValues};
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};
pub(crate) use system::column_ids;
pub(crate) use views::{Fixed, Recorder, Sources, plan};

/// The schema that exposes the data of other services.
const SERVICE_SCHEMA: &str = "holdfast";

/// Returns whether this is a system schema, in which tables cannot be created.
pub(crate) fn is_system(schema: &str) -> bool {
    [SERVICE_SCHEMA, "pg_catalog", "information_schema", "system"]
        .iter()
        .any(|system| system.eq_ignore_ascii_case(schema))
}

/// Returns the relations, without the hidden placeholders for empty schemas.
pub(crate) fn user_relations(
    catalog: &holdfast_columnar::Catalog,
) -> impl Iterator<Item = (&Name, &holdfast_columnar::Table)> {
    catalog.tables().filter(|(name, _)| !name.is_schema())
}

/// Returns the relations that store rows.
pub(crate) fn user_tables(
    catalog: &holdfast_columnar::Catalog,
) -> impl Iterator<Item = (&Name, &holdfast_columnar::Table)> {
    user_relations(catalog).filter(|(_, table)| {
        matches!(
            table.schema().kind(),
            RelationKind::Table | RelationKind::MaterializedView
        )
    })
}

/// Returns a name in SQL syntax, always with its schema.
pub(crate) fn qualified(name: &Name) -> String {
    format!(
        "{}.{}",
        holdfast_sql::quote(&name.schema),
        holdfast_sql::quote(&name.table)
    )
}

/// The relations that a client can see, and how it names them.
#[derive(Clone)]
pub(crate) struct Names {
    pub catalog: holdfast_columnar::Catalog,
    pub identity: Identity,
    temporary: Temporary,
    search_path: Vec<String>,
}

impl Names {
    pub fn new(
        identity: &Identity,
        stored: holdfast_columnar::Catalog,
        temporary: &Temporary,
        search_path: Vec<String>,
    ) -> Names {
        Names {
            catalog: temporary.over(visible(identity, stored)),
            identity: identity.clone(),
            temporary: temporary.clone(),
            search_path,
        }
    }

    /// Qualifies a name with the first schema that has such a relation, or else with the first schema in the search path.
    pub fn qualify(&self, name: &Name) -> Name {
        let temporary = Some(name.within(Temporary::SCHEMA))
            .filter(|name| self.temporary.catalog().get(name).is_some());
        let mut candidates = self.search_path.iter().map(|schema| name.within(schema));
        temporary
            .or_else(|| candidates.find(|name| self.catalog.lookup(name).is_some()))
            .unwrap_or_else(|| name.within(&self.search_path[0]))
    }

    /// Finds a user's relation.
    pub fn stored(&self, name: &Name) -> Result<(&Name, &holdfast_columnar::Table)> {
        let name = self.qualify(name);
        if is_system(&name.schema) {
            Err(ErrorKind::Invalid.because(format!(
                "tables in schema {} are read-only and have no history",
                name.schema
            )))
        } else {
            self.catalog.find(&name)
        }
    }

    /// Returns whether the relation with this qualified name is temporary, or would be if it were created.
    pub fn is_temporary(&self, name: &Name) -> bool {
        name.schema == Temporary::SCHEMA
            && (self.temporary.catalog().get(name).is_some() || self.catalog.get(name).is_none())
    }

    /// Checks that the client has a scope for a relation.
    pub fn check(&self, scope: Scope, name: &Name) -> Result<()> {
        if self.is_temporary(name) {
            Ok(())
        } else {
            check_table(&self.identity, scope, name)
        }
    }
}

/// A call of `set_config`: the name, the value, and whether it is local to the transaction.
pub(crate) type ConfigCall = (String, String, bool);

/// The context of one statement.
pub(crate) struct StatementContext {
    pub columns: Columns,
    /// The relations that the statement may read and write.
    pub names: Arc<Names>,
    /// Those that the catalogue and its functions reveal. They are fewer in a job that enforces a constraint or a view.
    pub client: Arc<Names>,
    /// Whether the statement's changes to sequences will be committed.
    pub writes: bool,
    /// All relations, including those that the client cannot see.
    pub all: holdfast_columnar::Catalog,
    pub environment: Environment,
    pub settings: Settings,
    pub activity: Arc<Activity>,
    pub sequences: Arc<Sequences>,
    pub state: StatementState,
}

#[derive(Default)]
pub(crate) struct StatementState {
    /// Whether the statement has a call of `set_config`, and the calls that have run.
    pub sets_config: Cell<bool>,
    pub config_calls: Arc<Mutex<Vec<ConfigCall>>>,
    /// The table of another service that the session must load, by its index in the node's list.
    pub missing: Cell<Option<usize>>,
    /// The loaded tables of other services.
    own: BTreeMap<usize, Table>,
}

impl StatementContext {
    pub fn planner(&self) -> Planner<'_> {
        Planner::new(self, &self.environment)
    }

    /// Finds a user's relation.
    pub fn stored(&self, name: &Name) -> Result<(&Name, &holdfast_columnar::Table)> {
        self.names.stored(name)
    }

    /// Finds a relation, or the destination of a materialized view that has one.
    pub fn storage(&self, name: &Name) -> Result<(&Name, &holdfast_columnar::Table)> {
        let found = self.stored(name)?;
        let destination = found
            .1
            .schema()
            .details
            .view
            .as_ref()
            .and_then(|view| view.destination.as_ref());
        destination.map_or(Ok(found), |destination| self.stored(destination))
    }

    /// Ends the attempt, so that the session can load a table of another service and try again.
    fn request_dependency(&self, dependency: usize) -> holdfast_sql::Error {
        self.state.missing.set(Some(dependency));
        ErrorKind::Unavailable.because("the statement needs data that has not been loaded yet")
    }

    pub async fn fetch(&mut self, dependency: usize, memory: &mut Reservation) -> Result<()> {
        let columns = self.columns.clone();
        let own = &columns.own[dependency];
        let mut batches = Vec::new();
        let mut last = None;
        self.names.identity.check(own.scope).map_err(error_of)?;
        loop {
            let mut rows = (own.page)(last).await.map_err(error_of)?;
            let batch = Batch::of(own.fields.iter().map(|field| field.ty), &rows);
            memory.grow(&columns.budget, batch.size())?;
            batches.push(batch);
            last = rows.pop();
            if last.is_none() {
                self.state.own.insert(
                    dependency,
                    Table::in_memory(
                        format!("{SERVICE_SCHEMA}.{}", own.name),
                        own.fields.clone(),
                        batches,
                    ),
                );
                return Ok(());
            }
        }
    }

    /// Returns the schemas that were created or have tables, and the default schema.
    pub fn schemas(&self) -> Vec<&str> {
        let used = self
            .client
            .catalog
            .tables()
            .map(|(name, _)| name.schema.as_str());
        BTreeSet::from_iter(used.chain([Name::PUBLIC]))
            .into_iter()
            .collect()
    }

    /// Returns the name of a schema in the statement's dialect.
    fn schema_in_dialect<'a>(&self, schema: &'a str) -> &'a str {
        if schema == Name::PUBLIC && self.environment.dialect == Dialect::ClickHouse {
            "default"
        } else {
            schema
        }
    }

    /// Returns the qualified name of a system table, or `None` for a user's relation.
    fn system_name(&self, name: &Name) -> Option<Name> {
        let found = self.names.qualify(name);
        if name.schema.is_empty()
            && name.table.starts_with("pg_")
            && self.names.catalog.lookup(&found).is_none()
        {
            return Some(name.within("pg_catalog"));
        }
        is_system(&found.schema)
            .then(|| Name::new(&found.schema.to_lowercase(), &found.table.to_lowercase()))
    }
}

impl holdfast_sql::Catalog for StatementContext {
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table> {
        let Some(full) = self.system_name(name).filter(|_| moment.is_none()) else {
            let (name, table) = self.storage(name)?;
            self.names.check(READS, name)?;
            return match table.schema().details.sequence {
                Some(sequence) => Ok(sequences::table(name, sequence)),
                None if table.schema().kind() == RelationKind::View => {
                    Err(ErrorKind::Invalid.because(format!("view {name} has no versions")))
                }
                None => table.view(name, moment),
            };
        };
        match self
            .columns
            .own
            .iter()
            .position(|own| full.schema == SERVICE_SCHEMA && own.name == full.table)
        {
            Some(at) => self
                .state
                .own
                .get(&at)
                .cloned()
                .ok_or_else(|| self.request_dependency(at)),
            None => system::table(self, &full)
                .ok_or_else(|| ErrorKind::NoTable.because(format!("table {name} does not exist"))),
        }
    }

    fn qualify(&self, name: &Name) -> Name {
        self.system_name(name)
            .unwrap_or_else(|| self.names.qualify(name))
    }

    fn view(&self, name: &Name) -> Result<Option<View<'_>>> {
        self.view_of(name, &|column| Some(column.field.name.clone()))
    }

    fn primary_key(&self, name: &Name) -> Vec<usize> {
        let (None, Ok((_, table))) = (self.system_name(name), self.storage(name)) else {
            return Vec::new();
        };
        let schema = table.schema();
        let key = schema
            .details
            .keys
            .iter()
            .find(|key| key.kind == holdfast_sql::command::KeyKind::Primary);
        key.map(|key| schema.column_indexes(&key.columns))
            .unwrap_or_default()
    }

    fn function(&self, name: &str, arguments: usize) -> Option<ExternalFunction> {
        functions::find(self, name, arguments)
    }

    fn listed(&self) -> Vec<(Name, i64, u64)> {
        let mut listed: Vec<_> = definitions::listed()
            .map(|table| (table.name.clone(), table.oid, 0))
            .collect();
        for relation in self.relations() {
            listed.push((
                relation.name.clone(),
                relation.oid,
                relation.table.files().1,
            ));
            listed.extend(
                relation
                    .keys()
                    .map(|(oid, key)| (Name::new(&relation.name.schema, &key.name), oid, 0)),
            );
        }
        listed
    }
}
