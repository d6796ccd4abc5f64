//! Creates views, and keeps materialized views up to date.

use super::{
    define::{Definition, add_plain, claim, new_name},
    effects::{Changes, Effect, Followup},
    rows,
    sink::{Destination, Sink},
};
use crate::{
    access::WRITES,
    catalog::{Recorder, Sources, StatementContext},
    job::Job,
};
use holdfast_columnar::{Details, Schema, Step, ViewDefinition};
use holdfast_sql::{
    Batch, Condition, Dialect, Error, ErrorKind, Field, Name, Planner, Query, Result, cast,
    command::{CreateView, Lifetime, RelationKind, Write},
    statement::IfThere,
};

/// Plans the query of a new view, and records what it reads.
fn definition(context: &StatementContext, create: &CreateView) -> Result<(ViewDefinition, Query)> {
    let recorder = Recorder {
        context,
        sources: Default::default(),
    };
    let mut planner = Planner::new(&recorder, &context.environment);
    let query = planner.stored_query(create.create.query.as_ref().expect("a view has a query"))?;
    if !planner.parameters().is_empty() {
        return Err(ErrorKind::Invalid.because("a view cannot have parameters"));
    }

    let mut view = ViewDefinition {
        sql: create.sql.clone(),
        sources: recorder.sources.take(),
        is_clickhouse: create.dialect == Dialect::ClickHouse,
        is_materialized: create.is_materialized,
        ..ViewDefinition::default()
    };
    if let Some(source) = view.trigger()
        && context.stored(source)?.1.schema().kind() == RelationKind::View
    {
        return Err(Error::unsupported(
            "a materialized view that reads from a view first",
        ));
    }
    if let Some(destination) = &create.destination {
        let table = rows::writable(context, destination)?;
        context.names.check(WRITES, &table.name)?;
        table
            .schema
            .rules(&table.name)
            .column_indexes(query.fields.iter().map(|field| &field.name))?;
        view.destination = Some(table.name);
    }
    Ok((view, query))
}

pub(super) fn create(
    job: &Job<'_, '_>,
    context: &StatementContext,
    create: &CreateView,
) -> Result<Changes> {
    let mut changes = Changes::new(if create.is_materialized {
        "CREATE MATERIALIZED VIEW"
    } else {
        "CREATE VIEW"
    });
    let (view, query) = definition(context, create)?;
    if create.column_names.len() > query.fields.len() {
        return Err(
            ErrorKind::Invalid.because("the view has more column names than its query has columns")
        );
    }
    // As in PostgreSQL, a view on a temporary table is temporary.
    let is_temporary = view
        .dependencies()
        .any(|name| context.names.is_temporary(name));
    let lifetime = if is_temporary {
        Lifetime::Session
    } else {
        create.options.lifetime
    };
    let name = new_name(context, &create.create.name, lifetime)?;

    // A view is replaced in place, so that the views on it remain.
    let replaced = context
        .names
        .catalog
        .lookup(&name)
        .filter(|_| create.create.if_there == IfThere::Replace);
    let name = match replaced {
        Some((name, table))
            if table.schema().kind() == RelationKind::View && !create.is_materialized =>
        {
            Some(name.clone())
        }
        Some((name, _)) => {
            return Err(ErrorKind::Exists.because(format!(
                "{name} already exists, and only a view can replace a view"
            )));
        }
        None => claim(context, name, create.create.if_there, &mut changes)?,
    };
    let Some(name) = name else { return Ok(changes) };
    if !context.names.is_temporary(&name) {
        changes
            .effects
            .extend(view.dependencies().cloned().map(Effect::Observe));
    }

    let mut schema =
        replaced.map_or_else(Schema::default, |(_, table)| Schema::clone(table.schema()));
    let old = std::mem::take(&mut schema.columns);
    let comment = schema.details.comment.take();
    schema.details = Details::default();
    for (at, (field, ty)) in query.fields.iter().zip(&query.types).enumerate() {
        let field = Field {
            name: create.column_names.get(at).unwrap_or(&field.name).clone(),
            nullable: field.nullable || !view.is_clickhouse,
            ty: field.ty,
        };
        match old
            .iter()
            .find(|column| (&column.field.name, column.field.ty) == (&field.name, field.ty))
        {
            Some(column) => {
                schema.check_name(&field.name)?;
                schema
                    .details
                    .change_column(column.id, |column| column.subtype = ty.subtype);
                schema.columns.push(holdfast_columnar::Column {
                    field,
                    ..column.clone()
                });
            }
            None => add_plain(&mut schema, field, ty.subtype)?,
        }
    }
    let mut relation = Definition {
        context,
        name,
        schema,
        changes,
    };
    relation.apply_options(&create.create, &create.options)?;
    let details = &mut relation.schema.details;
    let stores_rows = view.is_materialized && view.destination.is_none();
    details.view = Some(view);
    details.comment = details.comment.take().or(comment);

    if replaced.is_some() {
        let Definition {
            name,
            schema,
            mut changes,
            ..
        } = relation;
        changes.followups.push(Followup::CheckView(name.clone()));
        changes.followups.extend(check_dependents(context, &name));
        changes.step(Step::Redefine(name, schema));
        return Ok(changes);
    }
    let (table, mut changes) = relation.create(lifetime);
    if stores_rows && !create.options.is_empty {
        changes.tag = "SELECT";
        Sink::new(job, context, table)?.drain(query, &mut changes)?;
    } else if create.destination.is_some() && !create.options.is_empty {
        return Err(Error::unsupported("POPULATE together with TO"));
    }
    Ok(changes)
}

/// Returns the jobs that check the views on a relation.
pub(super) fn check_dependents<'a>(
    context: &'a StatementContext,
    name: &'a Name,
) -> impl Iterator<Item = Followup> {
    context
        .all
        .dependents(name)
        .map(|(view, _)| Followup::CheckView(view.clone()))
}

fn find<'a>(
    context: &'a StatementContext,
    name: &Name,
) -> Result<(&'a Schema, &'a ViewDefinition)> {
    let schema = context.stored(name)?.1.schema();
    Ok((
        schema,
        schema
            .details
            .view
            .as_ref()
            .ok_or_else(|| ErrorKind::Invalid.because(format!("{name} is not a view")))?,
    ))
}

pub(super) fn check(context: &StatementContext, name: &Name) -> Result<()> {
    let (schema, view) = find(context, name)?;
    let checked = Sources::new(context, view)
        .query(schema)
        .and_then(|_| match &view.destination {
            Some(table) => context
                .stored(table)?
                .1
                .schema()
                .rules(table)
                .column_indexes(schema.columns.iter().map(|column| &column.field.name))
                .map(drop),
            None => Ok(()),
        });
    checked.map_err(|error| {
        Condition::DependentObjects.error(format!(
            "or change what view {name} depends on: {}",
            error.message
        ))
    })
}

pub(super) fn refresh(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
) -> Result<Changes> {
    let (schema, view) = find(context, name)?;
    let mut changes = Changes::new("REFRESH MATERIALIZED VIEW");
    if !view.is_materialized || view.destination.is_some() {
        return Err(ErrorKind::Invalid.because(format!(
            "{name} is not a materialized view with its own rows"
        )));
    }
    let table @ (name, _) = context.stored(name)?;
    let delete = Write::delete_all(name.clone());
    rows::run(
        job,
        context,
        &context.planner().write(&delete, &schema.rules(name))?,
        Destination::of(table),
        &mut changes,
    )?;
    Sink::new(job, context, Destination::of(table))?
        .drain(Sources::new(context, view).query(schema)?, &mut changes)?;
    Ok(Changes {
        rows: None,
        ..changes
    })
}

/// Inserts the result of a view's query over the new rows of its source. Columns are matched by name.
pub(super) fn update(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
    first_row: u64,
) -> Result<Changes> {
    let (schema, view) = find(context, name)?;
    let mut sources = Sources::new(context, view);
    sources.first_row = Some(first_row);
    let table = Destination {
        updates_views: true,
        ..rows::writable(context, name)?
    };
    let rules = table.schema.rules(&table.name);
    let provided = rules.column_indexes(schema.columns.iter().map(|column| &column.field.name))?;
    let completion = context.planner().completion(&rules, &provided)?;
    let mut cursor = sources.query(schema)?.run();

    let mut sink = Sink::new(job, context, table)?;
    let mut changes = Changes::default();
    while let Some(batch) = job.next(&mut cursor)? {
        let columns = batch.columns.iter().zip(&schema.columns).zip(&provided);
        let columns = columns
            .map(|((array, column), at)| cast(array, column.field.ty, rules.columns[*at].field.ty));
        if batch.rows > 0 {
            sink.push(&completion.complete(&Batch {
                rows: batch.rows,
                columns: columns.collect::<Result<_>>()?,
            })?)?;
        }
    }
    sink.finish(&mut changes).map(|()| changes)
}
