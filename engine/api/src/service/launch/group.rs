//! A service's own Raft group.

use super::StartContext;
use crate::service::late_group::LateGroup;
use holdfast_host::{BoxFuture, Disk, Host, race::first};
use holdfast_replica::{Cluster, DiskHandle, DiskMachine};
use holdfast_segments::SegmentsError;
use holdfast_tables::{DatabaseError, Services, Tables, TablesOptions};
use std::{
    future::pending,
    io,
    path::PathBuf,
    sync::{Arc, Mutex},
};
use tokio::sync::watch;

/// Describes a Raft group with on-disk state.
pub struct GroupSpec {
    /// The name of the group and of its directory.
    pub name: &'static str,
    /// Its name in messages, such as "the ledger".
    pub title: &'static str,
    /// The storage format of its state.
    pub kind: StateKind,
    /// The subdirectory that holds the state.
    pub files: &'static str,
    /// If `Some`, the first write creates the group, once all members run this data version. If `None`, it is created
    /// at node startup.
    pub lazy_since: Option<u32>,
    /// Advice for a single-node cluster with a corrupt file.
    pub remedy: &'static str,
}

/// The storage format of a group's state, which determines how it is backed up and restored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StateKind {
    /// A SQL database.
    Tables,
    /// Immutable segment files.
    Segments,
}

/// Opens a group's state. If the flag is set, any corrupt file is an error, so that the caller can fetch it from
/// another member. Otherwise the state machine skips corrupt files that are not essential.
pub type OpenMachine =
    Arc<dyn Fn(&mut dyn Disk, bool) -> Result<Box<dyn DiskMachine>, SegmentsError> + Send + Sync>;

/// A service's handle to the cluster.
pub trait ClusterHandle: Send + Sync {
    /// Watches the membership.
    fn members(&self) -> watch::Receiver<Arc<Cluster>>;

    /// Checks whether all members run at least this data version.
    fn supports(&self, version: u32) -> BoxFuture<'static, bool>;

    /// Returns the directory of a group.
    fn directory(&self, spec: &GroupSpec) -> PathBuf;

    /// Declares a group. Returns the handle for requests, and the starter of this node's replica.
    fn add_group(
        &self,
        spec: &'static GroupSpec,
        open: OpenMachine,
    ) -> (LateGroup, Box<dyn ReplicaStarter>);
}

/// Starts and stops this node's replica of a group. Services use it through [`LocalReplica`].
pub trait ReplicaStarter: Send {
    /// Starts the replica once the group exists. Returns `None` if the node stops first or the replica cannot start,
    /// which the node reports.
    fn start(&mut self) -> BoxFuture<'_, Option<DiskHandle>>;

    /// Waits until the running replica needs a restart, and stops it.
    fn stop_for_restart(&mut self) -> BoxFuture<'_, ()>;
}

/// This node's replica of a service's group. A repair restarts the replica, and the service's work with it, while the
/// node's other groups keep serving.
///
/// ```
/// # use holdfast_api::launch::LocalReplica;
/// # async fn maintain(_: holdfast_replica::DiskHandle) {}
/// async fn run(mut local: LocalReplica<()>) {
///     while let Some((replica, ())) = local.start().await {
///         local.run_until_restart(maintain(replica)).await;
///     }
/// }
/// ```
pub struct LocalReplica<T> {
    starter: Box<dyn ReplicaStarter>,
    /// The subscription to the state machine that was opened last.
    subscription: Arc<Mutex<Option<T>>>,
}

impl<T> LocalReplica<T> {
    /// Like [`ReplicaStarter::start`], but also returns the subscription to the state machine.
    pub async fn start(&mut self) -> Option<(DiskHandle, T)> {
        let replica = self.starter.start().await?;
        let mut slot = self.subscription.lock().expect("lock poisoned");
        Some((replica, slot.take().expect("the machine was opened")))
    }

    /// Runs `work`, and returns once the replica has stopped for a restart. Unfinished work is then cancelled.
    pub async fn run_until_restart(&mut self, work: impl Future<Output = ()>) {
        let work = async {
            work.await;
            pending::<()>().await;
        };
        first(self.starter.stop_for_restart(), work).await;
    }
}

impl StartContext {
    /// Returns the directory that holds a group's state.
    pub fn state_directory(&self, spec: &GroupSpec) -> PathBuf {
        self.cluster.directory(spec).join(spec.files)
    }

    /// Declares a group. At each start, `subscribe` runs on the state machine before the replica takes ownership of it.
    pub fn add_group<M: DiskMachine, T: Send + 'static>(
        &self,
        spec: &'static GroupSpec,
        open: impl Fn(&mut dyn Disk, bool) -> Result<M, SegmentsError> + Send + Sync + 'static,
        subscribe: fn(&M) -> T,
    ) -> (LateGroup, LocalReplica<T>) {
        let subscription = Arc::new(Mutex::new(None));
        let slot = subscription.clone();
        let open: OpenMachine = Arc::new(move |disk, repairs| {
            let machine = open(disk, repairs)?;
            *slot.lock().expect("lock poisoned") = Some(subscribe(&machine));
            Ok(Box::new(machine))
        });

        let (group, starter) = self.cluster.add_group(spec, open);
        (
            group,
            LocalReplica {
                starter,
                subscription,
            },
        )
    }

    /// Declares a group whose state is the tables of `services`. The subscription is [`Tables::changed`].
    pub fn add_table_group(
        &self,
        spec: &'static GroupSpec,
        cache_bytes: u64,
        services: impl Fn() -> Services + Send + Sync + 'static,
    ) -> (LateGroup, LocalReplica<watch::Receiver<u64>>) {
        let directory = self.state_directory(spec);
        let open = tables_opener(&self.setup.host, spec, directory, cache_bytes, services);
        let open = move |disk: &mut dyn Disk, _| {
            Ok(open(disk).map_err(|error| {
                if error.is_corruption() {
                    io::Error::new(io::ErrorKind::InvalidData, error)
                } else {
                    io::Error::other(error)
                }
            })?)
        };

        self.add_group(spec, open, Tables::changed)
    }
}

/// Returns a function that opens a group's tables in `directory`.
pub fn tables_opener<F: Fn() -> Services>(
    host: &Host,
    spec: &GroupSpec,
    directory: PathBuf,
    cache_bytes: u64,
    services: F,
) -> impl Fn(&mut dyn Disk) -> Result<Tables, DatabaseError> + use<F> {
    let host = host.clone();
    let name = spec.name;
    move |disk| {
        disk.create_dir(&directory)?;
        let options = TablesOptions {
            path: directory.join(format!("{name}.db")),
            cache_kib: u32::try_from(cache_bytes >> 10).unwrap_or(u32::MAX),
            witness: None,
        };
        let rng = host.rng(&format!("{name}-tables"));
        let services = services().probed_by(&host);
        Tables::open(disk, host.unix_time(), services, options, rng)
    }
}
