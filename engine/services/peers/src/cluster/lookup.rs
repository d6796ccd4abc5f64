//! Lookup of the cluster's item.

use super::{ItemName, RosterError, SignedRoster};
use crate::{DhtError, DhtHandle, Via};
use holdfast_host::{Disk, read_file};
use holdfast_kademlia::Request;
use std::{io, path::Path};

/// Maximum size of a file with a signed list: an item plus its bencode framing.
const MAX_FILE_BYTES: u64 = 2 << 10;

/// An error from looking up the item.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookError {
    /// The DHT request failed.
    #[error(transparent)]
    Dht(#[from] DhtError),
    /// None of the responding nodes has the item.
    #[error("the cluster's item was not found on any of the {replies} nodes that responded")]
    Missing {
        /// The number of nodes that responded.
        replies: u32,
    },
    /// The item is validly signed, but is not a valid member list.
    #[error(transparent)]
    Unusable(#[from] Unusable),
}

/// An item that has a valid signature but cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cluster's item (sequence {sequence}) is unusable: {error}")]
pub struct Unusable {
    /// Its sequence number.
    pub sequence: i64,
    /// The reason why it cannot be used.
    pub error: RosterError,
}

/// Returns the newest item in the DHT. Items signed with another key are discarded on receipt.
pub async fn look(dht: &DhtHandle, name: &ItemName) -> Result<SignedRoster, LookError> {
    let request = Request::Get {
        target: name.target(),
        salt: name.salt.as_bytes().to_vec(),
        is_mutable: true,
    };
    let outcome = dht.run_via(Via::Any, request).await?;
    let found = outcome
        .item
        .and_then(|item| Some((item.value, item.version?)));
    let Some((value, (sequence, signature))) = found else {
        let replies = outcome.reports.iter().map(|report| report.replies).sum();
        return Err(LookError::Missing { replies });
    };
    let signed = SignedRoster::of_checked(value, sequence, signature);
    signed.map_err(|error| Unusable { sequence, error }.into())
}

/// Loads the list cached in the data directory. If it is corrupt or signed with another key, logs a warning and returns
/// `None`.
pub fn load(disk: &mut dyn Disk, file: &Path, name: &ItemName) -> Option<SignedRoster> {
    let message = match read_file(disk, file, MAX_FILE_BYTES) {
        Ok(bytes) => match SignedRoster::from_file(&bytes, name) {
            Some(signed) => return Some(signed),
            None => "the file is corrupt, or belongs to a different cluster key".to_owned(),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => error.to_string(),
    };
    tracing::warn!(file = %file.display(), fault = message, "cannot use the cached member list");
    None
}
