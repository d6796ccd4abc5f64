//! The currencies, bank accounts, payees and schemes that the workload uses, with the manual's default terms.

use super::calendar::{Hours, Region};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Currency {
    pub code: &'static str,
    /// The ISO 4217 number, which is also the ledger.
    pub number: u32,
    /// The minor units per major unit.
    pub unit: i64,
    pub region: Region,
}

const fn currency(code: &'static str, number: u32, unit: i64, region: Region) -> Currency {
    Currency {
        code,
        number,
        unit,
        region,
    }
}

pub(super) const EUR: Currency = currency("EUR", 978, 100, Region::Berlin);
pub(super) const USD: Currency = currency("USD", 840, 100, Region::NewYork);
const GBP: Currency = currency("GBP", 826, 100, Region::London);
const JPY: Currency = currency("JPY", 392, 1, Region::Utc);

impl Currency {
    pub fn format(self, minor: i64) -> String {
        let sign = if minor < 0 { "-" } else { "" };
        match self.unit {
            1 => minor.to_string(),
            _ => format!("{sign}{}.{:02}", minor.abs() / 100, minor.abs() % 100),
        }
    }

    /// Returns the most that a bank may deduct from a payment as charges.
    pub fn max_charges(self, amount: i64) -> i64 {
        (100 * self.unit).min(amount / 2)
    }
}

/// An account holder with bank details. An empty field is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Party {
    pub name: &'static str,
    /// The IBAN or the account number.
    pub account: &'static str,
    pub routing: &'static str,
    pub bic: &'static str,
    pub town: &'static str,
    pub country: &'static str,
    /// The street, the postcode and the region.
    pub street: [&'static str; 3],
    pub is_savings: bool,
    pub is_company: bool,
}

const fn party(name: &'static str, account: &'static str) -> Party {
    Party {
        name,
        account,
        routing: "",
        bic: "",
        town: "",
        country: "",
        street: [""; 3],
        is_savings: false,
        is_company: false,
    }
}

impl Party {
    const fn at(self, town: &'static str, country: &'static str) -> Party {
        Party {
            town,
            country,
            ..self
        }
    }

    const fn street(self, street: [&'static str; 3]) -> Party {
        Party { street, ..self }
    }

    const fn bic(self, bic: &'static str) -> Party {
        Party { bic, ..self }
    }

    const fn routing(self, routing: &'static str) -> Party {
        Party { routing, ..self }
    }

    /// Returns the country of the IBAN, if the account has one.
    pub fn iban_country(&self) -> Option<&'static str> {
        Some(&self.account[..2]).filter(|start| start.starts_with(char::is_alphabetic))
    }

    /// Returns the id under which `notices` lists the account.
    pub fn key(&self) -> String {
        match self.routing {
            "" => self.account.to_owned(),
            routing => format!("{routing}-{}", self.account),
        }
    }

    /// Returns all fields of a request. The empty ones clear those of a stored record.
    pub fn fields(&self) -> Value {
        let (iban, number) = match self.iban_country() {
            Some(_) => (self.account, ""),
            None => ("", self.account),
        };
        json!({
            "name": self.name, "iban": iban, "account_number": number, "routing": self.routing, "bic": self.bic,
            "town": self.town, "country": self.country, "savings": self.is_savings, "company": self.is_company,
            "street": self.street[0], "postcode": self.street[1], "region": self.street[2],
        })
    }
}

/// The payees that any SEPA rail reaches.
pub(super) const EEA_PAYEES: [Party; 5] = [
    party("Dorn Logistik", "DE02120300000000202051"),
    party("Müller & Söhne", "AT611904300234573201"),
    party("Anna de Vries", "NL91ABNA0417164300"),
    party("Atelier Roux", "FR1420041010050500013M02606"),
    party("Drukkerij Peeters", "BE68539007547034"),
];
pub(super) const FOREIGN_PAYEES: [Party; 6] = [
    party("Werk Nord", "DE12500105170648489890")
        .bic("INGDDEFFXXX")
        .at("Kiel", "DE"),
    party("Hill & Dale", "GB29NWBK60161331926819")
        .bic("NWBKGB2LXXX")
        .at("Leeds", "GB"),
    party("Uhren Frei", "CH9300762011623852957")
        .bic("UBSWCHZH80A")
        .at("Biel", "CH"),
    party("Reto Frei", "CH9300762011623852957"),
    party("Ege Tekstil", "TR330006100519786457841326")
        .bic("TGBATRISXXX")
        .at("Izmir", "TR"),
    party("Ivy Marsh", "GB33BUKB20201555555555").bic("BUKBGB22XXX"),
];
pub(super) const US_PAYEES: [Party; 5] = [
    party("Ada Brooks", "1001").routing("231380104"),
    party("Ben Ortiz", "1001")
        .routing("021000021")
        .at("Albany", "US"),
    Party {
        is_savings: true,
        ..party("Cora Lindqvist-Montgomery", "00771234").routing("011000015")
    },
    Party {
        is_company: true,
        ..party("Delta Freight", "12345678901234567")
            .routing("231380104")
            .at("Reno", "US")
    },
    Party {
        is_company: true,
        ..party("Elm Street Bakery", "5005").routing("021000021")
    },
];

/// A structured reference for Belgian accounts, and its digits.
pub(super) const BELGIAN_REFERENCE: [&str; 2] = ["+++090/9337/55493+++", "090933755493"];

pub(super) const COMPANY_ID: &str = "1234567890";

/// One of the payer's bank accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Account {
    pub id: &'static str,
    pub currency: Currency,
    pub holder: Party,
}

const fn account(id: &'static str, currency: Currency, holder: Party) -> Account {
    Account {
        id,
        currency,
        holder,
    }
}

pub(super) const ACCOUNTS: [Account; 5] = [
    account(
        "eur",
        EUR,
        party("Meadow GmbH", "DE89370400440532013000")
            .bic("COBADEFFXXX")
            .at("Bonn", "DE")
            .street(["Wiesenweg 4", "53111", "NRW"]),
    ),
    account(
        "eur-2",
        EUR,
        party("Meadow Retail", "DE75512108001245126199"),
    ),
    account(
        "usd",
        USD,
        party("Meadow Inc", "4400112233").routing("121042882"),
    ),
    account(
        "gbp",
        GBP,
        party("Meadow Ltd", "GB82WEST12345698765432").bic("WESTGB22XXX"),
    ),
    account("jpy", JPY, party("Meadow KK", "7700123").bic("BOTKJPJTXXX")),
];

/// The schemes, in the order of the manual's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scheme {
    Ach,
    AchSameDay,
    Sepa,
    SepaInstant,
    Instant,
    Wire,
    Test,
}

impl Scheme {
    pub fn name(self) -> &'static str {
        [
            "ach",
            "ach-same-day",
            "sepa",
            "sepa-instant",
            "instant",
            "wire",
            "test",
        ][self as usize]
    }

    pub fn is_ach(self) -> bool {
        matches!(self, Scheme::Ach | Scheme::AchSameDay)
    }

    pub fn is_sepa(self) -> bool {
        matches!(self, Scheme::Sepa | Scheme::SepaInstant)
    }

    pub fn is_instant(self) -> bool {
        matches!(self, Scheme::SepaInstant | Scheme::Instant | Scheme::Test)
    }
}

/// The rails that a seed may have, each with its account.
pub(super) const RAILS: [(&str, Scheme, &str); 13] = [
    ("sepa", Scheme::Sepa, "eur"),
    ("sepa-instant", Scheme::SepaInstant, "eur"),
    ("eur-wire", Scheme::Wire, "eur"),
    ("test", Scheme::Test, "eur"),
    ("retail", Scheme::Sepa, "eur-2"),
    ("retail-instant", Scheme::SepaInstant, "eur-2"),
    ("ach", Scheme::Ach, "usd"),
    ("ach-same-day", Scheme::AchSameDay, "usd"),
    ("fednow", Scheme::Instant, "usd"),
    ("wire", Scheme::Wire, "usd"),
    ("faster", Scheme::Instant, "gbp"),
    ("chaps", Scheme::Wire, "gbp"),
    ("yen", Scheme::Wire, "jpy"),
];

#[derive(Clone, Debug)]
pub(super) struct Rail {
    pub id: &'static str,
    pub scheme: Scheme,
    pub account: Account,
    pub hours: Hours,
    pub format: &'static str,
    pub file_size: usize,
    pub is_enabled: bool,
    pub has_batch_booking: bool,
    /// Whether its ACH batches end with a debit of the payer's account.
    pub is_balanced: bool,
    /// Whether it writes pain.001.001.03 instead of version 9.
    pub is_version_3: bool,
    pub description: &'static str,
    pub cost: i64,
    pub fee: i64,
    pub max_amount: i64,
    pub daily_limit: Option<i64>,
}

impl Rail {
    /// Returns a rail with its scheme's default terms.
    pub fn new(id: &'static str, scheme: Scheme, account: Account) -> Rail {
        let (cut_offs, days, max_amount, format): (&[i64], _, _, _) = match scheme {
            Scheme::Ach => (&[17 * 60], 1, 9_999_999_999, "nacha"),
            Scheme::AchSameDay => (&[630, 885, 1_005], 0, 100_000_000, "nacha"),
            Scheme::Sepa => (&[15 * 60], 1, 99_999_999_999, "pain.001"),
            Scheme::SepaInstant => (&[], 0, 99_999_999_999, "pain.001"),
            Scheme::Instant => (&[], 0, 1_000_000_000, "pacs.008"),
            Scheme::Wire => (&[17 * 60], 0, 99_999_999_999, "pacs.008"),
            Scheme::Test => (&[], 0, 99_999_999_999, "pain.001"),
        };
        let hours = Hours {
            region: account.currency.region,
            holidays: Vec::new(),
            cut_offs: cut_offs.to_vec(),
            lead_minutes: if cut_offs.is_empty() { 0 } else { 30 },
            days,
            is_batched: scheme <= Scheme::Sepa,
        };
        Rail {
            id,
            scheme,
            account,
            hours,
            format,
            file_size: if format == "pacs.008" { 1 } else { 5_000 },
            is_enabled: true,
            has_batch_booking: false,
            is_balanced: false,
            is_version_3: false,
            description: "PAYMENT",
            cost: 0,
            fee: 0,
            max_amount,
            daily_limit: None,
        }
    }

    pub fn can_pay(&self, payee: &Party, amount: i64) -> bool {
        let payer = &self.account.holder;
        let has_bank = !payee.bic.is_empty() || !payee.routing.is_empty();
        let is_reachable = match self.scheme {
            Scheme::Ach | Scheme::AchSameDay => !payee.routing.is_empty(),
            Scheme::Sepa | Scheme::SepaInstant => match payee.iban_country() {
                None | Some("TR") => false,
                Some("CH" | "GB") => !payee.town.is_empty() && !payer.town.is_empty(),
                Some(_) => true,
            },
            Scheme::Instant => has_bank && payee.iban_country() == payer.iban_country(),
            Scheme::Wire => has_bank && !payee.town.is_empty(),
            Scheme::Test => true,
        };
        let limit = self.max_amount.min(self.daily_limit.unwrap_or(i64::MAX));
        self.is_enabled && is_reachable && amount <= limit
    }
}
