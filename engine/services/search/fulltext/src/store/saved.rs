//! The on-disk form of the store: a set of segments, the first of which describes the others.

use super::{Common, Store, StoreOptions};
use crate::{
    Absent, Definition, Error, Mutant,
    files::Files,
    index::{Deletion, Head, Held, Index},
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
                .parts
                .iter()
                .map(|held| held.deletions.clone())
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
    postcard::to_stdvec(value).expect("the state encodes")
}

impl Store {
    /// Opens the store in its last saved state, or an empty one.
    pub fn open(disk: &mut dyn Disk, options: StoreOptions) -> Result<Store, SegmentsError> {
        let segments = Segments::open(
            disk,
            Options {
                directory: options.directory.clone(),
                identity: options.identity,
                mutant: None,
            },
        )?;
        let mut store = Store {
            files: Files::new(options.cache_bytes),
            options,
            segments,
            indexes: BTreeMap::new(),
            common: Common::default(),
        };
        match store.load(disk) {
            Ok(()) => Ok(store),
            Err(error) => {
                store.close(disk);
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
        let saved: Option<(Common, Vec<SavedIndex>)> = postcard::from_bytes(&bytes?)
            .ok()
            .filter(|_| version.note == FORMAT);
        let (common, indexes) = saved.ok_or_else(unreadable)?;
        self.common = common;
        for saved in indexes {
            let mut index = Index::new(
                saved.head.clone(),
                saved.definition().ok_or_else(unreadable)?,
                self.options.mutant,
            );
            for deletions in saved.parts {
                let file = files.next().ok_or_else(unreadable)?;
                index.parts.push(Held::new(
                    self.open_part(disk, file, &index.definition)?,
                    Some(file),
                    deletions,
                ));
            }
            self.indexes.insert(saved.head.name, index);
        }
        Ok(())
    }

    /// Makes everything durable, and removes files that are no longer needed.
    pub fn save(&mut self, disk: &mut dyn Disk) -> Result<(), Error> {
        if !planted!(self.options.mutant, BufferNotSaved) {
            self.indexes.values_mut().for_each(Index::seal);
        }
        self.write_parts(disk, 0)?;
        let mut indexes: Vec<SavedIndex> = self.indexes.values().map(SavedIndex::of).collect();
        if planted!(self.options.mutant, DeletionsNotSaved) {
            indexes
                .iter_mut()
                .flat_map(|index| &mut index.parts)
                .for_each(Vec::clear);
        }
        let mut writer = self.segments.create(disk)?;
        if let Err(error) = writer.write(disk, &encode(&(&self.common, indexes))) {
            self.segments.abandon(disk, writer);
            return Err(error.into());
        }
        let files = [self.segments.finish(disk, writer)?]
            .into_iter()
            .chain(self.part_files())
            .collect();
        self.segments.commit(disk, files, FORMAT.to_vec())?;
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
        self.files.clear_damage();
        self.load(disk)
    }

    /// Hashes the state that must be identical on all replicas, including all documents of the latest versions.
    pub fn digest(&mut self, disk: &mut dyn Disk) -> Result<u64, Error> {
        let mut hash = FnvHasher::default();
        hash.write(&encode(&self.common));
        for view in self.views(disk, "*", Absent::Skipped)? {
            hash.write(&encode(&SavedIndex {
                parts: Vec::new(),
                ..SavedIndex::of(&self.indexes[&view.name])
            }));
            for (part, live) in &view.parts {
                for doc in (0..part.documents()).filter(|doc| !live.hidden.has(*doc)) {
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
