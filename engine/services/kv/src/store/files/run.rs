//! The files of a store: their names, and how they are written and found again.

use super::entries::{self, KeyCursor};
use crate::EtcdMutant;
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

/// The bytes that are written at once, and those after which they are synced. A long sync would hold up those of the log.
const WRITE_BYTES: usize = 128 << 10;
const SYNC_BYTES: u64 = 1 << 20;

/// The files that make up one store. A store that is read from another member's snapshot begins a new family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Family {
    /// The entry of the log at which it began.
    pub born: u64,
    pub number: u64,
}

/// The revisions after one, and up to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub after: u64,
    pub last: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The versions in the order of their keys, without values.
    Keys,
    /// The changes with their values, in the order of their revisions.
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

/// A file's name says what it covers, so no list of files has to be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name {
    pub family: Family,
    pub span: Span,
    /// A file takes the place of those with a lower serial in its span.
    pub serial: u64,
    pub kind: Kind,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Family { born, number }, Span { after, last }) = (self.family, self.span);
        let (serial, extension) = (self.serial, self.kind.extension());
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

    pub fn path(&self, folder: &Path) -> PathBuf {
        folder.join(self.to_string())
    }
}

/// An open file. That of a history has the weight of its changes as its note.
#[derive(Debug)]
pub(super) struct Run {
    pub name: Name,
    pub file: SortedFile,
}

impl Run {
    /// Opens the file at `path`, which has or gets this name.
    fn open(disk: &mut dyn Disk, path: &Path, name: Name, cache: &Cache) -> io::Result<Arc<Run>> {
        let told = path.with_file_name(name.to_string()).display().to_string();
        let file = SortedFile::open(told, disk.freeze(path)?, cache)?;
        Ok(Arc::new(Run { name, file }))
    }

    pub fn keys_from(&self, key: &[u8], revision: u64) -> io::Result<KeyCursor<'_>> {
        entries::KeyCursor::new(&self.file, key, revision)
    }
}

/// The files of both kinds, the oldest first. Those of each kind cover all revisions up to the same one, without a gap.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    pub keys: Vec<Arc<Run>>,
    pub history: Vec<Arc<Run>>,
}

impl Runs {
    /// The last revision that they cover.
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
        folder: &Path,
        (family, end): (Family, u64),
        cache: &Cache,
    ) -> io::Result<Runs> {
        let mut names = names_in(disk, folder)?;
        names.retain(|name| name.family == family && name.span.last <= end);
        names.sort_by_key(|name| (name.span.after, Reverse(name.serial)));
        let mut runs = Runs::default();
        for kind in [Kind::Keys, Kind::History] {
            let mut reached = 0;
            for name in names.iter().filter(|name| name.kind == kind) {
                if name.span.after == reached {
                    let run = Run::open(disk, &name.path(folder), *name, cache)?;
                    runs.of(kind).push(run);
                    reached = name.span.last;
                }
            }
            if reached != end {
                let (folder, extension) = (folder.display(), kind.extension());
                let why =
                    format!("{folder} is missing the .{extension} file after revision {reached}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
        }
        Ok(runs)
    }
}

/// The finished files in a folder, which need not exist.
pub(super) fn names_in(disk: &mut dyn Disk, folder: &Path) -> io::Result<Vec<Name>> {
    match disk.list(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed?
            .iter()
            .filter_map(|name| Name::parse(name))
            .collect()),
    }
}

/// Removes a file, unless other work has done so.
pub(super) fn remove(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Lets other threads run after every tenth of a millisecond of work, about. Otherwise a command waits for a whole slice of the
/// scheduler whenever all processors are taken.
#[derive(Default)]
pub(super) struct Courtesy(usize);

impl Courtesy {
    /// The bytes that are copied in that time.
    const TURN_BYTES: usize = 128 << 10;
    /// Passing an entry and looking up a key take as long as copying so many bytes.
    pub const ENTRY_BYTES: usize = 128;
    pub const LOOKUP_BYTES: usize = 4 << 10;

    pub fn after(&mut self, bytes: usize) {
        self.0 += bytes;
        if self.0 >= Self::TURN_BYTES {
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
    /// Writes the file that `fill` fills and whose note it returns. It is synced and has its name, but the folder is not synced yet.
    pub fn write(
        disk: &mut dyn Disk,
        (folder, name): (&Path, Name),
        (keys, cache): (u64, &Cache),
        mutant: Option<EtcdMutant>,
        fill: impl FnOnce(&mut Draft<'_>) -> io::Result<u64>,
    ) -> io::Result<Arc<Run>> {
        let path = folder.join(format!("{name}.tmp"));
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
            if planted!(mutant, EtcdMutant::FileUnsynced) {
                Ok(())
            } else {
                disk.sync(file)
            }
        });
        disk.close(file);
        let run = written.and_then(|()| Run::open(disk, &path, name, cache));
        match run {
            Ok(_) => disk.rename(&path, &name.path(folder))?,
            // On a full disk, the next start needs that room.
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
