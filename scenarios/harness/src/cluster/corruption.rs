//! Silent corruption of one member's replicated data. The scenario's checks then show whether a wrong result escapes, and
//! the final checks whether the member has been repaired.

use super::{
    DATA_DIR, name,
    operator::{NO_MAJORITY, Operator, TOO_LATE, skipped},
};
use crate::corruption::{self, corrupt_block};
use holdfast_sim::{
    check::Violation,
    disk::SimDisk,
    draw::SeededRng,
    full::{FaultEffect, World},
    plan::Corruption,
};
use std::{path::Path, time::Duration};

/// The age of the earlier contents that a lost write or a rollback brings back.
const IMAGE_AGE: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn is_replicated(path: &str) -> bool {
    let Some(path) = path.strip_prefix(&DATA_DIR[1..]) else {
        return false;
    };
    let parts = [
        "/replica/",
        "/groups/",
        "/journal/",
        "/tables.db",
        "/identity",
    ];
    parts.iter().any(|part| path.starts_with(part))
}

fn is_ledger_segment(path: &str) -> bool {
    path.contains("/groups/ledger/") && path.contains("/segment-")
}

/// Corrupts a node's data, unless that would cost a group its healthy quorum.
pub(super) async fn inject(
    operator: &Operator,
    node: u32,
    kind: Corruption,
    at_ns: u64,
) -> Result<FaultEffect, Violation> {
    let world = &operator.world;
    let mut rng = corruption::rng(world, at_ns);
    let is_rollback = kind == Corruption::Rollback;
    if !world.reserve_disk_loss(node) {
        return Ok(skipped(NO_MAJORITY));
    }
    if is_rollback && !await_announcement(operator, node).await {
        return Ok(skipped(TOO_LATE));
    }
    let image = world.disk(node, |disk| disk.clone());
    if is_rollback {
        // Only a later run that all members know of is evidence against the image.
        operator.shut_down(node).await?;
        world.restart(node);
        if !await_announcement(operator, node).await {
            return Ok(skipped(TOO_LATE));
        }
    } else if kind == Corruption::LostWrite {
        operator.host.sleep(IMAGE_AGE).await;
    }
    if world.now() >= world.horizon() {
        return Ok(skipped(TOO_LATE));
    }
    // After the loss of the disk or a repair of the whole node, the image is not an earlier state of these files.
    if world.disk(node, |disk| directory_id(disk)) != directory_id(&image) {
        return Ok(skipped("the data directory was replaced meanwhile"));
    }
    if !world.reserve_disk_loss(node) {
        return Ok(skipped(NO_MAJORITY));
    }
    Ok(corrupt(world, node, kind, &image, &mut rng))
}

/// Returns the line of the identity file that has the data directory's random ID.
fn directory_id(disk: &SimDisk) -> Option<String> {
    let identity = disk.contents(&Path::new(DATA_DIR).join("identity")).ok()?;
    let text = String::from_utf8_lossy(&identity);
    let line = text.lines().find(|line| line.starts_with("folder = "));
    line.map(str::to_owned)
}

/// Changes the disk, of which `image` is an earlier copy, and restarts the node if necessary.
fn corrupt(
    world: &World,
    node: u32,
    kind: Corruption,
    image: &SimDisk,
    rng: &mut SeededRng,
) -> FaultEffect {
    let effect = match kind {
        Corruption::Rollback => {
            world.lose_disk(node);
            world.disk(node, |disk| disk.revert_to(image));
            Some("the disk returns to an earlier image".to_owned())
        }
        Corruption::MissingDirectory => {
            if world.is_running(node) {
                world.kill(node);
            }
            world.disk(node, |disk| remove_directory(disk, rng))
        }
        _ => world
            .disk(node, |disk| {
                // The ledger repairs a segment with another member's copy, unlike its other files.
                let has_segments = disk.files().iter().any(|(path, _)| is_ledger_segment(path));
                let is_target = if has_segments && rng.chance(0.5) {
                    is_ledger_segment
                } else {
                    is_replicated
                };
                corrupt_block(disk, image, &is_target, kind, rng)
            })
            .map(|block| block.to_string()),
    };
    if let Some(effect) = &effect {
        world.note_fault(kind.name(), &[node], || format!("{}: {effect}", name(node)));
    }
    // A restart empties the caches, so that the files are read again.
    let is_read_at_start = effect
        .as_ref()
        .is_some_and(|effect| effect.contains("identity") || effect.contains("/state/"));
    if world.is_running(node) && (is_read_at_start || rng.chance(0.5)) {
        world.kill(node);
    }
    if !world.is_running(node) {
        world.restart(node);
    }
    match effect {
        Some(_) => FaultEffect::Full,
        None => skipped("the disk had no data that this kind of corruption changes"),
    }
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

fn remove_directory(disk: &mut SimDisk, rng: &mut SeededRng) -> Option<String> {
    let files = Vec::from_iter(disk.files().into_iter().map(|(path, _)| path));
    let directories = files
        .iter()
        .filter(|path| is_replicated(path))
        .filter_map(|path| path.strip_suffix("hard-state"));
    let directories = Vec::from_iter(directories);
    if directories.is_empty() {
        return None;
    }
    let directory = *rng.pick(&directories);
    for path in files.iter().filter(|path| path.starts_with(directory)) {
        disk.erase(Path::new(path)).expect("it was just listed");
    }
    Some(format!("/{directory} disappears"))
}
