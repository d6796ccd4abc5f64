//! Jobs that check or clean up the rows of a table.

use super::{effects::Changes, rows, sink::Destination};
use crate::{
    catalog::{Fixed, StatementContext, plan},
    job::Job,
};
use holdfast_columnar::Table;
use holdfast_sql::{
    Command, Condition, Dialect, Environment, Name, Planner, Query, Result, TableRules, WritePlan,
    parse_in, quote,
};

pub(super) fn check_keys(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
    first_row: u64,
) -> Result<()> {
    let (name, table) = context.stored(name)?;
    let schema = table.schema();
    let all = table.view(name, None)?;
    let new = table.view_since(name, first_row)?;
    let catalog = Fixed(vec![("a", all), ("n", new)]);
    for key in &schema.details.keys {
        let names = Vec::from_iter(
            schema
                .column_indexes(&key.columns)
                .into_iter()
                .map(|at| quote(&schema.columns[at].field.name)),
        );
        let map_names =
            |write: fn(&str) -> String| Vec::from_iter(names.iter().map(|name| write(name)));
        let condition = match first_row {
            0 => map_names(|name| format!("a.{name} IS NOT NULL")).join(" AND "),
            _ => format!(
                "EXISTS (SELECT 1 FROM n WHERE {})",
                map_names(|name| format!("n.{name} = a.{name}")).join(" AND ")
            ),
        };
        let columns = map_names(|name| format!("a.{name}")).join(", ");
        let query = plan(
            context,
            &catalog,
            &format!(
                "SELECT {columns} FROM a WHERE {condition} GROUP BY {columns} HAVING count(*) > 1 LIMIT 1"
            ),
        )?;
        let fields = query.fields.clone();
        let mut cursor = query.run();
        while let Some(batch) = job.next(&mut cursor)? {
            if batch.rows > 0 {
                let values = Vec::from_iter(
                    fields
                        .iter()
                        .zip(batch.row(0))
                        .map(|(field, value)| field.ty.show(&value)),
                )
                .join(", ");
                return Err(Condition::UniqueViolation.error(format!(
                    "violates unique constraint \"{}\": ({})=({}) is not unique in table {name}",
                    key.name,
                    names.join(", "),
                    holdfast_sql::excerpt(&values)
                )));
            }
        }
    }
    Ok(())
}

pub(super) fn check_rows(job: &Job<'_, '_>, context: &StatementContext, name: &Name) -> Result<()> {
    let (name, table) = context.stored(name)?;
    plan_expiry(context, name, table)?;
    let checks = context.planner().checks(&table.schema().rules(name))?;
    let mut cursor = Query::of(table.view(name, None)?).run();
    while let Some(mut batch) = job.next(&mut cursor)? {
        batch.columns = batch
            .columns
            .into_iter()
            .map(|column| column.compact())
            .collect();
        if batch.rows > 0 {
            checks.check(&batch)?;
        }
    }
    Ok(())
}

/// Plans the deletion of the rows whose `TTL` has passed.
fn plan_expiry(
    context: &StatementContext,
    name: &Name,
    table: &Table,
) -> Result<Option<WritePlan>> {
    let schema = table.schema();
    let Some(ttl) = &schema.details.ttl else {
        return Ok(None);
    };
    let environment = Environment {
        dialect: Dialect::ClickHouse,
        ..context.environment.clone()
    };
    let sql = format!("DELETE FROM t WHERE ({ttl}\n) <= now()");
    let Command::Write(write) = parse_in(&sql, Dialect::ClickHouse, None)?.remove(0).command else {
        unreachable!("it is a DELETE");
    };
    // No client runs this, so it must not reach other tables.
    let columns = schema.rules(name).columns.into_iter().map(|mut column| {
        column.default = None;
        column
    });
    let catalog = Fixed(vec![("t", table.view(name, None)?)]);
    let rules = TableRules::new(write.table.clone(), columns.collect());
    Planner::new(&catalog, &environment)
        .write(&write, &rules)
        .map(Some)
        .map_err(|error| error.at("TTL"))
}

pub(super) fn expire(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
) -> Result<Changes> {
    let (name, table) = context.stored(name)?;
    let mut changes = Changes::new("VACUUM");
    if let Some(plan) = plan_expiry(context, name, table)? {
        rows::run(
            job,
            context,
            &plan,
            Destination::of((name, table)),
            &mut changes,
        )?;
    }
    Ok(changes)
}
