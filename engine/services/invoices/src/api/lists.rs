//! Operations that list invoices, events and unfinished tasks.

use super::{AtRow, PAGE, READ_ERRORS, READS, show};
use crate::query::{self, Filter};
use holdfast_api::{
    HandlerResult, RequestContext, list_request, operations,
    page::{Page, Position},
    table::Operation,
};
use holdfast_invoices_state::{
    store::{self, column, word},
    types::{Event, Status, Summary, Task, TaskState},
};
use holdfast_money::Date;
use holdfast_tables::{Reader, params};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

list_request! {
    /// A request to list invoices and credit notes.
    pub struct ListInvoices {
        /// Filters by status.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub status: Option<Status>,
        /// Filters by customer id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub customer: Option<String>,
        /// Lists only invoices with an outstanding amount.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unpaid: bool,
        /// Text to search for in the number, id, customer and references.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub search: Option<String>,
        /// The earliest issue date, inclusive.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub since: Option<Date>,
        /// The latest issue date, inclusive.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until: Option<Date>,
    }
}

operations! {
    /// Lists invoices and credit notes.
    List: ListInvoices => Page<Summary>, at "/v1/invoices", by list,
        Operation::read::<Self>(
            "invoicesList",
            READS,
            "List and search invoices and credit notes",
            "A page of invoices and credit notes, newest first.",
        )
        .with_errors(READ_ERRORS)
        .verb("list", &[]),
        header: "NUMBER  STATUS  ISSUED  TOTAL  CUSTOMER",
        show: |page| page.items.iter().map(show::row).collect();

    /// Lists the events of all invoices.
    Events: EventsRequest => Page<ListedEvent>, at "/v1/invoices/events", by events,
        Operation::read::<Self>(
            "invoicesEvents",
            READS,
            "List the events of all invoices",
            "A page of events, oldest first.",
        )
        .with_errors(READ_ERRORS)
        .verb("events", &[]),
        header: "SEQUENCE\tTIME\tTYPE\tINVOICE\tDETAIL",
        show: show_events;

    /// Lists unfinished tasks.
    Tasks: TasksRequest => Page<OpenTask>, at "/v1/invoices/tasks", by tasks,
        Operation::read::<Self>(
            "invoicesTasks",
            READS,
            "List pending and failed ledger entries, emails, charges and webhook calls",
            "A page.",
        )
        .with_errors(READ_ERRORS)
        .verb("tasks", &[]),
        header: "INVOICE  STATE  SINCE  TASK",
        show: show_tasks;
}

async fn list(context: RequestContext<'_>, request: ListInvoices) -> HandlerResult<Page<Summary>> {
    let page = request.page::<AtRow>(PAGE)?;
    let ListInvoices {
        status,
        customer,
        unpaid,
        search,
        since,
        until,
        consistency,
        ..
    } = request;
    let search = search
        .map(|text| store::folded(text.trim()))
        .filter(|text| !text.is_empty());
    let filter = Filter {
        status,
        customer,
        is_unpaid: unpaid,
        search,
        since,
        until,
    };
    let read = move |tables: Reader<'_>| {
        query::invoices(tables, &filter, page.from.map(|from| from.0), page.limit)
    };
    let (items, next) = context.backend.read_tables(consistency, read).await?;
    Ok(Page::response((
        items,
        next.map(|row_id| AtRow(row_id).to_cursor()),
    )))
}

list_request! {
    /// A request to list events.
    pub struct EventsRequest {
        /// Lists only events after this `sequence`.
        #[serde(default)]
        pub after: u32,
    }
}

/// An event with its sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceListedEvent")]
pub struct ListedEvent {
    /// The sequence number, which increases with each event.
    pub sequence: i64,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}

async fn events(
    context: RequestContext<'_>,
    request: EventsRequest,
) -> HandlerResult<Page<ListedEvent>> {
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| {
        let sql = "SELECT id, body FROM invoices_events WHERE id > ?1 ORDER BY id LIMIT ?2";
        let after = from.map_or(request.after.into(), |from| from.0);
        tables.all(sql, [after, limit as i64], |row| {
            Ok(ListedEvent {
                sequence: row.get(0)?,
                event: column(row, 1)?,
            })
        })
    };
    context
        .list(&request.list(), PAGE, read, |last| AtRow(last.sequence))
        .await
        .map(Page::response)
}

fn show_events(page: &Page<ListedEvent>) -> String {
    holdfast_api::show::columns(
        &page.items,
        &["sequence", "timestamp", "type", "invoice", "detail"],
    )
}

list_request! {
    /// A request to list unfinished tasks.
    pub struct TasksRequest {
        /// Filters by state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub state: Option<TaskState>,
    }
}

/// An unfinished task and its invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceOpenTask")]
pub struct OpenTask {
    /// The invoice number, or the id of a draft.
    pub invoice: String,
    /// The task.
    pub task: Task,
}

/// A cursor into the task list: the task's state and row id.
#[derive(Serialize, Deserialize)]
struct AtTask(String, i64);

impl Position for AtTask {
    const LIST: u8 = 24;
}

async fn tasks(
    context: RequestContext<'_>,
    request: TasksRequest,
) -> HandlerResult<Page<OpenTask>> {
    let state_filter = request.state.as_ref().map(word);
    let read = move |tables: Reader<'_>, from: Option<AtTask>, limit| {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks INDEXED BY invoices_tasks_left
                   WHERE state <> 'done' AND (state, id) > (?1, ?2) AND state <= ?3 ORDER BY state, id LIMIT ?4";
        let AtTask(state, row) =
            from.unwrap_or(AtTask(state_filter.clone().unwrap_or_default(), 0));
        let rows = tables.all(
            sql,
            params![
                state,
                row,
                state_filter.as_deref().unwrap_or("z"),
                limit as i64
            ],
            store::task_row,
        )?;
        let named = |task_row: store::TaskRow| {
            let invoice = store::at(tables, task_row.invoice_row_id)?
                .map(|found| found.summary.name().to_owned());
            Ok((
                task_row.row,
                OpenTask {
                    invoice: invoice.unwrap_or_default(),
                    task: task_row.task,
                },
            ))
        };
        rows.into_iter().map(named).collect()
    };
    let position = |(row, last): &(i64, OpenTask)| AtTask(word(&last.task.state), *row);
    let (found, next) = context.list(&request.list(), PAGE, read, position).await?;
    Ok(Page::response((
        found.into_iter().map(|(_, task)| task).collect(),
        next,
    )))
}

fn show_tasks(page: &Page<OpenTask>) -> String {
    page.items
        .iter()
        .map(|open| format!("{}  {}\n", open.invoice, show::task(&open.task)))
        .collect()
}
