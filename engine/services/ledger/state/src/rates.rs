//! The home currency, and the dated exchange rates that the user supplies.

use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{
    Change, Migration, Reader, Row, Schema, SqlError, TableService, params,
    rejection::{Applied, CommandError, conflict, invalid, not_found},
};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The number of days after its date for which a rate applies, unless there is a newer one. Many are set monthly.
pub const MAX_RATE_AGE: i64 = 31;
const MAX_DECIMALS: u32 = 12;
const MAX_RATE: i64 = 1_000_000_000;

/// The table service of the home currency and its rates.
///
/// Commands of invoices read these tables, so the two services must be coupled.
pub struct Rates;

/// A change to the home currency or its rates.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RateCommand {
    /// Sets the home currency.
    SetHome(Currency),
    /// Sets a rate, or deletes it if `rate` is `None`.
    SetRate {
        /// The foreign currency.
        currency: Currency,
        /// The first day on which the rate applies.
        date: Date,
        /// A decimal. Postcard cannot decode a [`Number`].
        rate: Option<String>,
        /// The last day whose rate must not change. The proposer reads it, because `apply` may read only the tables of
        /// coupled services, and the journal is not one.
        frozen_until: Option<Date>,
    },
}

impl TableService for Rates {
    type Command = RateCommand;
    type Outcome = ();
    type Rejection = CommandError;

    const SINCE: u32 = 30;
    const SCHEMA: Schema = Schema {
        name: "ledger-rates",
        migrations: &[Migration {
            number: 1,
            name: "rates",
            sql: include_str!("schema/001-rates.sql"),
        }],
    };

    fn apply(&self, change: &mut Change<'_>, command: RateCommand) -> Applied {
        match command {
            RateCommand::SetHome(currency) => set_home(change, currency),
            RateCommand::SetRate {
                currency,
                date,
                rate,
                frozen_until,
            } => {
                change.concerns(format!("rate {currency} {date}"));
                let rate = rate.as_deref().map(parse_rate).transpose()?;
                set_rate(change, (currency, date), rate, frozen_until)
            }
        }
    }
}

fn set_home(change: &mut Change<'_>, currency: Currency) -> Applied {
    change.concerns("home currency");
    if let Some(old) = home_currency(**change)?.filter(|old| *old != currency)
        && !list(**change, None, None, 1)?.is_empty()
    {
        return Err(conflict(format!(
            "the home currency is {old}, and there are rates to it: delete them first"
        )));
    }
    let sql = "INSERT OR REPLACE INTO ledger_home_currency (id, currency) VALUES (1, ?1)";
    change.execute(sql, [currency.code()])?;
    Ok(())
}

fn parse_rate(text: &str) -> Applied<Number> {
    let rate = text.parse::<Number>().map_err(invalid)?.trimmed();
    if rate <= Number::ZERO || rate > MAX_RATE.into() || rate.0.scale() > MAX_DECIMALS {
        return Err(invalid(format!(
            "`rate` must be above 0 and at most {MAX_RATE}, with at most {MAX_DECIMALS} decimals"
        )));
    }
    Ok(rate)
}

fn set_rate(
    change: &Change<'_>,
    (currency, date): (Currency, Date),
    rate: Option<Number>,
    frozen_until: Option<Date>,
) -> Applied {
    if require_home(**change)? == currency {
        return Err(invalid(format!(
            "`currency`: {currency} is the home currency"
        )));
    }
    let current = rate_on(**change, currency, date)?;
    let stored = current.filter(|current| current.date == date);
    if rate.is_none() && stored.is_none() {
        return Err(not_found(format!(
            "there is no rate of {currency} dated {date}"
        )));
    }

    // A rate for a day that has none changes no report: those that need it have failed so far.
    if let Some(closed) = frozen_until.filter(|closed| date <= *closed)
        && current.is_some_and(|current| Some(current.rate) != rate)
    {
        return Err(conflict(format!(
            "the books are closed until {closed}, and a rate of {currency} already applies on {date}. Use `restate` to \
             change the reports of the closed period"
        )));
    }

    let date = date.to_string();
    if let Some(rate) = rate {
        let sql = "INSERT OR REPLACE INTO ledger_rates (currency, date, rate) VALUES (?1, ?2, ?3)";
        change.execute(sql, params![currency.code(), date, rate.to_string()])?;
    } else {
        let sql = "DELETE FROM ledger_rates WHERE currency = ?1 AND date = ?2";
        change.execute(sql, params![currency.code(), date])?;
    }
    Ok(())
}

/// An exchange rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// The foreign currency.
    pub currency: Currency,
    /// The first day on which it applies.
    pub date: Date,
    /// The units of the home currency for one unit of `currency`.
    pub rate: Number,
}

impl Rate {
    fn from_row(row: &Row<'_>) -> Result<Rate, SqlError> {
        Ok(Rate {
            currency: parsed(row, 0)?,
            date: parsed(row, 1)?,
            rate: parsed(row, 2)?,
        })
    }

    /// Returns the last day on which it applies if there is no newer one.
    pub fn expires(&self) -> Date {
        self.date.plus(MAX_RATE_AGE)
    }
}

fn parsed<T: FromStr<Err = String>>(row: &Row<'_>, index: usize) -> Result<T, SqlError> {
    let value = row.get_ref(index)?;
    value.as_str()?.parse().map_err(|error: String| {
        SqlError::FromSqlConversionFailure(index, value.data_type(), error.into())
    })
}

/// Returns the home currency, if it is set.
pub fn home_currency(reader: Reader<'_>) -> Result<Option<Currency>, SqlError> {
    let sql = "SELECT currency FROM ledger_home_currency";
    reader.first(sql, [], |row| parsed(row, 0))
}

/// Returns the home currency, or a rejection that says how to set it.
pub fn require_home(reader: Reader<'_>) -> Applied<Currency> {
    home_currency(reader)?.ok_or_else(|| {
        conflict("there is no home currency. Run `engine ledger set-home-currency CURRENCY`")
    })
}

/// Lists the rates of one currency or of all, ordered by currency and date.
pub fn list(
    reader: Reader<'_>,
    currency: Option<Currency>,
    after: Option<(Currency, Date)>,
    limit: usize,
) -> Result<Vec<Rate>, SqlError> {
    let sql = "SELECT currency, date, rate FROM ledger_rates
               WHERE (currency, date) > (?1, ?2) AND (?3 IS NULL OR currency = ?3) ORDER BY currency, date LIMIT ?4";
    let (code, date) = after.map_or(("", String::new()), |(currency, date)| {
        (currency.code(), date.to_string())
    });
    let values = params![code, date, currency.map(Currency::code), limit as i64];
    reader.all(sql, values, Rate::from_row)
}

/// Returns the rate that applies on a day, if there is one.
pub fn rate_on(
    reader: Reader<'_>,
    currency: Currency,
    date: Date,
) -> Result<Option<Rate>, SqlError> {
    let sql = "SELECT currency, date, rate FROM ledger_rates WHERE currency = ?1 AND date <= ?2 ORDER BY date DESC LIMIT 1";
    let values = params![currency.code(), date.to_string()];
    let latest = reader.first(sql, values, Rate::from_row)?;
    Ok(latest.filter(|rate| date <= rate.expires()))
}

/// Returns the rejection for a day on which no rate applies.
pub fn missing_rate(currency: Currency, home: Currency, date: Date) -> CommandError {
    CommandError::Conflict(format!(
        "there is no rate from {currency} to {home} on {date} or in the {MAX_RATE_AGE} days before. Run \
         `engine ledger set-rate {currency} {date} --rate RATE`"
    ))
}

/// Converts amounts of one currency to the home currency.
#[derive(Clone, Copy, Debug)]
pub struct Converter {
    /// The foreign currency.
    pub from: Currency,
    /// The home currency.
    pub home: Currency,
    /// The exchange rate.
    pub rate: Number,
}

impl Converter {
    /// Returns the converter for a day, or a rejection that names the missing rate.
    pub fn on(reader: Reader<'_>, from: Currency, home: Currency, date: Date) -> Applied<Self> {
        let rate = if from == home {
            Number::ONE
        } else {
            let missing = || holdfast_tables::ApplyError::Rejected(missing_rate(from, home, date));
            rate_on(reader, from, date)?.ok_or_else(missing)?.rate
        };
        Ok(Converter { from, home, rate })
    }

    /// Converts minor units to minor units, rounding half away from zero.
    pub fn convert(&self, amount: i64) -> Applied<i64> {
        let product = self.from.major(amount).0.checked_mul(self.rate.0);
        let converted = product.and_then(|product| self.home.round(Number(product)));
        converted.ok_or_else(|| {
            let amount = self.from.show(amount);
            invalid(format!("{amount} has more than 15 digits in {}", self.home))
        })
    }
}
