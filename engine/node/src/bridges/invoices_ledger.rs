//! Books invoice entries in the ledger.

use super::ledger_entries::{self, Entries};
use holdfast_api::{Backend, Problem, launch::StartContext};
use holdfast_host::BoxFuture;
use holdfast_invoices::{Books, NotBooked};
use holdfast_invoices_state::types::Entry;
use holdfast_ledger_service::api::FixedValues;
use holdfast_money::Date;
use std::{collections::BTreeMap, sync::Arc};

/// The ledger code of this service's accounts and transfers: the UNTDID 1001 code for a commercial invoice.
const CODE: u16 = 380;

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(entries) = Entries::connect(context, "invoices", CODE) {
        let books: Arc<dyn Books> = Arc::new(Ledger(entries));
        context.setup.resources.insert(books);
        let taxes: Box<dyn FixedValues> = Box::new(Taxes);
        context.add_part(taxes);
    }
}

/// Gives the ledger's reports in the home currency the amounts of the tax report.
struct Taxes;

impl FixedValues for Taxes {
    fn until<'a>(
        &'a self,
        backend: &'a Backend,
        until: Date,
    ) -> BoxFuture<'a, Result<BTreeMap<String, [i128; 2]>, Problem>> {
        Box::pin(holdfast_invoices::api::tax_values(backend, until))
    }
}

struct Ledger(Entries);

fn ledger_entry<'a>(id: &'a str, entry: &'a Entry) -> ledger_entries::Entry<'a> {
    ledger_entries::Entry {
        id,
        date: entry.date,
        description: &entry.description,
        notes: [("customer".to_owned(), entry.customer.clone())].into(),
        currency: entry.currency,
        postings: &entry.postings,
    }
}

fn outcome(result: Result<(), Problem>) -> Result<(), NotBooked> {
    result.map_err(|problem| NotBooked(format!("the ledger: {}", problem.detail)))
}

impl Books for Ledger {
    fn book<'a>(&'a self, id: &'a str, entry: &'a Entry) -> BoxFuture<'a, Result<(), NotBooked>> {
        Box::pin(
            async move { outcome(self.0.book_all(&[ledger_entry(id, entry)]).await.remove(0)) },
        )
    }

    fn book_all<'a>(
        &'a self,
        entries: &'a [(String, Entry)],
    ) -> BoxFuture<'a, Vec<Result<(), NotBooked>>> {
        Box::pin(async move {
            let entries: Vec<_> = entries
                .iter()
                .map(|(id, entry)| ledger_entry(id, entry))
                .collect();
            let results = self.0.book_all(&entries).await;
            results.into_iter().map(outcome).collect()
        })
    }

    fn has_all<'a>(&'a self, ids: &'a [String]) -> BoxFuture<'a, Result<bool, NotBooked>> {
        Box::pin(async move {
            let has_all = self.0.has_all(ids).await;
            has_all.map_err(|problem| NotBooked(problem.detail))
        })
    }

    fn postings<'a>(
        &'a self,
        id: &'a str,
    ) -> BoxFuture<'a, Result<Option<BTreeMap<String, i64>>, NotBooked>> {
        Box::pin(async move {
            let postings = self.0.postings(id).await;
            postings.map_err(|problem| NotBooked(problem.detail))
        })
    }
}
