//! Readiness checks for HTTP and gRPC probes.

use super::{Problem, ProblemKind};
use crate::{Catalog, groups::Groups, maintenance::Maintenance};
use holdfast_api::{
    Backend, Listeners,
    backend::to_problem,
    grpc::{GrpcServices, Reflection},
    launch::Manifest,
    table::Access,
};
use holdfast_host::race::{First, first};
use holdfast_kv::Kv;
use holdfast_replica::{Rejection, ReplicaHandle, RequestError};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::mpsc;
use tokio_stream::{Stream, wrappers::ReceiverStream};
use tonic::{Request, Response, Status};
use tonic_health::pb::{
    FILE_DESCRIPTOR_SET, HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_server::{Health, HealthServer},
};
use tonic_reflection::pb::{
    v1::server_reflection_server::ServerReflectionServer,
    v1alpha::server_reflection_server::ServerReflectionServer as OldReflectionServer,
};

/// Timeout for confirming readiness. Probes often time out after one second.
const READY_TIMEOUT: Duration = Duration::from_millis(500);
/// Interval between health checks for a watching client.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of concurrent health watches.
const MAX_WATCHES: usize = 1_000;

/// Checks whether the node can serve requests.
#[derive(Clone)]
pub struct Readiness {
    backend: Arc<Backend>,
    replica: ReplicaHandle<Kv>,
    is_draining: Arc<AtomicBool>,
    groups: Groups,
    catalog: &'static Catalog,
    /// Health watches. They need no API key, so they have their own limit and cannot crowd out other watches.
    watches: Arc<Listeners>,
}

impl Readiness {
    pub fn new(backend: &Arc<Backend>, node: &Maintenance) -> Readiness {
        Readiness {
            backend: backend.clone(),
            replica: node.replica.clone(),
            is_draining: Arc::default(),
            groups: node.groups.clone(),
            catalog: node.catalog,
            watches: Arc::new(Listeners::new(MAX_WATCHES)),
        }
    }

    /// Marks the node as not ready because it is shutting down.
    pub fn begin_drain(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
    }

    /// Whether the node is shutting down.
    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// Checks that the node is a member, and that it and `service` are running and not shutting down.
    pub fn check_locally(&self, service: &str) -> Result<(), Problem> {
        if let Some(failure) = self.backend.failure() {
            return Err(Problem::new(ProblemKind::Unavailable, failure));
        }
        if self.is_draining() {
            let detail = "the node is stopping";
            return Err(Problem::new(ProblemKind::Unavailable, detail));
        }
        if self.backend.host.is_stopped(service) {
            let detail = format!("service `{service}` is stopped on this node");
            return Err(Problem::new(ProblemKind::Unavailable, detail));
        }
        self.backend.check_member()
    }

    /// Also checks that a linearizable read can be served now, and that the node participates in all groups. A `service`
    /// that accepts writes without a quorum only needs to be running.
    pub async fn check(&self, service: &str) -> Result<(), Problem> {
        self.check_locally(service)?;
        if self.catalog.writes_without_quorum(service) {
            return Ok(());
        }

        let read = async {
            let read = self.replica.confirm_current().await;
            read.map(|()| {
                self.groups
                    .waiting(&self.backend.host, self.replica.cluster())
            })
        };
        match self.backend.host.timeout(READY_TIMEOUT, read).await {
            Ok(Ok(waiting)) => match waiting.await {
                Some(reason) => Err(Problem::new(ProblemKind::Unavailable, reason)),
                None => Ok(()),
            },
            Ok(Err(RequestError::Rejected(Rejection::TimedOut))) | Err(_) => {
                let detail = "no quorum has confirmed that this node's state is current";
                Err(Problem::new(ProblemKind::Unavailable, detail))
            }
            Ok(Err(error)) => Err(to_problem(error)),
        }
    }

    async fn serving(&self, service: &str) -> HealthCheckResponse {
        let status = match Readiness::check(self, service).await {
            Ok(()) => ServingStatus::Serving,
            Err(_) => ServingStatus::NotServing,
        };
        HealthCheckResponse {
            status: status.into(),
        }
    }

    /// Whether `name` is empty or names a service.
    pub fn is_known(&self, name: &str) -> bool {
        let mut services = self.catalog.services.iter();
        name.is_empty() || services.any(|service| service.name == name)
    }
}

#[tonic::async_trait]
impl Health for Readiness {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = request.into_inner().service;
        if self.is_known(&service) {
            Ok(Response::new(self.serving(&service).await))
        } else {
            Err(Status::not_found("unknown service"))
        }
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let permit = self.watches.admit();
        let permit = permit.map_err(|problem| Status::resource_exhausted(problem.detail))?;
        let (sender, receiver) = mpsc::channel(1);
        let service = request.into_inner().service;
        let this = self.clone();
        let is_known = self.is_known(&service);
        let mut closing = self.backend.listeners.closing();
        self.backend.host.spawn("grpc-health", async move {
            let _permit = permit;
            let mut last = None;
            loop {
                let is_last = *closing.borrow_and_update();
                let now = if is_known {
                    this.serving(&service).await
                } else {
                    HealthCheckResponse {
                        status: ServingStatus::ServiceUnknown.into(),
                    }
                };
                if last != Some(now.status) {
                    last = Some(now.status);
                    if sender.send(Ok(now)).await.is_err() {
                        return;
                    }
                }
                let changed = first(sender.closed(), closing.changed());
                let changed = this.backend.host.timeout(POLL_INTERVAL, changed);
                if is_last || matches!(changed.await, Ok(First::One(()))) {
                    return;
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

/// Returns the gRPC services that every node provides.
pub fn grpc_services(readiness: Readiness, manifests: &[Manifest]) -> GrpcServices {
    let descriptors = manifests.iter().map(|manifest| manifest.grpc_descriptors);
    let described = descriptors.fold(
        Reflection::new().with(FILE_DESCRIPTOR_SET),
        Reflection::with,
    );
    GrpcServices::default()
        .with(Access::Probe, HealthServer::new(readiness))
        .with(Access::Open, ServerReflectionServer::new(described.clone()))
        .with(Access::Open, OldReflectionServer::new(described))
}
