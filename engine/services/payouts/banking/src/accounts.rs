//! Validation of account numbers and bank identifiers.

use crate::countries::is_country;
use holdfast_money::{InvalidValue, mod_97};
use holdfast_text::is_invisible;

/// Per-country patterns for the characters after an IBAN's check digits: digit (`n`), letter (`a`) or either (`c`). The
/// last symbol repeats.
const PATTERNS: [(&str, &str); 12] = [
    (
        "n",
        "AE AT BA BE CR CZ DE DK EE EG ES FI FO GL HR HU IL IS LT ME NO PL PT RS SE SI SK TN VA XK",
    ),
    ("aaaan", "GB IE NL VG"),
    ("aaaac", "AZ BH GI KW LC LV PK PS QA RO"),
    ("aaaannnnnnc", "BG"),
    ("aaaannnnnc", "MT"),
    ("annnnnnnnnnc", "IT SM"),
    ("nnnc", "KZ LU MK"),
    ("nnnnnc", "CH LI TR"),
    ("nnnnnnnc", "GR"),
    ("nnnnnnnnc", "AD AL CY"),
    ("nnnnnnnnnncccccccccccn", "FR MC"),
    ("nnnnnnc", "UA"),
];

/// Validates an IBAN, including country-specific rules, and returns it in upper case without spaces.
///
/// # Errors
/// Returns a message describing the cause.
pub fn iban(text: &str) -> Result<String, String> {
    parse_iban(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_iban(text: &str) -> Result<String, InvalidValue> {
    let iban = holdfast_money::parse_iban(text)?;
    let country = &iban[..2];
    let account = &iban.as_bytes()[4..];
    let invalid = |cause: String| {
        Err(InvalidValue::new(
            text,
            format!("is not a valid IBAN: {cause}"),
        ))
    };
    let pattern = PATTERNS.iter().find(|(_, all)| all.contains(country));
    let pattern = pattern.map_or("c", |(pattern, _)| pattern).as_bytes();
    for (at, c) in account.iter().enumerate() {
        let needed = match pattern[at.min(pattern.len() - 1)] {
            b'n' if !c.is_ascii_digit() => "a digit",
            b'a' if c.is_ascii_digit() => "a letter",
            _ => continue,
        };
        return invalid(format!(
            "character {} of an IBAN from {country} must be {needed}",
            at + 5
        ));
    }
    if !fits_national_check(country, account) {
        return invalid(format!(
            "the national check digits for {country} do not match the account number"
        ));
    }
    Ok(iban)
}

/// Verifies the national check digits. `account` must already match the country's length and pattern.
fn fits_national_check(country: &str, account: &[u8]) -> bool {
    match country {
        "BE" => mod_97(account[..10].iter().copied())
            .is_some_and(|rest| (rest + 96) % 97 + 1 == weighted(&account[10..], &[10, 1])),
        "FR" | "MC" => {
            let digit = |c: &u8| match c {
                b'A'..=b'Z' => b"12345678912345678923456789"[usize::from(c - b'A')],
                _ => *c,
            };
            mod_97(account.iter().map(digit)) == Some(0)
        }
        "PT" | "SI" | "ME" | "RS" => mod_97(account.iter().copied()) == Some(1),
        "ES" => {
            const WEIGHTS: [u32; 10] = [1, 2, 4, 8, 5, 10, 9, 7, 3, 6];
            let digit = |digits: &[u8]| match weighted(digits, &WEIGHTS[10 - digits.len()..]) % 11 {
                rest @ (0 | 1) => b'0' + rest as u8,
                rest => b'0' + 11 - rest as u8,
            };
            account[8..10] == [digit(&account[..8]), digit(&account[10..])]
        }
        "IT" | "SM" => {
            // Values of A to Z, and of 0 to 9, at odd positions.
            const ODD: &[u8] = b"BAFHJNPRTVCESULDGIMOQKWZYX";
            let value = |(at, c): (usize, &u8)| {
                let plain = c - if c.is_ascii_digit() { b'0' } else { b'A' };
                u32::from([ODD[usize::from(plain)] - b'A', plain][at % 2])
            };
            account[1..].iter().enumerate().map(value).sum::<u32>() % 26
                == u32::from(account[0] - b'A')
        }
        "FI" => {
            let products = account
                .iter()
                .zip([2, 1].iter().cycle())
                .map(|(c, weight)| u32::from(c - b'0') * weight);
            products
                .map(|product| product / 10 + product % 10)
                .sum::<u32>()
                .is_multiple_of(10)
        }
        // Old postal accounts and those of group 00 follow other rules.
        "NO" if account.starts_with(b"0000") || account[4..6] == *b"00" => true,
        "NO" => weighted(account, &[5, 4, 3, 2, 7, 6, 5, 4, 3, 2, 1]).is_multiple_of(11),
        _ => true,
    }
}

fn weighted(digits: &[u8], weights: &[u32]) -> u32 {
    digits
        .iter()
        .zip(weights.iter().cycle())
        .map(|(c, weight)| u32::from(c - b'0') * weight)
        .sum()
}

/// Validates a BIC (ISO 9362) and returns it in upper case without spaces.
///
/// # Errors
/// Returns a message describing the cause.
pub fn bic(text: &str) -> Result<String, String> {
    parse_bic(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_bic(text: &str) -> Result<String, InvalidValue> {
    let bic = compact(text);
    let cause = if !bic.bytes().all(|c| c.is_ascii_alphanumeric()) {
        "it may contain only letters and digits".to_owned()
    } else if !matches!(bic.len(), 8 | 11) {
        format!("it must have 8 or 11 characters, not {}", bic.len())
    } else if !is_country(&bic[4..6]) {
        format!(
            "characters 5 and 6 must be a country code, not {}",
            &bic[4..6]
        )
    } else {
        return Ok(bic);
    };
    Err(InvalidValue::new(
        text,
        format!("is not a valid BIC: {cause}"),
    ))
}

/// Validates a US routing number and returns its nine digits.
///
/// # Errors
/// Returns a message describing the cause.
pub fn routing(text: &str) -> Result<String, String> {
    parse_routing(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_routing(text: &str) -> Result<String, InvalidValue> {
    let number = compact(text);
    let digits = number.as_bytes();
    let cause = if !digits.iter().all(u8::is_ascii_digit) {
        "it may contain only digits".to_owned()
    } else if digits.len() != 9 {
        format!("it must have 9 digits, not {}", digits.len())
    } else if number == "000000000" {
        "it is all zeros".to_owned()
    } else if !matches!(weighted(&digits[..2], &[10, 1]), 0..=12 | 21..=32 | 61..=72 | 80) {
        format!("no routing number begins with {}", &number[..2])
    } else if !weighted(digits, &[3, 7, 1]).is_multiple_of(10) {
        "the check digit does not match, so a digit is mistyped".to_owned()
    } else {
        return Ok(number);
    };
    Err(InvalidValue::new(
        text,
        format!("is not a valid routing number: {cause}"),
    ))
}

/// Validates a US account number and returns it in upper case without spaces or hyphens.
///
/// # Errors
/// Returns a message describing the cause.
pub fn account_number(text: &str) -> Result<String, String> {
    parse_account_number(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_account_number(text: &str) -> Result<String, InvalidValue> {
    let number = compact(text);
    let cause = if is_scientific(text) {
        LOST_DIGITS
    } else if number.contains(['*', '•', '●', '…'])
        || number.contains("XX")
        || number.contains("..")
        || number.starts_with('X')
    {
        "it is masked, and a payment needs all its digits"
    } else if !number.bytes().all(|c| c.is_ascii_alphanumeric()) {
        "it may contain only letters, digits, spaces and hyphens"
    } else if number.len() > 17 {
        "it may have at most 17 characters"
    } else if !number.contains(|c| matches!(c, '1'..='9')) {
        "it must have a digit other than 0"
    } else {
        return Ok(number);
    };
    Err(InvalidValue::new(
        text,
        format!("is not a valid account number: {cause}"),
    ))
}

/// The error text for a number such as `1.23457E+11`.
pub(crate) const LOST_DIGITS: &str = "a spreadsheet converted it to scientific notation, which loses digits: format the column as text, and enter it again";

/// Returns true for scientific notation such as `1.23457E+11`, but not for `12E45`, which may be an account or invoice
/// number.
pub(crate) fn is_scientific(text: &str) -> bool {
    let only = |part: &str, signs: &str| {
        part.ends_with(|c: char| c.is_ascii_digit())
            && part
                .chars()
                .all(|c| c.is_ascii_digit() || signs.contains(c))
    };
    text.contains(['+', '.', ','])
        && text
            .trim()
            .split_once(['E', 'e'])
            .is_some_and(|(digits, power)| only(digits, ".,") && only(power, "+"))
}

fn compact(text: &str) -> String {
    let mut compact = text.to_ascii_uppercase();
    compact.retain(|c| !(c.is_whitespace() || is_invisible(c) || matches!(c, '-' | '‐'..='—')));
    compact
}
