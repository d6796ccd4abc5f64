use crate::NodeId;
use std::collections::BTreeMap;

/// Size of the deduplication window: how far a sequence number can lag the highest one and still be distinguished from
/// a duplicate.
const WINDOW: u64 = 128;
/// Maximum number of peer incarnations tracked in one term. Proposals from further incarnations are dropped.
const MAX_INCARNATIONS: usize = 1024;

/// Deduplicates the proposals forwarded to a leader in its term, using one sliding window per peer incarnation (as in
/// RFC 4303, section 3.4.3). Proposals from other terms never reach it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenProposals {
    windows: BTreeMap<(NodeId, u64), Window>,
}

#[derive(Clone, Debug, Default)]
struct Window {
    highest: u64,
    /// Bit `n` is set if sequence number `highest - n` has been seen.
    bits: u128,
}

impl SeenProposals {
    /// Marks a proposal as seen and returns whether it was new. A proposal older than the window is treated as a
    /// duplicate.
    pub fn take(&mut self, from: NodeId, incarnation: u64, number: u64) -> bool {
        let key = (from, incarnation);
        // No window is evicted to make room: its duplicates would then look new, and be appended twice.
        if !self.windows.contains_key(&key) && self.windows.len() == MAX_INCARNATIONS {
            return false;
        }
        let window = self.windows.entry(key).or_default();
        if number > window.highest {
            let ahead = number - window.highest;
            window.bits = if ahead < WINDOW {
                window.bits << ahead | 1
            } else {
                1
            };
            window.highest = number;
            return true;
        }
        let behind = window.highest - number;
        if behind >= WINDOW || window.bits >> behind & 1 == 1 {
            return false;
        }
        window.bits |= 1 << behind;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_are_deduplicated_in_any_arrival_order() {
        let mut seen = SeenProposals::default();
        for number in [1, 3, 2, 200, 199, 73] {
            assert!(seen.take(1, 7, number), "{number}");
            assert!(!seen.take(1, 7, number), "{number} again");
        }
        assert!(!seen.take(1, 7, 72), "too late to tell");
        assert!(seen.take(2, 7, 200), "of another peer");
        assert!(seen.take(1, 8, 1), "of another incarnation");
    }

    #[test]
    fn memory_is_bounded() {
        let mut seen = SeenProposals::default();
        for incarnation in 0..2_000 {
            seen.take(1, incarnation, 1);
        }
        assert_eq!(seen.windows.len(), MAX_INCARNATIONS);
        assert!(seen.take(1, 5, 2), "who is known is still heard");
    }
}
