use serde::{Deserialize, Serialize};

/// Longest name of a document, bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// Largest document, bytes as it is stored.
pub const MAX_DOCUMENT_BYTES: usize = 32 << 20;
/// Largest document that is stored, bytes. Nodes take updates up to [`MAX_DOCUMENT_BYTES`], each by what it knows: together they may be
/// more, and what people at other nodes have typed must not be refused for that.
pub const MAX_STORED_BYTES: usize = 2 * MAX_DOCUMENT_BYTES;
/// Longest name of a version, bytes.
pub const MAX_VERSION_BYTES: usize = 256;
/// Most versions of one document.
pub const MAX_VERSIONS: usize = 100;
/// Largest update, bytes.
pub const MAX_UPDATE_BYTES: usize = 7 << 20;

/// A change of documents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Adds updates, in the format of Yjs.
    Append {
        /// The document, which is made if there is none.
        name: String,
        /// The updates.
        updates: Vec<Vec<u8>>,
    },
    /// Deletes a document.
    Delete {
        /// Its name.
        name: String,
    },
    /// Keeps a document as it is now.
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

/// Why a [`Command`] was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DocumentsError {
    /// Its name is too long, or empty.
    #[error("a document name must be 1 to {MAX_NAME_BYTES} bytes long")]
    Name,
    /// An update is none.
    #[error("invalid Yjs update: {0}")]
    Malformed(String),
    /// The document would be too large.
    #[error("a document cannot exceed {MAX_DOCUMENT_BYTES} bytes")]
    TooLarge,
    /// It is of a copy of a document that was deleted.
    #[error("the document was deleted: start again with a new local copy")]
    Deleted,
    /// There is none of this name.
    #[error("document not found")]
    NotFound,
    /// The version's name is too long, or empty.
    #[error("a version name must be 1 to {MAX_VERSION_BYTES} bytes long")]
    VersionName,
    /// There is one of this name.
    #[error("a version with this name already exists: `forget` it first, or choose another name")]
    VersionExists,
    /// There are too many.
    #[error("a document can have at most {MAX_VERSIONS} versions: `forget` one first")]
    TooManyVersions,
    /// There is no version of this name.
    #[error("version not found")]
    NoVersion,
}
