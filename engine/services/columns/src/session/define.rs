//! Builds the transaction steps for `CREATE`, `ALTER` and `DROP`.

use super::rows::{Changes, Effect, Filler, Sink};
use crate::{
    catalog::{Scene, is_system, user_tables},
    job::Job,
};
use holdfast_columnar::{
    Schema, Step,
    sql::{
        ErrorKind, Field, Name, Planner, Result, Type, Value, quote,
        statement::{Alteration, ColumnDefinition, Create, IfAbsent, IfThere},
    },
};
use std::sync::Arc;

/// Qualifies and validates the name of a new table.
pub(super) fn new_name(scene: &Scene, name: &Name) -> Result<Name> {
    let name = name.within(&scene.environment.schema);
    if is_system(&name.schema) {
        return Err(ErrorKind::Invalid.because(format!(
            "schema {} is reserved for system tables",
            name.schema
        )));
    }
    match [&name.schema, &name.table]
        .iter()
        .all(|part| (1..=255).contains(&part.len()) && !part.contains('\0'))
    {
        true => Ok(name),
        false => Err(ErrorKind::Invalid
            .because("a table name must be 1 to 255 bytes long and contain no NUL bytes")),
    }
}

fn add(scene: &Scene, schema: &mut Schema, column: &ColumnDefinition) -> Result<Value> {
    let missing = column.default.as_ref().map_or(Ok(Value::Null), |default| {
        scene.constant(default, &column.field)
    })?;
    schema.add(
        column.field.clone(),
        column.default.clone(),
        missing.clone(),
        scene.columns.options.mutant,
    )?;
    Ok(missing)
}

/// Builds the definition of a table with these columns.
pub(super) fn schema_of(scene: &Scene, fields: &[Field], sort_by: &[String]) -> Result<Schema> {
    let columns: Vec<_> = fields
        .iter()
        .map(|field| ColumnDefinition {
            field: Field::new(&field.name, field.ty),
            default: None,
        })
        .collect();
    defined(scene, &columns, sort_by)
}

fn defined(scene: &Scene, columns: &[ColumnDefinition], sort_by: &[String]) -> Result<Schema> {
    let mut schema = Schema::default();
    if columns.is_empty() {
        return Err(ErrorKind::Invalid.because("a table must have at least one column"));
    }
    columns
        .iter()
        .try_for_each(|column| add(scene, &mut schema, column).map(drop))?;
    schema.sort_by = sort_by
        .iter()
        .map(|name| Ok(schema.columns[schema.find(name)?].id))
        .collect::<Result<_>>()?;
    Ok(schema)
}

pub(super) fn create(job: &Job<'_, '_>, scene: &Scene, create: &Create) -> Result<Changes> {
    let (mut name, mut changes) = (new_name(scene, &create.name)?, Changes::new("CREATE TABLE"));
    match (scene.catalog.find(&name), create.if_there) {
        (Err(_), _) => {}
        (Ok((there, _)), IfThere::Fail) => {
            return Err(ErrorKind::Exists.because(format!("table {there} already exists")));
        }
        (Ok(_), IfThere::Skip) => return Ok(changes),
        (Ok((there, _)), IfThere::Replace) => {
            name = there.clone();
            changes
                .effects
                .push(Effect::Step(Step::Drop(there.clone())));
        }
    }
    let mut planner = Planner::new(scene, &scene.environment);
    let (mut schema, query) = match &create.query {
        Some(select) if create.columns.is_empty() => planner.query(select).and_then(|query| {
            Ok((
                schema_of(scene, &query.fields, &create.sort_by)?,
                Some(query),
            ))
        })?,
        select => {
            let schema = defined(scene, &create.columns, &create.sort_by)?;
            let targets: Vec<_> = schema
                .columns
                .iter()
                .map(|column| (column.field.clone(), column.missing.clone()))
                .collect();
            (
                schema,
                select
                    .as_ref()
                    .map(|select| planner.insertion(select, &targets))
                    .transpose()?,
            )
        }
    };
    schema.history = create.history.unwrap_or(schema.history);
    changes
        .effects
        .push(Effect::Step(Step::Create(name.clone(), schema.clone())));
    changes.notices.extend(create.has_keys.then(|| {
        "key constraints are not enforced: PRIMARY KEY only sets the sort order, and duplicates are allowed".to_owned()
    }));
    if let Some(query) = query {
        let filler =
            Filler::of_schema(scene, name, Arc::new(schema), &[])?.first(query.fields.len());
        changes.tag = "SELECT";
        Sink::new(job, filler).drain(query, &mut changes)?;
    }
    Ok(changes)
}

/// Creates a schema. A schema exists while it has tables, so this adds a hidden, unnamed table, which needs no new
/// command or storage format.
pub(super) fn create_schema(scene: &Scene, create: &Create) -> Result<Changes> {
    let schema = &create.name.schema;
    // The same rules apply as for the schema name of a new table.
    new_name(scene, &Name::new(schema, schema))?;

    let mut changes = Changes::new("CREATE SCHEMA");
    if !scene.schemas().contains(&schema.as_str()) {
        let columns = schema_of(scene, &[Field::new("schema", Type::Bool)], &[])?;
        changes
            .effects
            .push(Effect::Step(Step::Create(create.name.clone(), columns)));
    } else if create.if_there == IfThere::Fail {
        return Err(ErrorKind::Exists.because(format!("schema {} already exists", quote(schema))));
    }
    Ok(changes)
}

/// Drops a schema with its tables.
pub(super) fn drop_schema(scene: &Scene, schema: &str) -> Result<Changes> {
    let names = scene.catalog.tables().map(|(name, _)| name.clone());
    let names: Vec<Name> = names.filter(|name| name.schema == schema).collect();
    Ok(Changes {
        tag: "DROP SCHEMA",
        ..drop_tables(scene, &names, IfAbsent::Fail)?
    })
}

pub(super) fn drop_empty_schema(
    scene: &Scene,
    schema: &str,
    if_absent: IfAbsent,
) -> Result<Changes> {
    if let Some((table, _)) = user_tables(&scene.catalog).find(|(name, _)| name.schema == schema) {
        return Err(ErrorKind::Invalid.because(format!(
            "schema {} still contains table {table}; use DROP SCHEMA ... CASCADE to drop its tables too",
            quote(schema)
        )));
    }
    if if_absent == IfAbsent::Fail && !scene.schemas().contains(&schema) {
        return Err(ErrorKind::NoTable.because(format!("schema {} does not exist", quote(schema))));
    }
    drop_schema(scene, schema)
}

pub(super) fn drop_tables(scene: &Scene, names: &[Name], if_absent: IfAbsent) -> Result<Changes> {
    let mut changes = Changes::new("DROP TABLE");
    for name in names {
        match scene.stored(name) {
            Err(error) if error.kind == ErrorKind::NoTable && if_absent == IfAbsent::Skip => {}
            found => changes
                .effects
                .push(Effect::Step(Step::Drop(found?.0.clone()))),
        }
    }
    Ok(changes)
}

pub(super) fn alter(
    scene: &Scene,
    name: &Name,
    if_absent: IfAbsent,
    alterations: &[Alteration],
) -> Result<Changes> {
    let mut changes = Changes::new("ALTER TABLE");
    let (name, table) = match scene.stored(name) {
        Err(error) if error.kind == ErrorKind::NoTable && if_absent == IfAbsent::Skip => {
            return Ok(changes);
        }
        found => found?,
    };
    let (mut schema, mut renamed) = (Schema::clone(table.schema()), None);
    for alteration in alterations {
        match alteration {
            Alteration::Add(column, IfThere::Skip) if schema.find(&column.field.name).is_ok() => {}
            Alteration::Add(column, _) => {
                if add(scene, &mut schema, column)?.is_null() && !column.field.nullable {
                    return Err(ErrorKind::NotNull.because(format!(
                        "new column {} is NOT NULL and requires a DEFAULT",
                        quote(&column.field.name)
                    )));
                }
            }
            Alteration::Drop(column, IfAbsent::Skip) if schema.find(column).is_err() => {}
            Alteration::Drop(column, _) => {
                let dropped = schema.columns.remove(schema.find(column)?);
                if schema.sort_by.contains(&dropped.id) || schema.columns.is_empty() {
                    return Err(ErrorKind::Invalid.because(format!(
                        "cannot drop column {}: it is part of the sort key, or the table's only column",
                        quote(column)
                    )));
                }
            }
            Alteration::Rename(old, new) => {
                let at = schema.check_name(new).and_then(|()| schema.find(old))?;
                schema.columns[at].field.name.clone_from(new);
            }
            Alteration::RenameTable(new) => {
                renamed = Some(new_name(scene, &new.within(&name.schema))?)
            }
            Alteration::History(history) => schema.history = *history,
        }
    }
    changes.effects.extend(
        (schema != **table.schema()).then(|| Effect::Step(Step::Redefine(name.clone(), schema))),
    );
    changes.effects.extend(
        renamed
            .filter(|new| new != name)
            .map(|new| Effect::Step(Step::Rename(name.clone(), new))),
    );
    Ok(changes)
}
