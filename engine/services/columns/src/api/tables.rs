//! The endpoints that list and describe tables.

use super::{READ_ERRORS, columns, problem, table_name};
use crate::{
    access::{READS, visible},
    catalog::user_tables,
};
use holdfast_api::{Consistency, HandlerResult, RequestContext, operations, table::Operation};
use holdfast_columnar::Table;
use holdfast_sql::{Field, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableColumn")]
pub struct ColumnReply {
    /// The column name.
    pub name: String,
    /// The SQL type.
    #[serde(rename = "type")]
    pub ty: String,
    /// Whether the column accepts null.
    pub nullable: bool,
    /// The SQL expression for the default value.
    pub default: Option<String>,
}

impl ColumnReply {
    pub(super) fn of(field: &Field, default: Option<String>) -> ColumnReply {
        ColumnReply {
            name: field.name.clone(),
            ty: field.ty.to_string(),
            nullable: field.nullable,
            default,
        }
    }
}

/// The name and size of a table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TableSummary {
    /// The table name, in SQL syntax.
    pub name: String,
    /// The number of rows.
    pub rows: u64,
    /// The latest version.
    pub version: u64,
    /// The number of data files on the responding node. Recent rows may exist only in the log.
    pub files: usize,
    /// The total size of the data files, in bytes.
    pub bytes: u64,
}

fn summary(name: &Name, table: &Table) -> TableSummary {
    let version = table.version();
    let (files, bytes) = table.files();
    TableSummary {
        name: name.to_string(),
        rows: version.rows,
        version: version.number,
        files,
        bytes,
    }
}

/// A request to list all tables.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRequest {}

/// All tables.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableList")]
pub struct ListReply {
    /// The tables, sorted by name.
    pub tables: Vec<TableSummary>,
}

operations! {
    /// Lists the tables.
    List: ListRequest => ListReply, at "/v1/columns/tables", by list,
        Operation::read::<Self>("columnsList", READS, "List tables", "All tables.")
            .with_errors(READ_ERRORS)
            .verb("list", &[]),
        header: "BYTES\tFILES\tNAME\tROWS\tVERSION";

    /// Describes a table.
    Show: TableRequest => TableReply, at "/v1/columns/tables/{table}", by handle_show,
        Operation::read::<Self>(
            "columnsShow",
            READS,
            "Show a table's columns, size and versions",
            "The table.",
        )
        .with_errors(READ_ERRORS)
        .verb("show", &[]),
        show: show_show;
}

async fn list(context: RequestContext<'_>, _: ListRequest) -> HandlerResult<ListReply> {
    let catalog = columns(context.parts)?
        .snapshot(Consistency::Linearizable)
        .await
        .map_err(problem)?;
    let catalog = visible(&context.identity, catalog);
    Ok(ListReply {
        tables: user_tables(&catalog)
            .map(|(name, table)| summary(name, table))
            .collect(),
    }
    .into())
}

/// A request that identifies a table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TableRequest {
    /// The table name, in SQL syntax.
    pub table: String,
}

/// A table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableDescription")]
pub struct TableReply {
    /// The name and size.
    #[serde(flatten)]
    pub summary: TableSummary,
    /// The table id. Ids are never reused within a cluster.
    pub id: u64,
    /// The oldest version that can still be read.
    pub oldest_version: u64,
    /// The next value of the `_row` column: existing rows have lower values, and later rows do not.
    pub next_row: u64,
    /// The columns.
    pub columns: Vec<ColumnReply>,
    /// The columns by which the data files are sorted.
    pub order_by: Vec<String>,
}

async fn handle_show(
    context: RequestContext<'_>,
    request: TableRequest,
) -> HandlerResult<TableReply> {
    let catalog = columns(context.parts)?
        .snapshot(Consistency::Linearizable)
        .await
        .map_err(problem)?;
    let catalog = visible(&context.identity, catalog);
    let (name, table) = catalog
        .find(&table_name(&request.table).within(Name::PUBLIC))
        .map_err(problem)?;
    Ok(describe(name, table).into())
}

pub(crate) fn describe(name: &Name, table: &Table) -> TableReply {
    let schema = table.schema();
    let columns = schema
        .columns
        .iter()
        .map(|column| ColumnReply::of(&column.field, column.default.clone()))
        .collect();
    TableReply {
        summary: summary(name, table),
        id: table.id,
        oldest_version: table.versions().next().map_or(0, |oldest| oldest.number),
        next_row: table.version().next_row,
        columns,
        order_by: schema.sorting_key(),
    }
}

fn show_show(reply: &TableReply) -> String {
    let TableSummary {
        name,
        rows,
        version,
        files,
        bytes,
    } = &reply.summary;
    let width = reply
        .columns
        .iter()
        .map(|column| column.name.chars().count())
        .max()
        .unwrap_or(0);
    let line = |ColumnReply {
                    name,
                    ty,
                    nullable,
                    default,
                }: &ColumnReply| {
        format!(
            "  {name:width$}  {ty}{}{}\n",
            if *nullable { "" } else { " not null" },
            default
                .as_ref()
                .map_or(String::new(), |default| format!(" default {default}"))
        )
    };
    let order = if reply.order_by.is_empty() {
        String::new()
    } else {
        format!(", sorted by {}", reply.order_by.join(", "))
    };
    format!(
        "{name}: {rows} rows, versions {} to {version}, {bytes} bytes in {files} files{order}\n{}",
        reply.oldest_version,
        reply.columns.iter().map(line).collect::<String>()
    )
}
