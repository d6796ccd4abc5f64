//! `segments`: a store of immutable files. Its machine can lose power at any disk operation, including during recovery.
//!
//! After each start, the store must contain either the last committed version or the one whose commit was in flight,
//! with all its segments intact. No other files may remain, and a corrupt file must be reported by name.

mod corruption;

use holdfast_harness::{Planted, Scenario, planted_bugs};
use holdfast_host::Disk;
use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_replica_harness::machine::{Machine, Stop, Workload};
use holdfast_segments::{Manifest, Options, Segment, Segments, SegmentsError, Version};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::{DiskProfile, Plan},
    steps::Steps,
};
use holdfast_worker::{
    Outcome, Run,
    record::cpu_ns,
    step_log::{abbreviate, mismatch},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The scenario.
pub struct SegmentFiles;

const NAME: &str = "segments";
const STORE: &str = "store";
const IDENTITY: u64 = 7;
/// The maximum segment size: several blocks.
const MAX_BYTES: u64 = 100_000;

const MARKS: &[&str] = &[
    "damaged",
    "killed",
    "power-cut",
    "power-cut-in-a-start",
    "read-after-removal",
    "sync-failed",
    "version-kept",
];

const BUGS: &[Planted] = planted_bugs! {
    "segments" Fast {
        "G1" "names-unsynced" "holdfast-segments",
            "LevelDB issue 189 and others: a new file without an fsync of its directory",
            "a commit does not wait until the directory entries of its segments are durable";
        "G2" "state-unsynced" "holdfast-segments",
            "zero-length files after a rename without fsync, as on ext4 in 2009",
            "the version list is renamed into place before its contents are durable";
        "G3" "found-unsynced" "holdfast-segments",
            "recovery that relies on data that exists only in the page cache",
            "startup uses files that may exist only in the page cache";
        "G4" "pins-ignored" "holdfast-segments",
            "merges that remove files still in use by readers",
            "segments are removed while a reader still pins their version";
        "G5" "older-instead" "holdfast-segments",
            "recovery that mistakes a corrupt file for an incomplete one",
            "a corrupt version list is skipped in favour of the previous one";
        "G6" "synced-again" "holdfast-segments",
            "PostgreSQL's 2018 fsync bug: a retried fsync reports success",
            "an fsync that follows a failed one is trusted";
        "G7" "leftovers-stay" "holdfast-segments",
            "disks that fill up with files from interrupted merges",
            "files from interrupted commits are never removed";
    }
};

impl Scenario for SegmentFiles {
    fn info(&self) -> ScenarioInfo {
        holdfast_worker::info::describe(
            NAME,
            "segments: commits are atomic and durable across power failures",
            &["lost or partial commits", "orphaned files"],
            vec![LaneInfo {
                lane: Lane::Fast,
                default_seeds: 300,
                varies: false,
                marks: MARKS.iter().map(|mark| mark.to_string()).collect(),
                mark_every: MARKS.iter().map(|mark| (mark.to_string(), 20)).collect(),
            }],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        let began = cpu_ns();
        let plan = run.source.steps_plan(NAME);
        let mut world = World::new(&plan, run.timeline.then_some(STORE));
        let count = world.machine.rng.magnitude(40, 300) as u32;
        let broken = world.run(Steps::new(&plan, count)).err();
        world.machine.finish(&plan, began, world.commits, broken)
    }
}

struct World {
    machine: Machine,
    options: Options,
    /// The contents of every segment ever written.
    contents: BTreeMap<Segment, Vec<u8>>,
    /// The last committed version, and one whose commit did not complete.
    committed: Manifest,
    unsure: Option<Manifest>,
    /// The retained versions by number, and those whose retention is unknown.
    retained: BTreeMap<u64, Manifest>,
    maybe_retained: BTreeSet<u64>,
    /// The disk's error count when the process started.
    errors_at_start: u64,
    /// Whether this process has continued after operations failed for lack of power.
    has_survived_cut: bool,
    commits: u64,
}

struct Process {
    store: Segments,
    /// The versions held by readers.
    readers: Vec<Version>,
}

/// Returns the start of a file's name, which identifies it in descriptions.
fn short(file_name: &str) -> &str {
    let is_segment = file_name.starts_with("segment-");
    let start = file_name.get(..14).filter(|_| is_segment);
    start.unwrap_or(file_name)
}

fn name(segment: &Segment) -> String {
    short(&segment.file_name()).to_owned()
}

fn describe(version: &Manifest) -> String {
    let Manifest {
        number,
        note,
        segments,
    } = version;
    format!(
        "version {number} with {} and note {note:?}",
        names(segments)
    )
}

fn names<'a>(segments: impl IntoIterator<Item = &'a Segment>) -> String {
    abbreviate(segments.into_iter().map(name))
}

impl Workload for World {
    type Process = Process;

    const STEP_NS: u64 = 1_000_000;
    const CUT_IN_STEP: f64 = 0.15;

    fn machine(&mut self) -> &mut Machine {
        &mut self.machine
    }

    fn start(&mut self) -> Result<Process, Stop> {
        if self.machine.rng.chance(0.1) && !self.machine.disk.awaits_cut() {
            self.open_with_corrupt_version_list()?;
        }

        self.errors_at_start = self.machine.disk.counts().errors;
        self.has_survived_cut = false;
        self.machine.log.call(|| "open the store".to_owned());
        let opened = Segments::open(&mut self.machine.disk, self.options.clone());
        if self.machine.disk.power_failed() {
            self.machine.note("power-cut-in-a-start");
            return Err(Stop::Failed("the power has failed".to_owned()));
        }
        self.machine.disk.keep_power();

        let mut store = opened.map_err(|error| match error {
            SegmentsError::Disk(_) => Stop::from(error),
            _ => Stop::Broken("recovery", format!("expected an open store, got: {error}")),
        })?;
        self.check_versions(&store)?;
        self.check_files(&mut store)?;
        let readers = Vec::new();
        Ok(Process { store, readers })
    }

    fn step(&mut self, process: &mut Process) -> Result<(), Stop> {
        match self.machine.rng.range(0, 10) {
            0..5 => self.commit(process),
            5 => self.keep(&mut process.store),
            6 => self.corrupt(&mut process.store),
            _ => self.read(process),
        }
    }

    /// A store may reject all changes once a disk operation has failed.
    fn handle_failure(&mut self, _error: &str) -> bool {
        self.has_survived_cut || self.machine.disk.counts().errors > self.errors_at_start
    }
}

impl World {
    fn new(plan: &Plan, lane: Option<&str>) -> World {
        let mut rng = SeededRng::new(plan.seed, Domain::Workload, 0);
        let profile = DiskProfile {
            short_io: if rng.chance(0.5) { 0.05 } else { 0.0 },
            write_back: if rng.chance(0.5) { 0.2 } else { 0.0 },
            sync_error: if rng.chance(0.5) { 0.03 } else { 0.0 },
            ..DiskProfile::default()
        };
        World {
            machine: Machine::new(plan.chance(), rng, &profile, MARKS, lane),
            options: Options {
                directory: PathBuf::from(STORE),
                identity: IDENTITY,
            },
            contents: BTreeMap::new(),
            committed: Manifest::default(),
            unsure: None,
            retained: BTreeMap::new(),
            maybe_retained: BTreeSet::new(),
            errors_at_start: 0,
            has_survived_cut: false,
            commits: 0,
        }
    }

    /// Checks that a store has recovered the current and the retained versions.
    fn check_versions(&mut self, store: &Segments) -> Result<(), Stop> {
        let found = store.current();
        let log = &mut self.machine.log;
        log.result(|| format!("version {}", found.number));
        if Some(&*found) == self.unsure.take().as_ref() {
            self.committed = Manifest::clone(&found);
        } else if *found != self.committed {
            let [expected, got] = [&self.committed, &*found].map(describe);
            let message = format!("expected {expected} after a restart, got {got}");
            return Err(Stop::Broken("recovery", message));
        }

        let retained: BTreeMap<_, _> = store
            .retained()
            .map(|retained| (retained.number, Manifest::clone(retained)))
            .collect();
        for number in std::mem::take(&mut self.maybe_retained) {
            match retained.get(&number) {
                Some(version) => drop(self.retained.insert(number, version.clone())),
                None => drop(self.retained.remove(&number)),
            }
        }
        if retained != self.retained {
            let [expected, got] =
                [&self.retained, &retained].map(|all| Vec::from_iter(all.values().map(describe)));
            let message = format!("the retained versions: {}", mismatch(&expected, &got));
            return Err(Stop::Broken("recovery", message));
        }
        Ok(())
    }

    /// Checks that the directory contains all acknowledged data and nothing else.
    fn check_files(&mut self, store: &mut Segments) -> Result<(), Stop> {
        let versions = self.retained.values().chain([&self.committed]);
        let segments = BTreeSet::from_iter(versions.flat_map(|version| version.segments.clone()));
        for segment in &segments {
            self.compare(store, *segment)?;
        }

        let found = self.machine.disk.list(Path::new(STORE))?;
        let newest_list = found.iter().rfind(|name| name.starts_with("state-"));
        let mut expected: BTreeSet<_> = segments.iter().map(Segment::file_name).collect();
        expected.extend(newest_list.cloned());
        if !found.iter().eq(&expected) {
            let expected = Vec::from_iter(expected.iter().map(|file| short(file)));
            let got = Vec::from_iter(found.iter().map(|file| short(file)));
            let difference = mismatch(&expected, &got);
            let message = format!("the files after a restart: {difference}");
            return Err(Stop::Broken("drafts-left", message));
        }

        let Machine { trace, now, .. } = &mut self.machine;
        trace.record(*now, 0, 1, self.committed.number, found.len() as u64);
        Ok(())
    }

    /// Compares a random part of a segment with what was written.
    fn compare(&mut self, store: &mut Segments, segment: Segment) -> Result<(), Stop> {
        let Machine { disk, rng, .. } = &mut self.machine;
        let from = rng.range(0, segment.length + 1);
        let length = rng.range(0, MAX_BYTES) as usize;
        let read = store.read(disk, segment).and_then(|reader| {
            let read = reader.read(disk, from, length);
            let checked = reader.check(disk);
            reader.close(disk);
            checked.and(read)
        });

        let expected = &self.contents[&segment][from as usize..];
        let expected = &expected[..length.min(expected.len())];
        let problem = match read {
            _ if disk.power_failed() => return Ok(()),
            Ok(read) if read == expected => return Ok(()),
            Ok(read) => mismatch(expected, &read),
            Err(error) => format!("expected {} bytes, got: {error}", expected.len()),
        };
        let message = format!("{} from byte {from}: {problem}", name(&segment));
        Err(Stop::Broken("storage", message))
    }

    fn write(&mut self, store: &mut Segments, content: &[u8]) -> Result<Segment, SegmentsError> {
        let Machine { disk, rng, .. } = &mut self.machine;
        let chunk_bytes = rng.magnitude(1, MAX_BYTES) as usize;
        let mut writer = store.create(disk)?;
        for chunk in content.chunks(chunk_bytes) {
            if let Err(error) = writer.write(disk, chunk) {
                store.abandon(disk, writer);
                return Err(error.into());
            }
        }
        store.finish(disk, writer)
    }

    /// Commits a mix of existing and new segments.
    fn commit(&mut self, process: &mut Process) -> Result<(), Stop> {
        let store = &mut process.store;
        let Machine { rng, log, .. } = &mut self.machine;
        let contents = Vec::from_iter((0..rng.range(0, 4)).map(|_| draw_content(rng)));
        let note = rng.bits().to_le_bytes().to_vec();
        let is_pinned = rng.chance(0.3);
        // Retry a failed commit.
        let base = self.unsure.as_ref().unwrap_or(&self.committed);
        let (mut segments, dropped): (Vec<Segment>, Vec<Segment>) =
            base.segments.iter().partition(|_| rng.chance(0.8));
        log.call(|| {
            let lengths = Vec::from_iter(contents.iter().map(Vec::len));
            let dropped = names(&dropped);
            format!("commit: add segments of {lengths:?} bytes, drop {dropped}")
        });

        for content in contents {
            let segment = match self.write(store, &content) {
                Ok(segment) => segment,
                Err(error) => return self.tolerate(&error),
            };
            self.machine.log.result(|| name(&segment));
            self.contents.insert(segment, content);
            segments.push(segment);
        }
        segments.sort_unstable();
        segments.dedup();

        let new = Manifest {
            number: store.current().number + 1,
            note,
            segments,
        };
        let Machine { disk, log, .. } = &mut self.machine;
        match store.commit(disk, new.segments.clone(), new.note.clone()) {
            Ok(version) => {
                let pin = if is_pinned {
                    ", pinned by a reader"
                } else {
                    ""
                };
                log.result(|| format!("version {}{pin}", version.number));
                process.readers.extend(is_pinned.then_some(version));
                self.commits += 1;
                self.committed = new;
                self.unsure = None;
                Ok(())
            }
            Err(error @ SegmentsError::Failed) => Err(error.into()),
            Err(SegmentsError::Unknown(segment)) => {
                let message = format!("expected a commit, got that {segment} is unknown");
                Err(Stop::Broken("storage", message))
            }
            Err(error) => {
                self.unsure = Some(new);
                self.tolerate(&error)
            }
        }
    }

    /// Lets the process continue after an error that a failed fsync explains.
    fn tolerate(&mut self, error: &SegmentsError) -> Result<(), Stop> {
        let message = error.to_string();
        if self.machine.disk.power_failed() || !self.handle_failure(&message) {
            return Err(Stop::Failed(message));
        }
        self.machine.note("sync-failed");
        self.machine.log.result(|| format!("error: {message}"));
        Ok(())
    }

    /// Retains the current version, or releases a retained one.
    fn keep(&mut self, store: &mut Segments) -> Result<(), Stop> {
        let Machine { disk, rng, log, .. } = &mut self.machine;
        let oldest = self.retained.keys().next().copied();
        let released = oldest.filter(|_| rng.chance(0.6));
        let current = store.current();
        let number = released.unwrap_or(current.number);
        let verb = released.map_or("retain", |_| "release");
        log.call(|| format!("{verb} version {number}"));

        let result = match released {
            Some(number) => store.release(disk, number),
            None => store.keep(disk, &current),
        };
        if let Err(error) = result {
            if !matches!(error, SegmentsError::Failed) {
                // The model adopts the state found at the next start.
                self.maybe_retained.insert(number);
            }
            return Err(error.into());
        }

        if released.is_some() {
            self.retained.remove(&number);
        } else {
            self.retained.insert(number, Manifest::clone(&current));
            self.machine.note("version-kept");
        }
        Ok(())
    }

    /// Reads a version that may have been replaced since.
    fn read(&mut self, process: &mut Process) -> Result<(), Stop> {
        let Process { store, readers } = process;
        if readers.is_empty() {
            return Ok(());
        }
        let Machine { rng, log, .. } = &mut self.machine;
        let reader = rng.range(0, readers.len() as u64) as usize;
        let is_last_read = rng.chance(0.5);
        let number = readers[reader].number;
        let segments = readers[reader].segments.clone();
        log.call(|| format!("read pinned version {number}: {}", names(&segments)));

        if number < store.current().number {
            self.machine.note("read-after-removal");
        }
        for segment in segments {
            self.compare(store, segment)?;
        }
        if is_last_read {
            readers.swap_remove(reader);
            store.let_go(&mut self.machine.disk);
            self.machine.log.result(|| "unpinned".to_owned());
        }
        Ok(())
    }
}

fn draw_content(rng: &mut SeededRng) -> Vec<u8> {
    let length = rng.magnitude(1, MAX_BYTES) - 1;
    let first = rng.bits();
    let byte = |at: u64| (first ^ at.wrapping_mul(0x9e37_79b9)).to_le_bytes()[at as usize % 4];
    (0..length).map(byte).collect()
}
