//! The workload: an operator that switches versions, and clients that request predictions.

use super::{
    cold,
    files::{FEATURES, PICKS, SPLIT, file},
    history::{Exchange, History, Inference, MODEL, Routes, Served, lock},
};
use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Effect};
use holdfast_harness::{
    client::TestClient,
    cluster::{healthy_nodes, name},
};
use holdfast_inference::{
    Parameter, Request,
    rest::{read_reply, write_request},
};
use holdfast_models_state::record::Changed;
use holdfast_sim::draw::{Domain, SeededRng};
use holdfast_tensor::{Data, Tensor};
use http::{HeaderName, Method, header::CONTENT_TYPE};
use serde_json::{Value, json};
use std::{sync::Mutex, time::Duration};

/// The maximum time that a request may wait at a node.
const TIMEOUT: Duration = Duration::from_secs(2);
/// A request to a node without the model waits for a leader. The next one must find what the node has loaded meanwhile.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The time in which a node serves a change that its tables have. It allows for the slowest load, and for a failed read.
const FOLLOW_TIME: Duration = Duration::from_secs(2);
/// The time for a change to reach a node's tables after the faults.
const REPLICATION_TIME: Duration = Duration::from_secs(30);

/// Makes changes sequentially, retrying each until its outcome is known, and tracks the expected routes.
pub(super) struct Operator<'a> {
    pub client: TestClient,
    pub history: &'a Mutex<History>,
    pub routes: Routes,
    /// The previously live versions.
    pub earlier: Vec<u64>,
}

impl Operator<'_> {
    async fn change(&mut self, method: Method, path: &str, body: Vec<u8>) -> Option<Changed> {
        let key = (
            HeaderName::from_static("idempotency-key"),
            format!("\"{:032x}\"", self.client.requests),
        );
        let json = body
            .starts_with(b"{")
            .then(|| (CONTENT_TYPE, "application/json".to_owned()));
        let call = Call {
            headers: json.into_iter().chain([key]).collect(),
            body: Bytes::from(body).into(),
            ..Call::new(method, format!("/v1/models/{MODEL}{path}"), Effect::Command)
        };
        let decode = |body: &[u8]| serde_json::from_slice::<Changed>(body).expect("it is a change");
        let node = self.client.rng.range(0, self.client.clients.len() as u64) as usize;
        let process = incarnation(&self.client, node);
        self.client.requests += 1;
        let Ok(response) = self.client.clients[node].send(&call).await else {
            return Some(decode(&self.client.send_until_ok(None, &call).await?));
        };
        let changed = decode(&response.body);
        // A node that could not load the versions says so.
        let has_switched = !changed
            .notes
            .iter()
            .any(|note| note.contains("not applied"));
        if has_switched && self.client.rng.chance(0.3) {
            self.check_switch(node, process, changed.model.revision)
                .await?;
        }
        Some(changed)
    }

    /// Checks that the process that has acknowledged a change serves it.
    async fn check_switch(&mut self, node: usize, process: u32, revision: u64) -> Option<()> {
        let id = format!("after-{revision}");
        let served = probe(&mut self.client, self.history, node, id.clone()).await;
        let served = served.filter(|_| incarnation(&self.client, node) == process);
        let served = served.unwrap_or(revision);
        self.client.check(served >= revision, "switched", || {
            format!("request {id}: expected revision {revision} from the node that acknowledged it, got {served}")
        })
    }

    async fn order(&mut self, verb: &str, body: Value) -> Option<Changed> {
        self.change(Method::POST, verb, body.to_string().into())
            .await
    }

    fn go_live(&mut self, version: u64) {
        self.earlier
            .extend(Some(self.routes.live).filter(|live| *live != version && *live > 0));
        self.routes.live = version;
        self.routes.canary = None;
        self.routes.shadow.take_if(|shadow| *shadow == version);
    }

    async fn add(&mut self) -> Option<Changed> {
        let mark = lock(self.history).marks.len() as u32 + 1;
        let role = self.client.rng.range(0, 4) * u64::from(mark > 1);
        let percent = self.client.rng.range(20, 80);
        let mut query = match role {
            0 => Vec::new(),
            1 => vec![format!("role=canary&percent={percent}")],
            2 => vec!["role=shadow".to_owned()],
            _ => vec!["role=none".to_owned()],
        };
        // Only this scenario's own nodes have the runtime.
        if mark.is_multiple_of(3) && !self.client.world.is_shared_by_workloads() {
            query.push(format!("runtime={}", cold::NAME));
        }
        let path = format!("/versions?{}", query.join("&"));
        let changed = self
            .change(Method::POST, path.trim_end_matches('?'), file(mark))
            .await?;
        let number = changed.version.as_ref()?.number;
        let before = lock(self.history).marks.insert(number, mark);
        self.client.check(before.is_none(), "one-version", || {
            format!("expected a new version number for a new file, got version {number} again")
        })?;
        match role {
            0 => self.go_live(number),
            1 => self.routes.canary = Some((number, percent)),
            2 => self.routes.shadow = Some(number),
            _ => {}
        }
        self.routes.versions.push(number);
        Some(changed)
    }

    async fn step(&mut self) -> Option<Changed> {
        let Routes {
            live,
            canary,
            shadow,
            alias,
            versions,
        } = self.routes.clone();
        // Prefer the newest versions.
        let back = self.client.rng.range(0, versions.len().min(3) as u64) as usize;
        let version = versions[versions.len() - 1 - back];
        let is_free = ![
            Some(live),
            canary.map(|(version, _)| version),
            shadow,
            alias,
        ]
        .contains(&Some(version));
        match self.client.rng.range(0, 10) {
            0 => {
                self.go_live(version);
                self.order("/deploy", json!({"version": version})).await
            }
            1 if version != live => {
                let percent = self.client.rng.range(20, 80);
                self.routes.canary = Some((version, percent));
                self.order("/canary", json!({"version": version, "percent": percent}))
                    .await
            }
            2 => {
                self.routes.alias = Some(version);
                self.order("/alias", json!({"alias": "staging", "version": version}))
                    .await
            }
            3..=5 if canary.is_some() || self.earlier.iter().any(|earlier| *earlier != live) => {
                if self.routes.canary.take().is_none() {
                    self.routes.live = std::iter::from_fn(|| self.earlier.pop())
                        .find(|earlier| *earlier != live)?;
                    self.routes
                        .shadow
                        .take_if(|shadow| *shadow == self.routes.live);
                }
                self.client.world.mark("rolled-back");
                self.change(Method::POST, "/rollback", Vec::new()).await
            }
            6 | 7 if is_free => {
                self.routes.versions.retain(|other| *other != version);
                self.earlier.retain(|other| *other != version);
                self.change(Method::DELETE, &format!("?version={version}"), Vec::new())
                    .await
            }
            _ => self.add().await,
        }
    }

    /// Records the routes of a new revision, and checks the replies that arrived before them.
    fn note(&self, changed: &Changed) -> Option<()> {
        let revision = changed.model.revision;
        let mut history = lock(self.history);
        history.routes.insert(revision, self.routes.clone());
        let mut early = history
            .exchanges
            .iter()
            .filter(|exchange| exchange.revision == revision);
        early.try_for_each(|exchange| history.check(&self.client, exchange))
    }

    pub async fn run(&mut self) -> Option<()> {
        let changed = self.add().await?;
        self.note(&changed)?;
        let rng = &mut self.client.rng;
        let delay = format!("{}ms", [0, 20, 150, 150][rng.range(0, 4) as usize]);
        let tuning = json!({"delay": delay, "batch_rows": rng.range(3, 9), "queue": rng.range(3, 12), "instances": rng.range(1, 3)});
        let changed = self
            .change(Method::PATCH, "", tuning.to_string().into())
            .await?;
        self.note(&changed)?;

        let mut steps = self.client.world.steps(1..1_500);
        while let Some(mut rng) = steps.next().await {
            // Changes in quick succession overlap with the loading of files.
            for _ in 0..*rng.pick(&[1, 1, 2, 2, 3, 4]) {
                self.client.rng = SeededRng::new(rng.bits(), Domain::Workload, 0);
                let changed = self.step().await?;
                self.note(&changed)?;
            }
        }
        Some(())
    }

    /// Adds a version after the faults. Every node must serve it once it has had the time to load it.
    pub async fn check_followers(&mut self) -> Option<()> {
        let changed = self.add().await?;
        self.note(&changed)?;
        let revision = changed.model.revision;
        let client = &mut self.client;
        for node in 0..client.clients.len() {
            await_tables(client, node, revision).await?;
        }

        client.host.sleep(FOLLOW_TIME).await;
        for node in 0..client.clients.len() {
            let id = format!("follower-{node}");
            // The network may still lose a request.
            let served = probe(client, self.history, node, id.clone()).await;
            client.check(served.is_none_or(|served| served >= revision), "followed", || {
                format!("request {id}: expected revision {revision} within {FOLLOW_TIME:?}, got {served:?}")
            })?;
        }
        Some(())
    }
}

/// Waits until a node's tables have a revision.
async fn await_tables(client: &mut TestClient, node: usize, revision: u64) -> Option<()> {
    let deadline = client.world.now() + REPLICATION_TIME;
    loop {
        let target = "/v1/models?consistency=stale";
        let list = client
            .send(Some(node), Method::GET, target, String::new())
            .await?;
        let list: Value = serde_json::from_slice(&list).expect("it is JSON");
        if list["items"][0]["revision"].as_u64() >= Some(revision) {
            return Some(());
        }
        client.check(client.world.now() < deadline, "liveness", || {
            format!("{target}: expected revision {revision}, got {list}")
        })?;
        client.pause(100).await;
    }
}

/// Generates a random request. In some rows, the first feature is exactly the split threshold.
pub(super) fn draw(client: &mut TestClient, history: &Mutex<History>, id: String) -> Inference {
    let rng = &mut client.rng;
    let history = lock(history);
    let rows = rng.range(1, 4) as usize;
    let feature = |_| {
        if rng.range(0, 8) == 0 {
            SPLIT
        } else {
            rng.range(0, 1_000) as f32 / 997.0
        }
    };
    let x = Data::F32((0..rows * FEATURES).map(feature).collect());
    let picks = Data::I64(
        (0..rows)
            .map(|_| rng.range(0, PICKS as u64 + 1) as i64)
            .collect(),
    );
    let tensors = [(vec![rows, FEATURES], x), (vec![rows], picks)];
    let newest = history
        .marks
        .last_key_value()
        .map_or(0, |(number, _)| *number);
    Inference {
        id,
        inputs: tensors
            .map(|(shape, data)| Tensor::new(shape, data).expect("the shape fits"))
            .into(),
        version: match rng.range(0, 8) {
            0 => "staging".to_owned(),
            1 => rng.range(1, newest + 2).to_string(),
            2 => (newest + 1).to_string(),
            _ => String::new(),
        },
        unit: format!("user-{}", rng.range(0, 30)),
        priority: rng.range(1, 4),
        min_revision: history
            .routes
            .last_key_value()
            .filter(|_| rng.range(0, 3) == 0)
            .map_or(0, |(revision, _)| *revision),
    }
}

impl Inference {
    pub(super) fn is_valid(&self) -> bool {
        matches!(self.inputs[1].data(), Data::I64(picks) if picks.iter().all(|pick| *pick < PICKS))
    }

    pub(super) fn call(&self) -> Call {
        let numbers = [
            ("priority", self.priority),
            ("min_revision", self.min_revision),
            ("timeout", TIMEOUT.as_micros() as u64),
        ];
        let numbers = numbers.map(|(name, value)| (name.to_owned(), Parameter::Int(value as i64)));
        let request = Request {
            id: self.id.clone(),
            parameters: numbers
                .into_iter()
                .chain([("unit".to_owned(), Parameter::Text(self.unit.clone()))])
                .collect(),
            inputs: ["x", "pick"]
                .map(str::to_owned)
                .into_iter()
                .zip(self.inputs.clone())
                .collect(),
            ..Request::default()
        };
        let version = if self.version.is_empty() {
            String::new()
        } else {
            format!("/versions/{}", self.version)
        };
        Call {
            body: Bytes::from(write_request(&request).bytes).into(),
            ..Call::new(
                Method::POST,
                format!("/v2/models/{MODEL}{version}/infer"),
                Effect::Read,
            )
        }
    }
}

/// Sends a request without retrying. Returns the reply, if any.
async fn infer(
    client: &TestClient,
    history: &Mutex<History>,
    (node, before): (usize, Served),
    request: Inference,
) -> Option<Exchange> {
    let began = client.world.now();
    let error = match client.clients[node].send(&request.call()).await {
        Ok(response) => {
            return Some(Exchange::of(
                request,
                read_reply(&response.body, None).expect("it is a reply"),
            ));
        }
        Err(error) => error,
    };
    let message = error.to_string();
    let elapsed = client.world.now() - began;
    match error.problem_kind()? {
        ProblemKind::BadRequest => {
            client.world.mark("one-request-failed");
            client.check(!request.is_valid(), "answered-once", || {
                format!(
                    "expected a prediction for valid request {}, got: {message}",
                    request.id
                )
            })?;
        }
        ProblemKind::ReadTimeout if message.contains("its timeout") => {
            client.check(elapsed > TIMEOUT / 2, "answered-once", || {
                format!(
                    "expected request {} to wait {TIMEOUT:?}, got a timeout after {elapsed:?}",
                    request.id
                )
            })?;
        }
        ProblemKind::NoLeader | ProblemKind::ReadTimeout => {
            let has_version = before.incarnation == Some(incarnation(client, node))
                && request.version.is_empty()
                && request.min_revision == 0;
            let is_removed = message.contains("no longer a member");
            client.check(!has_version || is_removed, "keeps-serving", || {
                format!("request {}: expected a prediction from a node that has the model, got: {message}", request.id)
            })?;
        }
        ProblemKind::Overloaded => client.world.mark("queue-full"),
        ProblemKind::Unavailable if message.contains("SHA-256") => {
            lock(history).without_file.push(message)
        }
        _ => {}
    }
    None
}

/// Returns a number that grows whenever a client's node loses its loaded models: in a new process, or when a repair starts the
/// service again.
fn incarnation(client: &TestClient, node: usize) -> u32 {
    let node = healthy_nodes(&client.world)[node];
    client.world.incarnation(node) + client.world.tasks_started(node, "models") as u32
}

fn rollbacks(client: &TestClient) -> u64 {
    let faults = client.world.counts().faults;
    faults.get("rollback").copied().unwrap_or(0)
}

/// Sends requests to one node at once, and checks the replies. Returns the lowest revision among them, if there are any.
async fn send_burst(
    client: &mut TestClient,
    history: &Mutex<History>,
    node: usize,
    burst: Vec<Inference>,
) -> Option<u64> {
    client.requests += burst.len() as u64;
    let before = *lock(history).nodes.entry(node).or_default();
    let incarnation = incarnation(client, node);
    let rollbacks_before = rollbacks(client);
    let replies = burst
        .into_iter()
        .map(|request| infer(client, history, (node, before), request));
    let replies = Vec::from_iter(join_all(replies).await.into_iter().flatten());
    let lowest = replies.iter().map(|exchange| exchange.revision).min();
    let before = before.after_rollbacks(rollbacks(client), self::incarnation(client, node));
    for exchange in replies {
        let revision = exchange.revision;
        let observed = before.revision.max(exchange.request.min_revision);
        client.check(revision >= observed, "no-way-back", || {
            let id = &exchange.request.id;
            let node = name(healthy_nodes(&client.world)[node]);
            format!("request {id} to {node}: expected at least revision {observed}, got {revision}")
        })?;

        let mut history = lock(history);
        let served = history.nodes.entry(node).or_default();
        *served = served.after_rollbacks(rollbacks_before, incarnation);
        if served.rollbacks == rollbacks_before {
            served.revision = served.revision.max(revision);
        }
        served.incarnation = served.incarnation.max(Some(incarnation));
        if history.routes.contains_key(&revision) {
            history.check(client, &exchange)?;
        }
        history.exchanges.push(exchange);
    }
    lowest
}

/// Returns the revision that a node serves to a request that any revision satisfies.
async fn probe(
    client: &mut TestClient,
    history: &Mutex<History>,
    node: usize,
    id: String,
) -> Option<u64> {
    let mut requests = std::iter::repeat_with(|| draw(client, history, id.clone()));
    let request = Inference {
        version: String::new(),
        min_revision: 0,
        ..requests.find(Inference::is_valid)?
    };
    send_burst(client, history, node, vec![request]).await
}

/// Probes each node as soon as it has restarted, when its tables may be behind, until the faults end.
pub(super) async fn probe_restarted(client: &mut TestClient, history: &Mutex<History>) {
    let mut steps = client.world.steps(10..60);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        let nodes = lock(history).nodes.clone();
        let has_restarted = |(node, served): &(usize, Served)| {
            served
                .incarnation
                .is_some_and(|last| last != incarnation(client, *node))
        };
        let restarted = Vec::from_iter(nodes.into_iter().filter(has_restarted));
        if !restarted.is_empty() {
            let node = client.rng.pick(&restarted).0;
            let host = client.host.clone();
            let revision = probe(client, history, node, format!("probe-{}", steps.number()));
            if let Ok(Some(_)) = host.timeout(PROBE_TIMEOUT, Box::pin(revision)).await {
                client.world.mark("restarted-node-probed");
            }
        }
    }
}

/// Sends bursts of concurrent requests, each to one node, until the faults end.
pub(super) async fn use_model(client: &mut TestClient, history: &Mutex<History>, program: u64) {
    let mut steps = client.world.steps(1..900);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        let node = client.rng.range(0, client.clients.len() as u64) as usize;
        let ids = (0..client.rng.range(1, 6))
            .map(|index| format!("{program}-{}-{index}", steps.number()));
        let burst = Vec::from_iter(ids.map(|id| draw(client, history, id)));
        send_burst(client, history, node, burst).await;
    }
}
