//! A node's model server: predictions, changes and background tasks.

use crate::{
    ModelsConfig,
    admit::Admitted,
    cache::{ModelCache, Served},
    entry::{Entry, Packed},
    inputs::arrange,
    journal::{Id, Journal, MAX_ENTRY_BYTES},
    lock,
    names::check_name,
    runner::{Runner, Urgency},
    runtimes::Runtimes,
    store::Store,
    trial::evaluate,
    upload::{Predecessor, Upload},
};
use holdfast_api::{Backend, LateGroup, Parts, Problem, ProblemKind};
use holdfast_host::{
    Host,
    race::{both, first},
};
use holdfast_inference::{
    Malformed, Output, Parameter, Reply, Request, RequestedOutput, WARNING, classify,
};
use holdfast_models_state::{
    apply::{Order, Placing},
    record::{BUCKETS, Changed, Model, Share, Version, is_within},
};
use holdfast_onnx::Exact;
use holdfast_planted::planted;
use holdfast_tables::Caller;
use holdfast_tensor::{Named, Runtime, Signature, Tensor};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;

/// The default request priority.
pub(crate) const PRIORITY: u64 = 5;
const MAX_ID_BYTES: usize = 256;
/// The limit on the other dimensions of an empty input, which the request size does not bound.
const MAX_EMPTY_SIZE: usize = 1 << 20;

/// The supported request parameters.
const PARAMETERS: [&str; 5] = ["unit", "min_revision", "priority", "timeout", "log"];

/// Returns whether a parameter cannot affect the result.
fn is_without_effect(name: &str, value: &Parameter) -> bool {
    match name {
        // Each request gets exactly one response, and `headers` is MLServer's copy of the transport headers.
        "triton_enable_empty_final_response" | "headers" => true,
        // These values mean that the request belongs to no sequence.
        "sequence_id" => value.as_u64() == Some(0) || value.as_str() == Some(""),
        "sequence_start" | "sequence_end" => value.as_bool() == Some(false),
        _ => false,
    }
}

/// The model server of one node.
pub struct Server {
    pub(crate) host: Host,
    pub(crate) section: ModelsConfig,
    pub(crate) cache: Arc<ModelCache>,
    pub(crate) journal: Journal,
    chance: Mutex<ChaCha8Rng>,
}

/// The parameters of a request.
struct RequestOptions {
    /// The key for routing between the live version and the canary. Without one, routing is random.
    unit: Option<String>,
    min_revision: u64,
    urgency: Urgency,
    is_logged: bool,
}

impl RequestOptions {
    fn of(request: &Request, timeout: Duration) -> Result<RequestOptions, Problem> {
        let invalid = |name: &str, expected: &str| {
            Problem::bad_request(format!("parameter `{name}` must be {expected}"))
        };
        // As in Triton, 0 means the default.
        let number = |name: &str| match request.parameter(name).map(Parameter::as_u64) {
            Some(None) => Err(invalid(name, "a non-negative integer")),
            number => Ok(number.flatten().filter(|number| *number > 0)),
        };
        for (name, value) in &request.parameters {
            if !PARAMETERS.contains(&name.as_str()) && !is_without_effect(name, value) {
                return Err(Problem::bad_request(format!(
                    "parameter `{name:.100}` is not supported (supported: {})",
                    PARAMETERS.join(", ")
                )));
            }
        }
        if request.id.len() > MAX_ID_BYTES {
            return Err(Problem::bad_request(format!(
                "the request ID must not exceed {MAX_ID_BYTES} bytes"
            )));
        }
        let unit = match request.parameter("unit") {
            Some(Parameter::Text(text)) => Some(text.clone()),
            Some(Parameter::Int(number)) => Some(number.to_string()),
            Some(_) => return Err(invalid("unit", "a string or an integer")),
            None => Some(request.id.clone()).filter(|id| !id.is_empty()),
        };
        let is_logged = request
            .parameter("log")
            .map_or(Some(true), Parameter::as_bool);
        Ok(RequestOptions {
            unit,
            min_revision: number("min_revision")?.unwrap_or(0),
            urgency: Urgency {
                priority: number("priority")?.unwrap_or(PRIORITY),
                timeout: number("timeout")?
                    .map_or(timeout, Duration::from_micros)
                    .min(Duration::from_secs(86_400)),
            },
            is_logged: is_logged.ok_or_else(|| invalid("log", "true or false"))?,
        })
    }
}

fn mismatch(error: impl ToString) -> Problem {
    Problem::bad_request(error.to_string())
}

/// Selects the requested outputs.
fn chosen(
    signature: &Signature,
    outputs: Vec<Tensor>,
    requested: &[(usize, RequestedOutput)],
    is_binary: bool,
) -> Result<Vec<Output>, Problem> {
    if requested.is_empty() {
        let all = signature.outputs.iter().zip(outputs);
        return Ok(all
            .map(|(spec, tensor)| Output {
                name: spec.name.clone(),
                tensor,
                is_binary,
                labels: spec.labels.clone(),
            })
            .collect());
    }
    let select = |(at, requested): &(usize, RequestedOutput)| {
        let labels = &signature.outputs[*at].labels;
        let (tensor, labels) = match requested.classification {
            0 => (outputs[*at].clone(), labels.clone()),
            count => (
                classify(&outputs[*at], count, labels).map_err(mismatch)?,
                Vec::new(),
            ),
        };
        Ok(Output {
            name: requested.name.clone(),
            tensor,
            is_binary: requested.is_binary,
            labels,
        })
    };
    requested.iter().map(select).collect()
}

/// Resolves the version that a client specified. Fails if the model is unloaded.
pub(crate) fn resolve(model: &Model, version: &str) -> Result<u64, Problem> {
    if model.is_unloaded {
        let name = &model.name;
        let detail = format!("`{name}` is unloaded; load it with `engine models load {name}`");
        return Err(Problem::new(ProblemKind::WrongStatus, detail));
    }
    model
        .resolve(version)
        .map_err(|reason| Problem::new(ProblemKind::NotFound, reason))
}

impl Server {
    /// Creates a node's server. It serves no models until [`run`](Server::run) is called with the replica.
    ///
    /// `runtimes` are tried in order for files that the exact runtime cannot run.
    pub(crate) fn new(
        group: LateGroup,
        backend: Arc<Backend>,
        section: ModelsConfig,
        mut runtimes: Vec<Arc<dyn Runtime>>,
    ) -> Arc<Server> {
        runtimes.insert(0, Arc::new(Exact));
        let host = backend.host.clone();
        let part_bytes = section.part_bytes;
        let store = Store {
            group,
            backend,
            part_bytes,
        };
        let mut chance = host.rng("models");
        Arc::new(Server {
            cache: Arc::new(ModelCache::new(store, Runtimes(runtimes), &section)),
            journal: Journal::new(chance.next_u64()),
            chance: Mutex::new(chance),
            section,
            host,
        })
    }

    pub(crate) fn of(parts: &Parts) -> Result<&Arc<Server>, Problem> {
        let off = "model serving is disabled on this node (`models.enabled = false`)";
        parts
            .get()
            .ok_or_else(|| Problem::new(ProblemKind::NotFound, off))
    }

    pub(crate) fn store(&self) -> &Store {
        &self.cache.store
    }

    /// Follows the tables, flushes the prediction log and monitors drift until the replica stops. `changed` carries the
    /// tables' last index.
    pub fn run(&self, changed: watch::Receiver<u64>) -> holdfast_host::BoxFuture<'_, ()> {
        Box::pin(async {
            let tasks = both(self.journal.keep(self.store()), self.look_for_drift());
            first(self.cache.follow(changed), tasks).await;
        })
    }

    /// Flushes the buffered predictions, giving up after `timeout`.
    pub fn flush(&self, timeout: Duration) -> holdfast_host::BoxFuture<'_, ()> {
        Box::pin(async move {
            drop(
                self.host
                    .timeout(timeout, self.journal.flush(self.store()))
                    .await,
            )
        })
    }

    /// Returns the errors that keep this node from serving the cluster's current model revisions.
    pub fn warnings(&self) -> Vec<String> {
        self.cache.warnings()
    }

    /// Changes a model, and returns once this node serves the change. Also returns whether the request was a replay.
    pub(crate) async fn change(
        &self,
        caller: Option<Caller>,
        name: &str,
        order: &Order,
    ) -> Result<(Changed, bool), Problem> {
        self.check_order(name, order).await?;
        let (mut changed, is_replayed) = self.store().order(caller, name, order).await?;
        self.serve(&mut changed).await;
        Ok((changed, is_replayed))
    }

    async fn serve(&self, changed: &mut Changed) {
        if planted!("switch-not-awaited") {
            return;
        }
        changed
            .notes
            .extend(match self.cache.adopt(changed.model.clone()).await {
                Ok(served) => served
                    .faults
                    .values()
                    .map(|error| format!("on this node, {error}"))
                    .collect(),
                Err(problem) => vec![format!(
                    "this node has not applied the change yet: {}",
                    problem.detail
                )],
            });
    }

    /// Returns the inputs of a version's sample. A corrupt sample counts as absent, so that it cannot block a new
    /// version.
    pub(crate) async fn sample_inputs(
        &self,
        version: &Version,
    ) -> Result<Option<Vec<Tensor>>, Problem> {
        match self.sample(version).await {
            Err(problem) if problem.kind == ProblemKind::WrongStatus => Ok(None),
            sample => Ok(sample?.map(|rows| rows.inputs)),
        }
    }

    async fn predecessor(&self, name: &str) -> Result<Option<Predecessor>, Problem> {
        let Some(live) = self.find_model(name).await?.and_then(|model| model.live) else {
            return Ok(None);
        };
        let version = self.store().version(name, live).await?;
        let sample = self.sample_inputs(&version).await?;
        let runner = self.cache.try_load(name, live).await?;
        let categories = runner.map(|runner| runner.encoder.categories().clone());
        Ok(Some(Predecessor {
            version,
            sample,
            categories: categories.unwrap_or_default(),
        }))
    }

    /// Validates a file, and gives it a trial run unless validation has already run it.
    async fn admit(
        &self,
        name: &str,
        upload: Upload,
        placement: Placing,
    ) -> Result<Admitted, Problem> {
        let predecessor = self.predecessor(name).await?;
        let live = predecessor
            .as_ref()
            .map(|predecessor| predecessor.version.number);
        let has_golden = upload.golden.is_some();
        let host = self.host.clone();
        let runtimes = self.cache.runtimes.clone();
        let admitted = self
            .host
            .blocking(move |_| runtimes.admit(&host, upload, predecessor));
        let admitted = admitted
            .await
            .map_err(|error| Problem::bad_request(error.to_string()))?;
        if has_golden || admitted.version.has_run() {
            return Ok(admitted);
        }

        let baseline = self.baseline(name, live).await?;
        let trial = self.host.blocking(move |_| {
            let verdict = evaluate(&*admitted.model, &admitted.version, baseline.as_ref());
            (admitted, verdict)
        });
        let (mut admitted, verdict) = trial.await;
        if placement.gives_traffic() {
            verdict.check()?;
        }
        admitted.notes.extend(verdict.warning());
        Ok(admitted)
    }

    /// Validates and stores a file, and publishes it as a version. The version gets `number` if that exceeds every
    /// number used so far.
    pub(crate) async fn add(
        &self,
        caller: Caller,
        name: &str,
        upload: Upload,
        placement: Placing,
        number: u64,
    ) -> Result<(Changed, bool), Problem> {
        check_name("a model", name)?;
        let store = self.store();
        let Admitted {
            mut version,
            file,
            model,
            encoder,
            sample,
            notes,
        } = self.admit(name, upload, placement).await?;
        version.number = number;
        version.added_by = caller.actor.clone();
        let blobs = version
            .sample
            .clone()
            .zip(sample)
            .into_iter()
            .chain([(version.file.clone(), file)]);
        let order = Order::Publish { version, placement };
        let mut caller = Some(caller);
        let mut published = None;
        if planted!("published-first") {
            published = Some(store.order(caller.take(), name, &order).await?);
        }
        for (blob, bytes) in blobs {
            store.put(&blob, &bytes).await?;
        }
        let (mut changed, is_replayed) = match published {
            Some(published) => published,
            None => store.order(caller, name, &order).await?,
        };
        if let Some(version) = changed.version.clone().filter(|_| !is_replayed) {
            self.cache.keep(name, version, model, encoder);
        }
        changed.notes = notes;
        self.serve(&mut changed).await;
        Ok((changed, is_replayed))
    }

    fn draw(&self) -> u32 {
        lock(&self.chance).next_u32() % BUCKETS
    }

    /// Returns the canary (role 0) or shadow (role 1) version, if the request falls within its percentage and this node
    /// can run it.
    fn share(&self, served: &Served, role: usize, options: &RequestOptions) -> Option<u64> {
        let Share { version, percent } = [served.model.canary, served.model.shadow][role]?;
        let bucket = match &options.unit {
            Some(unit) if !planted!("canary-by-chance") => served.salts[role].bucket(unit, BUCKETS),
            _ => self.draw(),
        };
        (is_within(bucket, percent) && !served.faults.contains_key(&version)).then_some(version)
    }

    /// Rejects a malformed request, and counts it against the version that it targeted.
    pub(crate) fn unread(&self, name: &str, version: &str, malformed: Malformed) -> Problem {
        let served = self.cache.served(name);
        if let Some(runner) = served
            .as_ref()
            .and_then(|served| served.runners.get(&served.model.resolve(version).ok()?))
        {
            runner.tally.record_rejection(ProblemKind::BadRequest);
        }
        mismatch(malformed)
    }

    /// Handles an inference request. If `version` is empty, the model's routes select the version.
    pub(crate) async fn infer(
        self: &Arc<Self>,
        name: &str,
        version: &str,
        request: Request,
    ) -> Result<Reply, Problem> {
        let began = self.host.now();
        let options = RequestOptions::of(&request, self.section.timeout)?;
        let min_revision = if planted!("revision-ignored") {
            0
        } else {
            options.min_revision
        };
        let served = self
            .cache
            .find(name, |model| {
                model.revision >= min_revision && resolve(model, version).is_ok()
            })
            .await?;
        let is_routed = version.is_empty();
        let canary = is_routed
            .then(|| self.share(&served, 0, &options))
            .flatten();
        let number = resolve(&served.model, version).map(|named| canary.unwrap_or(named))?;
        let runner = self.cache.runner(&served, number).await?;
        let shadow = is_routed
            .then(|| self.share(&served, 1, &options))
            .flatten();
        let rows = request.inputs.first().map_or(1, |(_, input)| input.rows());
        let mut reply = self
            .predict(&served, &runner, shadow, request, &options)
            .await;
        match &mut reply {
            Ok(reply) if is_routed && canary.is_none() && planted!("named-afterwards") => {
                let live = self.cache.served(name).and_then(|served| served.model.live);
                reply.model_version = live.unwrap_or(number).to_string();
            }
            Ok(_) => runner.tally.record_response(
                rows,
                self.host.now().since(began),
                self.host.unix_time(),
            ),
            Err(problem) => runner.tally.record_rejection(problem.kind),
        }
        reply
    }

    async fn predict(
        self: &Arc<Self>,
        served: &Arc<Served>,
        runner: &Arc<Runner>,
        shadow: Option<u64>,
        request: Request,
        options: &RequestOptions,
    ) -> Result<Reply, Problem> {
        let model = &served.model;
        let signature = &runner.version.signature;
        // The shadow arranges the inputs for itself, since its categories may have other codes.
        let shadow = shadow
            .filter(|number| options.is_logged && *number != runner.version.number)
            .map(|number| (number, request.inputs.clone()));
        let (inputs, input_warning) = arrange(runner.layout(), request.inputs).map_err(mismatch)?;
        let inputs = Arc::new(inputs);
        let requested = request
            .outputs
            .into_iter()
            .map(|output| Ok((signature.output(&output.name).map_err(mismatch)?, output)));
        let requested = requested.collect::<Result<Vec<_>, Problem>>()?;
        if requested.len() > 2 * signature.outputs.len() {
            return Err(Problem::bad_request(
                "the request lists more than twice as many outputs as the model has",
            ));
        }
        if inputs.iter().any(|input| {
            input.data().is_empty()
                && input
                    .shape()
                    .iter()
                    .map(|size| *size.max(&1))
                    .product::<usize>()
                    > MAX_EMPTY_SIZE
        }) {
            return Err(Problem::bad_request(
                "the shape of an empty input is too large",
            ));
        }
        let (outputs, warning) = runner
            .predict(&inputs, &model.tuning, options.urgency)
            .await?;
        let mut parameters = vec![("revision".to_owned(), Parameter::Int(model.revision as i64))];
        let warning = input_warning.or(warning);
        parameters.extend(warning.map(|text| (WARNING.to_owned(), Parameter::Text(text))));
        let tuning = &model.tuning;
        let is_logged = options.is_logged
            && tuning.log_bytes > 0
            && (tuning.log_percent >= 100.0 || is_within(self.draw(), tuning.log_percent));
        if is_logged
            && let Some(id) = self.log(model, runner, &request.id, [&inputs, &outputs], None)
        {
            parameters.push(("prediction".to_owned(), Parameter::Text(id.to_string())));
        }
        if let Some((number, inputs)) = shadow {
            let copy = ShadowRequest {
                served: served.clone(),
                number,
                first: runner.clone(),
                request: request.id.clone(),
                inputs,
                outputs: outputs.clone(),
                is_logged,
            };
            self.host.spawn("model-shadow", self.clone().shadow(copy));
        }
        Ok(Reply {
            model_name: model.name.clone(),
            model_version: runner.version.number.to_string(),
            id: request.id,
            parameters,
            outputs: chosen(signature, outputs, &requested, request.is_binary)?,
        })
    }

    fn log(
        &self,
        model: &Model,
        runner: &Runner,
        request: &str,
        [inputs, outputs]: [&[Tensor]; 2],
        primary: Option<(u64, &[Tensor])>,
    ) -> Option<Id> {
        let all = inputs
            .iter()
            .chain(outputs)
            .chain(primary.into_iter().flat_map(|(_, outputs)| outputs));
        let fits = all.map(|tensor| tensor.data().raw_len()).sum::<usize>() <= MAX_ENTRY_BYTES;
        let entry = fits.then(|| Entry {
            number: 0,
            time: self.host.unix_time().as_nanos(),
            version: runner.version.number,
            request: request.to_owned(),
            inputs: Packed::of(inputs),
            outputs: Packed::of(outputs),
            beside: primary.map(|(version, outputs)| (version, Packed::of(outputs))),
        });
        let id = entry.and_then(|entry| self.journal.write(&model.name, entry));
        if id.is_none() {
            lock(&runner.tally.counts).unlogged += 1;
        }
        id
    }

    /// Runs the shadow, at a lower priority than all client requests queued for that version.
    async fn shadow(self: Arc<Self>, copy: ShadowRequest) {
        let Ok(runner) = self.cache.runner(&copy.served, copy.number).await else {
            return;
        };
        let began = self.host.now();
        let model = &copy.served.model;
        let Ok((inputs, _)) = arrange(runner.layout(), copy.inputs) else {
            return runner.tally.record_rejection(ProblemKind::BadRequest);
        };
        let inputs = Arc::new(inputs);
        let urgency = Urgency {
            priority: u64::MAX,
            timeout: self.section.timeout,
        };
        match runner.predict(&inputs, &model.tuning, urgency).await {
            Ok((outputs, _)) => {
                let rows = inputs.first().map_or(1, Tensor::rows);
                runner.tally.record_response(
                    rows,
                    self.host.now().since(began),
                    self.host.unix_time(),
                );
                if copy.is_logged {
                    let primary = Some((copy.first.version.number, &copy.outputs[..]));
                    self.log(model, &runner, &copy.request, [&inputs, &outputs], primary);
                }
            }
            Err(problem) => runner.tally.record_rejection(problem.kind),
        }
    }
}

/// A copy of a served request, for the shadow.
struct ShadowRequest {
    served: Arc<Served>,
    /// The shadow's version.
    number: u64,
    /// The version that served the request.
    first: Arc<Runner>,
    request: String,
    inputs: Vec<Named>,
    outputs: Vec<Tensor>,
    is_logged: bool,
}
