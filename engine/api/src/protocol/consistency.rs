//! The consistency levels of reads.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The consistency level of a read: `linearizable` or `stale` in URLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// Sees every write that any node acknowledged before the read began.
    #[default]
    Linearizable,
    /// Sees the local state of the node, which may be out of date. Fast, and available without a leader.
    Stale,
}

impl Consistency {
    /// Returns the name used in URLs.
    pub fn as_str(self) -> &'static str {
        match self {
            Consistency::Linearizable => "linearizable",
            Consistency::Stale => "stale",
        }
    }
}

impl From<Consistency> for holdfast_replica::Consistency {
    fn from(consistency: Consistency) -> Self {
        match consistency {
            Consistency::Linearizable => holdfast_replica::Consistency::Linearizable,
            Consistency::Stale => holdfast_replica::Consistency::Stale,
        }
    }
}
