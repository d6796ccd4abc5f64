//! `segments`: a store of immutable files. Its machine can lose power at any disk operation, including during recovery.
//!
//! After each start, the store must contain either the last committed version or the one whose commit was in flight,
//! with all its segments intact. No other files may remain, and a corrupt file must be reported by name.

use crate::{
    Outcome, Planted, Run, Scenario,
    Switch::OfScenario,
    machine::Machine,
    record::{Stepped, cpu_ns, in_fast_lane, own_bug},
    zoo::zoo,
};
use holdfast_host::{Disk, OpenMode};
use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_segments::{Manifest, Mutant, Options, Segment, Segments, SegmentsError, Version};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, Draws},
    plan::{DiskProfile, FaultPlan},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The scenario.
pub struct SegmentFiles;

const NAME: &str = "segments";
const STEP_NS: u64 = 1_000_000;
const STORE: &str = "store";
const IDENTITY: u64 = 7;
/// The maximum segment size: several blocks.
const MOST_BYTES: u64 = 100_000;

const MARKS: &[&str] = &[
    "damaged",
    "killed",
    "power-cut",
    "power-cut-in-a-start",
    "read-after-removal",
    "sync-failed",
    "version-kept",
];

const BUGS: &[Planted] = zoo! {
    "segments" Fast {
        "G1" "names-unsynced" "holdfast-segments" OfScenario(Mutant::NamesUnsynced as u8),
            "LevelDB issue 189 and others: a new file without an fsync of its directory",
            "a commit does not wait until the directory entries of its segments are durable";
        "G2" "state-unsynced" "holdfast-segments" OfScenario(Mutant::StateUnsynced as u8),
            "zero-length files after a rename without fsync, as on ext4 in 2009",
            "the version list is renamed into place before its contents are durable";
        "G3" "found-unsynced" "holdfast-segments" OfScenario(Mutant::FoundUnsynced as u8),
            "recovery that relies on data that exists only in the page cache",
            "startup uses files that may exist only in the page cache";
        "G4" "pins-ignored" "holdfast-segments" OfScenario(Mutant::PinsIgnored as u8),
            "merges that remove files still in use by readers",
            "segments are removed while a reader still pins their version";
        "G5" "older-instead" "holdfast-segments" OfScenario(Mutant::OlderInstead as u8),
            "recovery that mistakes a corrupt file for an incomplete one",
            "a corrupt version list is skipped in favour of the previous one";
        "G6" "synced-again" "holdfast-segments" OfScenario(Mutant::SyncedAgain as u8),
            "PostgreSQL's 2018 fsync bug: a retried fsync reports success",
            "an fsync that follows a failed one is trusted";
        "G7" "leftovers-stay" "holdfast-segments" OfScenario(Mutant::LeftoversStay as u8),
            "disks that fill up with files from interrupted merges",
            "files from interrupted commits are never removed";
    }
};

impl Scenario for SegmentFiles {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.into(),
            description: "segments: commits are atomic and durable across power failures".into(),
            finds: ["lost or partial commits", "orphaned files"]
                .map(String::from)
                .into(),
            lanes: vec![LaneInfo {
                lane: Lane::Fast,
                default_seeds: 300,
                varies: false,
                marks: MARKS.iter().map(|mark| mark.to_string()).collect(),
                mark_every: MARKS.iter().map(|mark| (mark.to_string(), 20)).collect(),
            }],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        let began = cpu_ns();
        let mutant = own_bug(run, &Mutant::ALL, |bug| bug as u8);
        let seed = run.source.seed();
        let mut world = World::new(seed, mutant, run.timeline);
        let steps = world.machine.draws.magnitude(50, 400);
        let plan = FaultPlan::quiet(NAME, seed, 1, steps * STEP_NS);
        let broken = world.run(steps).err();
        let ended = Stepped {
            now: world.machine.now,
            operations: world.commits,
            marks: world.machine.marks.counts(),
            trace: world.machine.trace,
            broken,
        };
        let mut outcome = in_fast_lane(NAME, &plan, began, ended);
        outcome.record.faults = BTreeMap::from([("power_cut".to_owned(), world.machine.cuts)]);
        outcome
    }
}

struct World {
    machine: Machine,
    options: Options,
    /// `None` between a process exit and the next start.
    store: Option<Segments>,
    /// The contents of every segment ever written.
    contents: BTreeMap<Segment, Vec<u8>>,
    /// The last committed version, and one whose commit did not complete.
    committed: Manifest,
    unsure: Option<Manifest>,
    /// The retained versions by number, and those whose retention is unknown.
    kept: BTreeMap<u64, Manifest>,
    unsure_kept: BTreeSet<u64>,
    /// The versions held by readers.
    readers: Vec<Version>,
    commits: u64,
}

type Checked = Result<(), Violation>;

fn broken(property: &'static str, message: impl Into<String>) -> Checked {
    Err(Violation::new(property, message.into()).at(0))
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, is_drawn: bool) -> World {
        let mut draws = Draws::new(seed, Domain::Workload, 0);
        let profile = DiskProfile {
            short_io: if draws.chance(0.5) { 0.05 } else { 0.0 },
            write_back: if draws.chance(0.5) { 0.2 } else { 0.0 },
            sync_error: if draws.chance(0.5) { 0.03 } else { 0.0 },
            ..DiskProfile::default()
        };
        World {
            machine: Machine::new(seed, draws, &profile, MARKS, is_drawn.then_some("store")),
            options: Options {
                directory: PathBuf::from(STORE),
                identity: IDENTITY,
                mutant,
            },
            store: None,
            contents: BTreeMap::new(),
            committed: Manifest::default(),
            unsure: None,
            kept: BTreeMap::new(),
            unsure_kept: BTreeSet::new(),
            readers: Vec::new(),
            commits: 0,
        }
    }

    fn run(&mut self, steps: u64) -> Checked {
        for _ in 0..steps {
            self.machine.now += STEP_NS;
            let Some(mut store) = self.store.take() else {
                self.start()?;
                continue;
            };
            if self.machine.draws.chance(0.15) {
                let left = self.machine.draws.magnitude(1, 60) - 1;
                self.machine.disk.cut_after(left);
            }
            let done = match self.machine.draws.range(0, 10) {
                0..5 => self.commit(&mut store)?,
                5 => self.keep(&mut store),
                6 => self.damage(&mut store)?,
                _ => {
                    self.read(&mut store)?;
                    true
                }
            };
            match done && !self.machine.disk.power_failed() {
                true => {
                    self.machine.disk.keep_power();
                    self.store = Some(store);
                }
                false => self.end(),
            }
        }
        self.machine.disk.keep_power();
        self.end();
        for _ in 0..100 {
            self.start()?;
            if self.store.is_some() {
                return Ok(());
            }
        }
        broken("recovery", "the store failed to open after 100 restarts")
    }

    /// Terminates the process.
    fn end(&mut self) {
        self.readers.clear();
        self.machine.end();
    }

    /// Starts the process, possibly cutting the power during startup, and checks the recovered state.
    fn start(&mut self) -> Checked {
        self.end();
        self.spoil_state()?;
        if self.machine.draws.chance(0.35) {
            let left = self.machine.draws.magnitude(1, 30) - 1;
            self.machine.disk.cut_after(left);
        }
        let opened = Segments::open(&mut self.machine.disk, self.options.clone());
        if self.machine.disk.power_failed() {
            self.machine.note("power-cut-in-a-start");
            return Ok(());
        }
        self.machine.disk.keep_power();
        match opened {
            Ok(store) => self.check(store),
            // An fsync failed. The process will be restarted.
            Err(SegmentsError::Disk(_)) => Ok(()),
            Err(error) => broken("recovery", format!("the store failed to open: {error}")),
        }
    }

    /// Checks that the store contains all acknowledged data and nothing else.
    fn check(&mut self, mut store: Segments) -> Checked {
        let found = store.current();
        if Some(&*found) == self.unsure.as_ref() {
            self.committed = Manifest::clone(&found);
        } else if *found != self.committed {
            let message = format!(
                "found version {}, but version {} was committed",
                found.number, self.committed.number
            );
            return broken("recovery", message);
        }
        self.unsure = None;
        let kept: BTreeMap<_, _> = store
            .kept()
            .map(|kept| (kept.number, Manifest::clone(kept)))
            .collect();
        for number in std::mem::take(&mut self.unsure_kept) {
            match kept.get(&number) {
                Some(version) => drop(self.kept.insert(number, version.clone())),
                None => drop(self.kept.remove(&number)),
            }
        }
        if kept != self.kept {
            return broken(
                "recovery",
                format!(
                    "retained versions are {:?}, expected {:?}",
                    kept.keys(),
                    self.kept.keys()
                ),
            );
        }
        let mut expected = BTreeSet::new();
        for version in self.kept.values().chain([&self.committed]) {
            expected.extend(version.segments.iter().copied());
        }
        for segment in &expected {
            self.compare(&mut store, *segment)?;
        }
        let mut names: BTreeSet<_> = expected.iter().map(Segment::file_name).collect();
        let there = self
            .machine
            .disk
            .list(Path::new(STORE))
            .expect("there is power");
        names.extend(
            there
                .iter()
                .rfind(|name| name.starts_with("state-"))
                .cloned(),
        );
        if !there.iter().eq(&names) {
            return broken(
                "drafts-left",
                format!("found files {there:?}, expected {names:?}"),
            );
        }
        self.machine
            .trace
            .record(self.machine.now, 0, 1, found.number, there.len() as u64);
        self.store = Some(store);
        Ok(())
    }

    /// Compares a segment with what was written.
    fn compare(&mut self, store: &mut Segments, segment: Segment) -> Checked {
        let content = &self.contents[&segment];
        let from = self.machine.draws.range(0, segment.length + 1);
        let length = self.machine.draws.range(0, MOST_BYTES) as usize;
        let read = (|| {
            let reader = store.read(&mut self.machine.disk, segment)?;
            let read = reader.read(&mut self.machine.disk, from, length);
            let checked = reader.check(&mut self.machine.disk);
            reader.close(&mut self.machine.disk);
            checked?;
            read
        })();
        let end = (from as usize + length).min(content.len());
        match read {
            _ if self.machine.disk.power_failed() => Ok(()),
            Ok(read) if read == content[from as usize..end] => Ok(()),
            Ok(_) => broken(
                "storage",
                format!(
                    "the contents of {} differ from what was written",
                    segment.file_name()
                ),
            ),
            Err(error) => broken("storage", error.to_string()),
        }
    }

    fn write(&mut self, store: &mut Segments, content: &[u8]) -> Result<Segment, SegmentsError> {
        let mut writer = store.create(&mut self.machine.disk)?;
        let piece = self.machine.draws.magnitude(1, MOST_BYTES) as usize;
        for piece in content.chunks(piece) {
            if let Err(error) = writer.write(&mut self.machine.disk, piece) {
                store.abandon(&mut self.machine.disk, writer);
                return Err(error.into());
            }
        }
        store.finish(&mut self.machine.disk, writer)
    }

    /// Commits a mix of existing and new segments. Returns whether the process can continue.
    fn commit(&mut self, store: &mut Segments) -> Result<bool, Violation> {
        // Retry a failed commit.
        let mut segments = match &self.unsure {
            Some(failed) => failed.segments.clone(),
            None => store.current().segments.clone(),
        };
        segments.retain(|_| self.machine.draws.chance(0.8));
        for _ in 0..self.machine.draws.range(0, 4) {
            let (length, first) = (
                self.machine.draws.magnitude(1, MOST_BYTES) - 1,
                self.machine.draws.bits(),
            );
            let byte =
                |at: u64| (first ^ at.wrapping_mul(0x9e37_79b9)).to_le_bytes()[at as usize % 4];
            let content: Vec<u8> = (0..length).map(byte).collect();
            match self.write(store, &content) {
                Ok(segment) => {
                    self.contents.insert(segment, content);
                    segments.push(segment);
                }
                // Nothing has been acknowledged yet.
                Err(_) => return Ok(self.go_on()),
            }
        }
        segments.sort_unstable();
        segments.dedup();
        let new = Manifest {
            number: store.current().number + 1,
            note: self.machine.draws.bits().to_le_bytes().to_vec(),
            segments,
        };
        Ok(
            match store.commit(
                &mut self.machine.disk,
                new.segments.clone(),
                new.note.clone(),
            ) {
                Ok(version) => {
                    self.commits += 1;
                    (self.committed, self.unsure) = (new, None);
                    if self.machine.draws.chance(0.3) {
                        self.readers.push(version);
                    }
                    true
                }
                Err(SegmentsError::Failed) => false,
                Err(SegmentsError::Unknown(segment)) => {
                    broken("storage", format!("{segment} was written but is missing"))?;
                    false
                }
                Err(_) => {
                    self.unsure = Some(new);
                    self.go_on()
                }
            },
        )
    }

    /// Returns whether the process may try to continue after an error, which it may unless the power has failed.
    fn go_on(&mut self) -> bool {
        if self.machine.disk.power_failed() {
            return false;
        }
        self.machine.note("sync-failed");
        true
    }

    /// Retains the current version, or releases a retained one.
    fn keep(&mut self, store: &mut Segments) -> bool {
        let released = self
            .kept
            .keys()
            .next()
            .copied()
            .filter(|_| self.machine.draws.chance(0.6));
        let current = store.current();
        let number = released.unwrap_or(current.number);
        let done = match released {
            Some(number) => store.release(&mut self.machine.disk, number),
            None => store.keep(&mut self.machine.disk, &current),
        };
        match (done, released) {
            (Ok(()), Some(number)) => drop(self.kept.remove(&number)),
            (Ok(()), None) => {
                self.kept.insert(number, Manifest::clone(&current));
                self.machine.note("version-kept");
            }
            (Err(SegmentsError::Failed), _) => return false,
            (Err(_), _) => {
                self.unsure_kept.insert(number);
                // The model adopts the state found at the next start.
                return false;
            }
        }
        true
    }

    /// Reads a version that may have been replaced since.
    fn read(&mut self, store: &mut Segments) -> Checked {
        if self.readers.is_empty() {
            return Ok(());
        }
        let reader = self.machine.draws.range(0, self.readers.len() as u64) as usize;
        let version = self.readers[reader].clone();
        if version.number < store.current().number {
            self.machine.note("read-after-removal");
        }
        for segment in version.segments.clone() {
            self.compare(store, segment)?;
        }
        if self.machine.draws.chance(0.5) {
            drop(version);
            self.readers.swap_remove(reader);
            store.let_go(&mut self.machine.disk);
        }
        Ok(())
    }

    /// Corrupts a byte of a segment, checks that the error names the file, and rewrites it as if from another member's
    /// copy.
    fn damage(&mut self, store: &mut Segments) -> Result<bool, Violation> {
        let segments = store.current().segments.clone();
        if segments.is_empty() {
            return Ok(true);
        }
        let segment = *self.machine.draws.pick(&segments);
        let path = Path::new(STORE).join(segment.file_name());
        let at = 8 + self.machine.draws.range(0, segment.length + 4);
        if self
            .machine
            .disk
            .rot(&path, at, 1 << self.machine.draws.range(0, 8))
            .is_err()
        {
            return Ok(true);
        }
        self.machine.note("damaged");
        let checked = store
            .read(&mut self.machine.disk, segment)
            .and_then(|reader| {
                let checked = reader.check(&mut self.machine.disk);
                reader.close(&mut self.machine.disk);
                checked
            });
        let is_named = matches!(&checked, Err(SegmentsError::Damaged { file, .. }) if *file == segment.file_name());
        // An empty segment has nothing to read.
        if !is_named && segment.length > 0 && !self.machine.disk.power_failed() {
            broken(
                "storage",
                format!("corruption in {} was not detected", segment.file_name()),
            )?;
        }
        let content = self.contents[&segment].clone();
        while !matches!(self.write(store, &content), Ok(written) if written == segment) {
            // Restore the power and retry the repair.
            self.machine.disk.keep_power();
        }
        Ok(true)
    }

    /// Corrupts the newest version list for one start. It must be reported, not skipped.
    fn spoil_state(&mut self) -> Checked {
        if self.committed.number == 0 || !self.machine.draws.chance(0.1) {
            return Ok(());
        }
        let names = self
            .machine
            .disk
            .list(Path::new(STORE))
            .expect("there is power");
        let is_state = |name: &&String| name.starts_with("state-") && !name.ends_with(".tmp");
        let Some(newest) = names.iter().rfind(is_state).cloned() else {
            return broken("recovery", "the version list is missing");
        };
        let path = Path::new(STORE).join(&newest);
        let file = self
            .machine
            .disk
            .open(&path, OpenMode::Read)
            .expect("there is power");
        let length = self.machine.disk.len(file).expect("there is power");
        self.machine.disk.close(file);
        if length == 0 {
            return broken("recovery", format!("{newest} is empty"));
        }
        let (at, mask) = (
            self.machine.draws.range(0, length),
            1 << self.machine.draws.range(0, 8),
        );
        self.machine
            .disk
            .rot(&path, at, mask)
            .expect("it is that long");
        let opened = Segments::open(&mut self.machine.disk, self.options.clone());
        match opened {
            Err(SegmentsError::Damaged { file, .. }) if file == newest => {
                self.unspoil(&path, at, mask)
            }
            // An fsync failed before the file was read.
            Err(SegmentsError::Disk(_)) => self.unspoil(&path, at, mask),
            Err(error) => broken(
                "recovery",
                format!("{newest} is corrupt, but a different error was returned: {error}"),
            ),
            Ok(_) => broken(
                "recovery",
                format!("{newest} is corrupt and was silently skipped"),
            ),
        }
    }

    fn unspoil(&mut self, path: &Path, at: u64, mask: u8) -> Checked {
        self.machine
            .disk
            .rot(path, at, mask)
            .expect("nobody has removed it");
        self.machine.disk.kill();
        Ok(())
    }
}
