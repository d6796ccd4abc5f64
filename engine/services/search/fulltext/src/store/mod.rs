//! All indexes of a node.

mod aliases;
mod data_streams;
mod names;
mod parts;
mod quarantine;
mod saved;
mod templates;

use crate::{
    Action, Command, ConditionalWrite, Definition, Document, Done, Error, ErrorKind,
    ExtendedCommand, IndexInfo, TemplateKind, View, Written,
    definition::Format,
    files::Files,
    index::{Deferred, Head, ID_TIME_SHIFT, Index},
    legacy::Edition,
    options::Options,
    reading,
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::Segments;
pub use names::Absent;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{borrow::Cow, collections::BTreeMap, path::PathBuf, sync::Arc};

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
    later: Later,
    /// Whether [`ExtendedCommand::UpgradeTo29`] has been applied.
    is_version_29: bool,
    /// Whether a corrupt file quarantines its index instead of failing the store.
    quarantines: bool,
}

/// The common state that data version 22 added.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Later {
    is_upgraded: bool,
    /// The JSON of each template.
    templates: BTreeMap<(TemplateKind, String), String>,
    /// The JSON of the alias filter for each index of a pin, if any index has one.
    pin_filters: BTreeMap<u64, Vec<Option<String>>>,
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
        self.last_id = (self.last_id + 1).max((self.now as u64) << ID_TIME_SHIFT);
        self.last_id
    }

    fn pin(&mut self, pin: u64) -> Result<&mut Pin, Error> {
        self.pins.get_mut(&pin).ok_or_else(|| {
            ErrorKind::NoPin.because("No search context found: it has expired or was closed")
        })
    }
}

fn parse(definition: &str) -> Result<Value, Error> {
    serde_json::from_str(definition)
        .map_err(|error| format!("the definition is not valid JSON: {error}").into())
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
                    for (write, options) in writes.iter().cloned() {
                        done.written.push(store.write_bounded(
                            disk,
                            &ConditionalWrite {
                                options,
                                ..write.into()
                            },
                        )?);
                    }
                }
                ExtendedCommand::Upgrade => store.upgrade(),
                ExtendedCommand::UpgradeTo29 => store.upgrade_to_29(),
                _ if !store.later.is_upgraded => {
                    return Err("the store has not been upgraded".to_owned().into());
                }
                ExtendedCommand::ConditionalWrite(writes) => {
                    for write in writes {
                        done.written.push(store.write_bounded(disk, write)?);
                    }
                }
                ExtendedCommand::Alias(actions) => store.apply_alias_actions(actions)?,
                ExtendedCommand::Rollover(name, definition, actions) => {
                    store.create(name, &parse(definition)?, Format::Extended)?;
                    store
                        .apply_alias_actions(actions)
                        .inspect_err(|_| drop(store.indexes.remove(name)))?;
                }
                ExtendedCommand::Close(names) | ExtendedCommand::Open(names) => {
                    for name in store.resolve(names, Absent::Rejected)? {
                        let index = store.index(&name)?;
                        Arc::make_mut(&mut index.definition).state.is_closed =
                            matches!(command, ExtendedCommand::Close(_));
                        index.forget_view();
                    }
                }
                ExtendedCommand::PutTemplate(kind, name, body) => {
                    store.put_template(*kind, name, body)?
                }
                ExtendedCommand::CreateTemplate(kind, name, body) => {
                    store.create_template(*kind, name, body)?
                }
                ExtendedCommand::DeleteTemplates(kind, pattern) => {
                    store.delete_templates(*kind, pattern)?
                }
                ExtendedCommand::CreateDataStream(name) => store.create_data_stream(name)?,
                ExtendedCommand::RollOverDataStream(name, index) => {
                    store.roll_over_data_stream(name, index)?
                }
                ExtendedCommand::DeleteDataStreams(patterns) => {
                    store.delete_data_streams(patterns);
                    // Saving frees the files of their indexes.
                    store.save(disk)?;
                }
            }
            Ok(done)
        })
    }

    /// Returns whether [`ExtendedCommand::Upgrade`] has been applied.
    pub fn is_upgraded(&self) -> bool {
        self.later.is_upgraded
    }

    /// Returns whether [`ExtendedCommand::UpgradeTo29`] has been applied.
    pub fn is_version_29(&self) -> bool {
        self.is_version_29
    }

    fn upgrade_to_29(&mut self) {
        self.upgrade();
        if !std::mem::replace(&mut self.is_version_29, true) {
            self.indexes.values_mut().for_each(Index::upgrade_to_29);
        }
    }

    fn upgrade(&mut self) {
        if !std::mem::replace(&mut self.later.is_upgraded, true) {
            self.indexes
                .values_mut()
                .for_each(|index| index.define(index.definition.upgraded()));
        }
    }

    fn step(
        &mut self,
        disk: &mut dyn Disk,
        number: u64,
        now: i64,
        change: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<Done, Error>,
    ) -> Result<Done, Error> {
        self.common.applied = number;
        self.common.now = now.max(self.common.now);
        self.expire();
        let done = change(self, disk)?;
        self.enforce_memory_limits(disk)?;
        Ok(done)
    }

    fn execute(&mut self, disk: &mut dyn Disk, command: &Command) -> Result<Done, Error> {
        let mut done = Done::default();
        let now = self.common.now;
        match command {
            Command::Create(name, definition) => {
                self.create(name, &parse(definition)?, Format::Original)?
            }
            Command::Define(names, definition) => {
                self.define(names, &parse(definition)?, Format::Original)?
            }
            Command::Drop(names) => self.drop_indexes(names)?,
            Command::Alias(changes) => self.change_aliases(
                changes
                    .iter()
                    .map(|change| (change.clone(), Default::default()))
                    .collect(),
                &[],
            )?,
            Command::Write(writes) => {
                for write in writes {
                    done.written
                        .push(self.write_bounded(disk, &write.clone().into())?);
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
                pin.until = pin.until.max(now.saturating_add(*keep));
                pin.note = note.clone();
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
        if let Some((template, _)) = self.data_stream_template(name) {
            return Err(format!(
                "cannot create index [{name}]: it matches template [{template}], which creates data streams; use [_data_stream]"
            )
            .into());
        }
        let composed = self.with_templates(name, definition)?;
        self.add_index(name, &composed, format)
    }

    /// Adds an index from a definition that includes its templates.
    fn add_index(&mut self, name: &str, composed: &Value, format: Format) -> Result<(), Error> {
        if self.indexes.len() == MAX_INDEXES {
            return Err(format!("too many indexes: the limit is {MAX_INDEXES}").into());
        }
        let edition = if self.is_version_29 {
            Edition::Current
        } else if self.is_upgraded() {
            Edition::Version22
        } else {
            Edition::Original
        };
        let options = Options::of("index definition", composed)?;
        let definition = Definition::empty(edition).changed_in(
            format,
            options.value("settings"),
            options.value("mappings"),
        )?;
        let aliases = aliases::of_new_index(name, options.value("aliases"), edition)?;
        options.finish()?;
        let index = Index::new(Head::new(self.common.next_id(), name), definition);
        self.indexes.insert(name.to_owned(), index);
        self.change_aliases(aliases, &[])
            .inspect_err(|_| drop(self.indexes.remove(name)))
    }

    fn define(&mut self, names: &str, change: &Value, format: Format) -> Result<(), Error> {
        let names = self.resolve(names, Absent::Rejected)?;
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
            let index = self.index(name)?;
            match &mut index.quarantine {
                Some(quarantine) => quarantine
                    .deferred
                    .push(Deferred::Define(change.to_string())),
                None => index.define(definition),
            }
        }
        Ok(())
    }

    fn drop_indexes(&mut self, names: &[String]) -> Result<(), Error> {
        names
            .iter()
            .try_for_each(|name| self.index(name).map(drop))?;
        self.check_droppable(names)?;
        self.remove_indexes(names);
        Ok(())
    }

    fn remove_indexes(&mut self, names: &[String]) {
        for index in names.iter().filter_map(|name| self.indexes.remove(name)) {
            index
                .files()
                .for_each(|(file, _)| self.segments.forget(file));
        }
    }

    /// Writes a document, and indexes the buffers if they are full. Analysis can make a command's documents hundreds of
    /// times larger than their source.
    ///
    /// The outer error is a storage error, which aborts the command.
    fn write_bounded(
        &mut self,
        disk: &mut dyn Disk,
        write: &ConditionalWrite,
    ) -> Result<Result<Written, Error>, Error> {
        let (name, id, write) = match self.route(write) {
            Ok(routed) => routed,
            Err(error) => return Ok(Err(error)),
        };
        let written = self.write_to(disk, &name, &id, &write, self.common.now)?;
        if self.is_buffer_full() {
            self.enforce_memory_limits(disk)?;
        }
        Ok(written)
    }

    /// Finds or creates the index for a write. Returns its name, the document's id, and the write with the routing of its
    /// alias.
    fn route<'a>(
        &mut self,
        conditional: &'a ConditionalWrite,
    ) -> Result<(String, String, Cow<'a, ConditionalWrite>), Error> {
        let write = &conditional.write;
        let behind_alias = self.behind_alias(&write.index)?;
        if conditional.requires_alias
            && (behind_alias.is_none() || self.is_data_stream(&write.index))
        {
            let message = format!(
                "no such index [{0}] and [require_alias] request flag is [true] and [{0}] is not an alias",
                write.index
            );
            return Err(Error {
                message,
                ..Error::no_index(&write.index)
            });
        }

        let backing_index = self.route_to_data_stream(write, behind_alias.as_deref())?;
        let name = backing_index
            .or(behind_alias)
            .unwrap_or_else(|| write.index.clone());
        let needs_index = conditional.external_version.is_some()
            || !matches!(write.action, Action::Delete | Action::Update(_, None));
        if needs_index && !self.indexes.contains_key(&name) {
            self.create(&name, &Value::Null, Format::Original)?;
        }
        let id = write
            .id
            .clone()
            .unwrap_or_else(|| format!("{:016x}", self.common.next_id()));

        let definition = &self.index(&name)?.definition;
        if definition.is_closed() {
            return Err(Error::closed(&name));
        }
        let mut routed = Cow::Borrowed(conditional);
        if let Some(routing) = definition
            .alias_options(&write.index)
            .and_then(|options| options.get("index_routing")?.as_str())
        {
            routed
                .to_mut()
                .options
                .routing
                .get_or_insert_with(|| routing.to_owned());
        }
        Ok((name, id, routed))
    }

    fn pin(&mut self, names: &str, until: i64) -> Result<u64, Error> {
        if self.common.pins.len() == MAX_PINS {
            return Err(format!("too many open scrolls and points in time: the limit is {MAX_PINS}; close those no longer in use").into());
        }
        let open = self.resolve_open(names, Absent::Rejected)?;
        let filters: Vec<_> = open
            .iter()
            .map(|name| {
                self.alias_filter(name, names)
                    .map(|filter| filter.to_string())
            })
            .collect();
        let heads = open.iter().map(|name| &self.indexes[name].head);
        let versions = heads
            .map(|head| (head.name.clone(), head.id, head.version))
            .collect();
        let id = self.common.next_id();
        if filters.iter().any(Option::is_some) {
            self.later.pin_filters.insert(id, filters);
        }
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
        self.later
            .pin_filters
            .retain(|pin, _| self.common.pins.contains_key(pin));
        // Later pins have later versions. In reverse order, the oldest version is inserted last and wins.
        let pins = self
            .common
            .pins
            .values()
            .rev()
            .filter(|_| !planted!("search-pin-ignored"));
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

    /// Returns the definition of the single index that a name resolves to.
    pub fn definition(&self, name: &str) -> Result<Arc<Definition>, Error> {
        Ok(self.indexes[&self.only(name)?].definition.clone())
    }

    /// Returns the routing that the latest document with this id was written with.
    pub fn routing(
        &self,
        disk: &mut dyn Disk,
        name: &str,
        id: &str,
    ) -> Result<Option<String>, Error> {
        let name = self.only(name)?;
        reading(disk, || self.indexes[&name].routing_of(id))
    }

    /// Returns a version of an index, or its newest one.
    pub fn view(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        version: Option<u64>,
    ) -> Result<Arc<View>, Error> {
        let index = self.only(name)?;
        let filter = self.alias_filter(&index, name);
        self.filtered_view(disk, &index, version, filter)
    }

    fn filtered_view(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        version: Option<u64>,
        filter: Option<Value>,
    ) -> Result<Arc<View>, Error> {
        self.index(name)?.check_readable()?;
        self.seal(disk, name)?;
        let view = self.index(name)?.view(version)?;
        Ok(filter.map_or(view.clone(), |filter| {
            Arc::new(view.with_alias_filter(filter))
        }))
    }

    /// Returns the newest versions of the named indexes. Patterns skip closed indexes.
    pub fn views(
        &mut self,
        disk: &mut dyn Disk,
        names: &str,
        absent: Absent,
    ) -> Result<Vec<Arc<View>>, Error> {
        let open = self.resolve_open(names, absent)?;
        open.iter()
            .map(|name| self.filtered_view(disk, name, None, self.alias_filter(name, names)))
            .collect()
    }

    /// Returns the versions that a pin retains, and its owner's note.
    pub fn pinned(
        &mut self,
        disk: &mut dyn Disk,
        pin: u64,
    ) -> Result<(Vec<Arc<View>>, String), Error> {
        let mut filters = self
            .later
            .pin_filters
            .get(&pin)
            .cloned()
            .unwrap_or_default()
            .into_iter();
        let pin = self.common.pin(pin)?.clone();
        let views = pin.versions.iter().map(|(name, id, version)| {
            if self.index(name)?.head.id == *id {
                let filter = filters
                    .next()
                    .flatten()
                    .map(|filter| parse(&filter))
                    .transpose()?;
                self.filtered_view(disk, name, Some(*version), filter)
            } else {
                Err(Error::no_index(name))
            }
        });
        Ok((views.collect::<Result<_, _>>()?, pin.note))
    }
}
