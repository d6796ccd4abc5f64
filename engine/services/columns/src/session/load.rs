//! Inserts the rows of a file, for `COPY` and imports.

use super::{
    define, drop,
    effects::Changes,
    rows::writable,
    sink::{Destination, Sink, unconstrained_columns},
};
use crate::{
    catalog::StatementContext,
    input::{Input, Report, Source, Targets},
    job::Job,
};
use holdfast_columnar::Step;
use holdfast_sql::{ErrorKind, Field, Result, TableRules, command::Lifetime, statement::Target};

/// Inserts the rows of a file. An import creates the table if it does not exist.
pub(super) fn load(
    job: &Job<'_, '_>,
    context: &StatementContext,
    target: &Target,
    input: &Input,
) -> Result<Changes> {
    let mut changes = Changes::new("COPY");
    let import = input.import.as_ref();
    let found = match writable(context, &target.table) {
        Err(error) if error.kind == ErrorKind::NoTable && import.is_some() => None,
        found => Some(found?),
    };
    let (known, replaced) = match found {
        Some(table) if import.is_some_and(|import| import.replaces) => (None, Some(table.name)),
        found => (found, None),
    };
    let targets = known
        .as_ref()
        .map(|table| targets(context, &table.schema.rules(&table.name), &target.columns));
    let unpacked = input.unpack(job)?;
    let mut source = input.open(
        job,
        unpacked.as_ref(),
        targets.transpose()?,
        known
            .as_ref()
            .map(|table| unconstrained_columns(&table.schema))
            .unwrap_or_default(),
        &mut changes.report,
    )?;

    let table = match known {
        _ if import.is_some_and(|import| import.only_infers) => {
            if known.is_none() {
                changes.report.untyped = empty_columns(job, &mut source)?;
                changes.report.created = source.fields;
            }
            return Ok(changes);
        }
        Some(table) => Destination {
            updates_views: true,
            ..table
        },
        None => {
            replaced
                .iter()
                .try_for_each(|name| drop::relation(context, name, &mut changes))?;
            let name = replaced.map_or_else(
                || define::new_name(context, &target.table, Lifetime::Permanent),
                Ok,
            )?;
            let columns = source
                .fields
                .iter()
                .map(|field| (Field::new(&field.name, field.ty), field.ty.into()));
            let mut schema = define::schema_of(columns)?;
            schema.sort_by = define::ids_of(&schema, import.map_or(&[], |import| &import.sort_by))?;
            changes.step(Step::Create(name.clone(), schema.clone()));
            changes.report.created = schema.fields();
            Destination::new(name, schema)
        }
    };
    let rules = table.schema.rules(&table.name);
    let provided = if source.fields.is_empty() {
        Vec::new()
    } else {
        rules.column_indexes(source.fields.iter().map(|field| &field.name))?
    };
    let completion = context.planner().completion(&rules, &provided)?;
    let mut sink = Sink::new(job, context, table)?;
    while let Some(batch) = source.next(&mut changes.report)? {
        job.check()?;
        sink.push(&completion.complete(&batch)?)?;
    }
    sink.finish(&mut changes).map(|()| changes)
}

/// Returns the columns of a file that are entirely null.
fn empty_columns(job: &Job<'_, '_>, source: &mut Source<'_>) -> Result<Vec<String>> {
    let mut has_value = vec![false; source.fields.len()];
    while has_value.contains(&false)
        && let Some(batch) = source.next(&mut Report::default())?
    {
        job.check()?;
        for (has_value, column) in has_value.iter_mut().zip(&batch.columns) {
            *has_value |= (0..batch.rows).any(|row| !column.is_null(row));
        }
    }
    Ok(source
        .fields
        .iter()
        .zip(has_value)
        .filter(|(_, has_value)| !has_value)
        .map(|(field, _)| field.name.clone())
        .collect())
}

/// Returns the named columns, or all, with their constant default values.
fn targets(context: &StatementContext, rules: &TableRules, names: &[String]) -> Result<Targets> {
    let target = |at: usize| {
        Ok((
            rules.columns[at].field.clone(),
            context
                .planner()
                .default_value(&rules.columns[at])?
                .unwrap_or_default(),
        ))
    };
    rules
        .column_indexes(names)?
        .into_iter()
        .map(target)
        .collect()
}
