//! International bank account numbers (ISO 13616).

use holdfast_text::is_invisible;

/// The countries of the IBAN registry, grouped by IBAN length.
const LENGTHS: [(usize, &str); 18] = [
    (15, "NO"),
    (16, "BE"),
    (18, "DK FI FK FO GL NL SD"),
    (19, "MK SI"),
    (20, "AT BA EE KZ LT LU MN XK"),
    (21, "CH HR LI LV"),
    (22, "BG BH CR DE GB GE IE ME RS VA"),
    (23, "AE GI IL IQ OM SO TL"),
    (24, "AD CZ ES MD PK RO SA SE SK TN VG"),
    (25, "LY PT ST"),
    (26, "IS TR"),
    (27, "BI DJ FR GR IT MC MR SM"),
    (28, "AL AZ BY CY DO GT HN HU LB NI PL SV"),
    (29, "BR EG PS QA UA"),
    (30, "JO KW MU YE"),
    (31, "MT SC"),
    (32, "LC"),
    (33, "RU"),
];

/// Validates an IBAN, and returns it in upper case without spaces, hyphens, dots or invisible characters.
///
/// # Errors
/// Returns a message that states whether the characters, the country, the length or the check digits are invalid.
pub fn iban(text: &str) -> Result<String, String> {
    parse_iban(text).map_err(|error| error.to_string())
}

/// An input that failed validation.
#[derive(Debug, thiserror::Error)]
#[error("`{text}` {cause}")]
pub struct InvalidValue {
    text: String,
    /// The message without the input, such as "is not a valid BIC: ...".
    pub cause: String,
}

impl InvalidValue {
    /// Creates an error for the input `text`.
    pub fn new(text: &str, cause: impl Into<String>) -> InvalidValue {
        InvalidValue {
            text: text.to_owned(),
            cause: cause.into(),
        }
    }
}

/// Like [`iban`], but with a typed error.
pub fn parse_iban(text: &str) -> Result<String, InvalidValue> {
    let is_gap =
        |c: char| c.is_whitespace() || is_invisible(c) || matches!(c, '-' | '.' | '‐'..='—');
    let mut compact = text.to_ascii_uppercase();
    compact.retain(|c| !is_gap(c));
    let compact = compact.trim_start_matches("IBAN").trim_start_matches(':');
    let invalid = |cause: &str| {
        Err(InvalidValue::new(
            text,
            format!("is not a valid IBAN: {cause}"),
        ))
    };
    let bytes = compact.as_bytes();
    if !matches!(
        bytes,
        [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', ..]
    ) {
        return invalid("it must begin with a country code and two digits, such as DE89");
    }
    if !bytes.iter().all(u8::is_ascii_alphanumeric) {
        return invalid("it may contain only letters, digits and spaces");
    }
    let country = &compact[..2];
    let found = compact.len();
    let Some((length, _)) = LENGTHS.iter().find(|(_, all)| all.contains(country)) else {
        return invalid(&format!("{country} is not a country that uses IBANs"));
    };
    if found != *length {
        return invalid(&format!(
            "an IBAN from {country} has {length} characters, not {found}"
        ));
    }
    if !has_valid_check_digits(compact) || !("02"..="98").contains(&&compact[2..4]) {
        return invalid("its check digits do not match, so a character is mistyped");
    }
    Ok(compact.to_owned())
}

/// Returns whether a string without spaces is an ISO 11649 creditor reference, such as `RF18539007547034`.
pub fn is_creditor_reference(text: &str) -> bool {
    matches!(text.as_bytes(), [b'R', b'F', b'0'..=b'9', b'0'..=b'9', ..])
        && (5..=25).contains(&text.len())
        && has_valid_check_digits(text)
}

/// Applies ISO 7064 MOD 97-10 to a string that starts with two letters and two check digits.
fn has_valid_check_digits(text: &str) -> bool {
    let (head, body) = text.as_bytes().split_at(4);
    mod_97(body.iter().chain(head).copied()) == Some(1)
}

/// Returns the remainder of a number divided by 97. The letters A to Z stand for 10 to 35; any other character gives `None`.
pub fn mod_97(digits: impl IntoIterator<Item = u8>) -> Option<u32> {
    digits.into_iter().try_fold(0, |remainder, byte| {
        let digit = char::from(byte).to_digit(36)?;
        Some((remainder * if digit < 10 { 10 } else { 100 } + digit) % 97)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_and_case_are_normalized() {
        for (text, compact) in [
            (
                "de89 3704 0044\u{A0}0532 0130 00 ",
                "DE89370400440532013000",
            ),
            ("\u{202A}NO93-8601.1117\u{200B}947", "NO9386011117947"),
            ("IBAN: NO93 8601 1117 947", "NO9386011117947"),
            (
                "FR14 2004 1010 0505 0001 3m02 606",
                "FR1420041010050500013M02606",
            ),
        ] {
            assert_eq!(iban(text).as_deref(), Ok(compact));
        }
    }

    #[test]
    fn an_error_names_its_cause() {
        for (text, cause) in [
            ("", "must begin with a country"),
            ("DE89ä", "only letters"),
            ("US89370400440532013000", "US is not a country"),
            ("DE8937040044053201300", "22 characters, not 21"),
            ("DE89370400440532013001", "check digits"),
            ("DE89370400440523013000", "check digits"),
        ] {
            let error = iban(text).expect_err(text);
            assert!(error.contains(cause), "{error}");
        }
    }
}
