//! `etcd-files`: the same clients and checks, with nodes whose memory holds only a few versions.
//!
//! Each node has its own memory limit, or none. Their files therefore differ, but their responses and hashes must not.

use super::{CLIENTS, EVENTS, Setup, draw_plan, simulate};
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_kv_core::Kv;
use holdfast_record::worker::ScenarioInfo;
use holdfast_replica::{Event, Observer, Output, Replica, StateFiles};
use holdfast_runtime::{Hooks, NodeConfig};
use holdfast_sim::{draw::SeededRng, full::World, plan::Plan};
use holdfast_worker::info::describe;
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// The scenario.
pub struct EtcdFiles;

const NAME: &str = "etcd-files";

const OWN_MARKS: [&str; 4] = [
    "files-merged",
    "snapshot-made-of-files",
    "snapshot-read-into-files",
    "started-from-files",
];

/// This scenario's own marks, followed by those of `etcd`.
const MARKS: &[&str] = &{
    let mut all = [""; OWN_MARKS.len() + super::MARKS.len()];
    let mut at = 0;
    while at < all.len() {
        all[at] = match at.checked_sub(OWN_MARKS.len()) {
            None => OWN_MARKS[at],
            Some(shared) => super::MARKS[shared],
        };
        at += 1;
    }
    all
};

const BUGS: &[Planted] = planted_bugs! {
    "etcd-files" Full {
        "E17" "deletion-merged-away" "holdfast-kv-core",
            "common LSM tree bug: a tombstone is dropped above the lowest level",
            "a compacted tombstone is dropped although an older file has the key, so the key reappears";
        "E18" "readable-version-merged-away" "holdfast-kv-core",
            "common LSM tree bug: a merge ignores readers of old versions",
            "merging history files drops versions that are overwritten but not yet compacted";
        "E19" "store-file-unsynced" "holdfast-kv-core",
            "Pillai et al., All File Systems Are Not Created Equal (OSDI 2014)",
            "a snapshot references a file that was not fsynced";
        "E20" "store-folder-unsynced" "holdfast-kv-core",
            "Pillai et al., OSDI 2014: a new file whose directory is not fsynced",
            "a snapshot references files whose directory entries were not fsynced";
        "E21" "lease-keys-not-saved" "holdfast-kv-core",
            "common snapshot bug: an index is neither saved nor rebuilt",
            "a node that restarts from its files loses the mapping from leases to keys";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 30,
    marks: MARKS,
    clients: CLIENTS,
    faults: |seed| draw_plan(NAME, seed),
    events: EVENTS,
    max_clock_error_ns: None,
    simulate: |world, _| {
        let setup = Setup { configure, equip };
        Box::pin(simulate(world, setup))
    },
};

impl Scenario for EtcdFiles {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "key-value store larger than memory: files are written, merged, transferred and recovered after crashes",
            &["deleted keys that reappear", "snapshots with missing files"],
            vec![FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

fn configure(plan: &Plan, config: &mut NodeConfig, rng: &mut SeededRng) {
    config.kv.memory_bytes = if rng.chance(0.1) {
        0
    } else {
        rng.magnitude(4 << 10, 64 << 10)
    };
    // With the lowest limits, a few calls suffice to write and merge several files.
    if plan.tight {
        config.kv.memory_bytes /= 8;
    }
}

fn equip(world: &World, hooks: &mut Hooks) {
    hooks.snapshot_chunk_bytes = 8 << 10;
    hooks.observer = Some(Arc::new(Files {
        world: world.clone(),
        next: hooks.observer.take().expect("every node has one"),
        files: AtomicU64::new(0),
    }));
}

/// Records marks for the file activity of one node.
struct Files {
    world: World,
    next: Arc<dyn Observer<Kv>>,
    /// The number of files at the last check.
    files: AtomicU64,
}

impl Observer<Kv> for Files {
    fn started(&self, replica: &Replica<Kv>, repaired: bool) {
        if replica.state().machine().has_files() {
            self.world.mark("started-from-files");
        }
        self.next.started(replica, repaired);
    }

    fn output(&self, replica: &Replica<Kv>, output: &Output<Kv>) {
        match output {
            _ if !replica.state().machine().has_files() => {}
            Output::TakeWholeSnapshot { .. } => self.world.mark("snapshot-made-of-files"),
            Output::Event(Event::SnapshotInstalled { .. }) => {
                self.files.store(0, Ordering::Relaxed);
                self.world.mark("snapshot-read-into-files");
            }
            _ => {}
        }
        self.next.output(replica, output);
    }

    fn settled(&self, replica: &Replica<Kv>) {
        let (files, _) = replica.state().machine().file_sizes();
        if (1..self.files.swap(files, Ordering::Relaxed)).contains(&files) {
            self.world.mark("files-merged");
        }
        self.next.settled(replica);
    }
}
