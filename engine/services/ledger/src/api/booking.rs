//! Stores multi-posting transactions as linked transfers, whose ids are derived from the transaction id.

use super::{create, read, sign::balance, status::rejected_transfer, tables};
use holdfast_api::{Consistency, Problem, ProblemKind as P, RequestContext};
use holdfast_host::Execution;
use holdfast_ledger::{CreateResult, Event, Found, History, Ledger, Transfer, TransferStatus};
use holdfast_ledger_books::Change;
use holdfast_ledger_state::{
    DAY, Dated, Description, Journal, JournalError, Named, described, names,
};
use holdfast_planted::planted;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_128;

pub(super) use holdfast_ledger_state::number_of;

/// Maximum number of transfers per transaction.
pub(super) const MAX_PARTS: usize = 4_000;
/// Most transactions have fewer transfers than this.
const USUAL_PARTS: usize = 8;

/// Returns the number under which the description of a standalone transfer is stored.
pub(super) fn number_of_transfer(transfer: u128) -> u128 {
    xxh3_128(&[&b"transfer "[..], &transfer.to_le_bytes()].concat()).max(1)
}

/// Returns the numbers under which a transfer's description may be stored, in order of precedence: that of its
/// transaction, or else its own and then that of the reservation which it posts or voids.
fn description_numbers(transfer: &Transfer) -> impl Iterator<Item = u128> + use<> {
    let transaction = transaction_of(transfer);
    let first = transaction.unwrap_or_else(|| number_of_transfer(transfer.id));
    let has_reservation = transaction.is_none() && transfer.pending_id != 0;
    std::iter::once(first).chain(has_reservation.then(|| number_of_transfer(transfer.pending_id)))
}

/// Derives a transfer's id from its index in the transaction.
fn part_id(transaction: u128, part: u32) -> u128 {
    let bytes = [&transaction.to_le_bytes()[..], &part.to_le_bytes()].concat();
    xxh3_128(&bytes).clamp(1, u128::MAX - 1)
}

/// Returns the number of the transaction that a transfer belongs to, if any.
pub(super) fn transaction_of(transfer: &Transfer) -> Option<u128> {
    let transaction = transfer.user_data_128;
    let is_part = transaction != 0 && transfer.id == part_id(transaction, transfer.user_data_32);
    is_part.then_some(transaction)
}

/// Returns the transfers of a transaction in order, or none if it was not booked.
pub(super) fn parts<H: History>(ledger: &Ledger<H>, transaction: u128) -> Vec<Event> {
    let Found::Transfer(first) = ledger.history().find(part_id(transaction, 0)) else {
        return Vec::new();
    };
    let read = |limit: usize| {
        // They were created in one batch, so their timestamps are consecutive.
        let times = first.timestamp..=first.timestamp + limit as u64;
        let mut parts = Vec::new();
        ledger.history().events(times, limit, &mut |event| {
            if transaction_of(&event.transfer) == Some(transaction) {
                parts.push(*event);
            }
        });
        parts
    };
    // The rest of the batch may have thousands of other transfers, which are costly to read.
    let parts = read(USUAL_PARTS);
    if parts.len() < USUAL_PARTS {
        parts
    } else {
        read(MAX_PARTS)
    }
}

/// Returns the events that move the amounts of a dated transaction or standalone transfer, or none if it was not booked.
pub(super) fn described_events<H: History>(ledger: &Ledger<H>, dated: &Dated) -> Vec<Event> {
    let standalone = dated.name.parse().ok();
    let Some(id) = standalone.filter(|id| number_of_transfer(*id) == dated.id) else {
        return parts(ledger, dated.id);
    };
    let mut events = Vec::new();
    if let Found::Transfer(transfer) = ledger.history().find(id) {
        let time = transfer.timestamp..=transfer.timestamp;
        ledger.history().events(time, 1, &mut |event| {
            events.extend(moves(event).then_some(*event));
        });
    }
    events
}

/// Returns whether a transaction is booked.
pub(super) fn is_booked<H: History>(ledger: &Ledger<H>, transaction: u128) -> bool {
    let first = ledger.history().find(part_id(transaction, 0));
    matches!(first, Found::Transfer(first) if transaction_of(&first) == Some(transaction))
}

/// Returns whether an event changes posted totals: a single-phase transfer, or one that posts a reservation.
pub(super) fn moves(event: &Event) -> bool {
    let transfer = &event.transfer;
    !event.is_expiry() && !transfer.has(Transfer::PENDING | Transfer::VOID_PENDING_TRANSFER)
}

/// One side of a posting: the account, its ledger, and the amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Side {
    pub account: u128,
    pub ledger: u32,
    pub amount: u128,
}

/// Sums the amounts, saturating at `u128::MAX`.
pub(super) fn sum(sides: &[Side]) -> u128 {
    let amounts = sides.iter().map(|side| side.amount);
    amounts.fold(0, u128::saturating_add)
}

/// Builds the transfers for a transaction's debits and credits. Returns `None` unless they balance in every ledger.
pub(super) fn transfers(
    transaction: u128,
    code: u16,
    debits: &[Side],
    credits: &[Side],
) -> Option<Vec<Transfer>> {
    let in_ledger = |sides: &[Side], ledger| -> Vec<Side> {
        // Reversed, because items are popped from the end.
        let own = sides.iter().rev().filter(|side| side.ledger == ledger);
        own.copied().collect()
    };
    let ledgers: BTreeSet<u32> = debits.iter().chain(credits).map(|s| s.ledger).collect();
    let mut transfers = Vec::new();
    for ledger in ledgers {
        let mut debits = in_ledger(debits, ledger);
        let mut credits = in_ledger(credits, ledger);
        while let (Some(debit), Some(credit)) = (debits.last_mut(), credits.last_mut()) {
            let amount = debit.amount.min(credit.amount);
            let part = transfers.len() as u32;
            transfers.push(Transfer {
                id: part_id(transaction, part),
                debit_account_id: debit.account,
                credit_account_id: credit.account,
                amount,
                user_data_128: transaction,
                user_data_32: part,
                ledger,
                code,
                flags: Transfer::LINKED,
                ..Transfer::default()
            });
            debit.amount -= amount;
            credit.amount -= amount;
            debits.pop_if(|side| side.amount == 0);
            credits.pop_if(|side| side.amount == 0);
        }
        if !debits.is_empty() || !credits.is_empty() {
            return None;
        }
    }
    if let Some(last) = transfers.last_mut() {
        last.flags = 0;
    }
    Some(transfers)
}

/// The transfer that caused a chain to fail, and its status.
#[derive(Clone, Copy)]
pub(super) struct Cause {
    pub transfer: Transfer,
    pub status: TransferStatus,
}

/// The results of a chain's transfers, which are `Exists` if they were already created, or the cause of its failure.
type ChainResult = Result<Vec<CreateResult<TransferStatus>>, Cause>;

/// Creates linked transfers atomically.
pub(super) async fn create_all(
    context: &RequestContext<'_>,
    transfers: Vec<Transfer>,
) -> Result<ChainResult, Problem> {
    Ok(create_chains(context, vec![transfers]).await?.remove(0))
}

/// Creates chains of linked transfers in one request, each chain atomically.
pub(super) async fn create_chains(
    context: &RequestContext<'_>,
    mut chains: Vec<Vec<Transfer>>,
) -> Result<Vec<ChainResult>, Problem> {
    if chains.is_empty() {
        return Ok(Vec::new());
    }
    if planted!("parts-apart") {
        let transfers = chains.iter_mut().flatten();
        transfers.for_each(|transfer| transfer.flags = 0);
    }

    let transfers = chains.concat();
    let change = Change::Transfers(&transfers);
    let created = create(context, change, CreateResult::<TransferStatus>::from_bytes).await?;
    if created.len() != transfers.len() {
        let detail = "unexpected response from the ledger";
        return Err(Problem::new(P::Internal, detail));
    }

    let mut created = created.into_iter();
    let mut results = Vec::with_capacity(chains.len());
    let mut repeated = Vec::new();
    for chain in chains {
        let own: Vec<_> = created.by_ref().take(chain.len()).collect();
        let result: ChainResult = cause_of(&chain, &own).map_or(Ok(own), Err);
        // On a retry the first transfer reports `Exists`, which fails the rest of the chain although it exists too.
        if matches!(&result, Err(cause) if cause.status == TransferStatus::Exists) {
            repeated.push((results.len(), chain));
        }
        results.push(result);
    }

    if !repeated.is_empty() {
        let found = read(context, Consistency::Stale, move |ledger| {
            let found = repeated
                .iter()
                .filter_map(|(index, chain)| Some((*index, existing(ledger, chain)?)));
            found.collect::<Vec<_>>()
        });
        for (index, existing) in found.await? {
            results[index] = Ok(existing);
        }
    }
    Ok(results)
}

fn cause_of(chain: &[Transfer], results: &[CreateResult<TransferStatus>]) -> Option<Cause> {
    // The other transfers fail only because they are linked to the cause.
    let is_cause = |result: &CreateResult<TransferStatus>| {
        !matches!(
            result.status,
            TransferStatus::Created | TransferStatus::LinkedEventFailed
        )
    };
    let index = results.iter().position(is_cause)?;
    Some(Cause {
        transfer: chain[index],
        status: results[index].status,
    })
}

/// Returns the result `Exists` with the time of creation for each transfer, if all of them exist.
fn existing<H: History>(
    ledger: &Ledger<H>,
    transfers: &[Transfer],
) -> Option<Vec<CreateResult<TransferStatus>>> {
    let result = |transfer: &Transfer| match ledger.history().find(transfer.id) {
        Found::Transfer(old) if ledger.has_transfer(transfer) => Some(CreateResult {
            timestamp: old.timestamp,
            status: TransferStatus::Exists,
        }),
        _ => None,
    };
    transfers.iter().map(result).collect()
}

/// Records a transaction's description and creates its transfers. Idempotent. Returns whether it is new.
pub(super) async fn book(
    context: &RequestContext<'_>,
    description: Description,
    transfers: Vec<Transfer>,
) -> Result<Result<bool, Cause>, Problem> {
    let id = description.id;
    let name = description.name.clone();
    let command = holdfast_ledger_state::Command::Describe(description);
    let described = context.propose_part::<Journal>(&command).await?;
    let closed = described
        .outcome
        .map_err(|rejection| description_problem(&name, &rejection))?;
    if let Some(day) = closed {
        // The description predates the closing of the period. Accept this only as a retry of a booked transaction.
        let found = read(context, Consistency::Linearizable, move |ledger| {
            is_booked(ledger, id)
        });
        if !found.await? {
            return Err(description_problem(&name, &JournalError::Closed(day)));
        }
    }
    let created = create_all(context, transfers).await?;
    Ok(created.map(|results| results[0].status == TransferStatus::Created))
}

/// The error message for a day in a closed period.
const CLOSED: &str = "the books are closed until";

/// Returns whether a transaction was rejected because its date is in a closed period.
pub fn is_of_closed_period(problem: &Problem) -> bool {
    let words = problem.detail.rsplit("was refused: ").next();
    problem.kind == P::WrongStatus && words.is_some_and(|words| words.starts_with(CLOSED))
}

/// Builds the problem for a rejected name or description.
pub(super) fn description_problem(name: &str, rejection: &JournalError) -> Problem {
    let words = match rejection {
        JournalError::Closed(day) => format!("{CLOSED} {}", date(*day)),
        other => other.to_string(),
    };
    Problem::new(P::WrongStatus, format!("`{name}` was refused: {words}"))
}

/// Builds the problem for a rejected transfer or transaction, identified by `name`.
pub(super) async fn transfer_problem(
    context: &RequestContext<'_>,
    name: &str,
    cause: &Cause,
) -> Problem {
    let causes = [(name.to_owned(), *cause)];
    transfer_problems(context, &causes).await.remove(0)
}

/// Builds the problems for rejected transfers or transactions, each identified by its name.
pub(super) async fn transfer_problems(
    context: &RequestContext<'_>,
    causes: &[(String, Cause)],
) -> Vec<Problem> {
    if causes.is_empty() {
        return Vec::new();
    }

    let accounts: BTreeSet<u128> = causes
        .iter()
        .flat_map(|(_, Cause { transfer, .. })| {
            [transfer.debit_account_id, transfer.credit_account_id]
        })
        .collect();
    let known = tables(context, Consistency::Stale, move |reader| {
        names(reader, accounts)
    });
    // Without the names, the messages show account numbers.
    let known = known.await.unwrap_or_default();
    causes
        .iter()
        .map(|(name, cause)| rejection(&known, name, cause))
        .collect()
}

fn rejection(known: &BTreeMap<u128, Named>, name: &str, cause: &Cause) -> Problem {
    let Cause { transfer, status } = cause;
    let accounts = [transfer.debit_account_id, transfer.credit_account_id];
    let beyond = match status {
        TransferStatus::ExceedsCredits => Some(accounts[0]),
        TransferStatus::ExceedsDebits => Some(accounts[1]),
        _ => None,
    };
    if let Some(account) = beyond {
        let account = shown(known, account);
        let status = status.name();
        let words = format!("the balance of `{account}` would be beyond its limit ({status})");
        return Problem::new(P::WrongStatus, format!("{name} was refused: {words}"));
    }
    rejected_transfer(name, *status)
}

/// Returns the name of an account, or else its number.
pub(super) fn shown(names: &BTreeMap<u128, Named>, account: u128) -> String {
    let named = names.get(&account).map(|named| named.name.clone());
    named.unwrap_or_else(|| account.to_string())
}

/// Formats a day number as a date.
pub(super) fn date(day: u32) -> String {
    let mut date = holdfast_units::time::format(u64::from(day) * DAY);
    date.truncate(10);
    date
}

/// The account names and transaction descriptions for a set of events.
pub(super) struct Words {
    pub accounts: BTreeMap<u128, Named>,
    pub transactions: BTreeMap<u128, Description>,
}

impl Words {
    /// Reads the metadata. It is written before the events but replicated separately, so unless the read is
    /// linearizable it may be missing for a just-booked transaction.
    pub async fn of(
        context: &RequestContext<'_>,
        consistency: Consistency,
        events: &[Event],
    ) -> Result<Words, Problem> {
        let transfers = || events.iter().map(|event| event.transfer);
        let accounts = transfers()
            .flat_map(|transfer| [transfer.debit_account_id, transfer.credit_account_id]);
        let accounts: BTreeSet<u128> = accounts.collect();
        let transactions: BTreeSet<u128> = transfers()
            .flat_map(|transfer| description_numbers(&transfer))
            .collect();
        let execution = Execution::for_lookups(accounts.len() + transactions.len());
        context
            .backend
            .read_tables_as(execution, consistency, move |reader| {
                Ok(Words {
                    accounts: names(reader, accounts)?,
                    transactions: described(reader, transactions)?,
                })
            })
            .await
    }

    /// Returns the name of an account, if it has one.
    pub fn name(&self, account: u128) -> Option<String> {
        self.accounts.get(&account).map(|named| named.name.clone())
    }

    /// Returns the description of the transaction that a transfer belongs to.
    pub fn transaction(&self, transfer: &Transfer) -> Option<&Description> {
        self.transactions.get(&transaction_of(transfer)?)
    }

    /// Returns the description of a transfer: that of its transaction, its own, or that of its reservation.
    pub fn description(&self, transfer: &Transfer) -> Option<&Description> {
        description_numbers(transfer).find_map(|number| self.transactions.get(&number))
    }

    /// Returns the balance of one of an event's accounts right after the event.
    pub fn balance(&self, event: &Event, account: u128) -> String {
        let sums = event.balances_of(account);
        let class = self.accounts.get(&account).and_then(|named| named.class);
        balance(class, sums.debits_posted, sums.credits_posted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_ledger::{Account, Memory};

    fn side(account: u128, ledger: u32, amount: u128) -> Side {
        Side {
            account,
            ledger,
            amount,
        }
    }

    #[test]
    fn a_repeated_chain_has_its_original_timestamps() {
        let accounts = [1, 2, 3].map(|id| Account {
            id,
            ledger: 1,
            code: 1,
            ..Account::default()
        });
        let chain = transfers(9, 1, &[side(1, 1, 5)], &[side(2, 1, 2), side(3, 1, 3)]).unwrap();
        let mut ledger = Ledger::new(Memory::default());
        ledger.create_accounts(3, &accounts);
        assert_eq!(existing(&ledger, &chain), None);

        ledger.create_transfers(11, &chain);
        let results = existing(&ledger, &chain).unwrap();
        assert_eq!([results[0].timestamp, results[1].timestamp], [10, 11]);
    }

    #[test]
    fn postings_become_linked_transfers_with_matching_amounts() {
        let debits = [side(1, 1, 700), side(2, 1, 300), side(3, 2, 5)];
        let credits = [side(4, 1, 950), side(5, 1, 50), side(6, 2, 5)];
        let created = transfers(9, 1, &debits, &credits).expect("they are equal");
        for (sides, is_debit) in [(debits, true), (credits, false)] {
            for side in sides {
                let own = created.iter().filter(|transfer| {
                    let account = if is_debit {
                        transfer.debit_account_id
                    } else {
                        transfer.credit_account_id
                    };
                    (account, transfer.ledger) == (side.account, side.ledger)
                });
                assert_eq!(
                    own.map(|transfer| transfer.amount).sum::<u128>(),
                    side.amount
                );
            }
        }
        let (last, others) = created.split_last().expect("there are some");
        assert!(others.iter().all(|transfer| transfer.has(Transfer::LINKED)) && last.flags == 0);
        assert!(
            created
                .iter()
                .all(|transfer| transaction_of(transfer) == Some(9))
        );
        assert_eq!(transfers(9, 1, &debits[..2], &credits), None);
        assert_eq!(transfers(9, 1, &debits[1..], &credits), None);
    }
}
