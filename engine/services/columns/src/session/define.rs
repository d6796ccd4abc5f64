//! `CREATE TABLE`, `CREATE SEQUENCE` and `CREATE SCHEMA`.

use super::{
    drop,
    effects::{Changes, Effect, Followup},
    rows,
    sink::{Destination, Sink},
};
use crate::{
    access::READS,
    catalog::{MAX_CHECKS, MAX_KEYS, Sequences, StatementContext, is_system, qualified},
    job::Job,
};
use holdfast_columnar::{Schema, Sequence, Step, Temporary, UniqueKey};
use holdfast_sql::{
    Dialect, Error, ErrorKind, Field, Name, Result, SqlType, Subtype, Type, Value,
    command::{
        ColumnOptions, Constraint, Identity, KeyKind, Lifetime, SequenceOptions, TableOptions,
        Write,
    },
    quote, rename_column,
    statement::{ColumnDefinition, Create, IfThere, Target},
};

/// Qualifies and validates the name of a new relation.
pub(super) fn new_name(
    context: &StatementContext,
    name: &Name,
    lifetime: Lifetime,
) -> Result<Name> {
    let is_permanent = lifetime == Lifetime::Permanent;
    let name = name.within(if is_permanent {
        &context.environment.schema
    } else {
        Temporary::SCHEMA
    });
    let invalid = |message: String| Err(ErrorKind::Invalid.because(message));
    if is_system(&name.schema) {
        return invalid(format!(
            "schema {} is reserved for system tables",
            name.schema
        ));
    }
    if !is_permanent && !context.names.is_temporary(&name) {
        return invalid(format!(
            "a temporary relation cannot be created in schema {}",
            quote(&name.schema)
        ));
    }
    if context.names.is_temporary(&name) && context.environment.dialect == Dialect::ClickHouse {
        return Err(Error::unsupported(
            "a temporary table over HTTP, which has no sessions,",
        ));
    }
    if [&name.schema, &name.table]
        .iter()
        .all(|part| (1..=255).contains(&part.len()) && !part.contains('\0'))
    {
        Ok(name)
    } else {
        invalid("a table name must be 1 to 255 bytes long and contain no NUL bytes".into())
    }
}

/// Returns the name under which a relation is created, after dropping the one that it replaces. Returns `None` if the
/// statement is skipped.
pub(super) fn claim(
    context: &StatementContext,
    name: Name,
    if_there: IfThere,
    changes: &mut Changes,
) -> Result<Option<Name>> {
    match (context.names.catalog.lookup(&name), if_there) {
        (None, _) => Ok(Some(name)),
        (Some((existing, _)), IfThere::Fail) => {
            Err(ErrorKind::Exists.because(format!("table {existing} already exists")))
        }
        (Some(_), IfThere::Skip) => Ok(None),
        (Some((existing, _)), IfThere::Replace) => {
            drop::relation(context, existing, changes).map(|()| Some(existing.clone()))
        }
    }
}

/// Builds the definition of a table with these columns.
pub(super) fn schema_of(columns: impl IntoIterator<Item = (Field, SqlType)>) -> Result<Schema> {
    let mut schema = Schema::default();
    columns
        .into_iter()
        .try_for_each(|(field, ty)| add_plain(&mut schema, field, ty.subtype))?;
    if schema.columns.is_empty() {
        Err(ErrorKind::Invalid.because("a table must have at least one column"))
    } else {
        Ok(schema)
    }
}

pub(super) fn add_plain(schema: &mut Schema, field: Field, subtype: Subtype) -> Result<()> {
    schema.add(field, None, Value::Null)?;
    schema
        .details
        .change_column(schema.columns[schema.columns.len() - 1].id, |column| {
            column.subtype = subtype
        });
    Ok(())
}

pub(super) fn ids_of(schema: &Schema, names: &[String]) -> Result<Vec<u32>> {
    names
        .iter()
        .map(|name| Ok(schema.columns[schema.find(name)?].id))
        .collect()
}

/// Returns whether the text of an expression refers to a column.
pub(super) fn uses_column(sql: &str, dialect: Dialect, column: &str) -> bool {
    !rename_column(sql, dialect, column, "\0").is_ok_and(|renamed| renamed == sql)
}

/// Returns the first of `base`, `base1`, `base2` and so on that is free.
fn numbered(base: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let base = &base[..base.floor_char_boundary(240)];
    let mut names = (0..).map(|number| {
        if number == 0 {
            base.to_owned()
        } else {
            format!("{base}{number}")
        }
    });
    names
        .find(|name| !is_taken(name))
        .expect("the names have no end")
}

/// The definition of a relation that a statement creates or changes.
pub(super) struct Definition<'a> {
    pub context: &'a StatementContext,
    pub name: Name,
    pub schema: Schema,
    pub changes: Changes,
}

impl Definition<'_> {
    /// Adds a column. Returns whether existing rows need different default values.
    pub fn add_column(
        &mut self,
        column: &ColumnDefinition,
        options: &ColumnOptions,
    ) -> Result<bool> {
        add_plain(&mut self.schema, column.field.clone(), options.subtype)?;
        let at = self.schema.columns.len() - 1;
        self.schema.columns[at].default.clone_from(&column.default);
        self.schema
            .details
            .change_column(self.schema.columns[at].id, |column| {
                column.comment.clone_from(&options.comment)
            });
        if let Some((identity, options)) = &options.identity {
            self.add_identity(at, *identity, options)?;
        }
        let missing = self.default_value(at)?;
        self.schema.columns[at].missing = missing.clone().unwrap_or_default();
        Ok(missing.is_none())
    }

    /// Checks the default of a column, and returns it if it is constant.
    pub fn default_value(&self, at: usize) -> Result<Option<Value>> {
        match self.schema.columns[at].default {
            None => Ok(Some(Value::Null)),
            Some(_) => self
                .context
                .planner()
                .default_value(&self.schema.rules(&self.name).columns[at]),
        }
    }

    pub fn add_identity(
        &mut self,
        at: usize,
        identity: Identity,
        options: &SequenceOptions,
    ) -> Result<()> {
        let column = &mut self.schema.columns[at];
        let schema = &self.name.schema;
        let is_taken = |name: &str| self.context.all.lookup(&Name::new(schema, name)).is_some();
        let generated = || {
            Name::new(
                schema,
                &numbered(
                    &format!("{}_{}_seq", self.name.table, column.field.name),
                    is_taken,
                ),
            )
        };
        let name = new_name(
            self.context,
            &options
                .name
                .as_ref()
                .map_or_else(generated, |name| name.within(schema)),
            Lifetime::Permanent,
        )?;
        column.default = Some(format!(
            "nextval('{}')",
            qualified(&name).replace('\'', "''")
        ));
        self.schema.details.change_column(column.id, |column| {
            column.identity = Some((identity, name.clone()))
        });
        self.changes.step(Step::Create(name, sequence(options)?));
        Ok(())
    }

    pub fn has_constraint(&self, name: &str) -> bool {
        let details = &self.schema.details;
        details.keys.iter().any(|key| key.name == name)
            || details.checks.iter().any(|(own, _)| own == name)
    }

    pub fn add_constraint(&mut self, constraint: &Constraint) -> Result<()> {
        let named = |explicit: &Option<String>, suffix: &str| match explicit {
            Some(name) if self.has_constraint(name) => {
                Err(ErrorKind::Exists.because(format!("constraint {} already exists", quote(name))))
            }
            Some(name) => Ok(name.clone()),
            None => Ok(numbered(&format!("{}_{suffix}", self.name.table), |name| {
                self.has_constraint(name)
            })),
        };
        match constraint {
            Constraint::Key(name, kind, columns) => {
                let is_primary = *kind == KeyKind::Primary;
                let indexes = self.schema.rules(&self.name).column_indexes(columns)?;
                if is_primary
                    && self
                        .schema
                        .details
                        .keys
                        .iter()
                        .any(|key| key.kind == KeyKind::Primary)
                {
                    return Err(ErrorKind::Invalid
                        .because(format!("table {} can have only one primary key", self.name)));
                }
                let suffix = format!(
                    "{}_{}",
                    columns.join("_"),
                    if *kind == KeyKind::Index {
                        "idx"
                    } else {
                        "key"
                    }
                );
                let key = UniqueKey::new(
                    named(name, if is_primary { "pkey" } else { &suffix })?,
                    *kind,
                    ids_of(&self.schema, columns)?,
                );
                indexes
                    .into_iter()
                    .for_each(|at| self.schema.columns[at].field.nullable &= !is_primary);
                self.schema.details.keys.push(key);
            }
            Constraint::Check(name, sql) => {
                self.schema
                    .details
                    .checks
                    .push((named(name, "check")?, sql.clone()));
                self.context
                    .planner()
                    .checks(&self.schema.rules(&self.name))?;
            }
            _ => self
                .changes
                .notices
                .push("foreign keys and deferrable constraints are not enforced".to_owned()),
        }
        if self.schema.details.keys.len() > MAX_KEYS
            || self.schema.details.checks.len() > MAX_CHECKS
        {
            Err(ErrorKind::Limit.because(format!(
                "a table can have at most {MAX_KEYS} keys and {MAX_CHECKS} checks"
            )))
        } else {
            Ok(())
        }
    }

    /// Applies the clauses after the columns.
    pub fn apply_options(&mut self, create: &Create, options: &TableOptions) -> Result<()> {
        options
            .constraints
            .iter()
            .try_for_each(|constraint| self.add_constraint(constraint))?;
        if !create.sort_by.is_empty() {
            self.schema.sort_by = ids_of(&self.schema, &create.sort_by)?;
        }
        self.schema.history = create.history.unwrap_or(self.schema.history);
        if let Some(version) = &options.replacing {
            self.schema.details.replacing = Some(ids_of(&self.schema, version.as_slice())?.pop());
            self.schema.details.partition_by = options
                .partition_by
                .clone()
                .filter(|key| self.splits_sort_keys(key));
        }
        let details = &mut self.schema.details;
        details.ttl = options.ttl.clone();
        details.comment = options.comment.clone();
        Ok(())
    }

    /// Returns whether rows with the same sort key can be in different partitions.
    fn splits_sort_keys(&self, partition_key: &str) -> bool {
        let mut columns = self.schema.columns.iter();
        columns.any(|column| {
            !self.schema.sort_by.contains(&column.id)
                && uses_column(partition_key, Dialect::ClickHouse, &column.field.name)
        })
    }

    /// Adds the step that creates the relation.
    pub fn create(mut self, lifetime: Lifetime) -> (Destination, Changes) {
        self.changes
            .step(Step::Create(self.name.clone(), self.schema.clone()));
        self.changes.effects.extend(
            (lifetime == Lifetime::Transaction).then(|| Effect::DropOnCommit(self.name.clone())),
        );
        if self.schema.details.partition_by.is_some() {
            // Planning the deletion validates the partition key.
            self.changes
                .followups
                .push(Followup::DeleteReplaced(self.name.clone()));
        }
        if self.schema.details.ttl.is_some() {
            self.changes
                .followups
                .push(Followup::CheckRows(self.name.clone()));
        }
        (Destination::new(self.name, self.schema), self.changes)
    }

    /// Copies the columns of a relation, and optionally their defaults, comments and constraints.
    fn copy(&mut self, original: &Name, copies_all: bool) -> Result<()> {
        let (name, table) = self.context.stored(original)?;
        self.context.names.check(READS, name)?;
        let original = table.schema();
        for column in &original.columns {
            let details = original.details.column(column.id);
            let mut options = ColumnOptions {
                subtype: details.subtype,
                ..ColumnOptions::default()
            };
            if copies_all {
                options.comment.clone_from(&details.comment);
                options.identity = details
                    .identity
                    .as_ref()
                    .map(|(identity, _)| (*identity, SequenceOptions::default()));
            }
            self.add_column(
                &ColumnDefinition {
                    field: column.field.clone(),
                    default: column.default.clone().filter(|_| copies_all),
                },
                &options,
            )?;
        }
        if copies_all {
            let names = |ids: &[u32]| {
                original
                    .column_indexes(ids)
                    .into_iter()
                    .map(|at| original.columns[at].field.name.clone())
                    .collect()
            };
            original.details.keys.iter().try_for_each(|key| {
                self.add_constraint(&Constraint::Key(None, key.kind, names(&key.columns)))
            })?;
            self.schema
                .details
                .checks
                .clone_from(&original.details.checks);
            self.schema.sort_by = ids_of(&self.schema, &original.sorting_key())?;
        }
        Ok(())
    }
}

pub(super) fn create(
    job: &Job<'_, '_>,
    context: &StatementContext,
    create: &Create,
    options: &TableOptions,
) -> Result<Changes> {
    let mut changes = Changes::new("CREATE TABLE");
    let Some(name) = claim(
        context,
        new_name(context, &create.name, options.lifetime)?,
        create.if_there,
        &mut changes,
    )?
    else {
        return Ok(changes);
    };
    let mut table = Definition {
        context,
        name,
        schema: Schema::default(),
        changes,
    };
    if let Some((original, copies_all)) = &options.like {
        table.copy(original, *copies_all)?;
    }
    for (column, options) in create.columns.iter().zip(&options.columns) {
        table.add_column(column, options)?;
    }
    let mut query = None;
    if table.schema.columns.is_empty() {
        query = create
            .query
            .as_ref()
            .map(|select| context.planner().stored_query(select))
            .transpose()?;
        let columns = query
            .iter()
            .flat_map(|query| query.fields.iter().zip(&query.types));
        table.schema =
            schema_of(columns.map(|(field, ty)| (Field::new(&field.name, field.ty), *ty)))?;
    }
    table.apply_options(create, options)?;

    let (table, mut changes) = table.create(options.lifetime);
    match (query, create.query.as_ref().filter(|_| !options.is_empty)) {
        (_, None) => return Ok(changes),
        (Some(query), _) => Sink::new(job, context, table)?.drain(query, &mut changes)?,
        (None, Some(select)) => {
            let insert = Write::insert(
                Target {
                    table: table.name.clone(),
                    columns: Vec::new(),
                },
                select.clone(),
            );
            let plan = context
                .planner()
                .write(&insert, &table.schema.rules(&table.name))?;
            rows::run(job, context, &plan, table, &mut changes)?;
        }
    }
    Ok(Changes {
        tag: "SELECT",
        ..changes
    })
}

fn sequence(options: &SequenceOptions) -> Result<Schema> {
    let mut schema = schema_of(
        Sequences::fields()
            .into_iter()
            .map(|field| (field.clone(), field.ty.into())),
    )?;
    let mut sequence = Sequence::default();
    sequence.start = options.start.unwrap_or(1);
    sequence.increment = options.increment.unwrap_or(1);
    sequence.last = sequence.start;
    schema.details.sequence = Some(sequence);
    schema.history = 0;
    Ok(schema)
}

pub(super) fn create_sequence(
    context: &StatementContext,
    name: &Name,
    if_there: IfThere,
    options: &SequenceOptions,
) -> Result<Changes> {
    let mut changes = Changes::new("CREATE SEQUENCE");
    let Some(name) = claim(
        context,
        new_name(context, name, Lifetime::Permanent)?,
        if_there,
        &mut changes,
    )?
    else {
        return Ok(changes);
    };
    let definition = Definition {
        context,
        name,
        schema: sequence(options)?,
        changes,
    };
    Ok(definition.create(Lifetime::Permanent).1)
}

/// Creates a schema. A schema exists while it has tables, so this adds a hidden, unnamed table, which needs no new
/// command or storage format.
pub(super) fn create_schema(context: &StatementContext, create: &Create) -> Result<Changes> {
    let schema = &create.name.schema;
    // The same rules apply as for the schema name of a new table.
    new_name(context, &Name::new(schema, schema), Lifetime::Permanent)?;

    let mut changes = Changes::new("CREATE SCHEMA");
    if !context.schemas().contains(&schema.as_str()) {
        changes.step(Step::Create(
            create.name.clone(),
            schema_of([(Field::new("schema", Type::Bool), Type::Bool.into())])?,
        ));
    } else if create.if_there == IfThere::Fail {
        return Err(ErrorKind::Exists.because(format!("schema {} already exists", quote(schema))));
    }
    Ok(changes)
}
