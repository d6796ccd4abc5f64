//! Moves a replica's files to `<data>/quarantine`, so that it starts empty and receives a copy from the other members.
//!
//! The replica is marked as unusable until its last file has moved, so the next start completes an interrupted move.

use crate::data_dir::{self, DataDirError, replica_of};
use holdfast_host::{Disk, Entry, write_durably};
use holdfast_replica::{EPOCHS_FILE, Mark};
use std::{
    io,
    path::{Path, PathBuf},
};

const QUARANTINE: &str = "quarantine";
/// The file that explains why the files beside it were moved.
const REASON: &str = "reason";
/// The file whose presence shows that a replica has been opened.
pub(crate) const HARD_STATE: &str = "hard-state";
/// The name prefix of the empty files, in the first group's directory, that list the groups whose data this node has had.
const HAS_GROUP: &str = "group-";

/// Lists a directory. A missing directory is empty.
pub(crate) fn names(disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<String>> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}

pub(crate) fn contains(disk: &mut dyn Disk, directory: &Path, name: &str) -> io::Result<bool> {
    Ok(names(disk, directory)?.iter().any(|other| other == name))
}

/// Records that this node has a group's data, so that its loss is not mistaken for a first start.
pub(crate) fn note_group(disk: &mut dyn Disk, data: &Path, name: &str) -> io::Result<()> {
    write_durably(disk, &replica_of(data), &format!("{HAS_GROUP}{name}"), b"")
}

/// Returns the groups whose data this node has had.
pub(crate) fn noted_groups(disk: &mut dyn Disk, data: &Path) -> io::Result<Vec<String>> {
    let names = names(disk, &replica_of(data))?;
    let groups = names.iter().filter_map(|name| name.strip_prefix(HAS_GROUP));
    Ok(groups
        .filter(|name| !name.ends_with(".new"))
        .map(str::to_owned)
        .collect())
}

/// Returns the advice for starting a group empty on purpose.
pub(crate) fn how_to_discard(name: &str) -> String {
    format!("to start it empty instead, move away `groups/{name}` and `replica/{HAS_GROUP}{name}`")
}

/// Returns whether the first group's data was ever moved. The node must then never bootstrap that group.
pub fn has_first_group(disk: &mut dyn Disk, data: &Path) -> io::Result<bool> {
    contains(disk, &replica_of(&data.join(QUARANTINE)), REASON)
}

/// Moves the files of an additional group.
pub(crate) fn move_group(
    disk: &mut dyn Disk,
    data: &Path,
    name: &str,
    reason: &str,
) -> io::Result<()> {
    let relative = Path::new("groups").join(name);
    let source = data.join(&relative);
    let target = data.join(QUARANTINE).join(&relative);
    begin(disk, &source, &target, reason)?;
    move_files(disk, &source, &target, &|name| !is_mark(name))?;

    let first = replica_of(data);
    let note = format!("{HAS_GROUP}{name}");
    if contains(disk, &first, &note)? {
        disk.remove(&first.join(note))?;
        disk.sync_dir(&first)?;
    }
    Mark::clear(disk, &source)
}

/// The part of a data directory that is moved together with the first group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    FirstGroup,
    AllGroups,
    /// All groups and the identity file.
    Node,
}

/// Moves the files of the first group, including the tables.
pub(crate) fn move_first_group(
    disk: &mut dyn Disk,
    data: &Path,
    scope: Scope,
    reason: &str,
) -> io::Result<()> {
    if scope != Scope::FirstGroup {
        let groups = data.join("groups");
        for name in names(disk, &groups)? {
            if disk.describe(&groups.join(&name))? == Entry::Directory {
                move_group(disk, data, &name, reason)?;
            }
        }
    }

    let source = replica_of(data);
    let target = replica_of(&data.join(QUARANTINE));
    begin(disk, &source, &target, reason)?;
    let is_of_replica =
        |name: &str| !is_mark(name) && name != EPOCHS_FILE && !name.starts_with(HAS_GROUP);
    move_files(disk, &source, &target, &is_of_replica)?;
    let is_moved = |name: &str| {
        name.starts_with(data_dir::TABLES) || name == "identity" && scope == Scope::Node
    };
    move_files(disk, data, &target, &is_moved)?;
    disk.create_dir(&source.join("log"))?;
    Mark::clear(disk, &source)
}

fn is_mark(name: &str) -> bool {
    Mark::ALL.iter().any(|mark| mark.file_name() == name)
}

/// Marks the replica, and discards its previous quarantine unless this move continues that one.
fn begin(disk: &mut dyn Disk, source: &Path, target: &Path, reason: &str) -> io::Result<()> {
    Mark::Unusable.set(disk, source, reason)?;
    disk.create_dir(target)?;
    if contains(disk, source, HARD_STATE)? {
        data_dir::clear(disk, target).map_err(|error| match error {
            DataDirError::Disk { error, .. } => error,
            error => io::Error::other(error),
        })?;
        move_files(disk, source, target, &|name| name == HARD_STATE)?;
    }
    write_durably(disk, target, REASON, format!("{reason}\n").as_bytes())
}

/// Durably moves the selected entries of `source`, with all files below them. Directories stay, because a [`Disk`]
/// cannot move them.
fn move_files(
    disk: &mut dyn Disk,
    source: &Path,
    target: &Path,
    is_selected: &dyn Fn(&str) -> bool,
) -> io::Result<()> {
    disk.create_dir(target)?;
    for name in disk
        .list(source)?
        .into_iter()
        .filter(|name| is_selected(name))
    {
        let (from, to): (PathBuf, PathBuf) = (source.join(&name), target.join(&name));
        match disk.list(&from) {
            Ok(_) => move_files(disk, &from, &to, &|_| true)?,
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                disk.rename(&from, &to)?
            }
            Err(error) => return Err(error),
        }
    }
    disk.sync_dir(target)?;
    disk.sync_dir(source)
}
