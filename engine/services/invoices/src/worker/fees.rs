//! Reads the balance transactions of Stripe payments, which have the fees. Events contain only their ids.

use super::{
    scheduler::POLL_INTERVAL,
    stripe::{ApiError, Stripe},
};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_invoices_state::{
    apply::Invoices,
    command::{Command, Order},
    stripe::{Facts, Lookup, Tracked, due_lookup, events},
};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{Reader, TablesHandle, rejection::CommandError};
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

/// The delay between two payments, which leaves most of Stripe's rate limit to charges.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn spawn(host: &Host, tables: &TablesHandle, stripe: Stripe) -> TaskHandle {
    let fees = Fees {
        host: host.clone(),
        tables: tables.clone(),
        stripe,
    };
    Schedule::on_leader("invoices-stripe-fees", POLL_INTERVAL).spawn(host, tables.replica(), fees)
}

struct Fees {
    host: Host,
    tables: TablesHandle,
    stripe: Stripe,
}

impl Task for Fees {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let now = self.host.unix_time().as_nanos();
            let due = move |tables: Reader<'_>| due_lookup(tables, now);
            let Some(payment) = self.tables.read(Consistency::Stale, due).await? else {
                return Ok(Next::Idle);
            };

            let mut lookup = Lookup {
                payment: payment.id.clone(),
                facts: Facts::new(payment.facts.currency),
                unavailable: BTreeSet::new(),
                error: None,
            };
            if let Err(error) = self.look_up(payment, &mut lookup).await {
                lookup.error = Some(error.to_string());
            }

            let delay = if lookup.error.is_some() {
                POLL_INTERVAL
            } else {
                INTERVAL
            };
            let command = Command {
                now: self.host.unix_time().as_nanos(),
                order: Order::StripeLookup(lookup),
            };
            let proposed = self.tables.propose::<Invoices>(None, &command).await?;
            proposed.outcome.map_err(CommandError::words)?;
            Ok(Next::After(delay))
        })
    }
}

impl Fees {
    /// Adds to `lookup` what the payment lacks, up to the first error.
    async fn look_up(&self, mut payment: Tracked, lookup: &mut Lookup) -> Result<(), ApiError> {
        let mut is_pending = false;
        if payment.lacks_charge() {
            let charge = self.charge(&payment, &mut lookup.facts).await?;
            lookup.facts.add_charge_transaction(&charge);
            // Stripe may create the balance transaction up to an hour after the charge.
            is_pending = charge.get("balance_transaction") == Some(&Value::Null);
            if lookup.facts.charge_transaction.is_none() && !is_pending {
                lookup.unavailable.insert(payment.id.clone());
            }
            payment.facts.merge(lookup.facts.clone());
        }

        for id in payment.missing_transactions() {
            let object = self.stripe.find("balance_transactions", id).await?;
            if object.is_null() {
                lookup.unavailable.insert(id.clone());
                continue;
            }
            let transaction = events::transaction(&object).map_err(|field| {
                ApiError::Transient(format!("balance transaction {id}: {field}"))
            })?;
            lookup.facts.transactions.insert(id.clone(), transaction);
        }

        if is_pending {
            let reason = "the charge has no balance transaction yet";
            return Err(ApiError::Transient(reason.to_owned()));
        }
        Ok(())
    }

    /// Reads a payment's charge, which is null if Stripe does not have it, and adds its id to `facts`.
    async fn charge(&self, payment: &Tracked, facts: &mut Facts) -> Result<Value, ApiError> {
        let reference = match &payment.facts.charge {
            Some(id) => Value::from(id.as_str()),
            None => {
                self.stripe.find("payment_intents", &payment.id).await?["latest_charge"].clone()
            }
        };
        facts.charge = events::id(&reference).map(str::to_owned);

        match reference.as_str() {
            Some(id) => self.stripe.find("charges", id).await,
            None => Ok(reference),
        }
    }
}
