//! Clients that put, get, compare-and-set, delete and read ranges on a few keys, and the history of their operations.

use super::{
    super::http::{CompareBy, execute, is_passing},
    wait_for,
};
use holdfast_client::{Client, ClientConfig};
use holdfast_host::{Host, Moment};
use holdfast_kv_fast_lane::{
    check::kv::{Body, Operation, Response},
    workload::Generator,
};
use holdfast_sim::check::Violation;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

/// The number of clients. Half use sessions and retry until the outcome is known; the others make one attempt per call.
const CLIENTS: u32 = 8;
/// The number of keys: small, so that operations conflict.
const KEYS: u32 = 5;

/// The history, in completion order. All times come from one host's monotonic clock.
#[derive(Default)]
pub struct Recorder {
    operations: Mutex<Vec<Operation>>,
    unexpected_rejection: Mutex<Option<String>>,
}

impl Recorder {
    /// Returns the number of recorded operations.
    pub fn len(&self) -> usize {
        self.operations.lock().expect("nobody panicked").len()
    }

    /// Returns whether no operation has been recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the first call that was rejected as invalid. The clients make only valid calls.
    pub fn unexpected_rejection(&self) -> Option<Violation> {
        let unexpected_rejection = self.unexpected_rejection.lock().expect("nobody panicked");
        unexpected_rejection
            .as_ref()
            .map(|message| Violation::new("refusal", message))
    }

    /// Returns the acknowledgement time of the first write started after `moment`. Ignores operations recorded before
    /// index `from`.
    pub fn first_write(&self, from: usize, moment: Moment) -> Option<Moment> {
        let operations = self.operations.lock().expect("nobody panicked");
        let mut later = operations[from..]
            .iter()
            .filter(|operation| operation.called > moment.as_nanos());
        later.find_map(|operation| match &operation.returned {
            Some((at, response)) if is_write(response) => Some(Moment::from_nanos(*at)),
            _ => None,
        })
    }

    /// Removes and returns the whole history.
    pub fn take(&self) -> Vec<Operation> {
        std::mem::take(&mut *self.operations.lock().expect("nobody panicked"))
    }

    /// Adds an operation that has returned, or whose client has given up.
    pub fn record(&self, operation: Operation) {
        let mut operations = self.operations.lock().expect("nobody panicked");
        operations.push(operation);
    }
}

/// Returns whether a response acknowledges a change.
pub fn is_write(response: &Response) -> bool {
    matches!(
        response.body,
        Body::Put | Body::Deleted(true) | Body::CompareAndSet(true)
    )
}

/// A set of running clients.
pub struct Load {
    host: Host,
    stop: Arc<AtomicBool>,
    running: Arc<AtomicUsize>,
}

impl Load {
    /// Starts the clients. `seed` determines their calls, and `pause` is the mean delay between calls.
    pub fn start(
        host: &Host,
        endpoints: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
        pause: Duration,
    ) -> Load {
        let load = Load {
            host: host.clone(),
            stop: Arc::default(),
            running: Arc::new(AtomicUsize::new(CLIENTS as usize)),
        };
        for number in 0..CLIENTS {
            let client = Actor::new(host, endpoints, number, recorder, (seed, pause));
            let stop = load.stop.clone();
            let running = load.running.clone();
            host.spawn("chaos-client", async move {
                client.run(&stop).await;
                running.fetch_sub(1, Ordering::Release);
            });
        }
        load
    }

    /// Stops the clients and waits for their in-flight calls.
    ///
    /// # Errors
    /// Fails on timeout.
    pub async fn stop(self) -> Result<(), Violation> {
        self.stop.store(true, Ordering::Relaxed);
        wait_for(&self.host, "the clients' last responses", async || {
            (self.running.load(Ordering::Acquire) == 0).then_some(())
        })
        .await
    }
}

/// One client.
struct Actor {
    host: Host,
    number: u32,
    client: Client,
    /// Half of the clients compare in a transaction, the others by the key's entity tag.
    by: CompareBy,
    generator: Generator,
    pause: Duration,
    recorder: Arc<Recorder>,
}

impl Actor {
    fn new(
        host: &Host,
        endpoints: &[String],
        number: u32,
        recorder: &Arc<Recorder>,
        (seed, pause): (u64, Duration),
    ) -> Actor {
        let endpoints = endpoints.to_vec();
        let config = if number.is_multiple_of(2) {
            ClientConfig::new(endpoints)
        } else {
            ClientConfig::single_attempt(endpoints)
        };
        Actor {
            host: host.clone(),
            number,
            client: Client::new(host, config),
            by: if number < CLIENTS / 2 {
                CompareBy::Txn
            } else {
                CompareBy::Tag
            },
            generator: Generator::new(seed, number, KEYS),
            pause,
            recorder: recorder.clone(),
        }
    }

    async fn run(mut self, stop: &AtomicBool) {
        while !stop.load(Ordering::Relaxed) {
            let pause = self.generator.pause(self.pause.as_nanos() as u64);
            self.host.sleep(Duration::from_nanos(pause)).await;
            self.step().await;
        }
    }

    /// Makes a call, and records it unless it was definitely not executed.
    async fn step(&mut self) {
        let call = self.generator.call();
        let called = self.host.now().as_nanos();
        let result = execute(&self.client, self.by, &call).await;
        let returned = match result {
            Ok(response) => Some((self.host.now().as_nanos(), response)),
            // A call may be rejected for a transient reason, but never as invalid.
            Err(error) if error.is_definite() => {
                if !is_passing(&call, &error) {
                    let mut unexpected_rejection = self
                        .recorder
                        .unexpected_rejection
                        .lock()
                        .expect("nobody panicked");
                    unexpected_rejection.get_or_insert(format!("{call:?} was rejected: {error}"));
                }
                return;
            }
            Err(_) => None,
        };
        if let Some((_, response)) = &returned {
            self.generator.learn(&call, response);
        }
        self.recorder.record(Operation {
            client: self.number,
            called,
            call,
            returned,
        });
    }
}
