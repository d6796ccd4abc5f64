//! A bare replica that runs on the test's machine, with a disk of its own.

use crate::groups::{
    failing_disk::FailingDisk,
    journal::{self, Journal},
};
use holdfast_host::{BoxFuture, Host, Job, TaskHandle, Tasks, race::first};
use holdfast_kv_core::Kv;
use holdfast_replica::{Extras, ReplicaConfig, ReplicaHandle, Settings, StartError};
use holdfast_replica_harness::settings::choose;
use holdfast_sim::{
    disk::SimDisk,
    plan::{DiskProfile, Plan},
};
use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::watch;

/// The identity of the group.
pub(crate) const CLUSTER: u64 = 0x5eed_c1a5;
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
pub(crate) const SNAPSHOT_ENTRIES: u64 = 16;

/// The tasks and the disk of one process.
struct Process {
    host: Host,
    disk: Mutex<FailingDisk<SimDisk>>,
    journal: Journal,
    is_killed: watch::Sender<bool>,
}

impl Process {
    fn disk(&self) -> MutexGuard<'_, FailingDisk<SimDisk>> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tasks for Process {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        let mut is_killed = self.is_killed.subscribe();
        let killed = async move { is_killed.wait_for(|is_killed| *is_killed).await.is_ok() };
        self.host.spawn(name, async move {
            first(killed, future).await;
        })
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        job(&mut *self.disk());
        let busy = std::mem::take(&mut self.journal.lock().busy);
        self.host.sleep(Duration::from_micros(100) + busy)
    }
}

/// One incarnation of a member. Dropping it kills its tasks.
pub(crate) struct Member {
    process: Arc<Process>,
    host: Host,
    pub journal: Journal,
}

impl Member {
    pub fn new(host: &Host, mut inner: SimDisk) -> Member {
        inner.kill();
        let journal = Journal::default();
        journal.load(&inner.contents(journal::FILE.as_ref()).unwrap_or_default());
        let process = Arc::new(Process {
            host: host.clone(),
            disk: Mutex::new(FailingDisk::new(inner, None)),
            journal: journal.clone(),
            is_killed: watch::Sender::new(false),
        });
        let host = Host {
            tasks: process.clone(),
            ..host.clone()
        };
        Member {
            process,
            host,
            journal,
        }
    }

    pub fn disk(&self) -> MutexGuard<'_, FailingDisk<SimDisk>> {
        self.process.disk()
    }

    pub async fn start(&self, config: ReplicaConfig) -> Result<ReplicaHandle<Kv>, StartError> {
        // The previous incarnation's tasks release the port when they are next polled.
        self.host.sleep(Duration::from_millis(1)).await;
        let extras = Extras {
            disk_machine: Some(Box::new(self.journal.clone())),
            directory_id: 100 + config.settings.raft.id,
            ..Extras::default()
        };
        let start = ReplicaHandle::start_with(self.host.clone(), config, Kv::new(), extras);
        Box::pin(start).await
    }

    pub fn kill(&self) {
        self.process.is_killed.send_replace(true);
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(crate) fn empty_disk() -> SimDisk {
    SimDisk::new(0, 0, &DiskProfile::default())
}

pub(crate) fn address(id: u64) -> SocketAddr {
    ([127, 0, 0, 1], 9_000 + id as u16).into()
}

pub(crate) fn directory() -> &'static Path {
    Path::new("/replica")
}

pub(crate) fn config(id: u64, members: u32) -> ReplicaConfig {
    let mut settings = Settings {
        snapshot_entries: SNAPSHOT_ENTRIES,
        keep_entries: 2,
        hold_bytes: 0,
        request_timeout: REQUEST_TIMEOUT.as_nanos() as u64,
        ..choose(&Plan::quiet("", 0, members, 0)).settings
    };
    let raft = &mut settings.raft;
    raft.id = id;
    raft.election_timeout = ELECTION_TIMEOUT.as_nanos() as u64;
    raft.heartbeat_interval = raft.election_timeout / 3;
    raft.pre_vote = true;
    raft.check_quorum = true;
    ReplicaConfig {
        cluster: CLUSTER,
        listen: address(id),
        peers: (1..=members.into())
            .map(|peer| (peer, address(peer).to_string()))
            .collect(),
        directory: directory().into(),
        segment_bytes: 1 << 10,
        snapshot_chunk_bytes: 256,
        settings,
    }
}
