//! Books invoice entries in the ledger.

use super::ledger_entries::{self, Entries};
use holdfast_api::launch::StartContext;
use holdfast_host::BoxFuture;
use holdfast_invoices::{Books, NotBooked, types::Entry};
use std::{collections::BTreeMap, sync::Arc};

/// The ledger code of this service's accounts and transfers: the UNTDID 1001 code for a commercial invoice.
const CODE: u16 = 380;

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(entries) = Entries::connect(context, "invoices", CODE) {
        let books: Arc<dyn Books> = Arc::new(Ledger(entries));
        context.setup.resources.insert(books);
    }
}

struct Ledger(Entries);

impl Books for Ledger {
    fn book<'a>(&'a self, id: &'a str, entry: &'a Entry) -> BoxFuture<'a, Result<(), NotBooked>> {
        Box::pin(async move {
            let entry = ledger_entries::Entry {
                id,
                date: entry.date,
                description: &entry.description,
                notes: [("customer".to_owned(), entry.customer.clone())].into(),
                currency: entry.currency,
                postings: &entry.postings,
            };
            let booked = self.0.book_all(&[entry]).await.remove(0);
            booked.map_err(|problem| NotBooked(format!("the ledger: {}", problem.detail)))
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
