//! Reads the parts of a text.

/// Splits off the longest prefix whose characters all satisfy a predicate.
pub(crate) fn take_while<'t>(text: &mut &'t str, predicate: impl Fn(char) -> bool) -> &'t str {
    let (prefix, rest) =
        text.split_at(text.find(|letter| !predicate(letter)).unwrap_or(text.len()));
    *text = rest;
    prefix
}

/// Parses digits without a sign.
pub(super) fn unsigned(digits: &str) -> Option<i64> {
    digits
        .bytes()
        .all(|digit| digit.is_ascii_digit())
        .then(|| digits.parse().ok())?
}

/// Splits a number at its decimal point. Returns the digits before it, and the value of the others.
pub(super) fn split_fraction(number: &str) -> Option<(&str, f64)> {
    match number.find('.') {
        Some(point) if point + 1 < number.len() => {
            Some((&number[..point], number[point..].parse().ok()?))
        }
        Some(point) => Some((&number[..point], 0.0)),
        None => Some((number, 0.0)),
    }
}
