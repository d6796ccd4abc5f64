//! Request types of the API.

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
    /// An empty request.
    Nothing "GnutellaNothing" {}
}

request! {
    /// A directory or file to share.
    PathRequest "GnutellaPathRequest" {
        /// The absolute path on the node.
        path: String,
    }
}

request! {
    /// A blob to share.
    BlobRequest "GnutellaBlobRequest" {
        /// The blob ID.
        blob: String,
        /// The file name under which the blob appears in searches.
        name: String,
    }
}

request! {
    /// A share to remove, identified by either path or blob ID.
    UnshareRequest "GnutellaUnshareRequest" {
        /// The path as it was shared.
        path: Option<String>,
        /// The blob ID.
        blob: Option<String>,
    }
}

request! {
    /// A persistent peer.
    PeerRequest "GnutellaPeerRequest" {
        /// The host name or IPv4 address, with a port.
        address: String,
    }
}

request! {
    /// A search to start.
    SearchRequest "GnutellaSearchRequest" {
        /// The words that a file name must contain, or a hash.
        words: String,
    }
}

request! {
    /// A search to read.
    SearchName "GnutellaSearchName" {
        /// The search ID.
        id: String,
        /// Whether to wait up to one second for the search to finish.
        #[serde(default)]
        wait: bool,
    }
}

request! {
    /// A download to start.
    DownloadRequest "GnutellaDownloadRequest" {
        /// The SHA-1 in base32 or hex, a URN, or a magnet link.
        hash: String,
        /// The file name. Defaults to the name from the magnet link or the sources.
        name: Option<String>,
    }
}

request! {
    /// A download to read.
    DownloadQuery "GnutellaDownloadQuery" {
        /// The SHA-1 of the file.
        hash: String,
        /// Whether to wait up to one second for the download to finish.
        #[serde(default)]
        wait: bool,
    }
}

request! {
    /// A download to remove.
    DownloadName "GnutellaDownloadName" {
        /// The SHA-1 of the file.
        hash: String,
    }
}
