//! Recurring invoices.

use super::{DraftLine, ValidationError, check_own_id, draft::normalize_lines};
use holdfast_invoice::Line;
use holdfast_money::{Currency, Date, Interval, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A subscription to create. Each period is billed on its first day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubscribeRequest {
    /// The subscription id. Repeating the request with the same id creates only one subscription.
    pub id: String,
    /// The customer id.
    pub customer: String,
    /// The lines of each invoice, such as {"product": "seat", "quantity": 3}.
    pub lines: Vec<DraftLine>,
    /// The billing interval.
    #[serde(default)]
    pub interval: Interval,
    /// The start date. Defaults to today. Up to twelve periods that have already begun are billed immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Date>,
    /// The currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// Whether prices include VAT.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prices_include_tax: bool,
    /// The invoice number series.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Emails each invoice to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
    /// Charges each invoice through the payment provider.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub collect: bool,
}

/// New lines for a subscription. The difference for the rest of the period is prorated by day on the next invoice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SubscriptionChange")]
pub struct ChangeRequest {
    /// The subscription id.
    pub id: String,
    /// The complete new set of lines.
    pub lines: Vec<DraftLine>,
    /// The date on which the new lines take effect, within the current period. Defaults to today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Date>,
    /// Disables proration: the current period stays as billed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_proration: bool,
}

impl SubscribeRequest {
    /// Validates the request, and normalises its lines.
    pub fn normalize(&mut self) -> Result<(), ValidationError> {
        check_own_id(&self.id)?;
        normalize_lines(&mut self.lines)
    }
}

impl ChangeRequest {
    /// Validates and normalises the lines.
    pub fn normalize(&mut self) -> Result<(), ValidationError> {
        normalize_lines(&mut self.lines)
    }
}

/// The status of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SubscriptionStatus {
    /// Billed every period.
    Active,
    /// Cancelled; ends with the current period.
    Ending,
    /// Ended.
    Ended,
}

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Subscription {
    /// The terms, with the current lines.
    pub terms: SubscribeRequest,
    /// The status.
    pub status: SubscriptionStatus,
    /// The start date.
    pub start: Date,
    /// The number of periods billed.
    pub periods: u32,
    /// The part of the last billed period that `billed` still covers: from its start, or from the last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<Period>,
    /// The number of the latest invoice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_invoice: Option<String>,
    /// The billed lines at full-period prices, used to credit unused time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub billed: Vec<Line>,
    /// The id of the invoice that charged these lines. Absent if a change charged them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub billed_by: Option<String>,
    /// The proration lines to add to the next invoice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<Line>,
    /// The reason why the next invoice cannot be created. Billing is retried daily and after each record update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

impl Subscription {
    /// Returns the next period to bill.
    pub fn next_period(&self) -> Period {
        self.terms.interval.period(self.start, self.periods)
    }
}
