//! The REST interface: what each path does.
//!
//! | Path | Method | Takes | Gives |
//! |---|---|---|---|
//! | `/v1/kv/keys/<key>` | GET, HEAD | `revision`, `consistency`; `If-Match`, `If-None-Match` | [`GetReply`](crate::wire::GetReply), `ETag` |
//! | | PUT | the value as the body, `prev_kv`; `If-Match`, `If-None-Match` | [`PutReply`](crate::wire::PutReply), `ETag` |
//! | | DELETE | `prev_kv`; `If-Match`, `If-None-Match` | [`DeleteReply`](crate::wire::DeleteReply) |
//! | `/v1/kv/range` | GET, HEAD | keys, `limit`, `cursor`, `revision`, `keys_only`, `count_only`, `consistency` | [`RangeReply`](crate::wire::RangeReply) |
//! | | DELETE | keys, `prev_kv` | [`DeleteReply`](crate::wire::DeleteReply) |
//! | `/v1/kv/txn` | POST | [`TxnRequest`](crate::wire::TxnRequest) | [`TxnReply`](crate::wire::TxnReply) |
//! | `/v1/kv/compact` | POST | [`CompactRequest`](crate::wire::CompactRequest) | [`CompactReply`](crate::wire::CompactReply) |
//! | `/v1/kv/watch` | GET | keys, `from_revision` | [`WatchLine`](crate::wire::WatchLine)s |
//! | `/v1/links/jobs` | POST | [`NewJobRequest`](crate::wire::links::NewJobRequest); `Idempotency-Key` | 201, [`CheckJob`](holdfast_links::CheckJob), `ETag`, `Location` |
//! | | GET, HEAD | `limit`, `cursor`, `consistency` | [`JobsReply`](crate::wire::links::JobsReply), the newest first |
//! | `/v1/links/jobs/<id>` | GET, HEAD | `consistency`; `If-None-Match` | [`JobReply`](crate::wire::links::JobReply), `ETag` |
//! | | DELETE | `If-Match`, `Idempotency-Key` | 204 |
//! | `/v1/links/jobs/<id>/cancel`, `/resume` | POST | `If-Match`, `Idempotency-Key` | [`CheckJob`](holdfast_links::CheckJob), `ETag` |
//! | `/v1/links/jobs/<id>/results` | GET, HEAD | `filter`, `limit`, `cursor`, `consistency` | [`ResultsReply`](crate::wire::links::ResultsReply) |
//! | `/v1/links/jobs/<id>/report` | GET | `format` or `Accept`, `filter`, `consistency` | a [report](holdfast_links::report) |
//! | `/v1/links/jobs/<id>/events` | GET | | [`JobEvent`](crate::wire::links::JobEvent)s |
//! | `/v1/dht` | GET, HEAD | | [`DhtStatusReply`](crate::wire::dht::DhtStatusReply) |
//! | `/v1/dht/nodes` | GET, HEAD | | [`DhtNodesReply`](crate::wire::dht::DhtNodesReply) |
//! | `/v1/dht/lookup/<id>` | GET, HEAD | | [`DhtLookupReply`](crate::wire::dht::DhtLookupReply) |
//! | `/v1/dht/items` | POST | [`DhtPutRequest`](crate::wire::dht::DhtPutRequest) | [`DhtStoredReply`](crate::wire::dht::DhtStoredReply) |
//! | `/v1/dht/items/<id>` | GET, HEAD | `salt` | [`DhtItemReply`](crate::wire::dht::DhtItemReply) |
//! | `/v1/dht/peers/<id>` | GET, HEAD | | [`DhtPeersReply`](crate::wire::dht::DhtPeersReply) |
//! | | POST | [`DhtAnnounceRequest`](crate::wire::dht::DhtAnnounceRequest) | [`DhtStoredReply`](crate::wire::dht::DhtStoredReply) |
//! | `/v1/dht/samples/<id>` | GET, HEAD | | [`DhtSamplesReply`](crate::wire::dht::DhtSamplesReply) |
//! | `/v1/dht/cluster` | GET, HEAD | | [`DhtClusterReply`](crate::wire::dht::DhtClusterReply) |
//! | | POST | `replace` | [`DhtClusterReply`](crate::wire::dht::DhtClusterReply) |
//! | `/v1/dht/kept` | GET, HEAD | | [`DhtKeptReply`](crate::wire::dht::DhtKeptReply) |
//! | `/v1/dht/kept/peers/<id>`, `/v1/dht/kept/items/<id>` | DELETE | | 204 |
//! | `/v1/blobs` | GET, HEAD | `limit`, `cursor` | [`BlobsReply`](crate::wire::blobs::BlobsReply) |
//! | | PUT | the blob as the body | [`BlobReply`](crate::wire::blobs::BlobReply) |
//! | `/v1/blobs/<id>` | GET, HEAD | `Range`; `If-Match`, `If-None-Match`, `If-Range` | the blob (200, 206), `ETag` |
//! | | DELETE | | 204 |
//! | `/v1/keys` | POST | [`NewKeyRequest`](crate::wire::keys::NewKeyRequest); `Idempotency-Key` | 201, [`CreatedKey`](crate::wire::keys::CreatedKey), `Location` |
//! | | GET, HEAD | `limit`, `cursor`, `consistency` | [`KeysReply`](crate::wire::keys::KeysReply), the newest first |
//! | `/v1/keys/<id>` | GET, HEAD | `consistency` | [`ApiKeyInfo`](crate::wire::keys::ApiKeyInfo) |
//! | | DELETE | `Idempotency-Key` | 204 |
//! | `/v1/audit` | GET, HEAD | `limit`, `cursor`, `consistency` | [`AuditReply`](crate::wire::links::AuditReply), the newest first |
//! | `/v1/outbox/dead-letters` | GET, HEAD | `limit`, `cursor`, `consistency` | [`DeadLettersReply`](crate::wire::links::DeadLettersReply) |
//! | `/v1/outbox/dead-letters/<id>/revive` | POST | | 204 |
//! | `/v1/status` | GET, HEAD | `digest` | [`StatusReply`](crate::wire::StatusReply) |
//! | `/v1/backup` | GET | `blobs`, `consistency` | a [backup](crate::backup) |
//! | `/v1/cluster/transfer` | POST | [`TransferRequest`](crate::wire::TransferRequest) | 202 |
//! | `/healthz`, `/readyz` | GET, HEAD | | 200 or 503 |
//! | `/metrics` | GET, HEAD | | Prometheus' text format |
//! | `/openapi.json` | GET, HEAD | | this, as an OpenAPI 3.1 document |
//! | `/` | GET, HEAD | | the console, for who accepts HTML |
//!
//! *Keys* are one of `key=`, `prefix=` (empty for all), and `start=` up to and without `end=`; everything in a path
//! after `keys/` is the key, percent-encoded. `consistency` is `linearizable` (when nothing is said) or `stale`. A
//! key's `ETag` is the revision of its last change in quotes.
//!
//! A POST's body is JSON and its `Content-Type` says so. Requests of web pages of other origins (by their `Origin`) are
//! refused, unless `http.origins` lists them: a browser on the node's machine must not make everybody's page a client.
//!
//! Every refusal is a problem document (RFC 9457) whose `type` names its [`ProblemKind`]; a parameter or member that is
//! not known is refused, since a misspelt limit must not go unnoticed. A command may carry a session's ticket
//! ([`SESSION_HEADER`]): retried with the same ticket, through whichever node, it is carried out once. With a ticket that
//! was used for another command it is refused.
//!
//! Where `auth.mode` is `keys`, everything but probes, `/openapi.json`, the console's files and gRPC reflection asks for an API key with the
//! scope of the operation ([`auth`](crate::auth)). Every answer names its request (`X-Request-Id`), every change that
//! is asked for is audited ([`audit`](crate::audit)), and where `limits.requests_per_second` says so, who asks too
//! often is refused and told when to come back.
//!
//! A list that a limit cut short has a `next`: the `cursor` of the query for the page after it, which a `Link` header
//! also leads to.
//!
//! A watch is a stream of JSON documents, one a line, or of server-sent events when `Accept` asks for
//! `text/event-stream`, which `Last-Event-ID` resumes.

mod admin;
mod backup;
mod blobs;
mod cluster;
mod console;
mod discovery;
mod etcd;
mod health;
mod metrics;
mod overlay;
pub(crate) mod table;

use crate::{
    audit::{Audit, LogAudit},
    blobs::NodeBlobs,
    config::{LimitsSection, NodeConfig},
    discovery::DiscoveryHandle,
    groups::Groups,
    http::{
        Backend, Begin, Dispatcher, Handler, Limits, Listeners, Origins, Parts, Planted, Problem,
        ProblemKind, ReplyBody, RequestIds, Router, ServerStats,
        backend::refusal,
        call::{cut, json_reply, json_response},
        grpc::{self, GrpcServices},
        rate::RateLimiter,
        table::{Call, scopes},
    },
    services, supervision,
    upkeep::Upkeep,
};
use backup::Backups;
use bytes::Bytes;
use health::Readiness;
use holdfast_gnutella_service::Gnutella;
use holdfast_host::{BoxFuture, Host};
use holdfast_kv::{
    Kv,
    api::{KvApi, KvLimits},
    etcd::{Etcd, Pulse},
};
use holdfast_ledger_service::LedgerHandle;
use holdfast_peers::{DhtHandle, api::DhtApi};
use holdfast_replica::ReplicaHandle;
use holdfast_tables::TablesHandle;
use http::{Request, Response};
use hyper::body::Incoming;
use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

pub use holdfast_kv::api::SESSION_HEADER;

/// Answers the requests of a node's clients.
pub struct Api(Dispatcher);

/// The state behind status, members, metrics, discovery and blobs.
struct State {
    backend: Arc<Backend>,
    host: Host,
    replica: ReplicaHandle<Kv>,
    dht: Option<DhtHandle>,
    discovery: Option<DiscoveryHandle>,
    blobs: Option<NodeBlobs>,
    gnutella: Option<Gnutella>,
    groups: Groups,
    /// The OpenAPI document.
    described: OnceLock<Bytes>,
    asks_for_keys: bool,
    about: About,
    limits: LimitsSection,
    http: Arc<ServerStats>,
    readiness: Readiness,
    upkeep: Upkeep,
    backups: Backups,
    etcd: Etcd,
}

/// What a node tells of itself that never changes.
struct About {
    node: u64,
    cluster: String,
    cluster_id: u64,
}

/// The node's state, for its own operations.
fn state<'a>(call: &Call<'a>) -> &'a State {
    call.parts.get().expect("the node brings its state")
}

/// Makes the dispatcher of a port, with the node's keys, origins and rate limit.
pub(crate) fn dispatcher(
    config: &NodeConfig,
    backend: Arc<Backend>,
    services: &[&'static crate::http::table::Service],
    parts: Parts,
) -> Dispatcher {
    let (host, limits) = (&backend.host, &config.limits);
    Dispatcher {
        parts,
        router: Router::new(services),
        grpc: GrpcServices::default(),
        origins: Origins {
            scheme: match config.tls.is_on() {
                true => "https://",
                false => "http://",
            },
            allowed: config.http.origins.clone(),
        },
        rate: RateLimiter::new(host, limits.requests_per_second, limits.burst),
        audit: None,
        request_ids: RequestIds::new(host),
        backend,
    }
}

impl Api {
    /// The interface of the node that `config` describes and `upkeep` looks after, with its `tables`. `planted` are a
    /// simulator's bugs. `pulse` observes the replica, and clients connect at `address`.
    pub(crate) fn new(
        config: &NodeConfig,
        upkeep: &Upkeep,
        tables: TablesHandle,
        http: Arc<ServerStats>,
        planted: &Planted,
        (pulse, address): (Arc<Pulse>, SocketAddr),
    ) -> Self {
        let (host, replica, groups) = (&upkeep.host, upkeep.replica.clone(), &upkeep.groups);
        let limits = &config.limits;
        let listeners = Listeners::new(limits.watches);
        let backend = Arc::new(Backend {
            host: host.clone(),
            authenticator: (config.auth.authenticator(host, &tables)).locked_by(pulse.lock()),
            tables,
            scopes: scopes(services::OFFERED),
            limits: Limits {
                value_bytes: limits.value_bytes,
                body_bytes: limits.body_bytes,
                body_timeout: limits.body_timeout,
                write_timeout: limits.write_timeout,
                progress: limits.watch_progress,
            },
            listeners,
            metrics: Arc::default(),
            audit_log: match config.logs_audit() {
                true => LogAudit::logging(),
                false => LogAudit::counting(),
            },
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
        parts.insert(kv.kept_by(upkeep.keeper.clone()));
        let readiness = Readiness::new(&backend, &replica, groups);
        let backups = Backups::new(config, upkeep);
        let etcd = etcd::start(config, &backend, &backups, (pulse, address), planted);
        let mut grpc = etcd.add_to(health::grpc_services(readiness.clone()));
        parts.insert(etcd.clone());
        for begin in services::OFFERED.iter().filter_map(|service| service.begin) {
            begin(Begin {
                backend: &backend,
                gossip: replica.gossip(),
                planted,
                parts: &mut parts,
                grpc: &mut grpc,
            });
        }
        parts.insert(State {
            backend: backend.clone(),
            host: host.clone(),
            described: OnceLock::new(),
            asks_for_keys: config.auth.is_on(),
            about: About {
                node: config.node.id,
                cluster: config.cluster.name.clone(),
                cluster_id: config.cluster.identity(),
            },
            limits: limits.clone(),
            replica,
            dht: None,
            discovery: None,
            blobs: None,
            gnutella: None,
            groups: groups.clone(),
            http,
            readiness,
            upkeep: upkeep.clone(),
            backups,
            etcd,
        });
        Api(Dispatcher {
            grpc,
            ..dispatcher(config, backend, services::OFFERED, parts)
        })
    }

    /// The parts of the node that all operations use.
    pub(crate) fn backend(&self) -> Arc<Backend> {
        self.0.backend.clone()
    }

    /// The state that a service has added.
    pub(crate) fn part<T: std::any::Any>(&self) -> Option<&T> {
        self.0.parts.get()
    }

    /// Tells `audit` of changes, beside the log.
    #[must_use]
    pub fn with_audit(mut self, audit: Option<Arc<dyn Audit>>) -> Self {
        self.0.audit = audit;
        self
    }

    /// The same of a node that is also one of the DHT, if it is.
    #[must_use]
    pub fn with_dht(mut self, dht: Option<DhtHandle>) -> Self {
        self.0.parts.insert(DhtApi::new(dht.clone()));
        self.state_mut().dht = dht;
        self
    }

    /// The same of a node that knows where its cluster's members are.
    #[must_use]
    pub fn with_discovery(mut self, discovery: Option<DiscoveryHandle>) -> Self {
        self.state_mut().discovery = discovery;
        self
    }

    /// The same of a node that has blobs.
    #[must_use]
    pub fn with_blobs(mut self, blobs: Option<NodeBlobs>) -> Self {
        self.state_mut().blobs = blobs;
        self
    }

    /// Adds the operations and metrics of Gnutella, if the node runs it.
    #[must_use]
    pub fn with_gnutella(mut self, gnutella: Option<Gnutella>) -> Self {
        if let Some(gnutella) = gnutella {
            self.0.parts.insert(gnutella.clone());
            self.state_mut().gnutella = Some(gnutella);
        }
        self
    }

    /// Adds the operations of the ledger, if the node keeps one.
    #[must_use]
    pub fn with_ledger(mut self, ledger: Option<LedgerHandle>) -> Self {
        if let Some(ledger) = ledger {
            self.0.parts.insert(ledger);
        }
        self
    }

    /// Adds state that the operations of a service share.
    #[must_use]
    pub fn with_part(mut self, part: impl std::any::Any + Send + Sync) -> Self {
        self.0.parts.insert(part);
        self
    }

    /// The same with the gRPC services that `change` makes of the node's.
    #[must_use]
    pub fn with_grpc(self, change: Option<fn(GrpcServices) -> GrpcServices>) -> Self {
        self.adding_grpc(change.unwrap_or(std::convert::identity))
    }

    /// The same with further gRPC services.
    #[must_use]
    pub(crate) fn adding_grpc(mut self, add: impl FnOnce(GrpcServices) -> GrpcServices) -> Self {
        self.0.grpc = add(self.0.grpc);
        self
    }

    fn state_mut(&mut self) -> &mut State {
        self.0.parts.get_mut().expect("it was brought")
    }

    /// From now on the node says that it is not ready, and its watches end with a line that says so.
    pub fn begin_drain(&self) {
        let state: &State = self.0.parts.get().expect("it was brought");
        state.readiness.begin_drain();
        state.backend.listeners.close();
    }
}

impl Handler for Api {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let path = request.uri().path();
        if let Some(problem) = supervision::rejection(&self.0.backend.host, &self.0.router, path) {
            let response = if grpc::is_call(request.headers()) {
                grpc::status(&problem).into_http().map(ReplyBody::Grpc)
            } else {
                problem.into_response_for(path, request.headers())
            };
            return Box::pin(std::future::ready(response));
        }
        // etcd's gateway audits its calls by itself.
        if request.uri().path().starts_with("/v3") {
            request.extensions_mut().insert(remote);
        }
        self.0.handle(request, remote)
    }
}
