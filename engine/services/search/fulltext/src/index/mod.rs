//! One index: its parts, its buffered documents, and its versions.
//!
//! Each document and each deletion records the version that made it. Every version can therefore be read from the same
//! parts, until a merge drops data that is visible only before the horizon (the oldest readable version).

mod merge;
mod tombstones;
mod write;

use crate::{
    ConditionalWrite, Definition, Error, ErrorKind, View,
    definition::Prepared,
    part::{Live, Packed, Part},
};
use fnv::FnvHashMap;
use holdfast_planted::planted;
use holdfast_segments::Segment;
pub use merge::{Merge, Merged, merge_runs};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Weak},
};
pub(crate) use tombstones::Tombstones;

/// The number of steps in which the history of an index expires.
const MARKS: i64 = 16;
/// The number of bits below the time in a generated id.
pub(crate) const ID_TIME_SHIFT: u32 = 18;

/// The metadata of an index, apart from its definition and documents. It is identical on all replicas.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Distinguishes the index from earlier indexes with the same name.
    pub id: u64,
    pub name: String,
    /// The aliases, each with whether this is its write index.
    pub aliases: BTreeMap<String, Option<bool>>,
    /// The number of document changes.
    pub version: u64,
    /// The oldest version within the history retention.
    remembered: u64,
    /// The oldest version retained by the history or by a pin.
    pub horizon: u64,
    /// Timestamps, each with the version reached at that time.
    marks: VecDeque<(i64, u64)>,
}

/// A description of an index.
#[derive(Clone)]
pub struct IndexInfo {
    /// Distinguishes the index from earlier indexes with the same name.
    pub id: u64,
    /// The index name.
    pub name: String,
    /// The aliases, each with whether this is its write index.
    pub aliases: BTreeMap<String, Option<bool>>,
    /// The settings and fields.
    pub definition: Arc<Definition>,
    /// The latest version.
    pub version: u64,
    /// The oldest version that can be read.
    pub oldest: u64,
    /// The number of documents.
    pub documents: u64,
    /// The number of deleted documents that this node still stores.
    pub deleted: u64,
    /// The number of parts on this node.
    pub parts: usize,
    /// The size on this node, in bytes.
    pub bytes: u64,
}

impl IndexInfo {
    /// Returns the time at which the index was created, in milliseconds since 1970.
    pub fn created(&self) -> i64 {
        (self.id >> ID_TIME_SHIFT) as i64
    }
}

pub(crate) struct Index {
    pub head: Head,
    pub definition: Arc<Definition>,
    /// The parts, oldest first.
    pub parts: Vec<PartEntry>,
    pub buffer: Buffer,
    pub tombstones: Tombstones,
    pub quarantine: Option<Quarantine>,
    /// The most recently requested view.
    view: Option<Arc<View>>,
}

/// The state of an index with a corrupt file that no other replica can supply. It rejects reads, and keeps the changes
/// that it cannot apply until a start finds the file intact.
pub(crate) struct Quarantine {
    pub error: Error,
    /// The files and deletions of all parts, if one could not be opened.
    pub unopened: Vec<(Segment, Vec<Deletion>)>,
    pub deferred: Vec<Deferred>,
}

/// A change to a quarantined index.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Deferred {
    /// A write, with the document's id and the time.
    Write(ConditionalWrite, String, i64),
    /// A change of the definition, as JSON.
    Define(String),
    /// The upgrade to data version 29.
    UpgradeTo29,
}

/// The version of a deletion, and the document.
pub(crate) type Deletion = (u64, u32);

/// A part with its mutable state.
pub(crate) struct PartEntry {
    pub part: Arc<Part>,
    /// `None` while the part is only in memory.
    pub file: Option<Segment>,
    /// The deletions, in ascending version order.
    pub deletions: Vec<Deletion>,
    live: Arc<Live>,
    /// Alive while a merge of this part is in progress.
    merge: Weak<()>,
}

/// Documents that are not yet in a part.
#[derive(Default)]
pub(crate) struct Buffer {
    /// The documents, each with its version and revision.
    documents: Vec<(Prepared, u64, u64)>,
    by_id: FnvHashMap<String, u32>,
    deletions: Vec<Deletion>,
    pub bytes: usize,
}

impl Head {
    pub fn new(id: u64, name: &str) -> Head {
        Head {
            id,
            name: name.to_owned(),
            ..Head::default()
        }
    }
}

impl PartEntry {
    pub fn new(part: Part, file: Option<Segment>, deletions: Vec<Deletion>) -> PartEntry {
        let mut live = Live::all(&part);
        deletions
            .iter()
            .for_each(|(_, doc)| live.delete(&part, *doc));
        PartEntry {
            part: Arc::new(part),
            file,
            deletions,
            live: Arc::new(live),
            merge: Weak::new(),
        }
    }

    /// Splits the deletions into those up to a version and those after it.
    fn deletions_around(&self, version: u64) -> (&[Deletion], &[Deletion]) {
        self.deletions.split_at(
            self.deletions
                .partition_point(|(deleted, _)| *deleted <= version),
        )
    }

    fn as_of(&self, version: u64) -> Arc<Live> {
        let part = &self.part;
        let mut live = self.live.clone();
        for (_, doc) in self.deletions_around(version).1 {
            Arc::make_mut(&mut live).restore(part, *doc);
        }
        for doc in part.written_until(version)..part.documents() {
            Arc::make_mut(&mut live).hide(part, doc);
        }
        live
    }
}

impl Index {
    pub fn new(head: Head, definition: Definition) -> Index {
        Index {
            head,
            definition: Arc::new(definition),
            parts: Vec::new(),
            buffer: Buffer::default(),
            tombstones: Tombstones::default(),
            quarantine: None,
            view: None,
        }
    }

    pub fn define(&mut self, definition: Definition) {
        self.definition = Arc::new(definition);
        self.forget_view();
    }

    pub fn forget_view(&mut self) {
        self.view = None;
    }

    /// Fails if the documents cannot be read.
    pub fn check_readable(&self) -> Result<(), Error> {
        match &self.quarantine {
            Some(quarantine) => Err(quarantine.error.clone()),
            None if self.definition.is_closed() => Err(Error::closed(&self.head.name)),
            None => Ok(()),
        }
    }

    /// Returns the files of all parts, each with its deletions.
    pub fn files(&self) -> impl Iterator<Item = (Segment, &Vec<Deletion>)> {
        let unopened = self
            .quarantine
            .iter()
            .flat_map(|quarantine| &quarantine.unopened);
        let opened = self
            .parts
            .iter()
            .filter_map(|entry| Some((entry.file?, &entry.deletions)));
        unopened
            .map(|(file, deletions)| (*file, deletions))
            .chain(opened)
    }

    /// Converts the buffer into an in-memory part.
    pub fn seal(&mut self) {
        let buffer = std::mem::take(&mut self.buffer);
        if !buffer.documents.is_empty() {
            let packed = Packed::build(
                &self.definition,
                buffer.documents.into_iter().map(|(document, ..)| document),
                buffer.bytes,
            );
            let part = packed.and_then(|packed| Part::open(packed, &self.definition));
            self.parts.push(PartEntry::new(
                part.expect("the documents were checked, and no file is used"),
                None,
                buffer.deletions,
            ));
        }
    }

    /// Returns a view of a version, or of the latest one. The buffer must be sealed.
    pub fn view(&mut self, version: Option<u64>) -> Result<Arc<View>, Error> {
        let Head {
            ref name,
            version: newest,
            horizon,
            ..
        } = self.head;
        let requested = version.unwrap_or(newest);
        if requested > newest {
            return Err(format!(
                "index [{name}] has no version {requested} yet: the latest is {newest}"
            )
            .into());
        }
        if requested < horizon {
            let message = format!(
                "version {requested} of [{name}] is no longer retained: the oldest is {horizon}. The [history] setting \
                 controls retention"
            );
            return Err(ErrorKind::Expired.because(message));
        }
        let is_stale = version.is_none() && planted!("view-kept");
        if let Some(view) = self
            .view
            .as_ref()
            .filter(|view| view.version == requested || is_stale && view.version + 1 == requested)
        {
            return Ok(view.clone());
        }
        let parts = self
            .parts
            .iter()
            .take_while(|entry| entry.part.version(0) <= requested);
        let parts = parts
            .map(|entry| (entry.part.clone(), entry.as_of(requested)))
            .filter(|(_, live)| live.count > 0);
        let view = View::new(
            &self.head,
            requested,
            self.definition.clone(),
            parts.collect(),
        );
        Ok(self.view.insert(Arc::new(view)).clone())
    }

    /// Begins the next version.
    fn advance(&mut self, now: i64) -> u64 {
        let head = &mut self.head;
        let step = self.definition.history / MARKS + 1;
        head.version += 1;
        head.marks
            .pop_back_if(|(time, _)| *time / step == now / step);
        head.marks.push_back((now, head.version));
        head.version
    }

    /// Returns the time at which versions next expire from the history.
    pub fn next_expiry(&self) -> Option<i64> {
        self.head
            .marks
            .front()
            .map(|(time, _)| time + self.definition.history)
    }

    /// Advances the horizon, but not beyond the oldest pinned version.
    pub fn expire(&mut self, now: i64, pinned: Option<u64>) {
        while let Some((_, version)) = self
            .head
            .marks
            .pop_front_if(|(time, _)| *time + self.definition.history <= now)
        {
            self.head.remembered = version;
        }
        self.tombstones.expire(now);
        self.head.horizon = self.head.remembered.min(pinned.unwrap_or(u64::MAX));
    }

    pub fn info(&self) -> IndexInfo {
        let sum = |buffered: usize, of: fn(&PartEntry) -> usize| {
            (buffered + self.parts.iter().map(of).sum::<usize>()) as u64
        };
        IndexInfo {
            id: self.head.id,
            name: self.head.name.clone(),
            aliases: self.head.aliases.clone(),
            definition: self.definition.clone(),
            version: self.head.version,
            oldest: self.head.horizon,
            documents: sum(self.buffer.by_id.len(), |entry| entry.live.roots as usize),
            deleted: sum(self.buffer.deletions.len(), |entry| entry.deletions.len()),
            parts: self.parts.len(),
            bytes: sum(self.buffer.bytes, |entry| entry.part.packed.bytes()),
        }
    }
}
