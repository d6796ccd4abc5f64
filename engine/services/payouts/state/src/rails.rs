//! Rail logic: each scheme's terms, which payees a rail can pay, and its schedule.
//!
//! Only proposers consult calendars and time zones. Commands carry the resulting times, so replicas on different
//! versions reach the same state.

use crate::{
    store,
    types::{
        Account, Amount, Format, Payee, Rail, RailOptions, RailRecord, Record, Scheme,
        ValidationError,
    },
};
use holdfast_banking::{self as banking, Calendar, Flow, Hours, TimeOfDay};
use holdfast_money::{Currency, Date, MAX_AMOUNT};
use holdfast_planted::planted;
use holdfast_tables::{Reader, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of records per kind, for the kinds that every command reads.
pub const MAX_RECORDS: usize = 100;
/// The maximum number of payouts in a file.
pub(crate) const MAX_FILE_SIZE: u16 = 10_000;
/// The bank response timeout for an instant transfer, in seconds.
const INSTANT_RESPONSE_TIMEOUT: i64 = 15 * 60;
/// The bank response timeout for other transfers, in banking days after the expected arrival.
const RESPONSE_TIMEOUT_DAYS: u32 = 2;

impl Scheme {
    /// Returns whether it is ACH or same-day ACH.
    pub fn is_ach(self) -> bool {
        matches!(self, Scheme::Ach | Scheme::AchSameDay)
    }

    pub(crate) fn is_sepa(self) -> bool {
        matches!(self, Scheme::Sepa | Scheme::SepaInstant)
    }

    pub(crate) fn is_instant(self) -> bool {
        matches!(self, Scheme::SepaInstant | Scheme::Instant | Scheme::Test)
    }

    /// Returns the scheme's default terms for an account in this currency.
    pub fn usual(self, currency: Currency) -> Rail {
        let new_york = (Calendar::FederalReserve, "America/New_York");
        let (calendar, zone) = match currency.code() {
            "USD" => new_york,
            "EUR" => (Calendar::Target, "Europe/Berlin"),
            "GBP" => (Calendar::England, "Europe/London"),
            _ => (Calendar::Weekdays, "UTC"),
        };
        let (cut_offs, days, max, format, file_size): (&[(u8, u8)], _, _, _, _) = match self {
            Scheme::Ach => (&[(17, 0)], 1, Some("99999999.99"), Format::Nacha, 5_000),
            Scheme::AchSameDay => (
                &[(10, 30), (14, 45), (16, 45)],
                0,
                Some("1000000.00"),
                Format::Nacha,
                5_000,
            ),
            Scheme::Sepa => (&[(15, 0)], 1, Some("999999999.99"), Format::Pain001, 5_000),
            Scheme::SepaInstant => (&[], 0, Some("999999999.99"), Format::Pain001, 5_000),
            Scheme::Instant => (&[], 0, Some("10000000"), Format::Pacs008, 1),
            Scheme::Wire => (&[(17, 0)], 0, None, Format::Pacs008, 1),
            Scheme::Test => (&[], 0, None, Format::Pain001, 5_000),
        };
        Rail {
            scheme: Some(self),
            enabled: Some(true),
            max_amount: max.map(|max| Amount(max.to_owned())),
            cut_offs: Some(
                cut_offs
                    .iter()
                    .map(|&(hour, minute)| TimeOfDay { hour, minute })
                    .collect(),
            ),
            lead_minutes: Some(if self.is_instant() { 0 } else { 30 }),
            zone: Some(zone.to_owned()),
            calendar: Some(if self.is_instant() {
                Calendar::EveryDay
            } else {
                calendar
            }),
            days: Some(days),
            file_size: Some(file_size),
            format: Some(format),
            ..Rail::default()
        }
    }
}

impl Rail {
    /// Returns the rail's banking days and cut-offs.
    pub fn hours(&self) -> Hours {
        let has_batches = matches!(
            self.scheme,
            Some(Scheme::Ach | Scheme::AchSameDay | Scheme::Sepa)
        );
        Hours {
            calendar: self.calendar.unwrap_or(Calendar::Weekdays),
            holidays: self.holidays.clone().unwrap_or_default(),
            zone: self.zone.clone().unwrap_or_else(|| "UTC".to_owned()),
            cut_offs: self.cut_offs.clone().unwrap_or_default(),
            lead: self.lead_minutes.unwrap_or(0).into(),
            days: self.days.unwrap_or(0).into(),
            flow: if has_batches {
                Flow::Batches
            } else {
                Flow::Continuous
            },
        }
    }
}

/// A fully specified rail with its account. Amounts are in minor units.
#[derive(Clone, Debug)]
pub struct Terms {
    /// The rail's record.
    pub rail: Rail,
    /// The variants of its files.
    pub options: RailOptions,
    /// Its bank account.
    pub account: Account,
    /// The payment scheme.
    pub scheme: Scheme,
    /// The currency.
    pub currency: Currency,
    /// The file format.
    pub format: Format,
    /// The bank's price for one payout.
    pub cost: i64,
    /// The fee for one payout.
    pub fee: i64,
    /// The maximum amount of one payout.
    pub max_amount: i64,
    /// The maximum total of one day.
    pub daily_limit: i64,
}

/// All rails, keyed by id.
pub type Rails = BTreeMap<String, Terms>;

/// Reads all rails.
pub fn read(tables: Reader<'_>) -> Result<Rails, SqlError> {
    let accounts = store::records::<Account>(tables, "", MAX_RECORDS)?;
    let rails = store::records::<RailRecord>(tables, "", MAX_RECORDS)?;
    let terms = rails.into_iter().filter_map(
        |RailRecord {
             base: rail,
             options,
         }| {
            let account = accounts
                .iter()
                .find(|account| Some(account.id()) == rail.account.as_deref())?;
            Some((
                rail.id.clone(),
                Terms::of(rail, options, account.clone()).ok()?,
            ))
        },
    );
    Ok(terms.collect())
}

/// The reason why a rail cannot send a payout. The message follows the rail's id.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RailRejection {
    #[error("is disabled")]
    Disabled,
    #[error("supports only {0}")]
    Currency(Currency),
    #[error("allows at most {}", currency.show(*limit))]
    Limit { limit: i64, currency: Currency },
    /// The payee or the paying account lacks details that the scheme requires.
    #[error("needs {0}")]
    Needs(&'static str),
    #[error("supports only domestic payouts")]
    DomesticOnly,
    #[error("limits the reference to {0} characters")]
    ReferenceLength(usize),
    #[error("was just added: try again")]
    NotScheduled,
    #[error("would arrive on {0}")]
    TooLate(Date),
}

impl Terms {
    /// Combines a rail and its account, or returns the reason why they are incompatible.
    pub fn of(
        rail: Rail,
        options: RailOptions,
        account: Account,
    ) -> Result<Terms, ValidationError> {
        let scheme = rail
            .scheme
            .ok_or(ValidationError::Inconsistent("a rail needs a `scheme`"))?;
        let currency = account
            .currency
            .ok_or(ValidationError::Inconsistent("the account has no currency"))?;
        let format = rail
            .format
            .ok_or(ValidationError::Inconsistent("a rail needs a `format`"))?;
        let amount = |name: &'static str, amount: &Option<Amount>, usual: i64| {
            amount.as_ref().map_or(Ok(usual), |amount| {
                amount
                    .minor(currency)
                    .map_err(|cause| ValidationError::field(name, cause))
            })
        };
        let lack = if scheme.is_ach()
            && (currency.code() != "USD"
                || account.routing.is_none()
                || account.company_id.is_none())
        {
            Some("ACH needs an account in USD with a `routing` and a `company_id`")
        } else if scheme.is_sepa() && (currency != Currency::EUR || account.iban.is_none()) {
            Some("SEPA needs an account in EUR with an `iban`")
        } else if scheme.is_ach() != (format == Format::Nacha) || format == Format::Camt056 {
            Some("`format` must be nacha for ACH, and pain.001 or pacs.008 otherwise")
        } else if options.balanced == Some(true) && !scheme.is_ach() {
            Some("`balanced` applies only to ACH")
        } else if options.pain_version.is_some_and(|version| version != 9)
            && (format != Format::Pain001 || options.pain_version != Some(3))
        {
            Some("`pain_version` must be 9, or 3 for the `format` pain.001")
        } else if format == Format::Pacs008 && account.bic.is_none() && account.routing.is_none() {
            Some("pacs.008 needs an account with a `bic` or a `routing`")
        } else if !rail
            .file_size
            .is_some_and(|size| (1..=MAX_FILE_SIZE).contains(&size))
        {
            Some("`file_size` must be between 1 and 10,000")
        } else {
            None
        };
        if let Some(lack) = lack {
            return Err(ValidationError::Inconsistent(lack));
        }
        // An amount in an ACH file has ten digits.
        let limit = if scheme.is_ach() {
            9_999_999_999
        } else {
            MAX_AMOUNT / i64::from(MAX_FILE_SIZE)
        };
        Ok(Terms {
            options,
            cost: amount("cost", &rail.cost, 0)?,
            fee: amount("fee", &rail.fee, 0)?,
            max_amount: amount("max_amount", &rail.max_amount, limit)?.min(limit),
            daily_limit: amount("daily_limit", &rail.daily_limit, i64::MAX)?,
            rail,
            account,
            scheme,
            currency,
            format,
        })
    }

    /// Returns whether the rail takes new attempts.
    pub fn is_enabled(&self) -> bool {
        self.rail.enabled != Some(false)
    }

    /// Returns the maximum number of payouts in one file.
    pub fn file_size(&self) -> usize {
        self.rail.file_size.map_or(1, usize::from)
    }

    /// Returns the reason why the rail cannot send a payout, if any.
    pub(crate) fn rejection_of(
        &self,
        payee: &Payee,
        amount: i64,
        currency: Currency,
    ) -> Option<RailRejection> {
        let scheme = self.scheme;
        let limit = self.max_amount.min(self.daily_limit);
        let iban = payee.iban.as_deref();
        let is_at_home = || match (iban, &self.account.iban) {
            (Some(theirs), Some(ours)) => theirs[..2] == ours[..2],
            _ => payee.routing.is_some() == self.account.routing.is_some(),
        };
        let rejection = if !self.is_enabled() {
            RailRejection::Disabled
        } else if currency != self.currency {
            RailRejection::Currency(self.currency)
        } else if amount > limit {
            RailRejection::Limit { limit, currency }
        } else if scheme.is_ach() && payee.routing.is_none() {
            RailRejection::Needs("a `routing` and an `account_number`")
        } else if scheme.is_sepa() && !iban.is_some_and(banking::is_in_sepa) {
            RailRejection::Needs("an IBAN from a SEPA country")
        } else if scheme.is_sepa()
            && iban.is_some_and(banking::needs_address)
            && !(payee.has_address() && self.account.payee().has_address())
        {
            RailRejection::Needs(
                "the `town` and `country` of both the recipient and the paying account for payouts outside the EEA",
            )
        } else if matches!(scheme, Scheme::Wire | Scheme::Instant)
            && payee.bic.is_none()
            && payee.routing.is_none()
        {
            RailRejection::Needs("a `bic` or a `routing`")
        } else if scheme == Scheme::Wire && !payee.has_address() {
            RailRejection::Needs("the recipient's `town` and `country`")
        } else if scheme == Scheme::Instant && !is_at_home() {
            RailRejection::DomesticOnly
        } else {
            return None;
        };
        Some(rejection)
    }

    /// Returns the schedule of a file created now.
    pub fn leaving(&self, now: i64) -> Leaving {
        let mut hours = self.rail.hours();
        if planted!("holidays-ignored") {
            hours.calendar = Calendar::Weekdays;
            hours.holidays = Vec::new();
        }
        let departure = hours.leaving(now.cast_unsigned());
        let end_of = |day: Date| hours.start_of(day.plus(1)).cast_signed();
        let timeout = match self.scheme {
            scheme if scheme.is_ach() => end_of(departure.arrives) - now,
            scheme if scheme.is_instant() => INSTANT_RESPONSE_TIMEOUT,
            _ => end_of(hours.plus_days(departure.arrives, RESPONSE_TIMEOUT_DAYS)) - now,
        };
        let next = hours.next(end_of(departure.day).cast_unsigned());
        Leaving {
            day: departure.day,
            arrives: departure.arrives,
            local: hours.local(now.cast_unsigned()),
            timeout,
            next_day: (next.at.cast_signed(), next.arrives),
        }
    }
}

/// The schedule of a file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Leaving {
    /// The banking day whose cut-off the file meets.
    pub day: Date,
    /// The expected day of arrival.
    pub arrives: Date,
    /// The bank's local date and time.
    pub local: (Date, TimeOfDay),
    /// The bank response timeout, in seconds after handover. ACH counts as settled when it expires.
    #[serde(rename = "patience")]
    pub timeout: i64,
    /// The departure time and arrival date of payouts deferred by the daily limit.
    pub next_day: (i64, Date),
}

/// The next departure of a rail.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Slot {
    /// The time, in seconds since the Unix epoch.
    pub departs: i64,
    /// The expected day of arrival.
    pub arrives: Date,
}

/// The next departures of all rails, keyed by requested execution day. Day 0 means from now.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Timetable(BTreeMap<String, BTreeMap<i64, Slot>>);

impl Timetable {
    /// Computes the next departures of rails, from now and from each of `days`.
    pub fn of<'r>(
        rails: impl Iterator<Item = &'r Rail>,
        now: i64,
        days: &BTreeSet<Date>,
    ) -> Timetable {
        let slots = |rail: &Rail| {
            let hours = rail.hours();
            let slot = |from: u64| {
                let next = hours.next(from.max(now.cast_unsigned()));
                Slot {
                    departs: next.at.cast_signed(),
                    arrives: next.arrives,
                }
            };
            let later = days
                .iter()
                .map(|day| (day.number(), slot(hours.start_of(*day))));
            (rail.id.clone(), later.chain([(0, slot(0))]).collect())
        };
        Timetable(rails.map(slots).collect())
    }

    /// Returns the first departure on or after `day`, or the next departure if the timetable lacks that day.
    pub fn slot(&self, rail: &str, day: i64) -> Option<Slot> {
        let slots = self.0.get(rail)?;
        slots.get(&day).or(slots.get(&0)).copied()
    }
}
