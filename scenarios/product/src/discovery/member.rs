//! The lifecycle of a member's process, and its local invariants.

use super::{
    choose::{CLUSTER_SEED, KEY_FILE, PEER_KEY, PEER_KEY_FILE, WrongList, blobs_directory},
    shared::{MemberHandle, NodeHandle, SharedState},
    wrong_list,
};
use holdfast_api::launch::LaunchError;
use holdfast_blobs::MAX_DRAFTS;
use holdfast_blobs_server::NodeBlobs;
use holdfast_discovery::{DiscoveryError, DiscoveryHandle};
use holdfast_harness::cluster::Lifecycle;
use holdfast_host::{
    Disk, Host, OpenMode,
    race::{First, first},
    write_all_at,
};
use holdfast_peers::{DhtHandle, cluster::seed_digits};
use holdfast_runtime::{Hooks, LaunchFailure, Node};
use std::{collections::BTreeSet, io, path::Path, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The interval between checks of a member.
const INSPECT_INTERVAL: Duration = Duration::from_secs(3);
/// The time allowed for in-flight requests to finish during shutdown.
const DRAIN: Duration = Duration::from_secs(2);

/// Runs a member.
pub(super) async fn live(
    shared: SharedState,
    host: Host,
    node: u32,
    hooks: Hooks,
    stops: Arc<Vec<Notify>>,
) {
    let world = &shared.world;
    let start = shared.process_began(node);
    shared.corrupt(node, start);
    let lifecycle = Lifecycle::begin(world, node);
    let has_peer_key = shared.chosen.wrong_list == Some(WrongList::Address);
    let written = host.blocking(move |disk| {
        if has_peer_key {
            write_key(disk, PEER_KEY_FILE, PEER_KEY)?;
        }
        write_key(disk, KEY_FILE, &seed_digits(&CLUSTER_SEED))
    });
    if written.await.is_err() {
        // The disk has failed; a supervisor restarts the process.
        return;
    }
    let chosen = shared.chosen.clone();
    shared.is_at(node, chosen.peer_address(node, start).to_string());
    let kind = chosen.members[node as usize];
    if start == 1 && kind.has_static_peers {
        host.sleep(chosen.late).await;
    }
    let drafts = DiskUsage::by(&shared, node).drafts;
    let config = holdfast_node_harness::for_runtime(&chosen.config(node, start));
    let started = Node::launch_with(host.clone(), config, hooks).await;
    let started = match started {
        Ok(started) => started,
        Err(error) if !kind.has_static_peers && found_no_members(&error) => {
            world.mark("looked-in-vain");
            return;
        }
        Err(error) => return lifecycle.cannot_start(&error),
    };
    let left = DiskUsage::by(&shared, node).drafts;
    if let Some(left) = drafts.intersection(&left).next() {
        let message = format!("orphaned temporary file {left} remains after a restart");
        world.fail("drafts-left", message, Some(node));
    }
    if !kind.has_static_peers {
        world.mark("members-found-by-key");
    }
    if kind.moves && start > 1 {
        world.mark("member-moved");
    }
    let (Some(dht), Some(discovery), Some(blobs)) = (
        started.part::<DhtHandle>(),
        started.part::<DiscoveryHandle>(),
        started.part::<NodeBlobs>(),
    ) else {
        world.fail("recovery", "a node is missing a service".into(), Some(node));
        return;
    };
    let member = MemberHandle {
        discovery: discovery.clone(),
        blobs: blobs.clone(),
    };
    shared.add_handle(NodeHandle {
        node,
        start,
        dht: dht.clone(),
        member: Some(member.clone()),
    });
    let reason = loop {
        inspect(&shared, node, &member);
        if shared.has_wrong_list() {
            wrong_list::check_membership(&shared, node, &started).await;
        }
        let ended = lifecycle.last(&started, &stops[node as usize]);
        match first(ended, host.sleep(INSPECT_INTERVAL)).await {
            First::One(reason) => break reason,
            First::Other(()) => {}
        }
    };
    shared.remove_handle(node);
    lifecycle.end(started, reason, DRAIN).await;
}

/// Returns whether a node has not started because it found no member list in time.
pub(super) fn found_no_members(failure: &LaunchFailure) -> bool {
    let LaunchFailure::Service(LaunchError::Service(error)) = failure else {
        return false;
    };
    matches!(error.downcast_ref(), Some(DiscoveryError::NotFound { .. }))
}

/// Durably writes a secret key, as if the operator had installed it before the first start.
fn write_key(disk: &mut dyn Disk, path: &str, text: &str) -> io::Result<()> {
    let path = Path::new(path);
    let directory = path.parent().expect("the file is in a directory");
    disk.create_dir(directory)?;
    let file = disk.open(path, OpenMode::Create)?;
    let written = write_all_at(disk, file, 0, text.as_bytes()).and_then(|()| disk.sync(file));
    disk.close(file);
    written?;
    disk.sync_dir(directory)
}

/// Checks the invariants that must always hold.
fn inspect(shared: &SharedState, node: u32, member: &MemberHandle) {
    shared.check_known(node, &member.discovery.state());
    let usage = DiskUsage::by(shared, node);
    let limits = shared.chosen.limits;
    let fail = |message: String| shared.world.fail("blob-quota", message, Some(node));
    if usage.bytes > limits.store_bytes {
        let limit = limits.store_bytes;
        fail(format!(
            "blobs use {} bytes, exceeding the limit of {limit}",
            usage.bytes
        ));
    }
    let blobs = usage.blobs;
    let drafts = usage.drafts.len();
    if blobs > limits.blobs || drafts > MAX_DRAFTS {
        fail(format!(
            "too many files on disk: {blobs} blobs and {drafts} temporary files"
        ));
    }
}

/// The disk usage of a member's blobs.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskUsage {
    /// The number of blob files.
    pub blobs: usize,
    /// The temporary files of incomplete uploads.
    pub drafts: BTreeSet<String>,
    /// The total size of both, in bytes.
    pub bytes: u64,
}

impl DiskUsage {
    /// Measures the current usage.
    pub(super) fn by(shared: &SharedState, node: u32) -> DiskUsage {
        let directory = blobs_directory().display().to_string();
        let files = shared.world.disk(node, |disk| disk.files());
        let mut usage = DiskUsage::default();
        for (path, length) in files {
            let name = path.trim_start_matches('/');
            let Some(name) = name.strip_prefix(directory.trim_start_matches('/')) else {
                continue;
            };
            usage.bytes += length;
            if name.starts_with("/draft-") {
                usage.drafts.insert(name.to_owned());
            } else {
                usage.blobs += 1;
            }
        }
        usage
    }
}
