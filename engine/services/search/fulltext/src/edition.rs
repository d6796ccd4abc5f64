//! The rules under which an index is defined and written.
//!
//! The log is replayed by later versions, and applied by members of different versions during an upgrade. A command
//! must therefore be accepted or rejected identically by all of them, and new options take effect only from the entry
//! [`ExtendedCommand::Upgrade`](crate::ExtendedCommand::Upgrade) on.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Edition {
    /// Only the options from before data version 22.
    Original,
    /// All options, but existing analyzer names keep their original meaning.
    Upgraded,
    /// All options, and the meaning that data version 22 gave to analyzer names.
    #[serde(rename = "current")]
    Version22,
    /// Since data version 29: `english` has Lucene's stop words, and `articles_case` and the default similarity apply.
    #[default]
    #[serde(rename = "version29")]
    Current,
}

impl Edition {
    /// Returns whether the options of data version 22 are accepted.
    pub fn has_all_options(self) -> bool {
        self != Edition::Original
    }
}
