//! All indexes of a node.

mod names;
mod parts;
mod saved;

use crate::{
    Action, Command, Definition, Document, Done, Error, ErrorKind, ExtendedCommand, IndexInfo,
    Mutant, View, Write, WriteOptions, Written,
    definition::Format,
    files::Files,
    index::{Head, Index},
    options::Options,
    reading,
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::Segments;
pub use names::Absent;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// The maximum number of indexes.
const MAX_INDEXES: usize = 1000;
/// The maximum number of pins.
const MAX_PINS: usize = 500;
/// The maximum total size of the notes of all pins.
const MAX_NOTES_BYTES: usize = 64 << 20;

/// The settings of a [`Store`]. They do not affect results.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The directory, which the store uses exclusively.
    pub directory: PathBuf,
    /// An identifier shared by the replicas of one cluster.
    pub identity: u64,
    /// The size of the block cache.
    pub cache_bytes: usize,
    /// The memory limit for buffered documents, across all indexes.
    pub buffer_bytes: usize,
    /// Parts up to this size stay in memory until the store is saved, and are merged immediately.
    pub small_bytes: usize,
    /// The maximum size of a merged part. It is built in memory.
    pub part_bytes: usize,
    /// The number of parts per merge.
    pub fan: usize,
    /// A planted bug.
    pub mutant: Option<Mutant>,
}

impl StoreOptions {
    /// Returns the production settings.
    pub fn new(directory: PathBuf, identity: u64) -> StoreOptions {
        StoreOptions {
            directory,
            identity,
            cache_bytes: 256 << 20,
            buffer_bytes: 32 << 20,
            small_bytes: 256 << 10,
            part_bytes: 128 << 20,
            fan: 8,
            mutant: None,
        }
    }
}

/// A set of named indexes. Commands are deterministic, and are durable after [`save`](Self::save).
pub struct Store {
    options: StoreOptions,
    segments: Segments,
    files: Files,
    indexes: BTreeMap<String, Index>,
    common: Common,
}

/// The state that is not specific to an index.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Common {
    /// The caller's sequence number of the last applied command.
    applied: u64,
    /// The time of the last command, in milliseconds since 1970.
    now: i64,
    /// The last id generated for an index, a pin or a document.
    last_id: u64,
    pins: BTreeMap<u64, Pin>,
}

/// A pin, which keeps index versions readable.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Pin {
    /// The name, id and version of each index.
    versions: Vec<(String, u64, u64)>,
    until: i64,
    note: String,
}

impl Common {
    /// Generates an id. Ids are derived from the time, so that those of two clusters are unlikely to collide.
    fn next_id(&mut self) -> u64 {
        self.last_id = (self.last_id + 1).max((self.now as u64) << 18);
        self.last_id
    }

    fn pin(&mut self, pin: u64) -> Result<&mut Pin, Error> {
        self.pins.get_mut(&pin).ok_or_else(|| {
            ErrorKind::NoPin.because("No search context found: it has expired or was closed")
        })
    }
}

impl Done {
    /// Records the result of a write. A storage error aborts the command.
    fn record(&mut self, written: Result<Written, Error>) -> Result<(), Error> {
        match written {
            Err(error) if error.kind == ErrorKind::Storage => return Err(error),
            written => self.written.push(written),
        }
        Ok(())
    }
}

fn parse(definition: &str) -> Result<Value, String> {
    serde_json::from_str(definition)
        .map_err(|error| format!("the definition is not valid JSON: {error}"))
}

impl Store {
    /// Returns the number of the last applied command.
    pub fn applied(&self) -> u64 {
        self.common.applied
    }

    /// Applies the command with this number at this time, in milliseconds since 1970.
    ///
    /// # Errors
    /// After [`ErrorKind::Storage`], the store must be reopened. Other errors leave it unchanged.
    pub fn apply(
        &mut self,
        disk: &mut dyn Disk,
        number: u64,
        now: i64,
        command: &Command,
    ) -> Result<Done, Error> {
        let done = self.step(disk, number, now, |store, disk| {
            store.execute(disk, command)
        })?;
        if let Command::Drop(_) = command {
            // Saving frees the dropped indexes' files.
            self.save(disk)?;
        }
        Ok(done)
    }

    /// Like [`apply`](Self::apply), for an [`ExtendedCommand`].
    pub fn apply_extended(
        &mut self,
        disk: &mut dyn Disk,
        number: u64,
        now: i64,
        command: &ExtendedCommand,
    ) -> Result<Done, Error> {
        self.step(disk, number, now, |store, disk| {
            let mut done = Done::default();
            match command {
                ExtendedCommand::Create(name, definition) => {
                    store.create(name, &parse(definition)?, Format::Extended)?
                }
                ExtendedCommand::Define(names, definition) => {
                    store.define(names, &parse(definition)?, Format::Extended)?
                }
                ExtendedCommand::Write(writes) => {
                    for (write, options) in writes {
                        done.record(store.write_bounded(disk, write, options)?)?;
                    }
                }
            }
            Ok(done)
        })
    }

    /// Returns whether an [`ExtendedCommand`] has changed an index, which proves that all replicas support such
    /// commands.
    pub fn is_extended(&self) -> bool {
        let mut indexes = self.indexes.values();
        indexes.any(|index| index.definition.extended_from.is_some())
    }

    fn step(
        &mut self,
        disk: &mut dyn Disk,
        number: u64,
        now: i64,
        change: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<Done, Error>,
    ) -> Result<Done, Error> {
        (self.common.applied, self.common.now) = (number, now.max(self.common.now));
        self.expire();
        let done = change(self, disk)?;
        self.tidy(disk)?;
        Ok(done)
    }

    fn execute(&mut self, disk: &mut dyn Disk, command: &Command) -> Result<Done, Error> {
        let (mut done, now) = (Done::default(), self.common.now);
        match command {
            Command::Create(name, definition) => {
                self.create(name, &parse(definition)?, Format::Original)?
            }
            Command::Define(names, definition) => {
                self.define(names, &parse(definition)?, Format::Original)?
            }
            Command::Drop(names) => self.drop_indexes(names)?,
            Command::Alias(changes) => self.change_aliases(changes)?,
            Command::Write(writes) => {
                for write in writes {
                    done.record(self.write_bounded(disk, write, &WriteOptions::default())?)?;
                }
            }
            Command::Pin(names, keep) => {
                done.pins.push(self.pin(names, now.saturating_add(*keep))?)
            }
            Command::Renew(pin, keep, note) => {
                let others = self.common.pins.iter().filter(|(other, _)| *other != pin);
                if others.fold(note.len(), |bytes, (_, other)| bytes + other.note.len())
                    > MAX_NOTES_BYTES
                {
                    return Err(format!(
                        "the queries of open scrolls exceed the limit of {MAX_NOTES_BYTES} bytes"
                    )
                    .into());
                }
                let pin = self.common.pin(*pin)?;
                (pin.until, pin.note) = (pin.until.max(now.saturating_add(*keep)), note.clone());
            }
            Command::Unpin(pins) => {
                let ended = self.common.pins.extract_if(.., |pin, _| {
                    pins.as_ref().is_none_or(|pins| pins.contains(pin))
                });
                done.pins.extend(ended.map(|(pin, _)| pin));
                self.expire();
            }
            Command::Tick => {}
        }
        Ok(done)
    }

    fn create(&mut self, name: &str, definition: &Value, format: Format) -> Result<(), Error> {
        self.check_new_name(name)?;
        if self.indexes.len() == MAX_INDEXES {
            return Err(format!("too many indexes: the limit is {MAX_INDEXES}").into());
        }
        let options = Options::of("index definition", definition)?;
        let definition = Definition::empty().changed_in(
            format,
            options.value("settings"),
            options.value("mappings"),
        )?;
        let aliases = names::first_aliases(name, options.value("aliases"))?;
        options.finish()?;
        let index = Index::new(
            Head::new(self.common.next_id(), name),
            definition,
            self.options.mutant,
        );
        self.indexes.insert(name.to_owned(), index);
        self.change_aliases(&aliases)
            .inspect_err(|_| drop(self.indexes.remove(name)))
    }

    fn define(&mut self, names: &str, change: &Value, format: Format) -> Result<(), Error> {
        let names = self.resolve(names, Absent::Refused)?;
        let changed = names.iter().map(|name| {
            self.indexes[name].definition.changed_in(
                format,
                &change["settings"],
                &change["mappings"],
            )
        });
        for (definition, name) in changed
            .collect::<Result<Vec<_>, _>>()?
            .into_iter()
            .zip(&names)
        {
            self.index(name)?.define(definition);
        }
        Ok(())
    }

    fn drop_indexes(&mut self, names: &[String]) -> Result<(), Error> {
        names
            .iter()
            .try_for_each(|name| self.index(name).map(drop))?;
        let parts = names
            .iter()
            .filter_map(|name| self.indexes.remove(name))
            .flat_map(|index| index.parts);
        parts
            .filter_map(|held| held.file)
            .for_each(|file| self.segments.forget(file));
        Ok(())
    }

    /// Writes a document, and indexes the buffers if they are full. Analysis can make a command's documents hundreds of
    /// times larger than their source.
    fn write_bounded(
        &mut self,
        disk: &mut dyn Disk,
        write: &Write,
        options: &WriteOptions,
    ) -> Result<Result<Written, Error>, Error> {
        let written = reading(disk, || self.write(write, options));
        if self.is_buffer_full() {
            self.tidy(disk)?;
        }
        Ok(written)
    }

    fn write(&mut self, write: &Write, options: &WriteOptions) -> Result<Written, Error> {
        let alias = self.behind_alias(&write.index)?;
        let (name, now) = (alias.as_ref().unwrap_or(&write.index), self.common.now);
        if !self.indexes.contains_key(name)
            && !matches!(write.action, Action::Delete | Action::Update(_, None))
        {
            self.create(name, &Value::Null, Format::Original)?;
        }
        let id = write
            .id
            .clone()
            .unwrap_or_else(|| format!("{:016x}", self.common.next_id()));
        self.index(name)?.write(&id, write, options, now)
    }

    fn pin(&mut self, names: &str, until: i64) -> Result<u64, Error> {
        if self.common.pins.len() == MAX_PINS {
            return Err(format!("too many open scrolls and points in time: the limit is {MAX_PINS}; close those no longer in use").into());
        }
        let heads = self
            .resolve(names, Absent::Refused)?
            .into_iter()
            .map(|name| &self.indexes[&name].head);
        let versions = heads
            .map(|head| (head.name.clone(), head.id, head.version))
            .collect();
        let id = self.common.next_id();
        self.common.pins.insert(
            id,
            Pin {
                versions,
                until,
                note: String::new(),
            },
        );
        Ok(id)
    }

    fn expire(&mut self) {
        let now = self.common.now;
        self.common.pins.retain(|_, pin| pin.until > now);
        // Later pins have later versions. In reverse order, the oldest version is inserted last and wins.
        let pins = self
            .common
            .pins
            .values()
            .rev()
            .filter(|_| !planted!(self.options.mutant, PinIgnored));
        let mut pinned = BTreeMap::new();
        pinned.extend(
            pins.flat_map(|pin| &pin.versions)
                .map(|(_, id, version)| (*id, *version)),
        );
        for index in self.indexes.values_mut() {
            index.expire(now, pinned.get(&index.head.id).copied());
        }
    }

    /// Returns the earliest time at which a [`Command::Tick`] would expire something.
    pub fn next_expiry(&self) -> Option<i64> {
        self.indexes
            .values()
            .filter_map(Index::next_expiry)
            .chain(self.common.pins.values().map(|pin| pin.until))
            .min()
    }

    fn index(&mut self, name: &str) -> Result<&mut Index, Error> {
        self.indexes
            .get_mut(name)
            .ok_or_else(|| Error::no_index(name))
    }

    /// Describes the named indexes.
    pub fn describe(&self, names: &str, absent: Absent) -> Result<Vec<IndexInfo>, Error> {
        Ok(self
            .resolve(names, absent)?
            .iter()
            .map(|name| self.indexes[name].info())
            .collect())
    }

    /// Returns the name of the single index that `name` resolves to, and its latest document with this id.
    pub fn get(
        &self,
        disk: &mut dyn Disk,
        name: &str,
        id: &str,
    ) -> Result<(String, Option<Document>), Error> {
        let name = self.only(name)?;
        reading(disk, || self.indexes[&name].get(id)).map(|document| (name, document))
    }

    /// Returns a version of an index, or its newest one.
    pub fn view(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        version: Option<u64>,
    ) -> Result<Arc<View>, Error> {
        let name = self.only(name)?;
        self.seal(disk, &name)?;
        self.index(&name)?.view(version)
    }

    /// Returns the newest versions of the named indexes.
    pub fn views(
        &mut self,
        disk: &mut dyn Disk,
        names: &str,
        absent: Absent,
    ) -> Result<Vec<Arc<View>>, Error> {
        self.resolve(names, absent)?
            .iter()
            .map(|name| self.view(disk, name, None))
            .collect()
    }

    /// Returns the versions that a pin retains, and its owner's note.
    pub fn pinned(
        &mut self,
        disk: &mut dyn Disk,
        pin: u64,
    ) -> Result<(Vec<Arc<View>>, String), Error> {
        let pin = self.common.pin(pin)?.clone();
        let views =
            pin.versions.iter().map(
                |(name, id, version)| match self.index(name)?.head.id == *id {
                    true => self.view(disk, name, Some(*version)),
                    false => Err(Error::no_index(name)),
                },
            );
        Ok((views.collect::<Result<_, _>>()?, pin.note))
    }
}
