//! The ids by which banks and the ledger know a payout. All follow from its own id, and none may ever be made otherwise.

use data_encoding::BASE32HEX_NOPAD as BASE32;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The attempts of a payout have the ids from this many times its place on.
pub(crate) const SPAN: i64 = 16;
/// An end-to-end id has at most 35 characters, and the attempt takes up to four.
const MAX_CODE: usize = 31;

/// Writes a number as 26 digits and capitals, which sort as the numbers do.
pub(crate) fn letters(number: u128) -> String {
    BASE32.encode(&number.to_be_bytes())
}

/// Hashes some texts into an id.
pub(crate) fn hashed(parts: &[&str]) -> String {
    letters(xxh3_128(parts.join("\0").as_bytes()))
}

/// Returns a payout's code: its id in capitals, or a hash of it if banks would not take it.
pub(crate) fn code(id: &str) -> String {
    let id = id.to_ascii_uppercase();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    match id.len() <= MAX_CODE && id.bytes().all(is_plain) {
        true => id,
        false => hashed(&[&id]),
    }
}

/// Returns true if an id with the same code as a known one means the same payout. Generated ids, as in base 62, may differ only in letter
/// case. One with a space was written by a person, and may come again in all capitals or all lower case.
pub(crate) fn is_repetition(known: &str, id: &str) -> bool {
    let is_folded = id == known.to_ascii_lowercase() || id == known.to_ascii_uppercase();
    id == known || id.contains(' ') && is_folded
}

/// Returns the end-to-end id of an attempt.
pub(crate) fn end_to_end(code: &str, attempt: i64) -> String {
    format!("{code}-A{}", attempt % SPAN)
}

/// Splits an end-to-end id into the code and the attempt's number.
pub(crate) fn split_end_to_end(text: &str) -> Option<(String, i64)> {
    let text = text.trim().to_ascii_uppercase();
    let (code, number) = text.rsplit_once("-A")?;
    let number = number.parse().ok().filter(|n| (1..SPAN).contains(n))?;
    Some((code.to_owned(), number))
}

/// Returns the 15 characters that name an attempt in an ACH file: its id, and a check that it is of this payout.
pub(crate) fn ach_id(code: &str, attempt: i64) -> String {
    format!("{attempt:09X}{:06X}", xxh3_64(code.as_bytes()) >> 40)
}

/// Returns the attempt that such a text may name.
pub(crate) fn attempt_of_ach_id(text: &str) -> Option<i64> {
    i64::from_str_radix(text.get(..9).filter(|_| text.len() == 15)?, 16).ok()
}

/// Names the attempt in an ACH entry by what stays when its payout is ordered again at another place.
pub(crate) fn ach_name(ach_id: &str, amount: i64) -> Option<String> {
    let number = attempt_of_ach_id(ach_id)? % SPAN;
    Some(format!("{} {number} {amount}", &ach_id[9..]))
}

/// Returns the id of a transfer in the ledger.
pub(crate) fn transfer(subject: &str, step: &str) -> u128 {
    xxh3_128(format!("payouts:{subject}:{step}").as_bytes()).clamp(1, u128::MAX - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_gives_an_end_to_end_id_that_banks_take_and_that_leads_back() {
        for id in ["PO-0011-1", "x-a1", "INV_2027/001", &"y".repeat(64)] {
            let (code, attempt) = (code(id), 7 * SPAN + 15);
            let text = end_to_end(&code, attempt);
            assert!(text.len() <= 35 && !text.contains(['_', '/']), "{text}");
            assert_eq!(
                split_end_to_end(&text.to_lowercase()),
                Some((code.clone(), 15))
            );
            assert_eq!(attempt_of_ach_id(&ach_id(&code, attempt)), Some(attempt));
        }
        assert_eq!(end_to_end(&code("po-0011-1"), SPAN + 1), "PO-0011-1-A1");
    }
}
