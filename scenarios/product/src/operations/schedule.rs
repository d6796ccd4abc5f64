//! Scheduled backups, which the first node takes in some runs.

use super::backups::CompletedBackup;
use holdfast_cluster::{backup::BackupName, config::Config};
use holdfast_harness::expect::{Checked, expect_equal, require};
use holdfast_host::{Disk, write_durably};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{collections::BTreeSet, path::Path, time::Duration};

const PROPERTY: &str = "scheduled-backups";
/// The [`Domain::Workload`] entity that selects the runs.
const ENTITY: u64 = (1 << 38) + 1;
const NODE: u32 = 0;
const DIRECTORY: &str = "/backups";
const INTERVAL_SECONDS: u64 = 3;
const KEEP: usize = 2;
/// The time within which a healthy node replaces all of its backups.
const TIMEOUT: Duration = Duration::from_secs(40);
const MAX_ATTEMPTS: u32 = 16;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Files that the node must never remove: a manual backup, one of an earlier release, and those of another cluster.
const FOREIGN: [&str; 5] = [
    "notes.txt",
    "holdfast-2001-01-01T000000Z.backup",
    "scheduled-2001-01-01T000000Z.backup",
    "scheduled-2001-01-01T000000Z-0123456789abcdef.backup",
    ".scheduled-2001-01-02T000000Z-0123456789abcdef.backup.0123.partial",
];

/// Returns files that it must remove: backups from a time when its clock was wrong, and an interrupted one.
fn obsolete(history: u64) -> [String; 3] {
    [
        format!("scheduled-2001-01-01T000000Z-{history:016x}.backup"),
        format!("scheduled-2101-01-01T000000Z-{history:016x}.backup"),
        format!(".scheduled-2001-01-02T000000Z-{history:016x}.backup.0123.partial"),
    ]
}

fn is_enabled(world: &World) -> bool {
    SeededRng::new(world.plan().seed, Domain::Workload, ENTITY).chance(0.35)
}

pub(super) fn configure(world: &World, node: u32, config: &mut Config) {
    if node == NODE && is_enabled(world) {
        config.backup.directory = Some(DIRECTORY.into());
        config.backup.interval = Duration::from_secs(INTERVAL_SECONDS);
        config.backup.keep = KEEP as u32;
    }
}

fn names(world: &World) -> BTreeSet<String> {
    let files = world.disk(NODE, |disk| disk.files()).into_iter();
    let name = |path: String| {
        let path = format!("/{path}");
        Some(path.strip_prefix(DIRECTORY)?.strip_prefix('/')?.to_owned())
    };
    files.filter_map(|(path, _)| name(path)).collect()
}

/// Waits for the node's first backup, and returns the history in its name.
async fn await_history(world: &World) -> Checked<u64> {
    let deadline = world.now() + TIMEOUT;
    loop {
        let history = |name: &String| BackupName::parse(name)?.history;
        if let Some(history) = names(world).iter().find_map(history) {
            return Ok(history);
        }
        require(world.now() < deadline, PROPERTY, || {
            format!("no backup was taken within {TIMEOUT:?} after the faults")
        })?;
        world.sleep(POLL_INTERVAL).await;
    }
}

/// Watches the node replace its backups after the faults. Returns the newest, which must have every write.
pub(super) async fn check(world: &World) -> Checked<Option<CompletedBackup>> {
    if !is_enabled(world) {
        return Ok(None);
    }
    let directory = Path::new(DIRECTORY);
    let obsolete = obsolete(await_history(world).await?);
    let plant = || {
        world.disk(NODE, |disk| {
            disk.create_dir(directory)?;
            let mut names = FOREIGN
                .into_iter()
                .chain(obsolete.iter().map(String::as_str));
            names.try_for_each(|name| write_durably(disk, directory, name, b"other"))
        })
    };
    // Each injected disk error that is still pending fails one attempt.
    require((0..MAX_ATTEMPTS).any(|_| plant().is_ok()), PROPERTY, || {
        format!("{DIRECTORY} is not writable after the faults")
    })?;

    let began = world.now();
    let mut seen = names(world);
    let mut fresh = Vec::new();
    loop {
        let present = names(world);
        let is_new = |name: &&String| BackupName::parse(name).is_some() && !seen.contains(*name);
        fresh.extend(present.iter().filter(is_new).cloned());
        seen.extend(fresh.iter().cloned());

        let newest = &fresh[fresh.len().saturating_sub(KEEP)..];
        let mut expected = BTreeSet::from(FOREIGN.map(str::to_owned));
        expected.extend(newest.iter().cloned());
        // The first one may have begun before the check, so it must have been replaced too.
        if fresh.len() > KEEP && present == expected {
            break;
        }
        require(world.now() < began + TIMEOUT, PROPERTY, || {
            format!("after the backups {fresh:?}, expected the files {expected:?}, got {present:?}")
        })?;
        world.sleep(POLL_INTERVAL).await;
    }

    let [.., earlier, last] = &fresh[..] else {
        unreachable!("more than one backup has been taken");
    };
    let time = |name: &String| BackupName::parse(name).map_or(0, |name| name.time.as_nanos());
    let gap = Duration::from_nanos(time(last).abs_diff(time(earlier))).as_secs();
    let subject = format!("an interval of at least {INTERVAL_SECONDS} s from {earlier} to {last}");
    expect_equal(PROPERTY, subject, true, gap >= INTERVAL_SECONDS)?;

    world.mark("backups-rotated");
    let bytes = world.disk(NODE, |disk| disk.contents(&directory.join(last)));
    let bytes = bytes.expect("the file has just been listed");
    Ok(Some(CompletedBackup::scheduled(bytes, began)))
}
