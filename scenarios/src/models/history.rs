//! The history of client operations, and its checks.

use super::{
    files::{fault, file},
    people::{MODEL, draw, lock},
};
use crate::person::Person;
use holdfast_flags::bucket::{Algorithm, bucket};
use holdfast_inference::{
    Parameter, Reply,
    rest::{read_examples, read_reply},
};
use holdfast_models::{Repeated, api::Logged};
use holdfast_tensor::Tensor;
use http::Method;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

/// The number of predictions that are replayed at the end.
const REPEATED: usize = 10;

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
pub(super) struct Asked {
    pub id: String,
    pub inputs: Vec<Tensor>,
    /// The requested version or alias. Empty for default routing.
    pub version: String,
    pub unit: String,
    pub priority: u64,
    pub min_revision: u64,
}

/// A request with its reply.
pub(super) struct Seen {
    pub asked: Asked,
    id: String,
    pub revision: u64,
    version: u64,
    prediction: Option<String>,
    outputs: Vec<Tensor>,
}

#[derive(Default)]
pub(super) struct History {
    /// The mark of each version's file.
    pub marks: BTreeMap<u64, u32>,
    /// The expected routes, by revision.
    pub routes: BTreeMap<u64, Routes>,
    pub seen: Vec<Seen>,
    /// Error messages reporting that a node is missing a file.
    pub without_file: Vec<String>,
    pub has_ended: bool,
}

impl Seen {
    pub fn of(asked: Asked, reply: Reply) -> Seen {
        Seen {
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
            asked,
        }
    }
}

impl History {
    /// Checks that a reply reports the version that the request is routed to at its revision, and that this version
    /// computed it.
    fn check(&self, person: &Person, seen: &Seen) -> Option<()> {
        let Seen {
            asked,
            version,
            revision,
            ..
        } = seen;
        let (id, routes) = (&asked.id, self.routes.get(revision));
        person.check(seen.id == *id && asked.is_valid(), "answered-once", || {
            format!("request {id} received the response to request {}", seen.id)
        })?;
        let wanted = routes.and_then(|routes| match (&*asked.version, routes.canary) {
            ("", Some((canary, percent)))
                if u64::from(bucket(
                    Algorithm::Murmur3,
                    &format!("{MODEL}/{canary}"),
                    &asked.unit,
                    100,
                )) < percent =>
            {
                person.world.mark("canary-answered");
                Some(canary)
            }
            ("", _) => Some(routes.live),
            ("staging", _) => routes.alias,
            (number, _) => number
                .parse()
                .ok()
                .filter(|number| routes.versions.contains(number)),
        });
        person.check(wanted == Some(*version), "routes", || format!("request {id} for {} was served by version {version} at revision {revision}, whose routes are {routes:?}", asked.unit))?;
        let fault = fault(self.marks[version], &asked.inputs, &seen.outputs);
        person.check(fault.is_none(), "one-version", || {
            format!(
                "request {id}, served by version {version}: {}",
                fault.unwrap_or_default()
            )
        })
    }

    fn check_all(&self, person: &Person) -> Option<()> {
        self.seen
            .iter()
            .try_for_each(|seen| self.check(person, seen))?;
        // Only a version that is being deleted may have a missing file.
        for version in &self.routes.last_key_value()?.1.versions {
            let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(file(self.marks[version])));
            let rejection = self.without_file.iter().find(|told| told.contains(&hash));
            person.check(rejection.is_none(), "whole", || {
                format!("version {version} was published, but its file is missing: {rejection:?}")
            })?;
        }
        Some(())
    }

    /// Checks that no request is logged twice, and that the logged outputs match those that clients received.
    fn check_log(&self, person: &Person, log: &Logged) -> Option<()> {
        let (mut requests, seen) = (
            BTreeSet::new(),
            BTreeMap::from_iter(self.seen.iter().map(|seen| (&seen.asked.id, seen))),
        );
        for entry in &log.items {
            let is_new = requests.insert((&entry.request, entry.shadow_of.is_some()));
            person.check(is_new, "logged-once", || {
                format!("request {} is logged twice", entry.request)
            })?;
            let Some(seen) = seen.get(&entry.request) else {
                continue;
            };
            let (_, outputs) = read_examples(
                json!({"inputs": entry.inputs, "outputs": entry.outputs})
                    .to_string()
                    .as_bytes(),
            )
            .expect("they are tensors");
            let outputs = Vec::from_iter(outputs.into_iter().map(|(_, tensor)| tensor));
            let is_right = match entry.shadow_of {
                Some(first) => {
                    person.world.mark("shadow-ran");
                    first == seen.version
                        && self.routes[&seen.revision].shadow == Some(entry.version)
                        && fault(self.marks[&entry.version], &seen.asked.inputs, &outputs).is_none()
                }
                None => {
                    (entry.version, Some(&entry.id), &outputs)
                        == (seen.version, seen.prediction.as_ref(), &seen.outputs)
                }
            };
            person.check(is_right, "logged-once", || {
                format!(
                    "the logged prediction differs from the response to request {}: {entry:?}",
                    entry.request
                )
            })?;
        }
        Some(())
    }
}

/// Waits until a node serves the latest revision to requests without a minimum revision.
async fn settle(person: &mut Person, history: &Mutex<History>, node: usize) -> Option<()> {
    let last = *lock(history).routes.last_key_value()?.0;
    loop {
        let asked = Asked {
            version: String::new(),
            min_revision: 0,
            ..draw(person, history, "last".to_owned())
        };
        if asked.is_valid() {
            let answer = person.insist(Some(node), &asked.call()).await?;
            let seen = Seen::of(asked, read_reply(&answer, None).expect("it is a reply"));
            lock(history).check(person, &seen)?;
            if seen.revision == last {
                return Some(());
            }
        }
        person.check(person.is_early(), "liveness", || {
            format!("node {node} never served revision {last}")
        })?;
        person.pause(500).await;
    }
}

/// Checks all replies and the log, and that each node reaches the latest revision.
pub(super) async fn audit(person: &mut Person, history: &Mutex<History>) -> Option<()> {
    lock(history).check_all(person)?;
    let log = person
        .send(
            None,
            Method::GET,
            &format!("/v1/models/{MODEL}/predictions?last=1000"),
            String::new(),
        )
        .await?;
    let log: Logged = serde_json::from_slice(&log).expect("it is a log");
    lock(history).check_log(person, &log)?;
    let kept = lock(history).routes.last_key_value()?.1.versions.clone();
    for entry in log
        .items
        .iter()
        .filter(|entry| kept.contains(&entry.version))
        .step_by(log.items.len() / REPEATED + 1)
    {
        let answer = person
            .send(
                None,
                Method::GET,
                &format!("/v1/models/{MODEL}/predictions/{}/repeat", entry.id),
                String::new(),
            )
            .await?;
        let again: Repeated = serde_json::from_slice(&answer).expect("it is a repetition");
        person.check(again.is_identical, "same-bytes", || {
            format!("replaying {entry:?} returned {again:?}")
        })?;
        person.world.mark("repeated");
    }
    for node in 0..person.clients.len() {
        settle(person, history, node).await?;
    }
    Some(())
}
