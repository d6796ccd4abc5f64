//! Swarm options: unusual inputs and settings that each seed enables or disables.

use serde::{Deserialize, Serialize};

/// A swarm option: an unusual kind of input or setting. A scenario ignores options that it does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SwarmOption {
    /// Queues, batches and files get limits that may be tiny, so that one minute reaches states that take months in
    /// production.
    TinyLimits,
    /// Clients use the whole API, including requests that must be rejected.
    OddRequests,
    /// Clients use long timeouts, and there are idle periods without requests.
    LongWaits,
    /// No value is longer than a few bytes. Shrinking tries this.
    ShortValues,
    /// No leadership transfers are requested. Shrinking tries this.
    NoHandovers,
}
