//! The `[documents]` section of a node's configuration.

use serde::Deserialize;
use std::{fmt, time::Duration};

/// `[documents]`. The leader's settings apply, so they should be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentsSection {
    /// The interval at which a version of each changed document is saved. Zero disables automatic versions.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub version_interval: Duration,
    /// The number of automatic versions that each document keeps.
    pub automatic_versions: u32,
    /// The URL to which changes are posted. It uses `links.roots`.
    pub webhook_url: Option<String>,
    /// The secret that signs the webhook's requests: `whsec_` and at least 24 bytes in Base64.
    pub webhook_secret: Option<Secret>,
    /// The search index in which the text of all documents is kept.
    pub search_index: Option<String>,
}

/// A secret. It is never printed.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub(crate) String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Default for DocumentsSection {
    fn default() -> Self {
        DocumentsSection {
            version_interval: Duration::ZERO,
            automatic_versions: 20,
            webhook_url: None,
            webhook_secret: None,
            search_index: None,
        }
    }
}
