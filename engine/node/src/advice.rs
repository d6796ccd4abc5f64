//! Advice for an operator whose node failed.

use holdfast_api::launch::LaunchError;
use holdfast_cluster::{bootstrap::JoinError, data_dir::DataDirError};
use holdfast_replica::{StartError, StoreError, advises_empty_directory};
use holdfast_runtime::LaunchFailure;
use holdfast_tables::DatabaseError;
use std::{error::Error, io};

/// Returns advice for a node that failed to start, unless the error's message already includes it.
pub fn advice(failure: &LaunchFailure) -> Option<String> {
    match failure {
        LaunchFailure::Config(_) => None,
        LaunchFailure::Credential(error) if error.detail.contains(PERMISSION_DENIED) => {
            Some("Change the file's owner to the user who runs the node (chown)".to_owned())
        }
        LaunchFailure::Credential(_) => None,
        LaunchFailure::Listen { error, .. } => Some(on_listen("--listen, node.listen", error)),
        LaunchFailure::Join(error) => on_join(error),
        LaunchFailure::Tables {
            error: DatabaseError::Disk(error),
            ..
        } if error.kind() == io::ErrorKind::Unsupported => None,
        LaunchFailure::Tables { .. } => on_stored_data(&failure.to_string()),
        LaunchFailure::Service(LaunchError::Listen { key, error, .. }) => {
            Some(on_listen(key, error))
        }
        LaunchFailure::Service(LaunchError::Service(error)) => on_service(error.as_ref()),
    }
}

fn on_listen(key: &str, error: &io::Error) -> String {
    let reason = match error.kind() {
        io::ErrorKind::AddrInUse => {
            "Another program or node is using that address: stop it, or choose another address"
        }
        io::ErrorKind::AddrNotAvailable => {
            "This machine does not have that address: choose a local address, or 0.0.0.0"
        }
        io::ErrorKind::PermissionDenied => {
            "Ports below 1024 require privileges: choose a higher port"
        }
        _ => "Choose another address",
    };
    format!("{reason} ({key})")
}

fn on_join(error: &JoinError) -> Option<String> {
    match error {
        JoinError::DataDir(error) => on_data_dir(error),
        JoinError::Replica(StartError::Listen { error, .. }) => {
            Some(on_listen("--peer-listen, node.peer_listen", error))
        }
        JoinError::Replica(StartError::Store {
            error: StoreError::Rejected(_),
            ..
        }) => None,
        JoinError::Replica(StartError::Store { .. }) => on_stored_data(&error.to_string()),
        JoinError::OtherData { .. } | JoinError::BeganAnew { .. } => {
            Some(RESTORED_ADVICE.to_owned())
        }
        _ => None,
    }
}

fn on_service(error: &(dyn Error + Send + Sync + 'static)) -> Option<String> {
    #[cfg(feature = "gnutella")]
    if let Some(holdfast_gnutella_service::StartError::Listen { error, .. }) = error.downcast_ref()
    {
        return Some(on_listen("gnutella.listen", error));
    }
    on_data_dir(error.downcast_ref()?)
}

fn on_data_dir(error: &DataDirError) -> Option<String> {
    match error {
        DataDirError::OtherCluster {
            found,
            found_id,
            expected,
            ..
        } if found == expected => {
            let id = u64::from_str_radix(found_id, 16).ok()?;
            Some(format!(
                "Start with cluster.id = {id}, or with another data directory"
            ))
        }
        DataDirError::OtherCluster { found, .. } => Some(format!(
            "Start with --cluster-name {found} (cluster.name), or with another data directory"
        )),
        DataDirError::OtherNode { found, .. } => Some(format!(
            "Start with --id {found} (node.id), or with another data directory"
        )),
        DataDirError::OtherFormat { .. } => {
            Some("Use the version of the engine that wrote it".to_owned())
        }
        DataDirError::Replica {
            error: StoreError::Rejected(_),
            ..
        } => None,
        DataDirError::PartLost { .. } => Some(MISSING_PART_ADVICE.to_owned()),
        DataDirError::Disk { .. } => advice_on_storage(&error.to_string()),
        DataDirError::Corrupt { .. } | DataDirError::Replica { .. } => {
            on_stored_data(&error.to_string())
        }
        _ => None,
    }
}

/// Returns advice for files that cannot be read: the disk has failed, or they are corrupt.
fn on_stored_data(message: &str) -> Option<String> {
    if let Some(advice) = advice_on_storage(message) {
        return Some(advice);
    }
    if advises_empty_directory(message) {
        return None;
    }
    Some(CORRUPTION_ADVICE.to_owned())
}

const RESTORED_ADVICE: &str = "However, if this directory was restored from a backup, keep it: stop those nodes, and give them empty directories";

/// The operating system's text for `EACCES`. An error of a certificate has only the text.
const PERMISSION_DENIED: &str = "Permission denied";

const CORRUPTION_ADVICE: &str = "If its files are corrupt, keep this directory and start the node with an empty one and the --peer list: the other \
 members will replicate the data to it. For a single-member cluster, run `engine restore` with the latest backup";

const MISSING_PART_ADVICE: &str = "Put it back if it was moved. Otherwise move this directory away and start the node with an empty one and the --peer \
 list. For a single-member cluster, run `engine restore` with the latest backup";

/// Returns advice for a disk failure. It matches on text, because a running node reports failures only as text.
pub fn advice_on_storage(failure: &str) -> Option<String> {
    const FULL: &str = "The disk is full. Free up space without deleting any file in the data directory, then restart the node: no \
     acknowledged write is lost";
    const DENIED: &str = "The user who runs the node must own the data directory and its contents (chown -R); alternatively, choose another \
     directory (--data)";
    let advice_by_fragment = [
        (" is corrupt", CORRUPTION_ADVICE),
        ("No space left", FULL),
        ("disk is full", FULL),
        ("quota exceeded", FULL),
        (PERMISSION_DENIED, DENIED),
        (
            "Read-only file system",
            "Choose a data directory on a writable disk (--data)",
        ),
        (
            "ot a directory",
            "The data directory's path refers to a file: choose another path (--data)",
        ),
        (
            "Too many open files",
            "Raise the limit (ulimit -n, or LimitNOFILE in systemd)",
        ),
    ];
    let found = advice_by_fragment
        .iter()
        .find(|(fragment, _)| failure.contains(fragment));
    found.map(|(_, advice)| (*advice).to_owned())
}
