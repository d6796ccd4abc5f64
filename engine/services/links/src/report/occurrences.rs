use crate::LinkResult;
use crate::identity::fingerprint;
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
