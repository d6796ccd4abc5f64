//! The totals of accounts by accounting date.
//!
//! The ledger's history has every balance by booking time. Each node also keeps, for each account and day, the amounts by
//! which the totals by accounting date differ from those. They are derived from the descriptions and the transfers, and
//! are not stored: a restore may take those two from different moments, and stored totals would then match neither.

use super::{
    booking::described_events,
    ledger, read,
    sums::{Sums, sums},
    tables,
};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_ledger::{Account, Event};
use holdfast_ledger_state::{DAY, Dated, dated_after};
use std::collections::{BTreeMap, BTreeSet};

/// The number of transactions per read. A read blocks all other use of the ledger.
const PAGE: usize = 512;

/// Debits and credits by account and day. An amount that is taken away wraps around, so only sums are meaningful.
#[derive(Default)]
struct ByDay(BTreeMap<(u128, u32), [u128; 2]>);

impl ByDay {
    fn add(&mut self, event: &Event, day: u32, amount: u128) {
        let transfer = &event.transfer;
        for (side, account) in [transfer.debit_account_id, transfer.credit_account_id]
            .into_iter()
            .enumerate()
        {
            let total = &mut self.0.entry((account, day)).or_default()[side];
            *total = total.wrapping_add(amount);
        }
    }

    fn until(&self, account: u128, day: u32) -> [u128; 2] {
        let days = self.0.range((account, 0)..=(account, day));
        days.fold([0, 0], |sum, (_, amounts)| {
            [0, 1].map(|side| sum[side].wrapping_add(amounts[side]))
        })
    }
}

/// The differences between the totals by accounting date and those by booking time.
#[derive(Default)]
pub(crate) struct DatedTotals {
    /// Each amount is added on its accounting date, and taken away on the day of its booking.
    corrections: ByDay,
    /// The closing entries, by accounting date.
    closings: ByDay,
    /// The time of the last description that has been read, and all ids with that time. More may follow with the same time.
    last_time: i64,
    last_ids: BTreeSet<u128>,
    /// The descriptions that had no transfers yet. A retry may book them at any later time.
    unbooked: BTreeMap<u128, Dated>,
}

impl DatedTotals {
    fn add(&mut self, transaction: &Dated, events: &[Event]) {
        for event in events {
            let booked_on = (event.timestamp / DAY) as u32;
            let amount = event.transfer.amount;
            if booked_on != transaction.day {
                self.corrections.add(event, transaction.day, amount);
                self.corrections
                    .add(event, booked_on, amount.wrapping_neg());
            }
            if transaction.ends_period {
                self.closings.add(event, transaction.day, amount);
            }
        }
    }

    /// Records a description, unless it is known. Descriptions arrive in the order of their times.
    fn describe(&mut self, transaction: Dated) -> Option<Dated> {
        if transaction.described_at > self.last_time {
            self.last_time = transaction.described_at;
            self.last_ids.clear();
        }
        self.last_ids.insert(transaction.id).then(|| {
            self.unbooked.insert(transaction.id, transaction.clone());
            transaction
        })
    }

    /// Adds the dated transfers up to the timestamp `newest`. It may be cancelled at any await, and keeps its progress.
    async fn catch_up(&mut self, context: &RequestContext<'_>, newest: u64) -> Result<(), Problem> {
        let waiting = Vec::from_iter(self.unbooked.values().cloned());
        for page in waiting.chunks(PAGE) {
            self.add_booked(context, page.to_vec(), newest).await?;
        }

        // A transaction is described before it is booked, so this read sees the descriptions of all those transfers.
        let mut consistency = Consistency::Linearizable;
        let mut position = (self.last_time, 0);
        loop {
            let read =
                move |reader: holdfast_tables::Reader<'_>| dated_after(reader, position, PAGE);
            let page = tables(context, consistency, read).await?;
            let Some(last) = page.last() else {
                return Ok(());
            };
            position = (last.described_at, last.id);
            consistency = Consistency::Stale;

            let new = page.into_iter().filter_map(|dated| self.describe(dated));
            let new = Vec::from_iter(new);
            self.add_booked(context, new, newest).await?;
        }
    }

    async fn add_booked(
        &mut self,
        context: &RequestContext<'_>,
        transactions: Vec<Dated>,
        newest: u64,
    ) -> Result<(), Problem> {
        if transactions.is_empty() {
            return Ok(());
        }
        let found = read(context, Consistency::Stale, move |ledger| {
            let with_events = |dated: Dated| (described_events(ledger, &dated), dated);
            Vec::from_iter(transactions.into_iter().map(with_events))
        });
        for (events, transaction) in found.await? {
            // The caller's totals lack later transfers, so these must not correct them yet.
            if events
                .first()
                .is_some_and(|first| first.timestamp <= newest)
            {
                self.unbooked.remove(&transaction.id);
                self.add(&transaction, &events);
            }
        }
        Ok(())
    }
}

/// Reads the accounts of `ledger_id` (0 for all), with their posted totals at the end of a day, by accounting date.
pub(super) async fn accounts_on(
    context: &RequestContext<'_>,
    ledger_id: u32,
    day: Option<u32>,
    with_closings: bool,
) -> Result<Vec<Account>, Problem> {
    if day.is_none() && with_closings {
        return Ok(sums(context, ledger_id, None).await?.accounts);
    }

    // The lock comes first: another report must not advance the corrections beyond the totals that this one reads.
    let mut dated = ledger(context)?.dated.lock().await;
    let end = day.map(|day| (u64::from(day) + 1).saturating_mul(DAY) - 1);
    let Sums {
        mut accounts,
        newest,
        ..
    } = sums(context, ledger_id, end).await?;
    dated.catch_up(context, newest).await?;

    let day = day.unwrap_or(u32::MAX);
    for account in &mut accounts {
        let corrections = dated.corrections.until(account.id, day);
        let omitted = if with_closings {
            [0, 0]
        } else {
            dated.closings.until(account.id, day)
        };
        let totals = [&mut account.debits_posted, &mut account.credits_posted];
        for (side, total) in totals.into_iter().enumerate() {
            *total = total
                .wrapping_add(corrections[side])
                .wrapping_sub(omitted[side]);
        }
    }
    Ok(accounts)
}

/// Returns the days until `last` on which `ledger_id` has a closing entry, in ascending order.
pub(super) async fn closing_days(
    context: &RequestContext<'_>,
    ledger_id: u32,
    last: u32,
) -> Result<Vec<u32>, Problem> {
    // This also brings the closing entries up to date.
    let accounts = accounts_on(context, ledger_id, Some(last), true).await?;
    let dated = ledger(context)?.dated.lock().await;
    let closings = accounts.iter().flat_map(|account| {
        let days = (account.id, 0)..=(account.id, last);
        dated.closings.0.range(days)
    });
    let days = BTreeSet::from_iter(closings.map(|((_, day), _)| *day));
    Ok(Vec::from_iter(days))
}
