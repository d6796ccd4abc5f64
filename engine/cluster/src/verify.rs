//! Verifies the data directory of a stopped node, without changing it.

use crate::{
    Catalog,
    data_dir::{DataDirError, Identity, TABLES, check_parts, replica_of},
    quarantine::{HARD_STATE, contains, names, noted_groups},
};
use holdfast_api::launch::{JOURNALS, StateKind};
use holdfast_blobs::BlobId;
use holdfast_host::{Disk, OpenMode};
use holdfast_kv_core::Kv;
use holdfast_replica::verify_replica;
use holdfast_segments::verify_store;
use holdfast_tables::verify_database;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::{fmt::Display, io, path::Path};

/// The result of a verification.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The parts that were verified, such as `replica` and `groups/ledger`.
    pub parts: Vec<String>,
    /// A description of each file that is corrupt, missing or unreadable.
    pub problems: Vec<String>,
    /// The databases that have no checksums yet, because only older versions have opened them.
    pub unverified: Vec<String>,
}

impl Report {
    fn add(&mut self, part: &str, problems: impl IntoIterator<Item = impl Display>) {
        if !self.parts.iter().any(|known| known == part) {
            self.parts.push(part.to_owned());
        }
        self.problems.extend(
            problems
                .into_iter()
                .map(|problem| format!("{part}: {problem}")),
        );
    }

    fn add_database(&mut self, disk: &mut dyn Disk, part: &str, path: &Path) {
        let verified = verify_database(disk, path);
        if let Ok(false) = verified {
            self.unverified.push(path.display().to_string());
        }
        self.add(part, verified.err());
    }
}

/// Reads the logs, snapshots, tables, segments and blobs in `data`, and verifies their checksums.
///
/// # Errors
/// If `data` is not a data directory, or if a node is using it.
pub fn verify(disk: &mut dyn Disk, data: &Path, catalog: &Catalog) -> Result<Report, DataDirError> {
    let failed = |error| DataDirError::Disk {
        path: data.to_owned(),
        error,
    };
    if !contains(disk, data, "identity").map_err(failed)? {
        return Err(failed(io::Error::other(
            "not a data directory: it has no identity file",
        )));
    }
    // A read-only copy cannot be locked, and no node can be using it.
    let lock = match disk.lock(&data.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            return Err(DataDirError::InUse {
                data_dir: data.to_owned(),
            });
        }
        lock => lock.ok(),
    };
    let mut report = Report::default();
    let verified = verify_parts(disk, data, catalog, &mut report);
    lock.into_iter().for_each(|lock| disk.close(lock));
    verified.map(|()| report).map_err(failed)
}

fn verify_parts(
    disk: &mut dyn Disk,
    data: &Path,
    catalog: &Catalog,
    report: &mut Report,
) -> io::Result<()> {
    let identity = match Identity::find(disk, data) {
        Ok(identity) => identity.ok_or(io::ErrorKind::NotFound)?,
        // The other checksums depend on the identity.
        Err(error) => {
            report.add("identity", [error]);
            return Ok(());
        }
    };
    let options = identity.store_options();
    if let Err(error @ DataDirError::PartLost { .. }) = check_parts(disk, data, &identity) {
        report.add("replica", [error]);
    }
    report.add(
        "replica",
        verify_replica(disk, &replica_of(data), options.clone(), &Kv::new()),
    );
    report.add_database(disk, TABLES, &data.join(TABLES));

    let noted = noted_groups(disk, data)?;
    for spec in catalog
        .manifests
        .iter()
        .filter_map(|manifest| manifest.group)
    {
        let part = format!("groups/{}", spec.name);
        let directory = data.join(&part);
        if !contains(disk, &directory, HARD_STATE)? && noted.iter().any(|name| name == spec.name) {
            report.add(&part, ["its files are missing"]);
            continue;
        }
        if names(disk, &directory)?.is_empty() {
            continue;
        }
        report.add(
            &part,
            verify_replica(disk, &directory, options.clone(), &()),
        );
        let files = directory.join(spec.files);
        if !names(disk, &files)?.is_empty() {
            match spec.kind {
                StateKind::Tables => {
                    report.add_database(disk, &part, &files.join(format!("{}.db", spec.name)))
                }
                StateKind::Segments => {
                    report.add(&part, verify_store(disk, &files, identity.cluster_number()))
                }
            }
        }
    }

    for manifest in catalog.manifests {
        let part = format!("{JOURNALS}/{}", manifest.service.name);
        if let Some(verify) = manifest.journal
            && !names(disk, &data.join(&part))?.is_empty()
        {
            report.add(&part, verify(disk, &data.join(&part)).err());
        }
    }

    let blobs = data.join("blobs");
    for name in names(disk, &blobs)? {
        if let Ok(id) = name.parse::<BlobId>() {
            let problem = match sha256(disk, &blobs.join(&name)) {
                Ok(hash) if hash == id.0 => None,
                Ok(_) => Some(format!(
                    "{name} is corrupt: its content does not match its hash"
                )),
                Err(error) => Some(format!("{name}: {error}")),
            };
            report.add("blobs", problem);
        }
    }
    Ok(())
}

fn sha256(disk: &mut dyn Disk, path: &Path) -> io::Result<[u8; 32]> {
    let file = disk.open(path, OpenMode::Read)?;
    let mut hash = Sha256::new();
    let mut buffer = vec![0; 1 << 18];
    let mut offset = 0;
    let hashed = loop {
        match disk.read_at(file, offset, &mut buffer) {
            Ok(0) => break Ok(hash.finalize().into()),
            Ok(read) => {
                hash.update(&buffer[..read]);
                offset += read as u64;
            }
            Err(error) => break Err(error),
        }
    };
    disk.close(file);
    hashed
}
