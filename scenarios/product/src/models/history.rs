//! The history of client operations, and its checks.

use super::{
    cold,
    files::{fault, file},
};
use holdfast_flags::bucket::{Algorithm, bucket};
use holdfast_harness::client::TestClient;
use holdfast_inference::{Parameter, Reply, rest::read_examples};
use holdfast_models::api::Logged;
use holdfast_tensor::Tensor;
use holdfast_worker::step_log::mismatch;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Mutex,
};

pub(super) const MODEL: &str = "m";

/// The expected routing of requests to versions.
#[derive(Clone, Debug, Default)]
pub(super) struct Routes {
    pub live: u64,
    /// The canary version and its traffic percentage.
    pub canary: Option<(u64, u64)>,
    pub shadow: Option<u64>,
    /// The version of the alias `staging`.
    pub alias: Option<u64>,
    pub versions: Vec<u64>,
}

#[derive(Clone)]
pub(super) struct Inference {
    pub id: String,
    pub inputs: Vec<Tensor>,
    /// The requested version or alias. Empty for default routing.
    pub version: String,
    pub unit: String,
    pub priority: u64,
    pub min_revision: u64,
}

/// A request with its reply.
pub(super) struct Exchange {
    pub request: Inference,
    id: String,
    pub revision: u64,
    version: u64,
    prediction: Option<String>,
    outputs: Vec<Tensor>,
}

/// What a node's replies have shown so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Served {
    pub revision: u64,
    /// The last of its processes that has served the model.
    pub incarnation: Option<u32>,
    /// The number of disk rollbacks in the run before `revision` was served.
    pub rollbacks: u64,
}

impl Served {
    /// Forgets the revision if the node has restarted and a disk has been rolled back since, because a node cannot know what
    /// its disk has lost.
    pub fn after_rollbacks(self, rollbacks: u64, incarnation: u32) -> Served {
        if rollbacks <= self.rollbacks {
            return self;
        }
        let has_restarted = self.incarnation != Some(incarnation);
        Served {
            revision: if has_restarted { 0 } else { self.revision },
            rollbacks,
            ..self
        }
    }
}

#[derive(Default)]
pub(super) struct History {
    pub nodes: BTreeMap<usize, Served>,
    /// The mark of each version's file.
    pub marks: BTreeMap<u64, u32>,
    /// The expected routes, by revision.
    pub routes: BTreeMap<u64, Routes>,
    pub exchanges: Vec<Exchange>,
    /// Error messages reporting that a node is missing a file.
    pub without_file: Vec<String>,
}

pub(super) fn lock(history: &Mutex<History>) -> std::sync::MutexGuard<'_, History> {
    history.lock().expect("no panic under this lock")
}

impl Exchange {
    pub fn of(request: Inference, reply: Reply) -> Exchange {
        Exchange {
            revision: reply
                .parameter("revision")
                .and_then(Parameter::as_u64)
                .unwrap_or(0),
            prediction: reply
                .parameter("prediction")
                .and_then(Parameter::as_str)
                .map(str::to_owned),
            version: reply.model_version.parse().unwrap_or(0),
            outputs: reply
                .outputs
                .into_iter()
                .map(|output| output.tensor)
                .collect(),
            id: reply.id,
            request,
        }
    }
}

impl History {
    /// Checks that a reply reports the version that the request is routed to at its revision, and that this version
    /// computed it.
    pub fn check(&self, client: &TestClient, exchange: &Exchange) -> Option<()> {
        let Exchange {
            request,
            version,
            revision,
            ..
        } = exchange;
        let id = &request.id;
        let routes = self.routes.get(revision);
        client.check(exchange.id == *id, "answered-once", || {
            format!(
                "expected the response to request {id}, got that to request {}",
                exchange.id
            )
        })?;
        client.check(request.is_valid(), "answered-once", || {
            format!("expected an error for invalid request {id}, got a prediction")
        })?;
        let expected_version = routes.and_then(|routes| match (&*request.version, routes.canary) {
            ("", Some((canary, percent)))
                if u64::from(bucket(
                    Algorithm::Murmur3,
                    &format!("{MODEL}/{canary}"),
                    &request.unit,
                    100,
                )) < percent =>
            {
                client.world.mark("canary-answered");
                Some(canary)
            }
            ("", _) => Some(routes.live),
            ("staging", _) => routes.alias,
            (number, _) => number
                .parse()
                .ok()
                .filter(|number| routes.versions.contains(number)),
        });
        client.check(expected_version == Some(*version), "routes", || {
            let expected = expected_version.map_or("no version".into(), |number| format!("version {number}"));
            let unit = &request.unit;
            format!("request {id} for {unit} at revision {revision}: expected {expected}, got version {version} ({routes:?})")
        })?;
        client.check(!cold::is_first_run(&exchange.outputs), "warmed-up", || {
            format!(
                "request {id}: expected version {version} to have run before, got its first run"
            )
        })?;
        let fault = fault(self.marks[version], &request.inputs, &exchange.outputs);
        client.check(fault.is_none(), "one-version", || {
            format!(
                "request {id}, served by version {version}: {}",
                fault.unwrap_or_default()
            )
        })
    }

    pub fn check_all(&self, client: &TestClient) -> Option<()> {
        // The other replies were checked as soon as their routes were known.
        let mut unchecked = self
            .exchanges
            .iter()
            .filter(|exchange| !self.routes.contains_key(&exchange.revision));
        unchecked.try_for_each(|exchange| self.check(client, exchange))?;

        // Only a version that is being deleted may have a missing file.
        for version in &self.routes.last_key_value()?.1.versions {
            let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(file(self.marks[version])));
            let rejection = self
                .without_file
                .iter()
                .find(|message| message.contains(&hash));
            client.check(rejection.is_none(), "whole", || {
                let error = rejection.map_or("", String::as_str);
                format!("expected the file of published version {version}, got: {error}")
            })?;
        }
        Some(())
    }

    /// Checks that no request is logged twice, and that the logged outputs match those that clients received.
    pub fn check_log(&self, client: &TestClient, log: &Logged) -> Option<()> {
        let mut requests = BTreeSet::new();
        let by_request = BTreeMap::from_iter(
            self.exchanges
                .iter()
                .map(|exchange| (&exchange.request.id, exchange)),
        );
        for entry in &log.items {
            let is_new = requests.insert((&entry.request, entry.shadow_of.is_some()));
            client.check(is_new, "logged-once", || {
                format!(
                    "expected one log entry for request {}, got two",
                    entry.request
                )
            })?;
            let Some(exchange) = by_request.get(&entry.request) else {
                continue;
            };
            let (_, outputs) = read_examples(
                json!({"inputs": entry.inputs, "outputs": entry.outputs})
                    .to_string()
                    .as_bytes(),
            )
            .expect("they are tensors");
            let outputs = Vec::from_iter(outputs.into_iter().map(|(_, tensor)| tensor));
            let problem = match entry.shadow_of {
                Some(served) => {
                    client.world.mark("shadow-ran");
                    let expected = (exchange.version, self.routes[&exchange.revision].shadow);
                    differs(
                        "served and shadow version",
                        &expected,
                        &(served, Some(entry.version)),
                    )
                    .or_else(|| {
                        fault(
                            self.marks[&entry.version],
                            &exchange.request.inputs,
                            &outputs,
                        )
                    })
                }
                None => differs("version", &exchange.version, &entry.version)
                    .or_else(|| differs("id", &exchange.prediction.as_ref(), &Some(&entry.id)))
                    .or_else(|| differs("outputs", &exchange.outputs, &outputs)),
            };
            client.check(problem.is_none(), "logged-once", || {
                format!(
                    "the log entry of request {}: {}",
                    entry.request,
                    problem.unwrap_or_default()
                )
            })?;
        }
        Some(())
    }
}

fn differs<T: PartialEq + Debug>(field: &str, expected: &T, got: &T) -> Option<String> {
    (expected != got).then(|| format!("{field}: {}", mismatch(expected, got)))
}
