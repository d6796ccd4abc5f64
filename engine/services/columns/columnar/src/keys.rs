//! The expiry of idempotency keys.

use crate::Catalog;
use holdfast_planted::planted;
use holdfast_sql::time::DAY;

/// The idempotency keys that a store retains. Replicas of all versions must evict the same keys, so only the simulator
/// changes it.
#[derive(Clone, Copy, Debug)]
pub struct KeyWindow {
    /// The number of newest keys that are certain to be found for a day.
    pub keys: usize,
}

impl Default for KeyWindow {
    fn default() -> KeyWindow {
        KeyWindow { keys: 99_999 }
    }
}

impl KeyWindow {
    /// Removes the keys that are outside the window. It runs before each commit.
    pub fn evict(self, catalog: &mut Catalog, now: i64) {
        let has_expired = |time: i64| {
            time + DAY <= now
                || planted!("insert-keys-expire-at-midnight") && time / DAY < now / DAY
        };
        while let Some((time, mut name)) = catalog.key_times.front().cloned()
            && (has_expired(time) || catalog.keys.len() > self.keys)
        {
            if planted!("insert-keys-evicted-by-name") && !has_expired(time) {
                name = catalog.keys.keys().next().cloned().unwrap_or(name);
            }
            catalog.key_times.pop_front();
            catalog.keys.remove(&name);
        }
    }
}
