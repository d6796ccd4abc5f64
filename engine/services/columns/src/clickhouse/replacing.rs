//! `ReplacingMergeTree`: among the rows with the same sort key, the one with the highest version, and then the latest one,
//! replaces the others. Rows are deleted only by a row of their own partition. `FINAL` also hides those of other partitions.

use crate::catalog::{Fixed, StatementContext};
use holdfast_columnar::Schema;
use holdfast_sql::{
    Command, Dialect, Environment, Name, Planner, Query, Result, Statement, Table, View, parse_in,
    quote,
};

/// The rows that can replace each other, besides having the same sort key.
#[derive(Clone, Copy)]
pub(crate) enum ReplacementScope {
    /// Those of one partition.
    Partition,
    /// Those of all partitions.
    Table,
    /// Those with the same version, of which only the order of insertion decides.
    Version,
}

/// Returns the expression that numbers the rows of table `t`, such that row 1 replaces the others in its scope.
fn rank(schema: &Schema, scope: ReplacementScope) -> String {
    let names = |ids: &[u32]| -> Vec<String> {
        let indexes = schema.column_indexes(ids).into_iter();
        indexes
            .map(|index| quote(&schema.columns[index].field.name))
            .collect()
    };
    let version = names(schema.details.replacing.flatten().as_slice());

    let mut keys = names(&schema.sort_by);
    match scope {
        // The line break ends a comment in the user's text.
        ReplacementScope::Partition => keys.extend(
            (schema.details.partition_by.iter()).map(|expressions| format!("{expressions}\n")),
        ),
        ReplacementScope::Version => keys.extend(version.clone()),
        ReplacementScope::Table => {}
    }

    let clause = if keys.is_empty() { "" } else { "PARTITION BY" };
    let order = version.first().map(|name| format!("{name} DESC,"));
    format!(
        "row_number() OVER ({clause} {} ORDER BY {} t._row DESC)",
        keys.join(", "),
        order.unwrap_or_default()
    )
}

/// Returns the dialect of the queries in this module, which is that of the partition key if there is one.
fn dialect(schema: &Schema) -> Dialect {
    match schema.details.partition_by {
        Some(_) => Dialect::ClickHouse,
        None => Dialect::Postgres,
    }
}

/// Returns the view of the rows that are not replaced. `names` names or hides each column.
pub(crate) fn current_rows<'c>(
    schema: &Schema,
    rows: Table,
    mut names: Vec<Option<String>>,
) -> View<'c> {
    let query = |scope| {
        let rank = rank(schema, scope);
        format!("SELECT * FROM (SELECT *, {rank} AS _row FROM t) t WHERE _row = 1")
    };

    names.push(None);
    let catalog = Fixed(vec![("t", rows)]);
    View::new(
        query(ReplacementScope::Partition),
        dialect(schema),
        names,
        catalog,
    )
    .with_final(query(ReplacementScope::Table))
}

/// Plans the query for the ids of the rows that are replaced within a scope.
pub(crate) fn replaced_ids(
    context: &StatementContext,
    name: &Name,
    scope: ReplacementScope,
) -> Result<Query> {
    let (name, table) = context.stored(name)?;
    let schema = table.schema();
    let sql = format!(
        "SELECT _id FROM (SELECT t._row AS _id, {} AS _rank FROM t) t WHERE _rank > 1",
        rank(schema, scope)
    );
    let environment = Environment {
        dialect: dialect(schema),
        parameters: Vec::new(),
        ..context.environment.clone()
    };

    let command = parse_in(&sql, environment.dialect, None)?.remove(0).command;
    let Command::Basic(Statement::Query(select)) = command else {
        unreachable!("it is a query");
    };
    let catalog = Fixed(vec![("t", table.view(name, None)?)]);
    Planner::new(&catalog, &environment)
        .stored_query(&select)
        .map_err(|error| error.at("PARTITION BY"))
}
