//! The commands, outcomes and errors of the service.

use serde::{Deserialize, Serialize};

/// The maximum length of a document name, in bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// The maximum stored size of a document, in bytes.
pub const MAX_DOCUMENT_BYTES: usize = 32 << 20;
/// The hard limit on a document's stored size, in bytes. Each node checks updates against [`MAX_DOCUMENT_BYTES`] using
/// its local state, so concurrent updates can exceed that limit together, and edits that other nodes already accepted
/// must not be rejected.
pub const MAX_STORED_BYTES: usize = 2 * MAX_DOCUMENT_BYTES;
/// The maximum length of a version name, in bytes.
pub const MAX_VERSION_BYTES: usize = 256;
/// The maximum number of versions per document.
pub const MAX_VERSIONS: usize = 100;
/// The maximum size of an update that is stored by a single command, in bytes.
pub const MAX_UPDATE_BYTES: usize = 7 << 20;

/// Checks a document's name.
pub fn check_name(name: &str) -> Result<(), DocumentsError> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES {
        return Err(DocumentsError::Name);
    }
    Ok(())
}

/// A replicated command that changes documents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Appends Yjs updates.
    Append {
        /// The document, which is created if it does not exist.
        name: String,
        /// The updates.
        updates: Vec<Vec<u8>>,
    },
    /// Deletes a document.
    Delete {
        /// The document.
        name: String,
    },
    /// Saves the current state of a document as a version.
    Keep {
        /// The document.
        name: String,
        /// The name of the version.
        version: String,
    },
    /// Deletes a version.
    Forget {
        /// The document.
        name: String,
        /// The name of the version.
        version: String,
    },
}

/// The result of a [`Command`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome;

/// The reason a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DocumentsError {
    /// The document name is empty or too long.
    #[error("a document name must be 1 to {MAX_NAME_BYTES} bytes long")]
    Name,
    /// An update is not a valid Yjs update.
    #[error("invalid Yjs update: {0}")]
    Malformed(String),
    /// The document would be too large.
    #[error("a document cannot exceed {MAX_DOCUMENT_BYTES} bytes")]
    TooLarge,
    /// The update comes from a local copy of a deleted document.
    #[error("the document was deleted: start again with a new local copy")]
    Deleted,
    /// The document does not exist.
    #[error("document not found")]
    NotFound,
    /// The version's name is too long, or empty.
    #[error("a version name must be 1 to {MAX_VERSION_BYTES} bytes long")]
    VersionName,
    /// A version with this name already exists.
    #[error("a version with this name already exists: `forget` it first, or choose another name")]
    VersionExists,
    /// The document already has the maximum number of versions.
    #[error("a document can have at most {MAX_VERSIONS} versions: `forget` one first")]
    TooManyVersions,
    /// The version does not exist.
    #[error("version not found")]
    NoVersion,
}
