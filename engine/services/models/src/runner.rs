//! A version in memory, and the tasks that run its batches.

use crate::{
    inputs::Layout,
    lock,
    queue::{Queue, Step, Waiting},
    tally::Tally,
};
use holdfast_api::{Problem, ProblemKind};
use holdfast_host::{Host, contained, race::first};
use holdfast_models_state::record::{Tuning, Version};
use holdfast_planted::planted;
use holdfast_tensor::{Failed, Model, Signature, Tensor, categories::Encoder};
use holdfast_units::format_duration;
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{Notify, oneshot};

/// A run estimated at fewer nanoseconds than this executes inline in the request's task, because queueing would cost
/// more.
const SHORT_RUN: u64 = 40_000;
/// The per-row cost limit for inline runs, in nanoseconds. Costlier rows gain more from a batch, which reads the
/// weights once.
const CHEAP_ROW: u64 = 5_000;

/// The outputs of a run, and its warning.
type Outputs = Result<(Vec<Tensor>, Option<String>), Problem>;

/// A version that is ready to run.
pub(crate) struct Runner {
    pub version: Version,
    pub model: Box<dyn Model>,
    pub encoder: Encoder,
    pub tally: Arc<Tally>,
    host: Host,
    state: Mutex<State>,
    arrived: Notify,
}

struct State {
    queue: Queue<Job>,
    /// The number of tasks that take batches from the queue. They exit when it is empty.
    workers: usize,
    /// The settings passed with the most recent request.
    tuning: Tuning,
}

struct Job {
    inputs: Arc<Vec<Tensor>>,
    reply: oneshot::Sender<Outputs>,
}

/// The priority and timeout of a request.
#[derive(Clone, Copy)]
pub(crate) struct Urgency {
    /// The priority; lower values run first.
    pub priority: u64,
    pub timeout: Duration,
}

/// Runs a model. A panic in its library fails only this run, not the node.
pub(crate) fn run(model: &dyn Model, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
    contained(|| model.run(inputs)).map_err(Failed)?
}

/// Returns the row count, if it is the same for all tensors.
pub(crate) fn rows_of(tensors: &[Tensor]) -> Option<usize> {
    let rows = *tensors.first()?.shape().first()?;
    let is_same = |tensor: &Tensor| tensor.shape().first() == Some(&rows);
    tensors.iter().all(is_same).then_some(rows)
}

/// Concatenates the tensors of several requests.
pub(crate) fn join<'a>(
    requests: impl Iterator<Item = &'a [Tensor]> + Clone,
) -> Option<Vec<Tensor>> {
    let indexes = 0..requests.clone().next()?.len();
    indexes
        .map(|at| Tensor::join(requests.clone().map(|tensors| &tensors[at])))
        .collect()
}

/// A version's model, which runs each row alone unless the version is batched.
pub(crate) struct IndependentRows<'a>(pub &'a Runner);

impl Model for IndependentRows<'_> {
    fn signature(&self) -> &Signature {
        self.0.model.signature()
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        let Runner { model, version, .. } = self.0;
        let Some(rows) = rows_of(inputs).filter(|_| !version.is_batched) else {
            return model.run(inputs);
        };
        let run_row = |row| {
            model.run(&Vec::from_iter(
                inputs.iter().map(|input| input.slice(row..row + 1)),
            ))
        };
        let outputs: Vec<_> = (0..rows).map(run_row).collect::<Result<_, _>>()?;
        let joined =
            join(outputs.iter().map(Vec::as_slice)).filter(|all| rows_of(all) == Some(rows));
        joined.ok_or_else(|| {
            Failed("the outputs do not have one row for each row of the inputs".to_owned())
        })
    }
}

fn is_live(job: &Job) -> bool {
    !job.reply.is_closed()
}

impl Runner {
    pub fn new(
        host: &Host,
        version: Version,
        model: Box<dyn Model>,
        encoder: Encoder,
        tally: Arc<Tally>,
    ) -> Runner {
        let state = State {
            queue: Queue::default(),
            workers: 0,
            tuning: Tuning::default(),
        };
        Runner {
            version,
            model,
            encoder,
            tally,
            host: host.clone(),
            state: Mutex::new(state),
            arrived: Notify::new(),
        }
    }

    pub fn layout(&self) -> Layout<'_> {
        Layout {
            signature: &self.version.signature,
            columns: &self.version.columns,
            encoder: &self.encoder,
        }
    }

    /// Returns the number of queued requests.
    pub fn waiting(&self) -> usize {
        lock(&self.state).queue.len()
    }

    /// Computes the outputs for inputs that are validated and in signature order.
    pub async fn predict(
        self: &Arc<Self>,
        inputs: &Arc<Vec<Tensor>>,
        tuning: &Tuning,
        urgency: Urgency,
    ) -> Outputs {
        let rows = rows_of(inputs).filter(|_| self.version.is_batched);
        let bytes = inputs.iter().map(|input| input.data().raw_len()).sum();
        if tuning.delay_micros == 0 && self.is_short(inputs, bytes) {
            return self.run_counted(inputs);
        }
        let (reply, outputs) = oneshot::channel();
        let shapes = inputs
            .iter()
            .flat_map(|input| [&[input.shape().len()], input.row_shape()].concat());
        let arrived = self.host.now();
        let waiting = Waiting {
            item: Job {
                inputs: inputs.clone(),
                reply,
            },
            priority: urgency.priority,
            rows: rows.unwrap_or(1),
            bytes,
            kind: rows.filter(|rows| *rows > 0).map(|_| shapes.collect()),
            arrived,
            deadline: arrived.saturating_add(urgency.timeout),
        };
        self.enqueue(waiting, tuning);
        match self.host.timeout(urgency.timeout, outputs).await {
            Ok(Ok(outputs)) => outputs,
            // The queue drops expired requests.
            Ok(Err(_)) | Err(_) => Err(Problem::new(
                ProblemKind::ReadTimeout,
                format!(
                    "the prediction did not complete within its timeout of {}",
                    format_duration(urgency.timeout)
                ),
            )),
        }
    }

    fn is_short(&self, inputs: &[Tensor], bytes: usize) -> bool {
        let specs = &self.version.signature.inputs;
        let rows = inputs.iter().map(Tensor::rows).max();
        // The model's cost estimate is valid only for rows of a known size.
        let mut sizes = specs.iter().map(|spec| spec.shape.as_ref());
        let is_known = sizes
            .all(|shape| shape.is_some_and(|shape| shape.iter().skip(1).all(|size| *size > 0)));
        let cost = self
            .model
            .cost()
            .filter(|cost| is_known && *cost < CHEAP_ROW);
        cost.is_some_and(|cost| {
            cost.saturating_mul(rows.unwrap_or(1) as u64)
                .saturating_add(bytes as u64)
                < SHORT_RUN
        })
    }

    fn enqueue(self: &Arc<Self>, waiting: Waiting<Job>, tuning: &Tuning) {
        let mut state = lock(&self.state);
        state.tuning = *tuning;
        for job in state.queue.push(waiting, tuning, is_live) {
            let detail = "the model's queue on this node is full; raise --queue or --instances with `engine models set`";
            let _ = job
                .reply
                .send(Err(Problem::new(ProblemKind::Overloaded, detail)));
        }
        let is_needed = state.workers < tuning.instances;
        state.workers += usize::from(is_needed);
        drop(state);
        if is_needed {
            self.host.spawn("model-batches", self.clone().work());
        } else if tuning.delay_micros > 0 {
            self.arrived.notify_one();
        }
    }

    /// Returns a worker's next step. A worker that gets `Step::Rest` is removed from the count.
    fn step(&self) -> Step<Job> {
        let state = &mut *lock(&self.state);
        let step = if state.workers > state.tuning.instances {
            Step::Rest
        } else {
            state.queue.next(self.host.now(), &state.tuning, is_live)
        };
        state.workers -= usize::from(matches!(step, Step::Rest));
        step
    }

    async fn work(self: Arc<Self>) {
        let mut step = self.step();
        loop {
            step = match step {
                Step::Rest => return,
                Step::Wait(until) => {
                    first(self.host.clock.sleep_until(until), self.arrived.notified()).await;
                    self.step()
                }
                Step::Run(_) => {
                    let runner = self.clone();
                    // Stay on this thread while batches are ready, so that the model's weights stay in the CPU cache.
                    let run = self.host.blocking(move |_| {
                        while let Step::Run(batch) = step {
                            runner.run_batch(batch);
                            step = runner.step();
                        }
                        step
                    });
                    run.await
                }
            };
        }
    }

    fn run_counted(&self, inputs: &[Tensor]) -> Outputs {
        let began = self.host.now();
        let outputs = contained(|| self.model.run_with_warning(inputs));
        let outputs = outputs.and_then(|outputs| outputs.map_err(|failed| failed.0));
        self.tally.ran(self.host.now().since(began));
        outputs.map_err(|reason| {
            Problem::bad_request(format!("the model failed on these inputs: {reason}"))
        })
    }

    fn run_batch(&self, mut batch: Vec<Waiting<Job>>) {
        let now = self.host.now();
        self.tally
            .waited(batch.iter().map(|request| now.since(request.arrived)).sum());
        let rows = batch.iter().map(|request| request.rows).sum();
        let inputs = batch.iter().map(|request| &request.item.inputs[..]);
        let joined = (batch.len() > 1).then(|| join(inputs)).flatten();
        if planted!("scattered-by-arrival") {
            batch.sort_by_key(|request| request.arrived);
        }
        match joined.map(|inputs| self.run_counted(&inputs)) {
            Some(Ok((outputs, None))) if rows_of(&outputs) == Some(rows) => {
                let mut start = 0;
                for request in batch {
                    let request_outputs = outputs
                        .iter()
                        .map(|output| output.slice(start..start + request.rows));
                    let _ = request
                        .item
                        .reply
                        .send(Ok((request_outputs.collect(), None)));
                    start += request.rows;
                }
            }
            Some(Err(problem)) if planted!("batch-fails-together") => {
                batch
                    .into_iter()
                    .for_each(|request| drop(request.item.reply.send(Err(problem.clone()))));
            }
            // Run the requests individually, so that none gets another's error or warning.
            _ => {
                for Waiting { item, .. } in batch {
                    let _ = item.reply.send(self.run_counted(&item.inputs));
                }
            }
        }
    }
}
