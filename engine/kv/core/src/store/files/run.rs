//! A store's files: naming, writing and opening.

use super::entries::{self, KeyCursor};
use holdfast_host::{Disk, FileId, OpenMode, write_all_at};
use holdfast_planted::planted;
use holdfast_sorted::{Cache, SortedFile, Writer};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The write size, and the bytes written between fsyncs. A long fsync would stall the log's fsyncs.
const WRITE_BYTES: usize = 128 << 10;
const SYNC_BYTES: u64 = 1 << 20;

/// The set of files that make up one store. A store read from another member's snapshot starts a new family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Family {
    /// The log index at which the family started.
    pub born: u64,
    pub number: u64,
}

/// The revisions after `after`, up to and including `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub after: u64,
    pub last: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The versions in key order, without values.
    Keys,
    /// The changes with their values, in revision order.
    History,
}

impl Kind {
    fn extension(self) -> &'static str {
        match self {
            Kind::Keys => "keys",
            Kind::History => "history",
        }
    }
}

/// A file name. It encodes the revisions that the file covers, so no manifest is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name {
    pub family: Family,
    pub span: Span,
    /// A file supersedes those with a lower serial in its span.
    pub serial: u64,
    pub kind: Kind,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Family { born, number }, Span { after, last }) = (self.family, self.span);
        let serial = self.serial;
        let extension = self.kind.extension();
        write!(f, "{born}-{number}-{after}-{last}-{serial}.{extension}")
    }
}

impl Name {
    pub fn parse(text: &str) -> Option<Name> {
        let (numbers, extension) = text.split_once('.')?;
        let numbers: Option<Vec<u64>> = numbers.split('-').map(|n| n.parse().ok()).collect();
        let [born, number, after, last, serial] = numbers?.try_into().ok()?;
        let mut kinds = [Kind::Keys, Kind::History].into_iter();
        Some(Name {
            family: Family { born, number },
            span: Span { after, last },
            serial,
            kind: kinds.find(|kind| kind.extension() == extension)?,
        })
    }

    pub fn path(&self, directory: &Path) -> PathBuf {
        directory.join(self.to_string())
    }
}

/// An open file. A history file's note is the total size of its changes.
#[derive(Debug)]
pub(super) struct Run {
    pub name: Name,
    pub file: SortedFile,
}

impl Run {
    /// Opens the file at `path`, whose final name is `name`.
    fn open(disk: &mut dyn Disk, path: &Path, name: Name, cache: &Cache) -> io::Result<Arc<Run>> {
        let display_path = path.with_file_name(name.to_string()).display().to_string();
        let file = SortedFile::open(display_path, disk.freeze(path)?, cache)?;
        Ok(Arc::new(Run { name, file }))
    }

    pub fn keys_from(&self, key: &[u8], revision: u64) -> io::Result<KeyCursor<'_>> {
        entries::KeyCursor::new(&self.file, key, revision)
    }
}

/// The files of both kinds, oldest first. Each kind covers the same revisions, without gaps.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    pub keys: Vec<Arc<Run>>,
    pub history: Vec<Arc<Run>>,
}

impl Runs {
    /// Returns the last revision that the files cover.
    pub fn end(&self) -> u64 {
        self.keys.last().map_or(0, |run| run.name.span.last)
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.keys.iter().chain(&self.history)
    }

    pub fn of(&mut self, kind: Kind) -> &mut Vec<Arc<Run>> {
        match kind {
            Kind::Keys => &mut self.keys,
            Kind::History => &mut self.history,
        }
    }

    /// Opens the newest files of a family that cover the revisions up to `end`.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        (family, end): (Family, u64),
        cache: &Cache,
    ) -> io::Result<Runs> {
        let mut names = names_in(disk, directory)?;
        names.retain(|name| name.family == family && name.span.last <= end);
        names.sort_by_key(|name| (name.span.after, Reverse(name.serial)));
        let mut runs = Runs::default();
        for kind in [Kind::Keys, Kind::History] {
            let mut reached = 0;
            for name in names.iter().filter(|name| name.kind == kind) {
                if name.span.after == reached {
                    let run = Run::open(disk, &name.path(directory), *name, cache)?;
                    runs.of(kind).push(run);
                    reached = name.span.last;
                }
            }
            if reached != end {
                let directory = directory.display();
                let extension = kind.extension();
                let reason = format!(
                    "{directory} is missing the .{extension} file after revision {reached}"
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
            }
        }
        Ok(runs)
    }
}

/// Lists the finished files in a directory, which need not exist.
pub(super) fn names_in(disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<Name>> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed?
            .iter()
            .filter_map(|name| Name::parse(name))
            .collect()),
    }
}

/// Removes a file, unless another task already has.
pub(super) fn remove(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Yields to other threads after about every 0.1 ms of work. Otherwise a command waits for a whole scheduler time slice
/// whenever all CPUs are busy.
#[derive(Default)]
pub(super) struct Yielder(usize);

impl Yielder {
    /// The bytes that can be copied in that time.
    const YIELD_BYTES: usize = 128 << 10;
    /// The costs of scanning an entry and of looking up a key, as the equivalent number of bytes copied.
    pub const ENTRY_BYTES: usize = 128;
    pub const LOOKUP_BYTES: usize = 4 << 10;

    pub fn after(&mut self, bytes: usize) {
        self.0 += bytes;
        if self.0 >= Self::YIELD_BYTES {
            self.0 = 0;
            holdfast_host::yield_thread();
        }
    }
}

/// A file that is being written.
pub(super) struct Draft<'a> {
    disk: &'a mut dyn Disk,
    file: FileId,
    writer: Writer,
    synced: u64,
}

impl Draft<'_> {
    /// Writes a file, whose entries `fill` adds and whose note it returns. The file is fsynced and renamed, but the
    /// directory is not fsynced yet.
    pub fn write(
        disk: &mut dyn Disk,
        (directory, name): (&Path, Name),
        (keys, cache): (u64, &Cache),
        fill: impl FnOnce(&mut Draft<'_>) -> io::Result<u64>,
    ) -> io::Result<Arc<Run>> {
        let path = directory.join(format!("{name}.tmp"));
        let file = disk.open(&path, OpenMode::Create)?;
        let mut draft = Draft {
            disk: &mut *disk,
            file,
            writer: Writer::new(keys),
            synced: 0,
        };
        let emptied = draft.disk.set_len(file, 0);
        let written = emptied.and_then(|()| fill(&mut draft)).and_then(|note| {
            let Draft { disk, writer, .. } = draft;
            writer.finish(note, |at, bytes| write_all_at(disk, file, at, bytes))?;
            if planted!("store-file-unsynced") {
                Ok(())
            } else {
                disk.sync(file)
            }
        });
        disk.close(file);
        let run = written.and_then(|()| Run::open(disk, &path, name, cache));
        match run {
            Ok(_) => disk.rename(&path, &name.path(directory))?,
            // If the disk is full, the next startup needs this space.
            Err(_) => drop(disk.remove(&path)),
        }
        run
    }

    pub fn add(&mut self, key: &[u8], number: u64, value: &[&[u8]]) -> io::Result<()> {
        self.writer.add(key, number, value);
        if self.writer.ready() < WRITE_BYTES {
            return Ok(());
        }
        self.writer.take(|at, bytes| {
            write_all_at(self.disk, self.file, at, bytes)?;
            if at >= self.synced + SYNC_BYTES {
                self.synced = at;
                self.disk.sync(self.file)?;
            }
            Ok(())
        })
    }
}
