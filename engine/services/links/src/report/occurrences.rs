use crate::LinkResult;
use std::collections::BTreeMap;

/// The maximum number of distinct targets tracked per page. Further ones are distinguished by their ordinal.
const MAX_TARGETS: usize = 100_000;

/// Counts earlier occurrences of the same link on a page. This distinguishes duplicates without using line numbers,
/// which change with every edit above the link.
#[derive(Default)]
pub(super) struct Occurrences {
    page: Option<u128>,
    seen: BTreeMap<u128, u32>,
}

impl Occurrences {
    /// Returns the number of earlier links with the same target and kind as `result`, among the consecutive results for
    /// its page.
    pub fn before(&mut self, result: &LinkResult) -> u32 {
        let page = fingerprint(&[super::page_of(result)]);
        if self.page != Some(page) {
            self.page = Some(page);
            self.seen.clear();
        }
        let link = fingerprint(&[&result.target, &super::kind_name(result)]);
        if self.seen.len() >= MAX_TARGETS && !self.seen.contains_key(&link) {
            return result.ordinal;
        }
        let count = self.seen.entry(link).or_insert(0);
        *count += 1;
        *count - 1
    }
}

/// Returns a 128-bit FNV-1a hash. It is stable across runs and versions, but does not resist deliberate collisions.
pub(crate) fn fingerprint(parts: &[&str]) -> u128 {
    const OFFSET: u128 = 0x6c62272e07bb014262b821756295c58d;
    const PRIME: u128 = 0x0000000001000000000000000000013b;
    let mut hash = OFFSET;
    for part in parts {
        // 0xff never occurs in UTF-8, so it is an unambiguous separator.
        for byte in part.bytes().chain([0xff]) {
            hash = (hash ^ u128::from(byte)).wrapping_mul(PRIME);
        }
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_told_apart() {
        assert_ne!(fingerprint(&["ab", "c"]), fingerprint(&["a", "bc"]));
        assert_ne!(fingerprint(&["a", ""]), fingerprint(&["a"]));
        // It must never change: others keep it.
        assert_eq!(
            format!("{:032x}", fingerprint(&[])),
            "6c62272e07bb014262b821756295c58d"
        );
    }
}
