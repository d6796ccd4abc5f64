//! The operator's backups and restores, which cover all Raft groups.

use super::{
    DATA_DIR,
    convergence::{Indexes, MAIN_GROUP, commit_indexes},
    name,
    operator::{Operator, describe, id, skipped},
};
use holdfast_client::{BackupQuery, wire::Consistency};
use holdfast_cluster::backup::{Head, Target, restore};
use holdfast_host::{Disk, write_durably};
use holdfast_sim::{check::Violation, disk::SimDisk, full::FaultEffect, plan::DiskProfile};
use std::path::Path;

/// Takes a backup during the faults. If that succeeds, it must be complete and must restore.
pub(super) async fn verify(operator: &Operator, node: u32) -> Result<FaultEffect, Violation> {
    let client = operator.client(operator.nodes());
    let mut statuses = Vec::new();
    for endpoint in client.endpoints() {
        statuses.extend(client.status(endpoint).await);
    }
    let committed = commit_indexes(&statuses);

    let (head, bytes) = match take(operator, node).await {
        Ok(backup) => backup,
        Err(problem) => return Ok(skipped(format!("the backup failed: {problem}"))),
    };
    operator.note("backup", node, "has taken a backup from");
    check_complete(&head, &committed).map_err(|violation| violation.at(node))?;
    let mut scratch = SimDisk::new(0, 0, &DiskProfile::default());
    restore_to(operator, &mut scratch, &bytes, node, 1)?;
    Ok(FaultEffect::Full)
}

/// Replaces the cluster with one that is restored from the workload's backup, or else from a new one. The scenario's
/// final checks then run on that.
pub(super) async fn restore_cluster(operator: &Operator, node: u32) -> Result<(), Violation> {
    let goal = format!("take a backup from {}", name(node));
    let older = operator.cluster.state().backup.take();
    let bytes = match older {
        Some(bytes) => bytes,
        None => operator.retry(&goal, || take(operator, node)).await?.1,
    };
    replace_cluster(operator, node, &bytes, operator.world.plan().seed | 1).await
}

/// Restores a backup on one node, and adds the others to it with empty disks.
pub(super) async fn replace_cluster(
    operator: &Operator,
    node: u32,
    backup: &[u8],
    data_id: u64,
) -> Result<(), Violation> {
    let world = &operator.world;
    operator.note("restore", node, "erases all disks and restores a backup on");
    operator.nodes().for_each(|other| world.lose_disk(other));
    world.disk(node, |disk| {
        let restored = restore_to(operator, disk, backup, node, data_id);
        // A restore that has returned is durable.
        disk.power_cut();
        restored
    })?;
    world.restart(node);
    operator.await_ready(node).await?;

    let client = operator.client([node]);
    for other in operator.nodes().filter(|other| *other != node) {
        operator.add(&client, other).await?;
    }
    Ok(())
}

pub(super) async fn take(operator: &Operator, node: u32) -> Result<(Head, Vec<u8>), String> {
    let query = BackupQuery {
        blobs: false,
        consistency: Consistency::Linearizable,
    };
    let mut bytes = Vec::new();
    let result = operator.client([node]).backup(query, &mut bytes).await;
    let (head, _) = result
        .expect("memory accepts every write")
        .map_err(describe)?;
    match head.left_out.as_slice() {
        [] => Ok((head, bytes)),
        // `engine backup` fails too, unless it is given `--partial`.
        groups => Err(format!("the backup lacks the groups {groups:?}")),
    }
}

/// Checks that a backup has every entry that was committed before it began.
fn check_complete(head: &Head, committed: &Indexes) -> Result<(), Violation> {
    for (group, index) in committed {
        let position = match group.as_str() {
            MAIN_GROUP => Some(&head.main),
            group => head.groups.get(group),
        };
        let included = position.map_or(0, |position| position.index);
        if included < *index {
            let message = format!(
                "expected a backup with group `{group}` up to entry {index}, which was committed before it began; \
                 it ends at entry {included}"
            );
            return Err(Violation::new("backup", message));
        }
    }
    Ok(())
}

fn restore_to(
    operator: &Operator,
    disk: &mut SimDisk,
    backup: &[u8],
    node: u32,
    data_id: u64,
) -> Result<(), Violation> {
    write_durably(disk, Path::new("/"), "backup", backup).expect("the disk has no faults");
    let target = Target {
        data_dir: DATA_DIR.into(),
        node: id(node),
        cluster: None,
        skipped_revisions: 0,
        data_id,
    };
    let file = disk
        .freeze(Path::new("/backup"))
        .expect("the disk has no faults");
    let catalog = operator.cluster.catalog();
    let restored = restore(disk, (&file, &Default::default()), &target, catalog);
    restored.map(drop).map_err(|error| {
        Violation::new(
            "backup",
            format!("a complete backup does not restore: {error}"),
        )
    })
}
