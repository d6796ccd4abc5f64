//! Connects the bank book to invoices, payouts and the ledger.

use super::ledger_entries::{self, Entries};
use holdfast_api::{
    Backend, Consistency, Problem, ProblemKind,
    launch::{Launcher, StartContext, Step},
};
use holdfast_bank::{Bank, Books, Position};
use holdfast_bank_state::{entries::Entry, participant::Participant};
use holdfast_host::BoxFuture;
use holdfast_ledger_service::api::{
    AccountName, AccountReply, AccountRequest, GetAccount, PeriodChecks,
};
use holdfast_money::Currency;
use std::sync::Arc;

/// The ledger code of this service's accounts and transfers: the UNTDID 1001 code for a statement of account.
const CODE: u16 = 493;

/// Returns the bank book's table service. Payouts see a line first, since their references are the more specific.
pub(crate) fn tables() -> Bank {
    let participants: Vec<Box<dyn Participant>> = vec![
        #[cfg(feature = "payouts")]
        Box::new(holdfast_payouts_state::apply::Payouts),
        #[cfg(feature = "invoices")]
        Box::new(holdfast_invoices_state::apply::Invoices),
    ];
    Bank::new(participants)
}

pub(crate) struct BankBridge {
    /// Whether this node has a key for Stripe, whose balance is then reconciled too.
    #[cfg(feature = "invoices")]
    pub has_stripe_key: bool,
}

impl Launcher for BankBridge {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        if let Some(entries) = Entries::connect(context, "bank", CODE) {
            let books: Arc<dyn Books> = Arc::new(Ledger {
                entries,
                backend: context.backend(),
                #[cfg(feature = "invoices")]
                has_stripe_key: self.has_stripe_key,
            });
            context.add_part(period_checks(context.backend(), books.clone()));
            context.setup.resources.insert(books);
        }
        context.setup.resources.insert(tables());
        Box::pin(std::future::ready(Ok(())))
    }
}

/// Lets the ledger ask the bank book what is unfinished before it closes a period.
fn period_checks(backend: Arc<Backend>, books: Arc<dyn Books>) -> PeriodChecks {
    PeriodChecks(Box::new(move |last_day| {
        let backend = backend.clone();
        let books = books.clone();
        Box::pin(async move { holdfast_bank::api::unfinished(&backend, &*books, last_day).await })
    }))
}

struct Ledger {
    entries: Entries,
    backend: Arc<Backend>,
    #[cfg(feature = "invoices")]
    has_stripe_key: bool,
}

impl Ledger {
    async fn account(&self, name: &str) -> Result<AccountReply, Problem> {
        let request = AccountRequest {
            id: AccountName::parse(name).map_err(Problem::bad_request)?,
            at: None,
            consistency: Consistency::Linearizable,
        };
        self.entries.call::<GetAccount>(request).await
    }
}

impl Books for Ledger {
    fn open<'a>(&'a self, name: &'a str, currency: Currency) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(async move {
            self.entries.open(name, currency).await?;
            if self.account(name).await?.ledger != u32::from(currency.number()) {
                let detail = format!("ledger account `{name}` is not in {currency}");
                return Err(Problem::bad_request(detail));
            }
            Ok(())
        })
    }

    fn book<'a>(&'a self, entries: &'a [Entry]) -> BoxFuture<'a, Vec<Result<(), Problem>>> {
        Box::pin(async move {
            let entries = entries.iter().map(|entry| ledger_entries::Entry {
                id: &entry.id,
                date: entry.date,
                description: &entry.description,
                notes: Default::default(),
                currency: entry.currency,
                postings: &entry.postings,
            });
            let entries = Vec::from_iter(entries);
            self.entries.book_all(&entries).await
        })
    }

    fn has<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<bool, Problem>> {
        Box::pin(async move { Ok(self.entries.postings(id).await?.is_some()) })
    }

    fn balance<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<i64, Problem>> {
        Box::pin(async move {
            match self.account(name).await {
                Ok(account) => {
                    let balance = (account.debits_posted.0).wrapping_sub(account.credits_posted.0);
                    let limits = (i64::MIN.into(), i64::MAX.into());
                    Ok(balance.cast_signed().clamp(limits.0, limits.1) as i64)
                }
                Err(problem) if problem.kind == ProblemKind::NotFound => Ok(0),
                Err(problem) => Err(problem),
            }
        })
    }

    fn positions(&self) -> BoxFuture<'_, Result<Vec<Position>, Problem>> {
        Box::pin(async move {
            let mut positions = Vec::new();
            #[cfg(feature = "payouts")]
            positions.extend(holdfast_payouts::positions(&self.backend).await?);
            #[cfg(feature = "invoices")]
            positions.extend(holdfast_invoices::api::positions(&self.backend).await?);
            Ok(positions)
        })
    }

    #[cfg(feature = "invoices")]
    fn provider_positions(
        &self,
    ) -> BoxFuture<'_, Result<holdfast_bank::ProviderPositions, Problem>> {
        Box::pin(async move {
            if self.has_stripe_key {
                holdfast_invoices::api::stripe_positions(&self.backend).await
            } else {
                Ok(holdfast_bank::ProviderPositions::default())
            }
        })
    }
}
