//! Directory entries, both cached (as processes see them) and durable.

use super::cut::{Cut, CutCounts};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
    path::{Component, Path},
};

/// Maximum number of unsynced changes per directory. Beyond it, the oldest is written back.
const MAX_PENDING: usize = 4_096;

/// The target of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// A file, by inode number.
    File(u32),
    /// A directory, by number.
    Directory(u32),
}

/// An atomic directory change: names and their new targets, where `None` removes the name.
type Change = Vec<(String, Option<Entry>)>;

#[derive(Clone, Debug, Default)]
struct Directory {
    cache: BTreeMap<String, Entry>,
    durable: BTreeMap<String, Entry>,
    /// Changes that are cached but not yet durable, in order.
    pending: Vec<Change>,
    /// Whether a sync has failed. The cache may then have names that no sync will persist.
    deceived: bool,
}

fn apply(names: &mut BTreeMap<String, Entry>, change: &Change) {
    for (name, entry) in change {
        match entry {
            Some(entry) => names.insert(name.clone(), *entry),
            None => names.remove(name),
        };
    }
}

/// All directories of one disk; numbers are never reused, and 0 is the root.
#[derive(Clone, Debug)]
pub(super) struct Names {
    directories: Vec<Directory>,
}

/// A directory and a name in it.
pub(super) struct Location<'a> {
    pub(super) directory: u32,
    pub(super) name: &'a str,
}

/// Returns the components of a path. Yields `InvalidInput` for `..` and for names that are not UTF-8.
fn components(path: &Path) -> impl Iterator<Item = io::Result<&str>> {
    path.components().filter_map(|component| match component {
        Component::RootDir | Component::CurDir => None,
        Component::Normal(name) => Some(name.to_str().ok_or(ErrorKind::InvalidInput.into())),
        Component::ParentDir | Component::Prefix(_) => Some(Err(ErrorKind::InvalidInput.into())),
    })
}

impl Names {
    pub(super) fn new() -> Self {
        Names {
            directories: vec![Directory::default()],
        }
    }

    fn step(&self, directory: u32, name: &str) -> io::Result<u32> {
        match self.lookup(directory, name) {
            Some(Entry::Directory(next)) => Ok(next),
            Some(Entry::File(_)) => Err(ErrorKind::NotADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    /// Resolves the directory at `path`.
    pub(super) fn directory(&self, path: &Path) -> io::Result<u32> {
        // Validate the whole path before any lookup.
        let names = components(path).collect::<io::Result<Vec<_>>>()?;
        names.iter().try_fold(0, |at, name| self.step(at, name))
    }

    /// Resolves `path` to its parent directory, which must exist, and its last component, which need not.
    pub(super) fn locate<'a>(&self, path: &'a Path) -> io::Result<Location<'a>> {
        let mut names = components(path).collect::<io::Result<Vec<_>>>()?;
        let Some(name) = names.pop() else {
            // The root is not a file.
            return Err(ErrorKind::IsADirectory.into());
        };
        let directory = names.iter().try_fold(0, |at, name| self.step(at, name))?;
        Ok(Location { directory, name })
    }

    pub(super) fn lookup(&self, directory: u32, name: &str) -> Option<Entry> {
        self.directories[directory as usize]
            .cache
            .get(name)
            .copied()
    }

    /// Makes a name refer to `entry`, or removes it.
    pub(super) fn set(&mut self, location: &Location<'_>, entry: Option<Entry>) {
        self.change(location.directory, vec![(location.name.to_owned(), entry)]);
    }

    /// Moves the entry `moved` to another name.
    pub(super) fn rename(&mut self, from: &Location<'_>, to: &Location<'_>, moved: Entry) {
        // One change is atomic in a power cut. Across directories there are two, so both names or neither may survive.
        if from.directory == to.directory {
            let appears = (to.name.to_owned(), Some(moved));
            self.change(to.directory, vec![appears, (from.name.to_owned(), None)]);
        } else {
            self.set(to, Some(moved));
            self.set(from, None);
        }
    }

    /// Returns a new, empty directory that has no name yet.
    pub(super) fn add_directory(&mut self) -> Entry {
        self.directories.push(Directory::default());
        Entry::Directory(self.directories.len() as u32 - 1)
    }

    /// Applies a change to the cached directory. It becomes durable when the directory is synced.
    pub(super) fn change(&mut self, directory: u32, change: Change) {
        let directory = &mut self.directories[directory as usize];
        apply(&mut directory.cache, &change);
        directory.pending.push(change);
        if directory.pending.len() > MAX_PENDING {
            apply(&mut directory.durable, &directory.pending.remove(0));
        }
    }

    /// Creates a directory and its parents. They are durable immediately.
    pub(super) fn create(&mut self, path: &Path) -> io::Result<()> {
        let names = components(path).collect::<io::Result<Vec<_>>>()?;
        let mut at = 0;
        for name in names {
            at = match self.step(at, name) {
                Ok(next) => next,
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    let new = self.directories.len() as u32;
                    self.directories.push(Directory::default());
                    let parent = &mut self.directories[at as usize];
                    let entry = Entry::Directory(new);
                    parent.cache.insert(name.to_owned(), entry);
                    parent.durable.insert(name.to_owned(), entry);
                    new
                }
                Err(error) => return Err(error),
            };
        }
        Ok(())
    }

    /// Returns the names in a directory, in byte order.
    pub(super) fn list(&self, directory: u32) -> Vec<String> {
        let directory = &self.directories[directory as usize];
        directory.cache.keys().cloned().collect()
    }

    /// Returns whether all directory entries are durable.
    pub(super) fn are_synced(&self) -> bool {
        self.directories
            .iter()
            .all(|d| d.pending.is_empty() && !d.deceived)
    }

    /// Returns `name` if its current entry is not yet durable.
    pub(super) fn unsynced_name(&self, directory: u32, name: &str) -> Option<String> {
        let directory = &self.directories[directory as usize];
        let entry = directory.cache.get(name);
        let is_new = entry.is_some() && entry != directory.durable.get(name);
        is_new.then(|| name.to_owned())
    }

    /// Returns a name in the directory whose entry is not durable, or whose file satisfies `is_loose`.
    pub(super) fn unsynced(
        &self,
        directory: u32,
        is_loose: impl Fn(u32) -> bool,
    ) -> Option<String> {
        let Directory {
            cache,
            pending,
            deceived,
            ..
        } = &self.directories[directory as usize];
        if !pending.is_empty() || *deceived {
            let mut names = cache.keys();
            if let Some(name) = names.find_map(|name| self.unsynced_name(directory, name)) {
                return Some(name);
            }
        }
        let mut entries = cache.iter();
        let found =
            entries.find(|(_, entry)| matches!(entry, Entry::File(inode) if is_loose(*inode)));
        found.map(|(name, _)| name.clone())
    }

    /// Makes a directory's entries durable.
    pub(super) fn sync(&mut self, directory: u32) {
        let directory = &mut self.directories[directory as usize];
        // The changes are replayed instead of copying the cache, so that those dropped by a failed sync stay lost.
        for change in std::mem::take(&mut directory.pending) {
            apply(&mut directory.durable, &change);
        }
        if directory.deceived {
            directory.deceived = directory.cache != directory.durable;
        }
    }

    /// Simulates a failed directory sync: the pending changes stay visible but never become durable.
    pub(super) fn fail_sync(&mut self, directory: u32) {
        let directory = &mut self.directories[directory as usize];
        directory.pending.clear();
        directory.deceived = true;
    }

    /// Applies a power cut: directories revert to their durable entries.
    pub(super) fn cut(&mut self, cut: &Cut, counts: &mut CutCounts) {
        for (number, directory) in self.directories.iter_mut().enumerate() {
            let pending = std::mem::take(&mut directory.pending);
            let persisted = cut.names(number as u32, pending.len());
            for (change, persisted) in pending.iter().zip(persisted) {
                if persisted {
                    apply(&mut directory.durable, change)
                } else {
                    counts.names_lost += 1;
                }
            }
            directory.cache = directory.durable.clone();
            directory.deceived = false;
        }
    }

    /// Returns the files that have a name, or may have one after a power cut.
    pub(super) fn reachable(&self) -> BTreeSet<u32> {
        let mut files = BTreeSet::new();
        let mut add = |entry: &Entry| {
            if let Entry::File(inode) = entry {
                files.insert(*inode);
            }
        };
        for directory in &self.directories {
            directory.cache.values().for_each(&mut add);
            directory.durable.values().for_each(&mut add);
            let pending = directory.pending.iter().flatten();
            pending
                .filter_map(|(_, entry)| entry.as_ref())
                .for_each(&mut add);
        }
        files
    }

    /// Returns every file's path and inode number, grouped by directory and sorted by name within each.
    pub(super) fn files(&self) -> Vec<(String, u32)> {
        let mut files = Vec::new();
        let mut waiting = vec![(String::new(), 0)];
        while let Some((prefix, directory)) = waiting.pop() {
            for (name, entry) in &self.directories[directory as usize].cache {
                let path = format!("{prefix}{name}");
                match entry {
                    Entry::File(inode) => files.push((path, *inode)),
                    Entry::Directory(next) => waiting.push((format!("{path}/"), *next)),
                }
            }
        }
        files
    }
}
