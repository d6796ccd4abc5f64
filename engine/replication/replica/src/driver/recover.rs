//! Opening a replica's files at startup.

use super::disk_task;
use crate::{
    DiskMachine, Mark, Recovered, StateMachine, Store, StoreError, StoreOptions, snapshot,
    storage::exclusion,
};
use holdfast_host::{Disk, UnixTime};
use holdfast_planted::planted;
use std::path::Path;

/// Opens the store, and reconciles the disk state machine with it.
pub(super) fn open<S: StateMachine>(
    disk: &mut dyn Disk,
    now: UnixTime,
    (directory, options): (&Path, StoreOptions),
    template: S,
    machine: Option<&mut (dyn DiskMachine + 'static)>,
) -> Result<(Store<S>, Recovered<S>), StoreError> {
    disk.create_dir(directory)?;
    if let Some(reason) = exclusion::unusable_reason(disk, directory)?
        && !planted!("refusal-forgotten")
    {
        return Err(StoreError::Rejected(reason));
    }
    if let Some((Mark::RolledBack | Mark::Unusable, reason)) = Mark::find(disk, directory)? {
        return Err(StoreError::Inconsistent(reason));
    }

    let (mut store, mut recovered) = Store::open(disk, directory, options, template)?;
    if let Some(machine) = machine
        && let Err(error) = reconcile(disk, now, directory, machine, &mut recovered)
    {
        // The first error is the one to report.
        let _ = store.close(disk, 0);
        let corruption = machine.corruption().or(machine.repairable_corruption());
        return Err(corruption.map_or(error, StoreError::Inconsistent));
    }
    Ok((store, recovered))
}

fn reconcile<S>(
    disk: &mut dyn Disk,
    now: UnixTime,
    directory: &Path,
    machine: &mut dyn DiskMachine,
    recovered: &mut Recovered<S>,
) -> Result<(), StoreError> {
    let mut last = 0;
    if let Some(file) = &recovered.snapshot {
        snapshot::verify_machine_file(disk, directory, &file.meta)?;
        // A crash can occur after a received snapshot is durable and before the state machine adopts its file. This
        // completes the installation.
        disk_task::install(machine, disk, now, directory, file)?;
        last = file.meta.index;
    }

    // An entry is applied only after it is committed and durable in this log.
    let last = recovered.entries.last().map_or(last, |entry| entry.index);
    let applied = machine.applied();
    if applied > last {
        return Err(StoreError::Inconsistent(format!(
            "the log ends at entry {last}, but entry {applied} has been applied"
        )));
    }
    // A leader must not overwrite these entries, because their effects would stay.
    recovered.hard_state.commit = recovered.hard_state.commit.max(applied);
    Ok(())
}
