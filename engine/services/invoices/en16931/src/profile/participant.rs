//! The schemes of Peppol participant ids, and the formats and check digits that Peppol verifies.

use crate::{Syntax, codes::ADDRESS_SCHEMES, data::RuleId};

/// The address schemes of EN 16931 that Peppol does not accept.
const EXCLUDED_SCHEMES: [&str; 12] = [
    "0219", "0220", "0242", "0244", "0245", "0246", "0248", "AN", "AQ", "AS", "AU", "EM",
];

/// Checks a Peppol participant id, such as `9930:DE123456789`.
///
/// # Errors
/// A message that names the violated rule.
pub fn check_participant_id(id: &str) -> Result<(), String> {
    let parts = id.split_once(':');
    let parts = parts.filter(|(scheme, value)| is_scheme(scheme) && !value.trim().is_empty());
    let (scheme, value) = parts.ok_or_else(|| {
        format!("PEPPOL-EN16931-CL008: `{id}` must be a scheme and an id, such as 9930:DE123456789")
    })?;
    match violated_rule(scheme, value) {
        Some(rule) => Err(format!(
            "{rule}: `{value}` is not a valid id in the scheme {scheme}"
        )),
        None => Ok(()),
    }
}

pub(super) fn is_scheme(scheme: &str) -> bool {
    ADDRESS_SCHEMES.contains(Syntax::Ubl, scheme) && !EXCLUDED_SCHEMES.contains(&scheme)
}

/// Returns the rule that an identifier violates in its scheme, if any.
pub(super) fn violated_rule(scheme: &str, written: &str) -> Option<RuleId> {
    let id = written.trim_ascii();
    let (rule, holds) = match scheme {
        "0088" => ("PEPPOL-COMMON-R040", is_gln(id)),
        "0192" => ("PEPPOL-COMMON-R041", is_norwegian(id)),
        "0184" => (
            "PEPPOL-COMMON-R042",
            digits(written.strip_prefix("DK").unwrap_or(written), 8).is_some(),
        ),
        "0208" => ("PEPPOL-COMMON-R043", is_belgian(id)),
        "0201" => (
            "PEPPOL-COMMON-R044",
            id.len() == 6 && id.bytes().all(|byte| byte.is_ascii_alphanumeric()),
        ),
        "0210" => ("PEPPOL-COMMON-R045", is_italian_tax_code(id)),
        "9907" => ("PEPPOL-COMMON-R046", is_italian_tax_code(id)),
        "0211" => ("PEPPOL-COMMON-R047", is_italian_vat_id(id)),
        "0007" => ("PEPPOL-COMMON-R049", passes_luhn(id, 10)),
        "0151" => ("PEPPOL-COMMON-R050", is_australian(id)),
        _ => return None,
    };
    (!holds).then_some(rule)
}

/// Returns the digits of a text that consists of `count` digits.
fn digits(text: &str, count: usize) -> Option<Vec<u64>> {
    let digits = text.chars().map(|digit| digit.to_digit(10).map(u64::from));
    digits
        .collect::<Option<_>>()
        .filter(|_| text.len() == count && count > 0)
}

/// Returns the weighted sum of digits. The weights repeat, and start at the last digit.
fn weighted(digits: &[u64], weights: &[u64]) -> u64 {
    let pairs = digits.iter().rev().zip(weights.iter().cycle());
    pairs.map(|(digit, weight)| digit * weight).sum()
}

fn is_gln(id: &str) -> bool {
    digits(id, id.len()).is_some_and(|digits| weighted(&digits, &[1, 3]).is_multiple_of(10))
}

fn is_norwegian(id: &str) -> bool {
    let sum = digits(id, 9).map(|digits| weighted(&digits, &[1, 2, 3, 4, 5, 6, 7, 2, 3]));
    sum.is_some_and(|sum| sum > 0 && sum.is_multiple_of(11))
}

fn is_belgian(id: &str) -> bool {
    let number = digits(id, 10).map(|digits| digits.iter().fold(0, |sum, digit| sum * 10 + digit));
    number.is_some_and(|number| 97 - number / 100 % 97 == number % 100)
}

fn is_australian(id: &str) -> bool {
    let sum =
        digits(id, 11).map(|digits| weighted(&digits, &[19, 17, 15, 13, 11, 9, 7, 5, 3, 1, 10]));
    // The first digit, whose weight is 10, counts one less.
    sum.is_some_and(|sum| sum % 89 == 10)
}

fn passes_luhn(id: &str, count: usize) -> bool {
    digits(id, count).is_some_and(|digits| {
        let pairs = digits.iter().rev().zip([1, 2].into_iter().cycle());
        let products = pairs.map(|(digit, weight)| digit * weight);
        products
            .map(|product| product / 10 + product % 10)
            .sum::<u64>()
            .is_multiple_of(10)
    })
}

fn is_italian_vat_id(id: &str) -> bool {
    let number = id.strip_prefix("IT").or_else(|| id.strip_prefix("it"));
    number.is_none_or(|number| passes_luhn(number, 11))
}

fn is_italian_tax_code(id: &str) -> bool {
    const PERSONAL: &[u8] = b"AAAAAA00A00???0A";
    let fits = |(byte, class): (u8, &u8)| match class {
        b'A' => byte.is_ascii_alphabetic(),
        b'0' => byte.is_ascii_digit(),
        _ => true,
    };
    digits(id, 11).is_some() || (id.len() == PERSONAL.len() && id.bytes().zip(PERSONAL).all(fits))
}
