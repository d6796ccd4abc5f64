//! Injects an I/O error at every disk operation of a batch, each on its own copy of the store and the disk.
//!
//! A random error rarely hits an operation that only a snapshot transfer performs. The copies are discarded, so the run
//! itself is unchanged.

use super::storage::DIRECTORY;
use crate::check::raft::recovered_log;
use holdfast_replica::{StateMachine, Store, StoreCommand, StoreError, StoreOptions};
use holdfast_sim::{check::Violation, disk::SimDisk};
use std::path::Path;

/// A store and its disk, just before a batch is written.
pub(super) struct Branch<S> {
    pub disk: SimDisk,
    pub store: Store<S>,
    pub batch: Vec<StoreCommand<S>>,
    pub options: StoreOptions,
    pub template: S,
}

impl<S: StateMachine> Branch<S> {
    /// Checks that the store returns each error, and that it then recovers from a power cut with its log up to `promised`.
    pub(super) fn fail_each_operation(&self, promised: u64) -> Result<(), Violation> {
        for position in 0.. {
            let mut disk = self.disk.clone();
            disk.fail_after(Some(position));
            let written = self.write(&mut disk);
            if disk.awaits_error() {
                break;
            }

            if written.is_ok() {
                let message = format!(
                    "disk operation {position} of a batch failed, but the store returned success"
                );
                return Err(Violation::new("error-swallowed", message));
            }
            disk.power_cut();
            self.recover(&mut disk, position, promised)?;
        }
        Ok(())
    }

    fn write(&self, disk: &mut SimDisk) -> Result<(), StoreError> {
        let mut store = self.store.clone();
        for command in &self.batch {
            store.write(disk, command.clone())?;
        }
        store.sync(disk).map(drop)
    }

    fn recover(&self, disk: &mut SimDisk, position: u64, promised: u64) -> Result<(), Violation> {
        let errors = disk.counts().errors;
        let options = self.options.clone();
        let template = self.template.clone();
        match Store::open(disk, Path::new(DIRECTORY), options, template) {
            Ok((_, recovered)) => {
                let snapshot = recovered.snapshot.map_or(0, |file| file.meta.index);
                let last = recovered
                    .entries
                    .last()
                    .map_or(snapshot, |entry| entry.index);
                let is_install = |command: &StoreCommand<S>| {
                    matches!(
                        command,
                        StoreCommand::Persist {
                            install: Some(_),
                            ..
                        }
                    )
                };
                // A snapshot may replace a log that conflicts with it.
                if self.batch.iter().any(is_install) {
                    return Ok(());
                }
                recovered_log(self.options.node, last, promised)
            }
            Err(_) if disk.counts().errors > errors => Ok(()),
            Err(error) => {
                let message = format!(
                    "a replica would fail to start after a power cut at disk operation {position} of a batch: {error}"
                );
                Err(Violation::new("recovery", message))
            }
        }
    }
}
