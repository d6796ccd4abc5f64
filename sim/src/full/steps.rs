//! The [steps](crate::steps) of a client, and the record of its calls.

use super::{core::Core, entropy, world::World};
use crate::{
    draw::{Domain, SeededRng, name_hash},
    plan::Calls,
    steps::step_rng,
};
use holdfast_record::{PlannedCall, TimelineEvent};
use std::{ops::Range, time::Duration};

/// The steps of one client. Its requests during a step appear in the description of a failure.
pub struct ClientSteps {
    world: World,
    machine: u32,
    /// The client's number in the plan's calls.
    client: u32,
    /// The key of the client's random streams.
    key: u64,
    calls: Calls,
    pause_ms: Range<u64>,
    pauses: SeededRng,
    end: Duration,
    number: Option<u32>,
}

impl World {
    /// Returns the steps of the calling client. They are `pause_ms` milliseconds apart and end with the safety phase. If
    /// the plan lists its calls, only those steps run, at their times.
    ///
    /// # Panics
    /// Panics unless a client's task calls it. A client must have only one sequence of steps.
    pub fn steps(&self, pause_ms: Range<u64>) -> ClientSteps {
        let plan = self.plan();
        let machine = entropy::current_machine().expect("only a client has steps");
        let key = self.with(|core| name_hash(&core.nodes[machine as usize].name));
        ClientSteps {
            world: self.clone(),
            machine,
            client: machine - plan.nodes,
            key,
            calls: Calls::new(&plan),
            pause_ms,
            pauses: SeededRng::new(plan.seed, Domain::Order, key),
            end: self.horizon(),
            number: None,
        }
    }

    /// Adds all calls that a machine without steps makes through the engine's HTTP client to the description of the run.
    pub fn log_calls_of(&self, machine: u32) {
        self.with(|core| core.nodes[machine as usize].is_in_step = true);
    }

    /// Adds a call of the current client to the description of the run, with its result. Calls through the engine's HTTP
    /// client during a step are added automatically. `began` is the [time](World::now) of the call.
    pub fn log_call(&self, began: Duration, describe: impl FnOnce() -> String) {
        if let Some(machine) = entropy::current_machine().filter(|_| self.is_drawn()) {
            let label = describe();
            self.with(|core| core.log_call(machine, began.as_nanos() as u64, label));
        }
    }
}

impl Core {
    pub(super) fn log_call(&mut self, lane: u32, at: u64, label: String) {
        let until = Some(self.now);
        let at = at.min(self.now);
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::Operation {
                at,
                until,
                lane,
                label,
            });
        });
    }
}

impl ClientSteps {
    /// Ends the steps at `end` instead.
    #[must_use]
    pub fn until(mut self, end: Duration) -> Self {
        self.end = end;
        self
    }

    /// Waits for the next step, and returns its random stream. After the last step, waits for the end and returns `None`.
    pub async fn next(&mut self) -> Option<SeededRng> {
        self.set_in_step(false);
        let Some((at, number)) = self.schedule().filter(|(at, _)| *at < self.end) else {
            self.world.sleep_until(self.end).await;
            return None;
        };
        self.world.sleep_until(at).await;

        self.number = Some(number);
        self.set_in_step(true);
        let client = self.client;
        self.world.timeline(|at_ns, timeline| {
            timeline.called(PlannedCall {
                at_ns,
                client,
                number,
            });
        });
        Some(step_rng(self.world.plan().seed, self.key, number))
    }

    /// Returns the number of the current step. It stays the same when other steps are removed, so it suits as an id.
    pub fn number(&self) -> u32 {
        self.number.unwrap_or(0)
    }

    /// Returns the time and number of the next step.
    fn schedule(&mut self) -> Option<(Duration, u32)> {
        let now = self.world.now();
        if self.calls.are_planned() {
            let call = self.calls.take(self.client)?;
            return Some((Duration::from_nanos(call.at_ns).max(now), call.number));
        }
        let pause = self.pauses.range(self.pause_ms.start, self.pause_ms.end);
        let number = self.number.map_or(0, |number| number + 1);
        Some((now + Duration::from_millis(pause), number))
    }

    fn set_in_step(&self, is_in_step: bool) {
        let machine = self.machine as usize;
        self.world
            .with(|core| core.nodes[machine].is_in_step = is_in_step);
    }
}

impl Drop for ClientSteps {
    fn drop(&mut self) {
        self.set_in_step(false);
    }
}
