//! The result of one run.

use crate::full::Ended;
use holdfast_record::{SeedRecord, Timeline};
use serde::{Deserialize, Serialize};

/// The amount of detail that a run records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// Only the outcome.
    Record,
    /// Every event too.
    Timeline,
}

/// The result of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The outcome.
    pub record: SeedRecord,
    /// The events. Empty unless they were [requested](Detail::Timeline).
    pub timeline: Timeline,
}

impl<T> From<Ended<T>> for Run {
    fn from(ended: Ended<T>) -> Run {
        Run {
            record: ended.record(),
            timeline: ended.timeline.unwrap_or_default(),
        }
    }
}
