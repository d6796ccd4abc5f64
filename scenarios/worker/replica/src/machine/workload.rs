//! Runs the steps of a workload on a [`Machine`], with crashes and restarts.

use super::Machine;
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    draw::{Domain, SeededRng},
    steps::Steps,
};

/// The number of attempts after which a process must have started.
const MAX_STARTS: u32 = 100;
/// The probability that the power fails during a start.
const CUT_IN_START: f64 = 0.3;
/// The probability that the process is killed after a step.
const KILL: f64 = 0.01;

/// The reason why a step or a start did not complete.
#[derive(Debug)]
pub enum Stop {
    /// A storage failure, which terminates the process.
    Failed(String),
    /// A violated property, with its message.
    Broken(&'static str, String),
}

impl<E: std::error::Error> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Failed(error.to_string())
    }
}

/// A process that keeps its state on a machine's disk, with its model.
pub trait Workload: Sized {
    /// The state that is lost when the process exits.
    type Process;

    /// The simulated time between steps, in nanoseconds.
    const STEP_NS: u64;
    /// The probability that the power fails during a step.
    const CUT_IN_STEP: f64;

    /// Returns the machine.
    fn machine(&mut self) -> &mut Machine;

    /// Starts the process, and checks what it has recovered.
    ///
    /// # Errors
    /// A storage failure or a violation.
    fn start(&mut self) -> Result<Self::Process, Stop>;

    /// Performs one step, with the machine's random stream.
    ///
    /// # Errors
    /// A storage failure or a violation.
    fn step(&mut self, process: &mut Self::Process) -> Result<(), Stop>;

    /// Handles a failure that no disk fault during the same step explains. Returns whether it was expected.
    fn handle_failure(&mut self, _error: &str) -> bool {
        false
    }

    /// Runs the steps, and restarts the process after each crash and at the end.
    ///
    /// # Errors
    /// The first violation. A panic violates `no-panic`.
    fn run(&mut self, mut steps: Steps) -> Result<(), Violation> {
        without_panic(|| {
            let last_recovery = fork(&mut self.machine().rng);
            let mut process = recover(self)?;

            while let Some(mut rng) = steps.next(&mut self.machine().trace) {
                // Faults are drawn first, so that they do not depend on how many draws the step takes.
                let recovery = fork(&mut rng);
                let is_killed = rng.chance(KILL);
                let machine = self.machine();
                machine.rng = rng;
                machine.advance_to((u64::from(steps.number()) + 1) * Self::STEP_NS);
                machine.schedule_cut(Self::CUT_IN_STEP, 60);

                let completed = attempt(self, |workload| workload.step(&mut process))?;
                if completed.is_none() || is_killed {
                    drop(process);
                    process = restart(self, recovery)?;
                }
            }

            drop(process);
            let machine = self.machine();
            machine.advance_to(machine.now + Self::STEP_NS);
            restart(self, last_recovery).map(drop)
        })
    }
}

fn fork(rng: &mut SeededRng) -> SeededRng {
    SeededRng::new(rng.bits(), Domain::Workload, 0)
}

fn restart<W: Workload>(workload: &mut W, rng: SeededRng) -> Result<W::Process, Violation> {
    workload.machine().rng = rng;
    workload.machine().end();
    recover(workload)
}

/// Starts the process until it runs.
fn recover<W: Workload>(workload: &mut W) -> Result<W::Process, Violation> {
    for _ in 0..MAX_STARTS {
        workload.machine().schedule_cut(CUT_IN_START, 60);
        if let Some(process) = attempt(workload, W::start)? {
            return Ok(process);
        }
        workload.machine().end();
    }
    let message = format!("expected the process to start, got {MAX_STARTS} failed attempts");
    Err(Violation::new("recovery", message).at(0))
}

/// Runs an action. Returns `None` if a fault has ended the process.
fn attempt<W: Workload, T>(
    workload: &mut W,
    action: impl FnOnce(&mut W) -> Result<T, Stop>,
) -> Result<Option<T>, Violation> {
    let errors = workload.machine().disk.counts().errors;
    let result = action(workload);
    let machine = workload.machine();
    let has_disk_error = machine.disk.counts().errors > errors;
    if has_disk_error && !machine.disk.power_failed() {
        machine.log.result(|| "an fsync fails".to_owned());
    }

    let is_broken = matches!(result, Err(Stop::Broken(..)));
    if !is_broken && machine.disk.power_failed() {
        machine
            .log
            .result(|| "interrupted by a disk failure".to_owned());
        return Ok(None);
    }

    match result {
        Err(Stop::Broken(property, message)) => Err(Violation::new(property, message).at(0)),
        Ok(value) => {
            machine.disk.keep_power();
            Ok(Some(value))
        }
        Err(Stop::Failed(error)) => {
            machine.log.result(|| format!("error: {error}"));
            if has_disk_error || workload.handle_failure(&error) {
                return Ok(None);
            }
            let message = format!("expected success without a disk fault, got the error: {error}");
            Err(Violation::new("storage", message).at(0))
        }
    }
}
