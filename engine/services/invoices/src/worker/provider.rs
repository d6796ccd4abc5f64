//! The payment provider interface, and the check before a card is charged.
//!
//! A charge has two steps, and the provider's id is committed to the log between them. Repeating the first step
//! therefore leaves an unused charge at worst, and repeating the second step refers to the same charge. Nothing depends
//! on how long a provider retains idempotency keys.

use super::WorkerContext;
use crate::{
    CheckMutant, Mutant,
    command::Report,
    course::Bearing,
    store,
    types::{Charge, Customer, Summary},
};
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError};

/// The reason a step did not succeed.
pub(super) enum Setback {
    /// The provider declined, and no money has moved.
    Declined(String),
    /// Money may have moved, or may still move.
    Unknown(String),
}

/// The state of a prepared charge that is neither declined nor in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    /// No money has moved.
    Unconfirmed,
    Succeeded,
    /// Cancelled, with the same amount as the charge.
    Cancelled,
    /// Cancelled, and the charge's amount has since changed.
    Superseded,
}

/// A payment provider.
pub(super) trait Provider: Send + Sync {
    /// Creates a charge without moving money, and returns its id. `key` is the same for every attempt.
    fn prepare<'a>(
        &'a self,
        key: &'a str,
        invoice: &'a Summary,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<String, Setback>>;

    /// Reads the state of a prepared charge.
    fn state<'a>(
        &'a self,
        intent: &'a str,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<Intent, Setback>>;

    /// Collects a prepared charge, unless it has already been collected.
    fn confirm<'a>(&'a self, intent: &'a str) -> BoxFuture<'a, Result<(), Setback>>;

    /// Ensures that a prepared charge never moves money. Fails with [`Setback::Unknown`] if it is too late to cancel.
    fn cancel<'a>(&'a self, intent: &'a str) -> BoxFuture<'a, Result<(), Setback>>;
}

/// The result of the check before a card is charged.
enum Verdict {
    Passed,
    /// Billing is paused, for this reason.
    Paused(String),
    /// The outstanding amount is less than the charge.
    NotOwed,
    /// The customer's payment details differ from those of the charge.
    DetailsChanged,
}

fn check(
    tables: Reader<'_>,
    place: i64,
    charge: &Charge,
    bearing: Bearing,
) -> Result<Verdict, SqlError> {
    let invoice = store::at(tables, place)?.ok_or(SqlError::QueryReturnedNoRows)?;
    let customer = store::record::<Customer>(tables, &invoice.summary.customer)?;
    let has_same_details = customer.is_some_and(|customer| {
        customer.stripe_customer.as_ref() == Some(&charge.customer)
            && customer.stripe_payment_method == charge.method
    });

    Ok(if charge.amount > invoice.summary.open {
        Verdict::NotOwed
    } else if !has_same_details {
        Verdict::DetailsChanged
    } else {
        bearing.brake.map_or(Verdict::Passed, Verdict::Paused)
    })
}

/// One attempt at a charge.
pub(super) struct Charging<'a> {
    pub context: &'a WorkerContext,
    pub provider: &'a dyn Provider,
    /// The task's id.
    pub key: &'a str,
    pub place: i64,
    pub invoice: &'a Summary,
    pub charge: &'a Charge,
}

impl Charging<'_> {
    /// Runs the next step of the charge.
    pub async fn run(self) -> Report {
        let is_planted = planted!(self.context.mutant, SilenceIsDeclined);
        self.step().await.unwrap_or_else(|setback| match setback {
            Setback::Unknown(why) if !is_planted => Report::Later(why),
            Setback::Unknown(why) | Setback::Declined(why) => Report::Failed(why),
        })
    }

    async fn step(&self) -> Result<Report, Setback> {
        let provider = self.provider;
        let prepare = || provider.prepare(self.key, self.invoice, self.charge);
        let intent = match &self.charge.intent {
            Some(intent) => intent.clone(),
            None if planted!(self.context.mutant, ChargedInOneStep) => prepare().await?,
            None => return prepare().await.map(Report::Prepared),
        };

        match provider.state(&intent, self.charge).await? {
            Intent::Succeeded => return Ok(Report::Charged(intent)),
            Intent::Superseded => return prepare().await.map(Report::Prepared),
            // An earlier attempt may have cancelled the intent and lost its result.
            Intent::Cancelled if self.charge.amount > self.invoice.open => {
                return Ok(Report::Prepared(intent));
            }
            Intent::Cancelled => {
                return Err(Setback::Declined(format!(
                    "the charge {intent} was cancelled. `engine invoices collect {}` makes a new one",
                    self.invoice.id
                )));
            }
            Intent::Unconfirmed => {}
        }

        match self.check().await? {
            Verdict::Passed => {
                provider.confirm(&intent).await?;
                Ok(Report::Charged(intent))
            }
            Verdict::Paused(reason) => Ok(Report::Braked(reason)),
            // Applying this result ends the task if nothing is outstanding, and otherwise lowers its amount, which
            // supersedes the intent.
            Verdict::NotOwed => {
                provider.cancel(&intent).await?;
                Ok(Report::Prepared(intent))
            }
            Verdict::DetailsChanged => {
                provider.cancel(&intent).await?;
                Ok(Report::Failed(format!(
                    "nothing was charged, because the payment details of the customer `{}` have changed. \
                     `engine invoices collect {}` charges the new ones",
                    self.invoice.customer, self.invoice.id
                )))
            }
        }
    }

    /// Runs the check on the latest state, so that it sees every payment that was acknowledged.
    async fn check(&self) -> Result<Verdict, Setback> {
        let context = self.context;
        if planted!(context.check_mutant, CheckMutant::Disabled) {
            return Ok(Verdict::Passed);
        }

        let now = context.host.unix_time().as_nanos();
        let mutant = context.mutant;
        let place = self.place;
        let charge = self.charge.clone();
        let verdict = context
            .tables
            .read(Consistency::Linearizable, move |tables| {
                check(tables, place, &charge, Bearing::read(tables, now, mutant)?)
            });
        verdict
            .await
            .map_err(|error| Setback::Unknown(error.to_string()))
    }
}
