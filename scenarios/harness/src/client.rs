//! A full-lane client that retries until it gets a response.

use crate::cluster::{endpoints, healthy_nodes, time_since_faults};
use bytes::Bytes;
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Client, ClientConfig, Effect};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::{Method, header::CONTENT_TYPE};
use std::time::Duration;

/// The timeout of one attempt, and the time after the last fault within which all requests must succeed.
const ATTEMPT: Duration = Duration::from_secs(4);
const SETTLING: Duration = Duration::from_secs(80);
/// The first [`Domain::Workload`] RNG stream of the clients.
const CLIENT_STREAMS: u64 = 1 << 36;

/// A client of the cluster. A method that returns `None` has failed the run.
pub struct TestClient {
    /// The world of the run.
    pub world: World,
    /// The client's machine.
    pub host: Host,
    /// The client's own random stream.
    pub rng: SeededRng,
    /// One client per healthy node.
    pub clients: Vec<Client>,
    /// The number of requests so far.
    pub requests: u64,
}

impl TestClient {
    /// Creates a client. `number` selects its random stream.
    pub fn new(world: World, host: Host, number: u64) -> TestClient {
        let client = |endpoint| {
            let mut config = ClientConfig::single_attempt(vec![endpoint]);
            config.connect_timeout = ATTEMPT;
            config.attempt_timeout = ATTEMPT;
            Client::new(&host, config)
        };
        let endpoints = endpoints(world.plan().nodes);
        let clients = healthy_nodes(&world)
            .into_iter()
            .map(|node| client(endpoints[node as usize].clone()))
            .collect();
        let rng = SeededRng::new(world.plan().seed, Domain::Workload, CLIENT_STREAMS + number);
        TestClient {
            world,
            host,
            rng,
            clients,
            requests: 0,
        }
    }

    /// Fails the run unless the condition holds.
    pub fn check(
        &self,
        holds: bool,
        property: &'static str,
        message: impl FnOnce() -> String,
    ) -> Option<()> {
        check(&self.world, holds, property, message)
    }

    /// Waits for a random time below `max_ms` milliseconds.
    pub async fn pause(&mut self, max_ms: u64) {
        self.host
            .sleep(Duration::from_millis(self.rng.range(1, max_ms)))
            .await;
    }

    /// Sends a request to `node`, or to random nodes if `None`, and retries until it succeeds.
    pub async fn send(
        &mut self,
        node: Option<usize>,
        method: Method,
        target: &str,
        body: String,
    ) -> Option<Bytes> {
        let effect = if method == Method::GET {
            Effect::Read
        } else {
            Effect::Command
        };
        let headers = Vec::from_iter(
            body.starts_with('{')
                .then(|| (CONTENT_TYPE, "application/json".to_owned())),
        );
        let call = Call {
            headers,
            body: Bytes::from(body).into(),
            ..Call::new(method, target, effect)
        };
        self.send_until_ok(node, &call).await
    }

    /// Sends an arbitrary call, and retries until it succeeds.
    pub async fn send_until_ok(&mut self, node: Option<usize>, call: &Call) -> Option<Bytes> {
        self.requests += 1;
        let target = &call.target;
        loop {
            let node = node.unwrap_or_else(|| self.pick_client());
            let error = match self.clients[node].send(call).await {
                Ok(response) => return Some(response.body),
                Err(error) => error,
            };
            // A cluster bootstraps a group and accepts new commands only while all members are reachable.
            let passes = |kind: ProblemKind| {
                !kind.status().is_client_error()
                    || matches!(kind, ProblemKind::WrongStatus | ProblemKind::RequestTimeout)
            };
            self.check(error.problem_kind().is_none_or(passes), "refusal", || {
                format!("{target}: {error}")
            })?;
            self.check(self.is_early(), "liveness", || {
                format!("no response long after the last fault: {target}: {error}")
            })?;
            if !error.is_definite() {
                self.world.mark("sent-again");
            }
            self.pause(400).await;
        }
    }

    /// Returns the index in `clients` for the next attempt.
    fn pick_client(&mut self) -> usize {
        if self.clients.len() == self.world.plan().nodes as usize {
            self.world.pick_node(&mut self.rng) as usize
        } else {
            self.rng.range(0, self.clients.len() as u64) as usize
        }
    }

    /// Returns whether the cluster may still be recovering from faults.
    pub fn is_early(&self) -> bool {
        time_since_faults(&self.world) < SETTLING
    }
}

/// Fails the run unless a property holds.
pub fn check(
    world: &World,
    holds: bool,
    property: &'static str,
    message: impl FnOnce() -> String,
) -> Option<()> {
    if !holds {
        world.fail(property, message(), None);
    }
    holds.then_some(())
}
