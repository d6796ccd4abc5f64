//! The records that invoices are built from (seller, customers, products, rates and series), and webhooks.

use super::{
    EventKind, RateName, ValidationError,
    input::{check_country, check_id, check_mail, check_unit, check_vat_id, normalize_field},
};
use holdfast_invoice::{Address, Category, Language, Party};
use holdfast_money::{Currency, Date, Number};
use holdfast_secrets::webhook;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;

/// The id of the only seller, and of its logo.
pub const SELLER: &str = "seller";
/// The maximum payment term and reminder offset, in days.
pub(super) const MAX_DAYS: u32 = 3_660;

/// A catalogue record. An update contains only the fields to set: omitted fields are unchanged, and an empty string
/// clears a field.
pub trait Record:
    Serialize + DeserializeOwned + JsonSchema + Default + Send + Sync + 'static
{
    /// The name of the record kind, as used in the tables and in messages.
    const KIND: &'static str;

    /// Returns the record id.
    fn id(&self) -> &str;

    /// Validates and normalises the fields of an update.
    ///
    /// # Errors
    /// A message that names the invalid field.
    fn tidy(&mut self) -> Result<(), String>;

    /// Validates a complete record. Returns a message if a field is missing or invalid.
    fn lack(&self) -> Option<&'static str>;

    /// Returns the default field values for a record with this id. `random` may be used to generate a secret.
    fn defaults(&self, _random: [u8; 32]) -> Self {
        Self::default()
    }

    /// Redacts the fields that readers must not see.
    fn hide(&mut self) {}

    /// Returns whether an update has fields that members before data version 20 cannot apply.
    fn needs_upgrade(&self) -> bool {
        false
    }
}

/// The company that issues the invoices, and its defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Seller {
    /// The legal name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The street and house number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub street: Option<String>,
    /// The postcode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postcode: Option<String>,
    /// The city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city: Option<String>,
    /// The state or province.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The two-letter country code, such as DE.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    /// The VAT id, including the country prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vat_id: Option<String>,
    /// The tax registration number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_number: Option<String>,
    /// The company registration number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<String>,
    /// Additional legal information for the footer, such as directors or share capital.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legal: Option<String>,
    /// The contact person or department.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// The sender address for emails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// The telephone number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// The IBAN that customers pay into.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// The BIC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bic: Option<String>,
    /// The account holder, if different from the seller's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_name: Option<String>,
    /// The default currency. EUR if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The default language. English if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<Language>,
    /// The default VAT: a percentage, a rate id, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// The number of days until an invoice is due. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_days: Option<u32>,
    /// The payment terms as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<String>,
    /// A note printed on every invoice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The reminder schedule in days after the due date, such as `7,21`. By default, no reminders are sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminders: Option<String>,
    /// The time zone that determines the current date, such as Europe/Berlin. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Seller {
    /// Returns the date of a timestamp in the seller's time zone.
    pub fn day(&self, nanos: u64) -> Date {
        let own = self
            .time_zone
            .as_deref()
            .and_then(|zone| Date::at(nanos, zone));
        own.or_else(|| Date::at(nanos, "UTC"))
            .expect("every time has a day in UTC")
    }

    /// Returns the reminder schedule, in days after the due date.
    pub(crate) fn reminder_days(&self) -> Vec<u32> {
        self.reminders
            .as_deref()
            .and_then(rising_days)
            .unwrap_or_default()
    }

    pub(crate) fn party(&self) -> Party {
        let own = self.clone();
        // BR-CO-26 requires an identifier, and a tax number satisfies it only in the `id` field.
        let is_unknown = own.vat_id.is_none() && own.registration.is_none();
        Party {
            name: own.name.unwrap_or_default(),
            id: own.tax_number.clone().filter(|_| is_unknown),
            address: Address {
                street: own.street,
                postcode: own.postcode,
                city: own.city,
                region: own.region,
                country: own.country.unwrap_or_default(),
            },
            vat_id: own.vat_id,
            tax_number: own.tax_number,
            registration: own.registration,
            legal: own.legal,
            contact: own.contact,
            email: own.email,
            phone: own.phone,
        }
    }
}

fn rising_days(text: &str) -> Option<Vec<u32>> {
    let words = text.split([',', ' ']).filter(|word| !word.is_empty());
    let days: Vec<u32> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
    let is_within = days.iter().all(|day| (1..=MAX_DAYS).contains(day));
    (is_within && days.is_sorted_by(|day, next| day < next)).then_some(days)
}

fn check_iban(member: &str, text: &str) -> Result<String, ValidationError> {
    holdfast_money::iban(text).map_err(|reason| ValidationError::invalid(member, reason))
}

pub(super) fn check_days(days: Option<u32>) -> Result<(), ValidationError> {
    if days.is_some_and(|days| days > MAX_DAYS) {
        Err(ValidationError::DueDays)
    } else {
        Ok(())
    }
}

impl Record for Seller {
    const KIND: &'static str = "seller";

    fn id(&self) -> &str {
        SELLER
    }

    fn tidy(&mut self) -> Result<(), String> {
        normalize_field("country", &mut self.country, check_country)?;
        normalize_field("vat_id", &mut self.vat_id, check_vat_id)?;
        normalize_field("email", &mut self.email, check_mail)?;
        normalize_field("iban", &mut self.iban, check_iban)?;
        normalize_field("bic", &mut self.bic, |member, text| {
            let bic = text.replace(' ', "").to_ascii_uppercase();
            let is_good =
                matches!(bic.len(), 8 | 11) && bic.bytes().all(|byte| byte.is_ascii_alphanumeric());
            is_good.then_some(bic).ok_or(ValidationError::unmet(
                member,
                "be 8 or 11 letters and digits",
            ))
        })?;
        normalize_field("reminders", &mut self.reminders, |member, text| {
            let fault = ValidationError::unmet(
                member,
                format!("be ascending numbers of days from 1 to {MAX_DAYS}, such as 7,21"),
            );
            rising_days(text).map(|_| text.to_owned()).ok_or(fault)
        })?;
        normalize_field("time_zone", &mut self.time_zone, |member, zone| {
            let fault = ValidationError::invalid(
                member,
                format!("`{zone}` is not a valid time zone such as Europe/Berlin"),
            );
            Date::at(0, zone).map(|_| zone.to_owned()).ok_or(fault)
        })?;
        Ok(check_days(self.due_days)?)
    }

    fn lack(&self) -> Option<&'static str> {
        let name = self
            .name
            .is_none()
            .then_some("`name`: BR-06: the seller needs a name");
        name.or(self
            .country
            .is_none()
            .then_some("`country`: BR-09: the seller needs a country, such as DE"))
    }
}

/// A customer. Later changes do not affect finalised invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Customer {
    /// The customer id, shown on invoices as the customer number.
    pub id: String,
    /// The legal name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The street and house number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub street: Option<String>,
    /// The postcode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postcode: Option<String>,
    /// The city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city: Option<String>,
    /// The state or province.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The two-letter country code, such as FR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    /// The VAT id, including the country prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vat_id: Option<String>,
    /// The company registration number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<String>,
    /// The contact person or department.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// The email address for invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// The IBAN that the customer pays from, used to match incoming transfers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// The buyer reference for all invoices, such as a Leitweg-ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyer_reference: Option<String>,
    /// The currency. Overrides the seller's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The language. Overrides the seller's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<Language>,
    /// The VAT, such as reverse-charge. Overrides the VAT of products.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// The number of days until an invoice is due. Overrides the seller's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_days: Option<u32>,
    /// The Stripe customer id, cus_….
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stripe_customer: Option<String>,
    /// The Stripe payment method to charge, pm_…. Defaults to the customer's default payment method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stripe_payment_method: Option<String>,
}

impl Customer {
    pub(crate) fn party(&self) -> Party {
        let own = self.clone();
        Party {
            name: own.name.unwrap_or_default(),
            id: Some(own.id),
            address: Address {
                street: own.street,
                postcode: own.postcode,
                city: own.city,
                region: own.region,
                country: own.country.unwrap_or_default(),
            },
            vat_id: own.vat_id,
            registration: own.registration,
            contact: own.contact,
            email: own.email,
            ..Party::default()
        }
    }
}

impl Record for Customer {
    const KIND: &'static str = "customer";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        check_id(&self.id)?;
        normalize_field("country", &mut self.country, check_country)?;
        normalize_field("vat_id", &mut self.vat_id, check_vat_id)?;
        normalize_field("email", &mut self.email, check_mail)?;
        normalize_field("iban", &mut self.iban, check_iban)?;
        Ok(check_days(self.due_days)?)
    }

    fn lack(&self) -> Option<&'static str> {
        let name = self
            .name
            .is_none()
            .then_some("`name`: BR-07: a customer needs a name");
        name.or(self
            .country
            .is_none()
            .then_some("`country`: BR-11: a customer needs a country, such as FR"))
    }
}

/// A product with its prices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceProduct")]
pub struct Product {
    /// The product id.
    pub id: String,
    /// The name shown on invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The unit, such as hour or kg. Defaults to pieces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The unit price in each currency, such as EUR=19.90.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prices: Option<BTreeMap<String, Number>>,
    /// The VAT: a percentage, a rate id, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
}

impl Record for Product {
    const KIND: &'static str = "product";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        check_id(&self.id)?;
        normalize_field("unit", &mut self.unit, check_unit)?;
        if let Some(prices) = &mut self.prices {
            for (code, price) in std::mem::take(prices) {
                let currency: Currency = code
                    .parse()
                    .map_err(|reason: String| ValidationError::invalid("prices", reason))?;
                prices.insert(currency.to_string(), price);
            }
        }
        Ok(())
    }

    fn lack(&self) -> Option<&'static str> {
        self.name
            .is_none()
            .then_some("`name`: BR-25: a product needs a name")
    }
}

/// A named VAT rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaxRate {
    /// The rate id, such as `reduced`.
    pub id: String,
    /// The VAT category. Defaults to `standard`, which also covers reduced rates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<Category>,
    /// The rate in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<Number>,
    /// Rate changes by effective date, such as 2027-01-01=21. The delivery date determines which rate applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<BTreeMap<String, Number>>,
    /// The VAT exemption reason shown on invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The VAT exemption reason code, such as VATEX-EU-132.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<String>,
}

impl TaxRate {
    /// Returns the rate in effect on a date.
    pub(crate) fn percent_on(&self, day: Date) -> Number {
        let changes = self.changes.iter();
        let last = changes
            .flat_map(|changes| changes.range(..=day.to_string()))
            .next_back();
        last.map(|(_, percent)| *percent)
            .or(self.percent)
            .unwrap_or_default()
            .trimmed()
    }
}

/// Finds a category by its code, or by its name regardless of case and separator.
pub(crate) fn category_named(name: &str) -> Option<Category> {
    let word = name.to_ascii_lowercase().replace([' ', '_'], "-");
    let by_code = Category::ALL
        .into_iter()
        .find(|category| category.code() == name);
    by_code.or_else(|| serde_json::from_value(word.into()).ok())
}

impl Record for TaxRate {
    const KIND: &'static str = "rate";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        check_id(&self.id)?;
        if let Some(changes) = &mut self.changes {
            for (day, percent) in std::mem::take(changes) {
                let day: Date = day
                    .parse()
                    .map_err(|reason: String| ValidationError::invalid("changes", reason))?;
                changes.insert(day.to_string(), percent);
            }
        }
        normalize_field("reason_code", &mut self.reason_code, |member, text| {
            let code = text.to_ascii_uppercase();
            let fault = ValidationError::invalid(
                member,
                format!("BR-CL-22: `{text}` is not a valid VATEX code such as VATEX-EU-132"),
            );
            holdfast_en16931::codes::is_exemption_reason(&code)
                .then_some(code)
                .ok_or(fault)
        })?;
        Ok(())
    }

    fn lack(&self) -> Option<&'static str> {
        let category = self.category.unwrap_or_default();
        let later = self.changes.iter().flat_map(BTreeMap::values).copied();
        let all: Vec<Number> = later.chain([self.percent.unwrap_or_default()]).collect();
        let has_reason = self.reason.is_some() || self.reason_code.is_some();
        Some(match category {
            _ if all
                .iter()
                .any(|rate| !(Number::ZERO..=100.into()).contains(rate)) =>
            {
                "`percent` must be from 0 to 100"
            }
            Category::Standard if all.contains(&Number::ZERO) => {
                "`percent`: BR-S-05: a standard rate must be above 0. For no VAT, choose another `category`"
            }
            _ if !category.has_rate() && all.iter().any(|rate| *rate != Number::ZERO) => {
                "`percent` must be 0 in this `category`"
            }
            _ if has_reason && (category.has_rate() || category == Category::Zero) => {
                "`reason`: BR-S-10, BR-Z-10: this `category` must not have an exemption reason"
            }
            _ => return None,
        })
    }
}

/// A number series. The series `invoice` and `credit-note` are used unless a request specifies another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceSeries")]
pub struct Series {
    /// The series id.
    pub id: String,
    /// The number pattern, such as `RE-{year}-{0000}`: the zeros stand for the counter and set its minimum width. The
    /// counter restarts when `{year}`, `{yy}` or `{month}` changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// The next counter value, for use after a migration from another system or a restore. It applies to the next
    /// invoice and never lowers a counter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<u32>,
}

impl Series {
    /// Returns the built-in series with this id, used until it is configured.
    pub(crate) fn built_in(id: &str) -> Option<Series> {
        let pattern = match id {
            "invoice" => "INV-{year}-{0000}",
            "credit-note" => "CN-{year}-{0000}",
            _ => return None,
        };
        Some(Series {
            id: id.to_owned(),
            pattern: Some(pattern.to_owned()),
            first: None,
        })
    }

    /// Returns the prefix, counter width and suffix of the pattern for a date.
    pub fn form(&self, day: Date) -> Option<(String, usize, String)> {
        let (year, month, _) = day.parts();
        let pattern = self
            .pattern
            .as_deref()?
            .replace("{year}", &year.to_string());
        let pattern = pattern.replace("{yy}", &format!("{:02}", year % 100));
        let pattern = pattern.replace("{month}", &format!("{month:02}"));
        let (before, rest) = pattern.split_once('{')?;
        let (zeros, behind) = rest.split_once('}')?;
        let is_counter = !zeros.is_empty() && zeros.bytes().all(|byte| byte == b'0');
        let is_plain = |text: &str| {
            !text.contains(|letter: char| "{}".contains(letter) || letter.is_control())
        };
        let is_good = is_counter && is_plain(before) && is_plain(behind) && pattern.len() <= 60;
        is_good.then(|| (before.to_owned(), zeros.len(), behind.to_owned()))
    }
}

impl Record for Series {
    const KIND: &'static str = "series";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        Ok(check_id(&self.id)?)
    }

    fn defaults(&self, _: [u8; 32]) -> Self {
        Series::built_in(&self.id).unwrap_or_default()
    }

    fn lack(&self) -> Option<&'static str> {
        let fault = "`pattern` must look like RE-{year}-{0000}: at most 60 characters, with one counter of zeros and optionally \
         {year}, {yy} or {month}";
        self.form(Date::new(2000, 1, 1)?).is_none().then_some(fault)
    }
}

/// An endpoint that receives events, as specified by Standard Webhooks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceWebhook")]
pub struct Webhook {
    /// The webhook id.
    pub id: String,
    /// The URL to which events are posted. Lists show only its host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The event types to deliver. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<EventKind>>,
    /// The signing secret: whsec_ followed by Base64. Generated if omitted. Returned only in the response to a create
    /// or update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl Webhook {
    /// Returns whether the webhook subscribes to this event type.
    pub(crate) fn subscribes_to(&self, kind: EventKind) -> bool {
        self.events
            .as_ref()
            .is_none_or(|all| all.is_empty() || all.contains(&kind))
    }
}

impl Record for Webhook {
    const KIND: &'static str = "webhook";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        check_id(&self.id)?;
        normalize_field("url", &mut self.url, |member, text| {
            let url = url::Url::parse(text)
                .ok()
                .filter(|url| matches!(url.scheme(), "http" | "https"));
            url.map(String::from).ok_or(ValidationError::unmet(
                member,
                "be a URL such as https://example.org/hooks",
            ))
        })?;
        Ok(())
    }

    fn lack(&self) -> Option<&'static str> {
        let url = self.url.is_none().then_some("a webhook needs a `url`");
        url.or(self
            .secret
            .as_deref()
            .and_then(webhook::key)
            .is_none()
            .then_some("`secret` must be whsec_ followed by at least 24 bytes in Base64"))
    }

    fn defaults(&self, random: [u8; 32]) -> Self {
        Webhook {
            secret: Some(webhook::secret(random)),
            ..Webhook::default()
        }
    }

    fn hide(&mut self) {
        self.secret = None;
        // A URL's password, path or query may also be secret.
        let origin = self
            .url
            .as_deref()
            .and_then(|url| url::Url::parse(url).ok())
            .map(|url| url.origin());
        self.url = origin.map(|origin| format!("{}/…", origin.ascii_serialization()));
    }
}
