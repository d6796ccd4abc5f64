//! The changes between two runs over one site, as computed by [`query::comparison`](crate::query::comparison).
//!
//! Links on one page with the same target and kind count as one link, which is broken if any occurrence is.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The change in a link's state between two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// The link is broken now, and previously worked, was uncertain, or did not exist.
    NewlyBroken,
    /// The link was broken and still is.
    StillBroken,
    /// The link was broken, and now works or was removed.
    Fixed,
    /// The link was broken and its state is now unknown: it is blocked, throttled, flaky or unverifiable, has no
    /// verdict yet, or its page was unreadable or skipped.
    Unclear,
}

impl Change {
    /// Returns the machine-readable name.
    pub fn name(self) -> &'static str {
        match self {
            Change::NewlyBroken => "newly_broken",
            Change::StillBroken => "still_broken",
            Change::Fixed => "fixed",
            Change::Unclear => "unclear",
        }
    }
}

/// The number of links in each category of change since the previous run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ComparisonCounts {
    /// Links that are broken now but were not before.
    pub newly_broken: u64,
    /// Links that were broken and still are.
    pub still_broken: u64,
    /// Links that were broken and now work or have been removed.
    pub fixed: u64,
    /// Links that were broken and whose state is now unknown: they are blocked, throttled or flaky, have no verdict, or
    /// their page could not be read.
    pub unclear: u64,
}

/// A comparison with the previous run. In JSON, an object with either the counts or `{"not_compared": why}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Comparison {
    /// The counts of changed links.
    Counted(ComparisonCounts),
    /// A previous run exists, but the runs were not compared.
    NotCompared {
        /// The reason.
        not_compared: NotCompared,
    },
}

/// The reason why two runs were not compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NotCompared {
    /// More than 100,000 links are broken in one of the two runs.
    TooManyBroken,
}
