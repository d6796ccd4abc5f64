//! Applies commands, as pure functions of the tables and the command.

mod amounts;
mod bank;
mod catalog;
mod compose;
mod conformity;
mod conversion;
mod credit;
mod credit_lines;
mod customer_credit;
mod drafts;
mod dunning;
mod entries;
mod events;
mod evidence;
pub mod invariants;
mod legacy;
mod line_limits;
mod pause;
mod payments;
mod planted;
mod references;
mod settlement;
mod stripe;
mod stripe_account;
mod subscriptions;
mod supplement;
mod tasks;
mod unknown_numbers;

pub use conformity::{missing_field, tax_error};
pub use customer_credit::is_credit_automatic;
pub use entries::{Account, Cause, account, tax_postings};
pub use references::keys;
pub use settlement::{CurrencyPayment, Settlement, SettlementCommand, Settlements};
pub use stripe_account::StripeAccount;
pub use unknown_numbers::{is_date, other_numbers};

use crate::{
    command::{Command, Order, Outcome, Report},
    interlock::{Interlock, Pause},
    store::{self, InvoiceRow},
    types::Seller,
    upgrade,
};
use holdfast_money::Date;
use holdfast_tables::{
    Change, Effect, Migration, Reader, Schema, SqlError, TableService,
    rejection::{Applied, CommandError, invalid},
};

/// The maximum number of invoices, subscriptions or tasks processed per scheduler command.
const BATCH_SIZE: i64 = 100;

/// The invoices service, built on the replicated tables.
#[derive(Clone, Copy, Debug, Default)]
pub struct Invoices;

impl TableService for Invoices {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = CommandError;

    const SCHEMA: Schema = Schema {
        name: "invoices",
        migrations: &[Migration {
            number: 1,
            name: "invoices",
            sql: include_str!("../schema/001-invoices.sql"),
        }],
    };
    const SINCE: u32 = 9;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Outcome> {
        let corruption = planted::corruption(&command.order);
        let mut context = ApplyContext::new(change, command.now)?;
        if command.order.is_dated() {
            context.begin_dated()?;
        }
        let outcome = context.execute(command.order)?;
        if let Some(corruption) = corruption {
            corruption.apply(change, outcome.row_id)?;
        }
        Ok(outcome)
    }

    fn on_effect_done(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError> {
        let unread = || {
            (
                change.time().as_nanos(),
                Report::Later("a newer node has done it".to_owned()),
            )
        };
        let (now, report) = serde_json::from_slice(result).unwrap_or_else(|_| unread());
        ApplyContext::new(change, now)?.settle(store::task_of(&effect.payload), report)
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        let context = ApplyContext::new(change, 0)?;
        context
            .interlock
            .billing_state
            .map_or(Ok(()), |_| context.pause(Pause::Restore))
    }

    fn on_dead_letter(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError> {
        let now = change.time().as_nanos();
        let report = Report::Later(reason.to_owned());
        ApplyContext::new(change, now)?.settle(store::task_of(&effect.payload), report)
    }
}

/// The context for applying one command: the tables, the command's time, and the seller.
struct ApplyContext<'a, 'b> {
    change: &'a mut Change<'b>,
    now: u64,
    interlock: Interlock,
    /// The current date, from `interlock`.
    today: Date,
    seller: Seller,
    /// Whether the rules of [data version 20](crate::upgrade) apply.
    is_upgraded: bool,
}

impl<'a, 'b> ApplyContext<'a, 'b> {
    fn new(change: &'a mut Change<'b>, now: u64) -> Result<Self, SqlError> {
        let seller = store::seller(**change)?;
        let interlock = Interlock::of(**change, seller.day(now))?;
        Ok(ApplyContext {
            today: interlock.today,
            is_upgraded: upgrade::is_upgraded(**change)?,
            change,
            now,
            interlock,
            seller,
        })
    }

    fn tables(&self) -> Reader<'b> {
        **self.change
    }

    /// Begins a command that derives a date from the proposer's clock.
    fn begin_dated(&mut self) -> Applied {
        if self.interlock.is_clock_suspect {
            self.check_not_paused()?;
        }
        self.init_billing_state()?;
        Ok(())
    }

    /// Generates a new id.
    fn new_id(&mut self, prefix: &str) -> String {
        format!("{prefix}_{:032x}", self.change.new_id())
    }

    /// Rejects a date that is probably a typo.
    fn plausible(&self, member: &str, date: Date, days_ahead: i64) -> Applied<Date> {
        if date.parts().0 >= 2000 && date <= self.today.plus(days_ahead) {
            Ok(date)
        } else {
            Err(invalid(format!(
                "`{member}`: {date} is before 2000, or more than {days_ahead} days ahead"
            )))
        }
    }

    /// Finds an invoice and changes it.
    fn with(
        &mut self,
        name: &str,
        act: impl FnOnce(&mut Self, &mut InvoiceRow) -> Applied,
    ) -> Applied<Outcome> {
        let mut invoice = store::find(self.tables(), name)?;
        self.change.concerns(&invoice.summary.id);
        act(self, &mut invoice)?;
        Ok(Outcome {
            row_id: invoice.row_id,
            done: 1,
        })
    }

    fn execute(&mut self, order: Order) -> Applied<Outcome> {
        let counted = |done: usize| Outcome {
            row_id: 0,
            done: done as u32,
        };
        let counted_once = |()| counted(1);
        match order {
            Order::Put {
                kind,
                id,
                members,
                defaults,
            } => self.put(&kind, &id, members, defaults).map(counted_once),
            Order::Remove { kind, id } => self.remove(&kind, &id).map(counted_once),
            Order::Logo(logo) => self.set_logo(logo).map(counted_once),
            Order::Create(draft) => self.create(draft),
            Order::Replace { invoice, draft } => {
                self.with(&invoice, |context, found| context.replace(found, draft))
            }
            Order::Delete { invoice } => self.with(&invoice, Self::delete),
            Order::Finalize { invoice } => self.with(&invoice, Self::finalize),
            Order::Send { invoice, to } => {
                self.with(&invoice, |context, found| context.send(found, to))
            }
            Order::MarkSent { invoice } => self.with(&invoice, Self::mark_sent),
            Order::Remind { invoice } => self.with(&invoice, Self::remind),
            Order::Pay(request) => self.with(&request.invoice, |context, found| {
                context.pay(found, &request)
            }),
            Order::Refund(request) => self.with(&request.invoice, |context, found| {
                context.refund(found, &request)
            }),
            Order::Credit(request) => self.credit(&request),
            Order::Void { invoice, reason } => {
                self.with(&invoice, |context, found| context.void(found, reason))
            }
            Order::WriteOff { invoice, reason } => {
                self.with(&invoice, |context, found| context.write_off(found, reason))
            }
            Order::Collect { invoice } => self.with(&invoice, Self::collect),
            Order::Collected {
                invoice,
                intent,
                amount,
                currency,
            } => self.with(&invoice, |context, found| {
                context.reported(found, &intent, amount, currency)
            }),
            Order::StripeEvent(notice) => Ok(self.stripe_event(notice, None).map(counted_once)?),
            Order::StripeLookup(lookup) => self.stripe_lookup(lookup).map(counted_once),
            Order::StripeAssign { payment, invoice } => self.with(&invoice, |context, found| {
                context.assign_stripe_payment(found, &payment)
            }),
            Order::StripeDismiss { payment } => self
                .dismiss_stripe_payments(payment.as_deref())
                .map(counted),
            Order::ApplyCredit { invoice } => self.with(&invoice, Self::apply_credit),
            Order::AutomaticCredit(is_on) => {
                Ok(self.set_automatic_credit(is_on).map(counted_once)?)
            }
            Order::Subscribe(request) => self.subscribe(request).map(counted_once),
            Order::Change(request) => self.change_lines(request).map(counted_once),
            Order::Cancel { id, from } => self.cancel(&id, from).map(counted_once),
            Order::Statement(lines) => self.import(lines).map(counted),
            Order::Assign { line, invoices } => self.assign(&line, &invoices).map(counted_once),
            Order::Retry {
                invoice: Some(invoice),
            } => self.with(&invoice, Self::retry),
            Order::Retry { invoice: None } => Ok(counted(
                self.wake_all()? + self.retry_failed()? + self.wake_lookups()?,
            )),
            Order::DropTasks { invoice } => self.with(&invoice, Self::drop_tasks),
            Order::Wake => Ok(counted(self.wake_all()?)),
            Order::Pause => self
                .pause(Pause::Operator)
                .map(counted_once)
                .map_err(Into::into),
            Order::Recovered => self
                .pause(Pause::Restore)
                .map(counted_once)
                .map_err(Into::into),
            Order::Resume => self.resume().map(counted_once).map_err(Into::into),
            Order::Tick => Ok(counted(self.tick()?)),
            Order::BookAgain { after } => Ok(counted(self.book_again(after)?)),
            Order::Release => Ok(counted(self.release_on_hold()?)),
        }
    }
}
