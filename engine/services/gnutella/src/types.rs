//! The states that the service reports.

use crate::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A shared folder, file or blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaShare")]
pub struct ShareStatus {
    /// The path on the node, unless it is a blob.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The id of the blob.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blob: Option<String>,
    /// The name under which the blob is found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// It comes from `gnutella.folders`.
    pub is_configured: bool,
    /// A scan that was asked for is not complete.
    pub is_scanning: bool,
    /// The bytes that the scan has still to hash.
    pub unhashed_bytes: u64,
    /// The number of files that it offers.
    pub files: u64,
    /// Their total length.
    pub bytes: u64,
    /// The number of files and folders that were left out. Hidden ones do not count.
    pub skipped: u64,
    /// The first of those, each with its reason.
    pub reasons: Vec<String>,
}

/// A file that the node offers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaFile")]
pub struct SharedEntry {
    /// Its number in `/get/INDEX/NAME`.
    pub index: u64,
    /// Its name.
    pub name: String,
    /// Its length in bytes.
    pub size: u64,
    /// Its SHA-1 in base32.
    pub hash: String,
}

/// A host that says it has a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaSource")]
pub struct FoundSource {
    /// Its address.
    pub address: String,
    /// Its name for the file.
    pub name: String,
    /// The length that it claims.
    pub size: u64,
    /// It cannot be called, and must be asked to call back.
    pub needs_push: bool,
}

/// A file that a search found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaFound")]
pub struct Found {
    /// Its SHA-1 in base32.
    pub hash: String,
    /// The name that most sources give.
    pub name: String,
    /// The length that most sources claim.
    pub size: u64,
    /// The hosts that have it.
    pub sources: Vec<FoundSource>,
}

/// A search and its results so far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaSearch")]
pub struct SearchStatus {
    /// Its id. The node keeps the last 32 searches.
    pub id: String,
    /// The words or the hash that it looks for.
    pub words: String,
    /// The node waits for no more results.
    pub is_over: bool,
    /// No ultrapeer has carried the search out: they were silent, refused it, or went away.
    pub is_unserved: bool,
    /// The files, those with the most sources first.
    pub results: Vec<Found>,
}

/// The stage of a download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "GnutellaDownloadState")]
pub enum DownloadState {
    /// It waits for other downloads to end.
    Queued,
    /// It has no source that can be asked now.
    Searching,
    /// Pieces are under way.
    Fetching,
    /// The node compares the file with its hash.
    Checking,
    /// The file is verified and synced.
    Done,
    /// The node gave up. Another request for the hash resumes it.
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

    /// Whether the download is done or has failed.
    pub fn is_over(self) -> bool {
        matches!(self, DownloadState::Done | DownloadState::Failed)
    }
}

/// A download's experience with a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "GnutellaSourceState")]
pub enum SourceState {
    /// It has not failed.
    Ready,
    /// It has no free upload slot.
    Busy,
    /// Its last request failed, and it is asked again.
    Failing,
    /// It is not asked again unless a search finds it.
    Gone,
    /// It sent wrong bytes, and is not asked again.
    Lied,
}

/// A source of a download.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaDownloadSource")]
pub struct SourceStatus {
    /// Its address.
    pub address: String,
    /// Its state.
    pub state: SourceState,
    /// The bytes that it has sent.
    pub bytes: u64,
    /// The reason for its state.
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
    /// Its stage.
    pub state: DownloadState,
    /// The length of the file, once a source has told it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The bytes that the node has.
    pub bytes: u64,
    /// The path of the finished file on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The reason why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Its sources since the node started.
    pub sources: Vec<SourceStatus>,
}

/// An open link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaLink")]
pub struct LinkStatus {
    /// The address of the other node.
    pub address: String,
    /// Its role.
    pub role: Role,
    /// The name of its program.
    pub agent: String,
    /// The other node called.
    pub is_incoming: bool,
    /// It has told which words its files have.
    pub has_table: bool,
    /// The age of the link.
    pub seconds: u64,
    /// The time since its last message. An idle link has one about every minute.
    pub silent_seconds: u64,
    /// The bytes that came in.
    pub received_bytes: u64,
    /// The bytes that went out.
    pub sent_bytes: u64,
}

/// A link that closed, or a call that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaEndedLink")]
pub struct EndedLink {
    /// The address or name of the other node.
    pub address: String,
    /// The reason.
    pub reason: String,
    /// The time since then.
    pub seconds_ago: u64,
    /// The number of times that it ended for this reason.
    pub times: u64,
}

/// The node's place in the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GnutellaPeers")]
pub struct PeersStatus {
    /// The address that the node listens on.
    pub address: String,
    /// Its role.
    pub role: Role,
    /// The hosts that it stays connected to.
    pub configured: Vec<String>,
    /// The open links.
    pub links: Vec<LinkStatus>,
    /// Recent closes and failed calls, the newest first.
    pub ended: Vec<EndedLink>,
}
