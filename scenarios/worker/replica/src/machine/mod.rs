//! A machine with one process and one disk, which can lose power at any disk operation.

mod workload;

pub use workload::{Stop, Workload};

use holdfast_host::{UnixTime, write_durably};
use holdfast_planted::select;
use holdfast_record::TimelineEvent;
use holdfast_replica::DiskMachine;
use holdfast_sim::{
    check::Violation,
    disk::SimDisk,
    draw::SeededRng,
    marks::Marks,
    plan::{DiskProfile, Plan},
    trace::Trace,
};
use holdfast_worker::{
    Outcome,
    record::{Stepped, in_fast_lane},
    step_log::{StepLog, mismatch},
};
use std::path::Path;

/// The machine, with the run's random source, marks and trace.
pub struct Machine {
    /// The random source of the workload.
    pub rng: SeededRng,
    /// The disk.
    pub disk: SimDisk,
    /// The number of power losses so far.
    pub cuts: u64,
    /// The simulated time, in nanoseconds.
    pub now: u64,
    /// The marks reached so far.
    pub marks: Marks,
    /// The trace of the run.
    pub trace: Trace,
    /// The calls of the run. [`Machine::finish`] adds them to the trace.
    pub log: StepLog,
}

impl Machine {
    /// Creates a machine. If `lane` is given, a timeline is recorded with it as the name of the process.
    pub fn new(
        seed: u64,
        rng: SeededRng,
        profile: &DiskProfile,
        marks: &'static [&'static str],
        lane: Option<&str>,
    ) -> Machine {
        let trace = match lane {
            Some(lane) => Trace::with_timeline(seed, vec![lane.to_owned()]),
            None => Trace::new(seed),
        };
        Machine {
            rng,
            disk: SimDisk::new(seed, 0, profile),
            cuts: 0,
            now: 0,
            marks: Marks::new(marks),
            log: StepLog::new(&trace),
            trace,
        }
    }

    fn advance_to(&mut self, now: u64) {
        self.now = now;
        self.log.move_to(now, 0);
    }

    /// With this probability, makes the power fail within the next `max_operations` disk operations.
    fn schedule_cut(&mut self, probability: f64, max_operations: u64) {
        let operations = self.rng.magnitude(1, max_operations) - 1;
        if self.rng.chance(probability) {
            self.disk.cut_after(operations);
        }
    }

    /// Hits a mark and records it in the timeline.
    pub fn note(&mut self, mark: &'static str) {
        self.marks.hit(mark);
        let now = self.now;
        self.trace.timeline(|timeline| {
            let label = mark.to_owned();
            timeline.push(TimelineEvent::Note {
                at: now,
                lane: 0,
                label,
            });
        });
    }

    /// Ends the process, by killing it or by cutting the machine's power.
    pub fn end(&mut self) {
        if self.disk.power_failed() && self.rng.chance(0.6) {
            self.disk.power_cut();
            self.cuts += 1;
            self.note("power-cut");
            self.log.call(|| "power cut".to_owned());
        } else {
            self.disk.keep_power();
            self.disk.kill();
            self.note("killed");
            self.log.call(|| "the process is killed".to_owned());
        }
    }

    /// Replaces the state of `replica`, whose files are in `directory`, with a snapshot of `source`. Both must have applied the
    /// same log.
    pub fn install_snapshot<M: DiskMachine>(
        &mut self,
        replica: &mut M,
        directory: &Path,
        source: &mut M,
        source_disk: &mut SimDisk,
    ) -> Result<(), Stop> {
        let now = UnixTime::from_nanos(0);
        let expected = {
            let _correct = select(None);
            source.content_hash(source_disk, now)?
        };
        let actual = replica.content_hash(&mut self.disk, now)?;
        if actual != expected {
            let difference = mismatch(&expected, &actual);
            let message = format!("the content hash of a replica with the same log: {difference}");
            return Err(Stop::Broken("convergence", message));
        }

        let snapshot = {
            let _correct = select(None);
            snapshot_bytes(&source.hold(source_disk, now, Path::new(""))?, source_disk)?
        };
        write_durably(&mut self.disk, directory, "received", &snapshot)?;
        replica.replace(&mut self.disk, now, &directory.join("received"))?;
        Ok(())
    }

    /// Records the result of the run. `began` is the [CPU time](holdfast_worker::record::cpu_ns) at its start.
    pub fn finish(
        mut self,
        plan: &Plan,
        began: u64,
        operations: u64,
        broken: Option<Violation>,
    ) -> Outcome {
        self.log.finish(&mut self.trace, broken.as_ref());
        let ended = Stepped {
            now: self.now,
            operations,
            marks: self.marks.counts(),
            trace: self.trace,
            broken,
        };
        let mut outcome = in_fast_lane(&plan.scenario, plan, began, ended);
        outcome.record.faults.insert("power_cut".into(), self.cuts);
        outcome
    }
}

/// Returns the snapshot bytes of a disk-backed state machine, as they would be sent to another replica.
pub fn snapshot_bytes(
    image: &holdfast_replica::PinnedFile,
    disk: &mut SimDisk,
) -> std::io::Result<Vec<u8>> {
    use holdfast_replica::PinnedPart;
    let mut sent = Vec::new();
    for part in image.parts() {
        sent.extend(match part {
            PinnedPart::Bytes(bytes) => bytes.clone(),
            PinnedPart::File(path) => holdfast_host::read_file(disk, path, u64::MAX)?,
        });
    }
    Ok(sent)
}
