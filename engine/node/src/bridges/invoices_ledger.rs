//! Books invoice entries in the ledger.

use holdfast_api::{
    Backend, Consistency, Parts, Problem, ProblemKind, RequestContext, Typed, launch::StartContext,
};
use holdfast_host::BoxFuture;
use holdfast_invoices::{Books, NotBooked, types::Entry};
use holdfast_ledger_service::{
    LedgerHandle,
    api::{
        AccountName, BalanceRule, Book, BookRequest, GetTransaction, Number, Open, OpenRequest,
        PostingReply, TransactionRequest,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::Mutex;

/// The ledger code of this service's accounts and transfers: the UNTDID 1001 code for a commercial invoice.
const CODE: u16 = 380;

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(handle) = context.part::<LedgerHandle>() {
        let mut parts = Parts::default();
        parts.insert(handle.clone());
        let books: Arc<dyn Books> = Arc::new(Ledger {
            backend: context.backend(),
            parts,
            opened: Mutex::default(),
        });
        context.setup.resources.insert(books);
    }
}

/// The ledger, accessed through its public operations.
struct Ledger {
    backend: Arc<Backend>,
    parts: Parts,
    opened: Mutex<BTreeSet<String>>,
}

/// Returns the ID for an entry dated in a closed period. Such an entry is dated on the day it is booked instead.
fn late(id: &str) -> String {
    format!("{id}:late")
}

impl Ledger {
    async fn call<T: Typed>(&self, request: T::Request) -> Result<T::Reply, Problem> {
        let context = RequestContext::by_service::<T>(&self.backend, &self.parts, "invoices");
        Ok(T::carry_out(context, request).await?.into_reply())
    }

    /// Opens the accounts of a transaction, each once per node run. An existing account may still lack its name if a
    /// crash interrupted its opening.
    async fn open(&self, request: &BookRequest, ledger: u32) -> Result<(), Problem> {
        let mut opened = self.opened.lock().await;
        for name in request.debit.keys().chain(request.credit.keys()) {
            if opened.contains(name) {
                continue;
            }
            let account = OpenRequest {
                id: AccountName::parse(name).map_err(Problem::bad_request)?,
                name: None,
                class: None,
                ledger,
                code: CODE,
                rule: BalanceRule::Any,
                user_data_128: Number(0),
                user_data_64: 0,
                user_data_32: 0,
            };
            match self.call::<Open>(account).await {
                // `WrongStatus` means that the account was already opened with different settings.
                Ok(_)
                | Err(Problem {
                    kind: ProblemKind::WrongStatus,
                    ..
                }) => opened.insert(name.clone()),
                Err(problem) => return Err(problem),
            };
        }
        Ok(())
    }

    async fn book_in(&self, request: BookRequest, ledger: u32) -> Result<(), Problem> {
        self.open(&request, ledger).await?;
        self.call::<Book>(request).await.map(drop)
    }
}

impl Books for Ledger {
    fn book<'a>(&'a self, id: &'a str, entry: &'a Entry) -> BoxFuture<'a, Result<(), NotBooked>> {
        Box::pin(async move {
            let side = |sign: i64| {
                let own = entry
                    .postings
                    .iter()
                    .filter(|(_, amount)| amount.signum() == sign);
                own.map(|(name, amount)| (name.clone(), Number(amount.unsigned_abs().into())))
                    .collect()
            };
            let request = BookRequest {
                id: id.to_owned(),
                debit: side(1),
                credit: side(-1),
                description: entry.description.clone(),
                // The ledger supports no dates before 1970.
                date: (entry.date.number() >= 0).then(|| entry.date.to_string()),
                notes: [("customer".to_owned(), entry.customer.clone())].into(),
                code: CODE,
            };
            let ledger = entry.currency.number().into();
            let booked = match self.book_in(request.clone(), ledger).await {
                Err(problem) if holdfast_ledger_service::api::is_of_closed_period(&problem) => {
                    self.book_in(
                        BookRequest {
                            id: late(id),
                            date: None,
                            ..request
                        },
                        ledger,
                    )
                    .await
                }
                booked => booked,
            };
            booked.map_err(|problem| NotBooked(format!("the ledger: {}", problem.detail)))
        })
    }

    fn postings<'a>(
        &'a self,
        id: &'a str,
    ) -> BoxFuture<'a, Result<Option<BTreeMap<String, i64>>, NotBooked>> {
        Box::pin(async move {
            for id in [id.to_owned(), late(id)] {
                let request = TransactionRequest {
                    id,
                    consistency: Consistency::Linearizable,
                };
                match self.call::<GetTransaction>(request).await {
                    Ok(found) if found.reversed_by.is_some() => return Ok(Some(BTreeMap::new())),
                    Ok(found) => {
                        let signed = |one: PostingReply| {
                            (one.account, one.debit.0 as i64 - one.credit.0 as i64)
                        };
                        return Ok(Some(found.postings.into_iter().map(signed).collect()));
                    }
                    Err(problem) if problem.kind == ProblemKind::NotFound => {}
                    Err(problem) => return Err(NotBooked(problem.detail)),
                }
            }
            Ok(None)
        })
    }
}
