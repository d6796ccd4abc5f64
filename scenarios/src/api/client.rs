//! A client: sends generated requests, and checks each response at once.

use super::{
    Workload,
    catalog::Endpoint,
    changes::ChangeId,
    compare::{Mismatch, compare},
    conformance,
    invalid::invalidate,
    read_back,
    request::{IDEMPOTENCY_KEY, Request},
    transport::{Response, Transport, TransportError},
    values::Generator,
};
use futures_util::future::join_all;
use holdfast_api::{rfc3339, table::Head};
use holdfast_harness::{cluster::name, full_lane::UnknownOutcomes};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng, name_hash},
    full::World,
};
use http::Method;
use std::{
    fmt::Display,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The time at which the steps start. The set-up has usually ended by then.
const FIRST_STEP: Duration = Duration::from_millis(1_500);
/// The maximum number of attempts of a step's change.
const ATTEMPTS: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(150);
/// The first unique number of the set-up. Those of steps are lower.
const SETUP_NUMBERS: u64 = 9_000_000;

pub(super) struct Client {
    pub workload: Arc<Workload>,
    transport: Transport,
    number: u32,
    requests: AtomicU64,
}

/// The response that has settled a change.
struct Settled {
    id: ChangeId,
    node: u32,
    /// The node's incarnation when the request was sent.
    incarnation: u32,
    response: Response,
}

impl Client {
    pub fn new(workload: Arc<Workload>, host: Host, number: u32) -> Client {
        let api_key = workload.api_keys.get(number as usize);
        let authorization = api_key.map(|key| format!("Bearer {}", key.reveal()));
        Client {
            workload,
            transport: Transport {
                host,
                authorization,
            },
            number,
            requests: AtomicU64::new(0),
        }
    }

    pub fn world(&self) -> &World {
        &self.workload.world
    }

    pub fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns a generator of plain requests, without optional fields or boundary values.
    pub fn generator<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        rng: &'a mut SeededRng,
        unique: u64,
    ) -> Generator<'a> {
        Generator {
            workload: &self.workload,
            endpoint,
            rng,
            unique,
            now: rfc3339(self.transport.host.unix_time()),
            optional: 0.0,
            boundary: 0.0,
        }
    }

    /// Sends the set-up requests of all services. Returns the number of requests.
    pub async fn set_up(self) -> u64 {
        let profiles = self.workload.catalog.profiles.iter().zip(0..);
        let services = profiles.map(|((service, profile), index)| {
            self.set_up_service(service, &profile.setup, SETUP_NUMBERS + 100 * index)
        });
        join_all(services.collect::<Vec<_>>()).await;
        self.requests()
    }

    async fn set_up_service(&self, service: &str, examples: &[String], first_number: u64) {
        let world = self.world();
        let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, name_hash(service));
        for (example, unique) in examples.iter().zip(first_number..) {
            let endpoint = self.workload.catalog.route(example);
            let mut values = rng.clone();
            let request = self
                .generator(endpoint, &mut values, unique)
                .example(example);
            // A service rejects changes until its group exists, or until the set-up of another service has ended.
            for _ in 0..30 {
                let settled = self.change(&request, &mut rng).await;
                let is_done = settled.is_some_and(|settled| settled.response.is_success());
                if is_done || world.now() >= world.horizon() {
                    break;
                }
                world.sleep(2 * RETRY_DELAY).await;
            }
        }
    }

    /// Takes steps until the faults end. Returns the number of requests.
    pub async fn take_steps(self) -> u64 {
        self.world().sleep_until(FIRST_STEP).await;
        let mut steps = self.world().steps(10..150);
        while let Some(mut rng) = steps.next().await {
            let unique = u64::from(self.number + 1) * 10_000 + u64::from(steps.number());
            self.step(&mut rng, unique).await;
        }
        self.requests()
    }

    async fn step(&self, rng: &mut SeededRng, unique: u64) {
        let catalog = &self.workload.catalog;
        let endpoint = self.pick_endpoint(rng);
        // The request has its own stream, so that the rest of the step does not depend on earlier responses.
        let mut values = SeededRng::new(rng.bits(), Domain::Workload, 0);
        let mut generator = self.generator(endpoint, &mut values, unique);
        generator.optional = *rng.pick(&[0.0, 0.1, 0.25, 0.6]);
        generator.boundary = *rng.pick(&[0.0, 0.0, 0.0, 0.25]);
        let mut request = generator.request();

        if endpoint.is_documented()
            && rng.chance(0.1)
            && let Some(defect) = invalidate(catalog, &mut request, rng)
        {
            return self.expect_rejection(&request, &defect, rng).await;
        }
        if !endpoint.is_change() {
            return self.read(request, rng).await;
        }

        let settled = self.change(&request, rng).await;
        if let Some(settled) = settled.filter(|settled| settled.response.is_success()) {
            let is_exempt = catalog
                .profile(endpoint)
                .exempt
                .replay
                .contains(endpoint.id());
            if request.is_retryable() && !is_exempt && rng.chance(0.4) {
                self.replay(&request, &settled, rng).await;
            }
            if endpoint.is_documented() && rng.chance(0.7) {
                self.read_back(&request, &settled, rng).await;
            }
        }
    }

    /// Picks an operation, and one of its paths. A path is more likely the more examples it has.
    fn pick_endpoint(&self, rng: &mut SeededRng) -> &Endpoint {
        let catalog = &self.workload.catalog;
        let id = *rng.pick(&self.workload.operations);
        let mut paths = Vec::new();
        for endpoint in catalog.endpoints.iter().filter(|known| known.id() == id) {
            let is_restricted = catalog.profile(endpoint).examples_only.contains(id);
            let weight = 3 * endpoint.examples.len() + usize::from(!is_restricted);
            paths.extend(std::iter::repeat_n(endpoint, weight));
        }
        rng.pick::<&Endpoint>(&paths)
    }

    fn pick_node(&self, rng: &mut SeededRng) -> u32 {
        self.world().pick_node(rng)
    }

    async fn expect_rejection(&self, request: &Request<'_>, defect: &str, rng: &mut SeededRng) {
        let node = self.pick_node(rng);
        match self.send(node, request).await {
            Ok(response) if response.status < 400 => {
                let message = format!("expected a 4xx status for {defect}, got {response}");
                self.fail("invalid-rejected", node, request, message);
            }
            Ok(response) if response.status == 400 => self.world().mark("invalid-request-rejected"),
            _ => {}
        }
    }

    async fn read(&self, mut request: Request<'_>, rng: &mut SeededRng) {
        let endpoint = request.endpoint;
        let node = self.pick_node(rng);
        let socket_share = if endpoint.is_stream() { 0.3 } else { 0.03 };
        if request.method == Method::GET && rng.chance(socket_share) {
            return self.read_socket(node, &request).await;
        }

        if endpoint.operation.head == Head::AsGet && rng.chance(0.05) {
            request.method = Method::HEAD;
        }
        let response = self.send(node, &request).await;
        if endpoint.is_stream() && response.is_ok_and(|response| response.is_success()) {
            self.world().mark("stream-read");
        }
    }

    async fn read_socket(&self, node: u32, request: &Request<'_>) {
        let began = self.world().now();
        self.requests.fetch_add(1, Ordering::Relaxed);
        let messages = self.transport.read_socket(node, request).await;
        self.world().log_call(began, || {
            let result = match &messages {
                Some(messages) => format!("{} messages", messages.len()),
                None => "not opened".to_owned(),
            };
            format!("WebSocket {request} -> {}: {result}", name(node))
        });

        let schemas = &self.workload.catalog.schemas;
        for message in messages.unwrap_or_default() {
            self.world().mark("websocket-read");
            if request.endpoint.is_stream() {
                let checked = conformance::check_message(schemas, request.endpoint, &message);
                self.verify("declared-reply", node, request, checked);
            }
        }
    }

    /// Sends a change, and retries it on other nodes if it has a key. Returns `None` if no attempt has settled it.
    async fn change(&self, request: &Request<'_>, rng: &mut SeededRng) -> Option<Settled> {
        let world = self.world();
        let id = self.workload.changes.begin(request, world.now());
        let attempts = if request.is_retryable() { ATTEMPTS } else { 1 };
        let first_node = self.pick_node(rng);
        let mut is_unknown = false;
        let mut settled = None;
        for attempt in 0..attempts {
            let node = (first_node + attempt) % world.plan().nodes;
            let incarnation = world.incarnation(node);
            match self.send(node, request).await {
                Ok(response) if !response.is_transient() => {
                    if is_unknown && response.is_success() {
                        world.mark("retried-after-unknown-outcome");
                        is_unknown = false;
                    }
                    settled = Some(Settled {
                        id,
                        node,
                        incarnation,
                        response,
                    });
                    break;
                }
                Ok(response) => is_unknown |= response.status != 503,
                Err(error) => is_unknown |= error == TransportError::NoResponse,
            }
            world.sleep(RETRY_DELAY).await;
        }

        if is_unknown {
            let unknown = world.shared::<UnknownOutcomes>();
            unknown.0.fetch_add(1, Ordering::Relaxed);
        } else {
            self.workload.changes.end(id, world.now());
        }
        settled
    }

    /// Repeats a successful change with the same key, which must return the same response.
    async fn replay(&self, request: &Request<'_>, first: &Settled, rng: &mut SeededRng) {
        // Other clients and faults get time to change the state that the request depends on.
        let delay = Duration::from_millis(*rng.pick(&[0, 0, 0, 400]));
        self.world().sleep(delay).await;
        let node = self.pick_node(rng);
        let Ok(second) = self.send(node, request).await else {
            return;
        };
        // The manual allows a session to expire, and its outcome to be too large to store.
        let is_forgotten = matches!(
            second.problem(),
            Some("unknown-session" | "outcome-not-kept")
        );
        if second.is_transient() || is_forgotten {
            return;
        }

        let id = request.endpoint.id();
        let profile = self.workload.catalog.profile(request.endpoint);
        let exempt = &profile.exempt;
        if exempt.late_replay.contains(id) && !self.workload.changes.is_undisturbed(first.id) {
            return;
        }

        self.world().mark("replayed");
        let is_dry_run = request
            .query
            .iter()
            .any(|(name, value)| exempt.dry_run.contains(name) && value != "false");
        let needs_header = request.has_header(IDEMPOTENCY_KEY)
            && !exempt.replay_header.contains(id)
            && !is_dry_run;
        let checked = if second.status != first.response.status {
            Err(Mismatch::new(&first.response, &second))
        } else if needs_header && second.header("idempotent-replayed") != Some("true") {
            Err(Mismatch::new(
                "`Idempotent-Replayed: true`",
                "no such header",
            ))
        } else if exempt.replay_body.contains(id) {
            Ok(())
        } else {
            let ignored = [&profile.volatile, &profile.progress];
            compare(&first.response.value(), &second.value(), &ignored)
        };
        self.verify("idempotent", node, request, checked);
    }

    async fn read_back(&self, change: &Request<'_>, settled: &Settled, rng: &mut SeededRng) {
        let catalog = &self.workload.catalog;
        let Some(read) = read_back::find_read(catalog, change, &settled.response) else {
            return;
        };
        // Other reads may be served from the node's own state.
        let is_linearizable = read.endpoint.parameter("consistency").is_some();
        let node = if is_linearizable {
            self.pick_node(rng)
        } else {
            settled.node
        };
        let Ok(found) = self.send(node, &read).await else {
            return;
        };
        let is_current = is_linearizable || self.world().incarnation(node) == settled.incarnation;
        if found.is_transient() || !is_current || !self.workload.changes.is_undisturbed(settled.id)
        {
            return;
        }

        self.world().mark("read-back");
        let checked = read_back::check(catalog, (change, &settled.response), (&read, &found));
        if let Err(mismatch) = checked {
            self.fail(
                "read-back",
                node,
                &read,
                format!("{mismatch}, after {change}"),
            );
        }
    }

    /// Sends a request once, and checks the properties that every response has.
    pub async fn send(&self, node: u32, request: &Request<'_>) -> Result<Response, TransportError> {
        let world = self.world();
        let began = world.now();
        self.requests.fetch_add(1, Ordering::Relaxed);
        let result = self.transport.send(node, request).await;
        if began < world.horizon() {
            world.log_call(began, || match &result {
                Ok(response) => format!("{request} -> {}: {response}", name(node)),
                Err(error) => format!("{request} -> {}: {error}", name(node)),
            });
        }
        let response = result?;

        if response.status == 500 {
            if world.disk(node, |disk| disk.counts().errors) == 0 {
                let message = format!("expected no internal error, got {response}");
                self.fail("internal-error", node, request, message);
            }
        } else if request.endpoint.is_documented() {
            let schemas = &self.workload.catalog.schemas;
            let status = conformance::check_status(request, &response);
            self.verify("declared-status", node, request, status);
            let body = conformance::check_body(schemas, request, &response);
            self.verify("declared-reply", node, request, body);
        }
        if response.is_success() {
            self.workload.memory.harvest(request.endpoint, &response);
        }
        Ok(response)
    }

    fn verify(
        &self,
        property: &str,
        node: u32,
        request: &Request<'_>,
        result: Result<(), Mismatch>,
    ) {
        if let Err(mismatch) = result {
            self.fail(property, node, request, mismatch);
        }
    }

    pub fn fail(&self, property: &str, node: u32, request: &Request<'_>, problem: impl Display) {
        let message = format!("{}: {problem}; request: {request}", request.endpoint.id());
        self.world().fail(property, message, Some(node));
    }
}
