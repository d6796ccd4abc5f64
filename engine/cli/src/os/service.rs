//! Support for running as a system service: systemd notifications, SIGHUP, and data directory permissions.

use std::{
    fs, io,
    os::unix::{
        fs::{MetadataExt, PermissionsExt, lchown},
        net::{SocketAddr, UnixDatagram},
    },
    path::Path,
};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The user ID of root.
const ROOT: u32 = 0;
/// Name prefixes of the entries in a data directory.
const DATA_DIR_PREFIXES: [&str; 15] = [
    "lock",
    "identity",
    "replica",
    "groups",
    "tables.db",
    "blobs",
    "warc",
    "journal",
    "dht",
    "gnutella",
    "peers",
    "roster",
    "quarantine",
    "pause-after-recovery",
    "lost+found",
];

/// Reports the service state to systemd, if systemd requested notifications (`Type=notify`, sd_notify(3)).
pub fn notify(state: &str) {
    let Some(socket) = super::environment("NOTIFY_SOCKET") else {
        return;
    };
    let sent = address_of(&socket).and_then(|address| {
        let sender = UnixDatagram::unbound()?;
        sender.set_nonblocking(true)?;
        sender.send_to_addr(state.as_bytes(), &address)
    });
    if let Err(error) = sent {
        tracing::warn!(socket, %error, "cannot notify systemd");
    }
}

fn address_of(socket: &str) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// Installs a SIGHUP handler immediately.
pub fn hangups() -> Signal {
    signal(SignalKind::hangup()).expect("the process may handle its signals")
}

/// Revokes other users' access to a data directory that was created externally or by an earlier version. A directory
/// that contains unrelated files is left unchanged.
pub fn keep_private(directory: &Path) {
    let Ok(mode) = directory.metadata().map(|found| found.permissions().mode()) else {
        return;
    };
    if mode & 0o077 == 0 {
        return;
    }
    let has_only_data = fs::read_dir(directory)
        .is_ok_and(|mut all| all.all(|entry| entry.is_ok_and(|entry| is_data_dir_entry(&entry))));
    let private = fs::Permissions::from_mode(mode & !0o077);
    let directory_name = directory.display();
    if has_only_data && fs::set_permissions(directory, private).is_ok() {
        tracing::info!(data_dir = %directory_name, "revoked other users' access to the data directory");
    } else if mode & 0o007 != 0 {
        tracing::warn!(data_dir = %directory_name, "the data directory is accessible to other users: give the node a dedicated directory with mode 700");
    }
}

/// Whether a file is world-readable.
pub fn is_public(file: &Path) -> bool {
    file.metadata()
        .is_ok_and(|found| found.permissions().mode() & 0o004 != 0)
}

/// Checks that the process can create files in a data directory, or create the directory itself. Leaves nothing behind.
pub fn check_writable(directory: &Path) -> io::Result<()> {
    let existing = directory.ancestors().find(|directory| directory.is_dir());
    tempfile::tempfile_in(existing.unwrap_or(Path::new("."))).map(drop)
}

/// Transfers root-owned files in a data directory to the owner of `model`, so that root can operate on a service's
/// directory.
pub fn give_to_owner(directory: &Path, model: &Path) -> io::Result<()> {
    let owner = model.metadata()?;
    if owner.uid() == ROOT {
        return Ok(());
    }
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if is_data_dir_entry(&entry) && entry.file_name() != "lost+found" {
            chown_tree(&entry, &owner)?;
        }
    }
    Ok(())
}

/// Changes the owner of all root-owned files at or below an entry. Symlinks are not followed.
fn chown_tree(entry: &fs::DirEntry, owner: &fs::Metadata) -> io::Result<()> {
    let found = entry.metadata()?;
    if found.is_dir() {
        fs::read_dir(entry.path())?.try_for_each(|inner| chown_tree(&inner?, owner))?;
    }
    match found.uid() {
        ROOT => lchown(entry.path(), Some(owner.uid()), Some(owner.gid())),
        _ => Ok(()),
    }
}

/// Returns whether an entry's name belongs in a data directory.
fn is_data_dir_entry(entry: &fs::DirEntry) -> bool {
    let name = entry.file_name();
    DATA_DIR_PREFIXES
        .iter()
        .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
}
