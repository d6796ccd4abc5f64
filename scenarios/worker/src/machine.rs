//! A machine with one process and one disk, which can lose power at any disk operation.

use holdfast_record::TimelineEvent;
use holdfast_sim::{disk::SimDisk, draw::Draws, marks::Marks, plan::DiskProfile, trace::Trace};

/// The machine, with the run's random source, marks and trace.
#[non_exhaustive]
pub struct Machine {
    /// The random source of the workload.
    pub draws: Draws,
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
}

impl Machine {
    /// Creates a machine. If `lane` is given, a timeline is recorded with it as the name of the process.
    pub fn new(
        seed: u64,
        draws: Draws,
        profile: &DiskProfile,
        marks: &'static [&'static str],
        lane: Option<&str>,
    ) -> Machine {
        Machine {
            draws,
            disk: SimDisk::new(seed, 0, profile),
            cuts: 0,
            now: 0,
            marks: Marks::new(marks),
            trace: match lane {
                Some(lane) => Trace::with_timeline(seed, vec![lane.to_owned()]),
                None => Trace::new(seed),
            },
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
        if self.disk.power_failed() && self.draws.chance(0.6) {
            self.disk.power_cut();
            self.cuts += 1;
            self.note("power-cut");
        } else {
            self.disk.keep_power();
            self.disk.kill();
            self.note("killed");
        }
    }
}

/// Returns the snapshot bytes of a disk-backed state machine, as they would be sent to another replica.
pub fn held_bytes(
    held: &holdfast_replica::HeldFile,
    disk: &mut SimDisk,
) -> std::io::Result<Vec<u8>> {
    use holdfast_replica::HeldPart;
    let mut sent = Vec::new();
    for part in held.parts() {
        sent.extend(match part {
            HeldPart::Bytes(bytes) => bytes.clone(),
            HeldPart::File(path) => holdfast_host::read_file(disk, path, u64::MAX)?,
        });
    }
    Ok(sent)
}
