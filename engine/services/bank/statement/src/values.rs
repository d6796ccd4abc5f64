//! Parsers and checks that all formats share.

use crate::Statement;
use holdfast_money::{Currency, Date, Number};

const PLACEHOLDERS: [&str; 4] = ["NONREF", "NOTPROVIDED", "NOT PROVIDED", "N/A"];

/// Returns false for the placeholders that banks write instead of a reference. Stored ids depend on this list.
pub(crate) fn is_reference(text: &str) -> bool {
    !text.trim_matches(['0', ' ']).is_empty()
        && !PLACEHOLDERS
            .iter()
            .any(|word| text.eq_ignore_ascii_case(word))
}

/// Returns a reference, unless it is a placeholder.
pub(crate) fn reference(text: &str) -> Option<String> {
    let others = ["NOTAVAILABLE", "UNKNOWN", "NOREF", "NONE", "NULL"];
    non_empty(text).filter(|text| {
        is_reference(text) && !others.iter().any(|word| text.eq_ignore_ascii_case(word))
    })
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    Some(text.trim())
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

pub(crate) fn without_spaces(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Joins texts into one line with single spaces.
pub(crate) fn one_line(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut line = String::new();
    for text in texts {
        for word in text.as_ref().split_whitespace() {
            line.extend([if line.is_empty() { "" } else { " " }, word]);
        }
    }
    line
}

/// Shortens a text to at most `length` characters.
pub(crate) fn truncate(text: &mut String, length: usize) {
    if text.len() > length
        && let Some((end, _)) = text.char_indices().nth(length)
    {
        text.truncate(end);
    }
}

/// Parses a number with a decimal point or comma, and without thousands separators.
pub(crate) fn decimal(text: &str) -> Option<Number> {
    text.trim()
        .trim_start_matches('+')
        .replace(',', ".")
        .trim_end_matches('.')
        .parse()
        .ok()
}

/// Parses `YYYYMMDD` at the start of a text.
pub(crate) fn compact_date(text: &str) -> Option<Date> {
    Date::new(
        text.get(..4)?.parse().ok()?,
        text.get(4..6)?.parse().ok()?,
        text.get(6..8)?.parse().ok()?,
    )
}

/// A number that is not a valid amount in a currency.
#[derive(Debug, thiserror::Error)]
#[error("{number} is too large or has more decimals than {currency}")]
pub(crate) struct AmountError {
    number: Number,
    currency: Currency,
}

pub(crate) fn minor_units(number: Number, currency: Currency) -> Result<i64, AmountError> {
    currency
        .exact(number)
        .ok_or(AmountError { number, currency })
}

/// The lines of a statement do not lead from its opening balance to its closing balance.
#[derive(Debug, thiserror::Error)]
#[error(
    "the opening balance of {} and entries of {} do not give the closing balance of {}",
    currency.show(*opening),
    total.map_or("too much".into(), |total| currency.show(total)),
    currency.show(*closing)
)]
pub(crate) struct BalanceMismatch {
    currency: Currency,
    opening: i64,
    /// The sum of the lines, or `None` if it overflows.
    total: Option<i64>,
    closing: i64,
}

/// Checks that the opening balance plus the lines equals the closing balance, if both are known.
pub(crate) fn check_balances(statement: &Statement) -> Result<(), BalanceMismatch> {
    let (Some(opening), Some(closing)) = (statement.opening, statement.closing) else {
        return Ok(());
    };
    let total: i128 = statement
        .lines
        .iter()
        .map(|line| i128::from(line.amount))
        .sum();
    if total == i128::from(closing.amount) - i128::from(opening.amount) {
        return Ok(());
    }

    Err(BalanceMismatch {
        currency: statement.currency,
        opening: opening.amount,
        total: i64::try_from(total).ok(),
        closing: closing.amount,
    })
}
