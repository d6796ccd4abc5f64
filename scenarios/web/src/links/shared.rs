//! The shared state of a run: the replicas, and the active jobs.

use holdfast_harness::replicas::Replicas;
use holdfast_kv_core::Kv;
use holdfast_observer::Onlooker;
use holdfast_raft::Term;
use holdfast_replica::{Event, Observer};
use holdfast_sim::full::World;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Statements whose rows nearly every command changes: leases, sequences and jobs.
const FINGERPRINT_QUERIES: &[&str] = &[
    "SELECT epoch, renewals, holder FROM leases ORDER BY service",
    "SELECT seq, length(name), 0 FROM sqlite_sequence ORDER BY name",
    "SELECT version, total_links * 4294967296 + pages, pending FROM links_jobs ORDER BY number",
];

/// The shared state of a run. Clones refer to the same state.
#[derive(Clone)]
pub(super) struct SharedState {
    /// The world.
    pub(super) world: World,
    /// The tables of the nodes.
    pub(super) replicas: Replicas,
    observations: Arc<Mutex<Observations>>,
}

#[derive(Default)]
struct Observations {
    /// The periods, in simulated time, in which each job may send requests.
    active: Vec<Active>,
    /// The start time and node of each process.
    began: Vec<(Duration, u32)>,
}

/// A period in which a job may send requests to the web.
#[derive(Clone, Copy, Debug)]
pub(super) struct Active {
    /// The time at which the job's start was requested.
    pub from: Duration,
    /// The time at which its end was observed or its cancellation acknowledged. `None` while it is active.
    pub until: Option<Duration>,
    /// The job's delay between requests.
    pub gap: Duration,
    job: u32,
}

#[cfg(test)]
impl Active {
    pub(super) fn for_tests(from: Duration, until: Option<Duration>, gap: Duration) -> Self {
        Active {
            from,
            until,
            gap,
            job: 0,
        }
    }
}

impl Active {
    /// Whether this period belongs to the given job.
    pub(super) fn is_of(&self, job: u32) -> bool {
        self.job == job
    }
}

impl SharedState {
    pub(super) fn new(world: World) -> Self {
        SharedState {
            replicas: Replicas::new(&world, FINGERPRINT_QUERIES),
            world,
            observations: Arc::default(),
        }
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the start of a node's process.
    pub(super) fn process_began(&self, node: u32) {
        let now = self.world.now();
        self.observations().began.push((now, node));
    }

    /// Returns the start time and node of each process.
    pub(super) fn began(&self) -> Vec<(Duration, u32)> {
        self.observations().began.clone()
    }

    /// Records that a job may send requests from now on.
    pub(super) fn job_begins(&self, job: u32, gap: Duration) {
        let from = self.world.now();
        self.observations().active.push(Active {
            from,
            until: None,
            gap,
            job,
        });
    }

    /// Records that a job has ended or was cancelled.
    pub(super) fn job_ends(&self, job: u32) {
        let now = self.world.now();
        let mut observations = self.observations();
        let open = observations
            .active
            .iter_mut()
            .filter(|active| active.job == job);
        for active in open {
            active.until.get_or_insert(now);
        }
    }

    /// Returns the periods in which jobs were active.
    pub(super) fn active(&self) -> Vec<Active> {
        self.observations().active.clone()
    }

    /// Returns the observer for `node`.
    pub(super) fn observer(&self, node: u32) -> Arc<dyn Observer<Kv>> {
        holdfast_observer::observer(&self.world, node, self.clone())
    }
}

impl Onlooker for SharedState {
    fn leads(&self, _node: u32, _term: Term, was_ordered: bool) {
        let is_active = self
            .observations()
            .active
            .iter()
            .any(|active| active.until.is_none());
        if is_active {
            self.world.mark("leader-changed-during-a-job");
            if was_ordered {
                self.world.mark("leadership-handed-over-during-a-job");
            }
        }
    }

    fn event(&self, _node: u32, event: &Event) {
        match event {
            Event::SnapshotInstalled { .. } => self.world.mark("snapshot-with-tables-installed"),
            Event::SnapshotTaken { .. } => self.world.mark("snapshot-with-tables-taken"),
            _ => {}
        }
    }
}
