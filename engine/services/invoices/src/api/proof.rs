//! Builds an invoice's audit trail and reconciles it with the ledger.

use super::{InvoiceRequest, READ_ERRORS, READS, dates::DatedEntry, outside, read, show};
use crate::{Books, NotBooked};
use holdfast_api::{HandlerResult, RequestContext, TypedResponse, operations, table::Operation};
use holdfast_invoices_state::{
    apply::{Account, account},
    store,
    types::{Entry, Event, Payment, Summary, Task, TaskState, Work},
};
use holdfast_ledger_state::Periods;
use holdfast_tables::{Reader, rejection::Applied};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The audit trail of an invoice: all of its records. For a credit note, this is the audit trail of the corrected
/// invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceProof")]
pub struct Proof {
    /// The invoice.
    pub invoice: Summary,
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// The payments and refunds.
    pub payments: Vec<Payment>,
    /// The credit notes.
    pub credit_notes: Vec<Summary>,
    /// The ledger entries, each with the postings found in the ledger.
    pub entries: Vec<ProvenEntry>,
    /// The emails, charges and webhook calls of the invoice and its credit notes.
    pub tasks: Vec<Task>,
    /// The number of unfinished entries and tasks.
    pub under_way: u32,
    /// Whether the ledger contains every entry and the entries add up to the invoice's amounts.
    pub books_agree: bool,
    /// The error if the ledger could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
    /// Inconsistencies between the records. Must be empty.
    pub faults: Vec<String>,
}

/// An invoice's ledger entry and the ledger transaction with the same id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceProvenEntry")]
pub struct ProvenEntry {
    /// The ledger transaction id.
    pub id: String,
    /// The state of the booking task.
    pub state: TaskState,
    /// The reason why the task is waiting, or why the entry has another date than its document or payment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The entry.
    pub entry: Entry,
    /// The postings found in the ledger. Empty until the entry is booked.
    pub booked: BTreeMap<String, i64>,
}

impl Proof {
    fn read(tables: Reader<'_>, name: &str) -> Applied<Proof> {
        let mut invoice = store::find(tables, name)?;
        if let Some(id) = &invoice.summary.corrects {
            invoice = store::find(tables, &format!("id:{id}"))?;
        }
        let notes = store::credit_notes(tables, &invoice.summary.id)?;
        let periods = Periods::read(tables)?;
        let mut entries = Vec::new();
        let mut tasks = Vec::new();
        let mut under_way = 0;
        for row_id in [&invoice]
            .into_iter()
            .chain(&notes)
            .map(|entry| entry.row_id)
        {
            for store::TaskRow { task, .. } in store::tasks(tables, row_id)? {
                under_way += u32::from(!task.state.has_ended());
                match task {
                    Task {
                        id,
                        state,
                        reason,
                        work: Work::Entry(entry),
                        ..
                    } => {
                        let dated = DatedEntry {
                            id,
                            state,
                            date: entry.date,
                        };
                        let date = dated.accounting_date(&periods)?;
                        let moved = (date != dated.date).then(|| {
                            format!("moved from {}, which is in a closed period", dated.date)
                        });
                        entries.push(ProvenEntry {
                            id: dated.id,
                            state,
                            reason: reason.or(moved),
                            entry: Entry { date, ..entry },
                            booked: BTreeMap::new(),
                        });
                    }
                    other => tasks.push(other),
                }
            }
        }
        Ok(Proof {
            events: tables.all(
                "SELECT body FROM invoices_events WHERE place = ?1 ORDER BY id",
                [invoice.row_id],
                store::body,
            )?,
            payments: store::payments(tables, invoice.row_id)?,
            invoice: invoice.summary,
            credit_notes: notes.into_iter().map(|note| note.summary).collect(),
            entries,
            tasks,
            under_way,
            books_agree: false,
            unread: None,
            faults: Vec::new(),
        })
    }

    async fn load_postings(&mut self, books: Option<&dyn Books>) -> Result<(), NotBooked> {
        for proven in &mut self.entries {
            let none = || {
                NotBooked("the ledger is disabled on this node. Set ledger.enabled = true to book the entries".to_owned())
            };
            proven.booked = books
                .ok_or_else(none)?
                .postings(&proven.id)
                .await?
                .unwrap_or_default();
            let is_expected = proven.state == TaskState::Done || !proven.booked.is_empty();
            if is_expected && proven.booked != proven.entry.postings {
                let mismatch = if proven.booked.is_empty() {
                    "lacks"
                } else {
                    "has different postings for"
                };
                self.faults.push(format!(
                    "the ledger {mismatch} {}, or the transaction was reversed",
                    proven.id
                ));
            }
        }
        Ok(())
    }

    /// Reconciles the invoice with its payments and ledger entries.
    fn add_up(&mut self) {
        let summary = &self.invoice;
        let mut compare = |label: &str, sum: i64, stated: i64| {
            if sum != stated {
                self.faults.push(format!(
                    "{label} add up to {}, not {}",
                    summary.currency.show(sum),
                    summary.currency.show(stated)
                ));
            }
        };
        compare(
            "the payments and refunds",
            self.payments.iter().map(|item| item.amount).sum(),
            summary.paid - summary.refunded,
        );
        for item in Account::ALL {
            let name = account(item, summary.currency);
            let sum = self
                .entries
                .iter()
                .filter_map(|proven| proven.entry.postings.get(&name))
                .sum();
            compare(&format!("the postings to {name}"), sum, item.share(summary));
        }
        self.books_agree = self.faults.is_empty()
            && self
                .entries
                .iter()
                .all(|proven| proven.booked == proven.entry.postings);
    }
}

operations! {
    /// Returns the audit trail of an invoice.
    Prove: InvoiceRequest => Proof, at "/v1/invoices/{invoice}/proof", by prove,
        Operation::read::<Self>(
            "invoicesProve",
            READS,
            "Show an invoice's audit trail and pending tasks, and reconcile it with the ledger",
            "The audit trail.",
        )
        .with_errors(READ_ERRORS)
        .verb("prove", &[]),
        show: show::proof,
        fault: |proof| (!proof.faults.is_empty()).then(|| proof.faults.join("; "));
}

async fn prove(context: RequestContext<'_>, request: InvoiceRequest) -> HandlerResult<Proof> {
    // Read the tables first, so that the ledger contains at least every entry they mark as done.
    let mut proof = read(context.backend, request.consistency, move |tables| {
        Proof::read(tables, &request.invoice)
    })
    .await?;
    let books = outside(context.parts).books.as_deref();
    proof.unread = proof
        .load_postings(books)
        .await
        .err()
        .map(|NotBooked(reason)| reason);
    proof.add_up();
    Ok(TypedResponse::from(proof))
}
