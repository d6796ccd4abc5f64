//! The records from which payouts are made: our accounts, their rails, recipients, rules and webhooks.

use super::{Amount, Payee, Status, tidy, tidy_text, with_payee};
use holdfast_banking::{Calendar, TimeOfDay};
use holdfast_http::webhook;
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// A record that clients set. A change has the members to set. The others stay, and an empty text removes one.
pub trait Record:
    Serialize + DeserializeOwned + JsonSchema + Default + Send + Sync + 'static
{
    /// The name of its kind, in the tables and in messages.
    const KIND: &'static str;

    /// Its id.
    fn id(&self) -> &str;

    /// Checks the members of a change, and writes them in their usual form.
    ///
    /// # Errors
    /// A message that names the member.
    fn tidy(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Removes what readers must not see.
    fn hide(&mut self) {}
}

with_payee! {
    /// A bank account of ours, from which payouts are made.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutAccount")]
    pub struct Account {
        /// Its id.
        pub id: String,
        /// Its currency. An account with a routing number has USD without it, and one in the euro area EUR.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub currency: Option<Currency>,
        /// The ten characters that the bank has given us for ACH.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub company_id: Option<String>,
        /// The bank's name, for the header of ACH files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub bank_name: Option<String>,
        /// The immediate origin in the header of ACH files, if the bank wants another than the `company_id`.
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
            match (9..=10).contains(&text.len())
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_digit() || is_letter(byte))
            {
                true => Ok(text.to_ascii_uppercase()),
                false => Err(format!(
                    "`{text}` must be nine digits, or ten letters and digits"
                )),
            }
        };
        tidy("company_id", &mut self.company_id, ach_id)?;
        tidy("origin", &mut self.origin, ach_id)?;
        tidy("bank_name", &mut self.bank_name, tidy_text)?;
        self.payee().tidied().map(|payee| self.set_payee(payee))
    }
}

/// A way in which banks move money. The usually cheaper ones come first.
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
    /// No bank. A payout settles at once, unless its reference has `test-fail`, `test-return` or `test-silent`.
    Test,
}

/// The format of a file for a bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFormat")]
pub enum Format {
    /// An ACH file.
    #[serde(rename = "nacha")]
    Nacha,
    /// A customer's order.
    #[serde(rename = "pain.001")]
    Pain001,
    /// A transfer between banks.
    #[serde(rename = "pacs.008")]
    Pacs008,
    /// A recall.
    #[serde(rename = "camt.056")]
    Camt056,
}

/// A scheme at one of our accounts, with the bank's terms. A new rail gets the scheme's usual terms for those that it does not name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRail")]
pub struct Rail {
    /// Its id.
    pub id: String,
    /// The account that pays; the only one without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The scheme; the one that the id names without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// While it is false, the rail takes no payouts and sends none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The bank's price for a payout, by which the cheapest rail is chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<Amount>,
    /// Our price for a payout, which its source pays on top.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<Amount>,
    /// The largest payout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_amount: Option<Amount>,
    /// The largest sum of a banking day. Payouts beyond it wait for the next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily_limit: Option<Amount>,
    /// The bank's cut-off times, such as 15:00.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_offs: Option<Vec<TimeOfDay>>,
    /// The minutes by which a file leaves before its cut-off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lead_minutes: Option<u16>,
    /// The time zone of the cut-offs, such as Europe/Berlin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The banking days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calendar: Option<Calendar>,
    /// Further days on which the bank is closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holidays: Option<Vec<Date>>,
    /// The banking days that money takes to arrive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u8>,
    /// The most payouts in a file, up to 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_size: Option<u16>,
    /// The format of its files. Schemes other than ACH take pain.001 or pacs.008.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// Asks the bank for one line in the statement for a whole pain.001.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_booking: Option<bool>,
    /// The ten characters that recipients of ACH see, such as PAYROLL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

impl Record for Rail {
    const KIND: &'static str = "rail";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        tidy("description", &mut self.description, |text| {
            match text.len() <= 10
                && text.contains(char::is_alphanumeric)
                && text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
            {
                true => Ok(text.to_ascii_uppercase()),
                false => Err(
                    "ACH takes ten characters of ASCII, with a letter or a digit among them"
                        .to_owned(),
                ),
            }
        })
    }
}

with_payee! {
    /// Somebody who is paid more than once. A payout keeps the details that it was made with.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutRecipient")]
    pub struct Recipient {
        /// Its id.
        pub id: String,
    }
}

impl Record for Recipient {
    const KIND: &'static str = "recipient";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        self.payee().tidied().map(|payee| self.set_payee(payee))
    }
}

/// A rule for new payouts. One that no rule concerns needs no approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRule")]
pub struct Rule {
    /// Its id.
    pub id: String,
    /// It concerns only payouts in this currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// It concerns only payouts of more than this. That needs a `currency`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<Amount>,
    /// The number of API keys that must approve, other than the maker's; 1 without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvals: Option<u8>,
    /// The ids of the keys that may approve; all with `approvals:write` without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Vec<String>>,
    /// Such payouts are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refuse: Option<bool>,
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
        match approvers.find_map(|id| id.parse::<holdfast_api::KeyId>().err()) {
            Some(fault) => Err(format!("`approvers`: {fault}")),
            None => Ok(()),
        }
    }
}

impl Rule {
    /// Returns true if it concerns a payout of this amount.
    pub(crate) fn concerns(&self, amount: i64, currency: Currency) -> bool {
        let above = self
            .above
            .as_ref()
            .and_then(|above| above.minor(currency).ok());
        self.currency.is_none_or(|own| own == currency) && above.is_none_or(|above| amount > above)
    }
}

/// A server that is told of each change of status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutWebhook")]
pub struct Webhook {
    /// Its id.
    pub id: String,
    /// The URL to which events are posted. Lists show only its host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The statuses that it is told of; all without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<Status>>,
    /// The key of the signatures, whsec_ and Base64. Without it, one is made. Only the reply to a change shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl Record for Webhook {
    const KIND: &'static str = "webhook";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        tidy("url", &mut self.url, |text| {
            let url = url::Url::parse(text)
                .ok()
                .filter(|url| matches!(url.scheme(), "http" | "https"));
            url.map(String::from)
                .ok_or("it must be like https://example.org/hooks".to_owned())
        })?;
        tidy("secret", &mut self.secret, |text| {
            webhook::key(text)
                .map(|_| text.to_owned())
                .ok_or("it must be whsec_ and at least 24 bytes in Base64".to_owned())
        })
    }

    fn hide(&mut self) {
        self.secret = None;
        let url = self.url.take().and_then(|url| url::Url::parse(&url).ok());
        self.url = url.map(|url| url.origin().ascii_serialization());
    }
}

/// Something that a bank has told of a recipient's account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutNotice")]
pub struct Notice {
    /// The account: its IBAN, or its bank and its number.
    pub id: String,
    /// The reason why payouts to it are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
    /// The details that ACH files get in place of the given ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrected: Option<Payee>,
}

impl Record for Notice {
    const KIND: &'static str = "notice";

    fn id(&self) -> &str {
        &self.id
    }
}
