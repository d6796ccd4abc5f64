//! The on-disk form of the store: a set of segments, the first of which describes the others.

use super::{Common, Later, Store, StoreOptions};
use crate::{
    Definition, Error,
    files::Files,
    index::{Deferred, Deletion, Head, Index, PartEntry, Quarantine, Tombstones},
    reading,
};
use fnv::FnvHasher;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Manifest, Options, Segments, SegmentsError};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, hash::Hasher};

/// The manifest note that identifies the format.
const FORMAT: &[u8] = b"HFTEXT1";
/// The note of a state that is followed by [`Later`], and a [`LaterIndex`] for each index.
const LATER_FORMAT: &[u8] = b"HFTEXT2";
/// The note of a state with the same layout, after the upgrade to data version 29.
const VERSION_29_FORMAT: &[u8] = b"HFTEXT3";

/// The state of an index that data version 22 added.
#[derive(Default, Serialize, Deserialize)]
struct LaterIndex {
    tombstones: Tombstones,
    deferred: Vec<Deferred>,
}

impl LaterIndex {
    fn of(index: &Index) -> LaterIndex {
        let deferred = index
            .quarantine
            .iter()
            .flat_map(|quarantine| &quarantine.deferred);
        LaterIndex {
            tombstones: index.tombstones.clone(),
            deferred: deferred.cloned().collect(),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct SavedIndex {
    head: Head,
    settings: String,
    mappings: String,
    /// The names of the fields, by slot.
    fields: Vec<String>,
    /// The deletions of each part.
    parts: Vec<Vec<Deletion>>,
}

impl SavedIndex {
    fn of(index: &Index) -> SavedIndex {
        SavedIndex {
            head: index.head.clone(),
            settings: index.definition.saved_settings().to_string(),
            mappings: index.definition.mappings().to_string(),
            fields: index
                .definition
                .fields()
                .iter()
                .map(|field| field.name.clone())
                .collect(),
            parts: index
                .files()
                .map(|(_, deletions)| deletions.clone())
                .collect(),
        }
    }

    fn definition(&self) -> Option<Definition> {
        Definition::restore(
            self.settings.parse().ok()?,
            &self.mappings.parse().ok()?,
            &self.fields,
        )
        .ok()
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("the state encodes")
}

impl Store {
    /// Opens the store in its last saved state, or an empty one.
    pub fn open(disk: &mut dyn Disk, options: StoreOptions) -> Result<Store, SegmentsError> {
        Store::unloaded(disk, options)?.loaded(disk)
    }

    /// Like [`open`](Self::open), but a corrupt part makes only its own index unavailable. Use it where no other replica can
    /// supply the file.
    pub fn open_with_quarantine(
        disk: &mut dyn Disk,
        options: StoreOptions,
    ) -> Result<Store, SegmentsError> {
        Store {
            quarantines: true,
            ..Store::unloaded(disk, options)?
        }
        .loaded(disk)
    }

    fn unloaded(disk: &mut dyn Disk, options: StoreOptions) -> Result<Store, SegmentsError> {
        let segments = Segments::open(
            disk,
            Options {
                directory: options.directory.clone(),
                identity: options.identity,
            },
        )?;
        Ok(Store {
            files: Files::new(options.cache_bytes),
            options,
            segments,
            indexes: BTreeMap::new(),
            common: Common::default(),
            later: Later::default(),
            is_version_29: false,
            quarantines: false,
        })
    }

    fn loaded(mut self, disk: &mut dyn Disk) -> Result<Store, SegmentsError> {
        match self.load(disk) {
            Ok(()) => Ok(self),
            Err(error) => {
                self.close(disk);
                Err(error)
            }
        }
    }

    fn load(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let version = self.segments.current();
        let mut files = version.segments.iter().copied();
        let Some(state) = files.next() else {
            return Ok(());
        };
        let reader = self.segments.read(disk, state)?;
        let bytes = reader.read(disk, 0, state.length as usize);
        reader.close(disk);
        let unreadable = || {
            std::io::Error::other("the indexes were written by a newer version: upgrade this node")
        };
        let bytes = bytes?;
        let ((common, indexes), rest): ((Common, Vec<SavedIndex>), _) =
            postcard::take_from_bytes(&bytes).map_err(|_| unreadable())?;
        let (later, later_indexes): (Later, Vec<LaterIndex>) = match &version.note[..] {
            FORMAT => Default::default(),
            LATER_FORMAT | VERSION_29_FORMAT => {
                postcard::from_bytes(rest).map_err(|_| unreadable())?
            }
            _ => return Err(unreadable().into()),
        };
        self.common = common;
        self.later = later;
        self.is_version_29 = version.note == VERSION_29_FORMAT;

        let mut later_indexes = later_indexes.into_iter();
        for saved in indexes {
            let name = saved.head.name.clone();
            let LaterIndex {
                tombstones,
                deferred,
            } = later_indexes.next().unwrap_or_default();
            let mut index = Index::new(
                saved.head.clone(),
                saved.definition().ok_or_else(unreadable)?,
            );
            index.tombstones = tombstones;
            let parts = saved
                .parts
                .into_iter()
                .map(|deletions| Some((files.next()?, deletions)));
            let parts: Vec<_> = parts.collect::<Option<_>>().ok_or_else(unreadable)?;
            let opened = parts.iter().map(|(file, deletions)| {
                Ok(PartEntry::new(
                    self.open_part(disk, *file, &index.definition)?,
                    Some(*file),
                    deletions.clone(),
                ))
            });
            match opened.collect() {
                Ok(parts) => index.parts = parts,
                Err(cause @ SegmentsError::Corrupt { .. }) if self.quarantines => {
                    index.quarantine = Some(Quarantine {
                        unopened: parts,
                        ..Quarantine::new(&name, &cause)
                    });
                    self.files.clear_corruption();
                }
                Err(error) => return Err(error),
            }
            self.indexes.insert(name.clone(), index);
            self.apply_deferred(disk, &name, deferred)
                .map_err(|error| self.cause(&error))?;
        }
        Ok(())
    }

    /// Makes everything durable, and removes files that are no longer needed.
    pub fn save(&mut self, disk: &mut dyn Disk) -> Result<(), Error> {
        if !planted!("buffer-not-saved") {
            self.indexes.values_mut().for_each(Index::seal);
        }
        self.write_parts(disk, 0)?;
        let mut indexes: Vec<SavedIndex> = self.indexes.values().map(SavedIndex::of).collect();
        if planted!("deletions-not-saved") {
            indexes
                .iter_mut()
                .flat_map(|index| &mut index.parts)
                .for_each(Vec::clear);
        }
        let later: Vec<LaterIndex> = self.indexes.values().map(LaterIndex::of).collect();
        let mut state = encode(&(&self.common, indexes));
        let mut format = FORMAT;
        if self.is_upgraded() || later.iter().any(|index| !index.deferred.is_empty()) {
            state.extend(encode(&(&self.later, later)));
            format = if self.is_version_29 {
                VERSION_29_FORMAT
            } else {
                LATER_FORMAT
            };
        }

        let mut writer = self.segments.create(disk)?;
        if let Err(error) = writer.write(disk, &state) {
            self.segments.abandon(disk, writer);
            return Err(error.into());
        }
        let files = [self.segments.finish(disk, writer)?]
            .into_iter()
            .chain(self.part_files())
            .collect();
        self.segments.commit(disk, files, format.to_vec())?;
        self.files.close_unused(disk);
        Ok(())
    }

    /// Returns the segment files, for transfer to or from another replica.
    pub fn segments(&mut self) -> &mut Segments {
        &mut self.segments
    }

    /// Replaces the whole state with that saved by another store. Its files must already have been copied.
    pub fn replace(&mut self, disk: &mut dyn Disk, saved: Manifest) -> Result<(), SegmentsError> {
        let old: Vec<_> = self.part_files().collect();
        self.segments.commit(disk, saved.segments, saved.note)?;
        old.into_iter().for_each(|file| self.segments.forget(file));
        self.indexes.clear();
        self.files.clear_corruption();
        self.load(disk)
    }

    /// Hashes the state that must be identical on all replicas, including all documents of the latest versions.
    pub fn digest(&mut self, disk: &mut dyn Disk) -> Result<u64, Error> {
        let mut hash = FnvHasher::default();
        hash.write(&encode(&self.common));
        if self.is_upgraded() {
            hash.write(&encode(&(
                &self.later,
                Vec::from_iter(self.indexes.values().map(LaterIndex::of)),
            )));
        }
        for name in Vec::from_iter(self.indexes.keys().cloned()) {
            self.check_intact(&name)?;
            self.seal(disk, &name)?;
            let view = self.index(&name)?.view(None)?;
            hash.write(&encode(&SavedIndex {
                parts: Vec::new(),
                ..SavedIndex::of(&self.indexes[&view.name])
            }));
            for (part, live) in &view.parts {
                for doc in (0..part.documents())
                    .filter(|doc| !live.hidden.has(*doc) && part.level_of(*doc).is_none())
                {
                    let document = reading(disk, || part.document(doc))?;
                    hash.write(&encode(&(
                        document.id,
                        document.source,
                        document.version,
                        document.revision,
                    )));
                }
            }
        }
        Ok(hash.finish())
    }

    /// Closes the files, without saving.
    pub fn close(mut self, disk: &mut dyn Disk) {
        self.indexes.clear();
        self.files.close_unused(disk);
    }
}
