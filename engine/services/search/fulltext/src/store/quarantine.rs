//! Limits the effect of a corrupt file to its index, where no other replica can supply the file.
//!
//! The log may hold acknowledged changes that the index cannot apply. They are saved with the store, and applied by the
//! first start that can read the file, so that nothing is lost.

use super::{Store, parse};
use crate::{
    ConditionalWrite, Error, ErrorKind, Written,
    definition::Format,
    index::{Deferred, Index, Quarantine},
    reading,
};
use holdfast_host::Disk;
use holdfast_segments::SegmentsError;

impl Quarantine {
    pub(super) fn new(index: &str, cause: &SegmentsError) -> Quarantine {
        let message = format!(
            "index [{index}] is unavailable: {cause}. Replace the file and restart the node, or delete the index"
        );
        let error = Error {
            index: Some(index.to_owned()),
            ..ErrorKind::Storage.because(message)
        };
        Quarantine {
            error,
            unopened: Vec::new(),
            deferred: Vec::new(),
        }
    }
}

impl Index {
    /// Enables the options of data version 29, after the writes that were deferred under the earlier rules.
    pub(super) fn upgrade_to_29(&mut self) {
        match &mut self.quarantine {
            Some(quarantine) => quarantine.deferred.push(Deferred::UpgradeTo29),
            None => self.define(self.definition.upgraded_to_29()),
        }
    }
}

impl Store {
    /// Fails if the index that takes writes to this name has a corrupt file.
    pub fn check_intact(&self, name: &str) -> Result<(), Error> {
        let index = self
            .write_index(name)
            .ok()
            .and_then(|name| self.indexes.get(&name));
        index
            .and_then(|index| index.quarantine.as_ref())
            .map_or(Ok(()), |quarantine| Err(quarantine.error.clone()))
    }

    /// Applies or defers a write to an index. The outer error is a storage error that the store cannot contain.
    pub(super) fn write_to(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        id: &str,
        write: &ConditionalWrite,
        now: i64,
    ) -> Result<Result<Written, Error>, Error> {
        let index = self
            .indexes
            .get_mut(name)
            .ok_or_else(|| Error::no_index(name))?;
        let quarantine = match &mut index.quarantine {
            Some(quarantine) => quarantine,
            None => match reading(disk, || index.write(id, write, now)) {
                Err(error) if error.kind == ErrorKind::Storage => {
                    let cause = self
                        .files
                        .corruption()
                        .filter(|_| self.quarantines)
                        .ok_or(error)?;
                    index.quarantine.insert(Quarantine::new(name, &cause))
                }
                written => return Ok(written),
            },
        };
        quarantine
            .deferred
            .push(Deferred::Write(write.clone(), id.to_owned(), now));
        Ok(Err(quarantine.error.clone()))
    }

    /// Retries the changes that an index has deferred. Those that are invalid fail as they did or would have before.
    pub(super) fn apply_deferred(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        deferred: Vec<Deferred>,
    ) -> Result<(), Error> {
        for change in deferred {
            match change {
                Deferred::Write(write, id, now) => {
                    drop(self.write_to(disk, name, &id, &write, now)?)
                }
                Deferred::Define(change) => {
                    drop(self.define(name, &parse(&change)?, Format::Original))
                }
                Deferred::UpgradeTo29 => self.index(name)?.upgrade_to_29(),
            }
        }
        Ok(())
    }
}
