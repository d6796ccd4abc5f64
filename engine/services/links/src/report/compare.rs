//! What changed between two runs over one site; [`query::comparison`](crate::query::comparison) finds it.
//!
//! A link that stands on a page several times, with one target and kind, is one link here, broken if one of its
//! places is.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What changed for a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// It is broken, and was not: it worked, was not certain, or was not there.
    NewlyBroken,
    /// It was broken, and is.
    StillBroken,
    /// It was broken, and works or is gone.
    Fixed,
    /// It was broken, and nobody knows: its site blocks or throttles, tries disagree, it became uncheckable, has no
    /// verdict yet, or its page could not be read or was left out.
    Unclear,
}

impl Change {
    /// Its name before programs.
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
