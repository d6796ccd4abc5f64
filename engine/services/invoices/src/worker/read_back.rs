//! Reads the events, balance transactions and payouts of the Stripe account, in [rounds](holdfast_invoices_state::stripe::account).

use super::{
    propose_action,
    scheduler::POLL_INTERVAL,
    stripe::{ApiError, Stripe},
};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_invoices_state::{
    apply::StripeAccount,
    interlock::Interlock,
    store,
    stripe::{
        self,
        account::{self, Action, List, Page, Progress, Round},
        events,
    },
    types::{SELLER, Seller},
};
use holdfast_money::Date;
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{
    CallError, Reader, SqlError, TableService, TablesHandle, rejection::CommandError,
};
use serde_json::{Value, json};
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;
const DAY_SECONDS: u64 = 86_400;
/// The time between two rounds. It keeps an idle account within Stripe's allowance of 10,000 reads a month.
const PERIOD: Duration = Duration::from_secs(900);
/// The delay between two pages, which leaves most of Stripe's rate limit to charges.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn spawn(host: &Host, tables: &TablesHandle, stripe: Stripe) -> TaskHandle {
    let task = ReadBack {
        host: host.clone(),
        tables: tables.clone(),
        stripe,
        due_at: 0,
    };
    Schedule::on_leader("invoices-stripe-read", POLL_INTERVAL)
        .woken_by(
            tables.changed_for(StripeAccount::SCHEMA.name),
            POLL_INTERVAL / 4,
        )
        .spawn(host, tables.replica(), task)
}

struct ReadBack {
    host: Host,
    tables: TablesHandle,
    stripe: Stripe,
    /// The monotonic time of the next page that has not been requested, in nanoseconds.
    due_at: u64,
}

enum PageError {
    Stripe(ApiError),
    Tables(CallError),
}

impl From<ApiError> for PageError {
    fn from(error: ApiError) -> PageError {
        PageError::Stripe(error)
    }
}

impl From<CallError> for PageError {
    fn from(error: CallError) -> PageError {
        PageError::Tables(error)
    }
}

/// The records that determine the next page.
struct State {
    progress: Progress,
    seller: Seller,
    since: Date,
    has_pending: bool,
}

impl State {
    /// Returns `None` while nothing can be dated.
    fn read(tables: Reader<'_>, now: u64) -> Result<Option<State>, SqlError> {
        let progress = Progress::read(tables)?;
        let seller = store::record::<Seller>(tables, SELLER)?;
        let Some((seller, since)) = seller.zip(progress.start_date(tables)?) else {
            return Ok(None);
        };
        if Interlock::read(tables, now)?.is_clock_suspect {
            return Ok(None);
        }
        Ok(Some(State {
            has_pending: !account::pending_transactions(tables, since)?.is_empty(),
            progress,
            seller,
            since,
        }))
    }

    fn round(&self) -> Round {
        let progress = &self.progress;
        progress.round.clone().unwrap_or(Round {
            request: progress.requested,
            since: progress
                .restored
                .map_or(self.since, |day| day.min(self.since)),
            list: List::Events,
            after: None,
            newest: 0,
        })
    }

    /// Returns the time back to which the round must read its list, in seconds.
    fn lower_bound(&self, round: &Round) -> u64 {
        // A day begins less than a day earlier in any time zone.
        let start = |day: Date| (day.number() - 1).max(0).cast_unsigned() * DAY_SECONDS;
        let progress = &self.progress;
        let read_until = progress.read_until.get(&round.list).copied().unwrap_or(0);
        // Objects do not appear in a list strictly in the order of their times.
        let recent = read_until.saturating_sub(3_600);
        match round.list {
            List::Events if progress.events_since.is_some_and(|day| day <= round.since) => {
                recent.max(start(round.since))
            }
            List::Events => start(round.since),
            List::PaymentIntents => start(progress.restored.unwrap_or(round.since)),
            // The whole history adds up to the balance.
            List::BalanceTransactions => recent,
            // A payout can fail days after it was created.
            List::Payouts => read_until
                .saturating_sub(30 * DAY_SECONDS)
                .max(start(round.since)),
        }
    }

    fn date(&self, seconds: u64) -> Date {
        self.seller.day(seconds.saturating_mul(SECOND))
    }

    fn is_before(&self, object: &Value, day: Date) -> bool {
        object["created"]
            .as_u64()
            .is_some_and(|time| self.date(time) < day)
    }
}

impl Task for ReadBack {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async { Ok(self.step().await?) })
    }

    fn end_term(&mut self) {
        self.due_at = 0;
    }
}

impl ReadBack {
    async fn propose(&self, action: Action) -> Result<Option<CommandError>, CallError> {
        propose_action(&self.host, &self.tables, action).await
    }

    async fn step(&mut self) -> Result<Next, CallError> {
        let progress = self.tables.read(Consistency::Stale, Progress::read).await?;
        if progress.since.is_none() {
            self.propose(Action::Read { since: None }).await?;
        } else if progress.requested == progress.served && self.host.now().as_nanos() < self.due_at
        {
            return Ok(Next::Idle);
        }

        let now = self.host.unix_time().as_nanos();
        let read = move |tables: Reader<'_>| State::read(tables, now);
        let Some(state) = self.tables.read(Consistency::Stale, read).await? else {
            return Ok(Next::Idle);
        };
        if state.has_pending {
            self.propose(Action::Book).await?;
            return Ok(Next::After(INTERVAL));
        }

        let delay = match self.read_page(&state).await {
            Ok(page) => {
                let is_last = page.round.list == List::Payouts && page.round.after.is_none();
                let rejection = self.propose(Action::Page(page)).await?;
                if is_last && rejection.is_none() {
                    PERIOD
                } else {
                    Duration::ZERO
                }
            }
            Err(PageError::Tables(error)) => return Err(error),
            Err(PageError::Stripe(error)) => {
                let failure = Action::Failed {
                    request: state.progress.requested,
                    error: format!("listing {}: {error}", store::word(&state.round().list)),
                    is_permanent: !matches!(error, ApiError::Transient(_) | ApiError::Internal(_)),
                };
                self.propose(failure).await?;
                PERIOD.min(POLL_INTERVAL * (1 << state.progress.failures.min(10)))
            }
        };
        self.due_at = self.host.now().as_nanos() + delay.as_nanos() as u64;
        Ok(Next::After(INTERVAL))
    }

    /// Reads the next page. Applies its events and payment intents, and returns the rest.
    async fn read_page(&self, state: &State) -> Result<Page, PageError> {
        let mut round = state.round();
        let list = store::word(&round.list);
        let (objects, has_more) = self.stripe.list(&list, round.after.as_deref()).await?;
        let times = Vec::from_iter(
            objects
                .iter()
                .filter_map(|object| object["created"].as_u64()),
        );
        let is_past_bound = times
            .last()
            .is_some_and(|time| *time < state.lower_bound(&round));
        round.newest = times.into_iter().fold(round.newest, u64::max);
        let last = objects.last().and_then(events::id).map(str::to_owned);
        if has_more && (last.is_none() || last == round.after) {
            return Err(ApiError::Rejected("Stripe's page does not advance".to_owned()).into());
        }

        let mut page = Page {
            revision: state.progress.revision,
            round,
            transactions: Vec::new(),
            payouts: Vec::new(),
        };
        let mut has_changes = false;
        for object in objects.iter().rev() {
            has_changes |= self.read_object(state, object, &mut page).await?;
        }
        // An unknown object beyond the bound has appeared late, and there may be more of them.
        page.round.after = last.filter(|_| has_more && (has_changes || !is_past_bound));
        Ok(page)
    }

    /// Applies an object or adds it to the page, unless it is known. Returns whether it was new.
    async fn read_object(
        &self,
        state: &State,
        object: &Value,
        page: &mut Page,
    ) -> Result<bool, PageError> {
        let id = events::id(object).unwrap_or_default().to_owned();
        let invalid = |field| ApiError::Rejected(format!("in `{id}`, {field}"));
        let key = id.clone();
        match page.round.list {
            List::Events if state.is_before(object, page.round.since) => Ok(false),
            List::Events => {
                let is_known = move |tables: Reader<'_>| account::has_event(tables, &key);
                Ok(!self.tables.read(Consistency::Stale, is_known).await?
                    && self.apply_event(object).await?)
            }
            List::PaymentIntents => {
                let since = state.progress.restored.unwrap_or(page.round.since);
                if !state.is_before(object, since) {
                    self.apply_intent(key, object).await?;
                }
                Ok(false)
            }
            List::BalanceTransactions => {
                let is_known = move |tables: Reader<'_>| account::has_transaction(tables, &key);
                let is_new = !self.tables.read(Consistency::Stale, is_known).await?;
                if is_new {
                    page.transactions
                        .push(events::balance_transaction(object).map_err(invalid)?);
                }
                Ok(is_new)
            }
            List::Payouts if state.is_before(object, page.round.since) => Ok(false),
            List::Payouts => {
                let payout = events::payout(object).map_err(invalid)?;
                let known = move |tables: Reader<'_>| account::payout(tables, &key);
                let known = self.tables.read(Consistency::Stale, known).await?;
                let is_new = known.as_ref() != Some(&payout);
                page.payouts.extend(is_new.then_some(payout));
                Ok(is_new)
            }
        }
    }

    /// Applies an event as its webhook does. Returns whether it can move money.
    async fn apply_event(&self, event: &Value) -> Result<bool, CallError> {
        let actions = events::actions(event).unwrap_or_else(|field| {
            // Stopping here would hide all other events. Any money of this one shows in the reconciliation.
            tracing::warn!(event = event["id"].as_str(), %field, "skipping an invalid Stripe event");
            Vec::new()
        });
        let is_relevant = !actions.is_empty();
        for action in actions {
            // If the invoice rejects a payment, the next action records it and raises the alarm.
            self.propose(action).await?;
        }
        Ok(is_relevant)
    }

    /// Applies the event that has reported the status of a payment intent, in case Stripe no longer lists it.
    async fn apply_intent(&self, id: String, intent: &Value) -> Result<(), PageError> {
        if intent["metadata"][events::INVOICE].is_null() {
            return Ok(());
        }
        let kind = match intent["status"].as_str() {
            Some("succeeded") => "payment_intent.succeeded",
            Some("processing") => "payment_intent.processing",
            Some("requires_capture") => "payment_intent.amount_capturable_updated",
            _ => return Ok(()),
        };
        let known = move |tables: Reader<'_>| stripe::find(tables, &id);
        let known = self.tables.read(Consistency::Stale, known).await?;
        if known.is_none_or(|payment| payment.paid.is_none() && !payment.is_dismissed) {
            let created = self.stripe.payment_time(intent).await?;
            let event = json!({"type": kind, "created": created, "data": {"object": intent}});
            self.apply_event(&event).await?;
        }
        Ok(())
    }
}
