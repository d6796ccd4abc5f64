//! The generic interface through which a node configures and starts a service.
//!
//! A service's [`Manifest`] is constant. Its [`Launcher`] is built from its configuration, and the node calls it in
//! this order: [`validate`](Launcher::validate), [`load`](Launcher::load), [`bind`](Launcher::bind), then, once the
//! node has joined its cluster, [`start`](Launcher::start). A running service is monitored and stopped through
//! [`Lifecycle`].

mod group;
mod overrides;

pub use group::{
    ClusterHandle, GroupSpec, LocalReplica, OpenMachine, ReplicaStarter, StateKind, tables_opener,
};
pub use overrides::Overrides;

use crate::{
    operation::{
        backend::{Backend, Parts},
        dispatcher::Dispatcher,
        router::Router,
        table::Routes,
    },
    protocol::request_id::RequestIds,
    server::{
        HttpLimits, allowed_hosts::AllowedHosts, grpc::GrpcServices, origin::Origins,
        rate::RateLimiter, tls::Acceptor,
    },
    service::{config_error::ConfigError, lifecycle::Lifecycle},
};
use holdfast_host::{BoxFuture, Disk, Host, Listener, TaskHandle, UnixTime};
use holdfast_http::{Addresses, tls::Roots};
use std::{
    any::Any,
    error::Error,
    future::ready,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The static description of a service, available even if it is not running.
pub struct Manifest {
    /// Its routes, tables and console page.
    pub service: &'static Routes,
    /// Its own Raft group, which is included in every backup.
    pub group: Option<&'static GroupSpec>,
    /// Whether its health check can raise the alarm `<name>-stuck`.
    pub has_alarm: bool,
    /// The prefixes of its task names, table schemas and gRPC packages, where they differ from its name.
    pub aliases: &'static [&'static str],
    /// Its tasks that serve one request, stream or connection. A panic in any other task stops the service.
    pub request_tasks: &'static [&'static str],
    /// The encoded `FileDescriptorSet` of its gRPC services, for reflection.
    pub grpc_descriptors: &'static [u8],
    /// Present if it accepts writes without a quorum. Verifies the checksums of its journal, given that directory.
    pub journal: Option<VerifyJournal>,
    /// The ids or gRPC paths of its administrative operations, which the node adds to the audit table. Changes to the shared
    /// tables are always there.
    pub admin_operations: &'static [&'static str],
}

/// The groups whose data must be rewritten when a restore moves the cluster's time back, by name.
pub type GroupResets = &'static [(&'static str, ResetTime)];

/// Rewrites a group's data. Returns the number of changed records of each kind.
pub type ResetTime =
    fn(&mut dyn Disk, &TimeReset<'_>) -> Result<Vec<(&'static str, usize)>, Box<dyn Error>>;

/// The arguments of [`ResetTime`].
pub struct TimeReset<'a> {
    /// The group's part of the backup, which is to be replaced with a synced file.
    pub file: &'a Path,
    /// A directory for temporary files, which the caller deletes.
    pub temporary: &'a Path,
    /// The new cluster's id.
    pub cluster_id: u64,
    /// The cluster's new time.
    pub time: UnixTime,
}

/// See [`Manifest::journal`].
pub type VerifyJournal = fn(&mut dyn Disk, &Path) -> io::Result<()>;

/// The directory, within the data directory, that has one journal per service.
pub const JOURNALS: &str = "journal";
/// The file, within a journal's directory, to which a restore writes [`Lifecycle::pending_writes`].
pub const RESTORED_WRITES: &str = "restored";

impl Manifest {
    /// Describes a service that has only what `service` declares.
    pub const fn new(service: &'static Routes) -> Manifest {
        Manifest {
            service,
            group: None,
            has_alarm: false,
            aliases: &[],
            request_tasks: &[],
            grpc_descriptors: &[],
            journal: None,
            admin_operations: &[],
        }
    }
}

/// One step of a service's startup.
pub type Step<'a> = BoxFuture<'a, Result<(), LaunchError>>;

/// Starts a service. Usually implemented by its configuration section.
pub trait Launcher: Send + Sync {
    /// Validates the configuration. The error names the first invalid key.
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Reads the files that the configuration refers to. Must have no side effects, because `engine serve --check` also
    /// calls it.
    fn load<'a>(&'a self, _setup: &'a mut Setup) -> Step<'a> {
        Box::pin(ready(Ok(())))
    }

    /// Returns warnings for `engine serve --check`.
    fn warnings<'a>(&'a self, _host: &'a Host) -> BoxFuture<'a, Vec<String>> {
        Box::pin(ready(Vec::new()))
    }

    /// Binds the service's own ports, so that a node that cannot listen never joins its cluster.
    fn bind<'a>(&'a self, _setup: &'a mut Setup) -> Step<'a> {
        Box::pin(ready(Ok(())))
    }

    /// Starts the service if it is enabled. The cluster may have no leader yet.
    fn start<'a>(&'a self, _context: &'a mut StartContext) -> Step<'a> {
        Box::pin(ready(Ok(())))
    }
}

/// The error for a service that failed to start.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// One of its addresses cannot be bound.
    #[error("{key}: cannot listen on {address}: {error}")]
    Listen {
        /// The configuration key.
        key: &'static str,
        /// The address.
        address: SocketAddr,
        /// The cause.
        error: io::Error,
    },
    /// An error of the service's own type.
    #[error(transparent)]
    Service(Box<dyn Error + Send + Sync>),
}

impl LaunchError {
    /// Wraps an error of the service.
    pub fn service(error: impl Into<Box<dyn Error + Send + Sync>>) -> LaunchError {
        LaunchError::Service(error.into())
    }
}

/// The node settings that services depend on.
#[derive(Clone)]
pub struct NodeSettings {
    /// The data directory.
    pub data: PathBuf,
    /// The cluster's id.
    pub cluster_id: u64,
    /// `node.listen`.
    pub listen: SocketAddr,
    /// `node.peer_listen`.
    pub peer_listen: SocketAddr,
    /// `node.insecure`.
    pub is_insecure: bool,
    /// Whether clients need API keys or certificates.
    pub has_auth: bool,
    /// Whether clients connect over TLS.
    pub has_tls: bool,
    /// `limits.command_bytes`.
    pub command_bytes: usize,
    /// The limits of each listener.
    pub http: HttpLimits,
    /// `http.origins`.
    pub origins: Vec<String>,
    /// The names that clients may use, if they are restricted.
    pub hosts: Option<AllowedHosts>,
    /// `limits.requests_per_second`.
    pub requests_per_second: u64,
    /// `limits.burst`.
    pub burst: Option<u64>,
}

impl NodeSettings {
    /// Creates the dispatcher of a port, with the node's API keys, origins and rate limit.
    pub fn dispatcher(
        &self,
        backend: Arc<Backend>,
        services: &[&'static Routes],
        mut parts: Parts,
    ) -> Dispatcher {
        if let Some(hosts) = &self.hosts {
            parts.insert(hosts.clone());
        }
        Dispatcher {
            parts,
            router: Router::new(services),
            grpc: GrpcServices::default(),
            origins: Origins {
                scheme: if self.has_tls { "https://" } else { "http://" },
                allowed: self.origins.clone(),
            },
            rate: RateLimiter::new(&backend.host, self.requests_per_second, self.burst),
            audit: None,
            request_ids: RequestIds::new(&backend.host),
            backend,
        }
    }
}

/// The policy for outbound connections. It is in the [resources](Setup::resources) of a node that configures `[links]`.
#[derive(Clone)]
pub struct Outbound {
    /// The permitted addresses.
    pub addresses: Addresses,
    /// The trusted certificates.
    pub roots: Roots,
}

/// The startup state of a node that has not joined its cluster yet.
pub struct Setup {
    /// The node's host.
    pub host: Host,
    /// The node's configuration.
    pub node: NodeSettings,
    /// A simulator's overrides.
    pub overrides: Overrides,
    /// Values passed from one step to a later one, or from a bridge to a service.
    pub resources: Parts,
    /// The node's memory and disk.
    pub capacity: crate::budget::Capacity,
}

impl Setup {
    /// Binds `address`, which is configured under `key`.
    pub async fn listen(
        &self,
        key: &'static str,
        address: SocketAddr,
    ) -> Result<Listener, LaunchError> {
        let listener = self.host.network.listen(address).await;
        listener.map_err(|error| LaunchError::Listen {
            key,
            address,
            error,
        })
    }
}

/// The startup state of a node that has joined its cluster but is not serving clients yet.
pub struct StartContext {
    /// The state of the earlier steps.
    pub setup: Setup,
    /// Adds Raft groups, and lists the members.
    pub cluster: Arc<dyn ClusterHandle>,
    /// The bound address of the main port.
    pub address: SocketAddr,
    /// Terminates TLS, if clients use it.
    pub acceptor: Option<Arc<dyn Acceptor>>,
    /// The dispatcher of the main port.
    pub dispatcher: Dispatcher,
    /// The services that have started, in order.
    pub services: Vec<Arc<dyn Lifecycle>>,
    /// Tasks that the node aborts before it stops its Raft groups.
    pub tasks: Vec<TaskHandle>,
    /// Values that the node drops only after replication has stopped.
    pub guards: Parts,
}

impl StartContext {
    /// Returns the state that all operations use.
    pub fn backend(&self) -> Arc<Backend> {
        self.dispatcher.backend.clone()
    }

    /// Returns the state of a service that has started earlier.
    pub fn part<T: Any>(&self) -> Option<&T> {
        self.dispatcher.parts.get()
    }

    /// Adds state for the service's operations.
    pub fn add_part(&mut self, part: impl Any + Send + Sync) {
        self.dispatcher.parts.insert(part);
    }

    /// Adds state for the service's operations, and includes it in health checks and in the shutdown.
    pub fn add_service(&mut self, service: impl Lifecycle + Clone + Any) {
        self.services.push(Arc::new(service.clone()));
        self.add_part(service);
    }

    /// Adds gRPC services to the main port.
    pub fn add_grpc(&mut self, add: impl FnOnce(GrpcServices) -> GrpcServices) {
        self.dispatcher.grpc = add(std::mem::take(&mut self.dispatcher.grpc));
    }

    /// Spawns a task that runs until the node stops.
    pub fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(self.setup.host.spawn(name, task));
    }
}
