//! Books payout transfers in the ledger.

use holdfast_api::{
    Backend, ConfigError, Consistency, Parts, Problem, ProblemKind, RequestContext, Typed,
    backend::unread,
    launch::{Launcher, NodeSettings, StartContext, Step},
};
use holdfast_host::BoxFuture;
use holdfast_ledger::{CreateResult, Transfer, TransferStatus};
use holdfast_ledger_books::Change;
use holdfast_ledger_service::{
    LedgerConfig, LedgerHandle,
    api::{
        AccountName, AccountRequest, BalanceRule, GetAccount, Number, Open, OpenRequest,
        account_ids, describe_dated_transfers, describe_transfers,
    },
};
use holdfast_money::{Currency, Date};
use holdfast_payouts::{Books, Movement, PayoutsSection, Phase, ReservationState};
use std::{collections::BTreeMap, sync::Arc};

/// The ledger code of this service's accounts and transfers: the UNTDID 1001 code for a payment order.
const CODE: u16 = 450;

pub(crate) struct PayoutsLedger<'a>(pub &'a PayoutsSection, pub &'a LedgerConfig);

impl Launcher for PayoutsLedger<'_> {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        self.0.validate()?;
        if self.0.has_drop() && !self.1.enabled {
            return Err(ConfigError::new(
                "payouts with an outbox or an inbox require ledger.enabled = true",
            ));
        }
        Ok(())
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        if let Some(handle) = context.part::<LedgerHandle>() {
            let mut parts = Parts::default();
            parts.insert(handle.clone());
            let books: Arc<dyn Books> = Arc::new(Ledger {
                backend: context.backend(),
                handle: handle.clone(),
                parts,
            });
            context.setup.resources.insert(books);
        }
        Box::pin(std::future::ready(Ok(())))
    }
}

/// The ledger. Accounts use its public operations; transfers are proposed directly to its log, because they arrive by
/// the thousand.
struct Ledger {
    backend: Arc<Backend>,
    handle: LedgerHandle,
    parts: Parts,
}

fn named(name: &str) -> Result<AccountName, Problem> {
    AccountName::parse(name).map_err(Problem::bad_request)
}

impl Ledger {
    fn context<T: Typed>(&self) -> RequestContext<'_> {
        RequestContext::by_service::<T>(&self.backend, &self.parts, "payouts")
    }

    fn check(&self) -> Result<(), Problem> {
        self.handle.error().map_or(Ok(()), |error| {
            Err(Problem::new(ProblemKind::Unavailable, error))
        })
    }

    /// Resolves the account names in the transfers to IDs.
    async fn ids<'m>(&self, movements: &'m [Movement]) -> Result<BTreeMap<&'m str, u128>, Problem> {
        let names = movements
            .iter()
            .flat_map(|movement| [movement.debit.as_str(), movement.credit.as_str()]);
        let mut ids: BTreeMap<&str, u128> = BTreeMap::new();
        ids.extend(names.map(|name| (name, 0)));
        // An invalid name maps to account 0, so the ledger rejects the transfer.
        let names: Vec<AccountName> = ids
            .keys()
            .map(|name| named(name).unwrap_or(0.into()))
            .collect();
        let found = account_ids(&self.context::<GetAccount>(), &names).await?;
        ids.values_mut()
            .zip(found)
            .for_each(|(id, found)| *id = found);
        Ok(ids)
    }
}

impl Books for Ledger {
    fn open<'a>(&'a self, name: &'a str, currency: Currency) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(async move {
            let account = OpenRequest {
                id: named(name)?,
                name: None,
                class: None,
                ledger: currency.number().into(),
                code: CODE,
                rule: BalanceRule::Any,
                user_data_128: Number(0),
                user_data_64: 0,
                user_data_32: 0,
            };
            match Open::handle(self.context::<Open>(), account).await {
                // `WrongStatus` means that the account was already opened with different settings.
                Err(problem) if problem.kind != ProblemKind::WrongStatus => Err(problem),
                _ => Ok(()),
            }
        })
    }

    fn book<'a>(
        &'a self,
        movements: &'a [Movement],
    ) -> BoxFuture<'a, Result<Vec<Option<&'static str>>, Problem>> {
        Box::pin(async move {
            self.check()?;
            let ids = self.ids(movements).await?;
            let transfer = |movement: &Movement| {
                let (flags, pending_id) = match movement.phase {
                    Phase::Single => (0, 0),
                    Phase::Reserve => (Transfer::PENDING, 0),
                    Phase::Post(id) => (Transfer::POST_PENDING_TRANSFER, id),
                    Phase::Void(id) => (Transfer::VOID_PENDING_TRANSFER, id),
                };
                Transfer {
                    id: movement.id,
                    debit_account_id: ids[movement.debit.as_str()],
                    credit_account_id: ids[movement.credit.as_str()],
                    amount: movement.amount.into(),
                    ledger: movement.currency.number().into(),
                    code: CODE,
                    flags,
                    pending_id,
                    ..Transfer::default()
                }
            };
            let transfers: Vec<Transfer> = movements.iter().map(transfer).collect();
            let response = self
                .handle
                .propose(&self.backend.host, Change::Transfers(&transfers))
                .await;
            let response = response.map_err(|error| self.backend.not_proposed(error))?;
            let results = holdfast_ledger_books::results(
                &response,
                CreateResult::<TransferStatus>::from_bytes,
            );
            let results = results.filter(|results| results.len() == transfers.len());
            let results = results.ok_or_else(|| {
                Problem::new(ProblemKind::Internal, "unexpected response from the ledger")
            })?;
            let rejection = |status| {
                (!matches!(status, TransferStatus::Created | TransferStatus::Exists))
                    .then(|| TransferStatus::name(status))
            };
            Ok(results
                .iter()
                .map(|result| rejection(result.status))
                .collect())
        })
    }

    fn describe(&self, descriptions: Vec<(u128, String)>) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async move { describe_transfers(&self.context::<Open>(), descriptions).await })
    }

    fn describe_dated(
        &self,
        descriptions: Vec<(u128, String, Date)>,
    ) -> BoxFuture<'_, Result<(), Problem>> {
        // The ledger supports no dates before 1970.
        let with_day =
            |(id, text, date): (u128, String, Date)| (id, text, u32::try_from(date.number()).ok());
        let descriptions = descriptions.into_iter().map(with_day).collect();
        Box::pin(
            async move { describe_dated_transfers(&self.context::<Open>(), descriptions).await },
        )
    }

    fn has(&self, id: u128) -> BoxFuture<'_, Result<bool, Problem>> {
        Box::pin(async move {
            self.check()?;
            let found = self.handle.read(
                &self.backend.host,
                Consistency::Linearizable.into(),
                move |ledger| !ledger.lookup_transfers(&[id]).is_empty(),
            );
            found
                .await
                .map_err(unread)?
                .map_err(|error| Problem::new(ProblemKind::Internal, error.to_string()))
        })
    }

    fn reservations(
        &self,
        ids: Vec<u128>,
    ) -> BoxFuture<'_, Result<Vec<ReservationState>, Problem>> {
        Box::pin(async move {
            self.check()?;
            let states = self.handle.read(
                &self.backend.host,
                Consistency::Linearizable.into(),
                move |ledger| {
                    let state = |id: &u128| {
                        if ledger
                            .open_reservations(*id)
                            .next()
                            .is_some_and(|open| open.id == *id)
                        {
                            ReservationState::Open
                        } else if ledger.lookup_transfers(&[*id]).is_empty() {
                            ReservationState::Missing
                        } else {
                            ReservationState::Closed
                        }
                    };
                    ids.iter().map(state).collect::<Vec<_>>()
                },
            );
            states
                .await
                .map_err(unread)?
                .map_err(|error| Problem::new(ProblemKind::Internal, error.to_string()))
        })
    }

    fn balance<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<i128, Problem>> {
        Box::pin(async move {
            let request = AccountRequest {
                id: named(name)?,
                at: None,
                consistency: Consistency::Linearizable,
            };
            match GetAccount::handle(self.context::<GetAccount>(), request)
                .await
                .map(|response| response.into_reply())
            {
                Ok(account) => Ok(account
                    .debits_posted
                    .0
                    .wrapping_sub(account.credits_posted.0)
                    .cast_signed()),
                Err(problem) if problem.kind == ProblemKind::NotFound => Ok(0),
                Err(problem) => Err(problem),
            }
        })
    }

    fn fault_of(&self, name: &str) -> Option<&'static str> {
        AccountName::parse(name).err()
    }
}
