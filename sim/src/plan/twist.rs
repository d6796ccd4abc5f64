//! Unusual inputs and settings, which each seed turns on or off.

use serde::{Deserialize, Serialize};

/// An unusual kind of input or setting. A scenario ignores those that it does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Twist {
    /// Queues, batches and files have bounds from tiny upwards, so that a minute reaches what takes months in production.
    TinyLimits,
    /// Clients use the whole interface, also with requests that must be refused.
    OddRequests,
    /// Clients wait long for an answer, and there are times in which none asks for anything.
    LongWaits,
    /// No value is longer than a few bytes. Shrinking tries this.
    ShortValues,
    /// No operator hands leadership over. Shrinking tries this.
    NoHandovers,
}
