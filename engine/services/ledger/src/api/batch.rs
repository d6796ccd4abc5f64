//! Bulk operations for other services. Their number of log entries and reads does not depend on the number of items,
//! up to the size limit of a log entry.

use super::{
    AccountName, BookRequest,
    account_name::Ids,
    booking::{
        Cause, create_chains, date, description_problem, is_booked, number_of, number_of_transfer,
        transfer_problems,
    },
    create, read, tables,
};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_host::BoxFuture;
use holdfast_ledger::{Account, AccountStatus, CreateResult, MAX_RESULTS, Transfer};
use holdfast_ledger_books::Change;
use holdfast_ledger_state::{
    Batches, Class, Command, Description, JournalError, Outcome, closed_until, described,
};
use std::collections::{BTreeMap, BTreeSet};

/// The size of the journal commands above which a batch is split, in bytes.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// An upper bound for the size of a journal command apart from its texts, in bytes.
const COMMAND_OVERHEAD: usize = 64;

/// A valid transaction of a batch.
struct Prepared {
    /// Its index in the batch.
    index: usize,
    description: Description,
    transfers: Vec<Transfer>,
}

/// Books transactions in order, each one atomically, and returns the result of each.
///
/// Unlike [`Book`](super::Book), it accepts a known id with another description, date or notes, and keeps the stored
/// ones. A retry therefore succeeds even if the caller's wording has changed since the first attempt.
pub fn book_all<'a>(
    context: &'a RequestContext<'_>,
    requests: &'a [BookRequest],
) -> BoxFuture<'a, Vec<Result<(), Problem>>> {
    Box::pin(async move {
        let names: BTreeSet<AccountName> =
            requests.iter().flat_map(BookRequest::accounts).collect();
        let ids = match Ids::resolve(context, names.iter()).await {
            Ok(ids) => ids,
            Err(problem) => return vec![Err(problem); requests.len()],
        };

        let mut results = vec![Ok(()); requests.len()];
        let mut valid = Vec::new();
        for (index, request) in requests.iter().enumerate() {
            match request.prepare(&ids) {
                Ok((description, transfers)) => valid.push(Prepared {
                    index,
                    description,
                    transfers,
                }),
                Err(problem) => results[index] = Err(problem),
            }
        }

        for chunk in chunks(valid, MAX_RESULTS, |prepared| prepared.transfers.len()) {
            let indexes: Vec<usize> = chunk.iter().map(|prepared| prepared.index).collect();
            if let Err(problem) = book_chunk(context, chunk, &mut results).await {
                for index in indexes {
                    results[index] = Err(problem.clone());
                }
            }
        }
        results
    })
}

/// Books transactions that fit into one ledger request, and stores their rejections in `results`.
async fn book_chunk(
    context: &RequestContext<'_>,
    chunk: Vec<Prepared>,
    results: &mut [Result<(), Problem>],
) -> Result<(), Problem> {
    let descriptions = chunk.iter().map(|prepared| prepared.description.clone());
    let rejections = describe(context, descriptions.collect()).await?;

    let mut accepted = Vec::new();
    let mut chains = Vec::new();
    for (prepared, rejection) in chunk.into_iter().zip(rejections) {
        let name = prepared.description.name;
        if let Some(rejection) = rejection {
            results[prepared.index] = Err(description_problem(&name, &rejection));
        } else {
            accepted.push((prepared.index, name));
            chains.push(prepared.transfers);
        }
    }

    let created = create_chains(context, chains).await?;
    let (indexes, causes): (Vec<usize>, Vec<(String, Cause)>) = accepted
        .into_iter()
        .zip(created)
        .filter_map(|((index, name), result)| Some((index, (format!("`{name}`"), result.err()?))))
        .unzip();
    let problems = transfer_problems(context, &causes).await;
    for (index, problem) in indexes.into_iter().zip(problems) {
        results[index] = Err(problem);
    }
    Ok(())
}

/// Records descriptions. Returns, for each, the reason why its transfers must not be created, if any.
async fn describe(
    context: &RequestContext<'_>,
    descriptions: Vec<Description>,
) -> Result<Vec<Option<JournalError>>, Problem> {
    let ids: Vec<u128> = descriptions.iter().map(|item| item.id).collect();
    let commands = descriptions.into_iter().map(Command::Describe).collect();
    let mut outcomes = propose_all(context, commands).await?;

    // The stored description stays, so its date decides whether the period is closed.
    let is_reworded = |outcome: &Outcome| matches!(outcome, Err(JournalError::OtherTransaction(field)) if field != "id");
    let reworded = select(&ids, &outcomes, is_reworded);
    if !reworded.is_empty() {
        let stored = tables(context, Consistency::Linearizable, move |reader| {
            Ok((described(reader, reworded)?, closed_until(reader)?))
        });
        let (stored, closed) = stored.await?;
        for (id, outcome) in ids.iter().zip(&mut outcomes) {
            if let Some(old) = stored.get(id).filter(|_| is_reworded(outcome)) {
                *outcome = Ok(closed.filter(|closed| old.day.is_some_and(|day| day <= *closed)));
            }
        }
    }

    // A description that predates the closing of its period is accepted only as a retry of a booked transaction.
    let in_closed_period = select(&ids, &outcomes, |outcome| matches!(outcome, Ok(Some(_))));
    let booked = booked(context, in_closed_period).await?;
    let rejection = |(id, outcome): (&u128, Outcome)| match outcome {
        Ok(Some(day)) if !booked.contains(id) => Some(JournalError::Closed(day)),
        other => other.err(),
    };
    Ok(ids.iter().zip(outcomes).map(rejection).collect())
}

/// Returns the ids whose outcomes satisfy `predicate`.
fn select(ids: &[u128], outcomes: &[Outcome], predicate: impl Fn(&Outcome) -> bool) -> Vec<u128> {
    let pairs = ids.iter().zip(outcomes);
    pairs
        .filter(|(_, outcome)| predicate(outcome))
        .map(|(id, _)| *id)
        .collect()
}

/// Returns those of the transaction numbers that are booked.
async fn booked(
    context: &RequestContext<'_>,
    numbers: Vec<u128>,
) -> Result<BTreeSet<u128>, Problem> {
    if numbers.is_empty() {
        return Ok(BTreeSet::new());
    }

    read(context, Consistency::Linearizable, move |ledger| {
        let numbers = numbers.into_iter();
        numbers
            .filter(|number| is_booked(ledger, *number))
            .collect()
    })
    .await
}

/// Returns, for each transaction id, whether it is booked. A reversed transaction counts as booked.
pub fn are_booked<'a>(
    context: &'a RequestContext<'_>,
    ids: &'a [String],
) -> BoxFuture<'a, Result<Vec<bool>, Problem>> {
    Box::pin(async move {
        let numbers: Vec<u128> = ids.iter().map(|id| number_of(id)).collect();
        let booked = booked(context, numbers.clone()).await?;
        Ok(numbers
            .iter()
            .map(|number| booked.contains(number))
            .collect())
    })
}

/// Returns the first day after the closed periods, if any is closed. An entry that belongs to one of them gets this date.
pub fn first_open_day<'a>(
    context: &'a RequestContext<'_>,
) -> BoxFuture<'a, Result<Option<String>, Problem>> {
    Box::pin(async move {
        let closed = tables(context, Consistency::Linearizable, closed_until).await?;
        Ok(closed.map(|last| date(last + 1)))
    })
}

/// Opens accounts without a balance rule, each in the given ledger, unless they exist.
///
/// Returns the accounts that it cannot open in bulk, such as one whose opening was interrupted. [`Open`](super::Open)
/// completes or rejects those.
pub fn open_all<'a>(
    context: &'a RequestContext<'_>,
    accounts: &'a BTreeMap<AccountName, u32>,
    code: u16,
) -> BoxFuture<'a, Result<Vec<AccountName>, Problem>> {
    Box::pin(async move {
        let ids = Ids::resolve(context, accounts.keys()).await?;
        let is_open =
            |name: &AccountName| ids.is_known(name) && ids.ledger(ids.get(name)).is_some();
        let missing: Vec<&AccountName> = accounts.keys().filter(|name| !is_open(name)).collect();

        let mut rest = Vec::new();
        for chunk in missing.chunks(MAX_RESULTS) {
            let account = |name: &&AccountName| Account {
                id: ids.get(name),
                ledger: accounts[*name],
                code,
                ..Account::default()
            };
            let new: Vec<Account> = chunk.iter().map(account).collect();
            let decode = CreateResult::<AccountStatus>::from_bytes;
            let results = create(context, Change::Accounts(&new), decode).await?;

            let mut unnamed = Vec::new();
            for (&name, result) in chunk.iter().zip(results) {
                if result.status != AccountStatus::Created {
                    rest.push(name.clone());
                } else if !ids.is_known(name) {
                    unnamed.push(name);
                }
            }

            let commands = unnamed.iter().map(|name| Command::Name {
                id: ids.get(name),
                name: name.to_string(),
                class: Class::of_name(name.as_str()),
            });
            let outcomes = propose_all(context, commands.collect()).await?;
            let named = unnamed.into_iter().zip(outcomes);
            let rejected = named.filter(|(_, outcome)| outcome.is_err());
            rest.extend(rejected.map(|(name, _)| name.clone()));
        }
        Ok(rest)
    })
}

/// Records descriptions for transfers that belong to no transaction, by transfer id. The description of a reservation
/// also applies to the transfer that posts or voids it. A transfer keeps its first description.
pub fn describe_transfers<'a>(
    context: &'a RequestContext<'_>,
    descriptions: Vec<(u128, String)>,
) -> BoxFuture<'a, Result<(), Problem>> {
    let undated = descriptions.into_iter().map(|(id, text)| (id, text, None));
    describe_dated_transfers(context, undated.collect())
}

/// Like [`describe_transfers`], with each transfer's accounting date in days since 1970. A date in a closed period is
/// replaced by the first day after that period. A transfer that posts a reservation may have a description of its own.
pub fn describe_dated_transfers<'a>(
    context: &'a RequestContext<'_>,
    descriptions: Vec<(u128, String, Option<u32>)>,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        let description = |(id, text, day): (u128, String, Option<u32>)| Description {
            id: number_of_transfer(id),
            name: id.to_string(),
            day,
            text,
            notes: BTreeMap::new(),
            ends_period: false,
        };
        let mut remaining: Vec<Description> = descriptions.into_iter().map(description).collect();

        // Another period may be closed between two rounds.
        while !remaining.is_empty() {
            let commands = remaining.iter().cloned().map(Command::Describe).collect();
            let outcomes = propose_all(context, commands).await?;
            let postponed = |(description, outcome): (Description, Outcome)| match outcome {
                Err(JournalError::Closed(last)) => Some(Description {
                    day: Some(last + 1),
                    ..description
                }),
                // The only other rejection is that the transfer already has a description.
                _ => None,
            };
            remaining = remaining
                .into_iter()
                .zip(outcomes)
                .filter_map(postponed)
                .collect();
        }
        Ok(())
    })
}

/// Replicates journal commands in batches.
async fn propose_all(
    context: &RequestContext<'_>,
    commands: Vec<Command>,
) -> Result<Vec<Outcome>, Problem> {
    let mut outcomes = Vec::with_capacity(commands.len());
    for batch in chunks(commands, MAX_BATCH_BYTES, size) {
        let applied = context.propose_part::<Batches>(&batch).await?.outcome;
        outcomes.extend(applied.map_err(|rejection| description_problem("batch", &rejection))?);
    }
    Ok(outcomes)
}

/// Returns the approximate size of an encoded command, in bytes.
fn size(command: &Command) -> usize {
    let texts = match command {
        Command::Name { name, .. } => name.len(),
        Command::Describe(description) => {
            let notes = description.notes.iter();
            let notes: usize = notes.map(|(key, text)| key.len() + text.len()).sum();
            description.name.len() + description.text.len() + notes
        }
        Command::Close { .. } => 0,
    };
    COMMAND_OVERHEAD + texts
}

/// Splits items, in order, into chunks whose total weight is at most `limit`. A heavier item gets its own chunk.
fn chunks<T>(items: Vec<T>, limit: usize, weight: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut chunks: Vec<Vec<T>> = Vec::new();
    let mut total = 0;
    for item in items {
        let item_weight = weight(&item);
        total += item_weight;
        match chunks.last_mut() {
            Some(chunk) if total <= limit => chunk.push(item),
            _ => {
                chunks.push(vec![item]);
                total = item_weight;
            }
        }
    }
    chunks
}
