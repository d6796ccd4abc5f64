//! Verification of a replica's files: in the background while it runs, or all at once while it is stopped.

use crate::{
    Consistency, Mark, ReplicaHandle, RequestError, StateMachine, StoreError, StoreOptions,
    check_files, snapshot,
    state::control::Control,
    storage::store::{log_options, peek_hard_state},
};
use holdfast_host::Disk;
use holdfast_log::{LogError, RegisterError, Verifier};
use holdfast_raft::Index;
use std::{
    io,
    path::{Path, PathBuf},
    sync::atomic::Ordering,
    time::Duration,
};

/// The number of bytes that a disk state machine verifies while its commands wait.
const SCRUB_STEP_BYTES: u64 = 1 << 20;
/// The delay before an error is confirmed by a second pass. The first may have overlapped with a truncation.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(500);

/// A read-only pass over a replica's hard state, log and snapshot.
struct FileVerifier {
    directory: PathBuf,
    group: u64,
    log: Verifier,
    snapshot: Option<(u64, u64)>,
}

impl FileVerifier {
    fn new(
        disk: &mut dyn Disk,
        directory: &Path,
        options: &StoreOptions,
    ) -> Result<Self, StoreError> {
        check_files(disk, directory, options)?;
        let commit = peek_hard_state(disk, directory, options)?.commit;
        let snapshot = snapshot::list_names(disk, directory)?.pop();
        // Entries that the snapshot covers need not be in the log.
        let is_covered = snapshot.is_some_and(|(index, _)| index >= commit);
        let known_durable = if is_covered { 0 } else { commit };
        Ok(FileVerifier {
            directory: directory.to_owned(),
            group: options.group,
            log: Verifier::new(
                disk,
                &directory.join("log"),
                log_options(options),
                known_durable,
            )?,
            snapshot,
        })
    }

    /// Verifies one file. Returns its size, or `None` if none remains.
    fn step(&mut self, disk: &mut dyn Disk) -> Result<Option<u64>, StoreError> {
        let verified = match self.snapshot.take() {
            Some(name) => snapshot::verify_file(disk, &self.directory, self.group, name).map(Some),
            None => self.log.step(disk).map_err(StoreError::from),
        };
        match verified {
            // A compaction has removed the file.
            Err(StoreError::Disk(source) | StoreError::Log(LogError::Io { source, .. }))
                if source.kind() == io::ErrorKind::NotFound =>
            {
                Ok(Some(0))
            }
            verified => verified,
        }
    }
}

/// Verifies all files of a stopped replica, except those of its disk state machine, and changes nothing. Returns the
/// problems. `options.group` is taken from the hard state.
pub fn verify_replica<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    mut options: StoreOptions,
    template: &S,
) -> Vec<StoreError> {
    if let Err(StoreError::Register(RegisterError::WrongIdentity {
        found, expected, ..
    })) = peek_hard_state(disk, directory, &options)
    {
        options.group ^= found ^ expected;
    }
    let mut problems = Vec::new();
    match Mark::find(disk, directory) {
        Ok(mark) => problems.extend(mark.map(|(_, reason)| StoreError::Inconsistent(reason))),
        Err(error) => problems.push(error.into()),
    }
    let mut files = match FileVerifier::new(disk, directory, &options) {
        Ok(files) => files,
        Err(error) => {
            problems.push(error);
            return problems;
        }
    };

    if let Some(name) = files.snapshot.take() {
        let loaded = snapshot::load(disk, directory, options.group, name, template);
        let verified = loaded.and_then(|(file, state)| {
            snapshot::verify_machine_file(disk, directory, &file.meta)?;
            Ok(state.files().map_or(Ok(()), |files| files.verify())?)
        });
        problems.extend(verified.err());
    }
    while let Some(verified) = files.step(disk).transpose() {
        problems.extend(verified.err());
    }
    problems
}

impl<S: StateMachine> ReplicaHandle<S> {
    /// Reads and verifies all of this replica's files, at an average of at most `bytes_per_second`. Returns the size
    /// of the state machines' files. Findings are reported by [`corruption`](Self::corruption).
    pub async fn scrub(&self, bytes_per_second: u64) -> Result<u64, RequestError> {
        let pace = |bytes: u64| {
            let seconds = bytes as f64 / bytes_per_second.max(1) as f64;
            self.host.sleep(Duration::from_secs_f64(seconds))
        };

        for is_confirmation in [false, true] {
            let (directory, options) = (*self.files).clone();
            let mut files = self
                .host
                .blocking(move |disk| FileVerifier::new(disk, &directory, &options))
                .await;
            let error = loop {
                let mut verifier = match files {
                    Ok(verifier) => verifier,
                    Err(error) => break Some(error),
                };
                let (verifier, step) = self
                    .host
                    .blocking(move |disk| {
                        let step = verifier.step(disk);
                        (verifier, step)
                    })
                    .await;
                let Some(step) = step.transpose() else {
                    break None;
                };
                let bytes = *step.as_ref().unwrap_or(&0);
                files = step.map(|_| verifier);
                pace(bytes).await;
            };
            match error {
                None => break,
                Some(error) if is_confirmation => self.record_scrub_error(&error),
                Some(_) => self.host.sleep(CONFIRMATION_DELAY).await,
            }
        }

        let machine = self.read(Consistency::Stale).await?;
        let total = machine.files().map_or(0, |files| files.file_bytes());
        if total > 0 {
            let verify =
                move |_: &mut dyn Disk| machine.files().map_or(Ok(()), |files| files.verify());
            if let Err(error) = self.host.blocking(verify).await {
                self.record_scrub_error(&error.into());
            }
            pace(total).await;
        }

        let mut offset = 0;
        loop {
            let step = self.disk.call(Consistency::Stale, move |access| {
                access.machine.scrub(access.disk, offset, SCRUB_STEP_BYTES)
            });
            match step.await? {
                Ok(Some(next)) => pace(next - std::mem::replace(&mut offset, next)).await,
                Ok(None) => return Ok(total + offset),
                Err(error) => {
                    self.record_scrub_error(&error.into());
                    return Ok(total + offset);
                }
            }
        }
    }

    fn record_scrub_error(&self, error: &StoreError) {
        if error.is_corruption() {
            self.findings.note_corruption(error)
        } else {
            tracing::warn!(target: "holdfast_replica::verify", %error, "the scrub cannot verify a file")
        }
    }

    /// Returns the first corruption that a read or a scrub has found in this replica's files.
    pub fn corruption(&self) -> Option<String> {
        self.findings.corruption.get().cloned()
    }

    /// Returns whether the replica has stopped because the leader lacks entries that it had committed.
    pub fn is_contradicted(&self) -> bool {
        self.findings.is_contradicted.load(Ordering::Relaxed)
    }

    /// Makes all members hash their state at one log index. A replica that a majority contradicts stops, and is
    /// [marked](Mark::Unusable). Each disk state machine applies no commands while it is hashed.
    pub async fn compare(&self) -> Result<(), RequestError> {
        let build = self.port.link().node.build.load(Ordering::Relaxed);
        self.control(Control::Compare { build }).await
    }

    /// Returns the index of the last comparison, if the members' states differed and none had a majority.
    pub fn split_at(&self) -> Option<Index> {
        *self
            .findings
            .split_at
            .lock()
            .expect("no panic under this lock")
    }
}
