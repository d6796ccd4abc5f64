//! Applies the commands of [`StripeAccount`].

use super::{ApplyContext, tasks::LEDGER_LANES};
use crate::{
    Invoices,
    command::Outcome,
    interlock::Interlock,
    store::{self, InvoiceRow, json},
    stripe::{
        self, SECOND,
        account::{
            self, AccountCommand, Action, BalanceTransaction, Event, List, Page, Progress, Round,
        },
        dates::{RECEIVED, Times},
    },
    types::{Entry, Status, Work},
    upgrade,
};
use holdfast_invoice::{Collection, Kind};
use holdfast_money::Date;
use holdfast_tables::{
    Change, Migration, Schema, SqlError, TableService, params,
    rejection::{Applied, CommandError, conflict},
};
use std::collections::BTreeMap;

/// The time for which the id of an event is kept, in seconds. Stripe lists events for 30 days.
const EVENT_RETENTION: u64 = 40 * 86_400;
/// The number of days by which the date in a backup may be ahead of a payment that the backup lacks.
const RESTORE_MARGIN: i64 = 2;

/// The table service of [`AccountCommand`]s. It also changes the tables of `invoices`.
#[derive(Clone, Copy, Debug, Default)]
pub struct StripeAccount;

impl TableService for StripeAccount {
    type Command = AccountCommand;
    type Outcome = Outcome;
    type Rejection = CommandError;

    const SCHEMA: Schema = Schema {
        name: "invoices-stripe",
        migrations: &[Migration {
            number: 1,
            name: "account",
            sql: include_str!("../schema/001-stripe.sql"),
        }],
    };
    const SINCE: u32 = 30;

    fn apply(&self, change: &mut Change<'_>, command: AccountCommand) -> Applied<Outcome> {
        let AccountCommand { now, action } = command;
        upgrade::record(change)?;
        // The worker of `invoices` performs the resulting tasks.
        change.delegate(Invoices::SCHEMA.name, |change| {
            ApplyContext::new(change, now)?.apply_action(action)
        })
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        record_restore(change)
    }
}

fn record_restore(change: &Change<'_>) -> Result<(), SqlError> {
    let mut progress = Progress::read(**change)?;
    let billing_state = Interlock::read(**change, 0)?.billing_state;
    let Some(day) = billing_state
        .map(|billing_state| billing_state.day)
        .or(progress.since)
    else {
        return Ok(());
    };

    let day = day.plus(-RESTORE_MARGIN);
    if progress.restored.is_none() {
        // A draft gets its number later, like a new invoice.
        let sql = "SELECT coalesce((SELECT min(place) - 1 FROM invoices WHERE number IS NULL), max(place), 0) FROM invoices";
        progress.last_restored_invoice = change.one(sql, [], |row| row.get(0))?;
    }
    progress.restored = Some(progress.restored.map_or(day, |earlier| earlier.min(day)));
    // A round in the backup has not seen what followed it.
    progress.round = None;
    progress.revision += 1;
    progress.requested += 1;
    progress.save(change)
}

impl ApplyContext<'_, '_> {
    fn apply_action(&mut self, action: Action) -> Applied<Outcome> {
        match action {
            Action::Read { since } => self.request_round(since)?,
            Action::Recovered => record_restore(self.change)?,
            Action::Payment {
                invoice,
                intent,
                amount,
                currency,
                time,
            } => {
                if self.interlock.is_clock_suspect {
                    self.check_not_paused()?;
                }
                self.init_billing_state()?;
                let mut payment = self.stripe_payment(&intent, currency)?;
                let times = Times::from_iter(time.map(|time| (RECEIVED.to_owned(), time)));
                payment.dates.get_or_insert_default().merge(times);
                self.save_stripe_payment(&payment)?;
                let progress = Progress::read(self.tables())?;
                return self.with(&invoice, |context, found| {
                    let has_id = invoice.strip_prefix("id:").unwrap_or(&invoice) == found.summary.id;
                    // Without an API key, no read ever ends the restore.
let is_new = progress.restored.is_some() && progress.since.is_some() && found.row_id > progress.last_restored_invoice;
                    if is_new && !has_id && payment.paid.is_none() {
                        return Err(conflict(
                            "after a restore, this number may have been issued again: run `engine invoices stripe-assign`",
                        ));
                    }
                    context.reported(found, &intent, amount, currency)
                });
            }
            Action::Event(event) => self.apply_event(event)?,
            Action::Page(page) => self.apply_page(page)?,
            Action::Failed {
                request,
                error,
                is_permanent,
            } => {
                let mut progress = Progress::read(self.tables())?;
                progress.served = progress.served.max(request);
                progress.failures = progress.failures.saturating_add(1);
                progress.error = Some(error);
                if is_permanent {
                    progress.round = None;
                    progress.revision += 1;
                }
                progress.save(self.change)?;
            }
            Action::Book => self.book_pending(&Progress::read(self.tables())?)?,
            Action::SetCollection { invoice, method } => {
                return self.with(&invoice, |context, found| {
                    context.set_collection(found, method)
                });
            }
        }
        Ok(Outcome { row_id: 0, done: 1 })
    }

    fn request_round(&self, since: Option<Date>) -> Applied {
        let mut progress = Progress::read(self.tables())?;
        if let Some(since) = since {
            let sql = "SELECT count(*) > 0 FROM invoices_stripe_transactions JOIN invoices_stripe_booked USING (id)
                       WHERE day < ?1 AND body ->> 'kind' IN ('payout', 'stripe_fee', 'stripe_fx_fee', 'tax_fee')";
            if self.tables().one(sql, [since.number()], |row| row.get(0))? {
                return Err(conflict(format!(
                    "`since`: payouts or fees before {since} are already booked"
                )));
            }
            progress.since = Some(self.plausible("since", since, 366)?);
            progress.follows_invoices = false;
        } else if progress.since.is_none() {
            // Whoever has Stripe's payments in the books has booked the payouts so far by hand.
            let sql = "SELECT EXISTS (SELECT 1 FROM invoices_payments WHERE body ->> 'method' = 'stripe')";
            let has_payments: bool = self.tables().one(sql, [], |row| row.get(0))?;
            progress.since = Some(self.today);
            progress.follows_invoices = !has_payments;
        }
        progress.requested += 1;
        Ok(progress.save(self.change)?)
    }

    fn apply_event(&mut self, event: Event) -> Result<(), SqlError> {
        if let Some(notice) = event.notice {
            self.stripe_event(notice, Some(event.times))?;
        }
        if let Some(claim) = event.claim
            && stripe::find(self.tables(), &claim.intent)?
                .is_none_or(|tracked| tracked.paid.is_none())
        {
            let sql = "INSERT OR REPLACE INTO invoices_stripe_claims VALUES (?1, ?2)";
            self.change.execute(sql, [claim.intent, claim.invoice])?;
        }
        if let Some(id) = event.id {
            let created = event.created.unwrap_or(self.now / SECOND);
            let sql = "INSERT OR IGNORE INTO invoices_stripe_events VALUES (?1, ?2)";
            self.change
                .execute(sql, params![id, created.cast_signed()])?;
        }

        // Each event removes more expired ids than it adds.
        let sql = "DELETE FROM invoices_stripe_events
                   WHERE id IN (SELECT id FROM invoices_stripe_events WHERE created < ?1 ORDER BY created, id LIMIT 10)";
        let expired = (self.now / SECOND).saturating_sub(EVENT_RETENTION);
        self.change.execute(sql, [expired.cast_signed()]).map(drop)
    }

    fn apply_page(&mut self, page: Page) -> Applied {
        let mut progress = Progress::read(self.tables())?;
        if page.revision != progress.revision {
            return Err(conflict("another leader has continued the round"));
        }

        for transaction in &page.transactions {
            self.add_transaction(transaction, &mut progress)?;
        }
        for payout in &page.payouts {
            let sql = "INSERT OR REPLACE INTO invoices_stripe_payouts VALUES (?1, ?2)";
            self.change.execute(sql, [&payout.id, &json(payout)])?;
        }
        self.book_pending(&progress)?;

        progress.revision += 1;
        progress.round = match page.round.after {
            Some(_) => Some(page.round),
            None => self.end_list(page.round, &mut progress)?,
        };
        Ok(progress.save(self.change)?)
    }

    /// Returns the start of the next list, or completes the round.
    fn end_list(&self, round: Round, progress: &mut Progress) -> Result<Option<Round>, SqlError> {
        let read_until = progress.read_until.entry(round.list).or_default();
        *read_until = round.newest.max(*read_until);
        if round.list == List::Events {
            progress.events_since = Some(round.since);
        }

        let list = match round.list {
            List::Events if progress.restored.is_some() => List::PaymentIntents,
            List::Events | List::PaymentIntents => List::BalanceTransactions,
            List::BalanceTransactions => List::Payouts,
            List::Payouts => {
                progress.served = progress.served.max(round.request);
                progress.completed_at = Some(self.now);
                progress.failures = 0;
                progress.error = None;
                if progress.restored.take().is_some() {
                    self.wake_all()?;
                }
                return Ok(None);
            }
        };
        Ok(Some(Round {
            list,
            newest: 0,
            ..round
        }))
    }

    /// Returns the day of a balance transaction in the seller's time zone.
    fn transaction_date(&self, transaction: &BalanceTransaction) -> Date {
        let seconds = transaction.amounts.created.unwrap_or_default();
        self.seller.day(seconds.saturating_mul(SECOND))
    }

    fn add_transaction(
        &self,
        transaction: &BalanceTransaction,
        progress: &mut Progress,
    ) -> Result<(), SqlError> {
        let sql = "INSERT OR IGNORE INTO invoices_stripe_transactions (id, day, is_pending, body) VALUES (?1, ?2, ?3, ?4)";
        let values = params![
            transaction.id,
            self.transaction_date(transaction).number(),
            transaction.account().is_some(),
            json(transaction)
        ];
        if self.change.execute(sql, values)? == 0 {
            return Ok(());
        }

        let amounts = transaction.amounts;
        let net = amounts.amount - amounts.fee;
        let mut balances = progress.balances.iter_mut();
        match balances.find(|(currency, _)| *currency == amounts.currency) {
            Some((_, balance)) => *balance = balance.saturating_add(net),
            None => progress.balances.push((amounts.currency, net)),
        }
        Ok(())
    }

    /// Books a batch of the payouts and separate fees from the start date onwards.
    fn book_pending(&self, progress: &Progress) -> Result<(), SqlError> {
        let Some(since) = progress.start_date(self.tables())? else {
            return Ok(());
        };
        for (sequence, transaction) in account::pending_transactions(self.tables(), since)? {
            if let Some(entry) = self.separate_entry(&transaction) {
                // A negative row id belongs to no invoice. Each entry has its own, so that none waits for another, and
                // all share one lane.
                let id = format!("stripe:{}", transaction.id);
                self.add_task(-sequence * LEDGER_LANES, id, Work::Entry(entry))?;
            }
            self.mark_booked(&transaction.id)?;
            let sql = "UPDATE invoices_stripe_transactions SET is_pending = 0 WHERE sequence = ?1";
            self.change.execute(sql, [sequence])?;
        }
        Ok(())
    }

    pub(super) fn mark_booked(&self, transaction: &str) -> Result<(), SqlError> {
        let sql = "INSERT OR IGNORE INTO invoices_stripe_booked VALUES (?1)";
        self.change.execute(sql, [transaction]).map(drop)
    }

    /// Returns the entry of a payout or a separate fee, unless all of its amounts are 0.
    fn separate_entry(&self, transaction: &BalanceTransaction) -> Option<Entry> {
        let amounts = transaction.amounts;
        let currency = amounts.currency;
        let mut postings = BTreeMap::new();
        for (account, amount) in [
            (transaction.account()?, -amounts.amount),
            ("expenses:stripe-fees", amounts.fee),
            ("assets:stripe", amounts.amount - amounts.fee),
        ] {
            *postings.entry(format!("{account}:{currency}")).or_insert(0) += amount;
        }
        postings.retain(|_, amount| *amount != 0);

        let label = match transaction.kind.as_str() {
            "payout" => "Stripe payout",
            "payout_cancel" => "Cancelled Stripe payout",
            "payout_failure" => "Failed Stripe payout",
            _ => "Stripe fee",
        };
        let subject = transaction
            .source
            .as_ref()
            .or(transaction.description.as_ref());
        (!postings.is_empty()).then(|| Entry {
            date: self.transaction_date(transaction),
            description: format!("{label}: {}", subject.unwrap_or(&transaction.id)),
            customer: String::new(),
            currency,
            postings,
        })
    }

    fn set_collection(&self, invoice: &InvoiceRow, method: Collection) -> Applied {
        let summary = &invoice.summary;
        if summary.kind == Kind::CreditNote || summary.status == Status::Void {
            return Err(conflict(format!(
                "{} is void or a credit note, so nothing is collected",
                summary.name()
            )));
        }

        let sql = "INSERT OR REPLACE INTO invoices_collection VALUES (?1, ?2)";
        self.change
            .execute(sql, params![invoice.row_id, json(&method)])?;
        let actual = account::collection(self.tables(), invoice)?;
        if actual != method {
            return Err(conflict(format!(
                "{} has been charged or is being charged, which makes its method `{}`",
                summary.name(),
                store::word(&actual)
            )));
        }
        Ok(())
    }
}
