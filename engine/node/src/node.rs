mod doors;

use crate::{
    api::Api,
    blobs::NodeBlobs,
    config::NodeConfig,
    discovery::{self, DiscoveryHandle},
    error::NodeError,
    ledger,
    rig::Rig,
    services,
    setup::{links_settings, open_tables, replica_config},
};
use doors::{Doors, Taken};
use holdfast_api::{Server, ServerStats};
use holdfast_blobs_server::BlobsParts;
use holdfast_cluster::{
    bootstrap::{self, keep_birth, kin},
    credentials::Credentials,
    folder::{DataFolder, Identity},
    groups::{Groups, Starter},
    known_peers,
    recover::pause_money,
    replica::ask_version,
    supervision,
    upkeep::Upkeep,
};
use holdfast_discovery::{Keeper, KeeperParts, dht_mutant, secret_of};
use holdfast_gnutella_service::Gnutella;
use holdfast_host::{
    BoxFuture, Host, Listener, TaskHandle,
    race::{First, both, first},
};
use holdfast_kv::{
    Kv,
    etcd::{Etcd, Pulse},
};
use holdfast_links::LinksWorker;
use holdfast_peers::{Dht, DhtHandle};
use holdfast_replica::{Extras, ReplicaHandle, StateMachine};
use holdfast_tables::TablesHandle;
use std::{convert::Infallible, io, net::SocketAddr, num::NonZeroU16, sync::Arc, time::Duration};

/// The time between two looks at whether the data folder is still there.
const FOLDER_CHECK: Duration = Duration::from_secs(2);
/// A running node: its data folder, its replica, and its clients' interface.
///
/// Everything it does goes through its [`Host`]: the same node runs in production and in simulation.
pub struct Node {
    host: Host,
    folder: DataFolder,
    parts: Parts,
    lame_duck: Duration,
}

impl Node {
    /// Takes the data folder, recovers what is in it, joins the cluster and serves clients. It serves them before there
    /// is a leader; whether there is one is told at `/readyz`. A node that was told no members but whom to believe
    /// about them (`[discovery]`) looks for them first, and takes nothing before it has found them.
    pub fn start(host: Host, config: NodeConfig) -> BoxFuture<'static, Result<Node, NodeError>> {
        Node::start_with(host, config, Rig::default())
    }

    /// The replica of the store that this node runs.
    pub fn replica(&self) -> &ReplicaHandle<Kv> {
        &self.parts.replica
    }

    /// The tables of the services that this node runs.
    pub fn tables(&self) -> &TablesHandle {
        &self.parts.tables
    }

    /// The same, rigged by a simulator.
    pub fn start_with(
        host: Host,
        config: NodeConfig,
        rig: Rig,
    ) -> BoxFuture<'static, Result<Node, NodeError>> {
        Box::pin(Node::start_here(host, config, rig))
    }

    async fn start_here(host: Host, config: NodeConfig, rig: Rig) -> Result<Node, NodeError> {
        config.validate()?;
        let credentials = Credentials::load(&host, &config.base(), rig.node_mutant).await?;
        let among_peers = credentials.among_peers();
        let told = config.cluster.peers.keys().copied().collect();
        let config = discovery::completed_rigged(&host, config, rig.node_mutant).await;
        let mut config = config.map_err(Box::new)?;
        if config.cluster.peers.is_empty() && !config.discovery.is_on() {
            config.cluster.peers = known_peers::recall(&host, &config.node).await;
        }
        let (folder, start) =
            bootstrap::open(&host, &among_peers, &config.base(), rig.mutant).await?;
        if !config.discovery.is_on() {
            known_peers::keep(&host, &config.base()).await;
        }
        let met = Meeting {
            told,
            is_settled: start.is_settled,
            has_begun: start.has_begun,
        };
        match serve(&host, &config, &folder, met, credentials, rig).await {
            Ok(parts) => Ok(Node {
                host,
                folder,
                parts,
                lame_duck: config.node.lame_duck,
            }),
            Err(error) => {
                host.blocking(move |disk| folder.close(disk)).await;
                Err(error)
            }
        }
    }

    /// Compacts old versions of keys, watches their quota, expires leases, takes up renewed certificates, logs alarms, and hands leadership over when
    /// the disk hangs. The future never completes. Whoever runs a node
    /// for long runs it beside the node, and drops it before the shutdown.
    pub fn tend(&self) -> BoxFuture<'static, Infallible> {
        let (upkeep, etcd) = (self.parts.upkeep.clone(), self.etcd());
        Box::pin(async move {
            let host = upkeep.host.clone();
            let leases = supervision::run_task(&host, "kv", "etcd-leases", etcd.tend());
            match first(upkeep.run(), leases).await {
                First::One(never) | First::Other(never) => never,
            }
        })
    }

    /// Completes when the cluster has a leader, and tells etcd's clients this node's name and URLs.
    pub fn etcd_ready(&self) -> BoxFuture<'static, ()> {
        let etcd = self.etcd();
        Box::pin(async move { etcd.ready().await })
    }

    fn etcd(&self) -> Etcd {
        self.parts
            .api
            .part::<Etcd>()
            .expect("every node has it")
            .clone()
    }

    /// Takes over what a running node can change of a configuration: `[kv]`, and the files of `[tls]` and `[peer_tls]`, which are
    /// read again.
    pub fn reload<'a>(&'a self, config: &'a NodeConfig) -> BoxFuture<'a, ()> {
        self.parts.upkeep.keeper.set_bounds(config.kv);
        Box::pin(async { self.parts.upkeep.credentials.reload(&config.base()).await })
    }

    /// Checks what a start would check first, without listening or changing anything: the configuration, the certificates and keys,
    /// whose data the folder holds, and that no part of them is lost. Another process may use the folder meanwhile. Returns warnings.
    ///
    /// # Errors
    /// The error that a start would return.
    pub fn check<'a>(
        host: &'a Host,
        config: &'a NodeConfig,
    ) -> BoxFuture<'a, Result<Vec<String>, NodeError>> {
        Box::pin(async move {
            config.validate()?;
            let credentials = Credentials::load(host, &config.base(), None).await?;
            credentials.flaw().map_or(Ok(()), Err)?;
            let address = config.node.listen;
            if address == config.node.peer_listen && address.port() != 0 {
                let error = io::Error::other("peers are to connect there, too");
                return Err(NodeError::Listen { address, error });
            }
            links_settings(host, config).await?;
            crate::models::runtimes(&config.models)?;
            secret_of(host, &discovery::sections(config))
                .await
                .map_err(Box::new)?;
            let (cluster, path) = (&config.cluster, config.node.data.clone());
            let own = Identity::new(&cluster.name, cluster.identity(), config.node.id, []);
            host.blocking(move |disk| DataFolder::check(disk, &path, &own))
                .await?;
            Ok([
                credentials.warnings(),
                crate::gnutella::check(host, config).await,
            ]
            .concat())
        })
    }

    /// What talks to its node of the DHT, if it has one.
    pub fn dht(&self) -> Option<&DhtHandle> {
        self.parts.dht.as_ref()
    }

    /// What knows where the members are, if that is looked for.
    pub fn discovery(&self) -> Option<&DiscoveryHandle> {
        self.parts.discovery.as_ref()
    }

    /// Its blobs, if it has any.
    pub fn blobs(&self) -> Option<&NodeBlobs> {
        self.parts.blobs.as_ref()
    }

    /// Its Gnutella service, if `gnutella.listen` is set.
    pub fn gnutella(&self) -> Option<&Gnutella> {
        self.parts.api.part()
    }

    /// Starts this node's replica of another group: `machine` is replicated with a log and snapshots of its own, so that it
    /// holds up nothing else. The cluster gets the group when it has none of this name. All nodes are to start it; its members
    /// are those of the cluster. Waits until the cluster has a leader.
    ///
    /// # Errors
    /// [`NodeError::Replica`]
    pub async fn start_group<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
    ) -> Result<ReplicaHandle<S>, NodeError> {
        Ok(self
            .parts
            .starter
            .start(name, machine, Extras::default())
            .await?)
    }

    /// Where it listens for clients.
    pub fn address(&self) -> SocketAddr {
        self.parts.server.address()
    }

    /// All addresses at which it listens for clients.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let further = self.parts.further.addresses();
        [self.address()].into_iter().chain(further).collect()
    }

    /// Where it listens for its peers.
    pub fn peer_address(&self) -> SocketAddr {
        self.parts.replica.address()
    }

    /// Completes when the node has failed for good, with the reason: its storage can no longer be trusted. Nothing
    /// acknowledged is lost by that, but the node must be stopped.
    pub async fn failed(&self) -> String {
        let mut failed = self.parts.replica.failed();
        let first_group = async {
            match failed.wait_for(Option::is_some).await {
                Ok(reason) => reason.clone().expect("it was waited for"),
                Err(_) => "the replica has stopped".to_owned(),
            }
        };
        match first(first_group, self.parts.starter.groups.failed()).await {
            First::One(reason) | First::Other(reason) => reason,
        }
    }

    /// Completes when the data folder is no longer there, because it was removed, moved or covered by another disk. The open
    /// files still take writes then, but no later start would find them. Meanwhile it closes the folder to older
    /// programs, once they could not read it.
    pub fn folder_lost(&self) -> BoxFuture<'static, String> {
        let (host, path) = (self.host.clone(), self.folder.path().to_owned());
        let (id, etcd) = (self.folder.identity().folder_id(), self.etcd());
        Box::pin(async move {
            loop {
                host.sleep(FOLDER_CHECK).await;
                let (folder, is_used) = (path.clone(), etcd.is_used());
                let found = host.blocking(move |disk| {
                    if is_used {
                        Identity::seal(disk, &folder);
                    }
                    Identity::find(disk, &folder)
                });
                let found = found.await;
                // A disk that fails is noticed by those who write.
                if found.is_ok_and(|found| found.is_none_or(|found| found.folder_id() != id)) {
                    return format!("the data folder {} is gone", path.display());
                }
            }
        })
    }

    /// Returns true if the node has [failed](Self::failed) only because it has to start again.
    pub fn starts_again(&self) -> bool {
        self.parts.replica.starts_again() || self.parts.starter.groups.starts_again()
    }

    /// Stops in order: says that it is not ready and ends watches with a line that says so, a little later turns new
    /// clients away, lets requests under way finish for up to `drain`, hands leadership over, syncs, and gives the
    /// folder back.
    pub fn shutdown(self, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.stop(drain))
    }

    async fn stop(self, drain: Duration) {
        let etcd = self.etcd();
        self.parts.api.begin_drain();
        self.host.sleep(self.lame_duck.min(drain)).await;
        let servers = both(
            self.parts.server.shutdown(drain),
            self.parts.further.shutdown(drain),
        );
        both(servers, self.parts.upkeep.drain(drain)).await;
        self.parts.upkeep.shutdown(drain).await;
        self.parts.group_tasks.iter().for_each(TaskHandle::abort);
        self.parts.starter.groups.shutdown().await;
        self.parts.replica.shutdown().await;
        self.parts.birth.await;
        // Only now, so that it could give its lease back to whoever leads next.
        drop(self.parts.links);
        let folder = self.folder;
        let closed = self.host.blocking(move |disk| {
            if etcd.is_used() {
                Identity::seal(disk, folder.path());
            }
            folder.close(disk);
        });
        closed.await;
    }
}

/// The others, as a node knows them before it serves.
struct Meeting {
    /// The numbers of the members that it was told at this start.
    told: Vec<u64>,
    is_settled: bool,
    has_begun: bool,
}

/// Everything of a node beside its folder. The clients' address is taken first: a node whose clients cannot reach it
/// must not join.
async fn serve(
    host: &Host,
    config: &NodeConfig,
    folder: &DataFolder,
    met: Meeting,
    credentials: Credentials,
    rig: Rig,
) -> Result<Parts, NodeError> {
    let base = config.base();
    let mut links_settings = links_settings(host, config).await?;
    links_settings.tables_mutant = rig.tables_mutant;
    links_settings.mutant = rig.planted.get();
    links_settings.bounds = rig.outbox;
    let runtimes = crate::models::runtimes(&config.models)?;
    let (acceptor, among_peers) = (credentials.acceptor(), credentials.among_peers());
    let secret = secret_of(host, &discovery::sections(config)).await;
    let secret = secret.map_err(Box::new)?;
    let listener = listen(host, config.node.listen).await?;
    let address = listener.local_addr();
    let further = Taken::new(host, config).await?;
    #[cfg(feature = "columns")]
    let doors = crate::columns::Doors::open(host, config, acceptor.clone()).await?;
    let replica = replica_config(config, folder, &rig);
    let groups = Groups::default();
    let (segment_bytes, settings) = (replica.segment_bytes, replica.settings.clone());
    let dht = match config.dht.enabled {
        true => {
            let mut settings = config.dht.settings(folder.dht());
            settings.config.mutant = dht_mutant(rig.node_mutant);
            Some(Dht::start(host, settings).await?)
        }
        false => None,
    };
    let tables = open_tables(host, folder, &rig).await?;
    let changed = tables.changed();
    let pulse = Pulse::new(rig.observer);
    let extras = Extras {
        disk_machine: Some(Box::new(tables)),
        observer: Some(pulse.clone()),
        recovery: folder.recovery(),
        birth: folder.identity().birth(),
        folder: folder.identity().folder_id(),
        is_settled: met.is_settled,
        has_begun: met.has_begun,
        kin: Some(kin(&base)),
    };
    let store = Kv::new().with_mutant(rig.kv_mutant);
    let store = store.with_etcd_mutant(rig.planted.get());
    let store = store.with_memory(config.kv.memory_bytes);
    let replica = ReplicaHandle::start_with(among_peers.clone(), replica, store, extras).await?;
    if let Ok(status) = replica.status().await {
        let is_member = |node: &&u64| status.members.iter().any(|member| member.id == **node);
        let strangers: Vec<u64> = met.told.into_iter().filter(|n| !is_member(&n)).collect();
        // `engine etcd` tells the members of its first start, of which some may have left.
        if status.last_index > 0 && !strangers.is_empty() && !config.etcd.publish {
            tracing::warn!(nodes = ?strangers, "--peer names nodes that are no members yet: `engine cluster add` adds them");
        }
    }
    let starter = Starter {
        host: host.clone(),
        first: replica.clone(),
        groups: groups.clone(),
        folder: folder.groups(),
        segment_bytes,
        snapshot_chunk_bytes: rig.snapshot_chunk_bytes,
        settings,
        is_spare: false,
    };
    let ledger = ledger::start(
        &config.ledger,
        &starter,
        config.cluster.identity(),
        rig.ledger,
    )
    .await?;
    let birth = keep_birth(host, folder, replica.disk().standing());
    let tables =
        TablesHandle::new(replica.disk(), changed).asking(ask_version(&among_peers, &replica));
    if config.invoices.enabled || config.payouts.enabled {
        let pause = || services::pause_money(host, &tables);
        Box::pin(pause_money(host, folder.path(), pause)).await?;
    }
    let links = match config.links.enabled {
        true => {
            let worker = LinksWorker::start(host, tables.clone(), &links_settings);
            Some(worker.map_err(|error| NodeError::Links(error.to_string()))?)
        }
        false => None,
    };
    if let Some(dht) = &dht {
        for node in 0..dht.nodes() {
            let [v4, v6] = dht.addresses(node);
            tracing::info!(id = %dht.id(node), ?v4, ?v6, "a node of the DHT");
        }
        if let Some([one, other]) = config.dht.crowded() {
            tracing::warn!(%one, %other, "two nodes in one network of 64 bits, which others may take for one");
        }
    }
    let discovery = match &dht {
        Some(dht) => {
            let parts = KeeperParts {
                host,
                config: discovery::sections(config),
                secret,
                dht: dht.clone(),
                replica: replica.clone(),
                client: address,
                founders: folder.members().iter().copied().collect(),
                file: folder.roster(),
                mutant: rig.node_mutant,
            };
            Keeper::start(parts).await.map_err(Box::new)?
        }
        None => None,
    };
    let blobs = match config.blobs.enabled {
        true => {
            let port = config.blobs.announce_port;
            let parts = BlobsParts {
                directory: folder.blobs(),
                limits: config.blobs.limits(),
                dht: dht.clone(),
                port: port.map_or(address.port(), NonZeroU16::get),
                store_mutant: rig.blobs_mutant,
                mutant: rig.node_mutant,
            };
            Some(NodeBlobs::start(host, parts).await?)
        }
        false => None,
    };
    let gnutella =
        crate::gnutella::start(host, config, folder, blobs.clone(), &rig.planted).await?;
    let stats = Arc::new(ServerStats::default());
    let upkeep = Upkeep::new(
        &starter,
        &base,
        &services::CATALOG,
        credentials,
        rig.node_mutant,
    );
    let dispatcher = holdfast_cluster::api::start(
        &base,
        &upkeep,
        tables.clone(),
        config.auth.authenticator(host, &tables),
        stats.clone(),
        &rig.planted,
        (pulse, address),
    );
    let api = Api::new(dispatcher, &upkeep)
        .with_audit(rig.audit)
        .with_dht(dht.clone())
        .with_discovery(discovery.clone())
        .with_ledger(ledger.as_ref().map(|ledger| ledger.handle.clone()))
        .with_blobs(blobs.clone())
        .with_gnutella(gnutella)
        .with_grpc(rig.grpc);
    #[cfg(feature = "search")]
    let (api, search) = crate::search::start(api, config, &starter, &rig.planted);
    #[cfg(not(feature = "search"))]
    let search = None;
    let (api, crawl) = crate::crawl::start(api, config, &starter, &links_settings, &rig.planted);
    let api = crate::invoices::start(api, config, &links_settings, &rig.planted)?;
    let api = crate::payouts::start(api, config, &links_settings, &rig.planted)?;
    #[cfg(feature = "columns")]
    let (api, columns) = crate::columns::start(api, config, &starter, doors, &rig.planted).await;
    #[cfg(not(feature = "columns"))]
    let columns = None;
    let api = crate::experiments::start(api, config, &rig.planted);
    let (api, models) = crate::models::start(api, config, &starter, runtimes, &rig.planted);
    let group_tasks = ledger
        .map(|ledger| ledger.task)
        .into_iter()
        .chain(search)
        .chain(crawl)
        .chain(columns)
        .chain(models)
        .collect();
    let api = Arc::new(api);
    let limits = base.http_limits();
    let further = further.serve(host, config, acceptor.as_ref(), &stats, &api);
    let server = Server::start(host, listener, acceptor, limits, stats, api.clone());
    if config.auth.is_on() && !config.tls.is_on() && !config.node.listen.ip().is_loopback() {
        tracing::warn!("API keys travel in the clear, unless something before this node ends TLS");
    }
    tracing::info!(
        node = config.node.id,
        cluster = config.cluster.name,
        clients = %address,
        peers = %replica.address(),
        data = %config.node.data.display(),
        "serving"
    );
    Ok(Parts {
        replica,
        birth,
        tables,
        links,
        dht,
        discovery,
        blobs,
        api,
        server,
        further,
        starter,
        group_tasks,
        upkeep,
    })
}

/// The running parts of a node.
struct Parts {
    replica: ReplicaHandle<Kv>,
    /// Keeps the birth mark of the data in the folder.
    birth: TaskHandle,
    tables: TablesHandle,
    links: Option<LinksWorker>,
    dht: Option<DhtHandle>,
    discovery: Option<DiscoveryHandle>,
    blobs: Option<NodeBlobs>,
    api: Arc<Api>,
    server: Server,
    further: Doors,
    starter: Starter,
    /// The tasks that start and tend other groups.
    group_tasks: Vec<TaskHandle>,
    upkeep: Upkeep,
}

async fn listen(host: &Host, address: SocketAddr) -> Result<Listener, NodeError> {
    let listener = host.network.listen(address).await;
    listener.map_err(|error| NodeError::Listen { address, error })
}
