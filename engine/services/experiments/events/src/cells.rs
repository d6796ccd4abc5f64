//! Text cells: null markers, and IDs that other programs have altered.

/// The maximum length of a text cell, in bytes.
const MAX_TEXT: usize = 512;
/// The maximum number of characters of a cell quoted in a message.
const MAX_QUOTED: usize = 60;

const MISSING: [&str; 13] = [
    "null",
    "\\n",
    "nan",
    "none",
    "undefined",
    "n/a",
    "(not set)",
    "#n/a",
    "na",
    "<na>",
    "(null)",
    "<null>",
    "-",
];

/// The reason why a text cell is invalid.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum TextError {
    #[error("{} is longer than {MAX_TEXT} bytes", quote(.cell))]
    TooLong { cell: String },
    #[error("{} contains a control character", quote(.cell))]
    ControlCharacter { cell: String },
    #[error("{} is an ID that was rounded by a spreadsheet: export the column as text", quote(.cell))]
    RoundedId { cell: String },
}

/// Returns whether a cell is empty or is a null marker.
pub fn is_missing(cell: &str) -> bool {
    cell.is_empty() || MISSING.iter().any(|word| word.eq_ignore_ascii_case(cell))
}

/// Returns whether a variant or event name is missing. `none` and `NA` are accepted, because they are plausible names.
#[inline]
pub fn is_missing_name(cell: &str) -> bool {
    is_missing(cell) && !cell.eq_ignore_ascii_case("none") && !cell.eq_ignore_ascii_case("na")
}

/// Returns whether a cell is printable ASCII of an allowed length that cannot be a null marker or an altered ID.
#[inline(always)]
pub fn is_plain(cell: &str) -> bool {
    let bytes = cell.as_bytes();
    let is_doubtful = match bytes {
        []
        | [b'n' | b'N' | b'\\' | b'(' | b'#' | b'<' | b'-' | b'=', ..]
        | [b'u' | b'U', b'n' | b'N', ..] => true,
        [b'0'..=b'9', b'.' | b',' | b'e' | b'E', ..] | [.., b'.', b'0'] => true,
        _ => bytes.len() > MAX_TEXT,
    };
    !is_doubtful && is_printable(bytes)
}

/// Returns whether all bytes are printable ASCII. Checks eight bytes at a time, in words that may overlap.
#[inline(always)]
fn is_printable(bytes: &[u8]) -> bool {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    let is_good = |chunk: &[u8; 8]| {
        let word = u64::from_le_bytes(*chunk);
        (word | word.wrapping_sub(ONES << 5) | word.wrapping_add(ONES)) & (ONES << 7) == 0
    };
    match (
        bytes.last_chunk::<8>(),
        bytes.first_chunk::<4>().zip(bytes.last_chunk::<4>()),
    ) {
        (Some(last), _) => is_good(last) && bytes.as_chunks::<8>().0.iter().all(is_good),
        (None, Some((&[a, b, c, d], &[e, f, g, h]))) => is_good(&[a, b, c, d, e, f, g, h]),
        (None, None) => bytes.iter().all(|byte| matches!(byte, b' '..=b'~')),
    }
}

/// Validates the length and the characters of a text cell.
pub fn text(cell: &str) -> Result<&str, TextError> {
    if cell.len() > MAX_TEXT {
        return Err(TextError::TooLong {
            cell: cell.to_owned(),
        });
    }
    if cell.contains(char::is_control) {
        return Err(TextError::ControlCharacter {
            cell: cell.to_owned(),
        });
    }
    Ok(cell)
}

/// Parses an ID, which another program may have treated as a number. Returns `None` if it is missing.
pub fn id(cell: &str) -> Result<Option<&str>, TextError> {
    // Exports for Excel write `="007"` to keep the digits.
    let guarded = cell
        .strip_prefix("=\"")
        .and_then(|rest| rest.strip_suffix('"'));
    let cell = guarded.unwrap_or(cell);
    if is_missing(cell) {
        return Ok(None);
    }
    let unsigned = text(cell)?.strip_prefix('-').unwrap_or(cell);
    if !unsigned.as_bytes().first().is_some_and(u8::is_ascii_digit) {
        return Ok(Some(cell));
    }
    if unsigned.strip_suffix(".0").is_some_and(is_digits) {
        return Ok(cell.strip_suffix(".0"));
    }
    if is_scientific(unsigned) {
        return Err(TextError::RoundedId {
            cell: cell.to_owned(),
        });
    }
    Ok(Some(cell))
}

/// Returns true for `1.23E+11` and `1E+11`, but not for a hexadecimal id such as `1e11`.
fn is_scientific(cell: &str) -> bool {
    if !matches!(
        cell.as_bytes(),
        [_, b'.' | b',', ..] | [_, b'e' | b'E', b'+', ..]
    ) {
        return false;
    }
    cell.split_once(['e', 'E'])
        .is_some_and(|(mantissa, power)| {
            mantissa.splitn(2, ['.', ',']).all(is_digits)
                && is_digits(power.strip_prefix('+').unwrap_or(power))
        })
}

/// Returns true for one or more digits.
pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Truncates a cell and escapes its control characters, for a message.
pub fn shorten(cell: &str) -> String {
    let mut shown = String::new();
    for (count, c) in cell.chars().enumerate() {
        match c {
            _ if count == MAX_QUOTED => return shown + "…",
            c if c.is_control() => shown.extend(c.escape_default()),
            c => shown.push(c),
        }
    }
    shown
}

/// Quotes a cell for a message.
pub fn quote(cell: &str) -> String {
    format!("`{}`", shorten(cell))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn the_fast_path_agrees_with_the_slow_one() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(4);
        let letters: Vec<char> = "000111.eE+-=\"un ~\x7F\x1F\0\u{85}".chars().collect();
        let random = (0..200_000).map(|_| {
            (0..rng.random_range(1..20))
                .map(|_| letters[rng.random_range(0..letters.len())])
                .collect()
        });
        for cell in random
            .chain(MISSING.map(str::to_owned))
            .chain(MISSING.map(str::to_uppercase))
        {
            assert!(!is_plain(&cell) || id(&cell) == Ok(Some(&cell)), "{cell:?}");
        }
    }
}
