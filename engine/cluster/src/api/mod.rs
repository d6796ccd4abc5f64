//! The node's own routes: status, members, backup, probes, metrics and the console.

mod admin;
mod backup;
mod cluster;
mod console;
mod etcd;
mod health;
mod metrics;
mod table;

pub use backup::blobs_disabled;
pub use table::{MANIFEST, SERVICE};

use crate::{
    backup::Backups,
    config::{BackupSection, Config},
    data_dir::PENDING_AUDIT,
    groups::Groups,
    maintenance::Maintenance,
};
use bytes::Bytes;
use health::Readiness;
use holdfast_api::{
    Backend, Begin, Dispatcher, Limits, Listeners, Parts, Problem, ProblemKind, ServerStats,
    admin_trail::{AdminTrail, Outcome},
    audit::LogAudit,
    auth::{Actor, Authenticator},
    backend::to_problem,
    call::{json_reply, json_response},
    table::{Call, Operation, scopes},
};
use holdfast_host::{BoxFuture, Host, race::both};
use holdfast_kv::{
    api::{KvApi, KvLimits},
    etcd::{Etcd, Pulse},
};
use holdfast_kv_core::Kv;
use holdfast_objects::S3Section;
use holdfast_replica::ReplicaHandle;
use holdfast_tables::TablesHandle;
use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

/// The state used by the status, membership and metrics handlers.
struct State {
    backend: Arc<Backend>,
    host: Host,
    replica: ReplicaHandle<Kv>,
    groups: Groups,
    /// The OpenAPI document.
    openapi_json: OnceLock<Bytes>,
    has_auth: bool,
    about: About,
    http: Arc<ServerStats>,
    readiness: Readiness,
    maintenance: Maintenance,
    backups: Backups,
    schedule: BackupSection,
    s3: S3Section,
    etcd: Etcd,
}

/// The immutable identity of a node, as its status reports it.
struct About {
    node: u64,
    cluster: String,
    cluster_id: u64,
}

/// Returns the node's state for its own operations.
fn state<'a>(call: &Call<'a>) -> &'a State {
    call.parts.get().expect("`start` inserts the node's state")
}

/// Creates the dispatcher of the main port and runs each service's `begin`. `pulse` observes the replica; clients
/// connect at `address`.
pub fn start(
    config: &Config,
    maintenance: &Maintenance,
    tables: TablesHandle,
    authenticator: Authenticator,
    http: Arc<ServerStats>,
    (pulse, address): (Arc<Pulse>, SocketAddr),
) -> Dispatcher {
    let host = &maintenance.host;
    let replica = maintenance.replica.clone();
    let groups = &maintenance.groups;
    let services = maintenance.catalog.services;
    let limits = &config.limits;
    let listeners = Listeners::new(limits.watches);
    let backend = Arc::new(Backend {
        host: host.clone(),
        authenticator: authenticator.locked_by(pulse.lock()),
        tables,
        scopes: scopes(services),
        limits: Limits {
            value_bytes: limits.value_bytes,
            body_bytes: limits.body_bytes,
            body_timeout: limits.body_timeout,
            write_timeout: limits.write_timeout,
            progress: limits.watch_progress,
        },
        listeners,
        metrics: maintenance.metrics.clone(),
        audit_log: audit_log(config, maintenance),
        failed: replica.failed(),
    });
    let mut parts = Parts::default();
    let kv = KvLimits {
        key_bytes: limits.key_bytes,
        command_bytes: limits.command_bytes,
        range_keys: limits.range_keys,
        range_bytes: limits.range_bytes,
    };
    let kv = KvApi::new(backend.clone(), replica.clone(), kv);
    parts.insert(kv.with_keeper(maintenance.keeper.clone()));
    let readiness = Readiness::new(&backend, maintenance);
    let backups = Backups::new(config, maintenance);
    let etcd = etcd::start(config, &backend, &backups, (pulse, address));
    let mut grpc = etcd.add_to(health::grpc_services(
        readiness.clone(),
        maintenance.catalog.manifests,
    ));
    parts.insert(etcd.clone());
    for begin in services.iter().filter_map(|service| service.begin) {
        begin(Begin {
            backend: &backend,
            gossip: replica.gossip(),
            parts: &mut parts,
            grpc: &mut grpc,
        });
    }
    parts.insert(State {
        backend: backend.clone(),
        host: host.clone(),
        openapi_json: OnceLock::new(),
        has_auth: config.has_auth,
        about: About {
            node: config.node.id,
            cluster: config.cluster.name.clone(),
            cluster_id: config.cluster.identity(),
        },
        replica,
        groups: groups.clone(),
        http,
        readiness,
        maintenance: maintenance.clone(),
        backups,
        schedule: config.backup.clone(),
        s3: config.s3.clone(),
        etcd,
    });
    Dispatcher {
        grpc,
        ..config.settings().dispatcher(backend, services, parts)
    }
}

fn audit_log(config: &Config, maintenance: &Maintenance) -> LogAudit {
    let log = if config.logs_audit {
        LogAudit::logging()
    } else {
        LogAudit::counting()
    };
    let manifests = maintenance.catalog.manifests.iter();
    let operations = manifests.flat_map(|manifest| manifest.admin_operations);
    let directory = config.node.data.join(PENDING_AUDIT);
    log.with_admin_trail(AdminTrail::new(
        &maintenance.host,
        directory,
        operations.copied().collect(),
    ))
}

impl State {
    /// Makes a change and adds it to the audit table. `resource` says what it concerns, which the request's path may not.
    async fn administer<T>(
        &self,
        (actor, operation): (Actor, &Operation),
        resource: &str,
        change: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let log = &self.backend.audit_log;
        log.administer(actor, (operation.id, resource), change, Outcome::of)
            .await
    }
}

/// Takes the scheduled backups, adds administrative changes to the audit table, exports spans, and closes the streams of
/// a removed node.
pub fn background_work(parts: &Parts) -> BoxFuture<'static, ()> {
    let state: &State = parts.get().expect("`start` inserts the node's state");
    let backups = state.backups.clone();
    let section = state.schedule.clone();
    let backend = state.backend.clone();
    let s3 = state.s3.clone();
    Box::pin(async move {
        let report = |alarm| drop(backups.node.backup_alarm.send_replace(alarm));
        let backups = crate::backup::schedule::run(&backups, &section, &s3, report);
        let trail = backend
            .audit_log
            .admin_trail()
            .expect("`start` creates the trail");
        let trail = trail.run(&backend.tables);
        let outside = backend.tables.replica().outside();
        let streams = backend.listeners.close_while(outside);
        let spans = backend.metrics.telemetry().export();
        both(both(backups, streams), both(trail, spans)).await;
    })
}

/// Marks the node as not ready and ends its watches with a closing message.
pub fn begin_drain(parts: &Parts) {
    let state: &State = parts.get().expect("`start` inserts the node's state");
    state.readiness.begin_drain();
    state.backend.listeners.close();
}
