//! Routes a request, checks its access and limits, runs its operation, and records the result.

use crate::{
    auth::{
        self, Actor, Identity,
        scope::{Access, Scope},
    },
    budget::{Reservation, SMALL_RESPONSE_BYTES, admit_write, has_own_files, offloaded},
    observability::{
        admin_trail::Outcome,
        audit::{Audit, Record},
        telemetry::{SYSTEM, Served},
    },
    operation::{
        backend::{Backend, Parts},
        router::{Router, method_not_allowed},
        table::{Call, Effect, Operation, Path, PathValues, ResponseFuture},
    },
    protocol::{
        problem::{Problem, ProblemKind},
        request_id::{REQUEST_ID, RequestIds},
    },
    server::{
        allowed_hosts::AllowedHosts,
        body::ReplyBody,
        grpc::{self, GrpcServices, MeteredBody},
        handler::Handler,
        origin::Origins,
        rate::{RateLimiter, Standing},
        socket::upgrade,
        upload::Upload,
    },
};
use holdfast_host::{BoxFuture, Moment};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version, header,
    request,
};
use hyper::body::{Body, Incoming};
use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

/// The memory that a gRPC call needs per byte of its message: as received, decoded and converted, and for the response.
const GRPC_MEMORY_FACTOR: u64 = 8;
/// The services that a node offers without being a member of its cluster.
const LOCAL_SERVICES: [&str; 3] = [SYSTEM, "dht", "gnutella"];

/// Dispatches requests by the route table: checks origin, rate limit, key and scope, runs the operation, and records
/// changes in the audit log.
pub struct Dispatcher {
    /// The parts of the node that all operations use.
    pub backend: Arc<Backend>,
    /// Per-service state.
    pub parts: Parts,
    /// Finds the operation for a path.
    pub router: Router,
    /// The gRPC services.
    pub grpc: GrpcServices,
    /// The origins allowed to call the node from a browser.
    pub origins: Origins,
    /// The rate limit, if there is one.
    pub rate: Option<RateLimiter>,
    /// An additional sink for audit records, besides the log.
    pub audit: Option<Arc<dyn Audit>>,
    /// Generates request ids.
    pub request_ids: RequestIds,
}

impl Dispatcher {
    async fn respond(
        &self,
        found: Result<(&'static Path, PathValues), Problem>,
        body: &mut Upload,
        guard: &mut AuditGuard<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        let head = guard.head;
        if let Some(result) = self.origins.preflight(head) {
            return result;
        }
        let (path, values) = found?;
        let operation = path.operation(&head.method);
        guard.operation = operation;
        guard.service = operation.map_or(SYSTEM, |operation| service_of(operation.access));
        self.origins.check(head)?;
        let Some(operation) = operation else {
            return Err(method_not_allowed(path, &head.method));
        };
        if let Some(hosts) = self
            .parts
            .get::<AllowedHosts>()
            .filter(|_| operation.access != Access::Probe)
        {
            hosts.check(head)?;
        }
        let access = if self.is_authenticated_by_handler(operation, &head.headers) {
            Access::Open
        } else {
            operation.access
        };
        let identity = self.admit(access, guard).await?;
        self.check_member(guard.service)?;

        let host = &self.backend.host;
        let service = operation.scope().map_or("", Scope::area);
        let memory = Reservation::new(host, service);
        body.set_memory(memory.clone());
        // These services share the first Raft group, whose reads queue behind its commands.
        if operation.effect == Effect::Change && (service == "kv" || !has_own_files(service)) {
            body.pace();
        }
        let call = Call {
            operation,
            path: values,
            actor: guard.actor,
            identity,
            head,
            body,
            backend: &self.backend,
            parts: &self.parts,
        };
        // A scope's prefix applies to the path parameter `name`. Handlers check all other names.
        if let Some(name) = call.path.find("name") {
            call.check_name(name)?;
        }
        if operation.needs_disk_space() {
            admit_write(host, service, call.body.announced()).await?;
        }

        host.delay_point("request").await;
        let running = pin!(self.isolate(self.run(call)));
        let result = offloaded(host, &memory, running).await?;
        if result.is_ok() && operation.effect == Effect::Change {
            host.delay_point("acknowledge").await;
        }
        if let Err(problem) = &result {
            // Any route may return an internal error, which must not trip this assertion.
            debug_assert!(
                problem.kind == ProblemKind::Internal
                    || operation.problem_kinds().any(|kind| kind == problem.kind),
                "{} does not declare the error {}",
                operation.id,
                problem.kind.slug()
            );
        }
        charge_response(result?, memory, operation)
    }

    /// Runs an operation, and adds it to the audit table if it is administrative.
    fn run<'a>(&'a self, call: Call<'a>) -> ResponseFuture<'a> {
        let operation = call.operation;
        let log = &self.backend.audit_log;
        if operation.effect == Effect::Read || !log.is_administrative(operation.id) {
            return (operation.run)(call);
        }
        let actor = call.actor;
        let subject = (operation.id, call.head.uri.path());
        let change = async move { (operation.run)(call).await };
        Box::pin(log.administer(actor, subject, change, Outcome::of))
    }

    /// Rejects requests for the cluster's data on a node that is not a member: its copy is outdated, and its writes would
    /// never reach the others.
    fn check_member(&self, service: &str) -> Result<(), Problem> {
        if LOCAL_SERVICES.contains(&service) {
            return Ok(());
        }
        self.backend.check_member()
    }

    fn is_authenticated_by_handler(&self, operation: &Operation, headers: &HeaderMap) -> bool {
        let is_listed = |own: &upgrade::SocketAuthentication| own.0.contains(&operation.id);
        upgrade::is_requested(headers)
            && !headers.contains_key(header::AUTHORIZATION)
            && !headers.contains_key(auth::API_KEY_HEADER)
            && self.parts.get().is_some_and(is_listed)
    }

    /// Handles a gRPC call.
    async fn call(
        &self,
        body: Incoming,
        guard: &mut AuditGuard<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        let head = guard.head;
        self.origins.check(head)?;
        if head.version != Version::HTTP_2 {
            return Err(Problem::bad_request("gRPC requires HTTP/2"));
        }
        let found = self.grpc.find(head.uri.path())?;
        guard.service = service_of(found.access);
        let identity = self.admit(found.access, guard).await?;
        self.check_member(guard.service)?;
        let host = &self.backend.host;
        let service = match found.access {
            Access::Scope(scope) => scope.area(),
            Access::Open | Access::Probe => "",
        };
        let body = MeteredBody::new(host, service, GRPC_MEMORY_FACTOR, body);
        let memory = body.reservation().clone();
        let mut request = Request::from_parts(head.clone(), body);
        if let (Some(identity), Access::Scope(scope)) = (identity, found.access) {
            // Only these services check names against a scope's prefix.
            if !matches!(scope.area(), "flags" | "models") {
                identity.check(scope)?;
            }
            request.extensions_mut().insert(identity);
        }
        let call = pin!(found.call(host, request));
        offloaded(host, &memory, pin!(self.isolate(call))).await
    }

    /// Forwards a gRPC call to a service that does its own authentication.
    async fn forward(
        &self,
        handler: &dyn Handler,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> Result<Response<ReplyBody>, Problem> {
        let (head, body) = request.into_parts();
        self.origins.check(&head)?;
        if let Some(rate) = &self.rate {
            rate.take(Actor::Anonymous, remote.ip()).check()?;
        }
        let request = Request::from_parts(head, body);
        self.isolate(handler.handle(request, remote)).await
    }

    /// Runs a handler. A panic fails only this request. The panic message may contain other clients' data, so it is
    /// only logged.
    async fn isolate<F: Future + Unpin>(&self, handler: F) -> Result<F::Output, Problem> {
        self.backend.host.isolate(handler).await.map_err(|_| {
            let detail = "the request handler panicked: see the node's log. A change may or may not have been applied";
            Problem::new(ProblemKind::Internal, detail)
        })
    }

    /// Checks the rate limit, then the key, then the scope. Authenticated clients are rate-limited by key, others by
    /// address.
    async fn admit(
        &self,
        access: Access,
        guard: &mut AuditGuard<'_>,
    ) -> Result<Option<Identity>, Problem> {
        if access == Access::Probe {
            return Ok(None);
        }
        let authenticator = &self.backend.authenticator;
        let identity = match access {
            Access::Scope(scope) => {
                Some((scope, authenticator.identify(&guard.head.headers).await))
            }
            Access::Open | Access::Probe => None,
        };
        if let Some((_, Ok(identity))) = &identity {
            guard.actor = identity.actor;
        }
        if let Some(rate) = &self.rate {
            let rate_status = rate.take(guard.actor, guard.remote.ip());
            guard.rate_status = Some(rate_status);
            rate_status.check()?;
        }
        let Some((scope, identity)) = identity else {
            return Ok(None);
        };
        let identity = identity?;
        identity.check_any_key(scope)?;
        Ok(Some(identity))
    }
}

impl Handler for Dispatcher {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        if request.version() == Version::HTTP_2
            && grpc::is_call(request.headers())
            && let Some(handler) = self.grpc.handler(request.uri().path())
        {
            return Box::pin(async move {
                let host = &self.backend.host;
                let started_at = host.now();
                let uri = request.uri().clone();
                let context = trace_context(request.headers());
                let result = self.forward(handler, request, remote).await;
                let response = result.unwrap_or_else(|problem| grpc::error_response(&problem));
                // Only the etcd API has such handlers.
                let served = Served {
                    path: uri.path(),
                    headers: Some(&context),
                    ..Served::new("kv", "etcd", effective_status(&response), started_at)
                };
                self.backend.metrics.telemetry().record(host, &served);
                response
            });
        }
        Box::pin(async move {
            auth::take_from_query(&mut request);
            let switch = upgrade::prepare_upgrade(&mut request);
            let (head, body) = request.into_parts();
            // A gRPC call has no route, and a failed lookup is slow: it searches for a similar route to suggest.
            let route = (!grpc::is_call(&head.headers)).then(|| self.router.find(head.uri.path()));
            let label = match &route {
                None => "grpc",
                Some(Ok((path, _))) => path.label,
                Some(Err(_)) => "unknown",
            };
            let host = &self.backend.host;
            let mut guard = AuditGuard {
                dispatcher: self,
                head: &head,
                remote,
                started_at: host.now(),
                request: self.request_ids.name(&head.headers),
                operation: None,
                service: SYSTEM,
                actor: Actor::Anonymous,
                rate_status: None,
                status: None,
            };
            let mut response = if let Some(found) = route {
                let mut body = Upload::new(&head.headers, body);
                let result = self.respond(found, &mut body, &mut guard).await;
                let response = result.unwrap_or_else(|problem| {
                    problem.into_response_for(head.uri.path(), &head.headers)
                });
                if matches!(response.status().as_u16(), 429 | 503) {
                    body.drain_for_retry(host).await;
                } else {
                    body.drain(host).await;
                }
                response
            } else {
                // Boxed, because every request would otherwise allocate and move its large future.
                let result = Box::pin(self.call(body, &mut guard)).await;
                result.unwrap_or_else(|problem| grpc::error_response(&problem))
            };
            if guard.actor != Actor::Anonymous {
                let end = key_invalidated(self.backend.clone(), head.headers.clone());
                response = response.map(|body| body.until(end));
            }
            if let Some(switch) = switch.filter(|_| response.status() == StatusCode::OK) {
                let timeout = self.backend.limits.write_timeout;
                let stops = self.backend.listeners.closing();
                let scope = guard.operation.and_then(Operation::scope);
                let switch = switch.for_service(scope.map_or("", Scope::area));
                response = switch.respond(host, &head, response, timeout, stops);
            }
            if head.method == Method::HEAD {
                strip_body(&mut response);
            }
            let status = response.status().as_u16();
            guard.status = Some(status);
            if let (Some(probe), Some(operation)) = (host.probe(), guard.operation) {
                probe.served(operation.id, status);
            }
            let headers = response.headers_mut();
            if let (Some(rate), Some(rate_status)) = (&self.rate, guard.rate_status) {
                rate.write_headers(rate_status, headers);
            }
            headers.insert(&REQUEST_ID, guard.request.clone());
            if self.backend.listeners.are_closing() && head.version <= Version::HTTP_11 {
                // The node is shutting down, so the client should send its next request to another node.
                headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            self.origins.allow(&head, headers);
            let elapsed = host.now().since(guard.started_at);
            self.backend.metrics.record_response(label, status, elapsed);
            self.backend
                .metrics
                .telemetry()
                .record(host, &guard.served(label, &response));
            response
        })
    }

    fn is_probe(&self, path: &str) -> bool {
        let access = match self.router.route(path) {
            Some(route) => route
                .operation(&Method::GET)
                .map(|operation| operation.access),
            None => self.grpc.find(path).ok().map(|found| found.access),
        };
        matches!(
            access,
            Some(Access::Probe | Access::Scope(Scope::STATUS_READ))
        )
    }
}

/// The interval at which the API key of an open stream is revalidated.
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Completes when the API key in these headers is no longer valid.
async fn key_invalidated(backend: Arc<Backend>, headers: HeaderMap) {
    loop {
        backend.host.sleep(KEY_CHECK_INTERVAL).await;
        if let Err(problem) = backend.authenticator.identify(&headers).await
            && problem.kind == ProblemKind::Unauthenticated
        {
            return;
        }
    }
}

/// An in-flight request. Writes the audit record of a change on drop, which also covers requests cancelled by a client
/// disconnect.
struct AuditGuard<'a> {
    dispatcher: &'a Dispatcher,
    head: &'a request::Parts,
    remote: SocketAddr,
    started_at: Moment,
    request: HeaderValue,
    operation: Option<&'static Operation>,
    service: &'static str,
    actor: Actor,
    rate_status: Option<Standing>,
    status: Option<u16>,
}

impl AuditGuard<'_> {
    /// Describes the request. `route` names it if no operation does.
    fn served(&self, route: &'static str, response: &Response<ReplyBody>) -> Served<'_> {
        let length = self.head.headers.get(header::CONTENT_LENGTH);
        // Only a request that succeeded has sent all that it announced.
        let length = length.filter(|_| response.status().is_success());
        Served {
            service: self.service,
            operation: self.operation.map_or(route, |operation| operation.id),
            status: effective_status(response),
            started_at: self.started_at,
            request_bytes: length
                .and_then(|length| length.to_str().ok()?.parse().ok())
                .unwrap_or(0),
            response_bytes: response.body().size_hint().exact().unwrap_or(0),
            path: self.head.uri.path(),
            request_id: self.request.to_str().expect("request ids are ASCII"),
            headers: Some(&self.head.headers),
        }
    }
}

/// Returns the service that a scope belongs to.
fn service_of(access: Access) -> &'static str {
    match access {
        Access::Scope(Scope::ADMIN | Scope::STATUS_READ) | Access::Open | Access::Probe => SYSTEM,
        Access::Scope(scope) => scope.area(),
    }
}

/// Returns the HTTP status, or the class of a gRPC error that is known when the response begins.
fn effective_status(response: &Response<ReplyBody>) -> u16 {
    use tonic::Code::{DataLoss, DeadlineExceeded, Internal, Ok, Unavailable, Unknown};
    let code = response.headers().get("grpc-status");
    match code.map(|code| tonic::Code::from_bytes(code.as_bytes())) {
        None | Some(Ok) => response.status().as_u16(),
        Some(DataLoss | DeadlineExceeded | Internal | Unavailable | Unknown) => 500,
        Some(_) => 400,
    }
}

/// Copies the trace context of a request. This allocates nothing if it has none.
fn trace_context(headers: &HeaderMap) -> HeaderMap {
    const NAME: HeaderName = HeaderName::from_static("traceparent");
    let values = headers.get_all(NAME).iter();
    values.map(|value| (NAME, value.clone())).collect()
}

impl Drop for AuditGuard<'_> {
    fn drop(&mut self) {
        let Some(operation) = self
            .operation
            .filter(|operation| operation.effect == Effect::Change)
        else {
            return;
        };
        let backend = &self.dispatcher.backend;
        let record = Record {
            time: backend.host.unix_time(),
            request: self.request.to_str().expect("request ids are ASCII"),
            actor: self.actor,
            remote: self.remote,
            operation: operation.id,
            resource: self.head.uri.path(),
            status: self.status,
            took: backend.host.now().since(self.started_at),
        };
        backend.audit_log.record(&record);
        if let Some(audit) = &self.dispatcher.audit {
            audit.record(&record);
        }
    }
}

/// Replaces the body of a HEAD response with its `Content-Length`. HTTP/1 would omit the body automatically, but HTTP/2
/// would not.
fn strip_body(response: &mut Response<ReplyBody>) {
    let body = std::mem::replace(response.body_mut(), ReplyBody::Full(None));
    if let Some(len) = body.size_hint().exact() {
        response
            .headers_mut()
            .insert(header::CONTENT_LENGTH, len.into());
    }
}

/// Keeps a large response's memory reserved until it has been sent. If there is none, a read fails, but the result of a
/// change must be delivered, so it exceeds the budget.
fn charge_response(
    mut response: Response<ReplyBody>,
    memory: Reservation,
    operation: &Operation,
) -> Result<Response<ReplyBody>, Problem> {
    if let ReplyBody::Full(Some(bytes)) = response.body_mut()
        && bytes.len() > SMALL_RESPONSE_BYTES
    {
        // Third-party protocols, which have no types, have reads with effects, such as advancing a scroll.
        let is_repeatable = operation.effect == Effect::Read
            && (operation.types.is_some() || operation.scope() == Some(Scope::KV_READ));
        match memory.try_set(bytes.len() as u64) {
            Err(problem) if is_repeatable => return Err(problem),
            Err(_) => memory.force(bytes.len() as u64),
            Ok(()) => {}
        }
        *bytes = memory.attach(std::mem::take(bytes));
    }
    Ok(response)
}
