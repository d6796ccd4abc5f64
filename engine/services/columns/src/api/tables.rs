//! Tells of tables.

use super::{OF_READS, columns, problem, table_name};
use crate::{catalog::user_tables, handle::READS};
use holdfast_api::{Asked, Consistency, HandlerResult, operations, table::Operation};
use holdfast_columnar::{
    Table,
    sql::{Field, Name},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableColumn")]
pub struct ColumnReply {
    /// Its name.
    pub name: String,
    /// Its type in SQL.
    #[serde(rename = "type")]
    pub ty: String,
    /// False if it is `NOT NULL`.
    pub nullable: bool,
    /// The SQL for its value in rows that give none.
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

/// The size of a table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TableSummary {
    /// Its name, as SQL writes it.
    pub name: String,
    /// The number of its rows.
    pub rows: u64,
    /// The number of its newest version.
    pub version: u64,
    /// The number of its files on the node that was asked. New rows may be only in the log.
    pub files: usize,
    /// Their bytes.
    pub bytes: u64,
}

fn summary(name: &Name, table: &Table) -> TableSummary {
    let (version, (files, bytes)) = (table.version(), table.files());
    TableSummary {
        name: name.to_string(),
        rows: version.rows,
        version: version.number,
        files,
        bytes,
    }
}

/// Asks for all tables.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRequest {}

/// All tables.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableList")]
pub struct ListReply {
    /// By their names.
    pub tables: Vec<TableSummary>,
}

operations! {
    /// Lists the tables.
    List: ListRequest => ListReply, at "/v1/columns/tables", by list,
        Operation::read::<Self>("columnsList", READS, "List the tables", "All tables.")
            .refusing(OF_READS)
            .verb("list", &[]);

    /// Describes a table.
    Show: TableRequest => TableReply, at "/v1/columns/tables/{table}", by handle_show,
        Operation::read::<Self>(
            "columnsShow",
            READS,
            "Show a table's columns, size and versions",
            "The table.",
        )
        .refusing(OF_READS)
        .verb("show", &[]),
        show: show_show;
}

async fn list(asked: Asked<'_>, _: ListRequest) -> HandlerResult<ListReply> {
    let catalog = columns(asked.parts)?
        .snapshot(Consistency::Linearizable)
        .await
        .map_err(problem)?;
    Ok(ListReply {
        tables: user_tables(&catalog)
            .map(|(name, table)| summary(name, table))
            .collect(),
    }
    .into())
}

/// Names a table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TableRequest {
    /// The table, as SQL names it.
    pub table: String,
}

/// A table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableDescription")]
pub struct TableReply {
    /// Its name and size.
    #[serde(flatten)]
    pub summary: TableSummary,
    /// A number that no other table of this cluster has had.
    pub id: u64,
    /// The oldest version that can still be read.
    pub oldest_version: u64,
    /// The column `_row` is below this in all its rows, and not in later ones.
    pub next_row: u64,
    /// Its columns.
    pub columns: Vec<ColumnReply>,
    /// The columns by which its files are sorted.
    pub order_by: Vec<String>,
}

async fn handle_show(asked: Asked<'_>, request: TableRequest) -> HandlerResult<TableReply> {
    let catalog = columns(asked.parts)?
        .snapshot(Consistency::Linearizable)
        .await
        .map_err(problem)?;
    let (name, table) = catalog
        .find(&table_name(&request.table).within(Name::PUBLIC))
        .map_err(problem)?;
    let (schema, oldest_version) = (
        table.schema(),
        table.versions().next().map_or(0, |oldest| oldest.number),
    );
    let columns = schema
        .columns
        .iter()
        .map(|column| ColumnReply::of(&column.field, column.default.clone()))
        .collect();
    Ok(TableReply {
        summary: summary(name, table),
        id: table.id,
        oldest_version,
        next_row: table.version().next_row,
        columns,
        order_by: schema.sorting_key(),
    }
    .into())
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
