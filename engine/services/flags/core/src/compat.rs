//! Deprecated aliases for released names.

use crate::{FlagEvaluation, FlagSet};
use serde_json::Value;
use std::sync::atomic::AtomicU64;

#[doc(hidden)]
#[deprecated(note = "renamed to `FlagEvaluation`")]
pub use crate::FlagEvaluation as Answer;

impl FlagSet {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `evaluate_with_rng`")]
    pub fn evaluate_with_draws(
        &self,
        key: &str,
        context: &Value,
        time: u64,
        rng: &AtomicU64,
    ) -> FlagEvaluation<'_> {
        self.evaluate_with_rng(key, context, time, rng)
    }
}
