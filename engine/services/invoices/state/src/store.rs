//! Typed access to table rows, shared by commands and queries.

use crate::types::{Draft, Payment, Record, SELLER, Seller, Subscription, Summary, Task};
use holdfast_invoice::{Document, Supplement};
use holdfast_tables::{
    Reader, Row, SqlError, params,
    rejection::{Applied, invalid, not_found},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::ops::Deref;
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// The kind of the records that store logos by hash, and of the record that points to the current logo.
pub const LOGO: &str = "logo";

/// Encodes a value as JSON.
pub fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data encodes")
}

/// Returns the JSON name of an enum variant.
pub fn word(variant: &impl Serialize) -> String {
    match serde_json::to_value(variant) {
        Ok(Value::String(word)) => word,
        _ => unreachable!("a unit variant serializes as a string"),
    }
}

/// Normalises a text for searching: lower case, without accents.
pub fn folded(text: &str) -> String {
    text.to_lowercase()
        .nfkd()
        .filter(|letter| !is_combining_mark(*letter))
        .collect()
}

/// Returns a hash for detecting a repeated request.
pub(crate) fn fingerprint(request: &impl Serialize) -> i64 {
    xxhash_rust::xxh3::xxh3_64(json(request).as_bytes()).cast_signed()
}

/// Decodes a JSON column.
pub fn column<T: DeserializeOwned>(row: &Row<'_>, at: usize) -> Result<T, SqlError> {
    let value = row.get_ref(at)?;
    serde_json::from_str(value.as_str_or_null()?.unwrap_or("null"))
        .map_err(|error| SqlError::FromSqlConversionFailure(at, value.data_type(), error.into()))
}

/// Decodes a row with a single JSON column.
pub fn body<T: DeserializeOwned>(row: &Row<'_>) -> Result<T, SqlError> {
    column(row, 0)
}

/// Reads a record of any kind.
pub fn any_record<T: DeserializeOwned>(
    tables: Reader<'_>,
    kind: &str,
    id: &str,
) -> Result<Option<T>, SqlError> {
    tables.first(
        "SELECT body FROM invoices_records WHERE kind = ?1 AND id = ?2",
        [kind, id],
        body,
    )
}

/// Reads a record.
pub fn record<R: Record>(tables: Reader<'_>, id: &str) -> Result<Option<R>, SqlError> {
    any_record(tables, R::KIND, id)
}

/// Reads records ordered by id.
pub fn records<R: Record>(
    tables: Reader<'_>,
    after: &str,
    limit: usize,
) -> Result<Vec<R>, SqlError> {
    let sql = "SELECT body FROM invoices_records WHERE kind = ?1 AND id > ?2 ORDER BY id LIMIT ?3";
    tables.all(sql, params![R::KIND, after, limit as i64], body)
}

/// Reads the seller, which is empty until it is set.
pub fn seller(tables: Reader<'_>) -> Result<Seller, SqlError> {
    Ok(record(tables, SELLER)?.unwrap_or_default())
}

/// An invoice with its row id.
#[derive(Clone, Debug)]
pub struct InvoiceRow {
    /// The row id.
    pub row_id: i64,
    /// The state and the totals.
    pub summary: Summary,
}

/// Decodes a row of `place, summary`.
pub fn placed(row: &Row<'_>) -> Result<InvoiceRow, SqlError> {
    Ok(InvoiceRow {
        row_id: row.get(0)?,
        summary: column(row, 1)?,
    })
}

/// Reads the invoice with this row id.
pub fn at(tables: Reader<'_>, row_id: i64) -> Result<Option<InvoiceRow>, SqlError> {
    tables.first(
        "SELECT place, summary FROM invoices WHERE place = ?1",
        [row_id],
        placed,
    )
}

pub(crate) fn by_id(tables: Reader<'_>, id: &str) -> Result<Option<InvoiceRow>, SqlError> {
    tables.first(
        "SELECT place, summary FROM invoices WHERE id = ?1",
        [id],
        placed,
    )
}

pub(crate) fn by_number(tables: Reader<'_>, number: &str) -> Result<Option<InvoiceRow>, SqlError> {
    tables.first(
        "SELECT place, summary FROM invoices WHERE number = ?1",
        [number],
        placed,
    )
}

/// Finds an invoice by id or number. The prefix `id:` or `number:` resolves an ambiguity.
pub fn find(tables: Reader<'_>, name: &str) -> Applied<InvoiceRow> {
    let found = match name.split_once(':') {
        Some(("id", id)) => by_id(tables, id)?,
        Some(("number", number)) => by_number(tables, number)?,
        _ => match (by_id(tables, name)?, by_number(tables, name)?) {
            (Some(left), Some(other)) if left.row_id != other.row_id => {
                return Err(invalid(format!(
                    "`{name}` is the id of one invoice and the number of another: use id:{name} or number:{name}"
                )));
            }
            (None, None) => by_number(tables, &name.to_uppercase())?,
            (left, other) => left.or(other),
        },
    };
    found.ok_or_else(|| not_found(format!("invoice `{name}` not found")))
}

/// Reads the document of an invoice.
pub fn document(tables: Reader<'_>, row_id: i64) -> Result<Document, SqlError> {
    tables.one(
        "SELECT document FROM invoices_documents WHERE place = ?1",
        [row_id],
        body,
    )
}

/// A document with its supplement. Both are stored in one JSON object.
#[derive(Clone, Debug, Serialize)]
pub struct FullDocument {
    /// The document.
    #[serde(flatten)]
    pub document: Document,
    /// The fields beyond EN 16931's model.
    #[serde(skip_serializing_if = "Supplement::is_empty")]
    pub supplement: Supplement,
}

impl Deref for FullDocument {
    type Target = Document;

    fn deref(&self) -> &Document {
        &self.document
    }
}

/// Reads the document of an invoice with its supplement.
pub fn full_document(tables: Reader<'_>, row_id: i64) -> Result<FullDocument, SqlError> {
    let sql = "SELECT document, ifnull(document -> 'supplement', '{}') FROM invoices_documents WHERE place = ?1";
    tables.one(sql, [row_id], |row| {
        Ok(FullDocument {
            document: column(row, 0)?,
            supplement: column(row, 1)?,
        })
    })
}

/// Reads the draft of an invoice, if it is stored.
pub fn draft(tables: Reader<'_>, row_id: i64) -> Result<Option<Draft>, SqlError> {
    tables.one(
        "SELECT draft FROM invoices_documents WHERE place = ?1",
        [row_id],
        body,
    )
}

/// Reads the payments and refunds of an invoice, oldest first.
pub fn payments(tables: Reader<'_>, row_id: i64) -> Result<Vec<Payment>, SqlError> {
    tables.all(
        "SELECT body FROM invoices_payments WHERE place = ?1 ORDER BY rowid",
        [row_id],
        body,
    )
}

/// Reads the credit notes of the invoice with this id, oldest first.
pub fn credit_notes(tables: Reader<'_>, id: &str) -> Result<Vec<InvoiceRow>, SqlError> {
    tables.all(
        "SELECT place, summary FROM invoices WHERE corrects = ?1 ORDER BY place",
        [id],
        placed,
    )
}

/// Reads a subscription, or rejects the command.
pub fn subscription(tables: Reader<'_>, id: &str) -> Applied<Subscription> {
    let found = tables.first(
        "SELECT body FROM invoices_subscriptions WHERE id = ?1",
        [id],
        body,
    )?;
    found.ok_or_else(|| not_found(format!("subscription `{id}` not found")))
}

/// A task with its row id.
#[derive(Clone, Debug)]
pub struct TaskRow {
    /// The row id.
    pub row: i64,
    /// The row id of its invoice.
    pub invoice_row_id: i64,
    /// The queue in which it runs.
    pub lane: String,
    /// The task.
    pub task: Task,
}

/// Decodes a row of `id, place, lane, body`.
pub fn task_row(row: &Row<'_>) -> Result<TaskRow, SqlError> {
    Ok(TaskRow {
        row: row.get(0)?,
        invoice_row_id: row.get(1)?,
        lane: row.get(2)?,
        task: column(row, 3)?,
    })
}

/// Reads the task with this row id.
pub fn task(tables: Reader<'_>, row: i64) -> Result<TaskRow, SqlError> {
    tables.one(
        "SELECT id, place, lane, body FROM invoices_tasks WHERE id = ?1",
        [row],
        task_row,
    )
}

/// Reads the tasks of an invoice, oldest first.
pub fn tasks(tables: Reader<'_>, row_id: i64) -> Result<Vec<TaskRow>, SqlError> {
    tables.all(
        "SELECT id, place, lane, body FROM invoices_tasks WHERE place = ?1 ORDER BY id",
        [row_id],
        task_row,
    )
}

/// Returns the booking sequence number of the last entry confirmed by the ledger.
pub fn last_booked(tables: Reader<'_>) -> Result<i64, SqlError> {
    tables.one(
        "SELECT ifnull(max(booked), 0) FROM invoices_tasks WHERE booked IS NOT NULL",
        [],
        |row| row.get(0),
    )
}

/// Decodes the task's row id from an outbox payload. The payload is eight bytes, which postcard leaves unchanged.
pub fn task_of(payload: &[u8]) -> i64 {
    i64::from_le_bytes(payload.try_into().expect("the service has written it"))
}
