//! The payment provider interface, and the check before a card is charged.
//!
//! A charge has two steps, and the provider's id is committed to the log between them. Repeating the first step
//! therefore leaves an unused charge at worst, and repeating the second step refers to the same charge. Nothing depends
//! on how long a provider retains idempotency keys.

use super::{WorkerContext, propose_action};
use holdfast_host::BoxFuture;
use holdfast_invoices_state::{
    command::Report,
    interlock::Interlock,
    store,
    stripe::account::{self, Action, Claim, Progress},
    types::{Charge, Customer, Summary},
};
use holdfast_money::Currency;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError};

/// The reason a step did not succeed.
pub(super) enum ProviderError {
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

/// The money that a payment intent has collected.
pub(super) struct Receipt {
    pub amount: i64,
    pub currency: Currency,
    /// The time at which the provider took it, in seconds.
    pub time: Option<u64>,
}

/// A payment provider.
pub(super) trait Provider: Send + Sync {
    /// Creates a charge without moving money, and returns its id. `key` is the same for every attempt.
    fn prepare<'a>(
        &'a self,
        key: &'a str,
        invoice: &'a Summary,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<String, ProviderError>>;

    /// Reads the state of a prepared charge.
    fn state<'a>(
        &'a self,
        intent: &'a str,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<Intent, ProviderError>>;

    /// Reads what any payment intent has collected. Fails with [`ProviderError::Unknown`] while it is in progress.
    fn receipt<'a>(
        &'a self,
        intent: &'a str,
    ) -> BoxFuture<'a, Result<Option<Receipt>, ProviderError>>;

    /// Collects a prepared charge, unless it has already been collected.
    fn confirm<'a>(&'a self, intent: &'a str) -> BoxFuture<'a, Result<(), ProviderError>>;

    /// Ensures that a prepared charge never moves money. Fails with [`ProviderError::Unknown`] if it is too late to cancel.
    fn cancel<'a>(&'a self, intent: &'a str) -> BoxFuture<'a, Result<(), ProviderError>>;
}

/// The result of the check before a card is charged.
enum Verdict {
    /// The card may be charged, unless one of these payment intents has paid the invoice or is paying it.
    Passed(Vec<Claim>),
    /// The provider's payments have not been read since a restore.
    OnHold(String),
    /// Billing is paused, for this reason.
    Paused(String),
    /// The outstanding amount is less than the charge.
    NotOwed,
    /// The customer's payment details differ from those of the charge.
    DetailsChanged,
}

fn check(
    tables: Reader<'_>,
    invoice_row_id: i64,
    charge: &Charge,
    interlock: Interlock,
) -> Result<Verdict, SqlError> {
    let invoice = store::at(tables, invoice_row_id)?.ok_or(SqlError::QueryReturnedNoRows)?;
    let customer = store::record::<Customer>(tables, &invoice.summary.customer)?;
    let has_same_details = customer.is_some_and(|customer| {
        customer.stripe_customer.as_ref() == Some(&charge.customer)
            && customer.stripe_payment_method == charge.method
    });

    Ok(if charge.amount > invoice.summary.open {
        Verdict::NotOwed
    } else if !has_same_details {
        Verdict::DetailsChanged
    } else if let Some(reason) = interlock.pause_reason {
        Verdict::Paused(reason)
    } else if let Some(reason) = Progress::read(tables)?.hold() {
        Verdict::OnHold(reason)
    } else {
        Verdict::Passed(account::claims(tables, &invoice)?)
    })
}

/// One attempt at a charge.
pub(super) struct ChargeAttempt<'a> {
    pub context: &'a WorkerContext,
    pub provider: &'a dyn Provider,
    /// The task's id.
    pub key: &'a str,
    pub invoice_row_id: i64,
    pub invoice: &'a Summary,
    pub charge: &'a Charge,
}

impl ChargeAttempt<'_> {
    /// Runs the next step of the charge.
    pub async fn run(self) -> Report {
        let is_planted = planted!("silence-is-declined");
        self.step().await.unwrap_or_else(|error| match error {
            ProviderError::Unknown(reason) if !is_planted => Report::Later(reason),
            ProviderError::Unknown(reason) | ProviderError::Declined(reason) => {
                Report::Failed(reason)
            }
        })
    }

    async fn step(&self) -> Result<Report, ProviderError> {
        let provider = self.provider;
        let prepare = || provider.prepare(self.key, self.invoice, self.charge);
        let intent = match &self.charge.intent {
            Some(intent) => intent.clone(),
            None if planted!("charged-in-one-step") => prepare().await?,
            None => return prepare().await.map(Report::Prepared),
        };

        match provider.state(&intent, self.charge).await? {
            Intent::Succeeded => {
                // The result of a task is dated today, but the money may have moved days ago.
                let receipt = provider.receipt(&intent).await?;
                if let Some(receipt) = receipt.filter(|receipt| receipt.time.is_some()) {
                    self.record(&intent, receipt).await?;
                }
                return Ok(Report::Charged(intent));
            }
            Intent::Superseded => return prepare().await.map(Report::Prepared),
            // An earlier attempt may have cancelled the intent and lost its result.
            Intent::Cancelled if self.charge.amount > self.invoice.open => {
                return Ok(Report::Prepared(intent));
            }
            Intent::Cancelled => {
                return Err(ProviderError::Declined(format!(
                    "the charge {intent} was cancelled. `engine invoices collect {}` makes a new one",
                    self.invoice.id
                )));
            }
            Intent::Unconfirmed => {}
        }

        let mut verdict = self.check().await?;
        if let Verdict::Passed(claims) = &verdict
            && !claims.is_empty()
        {
            for claim in claims {
                self.resolve(claim).await?;
            }
            verdict = self.check().await?;
        }

        match verdict {
            Verdict::OnHold(reason) => Ok(Report::Later(reason)),
            Verdict::Passed(_) => {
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

    /// Pays the invoice with a payment intent. Returns whether the payment is recorded.
    async fn record(&self, intent: &str, receipt: Receipt) -> Result<bool, ProviderError> {
        let payment = Action::Payment {
            invoice: format!("id:{}", self.invoice.id),
            intent: intent.to_owned(),
            amount: receipt.amount,
            currency: receipt.currency,
            time: receipt.time,
        };
        match propose_action(&self.context.host, &self.context.tables, payment).await {
            Ok(rejection) => Ok(rejection.is_none()),
            Err(error) => Err(ProviderError::Unknown(error.to_string())),
        }
    }

    /// Records the money of another payment intent that names the invoice, or fails if the charge must wait for it.
    async fn resolve(&self, Claim { intent, invoice }: &Claim) -> Result<(), ProviderError> {
        let Some(receipt) = self.provider.receipt(intent).await? else {
            return Ok(());
        };
        // After a restore, a number may have been issued again to another customer.
        let has_id = invoice.strip_prefix("id:").unwrap_or(invoice) == self.invoice.id;
        if has_id && self.record(intent, receipt).await? {
            return Ok(());
        }
        Err(ProviderError::Unknown(format!(
            "Stripe payment {intent} names `{invoice}`, and may already have paid this invoice. Run `engine invoices \
             stripe-assign {intent} --invoice INVOICE` or `stripe-dismiss --payment {intent}`, and then `retry`"
        )))
    }

    /// Runs the check on the latest state, so that it sees every payment that was acknowledged.
    async fn check(&self) -> Result<Verdict, ProviderError> {
        let context = self.context;
        if planted!("charged-unchecked") {
            return Ok(Verdict::Passed(Vec::new()));
        }

        let now = context.host.unix_time().as_nanos();
        let invoice_row_id = self.invoice_row_id;
        let charge = self.charge.clone();
        let verdict = context
            .tables
            .read(Consistency::Linearizable, move |tables| {
                check(
                    tables,
                    invoice_row_id,
                    &charge,
                    Interlock::read(tables, now)?,
                )
            });
        verdict
            .await
            .map_err(|error| ProviderError::Unknown(error.to_string()))
    }
}
