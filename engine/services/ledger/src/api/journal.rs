//! The journal: all booked transactions, paginated or exported for plain-text accounting.

use super::{
    READ_ERRORS, READS,
    booking::{MAX_PARTS, Words, moves, transaction_of},
    day,
    export::{Export, ExportFormat},
    moment, read,
    transactions::TransactionReply,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse, list_request, operations,
    page::{PageRequest, Position},
    table::Operation,
};
use holdfast_ledger::{Event, History, MAX_TIMESTAMP, Transfer};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// Maximum number of transactions per page.
const PAGE: usize = 1_000;
/// The number of events read per page. Exceeds the size of the largest transaction.
const READ: usize = 2 * MAX_PARTS;

list_request! {
    /// A request to read the journal.
    pub struct JournalRequest {
        /// Lists only transactions booked at or after this time. A date means 00:00 UTC.
        #[schemars(extend("format" = "date-time"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub from: Option<String>,
        /// Lists only transactions booked before this time.
        #[schemars(extend("format" = "date-time"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until: Option<String>,
    }
}

/// A page of the journal.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct JournalReply {
    /// The transactions, in booking order.
    pub transactions: Vec<TransactionReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The timestamp at which the next page starts.
#[derive(Serialize, Deserialize)]
struct JournalPosition(u64);

impl Position for JournalPosition {
    const LIST: u8 = 15;
}

/// Reads up to `limit` transactions booked between `from` and `until`, inclusive. Also returns the start of the next
/// page, if there may be one.
pub(super) async fn page(
    context: &RequestContext<'_>,
    (from, until): (u64, u64),
    limit: usize,
    consistency: Consistency,
) -> Result<(Vec<TransactionReply>, Option<u64>), Problem> {
    let read = read(context, consistency, move |ledger| {
        let mut events = Vec::new();
        let mut show = |event: &Event| events.push(*event);
        if from <= until {
            // A transaction that was booked at `until` has later transfers.
            let times = from..=until.saturating_add(MAX_PARTS as u64);
            ledger.history().events(times, READ, &mut show);
        }
        events
    });
    let (groups, next) = group(&read.await?, from..=until, limit);
    let events: Vec<Event> = groups.iter().flatten().copied().collect();
    let words = Words::of(context, consistency, &events).await?;
    let transactions = groups
        .iter()
        .map(|events| TransactionReply::of(events, &words));
    Ok((transactions.collect(), next))
}

/// Groups events by transaction, skipping those that post nothing or were not booked within `times`. Also returns the
/// start of the next page, if there may be one.
fn group(
    events: &[Event],
    times: RangeInclusive<u64>,
    limit: usize,
) -> (Vec<Vec<Event>>, Option<u64>) {
    let mut groups: Vec<Vec<Event>> = Vec::new();
    for event in events {
        let own = transaction_of(&event.transfer);
        // The transfers of a transaction have consecutive timestamps, and the first is its booking time.
        let part = own.map_or(0, |_| event.transfer.user_data_32);
        if !moves(event) || !times.contains(&event.timestamp.saturating_sub(part.into())) {
            continue;
        }
        let is_part =
            |group: &&mut Vec<Event>| own.is_some() && transaction_of(&group[0].transfer) == own;
        if let Some(group) = groups.last_mut().filter(is_part) {
            group.push(*event);
        } else if groups.len() == limit {
            return (groups, Some(event.timestamp));
        } else {
            groups.push(vec![*event]);
        }
    }
    if events.len() < READ {
        return (groups, None);
    }
    // The last transaction may continue beyond the events that were read.
    let is_open = groups.last().is_some_and(|group| is_linked(group));
    let cut = if is_open {
        groups.pop().map(|group| group[0].timestamp)
    } else {
        None
    };
    let last = events.last().expect("many were read").timestamp;
    (groups, Some(cut.unwrap_or(last + 1)))
}

/// Returns whether the last transfer is linked to a following one.
fn is_linked(group: &[Event]) -> bool {
    group
        .last()
        .is_some_and(|event| event.transfer.has(Transfer::LINKED))
}

operations! {
    /// Lists the journal.
    Journal: JournalRequest => JournalReply, at "/v1/ledger/journal", by journal,
        Operation::read::<Self>(
            "ledgerJournal",
            READS,
            "List all transactions in booking order",
            "A page of the journal.",
        )
        .with_errors(READ_ERRORS)
        .verb("journal", &[]),
        show: show_journal;

    /// Exports the journal in a plain-text accounting format.
    ExportJournal: ExportRequest => ExportReply, at "/v1/ledger/export", by export_journal,
        Operation::read::<Self>(
            "ledgerExport",
            READS,
            "Export the journal for hledger or beancount, with balance assertions",
            "A chunk of the file.",
        )
        .with_errors(READ_ERRORS)
        .verb("export", &[]),
        show: |reply| reply.text.clone();
}

async fn journal(
    context: RequestContext<'_>,
    request: JournalRequest,
) -> HandlerResult<JournalReply> {
    let PageRequest { limit, from } = request.page(PAGE)?;
    let since = moment("from", request.from.as_deref())?.unwrap_or(0);
    let from = from.map_or(since, |JournalPosition(from)| from.max(since));
    let until = moment("until", request.until.as_deref())?;
    let until = until.map_or(MAX_TIMESTAMP, |until| until.saturating_sub(1));
    let found = page(&context, (from, until), limit, request.consistency);
    let (transactions, next) = found.await?;
    let next = next.map(|next| JournalPosition(next).to_cursor());
    let reply = JournalReply {
        transactions,
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

fn show_journal(reply: &JournalReply) -> String {
    let texts = reply
        .transactions
        .iter()
        .map(|transaction| transaction.text() + "\n");
    texts.collect()
}

/// A request to export the journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ExportRequest {
    /// The output format.
    pub format: ExportFormat,
    /// The cursor to continue from: the `next` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// A chunk of the exported file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExportReply {
    /// The text. Concatenate the texts of all pages to get the whole file.
    pub text: String,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The state of an export between two pages.
#[derive(Serialize, Deserialize)]
struct ExportPosition {
    from: u64,
    /// The time of the last transfer in the file.
    until: u64,
    /// The latest date so far, in days since 1970-01-01.
    latest: u32,
}

impl Position for ExportPosition {
    const LIST: u8 = 16;
}

async fn export_journal(
    context: RequestContext<'_>,
    request: ExportRequest,
) -> HandlerResult<ExportReply> {
    let cursor = request.cursor.as_deref();
    let cursor = cursor.map(ExportPosition::of_cursor).transpose()?;
    let at = cursor.as_ref().map(|position| position.until);
    let export = Export::begin(&context, request.format, at).await?;
    let mut text = match cursor {
        Some(_) => String::new(),
        None => export.head(),
    };
    let (from, latest) = cursor.map_or((0, 0), |position| (position.from, position.latest));
    let found = page(&context, (from, export.until), PAGE, Consistency::Stale);
    let (transactions, next) = found.await?;
    let mut latest = latest;
    for transaction in &transactions {
        let day = day("date", Some(&transaction.date))?;
        latest = latest.max(day.unwrap_or(0));
        text += &export.transaction(transaction);
    }
    let next = match next {
        Some(from) => Some(ExportPosition {
            from,
            until: export.until,
            latest,
        }),
        None => {
            text += &export.balances(&context, latest).await?;
            None
        }
    };
    let next = next.map(|next| next.to_cursor());
    let reply = ExportReply {
        text,
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::booking::{Side, parts, transfers};
    use holdfast_ledger::{Account, Ledger, Memory};

    #[test]
    fn a_time_range_does_not_split_a_transaction() {
        let accounts = [1, 2, 3].map(|id| Account {
            id,
            ledger: 1,
            code: 1,
            ..Account::default()
        });
        let side = |account, amount| Side {
            account,
            ledger: 1,
            amount,
        };
        let transfers = transfers(9, 1, &[side(1, 5)], &[side(2, 2), side(3, 3)]).unwrap();
        let mut ledger = Ledger::new(Memory::default());
        ledger.create_accounts(3, &accounts);
        ledger.create_transfers(11, &transfers);
        let events = parts(&ledger, 9);

        assert_eq!(group(&events, 0..=10, 5).0, std::slice::from_ref(&events));
        assert!(group(&events[1..], 11..=20, 5).0.is_empty());
    }
}
