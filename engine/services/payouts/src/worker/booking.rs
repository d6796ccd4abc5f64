//! Books entries in the ledger in order, in batches of thousands.

use super::{Books, Movement, Phase, WorkerContext, WorkerError, rerun_if};
use crate::proposer::read;
use holdfast_api::{Consistency, Problem};
use holdfast_host::BoxFuture;
use holdfast_money::Date;
use holdfast_payouts_state::{
    command::Order,
    ids::SPAN,
    interlock::ControlState,
    store::{self, Book, Entry, Step},
};
use holdfast_replica::tasks::{Task, TaskResult};
use holdfast_tables::{Reader, SqlError};
use std::collections::BTreeSet;

const SUBJECT: &str = "booking in the ledger";
/// The maximum number of entries in one ledger request.
const BATCH_SIZE: i64 = 4_000;

pub(super) async fn run(context: WorkerContext) {
    let mut booking = Booking {
        context: &context,
        books: &*context.books,
        opened: BTreeSet::new(),
        is_reviewed: false,
    };
    context
        .run(context.on_leader("payouts-booking"), SUBJECT, &mut booking)
        .await;
}

struct Booking<'a> {
    context: &'a WorkerContext,
    books: &'a dyn Books,
    opened: BTreeSet<String>,
    is_reviewed: bool,
}

impl Task for Booking<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async { Ok(rerun_if(self.poll().await.map_err(WorkerError::from)?)) })
    }

    fn end_term(&mut self) {
        self.is_reviewed = false;
    }
}

impl Booking<'_> {
    async fn poll(&mut self) -> Result<bool, Problem> {
        if !self.is_reviewed {
            self.review().await?;
        }
        let batch = read(&self.context.backend, Consistency::Stale, |tables| {
            Ok(Batch::read(tables)?)
        });
        let Batch {
            after,
            entries,
            undated,
            dated,
        } = batch.await?;
        let Some(through) = entries.last().map(|entry| entry.sequence) else {
            return Ok(false);
        };
        let pending = entries.into_iter().filter(|entry| !entry.is_rejected);
        let (sequences, movements): (Vec<i64>, Vec<Movement>) = pending
            .map(|entry| (entry.sequence, movement(entry)))
            .unzip();
        for Movement {
            debit,
            credit,
            currency,
            ..
        } in &movements
        {
            for name in [debit, credit] {
                if !self.opened.contains(name) && Book::is_own(name, *currency) {
                    self.books.open(name, *currency).await?;
                    self.opened.insert(name.clone());
                }
            }
        }
        // Reports rely on a transfer's date being stored before the transfer.
        self.books.describe(undated).await?;
        self.books.describe_dated(dated).await?;
        let statuses = self.books.book(&movements).await?;
        let rejected = sequences
            .into_iter()
            .zip(statuses)
            .filter_map(|(sequence, status)| Some((sequence, status?.to_owned())));
        self.context
            .proposer()
            .propose(Order::Booked {
                after,
                through,
                rejected: rejected.collect(),
            })
            .await?;
        Ok(true)
    }

    /// Rebooks all entries if the last one is missing from the ledger, which means that the ledger was lost or restored
    /// to an earlier state than the tables.
    async fn review(&mut self) -> Result<(), Problem> {
        let last = read(&self.context.backend, Consistency::Linearizable, |tables| {
            let sql = "SELECT sequence FROM payouts_entries WHERE sequence <= ?1 AND NOT is_refused ORDER BY sequence DESC LIMIT 1";
            let last: Option<i64> =
                tables.first(sql, [ControlState::read(tables)?.booked], |row| row.get(0))?;
            Ok(last
                .map(|last| store::entries(tables, last - 1, 1))
                .transpose()?)
        });
        if let Some(last) = last.await?.into_iter().flatten().next()
            && !self.books.has(last.step.transfer(&last.subject)).await?
        {
            tracing::warn!(
                last.sequence,
                "the ledger is missing payout entries: rebooking all of them"
            );
            self.opened.clear();
            self.context.proposer().propose(Order::BookAgain).await?;
        }
        self.is_reviewed = true;
        Ok(())
    }
}

/// The next entries to book, with their descriptions by transfer id.
struct Batch {
    after: i64,
    entries: Vec<Entry>,
    undated: Vec<(u128, String)>,
    dated: Vec<(u128, String, Date)>,
}

impl Batch {
    fn read(tables: Reader<'_>) -> Result<Batch, SqlError> {
        let after = ControlState::read(tables)?.booked;
        let mut entries = store::entries(tables, after, BATCH_SIZE)?;
        // The two corrections of a date share their subject. They must be in one request, or the source could spend
        // the amount in between.
        if let [.., previous, last] = &entries[..]
            && entries.len() as i64 == BATCH_SIZE
            && previous.subject != last.subject
        {
            entries.pop();
        }

        let mut undated = Vec::new();
        let mut dated = Vec::new();
        for entry in entries.iter().filter(|entry| !entry.is_rejected) {
            let date = entry.date(tables)?;
            // The ledger shows a reservation's description for an undated transfer that posts it.
            if entry.step == Step::Post && date.is_none() {
                continue;
            }
            let id = entry.step.transfer(&entry.subject);
            match (describe(tables, entry)?, date) {
                (Some(text), Some(date)) => dated.push((id, text, date)),
                (Some(text), None) => undated.push((id, text)),
                (None, _) => {}
            }
        }
        Ok(Batch {
            after,
            entries,
            undated,
            dated,
        })
    }
}

fn movement(entry: Entry) -> Movement {
    let reservation = || Step::Reserve.transfer(&entry.subject);
    Movement {
        id: entry.step.transfer(&entry.subject),
        phase: match entry.step {
            Step::Reserve => Phase::Reserve,
            Step::Post => Phase::Post(reservation()),
            Step::Void => Phase::Void(reservation()),
            _ => Phase::Single,
        },
        debit: entry.debit,
        credit: entry.credit,
        amount: entry.amount.unsigned_abs(),
        currency: entry.currency,
    }
}

/// Returns the description of an attempt's entry, such as `Payout bill-7 to Bert Holzbau AG: Timber`.
fn describe(tables: Reader<'_>, entry: &Entry) -> Result<Option<String>, SqlError> {
    let Some(attempt) = entry.attempt else {
        return Ok(None);
    };
    let purpose = match entry.step {
        Step::Reserve | Step::Post => "Payout",
        Step::Fee => "Fee for payout",
        Step::FeeBack => "Refund of the fee for payout",
        Step::Return => "Return of payout",
        Step::Withdrawal => "Withdrawal of payout",
        Step::Late => "Late debit of payout",
        Step::Unbook => "Date correction (reversal) for payout",
        Step::Rebook => "Date correction for payout",
        // The ledger shows a reservation's description for the transfer that voids it.
        Step::Void => return Ok(None),
        Step::Line | Step::Assignment | Step::Charge | Step::Opening => return Ok(None),
    };

    let ordered = store::ordered(tables, attempt / SPAN)?;
    let id = ordered.spec.id.as_deref().unwrap_or(&entry.subject);
    let mut text = format!("{purpose} {id}");
    let mut name = ordered.spec.payee.name.clone();
    // Only a later attempt can have another payee than the order.
    if attempt % SPAN > 1 {
        text += &format!(" (attempt {})", attempt % SPAN);
        if let Some(attempt) = store::attempt(tables, attempt)? {
            name.clone_from(&attempt.payee(&ordered).name);
        }
    }
    if let Some(name) = name {
        text += &format!(" to {name}");
    }
    if let Some(reference) = &ordered.spec.reference {
        text += &format!(": {reference}");
    }
    Ok(Some(text))
}
