//! Readiness checks for HTTP and gRPC probes.

use super::{Problem, ProblemKind};
use crate::{Catalog, groups::Groups, maintenance::Maintenance};
use holdfast_api::{
    Backend, Listeners,
    backend::to_problem,
    grpc::{self, Call, GrpcServices, Reflection},
    launch::Manifest,
    table::Access,
};
use holdfast_host::race::{First, first};
use holdfast_kv_core::Kv;
use holdfast_replica::{Rejection, ReplicaHandle, RequestError};
use http::{Request, Response};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, body::Body};
use tonic_health::pb::{
    FILE_DESCRIPTOR_SET, HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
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
    /// Creates the readiness check of a node.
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
        let status = match self.check(service).await {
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

    /// Serves a call to gRPC's health service.
    async fn serve(self, request: Request<Body>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let call = Call::new(body);
        match grpc::method(&head.uri) {
            "Check" => call.unary(|request| self.report(request)).await,
            "Watch" => call.stream(|request| async { self.watch(request) }).await,
            _ => Status::unimplemented("unknown method").into_http(),
        }
    }

    async fn report(&self, request: HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
        if self.is_known(&request.service) {
            Ok(self.serving(&request.service).await)
        } else {
            Err(Status::not_found("unknown service"))
        }
    }

    fn watch(
        &self,
        HealthCheckRequest { service }: HealthCheckRequest,
    ) -> Result<ReceiverStream<Result<HealthCheckResponse, Status>>, Status> {
        let permit = self.watches.admit();
        let permit = permit.map_err(|problem| Status::resource_exhausted(problem.detail))?;
        let (sender, receiver) = mpsc::channel(1);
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
        Ok(ReceiverStream::new(receiver))
    }
}

/// Returns the gRPC services that every node provides.
pub fn grpc_services(readiness: Readiness, manifests: &[Manifest]) -> GrpcServices {
    let descriptors = manifests.iter().map(|manifest| manifest.grpc_descriptors);
    let reflection = Arc::new(descriptors.fold(
        Reflection::new().with(FILE_DESCRIPTOR_SET),
        Reflection::with,
    ));

    let mut services = GrpcServices::default().with_calls(
        "grpc.health.v1.Health",
        Access::Probe,
        move |request| Box::pin(readiness.clone().serve(request)),
    );
    for name in [
        "grpc.reflection.v1.ServerReflection",
        "grpc.reflection.v1alpha.ServerReflection",
    ] {
        let reflection = reflection.clone();
        services = services.with_calls(name, Access::Open, move |request| {
            Box::pin(std::future::ready(reflection.clone().serve(request)))
        });
    }
    services
}
