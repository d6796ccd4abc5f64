//! Books the dated and described entries of other services in the ledger.

use holdfast_api::{
    Backend, Consistency, Parts, Problem, ProblemKind, RequestContext, Typed, launch::StartContext,
};
use holdfast_ledger_service::{
    LedgerHandle,
    api::{
        self, AccountName, BalanceRule, Book, BookRequest, GetTransaction, Number, Open,
        OpenRequest, PostingReply, TransactionRequest, is_of_closed_period,
    },
};
use holdfast_ledger_state::LATE_SUFFIXES;
use holdfast_money::{Currency, Date};
use std::{collections::BTreeMap, sync::Arc};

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
}

/// The suffixes of the ids under which an entry may be booked. An entry that is dated in a closed period gets the next one,
/// and the first open day. The last is needed if that day is closed too, between the description and the transfers.
const SUFFIXES: [&str; 3] = ["", LATE_SUFFIXES[0], LATE_SUFFIXES[1]];

fn ids_of(id: &str) -> [String; SUFFIXES.len()] {
    SUFFIXES.map(|suffix| format!("{id}{suffix}"))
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
        })
    }

    fn context<T: Typed>(&self) -> RequestContext<'_> {
        RequestContext::by_service::<T>(&self.backend, &self.parts, self.service)
    }

    pub async fn call<T: Typed>(&self, request: T::Request) -> Result<T::Reply, Problem> {
        Ok(T::handle(self.context::<T>(), request).await?.into_reply())
    }

    /// Opens an account, or completes an opening that a crash interrupted before the account was named.
    pub async fn open(&self, name: &str, currency: Currency) -> Result<(), Problem> {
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
        Ok(())
    }

    /// Opens the accounts of the entries. An invalid name is skipped, and fails only the entries that use it.
    async fn open_all(&self, entries: &[Entry<'_>]) -> Result<(), Problem> {
        let mut currencies = BTreeMap::new();
        for entry in entries {
            for name in entry.postings.keys() {
                currencies.entry(name.as_str()).or_insert(entry.currency);
            }
        }

        let account = |(name, currency): (&&str, &Currency)| {
            Some((AccountName::parse(name).ok()?, u32::from(currency.number())))
        };
        let accounts: BTreeMap<AccountName, u32> = currencies.iter().filter_map(account).collect();
        let rest = api::open_all(&self.context::<Open>(), &accounts, self.code).await?;
        for name in rest {
            if let Err(problem) = self.open(name.as_str(), currencies[name.as_str()]).await
                && problem.kind != ProblemKind::BadRequest
            {
                return Err(problem);
            }
        }
        Ok(())
    }

    /// Books entries, opening accounts as needed, and returns the result of each. Idempotent for a given id: an entry
    /// that exists with the same postings counts as booked, whatever its description and date.
    ///
    /// Entries are booked in order, except that those dated in a closed period come last.
    pub async fn book_all(&self, entries: &[Entry<'_>]) -> Vec<Result<(), Problem>> {
        let results = self.try_book_all(entries).await;
        results.unwrap_or_else(|problem| vec![Err(problem); entries.len()])
    }

    async fn try_book_all(
        &self,
        entries: &[Entry<'_>],
    ) -> Result<Vec<Result<(), Problem>>, Problem> {
        self.open_all(entries).await?;

        // An entry that was booked late must keep that id, even if it now has a date in an open period.
        let context = self.context::<Book>();
        let late_ids = entries
            .iter()
            .flat_map(|entry| ids_of(entry.id).into_iter().skip(1));
        let are_booked = api::are_booked(&context, &Vec::from_iter(late_ids)).await?;
        let suffix = |booked: &[bool]| booked.iter().position(|is| *is).map_or(0, |late| late + 1);
        let suffixes = are_booked.chunks(SUFFIXES.len() - 1).map(suffix);

        let mut pending: Vec<(usize, usize)> = suffixes.enumerate().collect();
        let mut results = vec![Ok(()); entries.len()];
        while !pending.is_empty() {
            let mut open_day = None;
            if pending.iter().any(|(_, suffix)| *suffix > 0) {
                open_day = api::first_open_day(&context).await?;
            }
            let request = |(index, suffix): &(usize, usize)| {
                let mut request = self.request(&entries[*index]);
                if *suffix > 0 {
                    request.id += SUFFIXES[*suffix];
                    request.date.clone_from(&open_day);
                }
                request
            };
            let requests = Vec::from_iter(pending.iter().map(request));
            let booked = api::book_all(&context, &requests).await;

            for ((index, suffix), result) in std::mem::take(&mut pending).into_iter().zip(booked) {
                if result.as_ref().is_err_and(is_of_closed_period) && suffix + 1 < SUFFIXES.len() {
                    pending.push((index, suffix + 1));
                }
                results[index] = result;
            }
        }
        Ok(results)
    }

    fn request(&self, entry: &Entry<'_>) -> BookRequest {
        let side = |sign: i64| {
            let postings = entry.postings.iter();
            postings
                .filter(|(_, amount)| amount.signum() == sign)
                .map(|(name, amount)| (name.clone(), Number(amount.unsigned_abs().into())))
                .collect()
        };
        BookRequest {
            id: entry.id.to_owned(),
            debit: side(1),
            credit: side(-1),
            description: entry.description.to_owned(),
            // The ledger supports no dates before 1970.
            date: (entry.date.number() >= 0).then(|| entry.date.to_string()),
            notes: entry.notes.clone(),
            code: self.code,
        }
    }

    /// Returns whether entries were booked under all of the ids.
    pub async fn has_all(&self, ids: &[String]) -> Result<bool, Problem> {
        let all: Vec<String> = ids.iter().flat_map(|id| ids_of(id)).collect();
        let booked = api::are_booked(&self.context::<GetTransaction>(), &all).await?;
        Ok(booked.chunks(SUFFIXES.len()).all(|ids| ids.contains(&true)))
    }

    /// Reads the postings that were booked under an id, with debits positive. Returns `None` if it was not booked, and
    /// no postings if it was reversed.
    pub async fn postings(&self, id: &str) -> Result<Option<BTreeMap<String, i64>>, Problem> {
        for id in ids_of(id) {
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
