//! Silent corruption of one member's replicated data. The scenario's checks then show whether a wrong result escapes, and
//! the final checks whether the member has been repaired.

use super::{DATA_DIR, name, operator::Operator};
use holdfast_sim::{
    check::Violation,
    disk::SimDisk,
    draw::{Domain, Draws},
    plan::Corruption,
};
use std::{
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

/// The unit of a zeroed, misdirected or lost write.
const BLOCK_BYTES: usize = 4096;
/// The end of a log that is spared. Corruption of its last write looks like a write that a power cut has torn.
const LOG_TAIL_BYTES: usize = 8192;
/// The age of the earlier contents that a lost write or a rollback brings back.
const IMAGE_AGE: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The first [`Domain::Scenario`] entity of a corruption's draws.
const FIRST_ENTITY: u64 = 1 << 62;

/// A replicated file, and the part of it that may be corrupted.
struct Target {
    path: PathBuf,
    bytes: Vec<u8>,
    blocks: Range<usize>,
}

impl Target {
    fn block(&self, number: usize) -> &[u8] {
        block(&self.bytes, number)
    }
}

fn block(bytes: &[u8], number: usize) -> &[u8] {
    bytes.chunks(BLOCK_BYTES).nth(number).unwrap_or_default()
}

fn is_replicated(path: &str) -> bool {
    let Some(path) = path.strip_prefix(&DATA_DIR[1..]) else {
        return false;
    };
    // The store's files report corruption with a panic, which the simulator never contains.
    let parts = ["/replica/", "/groups/", "/tables.db", "/identity"];
    parts.iter().any(|part| path.starts_with(part)) && !path.starts_with("/replica/state/")
}

fn targets(disk: &SimDisk) -> Vec<Target> {
    let files = disk
        .files()
        .into_iter()
        .filter(|(path, _)| is_replicated(path));
    let targets = files.map(|(name, _)| {
        let path = Path::new("/").join(&name);
        let bytes = disk.contents(&path).expect("it was just listed");
        let end = match name.ends_with(".log") {
            true => bytes.len().saturating_sub(LOG_TAIL_BYTES) / BLOCK_BYTES,
            false => bytes.len().div_ceil(BLOCK_BYTES),
        };
        Target {
            path,
            bytes,
            blocks: 0..end,
        }
    });
    targets.filter(|target| !target.blocks.is_empty()).collect()
}

/// Corrupts a node's data, unless that would cost a group its healthy quorum.
pub(super) async fn inject(
    operator: &Operator,
    node: u32,
    kind: Corruption,
    at_ns: u64,
) -> Result<(), Violation> {
    let world = &operator.world;
    let mut draws = Draws::new(world.plan().seed, Domain::Scenario, FIRST_ENTITY + at_ns);
    let is_rollback = kind == Corruption::Rollback;
    if !world.reserve_disk_loss(node) || is_rollback && !await_announcement(operator, node).await {
        return Ok(());
    }
    let image = world.disk(node, |disk| disk.clone());
    if is_rollback {
        // Only a later run that all members know of is evidence against the image.
        operator.shut_down(node).await?;
        world.restart(node);
        // A directory that has been replaced meanwhile is rejected for good, and needs an operator.
        let identity = |disk: &SimDisk| disk.contents(&Path::new(DATA_DIR).join("identity")).ok();
        if !await_announcement(operator, node).await
            || world.disk(node, |disk| identity(disk)) != identity(&image)
        {
            return Ok(());
        }
    } else if kind == Corruption::LostWrite {
        operator.host.sleep(IMAGE_AGE).await;
    }
    if world.now() >= world.horizon() || !world.reserve_disk_loss(node) {
        return Ok(());
    }

    let effect = match kind {
        Corruption::Rollback => {
            world.lose_disk(node);
            world.disk(node, |disk| disk.revert_to(&image));
            Some("the disk returns to an earlier image".to_owned())
        }
        Corruption::MissingDirectory => {
            if world.is_running(node) {
                world.kill(node);
            }
            world.disk(node, |disk| remove_directory(disk, &mut draws))
        }
        _ => world.disk(node, |disk| corrupt_block(disk, &image, kind, &mut draws)),
    };
    if let Some(effect) = &effect {
        world.note_fault(kind.name(), &[node], || format!("{}: {effect}", name(node)));
    }
    // A restart empties the caches, so that the files are read again.
    let is_read_at_start = effect.is_some_and(|effect| effect.contains("identity"));
    if world.is_running(node) && (is_read_at_start || draws.chance(0.5)) {
        world.kill(node);
    }
    if !world.is_running(node) {
        world.restart(node);
    }
    Ok(())
}

/// Waits until all other members have stored an epoch of the node's current run. Returns false if the faults end first.
async fn await_announcement(operator: &Operator, node: u32) -> bool {
    let world = &operator.world;
    while world.now() < world.horizon() {
        let incarnation = world.incarnation(node);
        let peers = operator
            .cluster
            .replica(node, incarnation)
            .map(|replica| replica.peers_with_epoch());
        if peers == Some(world.plan().nodes as usize - 1) {
            operator.host.sleep(IMAGE_AGE).await;
            if world.incarnation(node) == incarnation {
                return true;
            }
        }
        operator.host.sleep(POLL_INTERVAL).await;
    }
    false
}

fn remove_directory(disk: &mut SimDisk, draws: &mut Draws) -> Option<String> {
    let files = Vec::from_iter(disk.files().into_iter().map(|(path, _)| path));
    let directories = files
        .iter()
        .filter(|path| is_replicated(path))
        .filter_map(|path| path.strip_suffix("hard-state"));
    let directories = Vec::from_iter(directories);
    if directories.is_empty() {
        return None;
    }
    let directory = *draws.pick(&directories);
    for path in files.iter().filter(|path| path.starts_with(directory)) {
        disk.erase(Path::new(path)).expect("it was just listed");
    }
    Some(format!("/{directory} disappears"))
}

fn corrupt_block(
    disk: &mut SimDisk,
    image: &SimDisk,
    kind: Corruption,
    draws: &mut Draws,
) -> Option<String> {
    let targets = targets(disk);
    // For each file, the blocks that the fault would change, with their new contents.
    let mut changes: Vec<Vec<(&Target, usize, Vec<u8>)>> = Vec::new();
    for target in &targets {
        let earlier = image.contents(&target.path).unwrap_or_default();
        let changed = target.blocks.clone().filter_map(|number| {
            let old = target.block(number);
            let mut new = match kind {
                Corruption::BitFlip => flip_bit(old, draws),
                Corruption::LostWrite => block(&earlier, number).to_vec(),
                Corruption::MisdirectedWrite => {
                    let source = draws.pick(&targets);
                    source
                        .block(draws.range(0, source.blocks.end as u64) as usize)
                        .to_vec()
                }
                _ => Vec::new(),
            };
            new.resize(old.len(), 0);
            (new != old).then_some((target, number, new))
        });
        let changed = Vec::from_iter(changed);
        let weight = if target.path.to_string_lossy().contains(".db") {
            2
        } else {
            1
        };
        changes.extend(std::iter::repeat_n(changed, weight).filter(|changed| !changed.is_empty()));
    }
    if changes.is_empty() {
        return None;
    }

    let of_file = draws.pick(&changes);
    let (target, number, new) = draws.pick(of_file);
    let offset = (number * BLOCK_BYTES) as u64;
    disk.overwrite(&target.path, offset, new)
        .expect("it was just listed");
    Some(format!(
        "{} changes in the block at byte {offset}",
        target.path.display()
    ))
}

/// Flips one bit in a byte that is not zero, because most zeros are padding.
fn flip_bit(block: &[u8], draws: &mut Draws) -> Vec<u8> {
    let mut block = block.to_vec();
    let used = Vec::from_iter((0..block.len()).filter(|at| block[*at] != 0));
    if !used.is_empty() {
        block[*draws.pick(&used)] ^= 1 << draws.range(0, 8);
    }
    block
}
