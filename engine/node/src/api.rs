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

use crate::{blobs::NodeBlobs, discovery::DiscoveryHandle, supervision};
use holdfast_api::{
    Backend, Dispatcher, Handler, ReplyBody,
    audit::Audit,
    grpc::{self, GrpcServices},
    lifecycle::Lifecycle,
};
use holdfast_cluster::{backup::BlobSource, upkeep::Upkeep};
use holdfast_gnutella_service::Gnutella;
use holdfast_host::BoxFuture;
use holdfast_ledger_service::LedgerHandle;
use holdfast_peers::{DhtHandle, api::DhtApi};
use http::{Request, Response};
use hyper::body::Incoming;
use std::{any::Any, net::SocketAddr, sync::Arc};

pub use holdfast_kv::api::SESSION_HEADER;

/// Answers the requests of a node's clients.
pub struct Api {
    dispatcher: Dispatcher,
    upkeep: Upkeep,
}

impl Api {
    /// Wraps the routes of a node whose services are yet to start.
    pub(crate) fn new(dispatcher: Dispatcher, upkeep: &Upkeep) -> Self {
        Api {
            dispatcher,
            upkeep: upkeep.clone(),
        }
    }

    /// Includes a service in health checks and in the shutdown.
    pub(crate) fn register(&self, service: Arc<dyn Lifecycle>) {
        self.upkeep.register(service);
    }

    /// The parts of the node that all operations use.
    pub(crate) fn backend(&self) -> Arc<Backend> {
        self.dispatcher.backend.clone()
    }

    /// The state that a service has added.
    pub(crate) fn part<T: Any>(&self) -> Option<&T> {
        self.dispatcher.parts.get()
    }

    /// Tells `audit` of changes, beside the log.
    #[must_use]
    pub fn with_audit(mut self, audit: Option<Arc<dyn Audit>>) -> Self {
        self.dispatcher.audit = audit;
        self
    }

    /// The same of a node that is also one of the DHT, if it is.
    #[must_use]
    pub fn with_dht(mut self, dht: Option<DhtHandle>) -> Self {
        self.dispatcher.parts.insert(DhtApi::new(dht.clone()));
        self.with_service(dht)
    }

    /// The same of a node that knows where its cluster's members are.
    #[must_use]
    pub fn with_discovery(self, discovery: Option<DiscoveryHandle>) -> Self {
        self.with_service(discovery)
    }

    /// The same of a node that has blobs.
    #[must_use]
    pub fn with_blobs(mut self, blobs: Option<NodeBlobs>) -> Self {
        if let Some(blobs) = &blobs {
            let source: Arc<dyn BlobSource> = Arc::new(blobs.clone());
            self.dispatcher.parts.insert(source);
        }
        self.with_service(blobs)
    }

    /// Adds the operations and metrics of Gnutella, if the node runs it.
    #[must_use]
    pub fn with_gnutella(self, gnutella: Option<Gnutella>) -> Self {
        self.with_service(gnutella)
    }

    /// Adds the operations of the ledger, if the node keeps one.
    #[must_use]
    pub fn with_ledger(mut self, ledger: Option<LedgerHandle>) -> Self {
        if let Some(ledger) = ledger {
            self.dispatcher.parts.insert(ledger);
        }
        self
    }

    /// Adds state that the operations of a service share.
    #[must_use]
    pub fn with_part(mut self, part: impl Any + Send + Sync) -> Self {
        self.dispatcher.parts.insert(part);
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
        self.dispatcher.grpc = add(self.dispatcher.grpc);
        self
    }

    /// Adds a service's state for its operations, and registers it.
    pub(crate) fn with_service(mut self, service: Option<impl Lifecycle + Clone + Any>) -> Self {
        if let Some(service) = service {
            self.register(Arc::new(service.clone()));
            self.dispatcher.parts.insert(service);
        }
        self
    }

    /// From now on the node says that it is not ready, and its watches end with a line that says so.
    pub fn begin_drain(&self) {
        holdfast_cluster::api::begin_drain(&self.dispatcher.parts);
    }
}

impl Handler for Api {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let path = request.uri().path();
        if let Some(problem) =
            supervision::rejection(&self.dispatcher.backend.host, &self.dispatcher.router, path)
        {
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
        self.dispatcher.handle(request, remote)
    }
}
