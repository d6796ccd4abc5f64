//! The lifecycle of a node's process, and its local invariants.

use super::{
    choose::table_path,
    shared::{NodeHandle, SharedState, TableFile},
};
use holdfast_harness::corruption::LocalFiles;
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_kademlia::{MAX_REPLACEMENTS, MAX_UNDER_WAY};
use holdfast_peers::{Dht, DhtError, Settings, Status};
use std::{sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The interval between checks of a node.
const INSPECT_INTERVAL: Duration = Duration::from_secs(5);
/// The shutdown timeout: two fsyncs on the slowest simulated disk.
const SHUTDOWN: Duration = Duration::from_secs(180);
/// The time allowed for tasks to exit after shutdown.
const AFTERWARDS: Duration = Duration::from_secs(1);
/// The maximum number of a routing table's own lookups: one per bucket, and one to join.
const OWN_LOOKUPS: usize = 161;
/// The memory limit of a core in bytes, excluding records stored for others: a full table and the maximum number of
/// in-flight queries.
const CORE_BYTES: usize = 1 << 20;

/// Runs a node.
pub(super) async fn live(
    shared: SharedState,
    host: Host,
    node: u32,
    settings: Settings,
    stops: Arc<Vec<Notify>>,
) {
    let world = &shared.world;
    let start = shared.process_began(node);
    shared.corrupt(node, start);
    let mut file = shared.table_file(node);
    let disk_errors = || world.disk(node, |disk| disk.counts().errors);
    let errors = disk_errors();
    let handle = match Dht::start(&host, settings.clone()).await {
        Ok(handle) => handle,
        Err(error) => {
            let message = format!("a node failed to start: {error}");
            world.fail("recovery", message, Some(node));
            return;
        }
    };
    // The node's task has not run yet, so these are its initial contacts.
    let contacts = match handle.contacts(0).await {
        Ok(contacts) => contacts,
        Err(error) => {
            let message = format!("a node that has just started returned an error: {error}");
            world.fail("stopped", message, Some(node));
            return;
        }
    };
    let id = handle.id(0);
    // A node that cannot read its table starts without it.
    if disk_errors() > errors && !matches!(&file, TableFile::Whole(saved) if saved.id == id) {
        shared.note_changed(node, &table_path());
        file = TableFile::None;
    }
    check_start(&shared, node, &file, id, &contacts);
    shared.add_handle(NodeHandle {
        handle: handle.clone(),
        node,
        start,
        incarnation: world.incarnation(node),
        id,
    });
    loop {
        match first(
            host.sleep(INSPECT_INTERVAL),
            stops[node as usize].notified(),
        )
        .await
        {
            First::One(()) => {}
            First::Other(()) => break,
        }
        match handle.status().await {
            Ok(status) => inspect(&shared, node, &settings, &status),
            Err(error) => {
                let message = format!("a node that was not stopped returned an error: {error}");
                world.fail("stopped", message, Some(node));
                return;
            }
        }
    }
    shared.remove_handle(node);
    if host.timeout(SHUTDOWN, handle.shutdown()).await.is_err() {
        let message = "shutdown timed out".to_owned();
        world.fail("shutdown", message, Some(node));
        return;
    }
    let after = handle.lookup(0, id).await;
    if after != Err(DhtError::Stopped) {
        let message = format!("a stopped node returned {after:?}");
        world.fail("shutdown", message, Some(node));
    }
    drop(handle);
    host.sleep(AFTERWARDS).await;
    // Exclude the current task.
    let left = world.tasks(node) - 1;
    if left > 0 {
        let message = format!("{left} tasks are still running after the node was stopped");
        world.fail("task-leak", message, Some(node));
    }
    if world.now() > world.horizon() {
        // Disk faults have ended, and a node saves its table on shutdown.
        shared.has_saved(node, id);
    }
    world.mark("shut-down-in-order");
}

/// Checks that a node starts with either all or none of its saved state.
fn check_start(
    shared: &SharedState,
    node: u32,
    file: &TableFile,
    id: holdfast_kademlia::Id,
    contacts: &[holdfast_peers::NodeContact],
) {
    let world = &shared.world;
    let fail = |property, message: String| world.fail(property, message, Some(node));
    if let Some(saved) = shared.saved(node)
        && !matches!(file, TableFile::Whole(file) if file.id == saved)
    {
        let message = format!("the routing table of {saved} was saved, but the disk has {file}");
        fail("table-durable", message);
    }
    match file {
        TableFile::Whole(saved) => {
            if saved.id != id {
                let message = format!(
                    "the routing table of {} was saved, but the node started as {id}",
                    saved.id
                );
                fail("id-kept", message);
            }
            let known = |contact: &holdfast_peers::NodeContact| {
                let v4 = saved.v4.iter().map(|c| (c.id, c.address.into()));
                let v6 = saved.v6.iter().map(|c| (c.id, c.address.into()));
                v4.chain(v6)
                    .any(|known| known == (contact.id, contact.address))
            };
            let unknown_node = contacts.iter().find(|contact| !known(contact));
            if let Some(unknown_node) = unknown_node {
                let message = format!(
                    "the node started with contact {unknown_node:?}, which it had not saved"
                );
                fail("table-taken", message);
            }
            let count = saved.v4.len() + saved.v6.len();
            if contacts.len() != count {
                let message = format!(
                    "{count} contacts were saved, but the node started with {}",
                    contacts.len()
                );
                fail("table-taken", message);
            }
            world.mark("id-kept");
            if count > 0 {
                world.mark("table-restored");
            }
        }
        TableFile::None | TableFile::Corrupt => {
            if !contacts.is_empty() {
                let message =
                    format!("the disk has {file}, but the node started with {contacts:?}");
                fail("table-torn", message);
            }
            if shared.had_id(node, id) {
                let message = format!("the disk has {file}, but the node reused id {id}");
                fail("table-torn", message);
            }
            if matches!(file, TableFile::Corrupt) {
                world.mark("table-torn");
            }
        }
    }
}

/// Checks the invariants that must always hold.
fn inspect(shared: &SharedState, node: u32, settings: &Settings, status: &Status) {
    let world = &shared.world;
    let fail = |message: String| world.fail("bounds", message, Some(node));
    if status.traffic.saves > 0 {
        shared.has_saved(node, status.nodes[0].id);
    }
    if status.traffic.failed_saves > 0 {
        world.mark("save-failed");
    }
    let config = &settings.config;
    for family in &status.nodes[0].families {
        let table = &family.table;
        let contacts = table.good + table.questionable + table.bad;
        let capacity: usize = (0..table.buckets).map(|depth| config.room(depth)).sum();
        if contacts > capacity || table.replacements > MAX_REPLACEMENTS {
            fail(format!("the routing table is too large: {table:?}"));
        }
        if family.queries > MAX_UNDER_WAY || family.lookups > config.lookups + OWN_LOOKUPS {
            let queries = family.queries;
            let lookups = family.lookups;
            fail(format!("{queries} queries and {lookups} lookups in flight"));
        }
        if family.items > config.items.items || family.torrents > config.peers.torrents {
            let items = family.items;
            let torrents = family.torrents;
            fail(format!("{items} items and {torrents} torrents are stored"));
        }
        if family.bytes > CORE_BYTES {
            fail(format!("a core uses {} bytes", family.bytes));
        }
    }
}
