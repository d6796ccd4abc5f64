//! Parsing of numbers in locale-specific formats.

use std::borrow::Cow;

/// Cell values that denote a missing value in a non-text column.
const MISSING: [&str; 15] = [
    "", "-", "–", "—", "n/a", "#n/a", "na", "nan", "nat", "null", "none", "\\n", "#div/0!",
    "#ref!", "#value!",
];
const CURRENCY_SIGNS: [char; 5] = ['$', '€', '£', '¥', '₹'];
/// The maximum number of integer digits that fit a decimal type.
const MAX_DIGITS: usize = 38;

/// A decimal mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Mark {
    /// As in 1,234.50.
    Point,
    /// As in 1.234,50.
    Comma,
}

impl Mark {
    /// Returns the usual decimal mark for files with this separator. Spreadsheets use semicolons in locales with a
    /// decimal comma.
    pub fn customary(separator: u8) -> Mark {
        match separator {
            b';' => Mark::Comma,
            _ => Mark::Point,
        }
    }

    /// Returns the other mark, which separates thousands.
    #[must_use]
    pub fn other(self) -> Mark {
        match self {
            Mark::Point => Mark::Comma,
            Mark::Comma => Mark::Point,
        }
    }

    /// Returns the mark as a character.
    pub fn as_char(self) -> char {
        match self {
            Mark::Point => '.',
            Mark::Comma => ',',
        }
    }
}

/// A numeric cell whose decimal mark may be ambiguous.
#[derive(Clone, Copy, Debug)]
pub struct Numeral<'a> {
    before: &'a str,
    digits: &'a str,
    /// The exponent as written, or an empty string.
    exponent: &'a str,
    after: &'a str,
    in_brackets: bool,
    is_negative: bool,
}

impl Numeral<'_> {
    /// Parses a cell such as `1.234,50 €`, `(12.00)`, `12,50-` or `19 %`.
    pub fn parse(cell: &str) -> Option<Numeral<'_>> {
        let mut start = cell.find(|c: char| c.is_ascii_digit())?;
        // The dot is part of the number in `.5`, but not in `Fr.5`.
        if let Some(before) = cell[..start].strip_suffix(['.', ','])
            && !before.ends_with(char::is_alphabetic)
        {
            start = before.len();
        }

        let (before, rest) = cell.split_at(start);
        let is_numeric = |c: char| c.is_ascii_digit() || matches!(c, '.' | ',') || is_gap(c);
        let end = rest.find(|c| !is_numeric(c)).unwrap_or(rest.len());
        let digits = rest[..end].trim_end_matches(is_gap);
        let (exponent, mut after) = split_exponent(&rest[digits.len()..]);
        // `12,-` is an amount without a fractional part.
        if digits.ends_with(['.', ',']) {
            after = after
                .trim_start_matches(is_gap)
                .trim_start_matches(is_minus);
        }

        let in_brackets = before.contains('(') && after.contains(')');
        let minuses = before.chars().chain(after.chars()).filter(|c| is_minus(*c));
        let minuses = minuses.count() + usize::from(in_brackets);
        (minuses <= 1).then_some(Numeral {
            before,
            digits,
            exponent,
            after,
            in_brackets,
            is_negative: minuses == 1,
        })
    }

    /// Returns the text around the number, such as `%`, `EUR` or `hours`.
    pub fn label(self) -> impl Iterator<Item = char> {
        let is_affix = move |c| {
            is_minus(c) || is_gap(c) || c == '+' || (self.in_brackets && matches!(c, '(' | ')'))
        };
        let around = self.before.chars().chain(self.after.chars());
        around.filter(move |c| !is_affix(*c))
    }

    /// Returns the power of ten by which the mantissa is multiplied.
    pub fn exponent(self) -> i16 {
        self.exponent.parse().unwrap_or(0)
    }

    /// Parses the digits with the given decimal mark, and returns them in the form `-1234.50`.
    pub fn mantissa(self, mark: Mark) -> Option<String> {
        let split = self.digits.split_once(mark.as_char());
        let (whole, fraction) = split.unwrap_or((self.digits, ""));
        let is_whole = is_digits(whole) || is_grouped(whole, mark.other());
        if !is_whole || !is_digits(fraction) {
            return None;
        }

        let mut plain = String::with_capacity(self.digits.len() + 2);
        plain.extend(self.is_negative.then_some('-'));
        plain.extend(whole.is_empty().then_some('0'));
        plain.extend(whole.chars().filter(char::is_ascii_digit));
        plain.extend((!fraction.is_empty()).then_some('.'));
        Some(plain + fraction)
    }
}

/// Splits off an exponent such as `E+03`, and returns its number and the text after it.
fn split_exponent(text: &str) -> (&str, &str) {
    let signed = text.strip_prefix(['E', 'e']).unwrap_or_default();
    let digits = signed.strip_prefix(['+', '-']).unwrap_or(signed);
    let rest = digits.trim_start_matches(|c: char| c.is_ascii_digit());
    match &signed[..signed.len() - rest.len()] {
        exponent if exponent.parse::<i16>().is_ok() => (exponent, rest),
        _ => ("", text),
    }
}

/// Returns whether `c` is a minus sign or a dash.
pub fn is_minus(c: char) -> bool {
    matches!(c, '-' | '−' | '–' | '—')
}

/// Returns whether `c` is a digit group separator that is valid with either decimal mark.
pub fn is_gap(c: char) -> bool {
    matches!(c, ' ' | '\u{A0}' | '\u{202F}' | '\u{2009}' | '\'' | '’')
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether the digits form groups of three, or comma-separated groups of two as in India.
fn is_grouped(whole: &str, separator: Mark) -> bool {
    let separator = separator.as_char();
    let groups: Vec<&str> = whole.split(|c| c == separator || is_gap(c)).collect();
    let [first, middle @ .., last] = groups.as_slice() else {
        return false;
    };

    let starts_well = (1..=3).contains(&first.len()) && !first.starts_with('0');
    let is_even = |group: &&str| group.len() == 3 || group.len() == 2 && whole.contains(',');
    let has_one_kind = !(whole.contains(separator) && whole.contains(is_gap));
    starts_well
        && has_one_kind
        && middle.iter().all(is_even)
        && last.len() == 3
        && groups.iter().all(|group| is_digits(group))
}

/// Normalizes a number to the form `-1234.50` or `1.5e3`, for a column that might also be text. The only label allowed
/// is a currency sign.
#[inline]
pub fn number(text: &str, mark: Mark) -> Option<Cow<'_, str>> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let split = unsigned.split_once('.').filter(|_| mark == Mark::Point);
    let (whole, fraction) = split.unwrap_or((unsigned, "0"));
    if !whole.is_empty() && !fraction.is_empty() && is_digits(whole) && is_digits(fraction) {
        return Some(text.into());
    }

    let numeral = Numeral::parse(text)?;
    // `65+`, `1990-`, `5'` and `'007` are text, not numbers.
    let is_range = numeral.after.contains('+')
        || numeral.after.contains(is_minus) && !numeral.digits.contains(mark.as_char());
    let has_apostrophe = [numeral.before, numeral.after].map(|text| text.contains(['\'', '’']));
    let is_amount = numeral.label().all(|c| CURRENCY_SIGNS.contains(&c));
    if is_range || has_apostrophe.contains(&true) || !is_amount {
        return None;
    }

    let mantissa = numeral.mantissa(mark)?;
    Some(match numeral.exponent {
        "" => mantissa.into(),
        exponent => format!("{mantissa}e{exponent}").into(),
    })
}

/// Returns the currency sign of a cell that [`number`] accepts.
pub fn currency_sign(text: &str) -> Option<char> {
    text.chars().find(|sign| CURRENCY_SIGNS.contains(sign))
}

/// Returns whether a cell that [`number`] has normalized is more likely an identifier: `007`, `+4930123`, `123e45` or
/// `10.100.200.123`.
pub fn is_code(text: &str, number: &str) -> bool {
    let unsigned = number.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let is_hexadecimal =
        whole.len() > 5 && whole.contains('e') && !text.chars().skip(1).any(|c| "+-".contains(c));
    text.parse::<std::net::Ipv4Addr>().is_ok()
        || whole.len() > 1 && whole.starts_with('0')
        || fraction.is_empty()
            && (text.starts_with('+') || whole.len() > MAX_DIGITS || is_hexadecimal)
}

/// Returns whether a cell denotes a missing value, such as `NA`.
pub fn is_missing(text: &str) -> bool {
    text.len() <= 7
        && !text.starts_with(|first: char| first.is_ascii_digit())
        && MISSING.iter().any(|word| word.eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_parsing_depends_on_the_decimal_mark() {
        for (cell, point, comma) in [
            ("1.250", "1.250", "1250"),
            ("1,250", "1250", "1.250"),
            ("1.234,50 €", "", "1234.50"),
            ("1 234,50", "", "1234.50"),
            ("1,23,456.50", "123456.50", ""),
            ("($1'234.5)", "-1234.5", ""),
            ("12,50-", "", "-12.50"),
            ("-.5E+3", "-0.5e+3", ""),
        ] {
            let read =
                [Mark::Point, Mark::Comma].map(|mark| number(cell, mark).unwrap_or_default());
            assert_eq!(read, [point, comma], "{cell}");
        }
    }

    #[test]
    fn texts_with_digits_are_not_numbers() {
        for cell in ["65+", "1990-", "5'", "1.10.100", "12 34 567", "5 kg", "A4"] {
            let read = [Mark::Point, Mark::Comma].map(|mark| number(cell, mark));
            assert_eq!(read, [None, None], "{cell}");
        }
    }
}
