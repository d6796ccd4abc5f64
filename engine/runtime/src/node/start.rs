//! Starts the replica, the services and the servers of a node.

use super::listeners::{Listeners, Servers};
use crate::{
    Api, ApiKeys, Hooks, LaunchFailure, Launchers, NodeConfig,
    setup::{open_tables, replica_config},
};
use holdfast_api::{
    Server, ServerStats,
    auth::{TokenSigner, TokenVerifier},
    budget::Capacity,
    launch::{Setup, StartContext},
};
use holdfast_cluster::{
    agreement::Agreement,
    bootstrap::{persist_data_id, same_cluster_check},
    config::Config,
    credentials::Credentials,
    data_dir::{DataDir, DataDirError},
    groups::{Groups, Starter},
    maintenance::Maintenance,
    repair::was_repaired,
    replica::version_query,
};
use holdfast_host::{Host, TaskHandle};
use holdfast_kv::etcd::Pulse;
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{ClusterClock, Extras, ReplicaHandle};
use holdfast_tables::TablesHandle;
use std::sync::Arc;

/// The information that a node gathers about its cluster before it starts serving.
pub(super) struct JoinInfo {
    /// The IDs of the members in the current configuration.
    pub configured_members: Vec<u64>,
    pub is_settled: bool,
    pub has_begun: bool,
    pub capacity: Capacity,
    /// The clock of the node's host.
    pub clock: Arc<ClusterClock>,
}

/// The running parts of a node.
pub(super) struct Parts {
    pub replica: ReplicaHandle<Kv>,
    /// The task that records the cluster's data ID in the data directory.
    pub data_id: TaskHandle,
    pub tables: TablesHandle,
    pub api: Arc<Api>,
    pub server: Server,
    pub extra_servers: Servers,
    pub starter: Starter,
    /// See [`StartContext::tasks`].
    pub tasks: Vec<TaskHandle>,
    /// See [`StartContext::guards`].
    pub guards: holdfast_api::Parts,
}

/// Reads the files named in the services' configuration.
pub(super) async fn load(
    host: &Host,
    config: &Config,
    launchers: &Launchers<'_>,
    hooks: &Hooks,
) -> Result<Setup, LaunchFailure> {
    let mut setup = Setup {
        host: host.clone(),
        node: config.settings(),
        overrides: hooks.overrides.clone(),
        resources: Default::default(),
        capacity: Capacity::default(),
    };
    for launcher in launchers {
        launcher.load(&mut setup).await?;
    }
    Ok(setup)
}

/// Starts all components once the data directory is open. All ports are bound first, because a node that clients cannot
/// reach must not join.
pub(super) async fn serve(
    host: &Host,
    config: &NodeConfig,
    data_dir: &DataDir,
    join_info: JoinInfo,
    credentials: Credentials,
    hooks: Hooks,
) -> Result<Parts, LaunchFailure> {
    let launchers = config.services.launchers(config);
    let mut setup = load(host, config, &launchers, &hooks).await?;
    setup.capacity = join_info.capacity;

    let address = config.node.listen;
    let listener = host.network.listen(address).await;
    let listener = listener.map_err(|error| LaunchFailure::Listen { address, error })?;
    let address = listener.local_addr();
    let extra_listeners = Listeners::new(host, config).await?;
    for launcher in &launchers {
        launcher.bind(&mut setup).await?;
    }

    let pulse = Pulse::new(hooks.observer.clone());
    let (starter, tables, agreement) = join(
        host,
        config,
        data_dir,
        join_info,
        &credentials,
        &hooks,
        &pulse,
    )
    .await?;
    let data_id = persist_data_id(host, data_dir, starter.first.disk().standing());

    let acceptor = credentials.acceptor();
    let stats = Arc::new(ServerStats::default());
    let maintenance = Maintenance::new(
        &starter,
        config,
        config.services.catalog(),
        credentials,
        agreement,
    );
    if config.has_auth {
        config.keys.warn_without_admin_key(host);
    }
    let mut keys = config.keys.clone();
    if planted!("key-cache-ttl-ignored") {
        keys.cache_ttl = ApiKeys::default().cache_ttl;
    }
    let authenticator = keys
        .authenticator(host, &tables)
        .with_tokens(setup.resources.remove::<Arc<TokenVerifier>>())
        .with_signer(setup.resources.remove::<Arc<TokenSigner>>())
        .required_while(maintenance.agreement.requires_keys());
    let mut dispatcher = holdfast_cluster::api::start(
        config,
        &maintenance,
        tables.clone(),
        authenticator,
        stats.clone(),
        (pulse, address),
    );
    dispatcher.audit = hooks.audit;
    if let Some(change) = hooks.grpc {
        dispatcher.grpc = change(dispatcher.grpc);
    }

    setup.resources.insert(starter.clone());
    let mut context = StartContext {
        setup,
        cluster: Arc::new(starter.clone()),
        address,
        acceptor: acceptor.clone(),
        dispatcher,
        services: Vec::new(),
        tasks: Vec::new(),
        guards: Default::default(),
    };
    for launcher in &launchers {
        launcher.start(&mut context).await?;
    }
    for service in context.services {
        maintenance.register(service);
    }

    let api = Arc::new(Api {
        dispatcher: context.dispatcher,
        maintenance,
    });
    let extra_servers = extra_listeners.serve(host, config, acceptor.as_ref(), &stats, &api);
    let server = Server::start(
        host,
        listener,
        acceptor,
        config.http_limits(),
        stats,
        api.clone(),
    );
    announce(config, &server, &starter.first);
    Ok(Parts {
        replica: starter.first.clone(),
        data_id,
        tables,
        api,
        server,
        extra_servers,
        starter,
        tasks: context.tasks,
        guards: context.guards,
    })
}

/// Starts the replica of the first group, which holds the key-value store and the tables.
async fn join(
    host: &Host,
    config: &NodeConfig,
    data_dir: &DataDir,
    join_info: JoinInfo,
    credentials: &Credentials,
    hooks: &Hooks,
    pulse: &Arc<Pulse>,
) -> Result<(Starter, TablesHandle, Agreement), LaunchFailure> {
    let path = data_dir.path().to_owned();
    let was_repaired = host
        .blocking(move |disk| {
            was_repaired(disk, &path).map_err(|error| DataDirError::Disk { path, error })
        })
        .await?;
    let tables = open_tables(host, config.services.catalog(), data_dir, hooks).await?;
    let changed = tables.changed();
    let watches = tables.watches();
    let extras = Extras {
        disk_machine: Some(Box::new(tables)),
        observer: Some(pulse.clone()),
        recovery: data_dir.recovery(),
        data_id: data_dir.identity().data_id(),
        directory_id: data_dir.identity().directory_id(),
        is_settled: join_info.is_settled,
        has_begun: join_info.has_begun || was_repaired,
        same_cluster_check: Some(same_cluster_check(config)),
    };
    let store = Kv::new().with_memory(config.kv.memory_bytes);

    let among_peers = credentials.among_peers();
    let replica = replica_config(config, data_dir, hooks);
    let settings = replica.settings.clone();
    let replica = ReplicaHandle::start_with(among_peers, replica, store, extras).await?;
    if !hooks.trusts_own_clock && !planted!("own-clock-trusted") {
        replica.set_clock(join_info.clock);
    }

    let status = replica.status().await;
    let is_new = status
        .as_ref()
        .is_ok_and(|status| status.applied == 0 && status.last_index == 0);
    if let Ok(status) = status {
        let mut unknown = join_info.configured_members;
        unknown.retain(|id| status.members.iter().all(|member| member.id != *id));
        // `engine etcd` lists the initial members, some of which may have left since.
        if status.last_index > 0 && !unknown.is_empty() && !config.etcd.publish {
            tracing::warn!(nodes = ?unknown, "--peer lists nodes that are not members yet: add them with `engine cluster add`");
        }
    }

    let agreement = match Agreement::start(&replica, config, config.shared_settings(), is_new).await
    {
        Ok(agreement) => agreement,
        Err(error) => {
            replica.shutdown().await;
            let path = data_dir.path().to_owned();
            return Err(DataDirError::Disk { path, error }.into());
        }
    };

    let tables = TablesHandle::new(replica.disk(), changed)
        .with_watches(watches)
        .asking(version_query(&replica));
    let starter = Starter {
        host: host.clone(),
        first: replica,
        groups: Groups::default(),
        data: data_dir.path().to_owned(),
        repairs: config.scrub.repair,
        directory: data_dir.groups(),
        segment_bytes: config.raft.segment_bytes,
        snapshot_chunk_bytes: hooks.snapshot_chunk_bytes,
        settings,
        tolerates_failure: false,
    };
    Ok((starter, tables, agreement))
}

fn announce(config: &Config, server: &Server, replica: &ReplicaHandle<Kv>) {
    if config.has_auth && !config.tls.is_on() && !config.node.listen.ip().is_loopback() {
        tracing::warn!(
            "API keys are sent in plaintext, unless a proxy in front of this node terminates TLS"
        );
    }
    tracing::info!(
        node = config.node.id,
        cluster = config.cluster.name,
        clients = %server.address(),
        peers = %replica.address(),
        data = %config.node.data.display(),
        "serving"
    );
}
