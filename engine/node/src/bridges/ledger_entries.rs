//! Books the dated and described entries of other services in the ledger.

use holdfast_api::{
    Backend, Consistency, Parts, Problem, ProblemKind, RequestContext, Typed, launch::StartContext,
};
use holdfast_ledger_service::{
    LedgerHandle,
    api::{
        AccountName, BalanceRule, Book, BookRequest, GetTransaction, Number, Open, OpenRequest,
        PostingReply, TransactionRequest, is_of_closed_period,
    },
};
use holdfast_money::{Currency, Date};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::Mutex;

/// A balanced entry.
pub(crate) struct Entry<'a> {
    pub id: &'a str,
    pub date: Date,
    pub description: &'a str,
    pub notes: BTreeMap<String, String>,
    pub currency: Currency,
    /// The amounts by account name, with debits positive.
    pub postings: &'a BTreeMap<String, i64>,
}

/// The ledger, as one service uses it.
pub(crate) struct Entries {
    backend: Arc<Backend>,
    parts: Parts,
    service: &'static str,
    /// The ledger code of the service's accounts and transfers.
    code: u16,
    opened: Mutex<BTreeSet<String>>,
}

/// Returns the ID for an entry dated in a closed period. Such an entry is dated on the day it is booked instead.
fn late(id: &str) -> String {
    format!("{id}:late")
}

impl Entries {
    /// Returns `None` if the node has no ledger.
    pub fn connect(context: &StartContext, service: &'static str, code: u16) -> Option<Entries> {
        let mut parts = Parts::default();
        parts.insert(context.part::<LedgerHandle>()?.clone());
        Some(Entries {
            backend: context.backend(),
            parts,
            service,
            code,
            opened: Mutex::default(),
        })
    }

    pub async fn call<T: Typed>(&self, request: T::Request) -> Result<T::Reply, Problem> {
        let context = RequestContext::by_service::<T>(&self.backend, &self.parts, self.service);
        Ok(T::carry_out(context, request).await?.into_reply())
    }

    /// Opens an account once per node run. An existing account may still lack its name if a crash interrupted its
    /// opening.
    pub async fn open(&self, name: &str, currency: Currency) -> Result<(), Problem> {
        let mut opened = self.opened.lock().await;
        if opened.contains(name) {
            return Ok(());
        }

        let account = OpenRequest {
            id: AccountName::parse(name).map_err(Problem::bad_request)?,
            name: None,
            class: None,
            ledger: currency.number().into(),
            code: self.code,
            rule: BalanceRule::Any,
            user_data_128: Number(0),
            user_data_64: 0,
            user_data_32: 0,
        };
        // `WrongStatus` means that the account was already opened with different settings.
        if let Err(problem) = self.call::<Open>(account).await
            && problem.kind != ProblemKind::WrongStatus
        {
            return Err(problem);
        }
        opened.insert(name.to_owned());
        Ok(())
    }

    /// Books entries in order, opening accounts as needed, and returns the result of each. Idempotent for a given id.
    pub async fn book_all(&self, entries: &[Entry<'_>]) -> Vec<Result<(), Problem>> {
        let mut results = Vec::new();
        for entry in entries {
            results.push(self.book(entry).await);
        }
        results
    }

    async fn book(&self, entry: &Entry<'_>) -> Result<(), Problem> {
        for name in entry.postings.keys() {
            self.open(name, entry.currency).await?;
        }

        let side = |sign: i64| {
            let postings = entry.postings.iter();
            postings
                .filter(|(_, amount)| amount.signum() == sign)
                .map(|(name, amount)| (name.clone(), Number(amount.unsigned_abs().into())))
                .collect()
        };
        let request = BookRequest {
            id: entry.id.to_owned(),
            debit: side(1),
            credit: side(-1),
            description: entry.description.to_owned(),
            // The ledger supports no dates before 1970.
            date: (entry.date.number() >= 0).then(|| entry.date.to_string()),
            notes: entry.notes.clone(),
            code: self.code,
        };
        match self.call::<Book>(request.clone()).await {
            Err(problem) if is_of_closed_period(&problem) => {
                let request = BookRequest {
                    id: late(entry.id),
                    date: None,
                    ..request
                };
                self.call::<Book>(request).await.map(drop)
            }
            booked => booked.map(drop),
        }
    }

    /// Reads the postings that were booked under an id, with debits positive. Returns `None` if it was not booked, and
    /// no postings if it was reversed.
    pub async fn postings(&self, id: &str) -> Result<Option<BTreeMap<String, i64>>, Problem> {
        for id in [id.to_owned(), late(id)] {
            let request = TransactionRequest {
                id,
                consistency: Consistency::Linearizable,
            };
            match self.call::<GetTransaction>(request).await {
                Ok(found) if found.reversed_by.is_some() => return Ok(Some(BTreeMap::new())),
                Ok(found) => {
                    let signed = |posting: PostingReply| {
                        let amount = posting.debit.0 as i64 - posting.credit.0 as i64;
                        (posting.account, amount)
                    };
                    return Ok(Some(found.postings.into_iter().map(signed).collect()));
                }
                Err(problem) if problem.kind == ProblemKind::NotFound => {}
                Err(problem) => return Err(problem),
            }
        }
        Ok(None)
    }
}
