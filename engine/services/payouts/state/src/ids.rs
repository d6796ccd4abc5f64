//! The ids that identify a payout to banks and the ledger. All are derived from the payout id, and the derivation must
//! never change.

use data_encoding::BASE32HEX_NOPAD as BASE32;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The number of attempt ids per payout. They start at the payout's row id times this value.
pub const SPAN: i64 = 16;
/// An end-to-end id has at most 35 characters, and the attempt suffix takes up to four.
const MAX_CODE: usize = 31;

/// Encodes a number as 26 digits and upper-case letters, preserving sort order.
pub(crate) fn letters(number: u128) -> String {
    BASE32.encode(&number.to_be_bytes())
}

/// Hashes strings into an id.
pub fn hashed(parts: &[&str]) -> String {
    letters(xxh3_128(parts.join("\0").as_bytes()))
}

/// Returns a payout's code: its id in upper case, or a hash of it if banks would not accept it.
pub fn code(id: &str) -> String {
    let id = id.to_ascii_uppercase();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if id.len() <= MAX_CODE && id.bytes().all(is_plain) {
        id
    } else {
        hashed(&[&id])
    }
}

/// Returns true if an id with the same code as `known` refers to the same payout. Distinct generated ids, such as base
/// 62 ones, may differ only in case. An id with a space was typed by hand, and may be resubmitted in all upper or all
/// lower case.
pub(crate) fn is_repetition(known: &str, id: &str) -> bool {
    let is_folded = id == known.to_ascii_lowercase() || id == known.to_ascii_uppercase();
    id == known || id.contains(' ') && is_folded
}

/// Returns the end-to-end id of an attempt.
pub fn end_to_end(code: &str, attempt: i64) -> String {
    format!("{code}-A{}", attempt % SPAN)
}

/// Splits an end-to-end id into the code and the attempt's number.
pub fn split_end_to_end(text: &str) -> Option<(String, i64)> {
    let text = text.trim().to_ascii_uppercase();
    let (code, number) = text.rsplit_once("-A")?;
    let number = number.parse().ok().filter(|n| (1..SPAN).contains(n))?;
    Some((code.to_owned(), number))
}

/// Returns the 15 characters that identify an attempt in an ACH file: its id, and a checksum of the payout's code.
pub fn ach_id(code: &str, attempt: i64) -> String {
    format!("{attempt:09X}{:06X}", xxh3_64(code.as_bytes()) >> 40)
}

/// Extracts the attempt id from an ACH id, without verifying the checksum.
pub fn attempt_of_ach_id(text: &str) -> Option<i64> {
    i64::from_str_radix(text.get(..9).filter(|_| text.len() == 15)?, 16).ok()
}

/// Returns a key for the attempt in an ACH entry that stays the same if its payout is recreated with another row id.
pub(crate) fn ach_name(ach_id: &str, amount: i64) -> Option<String> {
    let number = attempt_of_ach_id(ach_id)? % SPAN;
    Some(format!("{} {number} {amount}", &ach_id[9..]))
}

/// Returns the id of a transfer in the ledger.
pub fn transfer(subject: &str, step: &str) -> u128 {
    xxh3_128(format!("payouts:{subject}:{step}").as_bytes()).clamp(1, u128::MAX - 1)
}
