//! Silent corruption of the files that a peer-to-peer node keeps for itself. No replica can repair them, so the node must
//! discard them and continue. [`crate::cluster`] corrupts replicated files.

mod blocks;

pub use blocks::corrupt_block;

use crate::cluster::name;
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, SeededRng},
    full::World,
    plan::{Action, Corruption},
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The first [`Domain::Scenario`] entity of a corruption's draws.
const FIRST_ENTITY: u64 = 1 << 62;
/// The ratio of the fault phase to the age of the contents that a lost write or a rollback brings back.
const IMAGE_AGES_PER_RUN: u32 = 12;

/// A scenario's view of its nodes' local files. Paths are absolute.
pub trait LocalFiles {
    /// Whether the node is responsible for detecting corruption of this file.
    fn is_checked(&self, path: &Path) -> bool;

    /// Whether a running node reads this file again. Corruption of other files restarts the node.
    fn is_read_while_running(&self, _path: &Path) -> bool {
        false
    }

    /// Whether the node's disk holds only local files, so that all of it can be rolled back.
    fn can_roll_back(&self, _node: u32) -> bool {
        true
    }

    /// Drops the expectations that depend on a file's contents.
    fn note_changed(&self, node: u32, path: &Path);
}

/// Returns the random draws for the corruption that is planned at `at_ns`.
pub fn rng(world: &World, at_ns: u64) -> SeededRng {
    SeededRng::new(world.plan().seed, Domain::Scenario, FIRST_ENTITY + at_ns)
}

/// Performs the plan's `corrupt` events, and returns after the last one.
pub async fn inject_all(world: &World, files: &dyn LocalFiles) {
    let fork_ns = world.plan().fork.map_or(u64::MAX, |fork| fork.at_ns);
    for event in world.events() {
        if let Action::Corrupt { node, kind } = event.action
            && event.at_ns <= fork_ns
        {
            world.sleep_until(Duration::from_nanos(event.at_ns)).await;
            inject(world, files, node, kind, rng(world, event.at_ns)).await;
        }
    }
}

async fn inject(
    world: &World,
    files: &dyn LocalFiles,
    node: u32,
    kind: Corruption,
    mut rng: SeededRng,
) {
    let image = world.disk(node, |disk| disk.clone());
    let losses = world.disk_losses(node);
    if matches!(kind, Corruption::LostWrite | Corruption::Rollback) {
        world.sleep(world.horizon() / IMAGE_AGES_PER_RUN).await;
    }
    if world.now() >= world.horizon() || kind == Corruption::Rollback && !files.can_roll_back(node)
    {
        return;
    }
    // No fault of a disk brings back the contents of another one.
    if world.disk_losses(node) != losses {
        return;
    }

    let was_running = world.is_running(node);
    let injected = match kind {
        Corruption::Rollback => {
            world.kill(node);
            Some(world.disk(node, |disk| roll_back(disk, &image)))
        }
        Corruption::MissingDirectory => {
            world.kill(node);
            world.disk(node, |disk| remove_directory(disk, files, &mut rng))
        }
        _ => world.disk(node, |disk| {
            let is_target = |name: &str| files.is_checked(&Path::new("/").join(name));
            let block = corrupt_block(disk, &image, &is_target, kind, &mut rng)?;
            Some((block.to_string(), vec![block.path]))
        }),
    };
    if let Some((effect, paths)) = injected {
        world.note_fault(kind.name(), &[node], || format!("{}: {effect}", name(node)));
        if !paths.iter().all(|path| files.is_read_while_running(path)) {
            world.kill(node);
        }
        paths.iter().for_each(|path| files.note_changed(node, path));
    }
    if was_running && !world.is_running(node) {
        world.restart(node);
    }
}

/// The description of a fault, and the files that it has changed.
type Injected = (String, Vec<PathBuf>);

fn paths(disk: &SimDisk) -> Vec<PathBuf> {
    let files = disk.files().into_iter();
    files.map(|(name, _)| Path::new("/").join(name)).collect()
}

fn roll_back(disk: &mut SimDisk, image: &SimDisk) -> Injected {
    let changed = [paths(disk), paths(image)].concat();
    disk.revert_to(image);
    ("the disk returns to an earlier image".to_owned(), changed)
}

fn remove_directory(
    disk: &mut SimDisk,
    files: &dyn LocalFiles,
    rng: &mut SeededRng,
) -> Option<Injected> {
    let mut paths = paths(disk);
    paths.retain(|path| files.is_checked(path));
    if paths.is_empty() {
        return None;
    }
    let directory = rng.pick(&paths).parent()?.to_owned();
    paths.retain(|path| path.parent() == Some(&directory));
    for path in &paths {
        disk.erase(path).expect("it was just listed");
    }
    Some((
        format!("the files in {} disappear", directory.display()),
        paths,
    ))
}
