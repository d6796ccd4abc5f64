//! The rules of earlier data versions, which old logs and old indexes need.
//!
//! Replaying a log must accept and reject the same commands as when it was written. The options of a data version therefore
//! take effect only from its entry, [`Upgrade`](crate::ExtendedCommand::Upgrade) or
//! [`UpgradeTo29`](crate::ExtendedCommand::UpgradeTo29), and an index keeps the analysis with which it was created.

use crate::{Definition, analysis::Analyzers};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The rules under which an index is defined and written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Edition {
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

impl Definition {
    /// Returns the definition with the options of data version 22 enabled.
    pub(crate) fn upgraded(&self) -> Definition {
        let mut next = self.clone();
        next.state.edition = Edition::Upgraded;
        next.analyzers = Arc::new(Analyzers::unchecked(
            &self.settings()["analysis"],
            Edition::Upgraded,
        ));
        next.extended_from.get_or_insert(self.fields().len());
        next
    }

    /// Returns the definition with the options of data version 29 enabled. It keeps its analysis and its similarities.
    pub fn upgraded_to_29(&self) -> Definition {
        let mut next = if self.state.edition.has_all_options() {
            self.clone()
        } else {
            self.upgraded()
        };
        next.state.has_version_29_options = true;
        next
    }

    /// Returns whether the index analyzes text as before data version 22.
    pub fn has_old_analysis(&self) -> bool {
        self.state.edition < Edition::Version22
    }
}
