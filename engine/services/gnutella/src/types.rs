//! The status types that the service reports.

use crate::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A shared directory, file or blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaShare")]
pub struct ShareStatus {
    /// The path on the node. Absent for a blob.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The blob ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blob: Option<String>,
    /// The file name under which the blob appears in searches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether the share comes from `gnutella.folders`.
    pub is_configured: bool,
    /// Whether a requested scan is still in progress.
    pub is_scanning: bool,
    /// The number of bytes that the scan has yet to hash.
    pub unhashed_bytes: u64,
    /// The number of shared files.
    pub files: u64,
    /// The total size of the shared files, in bytes.
    pub bytes: u64,
    /// The number of skipped files and directories, not counting hidden ones.
    pub skipped: u64,
    /// The first few skipped entries, each with the reason.
    pub reasons: Vec<String>,
}

/// A file that the node shares.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaFile")]
pub struct SharedEntry {
    /// The file's index, as used in `/get/INDEX/NAME`.
    pub index: u64,
    /// The file name.
    pub name: String,
    /// The size in bytes.
    pub size: u64,
    /// The SHA-1 in base32.
    pub hash: String,
}

/// A host that advertises a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaSource")]
pub struct FoundSource {
    /// The host's address.
    pub address: String,
    /// The file name on this host.
    pub name: String,
    /// The file size that the host reports.
    pub size: u64,
    /// Whether the host is unreachable and needs a push request.
    pub needs_push: bool,
}

/// A file found by a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaFound")]
pub struct Found {
    /// The SHA-1 in base32.
    pub hash: String,
    /// The name that most sources report.
    pub name: String,
    /// The size that most sources report.
    pub size: u64,
    /// The hosts that have the file.
    pub sources: Vec<FoundSource>,
}

/// A search and its results so far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaSearch")]
pub struct SearchStatus {
    /// The search ID. The node keeps the last 32 searches.
    pub id: String,
    /// The search words or hash.
    pub words: String,
    /// Whether the node has stopped waiting for results.
    pub is_over: bool,
    /// Whether no ultrapeer ran the search, because each was unresponsive, rejected it, or disconnected.
    pub is_unserved: bool,
    /// The files found, in descending order of source count.
    pub results: Vec<Found>,
}

/// The state of a download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "GnutellaDownloadState")]
pub enum DownloadState {
    /// Waiting for other downloads to finish.
    Queued,
    /// No source is currently available.
    Searching,
    /// Chunks are being transferred.
    Fetching,
    /// The node is verifying the file's hash.
    Checking,
    /// The file is verified and synced to disk.
    Done,
    /// The download failed. Requesting the same hash again resumes it.
    Failed,
}

impl DownloadState {
    pub(crate) const NAMED: [(&str, DownloadState); 6] = [
        ("queued", DownloadState::Queued),
        ("searching", DownloadState::Searching),
        ("fetching", DownloadState::Fetching),
        ("checking", DownloadState::Checking),
        ("done", DownloadState::Done),
        ("failed", DownloadState::Failed),
    ];

    /// Returns whether the download is done or has failed.
    pub fn is_over(self) -> bool {
        matches!(self, DownloadState::Done | DownloadState::Failed)
    }
}

/// The state of a download source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "GnutellaSourceState")]
pub enum SourceState {
    /// The source has not failed.
    Ready,
    /// The source has no free upload slot.
    Busy,
    /// The last request failed and will be retried.
    Failing,
    /// The source is not retried unless a search finds it again.
    Gone,
    /// The source sent corrupt data and is not used again.
    Lied,
}

/// A source of a download.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaDownloadSource")]
pub struct SourceStatus {
    /// The source's address.
    pub address: String,
    /// The source's state.
    pub state: SourceState,
    /// The number of bytes received from the source.
    pub bytes: u64,
    /// The reason for the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A download.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaDownload")]
pub struct DownloadStatus {
    /// The SHA-1 of the file in base32.
    pub hash: String,
    /// The name of the file.
    pub name: String,
    /// The download's state.
    pub state: DownloadState,
    /// The file size, once a source has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The number of bytes downloaded so far.
    pub bytes: u64,
    /// The path of the completed file on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The reason for the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The sources seen since the node started.
    pub sources: Vec<SourceStatus>,
}

/// An open peer connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaLink")]
pub struct LinkStatus {
    /// The peer's address.
    pub address: String,
    /// The peer's role.
    pub role: Role,
    /// The peer's user agent.
    pub agent: String,
    /// Whether the peer initiated the connection.
    pub is_incoming: bool,
    /// Whether the peer has sent its query routing table.
    pub has_table: bool,
    /// The age of the connection, in seconds.
    pub seconds: u64,
    /// Seconds since the last message from the peer. An idle connection receives one about every minute.
    pub silent_seconds: u64,
    /// Bytes received.
    pub received_bytes: u64,
    /// Bytes sent.
    pub sent_bytes: u64,
}

/// A closed connection or a failed connection attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaEndedLink")]
pub struct EndedLink {
    /// The peer's address or host name.
    pub address: String,
    /// The reason.
    pub reason: String,
    /// Seconds since the connection ended.
    pub seconds_ago: u64,
    /// The number of times that the connection ended for this reason.
    pub times: u64,
}

/// The node's role and connections in the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaPeers")]
pub struct PeersStatus {
    /// The address that the node listens on.
    pub address: String,
    /// The node's role.
    pub role: Role,
    /// The persistent peers.
    pub configured: Vec<String>,
    /// The open connections.
    pub links: Vec<LinkStatus>,
    /// Recent disconnects and failed connection attempts, newest first.
    pub ended: Vec<EndedLink>,
}
