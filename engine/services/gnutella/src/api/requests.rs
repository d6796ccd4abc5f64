//! The requests of the operations.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! request {
    ($(#[$about:meta])* $name:ident $schema:literal { $($(#[$member_about:meta])* $member:ident: $type:ty,)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[schemars(rename = $schema)]
        pub struct $name {
            $($(#[$member_about])* pub $member: $type,)*
        }
    };
}

request! {
    /// A request without members.
    Nothing "GnutellaNothing" {}
}

request! {
    /// A folder or file to share.
    PathRequest "GnutellaPathRequest" {
        /// Its absolute path on the node.
        path: String,
    }
}

request! {
    /// A blob to share.
    BlobRequest "GnutellaBlobRequest" {
        /// Its id.
        blob: String,
        /// The file name that searches find.
        name: String,
    }
}

request! {
    /// A share to remove, by either its path or its blob.
    UnshareRequest "GnutellaUnshareRequest" {
        /// The path as it was shared.
        path: Option<String>,
        /// The id of the blob.
        blob: Option<String>,
    }
}

request! {
    /// A host to stay connected to.
    PeerRequest "GnutellaPeerRequest" {
        /// Its name or IPv4 address, and its port.
        address: String,
    }
}

request! {
    /// A search to start.
    SearchRequest "GnutellaSearchRequest" {
        /// The words that a file's name must have, or a hash.
        words: String,
    }
}

request! {
    /// A search to read.
    SearchName "GnutellaSearchName" {
        /// Its id.
        id: String,
        /// Wait up to a second for it to end.
        #[serde(default)]
        wait: bool,
    }
}

request! {
    /// A download to start.
    DownloadRequest "GnutellaDownloadRequest" {
        /// The SHA-1 in base32 or hex, a URN, or a magnet link.
        hash: String,
        /// The name for the file. By default the magnet link or the sources give it.
        name: Option<String>,
    }
}

request! {
    /// A download to read.
    DownloadQuery "GnutellaDownloadQuery" {
        /// The SHA-1 of its file.
        hash: String,
        /// Wait up to a second for it to end.
        #[serde(default)]
        wait: bool,
    }
}

request! {
    /// A download to remove.
    DownloadName "GnutellaDownloadName" {
        /// The SHA-1 of its file.
        hash: String,
    }
}
