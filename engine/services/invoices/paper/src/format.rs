//! Localised formatting of numbers, amounts and dates, using no-break spaces.

use crate::words;
use holdfast_invoice::Language;
use holdfast_money::{Currency, Date, Number, Period};

const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// The formats of one language and currency.
#[derive(Clone, Copy)]
pub(crate) struct Format {
    pub language: Language,
    pub currency: Currency,
}

impl Format {
    /// Formats an amount given in minor units.
    pub fn amount(self, amount: i64) -> String {
        self.price(self.currency.major(amount))
    }

    /// Formats a price with at least the currency's number of decimals.
    pub fn price(self, price: Number) -> String {
        let (sign, digits) = self.digits(price, self.currency.exponent() as usize);
        // Other symbols, such as $ and ¥, belong to several currencies.
        let symbol = match self.currency.code() {
            "EUR" => Some("€"),
            "GBP" => Some("£"),
            _ => None,
        };
        match (self.language, symbol) {
            (Language::En, Some(symbol)) => format!("{sign}{symbol}{digits}"),
            _ => format!(
                "{sign}{digits}\u{a0}{}",
                symbol.unwrap_or(self.currency.code())
            ),
        }
    }

    /// Formats a number with the decimals that it needs.
    pub fn number(self, number: Number) -> String {
        let (sign, digits) = self.digits(number, 0);
        format!("{sign}{digits}")
    }

    pub fn percent(self, percent: Number) -> String {
        let (sign, digits) = self.digits(percent, 0);
        match self.language {
            Language::En => format!("{sign}{digits}%"),
            Language::De | Language::Fr => format!("{sign}{digits}\u{a0}%"),
        }
    }

    /// Formats a quantity with the name of its unit.
    pub fn quantity(self, quantity: Number, unit: &str) -> String {
        let (sign, digits) = self.digits(quantity, 0);
        match words::unit(unit, quantity, self.language) {
            "" => format!("{sign}{digits}"),
            unit => format!("{sign}{digits}\u{a0}{unit}"),
        }
    }

    /// Formats a date. English uses the month name, because the numeric order varies by region.
    pub fn date(self, date: Date) -> String {
        let (year, month, day) = date.parts();
        match self.language {
            Language::En => format!("{day}\u{a0}{}\u{a0}{year}", MONTHS[month as usize - 1]),
            Language::De => format!("{day:02}.{month:02}.{year}"),
            Language::Fr => format!("{day:02}/{month:02}/{year}"),
        }
    }

    pub fn period(self, period: Period) -> String {
        if period.start == period.end {
            return self.date(period.start);
        }
        format!("{} – {}", self.date(period.start), self.date(period.end))
    }

    /// Returns the sign of a number, and its grouped digits with at least `decimals` decimal places.
    fn digits(self, number: Number, decimals: usize) -> (&'static str, String) {
        let (separator, point) = match self.language {
            Language::En => (',', '.'),
            Language::De => ('.', ','),
            Language::Fr => ('\u{202f}', ','),
        };
        let plain = number.trimmed().to_string();
        let plain = plain.trim_start_matches('-');
        let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
        let mut digits = grouped(whole, 3 - whole.len() % 3, 3, separator);
        if decimals > 0 || !fraction.is_empty() {
            digits += &format!("{point}{fraction:0<decimals$}");
        }
        (if number < Number::ZERO { "−" } else { "" }, digits)
    }
}

/// Formats an IBAN in groups of four.
pub(crate) fn iban(iban: &str) -> String {
    grouped(iban, 0, 4, ' ')
}

/// Separates groups of `size` characters. The first group is `missing` characters shorter.
fn grouped(text: &str, missing: usize, size: usize, separator: char) -> String {
    let mut groups = String::new();
    for (at, c) in text.chars().enumerate() {
        if at > 0 && (at + missing).is_multiple_of(size) {
            groups.push(separator);
        }
        groups.push(c);
    }
    groups
}
