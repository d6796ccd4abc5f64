//! Invoices that repeat.

use super::{DraftLine, check_own_id, draft::tidy_lines};
use holdfast_invoice::{Currency, Date, Interval, Line, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A subscription to begin. Each period is billed on its first day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubscribeRequest {
    /// Its id. The same request with the same id begins it once.
    pub id: String,
    /// The id of the customer.
    pub customer: String,
    /// The lines of each invoice, such as {"product": "seat", "quantity": 3}.
    pub lines: Vec<DraftLine>,
    /// The length of a period.
    #[serde(default)]
    pub interval: Interval,
    /// The first day; today without one. Up to twelve periods that have begun already are billed at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Date>,
    /// The currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// Prices include VAT.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prices_include_tax: bool,
    /// The series of its invoices' numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Mails each invoice to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
    /// Charges each invoice at the payment provider.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub collect: bool,
}

/// Other lines for a subscription. The next invoice settles the difference for the rest of the period, by days.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SubscriptionChange")]
pub struct ChangeRequest {
    /// The id of the subscription.
    pub id: String,
    /// All its lines from now on.
    pub lines: Vec<DraftLine>,
    /// The first day with these lines, in the current period; today without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Date>,
    /// Leaves the current period as it was billed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_proration: bool,
}

impl SubscribeRequest {
    pub(crate) fn tidy(&mut self) -> Result<(), String> {
        check_own_id(&self.id)?;
        tidy_lines(&mut self.lines)
    }
}

impl ChangeRequest {
    pub(crate) fn tidy(&mut self) -> Result<(), String> {
        tidy_lines(&mut self.lines)
    }
}

/// The state of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SubscriptionStatus {
    /// It is billed.
    Active,
    /// It is cancelled, and ends with the current period.
    Ending,
    /// It has ended.
    Ended,
}

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Subscription {
    /// Its terms, with the present lines.
    pub terms: SubscribeRequest,
    /// Its state.
    pub status: SubscriptionStatus,
    /// Its first day.
    pub start: Date,
    /// The number of periods that were billed.
    pub periods: u32,
    /// The days of the last of them that `billed` still covers: since it began, or since the last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<Period>,
    /// The number of its last invoice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_invoice: Option<String>,
    /// The lines at the prices of a whole period, by which unused time is credited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub billed: Vec<Line>,
    /// The id of the invoice that has charged them, unless a change has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub billed_by: Option<String>,
    /// The lines that changes have left for the next invoice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<Line>,
    /// The reason why its next invoice cannot be made. It is tried again daily, and after each change of a record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

impl Subscription {
    /// The next period to bill.
    pub fn next_period(&self) -> Period {
        self.terms.interval.period(self.start, self.periods)
    }
}
