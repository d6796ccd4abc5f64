//! Configuration records for payouts: our accounts, their rails, recipients, rules and webhooks.

use super::{Amount, FieldError, Payee, Status, normalize_field, normalize_text, with_payee};
use holdfast_banking::{Calendar, TimeOfDay};
use holdfast_money::{Currency, Date};
use holdfast_secrets::webhook;
use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, DeserializeOwned},
};

/// A client-managed record. An update contains only the fields to set, and an empty string clears a field.
pub trait Record:
    Serialize + DeserializeOwned + JsonSchema + Default + Send + Sync + 'static
{
    /// The name of the record kind, used in the tables and in messages.
    const KIND: &'static str;

    /// Returns the record id.
    fn id(&self) -> &str;

    /// Validates and normalizes the fields of an update.
    ///
    /// # Errors
    /// Returns a message that names the field.
    fn tidy(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Redacts secrets.
    fn hide(&mut self) {}
}

with_payee! {
    /// One of your bank accounts, from which payouts are made.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutAccount")]
    pub struct Account {
        /// The account id.
        pub id: String,
        /// The currency. Defaults to USD for an account with a routing number, and to EUR for an account in the euro
        /// area.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub currency: Option<Currency>,
        /// The ten-character ACH company id assigned by the bank.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub company_id: Option<String>,
        /// The bank's name, for the header of ACH files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub bank_name: Option<String>,
        /// The immediate origin in the header of ACH files, if the bank requires a value other than the `company_id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub origin: Option<String>,
    }
}

impl Record for Account {
    const KIND: &'static str = "account";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        let ach_id = |text: &str| {
            let is_letter = |byte: u8| byte.is_ascii_alphabetic() && text.len() == 10;
            if (9..=10).contains(&text.len())
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_digit() || is_letter(byte))
            {
                Ok(text.to_ascii_uppercase())
            } else {
                Err(FieldError::AchId(text.to_owned()))
            }
        };
        normalize_field("company_id", &mut self.company_id, ach_id)?;
        normalize_field("origin", &mut self.origin, ach_id)?;
        normalize_field("bank_name", &mut self.bank_name, normalize_text)?;
        self.set_payee(self.payee().normalized()?);
        Ok(())
    }
}

/// A payment scheme. The typically cheaper schemes come first.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutScheme")]
pub enum Scheme {
    /// ACH in the US.
    Ach,
    /// SEPA credit transfer.
    Sepa,
    /// Same Day ACH.
    AchSameDay,
    /// SEPA instant credit transfer.
    SepaInstant,
    /// An instant transfer outside SEPA, such as FedNow or RTP.
    Instant,
    /// A wire transfer.
    Wire,
    /// A test scheme without a bank. A payout settles immediately, unless its reference contains `test-fail`,
    /// `test-return` or `test-silent`.
    Test,
}

/// The format of a payment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFormat")]
pub enum Format {
    /// An ACH file.
    #[serde(rename = "nacha")]
    Nacha,
    /// A customer credit transfer initiation.
    #[serde(rename = "pain.001")]
    Pain001,
    /// An interbank credit transfer.
    #[serde(rename = "pacs.008")]
    Pacs008,
    /// A recall.
    #[serde(rename = "camt.056")]
    Camt056,
}

/// A payment scheme on one of your bank accounts, with the bank's terms. Omitted terms of a new rail default to the
/// scheme's usual values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rail {
    /// The rail id.
    pub id: String,
    /// The bank account to pay from. Optional if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The scheme. Defaults to the scheme with the same name as the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// Whether the rail accepts and sends payouts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The bank's charge per payout, used to choose the cheapest rail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<Amount>,
    /// Your fee per payout, charged to the source account in addition to the amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<Amount>,
    /// The maximum amount per payout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_amount: Option<Amount>,
    /// The maximum total per banking day. Payouts above it are deferred to the next banking day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily_limit: Option<Amount>,
    /// The bank's cut-off times, such as 15:00.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_offs: Option<Vec<TimeOfDay>>,
    /// The lead time: the number of minutes before the cut-off at which a file is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lead_minutes: Option<u16>,
    /// The time zone of the cut-offs, such as Europe/Berlin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The banking day calendar.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calendar: Option<Calendar>,
    /// Additional bank holidays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holidays: Option<Vec<Date>>,
    /// The number of banking days until funds arrive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u8>,
    /// The maximum number of payouts per file, up to 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_size: Option<u16>,
    /// The file format. Schemes other than ACH use pain.001 or pacs.008.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// Requests batch booking: one statement line for a whole pain.001.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_booking: Option<bool>,
    /// The ACH company entry description shown to recipients, up to ten characters, such as PAYROLL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

impl Record for Rail {
    const KIND: &'static str = "rail";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        normalize_field("description", &mut self.description, |text| {
            if text.len() <= 10
                && text.contains(char::is_alphanumeric)
                && text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
            {
                Ok(text.to_ascii_uppercase())
            } else {
                Err(FieldError::AchDescription)
            }
        })?;
        Ok(())
    }
}

/// A payment scheme on one of your bank accounts, with the bank's terms. Omitted terms of a new rail default to the
/// scheme's usual values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRail")]
pub struct RailRecord {
    /// The fields of all data versions.
    #[serde(flatten, deserialize_with = "with_path")]
    pub base: Rail,
    /// The fields that need data version 20.
    #[serde(flatten, deserialize_with = "with_path")]
    pub options: RailOptions,
}

/// The variants of a rail's files that some banks require.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RailOptions {
    /// Whether each ACH batch has an offset entry that debits your account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balanced: Option<bool>,
    /// The version of pain.001: 9, or 3 for pain.001.001.03. Defaults to 9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pain_version: Option<u8>,
}

/// Deserialises flattened fields, and names the invalid one in an error.
fn with_path<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    serde_path_to_error::deserialize(from).map_err(|error| match error.path().iter().next() {
        Some(_) => de::Error::custom(error),
        None => error.into_inner(),
    })
}

impl From<Rail> for RailRecord {
    fn from(base: Rail) -> RailRecord {
        RailRecord {
            base,
            options: RailOptions::default(),
        }
    }
}

impl Record for RailRecord {
    const KIND: &'static str = Rail::KIND;

    fn id(&self) -> &str {
        &self.base.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        self.base.tidy()
    }
}

with_payee! {
    /// A stored recipient for repeated payouts. A payout keeps the details that it was created with.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutRecipient")]
    pub struct Recipient {
        /// The recipient id.
        pub id: String,
    }
}

impl Record for Recipient {
    const KIND: &'static str = "recipient";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        self.set_payee(self.payee().normalized()?);
        Ok(())
    }
}

/// An approval rule for new payouts. A payout that matches no rule needs no approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRule")]
pub struct Rule {
    /// The rule id.
    pub id: String,
    /// Restricts the rule to payouts in this currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// Restricts the rule to payouts above this amount. Requires a `currency`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<Amount>,
    /// The number of API keys, other than the creator's, that must approve. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvals: Option<u8>,
    /// The ids of the API keys that may approve. Defaults to all keys with `approvals:write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Vec<String>>,
    /// Whether matching payouts are rejected.
    #[serde(rename = "refuse", default, skip_serializing_if = "Option::is_none")]
    pub reject: Option<bool>,
}

impl Record for Rule {
    const KIND: &'static str = "rule";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        self.approvers
            .iter_mut()
            .for_each(|all| all.retain(|id| !id.is_empty()));
        let mut approvers = self.approvers.iter().flatten();
        match approvers.find_map(|id| id.parse::<holdfast_secrets::api_key::KeyId>().err()) {
            Some(fault) => Err(format!("`approvers`: {fault}")),
            None => Ok(()),
        }
    }
}

impl Rule {
    /// Returns true if the rule applies to a payout of this amount.
    pub(crate) fn concerns(&self, amount: i64, currency: Currency) -> bool {
        let above = self
            .above
            .as_ref()
            .and_then(|above| above.minor(currency).ok());
        self.currency
            .is_none_or(|rule_currency| rule_currency == currency)
            && above.is_none_or(|above| amount > above)
    }
}

/// An endpoint that is notified of status changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutWebhook")]
pub struct Webhook {
    /// The webhook id.
    pub id: String,
    /// The URL to which events are posted. Lists show only its host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The statuses to deliver. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<Status>>,
    /// The signing secret: whsec_ followed by Base64. Generated if omitted. Returned only in the response to a create
    /// or update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl Record for Webhook {
    const KIND: &'static str = "webhook";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        normalize_field("url", &mut self.url, |text| {
            let url = url::Url::parse(text)
                .ok()
                .filter(|url| matches!(url.scheme(), "http" | "https"));
            url.map(String::from).ok_or(FieldError::Url)
        })?;
        normalize_field("secret", &mut self.secret, |text| {
            webhook::key(text)
                .map(|_| text.to_owned())
                .ok_or(FieldError::Secret)
        })?;
        Ok(())
    }

    fn hide(&mut self) {
        self.secret = None;
        let url = self.url.take().and_then(|url| url::Url::parse(&url).ok());
        self.url = url.map(|url| url.origin().ascii_serialization());
    }
}

/// A bank's notice about a recipient's account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutNotice")]
pub struct Notice {
    /// The account: its IBAN, or its bank and account number.
    pub id: String,
    /// The reason why payouts to the account are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
    /// The corrected details that ACH files use instead of the given ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrected: Option<Payee>,
}

impl Record for Notice {
    const KIND: &'static str = "notice";

    fn id(&self) -> &str {
        &self.id
    }
}
