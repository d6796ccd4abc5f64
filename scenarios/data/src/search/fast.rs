//! One replica of the indexes, on a disk that can lose power at any operation.

use super::{
    INDEX, NAME,
    model::{History, Note, ORDERS, Pages, Query, definition, extension},
    reader::Reader,
};
use holdfast_fulltext::{
    Action, Command, Done, Effect, Error, ErrorKind, ExtendedCommand, Merge, Merged, Store,
    StoreOptions, Write, reading,
};
use holdfast_host::{Disk, UnixTime, read_file};
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_replica_harness::machine::{Machine, Stop, Workload};
use holdfast_search::{Indexes, IndexesOptions};
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, SeededRng},
    plan::{DiskProfile, Plan},
    steps::Steps,
    trace::content_hash,
};
use holdfast_worker::{
    Outcome, Run,
    record::cpu_ns,
    step_log::{abbreviate, mismatch},
};
use std::path::Path;

pub(super) const MARKS: &[&str] = &[
    "copied",
    "damage-found",
    "earlier-version-read",
    "killed",
    "merged",
    "nearest-found",
    "nested-found",
    "pinned-beyond-history",
    "power-cut",
    "version-expired",
    "written-during-merge",
];

const STEP_NS: u64 = 100_000_000;
const DIRECTORY: &str = "indexes";
const NOW: UnixTime = UnixTime::from_nanos(0);
/// Longer than any run, in milliseconds.
const FOR_EVER: i64 = 1 << 40;
/// The first byte of an [`ExtendedCommand`] in the log.
const EXTENDED: u8 = 127;

/// Runs one seed or plan.
pub(super) fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let mut world = World::new(&plan, run.timeline.then_some(DIRECTORY));
    let count = world.machine.rng.magnitude(80, 400) as u32;

    let history = format!("{}ms", world.history_ns / 1_000_000);
    world.append(
        &Command::Create(INDEX.into(), definition(&history)),
        Vec::new(),
    );
    let broken = world.run(Steps::new(&plan, count)).err();
    world
        .machine
        .finish(&plan, began, world.history.newest(), broken)
}

/// The state that is lost when the process exits.
struct Process {
    indexes: Indexes,
    begun: Option<Merge>,
    merged: Option<Merged>,
}

struct World {
    machine: Machine,
    profile: DiskProfile,
    options: IndexesOptions,
    /// Each command with its expected effects. `None` marks a document that must be rejected.
    log: Vec<(DiskCommand, Vec<Option<Effect>>)>,
    /// The index of the last command known to be durable.
    persisted: u64,
    history: History,
    /// The time at which each version was replaced by the next.
    replaced: Vec<u64>,
    history_ns: u64,
    /// The number of distinct document ids.
    ids: u64,
    /// The open readers. Each keeps its slot, so that removing a step does not affect the others.
    readers: [Option<Reader>; 5],
    is_corrupt: bool,
    /// Whether the index has the fields of [`extension`].
    is_extended: bool,
}

impl Workload for World {
    type Process = Process;

    const STEP_NS: u64 = STEP_NS;
    const CUT_IN_STEP: f64 = 0.1;

    fn machine(&mut self) -> &mut Machine {
        &mut self.machine
    }

    fn start(&mut self) -> Result<Process, Stop> {
        for reader in self.readers.iter_mut().flatten() {
            reader.view = None;
        }
        let Machine { disk, log, .. } = &mut self.machine;
        log.call(|| "open the indexes and replay the log".to_owned());
        let mut indexes = Indexes::open(disk, self.options.clone())?;
        let applied = indexes.applied();
        log.result(|| format!("recovered entry {applied} of {}", self.log.len()));
        if applied < self.persisted {
            let persisted = self.persisted;
            let message = format!("expected the {persisted} persisted entries, got {applied}");
            return Err(Stop::Broken("recovery", message));
        }

        self.catch_up(&mut indexes)?;
        let mut everything = Reader::new(Pages::new(Query::All, "_doc"));
        everything.pages.version = self.history.newest();
        self.turn_page(&mut indexes, &mut everything, 10)?;
        Ok(Process {
            indexes,
            begun: None,
            merged: None,
        })
    }

    fn step(&mut self, process: &mut Process) -> Result<(), Stop> {
        match self.machine.rng.range(0, 200) {
            0..55 => self.write_batch(process),
            55..80 => self.merge(process),
            80..95 => (0..3).try_for_each(|_| self.merge(process)),
            95..105 => self.persist(&mut process.indexes),
            105..107 => self.copy(process),
            107 => self.spoil(),
            108..111 if !self.is_extended => self.extend(&mut process.indexes),
            _ => self.read(&mut process.indexes),
        }
    }

    /// Replaces the disk once the process has reported a file that was corrupted on purpose.
    fn handle_failure(&mut self, error: &str) -> bool {
        if !self.is_corrupt || !error.contains("is corrupt") {
            return false;
        }
        self.machine.note("damage-found");
        self.machine.log.call(|| "replace the disk".to_owned());
        self.machine.disk = SimDisk::new(self.machine.rng.bits(), 0, &self.profile);
        self.is_corrupt = false;
        self.persisted = 0;
        true
    }
}

impl World {
    fn new(plan: &Plan, lane: Option<&str>) -> World {
        let mut rng = SeededRng::new(plan.seed, Domain::Workload, 0);
        let mut sometimes = |rate| if rng.chance(0.4) { rate } else { 0.0 };
        let profile = DiskProfile {
            short_io: sometimes(0.05),
            write_back: sometimes(0.2),
            sync_error: sometimes(0.01),
            ..DiskProfile::default()
        };
        let [cache_bytes, buffer_bytes, small_bytes] =
            [1 << 22, 1 << 18, 1 << 14].map(|max| rng.magnitude(256, max) as usize);
        let mut store = StoreOptions {
            cache_bytes,
            buffer_bytes,
            small_bytes,
            fan: rng.range(2, 5) as usize,
            ..StoreOptions::new(DIRECTORY.into(), 7)
        };
        if plan.tight {
            store.buffer_bytes = 256;
            store.fan = 2;
        }
        World {
            options: IndexesOptions {
                store,
                repairs: true,
            },
            log: Vec::new(),
            persisted: 0,
            history: History::default(),
            replaced: Vec::new(),
            history_ns: STEP_NS * rng.pick(&[0, 10, 10, 40, 1000]),
            ids: rng.magnitude(10, 1500),
            readers: Default::default(),
            is_corrupt: false,
            is_extended: false,
            machine: Machine::new(plan.chance(), rng, &profile, MARKS, lane),
            profile,
        }
    }

    fn write_batch(&mut self, process: &mut Process) -> Result<(), Stop> {
        if process.begun.is_some() || process.merged.is_some() {
            self.machine.note("written-during-merge");
        }
        // A tiny buffer seals a segment per document. Thousands of those, replayed at each restart, would take minutes.
        let buffer_limit = self.options.store.buffer_bytes as u64 / 16;
        let max_count = buffer_limit.min(self.ids / 4 + 2);
        let count = self.machine.rng.magnitude(1, max_count);
        let (writes, effects): (Vec<_>, _) = (0..count).map(|_| self.write()).unzip();
        let log = &mut self.machine.log;
        log.call(|| format!("write {}", abbreviate(writes.iter().map(describe))));

        self.append(&Command::Write(writes), effects);
        self.catch_up(&mut process.indexes)?;
        let log = &mut self.machine.log;
        log.result(|| format!("version {}", self.history.newest()));
        Ok(())
    }

    fn persist(&mut self, indexes: &mut Indexes) -> Result<(), Stop> {
        let Machine { disk, log, .. } = &mut self.machine;
        log.call(|| format!("persist up to entry {}", indexes.applied()));
        indexes.persist(disk, NOW)?;
        self.persisted = indexes.applied();
        Ok(())
    }

    fn extend(&mut self, indexes: &mut Indexes) -> Result<(), Stop> {
        self.machine
            .log
            .call(|| "upgrade, and add nested objects and vectors".to_owned());
        let mappings = serde_json::json!({"mappings": extension()}).to_string();
        for command in [
            ExtendedCommand::Upgrade,
            ExtendedCommand::Define(INDEX.into(), mappings),
        ] {
            self.append(&(EXTENDED, command), Vec::new());
        }
        self.is_extended = true;
        self.catch_up(indexes).map(drop)
    }

    fn append(&mut self, command: &impl serde::Serialize, effects: Vec<Option<Effect>>) {
        let payload = postcard::to_vec(command).expect("commands encode").into();
        self.log.push((
            DiskCommand {
                index: self.log.len() as u64 + 1,
                time: self.machine.now,
                payload,
            },
            effects,
        ));
    }

    /// Applies the commands that a replica lacks. Returns the result of the last.
    fn catch_up(&mut self, indexes: &mut Indexes) -> Result<Done, Stop> {
        let mut done = Done::default();
        for (command, expected) in &self.log[indexes.applied() as usize..] {
            let outcome =
                indexes.apply(&mut self.machine.disk, NOW, std::slice::from_ref(command))?;
            done = postcard::from_bytes::<Result<Done, Error>>(&outcome[0])??;
            let effects: Vec<_> = done
                .written
                .iter()
                .map(|written| Some(written.as_ref().ok()?.effect))
                .collect();
            if effects != *expected {
                let difference = mismatch(expected, &effects);
                let message = format!("the effects of entry {}: {difference}", command.index);
                return Err(Stop::Broken("register", message));
            }
        }
        Ok(done)
    }

    fn write(&mut self) -> (Write, Option<Effect>) {
        let rng = &mut self.machine.rng;
        let id = format!("n{}", rng.range(0, self.ids));
        let note = Note::draw(rng, self.is_extended);
        let resize = Action::Update(serde_json::json!({"size": note.size}).to_string(), None);
        let (action, effect, new) = match (rng.range(0, 20), self.history.get(&id).cloned()) {
            (0, _) => (
                Action::Put(r#"{"text":"sea","remark":7,"size":"many"}"#.into()),
                None,
                None,
            ),
            (1..5, None) => (Action::Delete, Some(Effect::NotFound), None),
            (1..7, Some(_)) => (Action::Delete, Some(Effect::Deleted), Some(None)),
            (7..10, Some(old)) if old.size == note.size => (resize, Some(Effect::Unchanged), None),
            (7..10, Some(mut old)) => {
                old.size = note.size;
                (resize, Some(Effect::Updated), Some(Some(old)))
            }
            (10, Some(_)) => (Action::Create(note.json()), None, None),
            (_, old) => (
                Action::Put(note.json()),
                Some(old.map_or(Effect::Created, |_| Effect::Updated)),
                Some(Some(note)),
            ),
        };
        self.history.0.extend(new.map(|new| (id.clone(), new)));
        self.replaced.resize(self.history.0.len(), self.machine.now);
        (
            Write {
                index: INDEX.into(),
                id: Some(id),
                action,
                if_version: None,
            },
            effect,
        )
    }

    /// Runs the next of a merge's three steps.
    fn merge(&mut self, process: &mut Process) -> Result<(), Stop> {
        let Machine { disk, log, .. } = &mut self.machine;
        if let Some(merged) = process.merged.take() {
            log.call(|| "finish the merge".to_owned());
            process
                .indexes
                .work(disk, |store, disk| store.finish_merge(disk, merged))?;
            self.machine.note("merged");
        } else if let Some(merge) = process.begun.take() {
            log.call(|| "write the merged segment".to_owned());
            process.merged = Some(merge.run(disk));
        } else {
            log.call(|| "begin a merge".to_owned());
            process.begun = process.indexes.work(disk, Store::begin_merge)?;
            if process.begun.is_none() {
                log.result(|| "nothing to merge".to_owned());
            }
        }
        Ok(())
    }

    /// Replaces the replica's files with those of another replica, which applied the whole log at once and so has
    /// different segments.
    fn copy(&mut self, process: &mut Process) -> Result<(), Stop> {
        let log = &mut self.machine.log;
        log.call(|| "install a snapshot of another replica".to_owned());
        let mut disk = SimDisk::new(0, 1, &DiskProfile::default());
        // The other replica has no planted bug.
        let correct = holdfast_planted::select(None);
        let mut other = Indexes::open(
            &mut disk,
            IndexesOptions {
                store: StoreOptions::new(DIRECTORY.into(), 7),
                repairs: false,
            },
        )?;
        other.apply(
            &mut disk,
            NOW,
            &self
                .log
                .iter()
                .map(|(command, _)| command.clone())
                .collect::<Vec<_>>(),
        )?;
        drop(correct);
        let directory = Path::new(DIRECTORY);
        self.machine
            .install_snapshot(&mut process.indexes, directory, &mut other, &mut disk)?;
        self.persisted = other.applied();
        self.machine.note("copied");
        Ok(())
    }

    /// Flips a bit in a file. Afterwards, every query must return a correct result or report the corruption.
    fn spoil(&mut self) -> Result<(), Stop> {
        let Machine { disk, rng, log, .. } = &mut self.machine;
        let names: Vec<String> = disk
            .list(Path::new(DIRECTORY))?
            .into_iter()
            .filter(|name| name.starts_with("segment-"))
            .collect();
        if !names.is_empty() {
            let path = Path::new(DIRECTORY).join(rng.pick(&names));
            let length = read_file(disk, &path, u64::MAX)?.len() as u64;
            self.is_corrupt = true;
            log.call(|| format!("flip a bit in {}", path.display()));
            disk.rot(&path, rng.range(8, length), 1 << rng.range(0, 8))?;
        }
        Ok(())
    }

    fn new_reader(&mut self, indexes: &mut Indexes) -> Result<Reader, Stop> {
        let Machine { rng, log, .. } = &mut self.machine;
        let newest = self.history.newest();
        let query = if self.is_extended && rng.chance(0.25) {
            Query::draw_extended(rng)
        } else {
            Query::draw(rng, 3, 2)
        };
        let mut reader = Reader::new(Pages::new(query, rng.pick::<&str>(&ORDERS)));
        reader.pages.version = newest;

        match rng.range(0, 4) {
            0 => reader.pages.version = newest.saturating_sub(rng.magnitude(1, newest + 2)),
            1 => {
                log.call(|| format!("pin version {newest}"));
                self.append(&Command::Pin(INDEX.into(), FOR_EVER), Vec::new());
                reader.pin = self.catch_up(indexes)?.pins.pop();
            }
            _ => {}
        }
        Ok(reader)
    }

    /// Fetches the next page for a new or an existing reader.
    fn read(&mut self, indexes: &mut Indexes) -> Result<(), Stop> {
        let rng = &mut self.machine.rng;
        let slot = rng.range(0, self.readers.len() as u64) as usize;
        let keeps_view = rng.chance(0.3);
        let continues = rng.chance(0.75);
        let mut reader = match self.readers[slot].take() {
            Some(reader) => reader,
            None => self.new_reader(indexes)?,
        };
        reader.view.take_if(|_| !keeps_view);

        let max_size = 4 + 3 * reader.pages.hits.len() as u64;
        let size = self.machine.rng.magnitude(1, max_size) as usize;
        let has_more = self.turn_page(indexes, &mut reader, size)?;
        if has_more && continues {
            self.readers[slot] = Some(reader);
        } else if let Some(pin) = reader.pin {
            self.machine.log.result(|| "unpinned".to_owned());
            self.append(&Command::Unpin(Some(vec![pin])), Vec::new());
            self.catch_up(indexes)?;
        }
        Ok(())
    }

    /// Fetches and checks a page. Returns whether the reader can fetch another.
    fn turn_page(
        &mut self,
        indexes: &mut Indexes,
        reader: &mut Reader,
        size: usize,
    ) -> Result<bool, Stop> {
        let version = reader.pages.version;
        let replaced = self.replaced.get(version as usize).copied();
        let is_old = replaced.is_some_and(|at| at + self.history_ns <= self.machine.now);
        let Machine { disk, log, .. } = &mut self.machine;
        log.call(|| {
            let Pages {
                query, order, hits, ..
            } = &reader.pages;
            let skipped = hits.len();
            format!("search {query} by {order} at version {version}, {size} hits after {skipped}")
        });

        let turned = indexes.work(disk, |store, disk| {
            let view = match (reader.view.take(), reader.pin) {
                (Some(view), _) => view,
                (_, Some(pin)) => store.pinned(disk, pin)?.0.remove(0),
                _ => store.view(disk, INDEX, replaced.map(|_| version))?,
            };
            reading(disk, || reader.turn_page(view, size))
        });
        match turned {
            Err(error) if error.kind == ErrorKind::Expired && is_old && reader.pin.is_none() => {
                log.result(|| "expired".to_owned());
                self.machine.note("version-expired");
                return Ok(false);
            }
            Err(error) if error.kind != ErrorKind::Storage => {
                let message = format!("expected a page of version {version}, got: {error}");
                return Err(Stop::Broken("refusal", message));
            }
            turned => turned?,
        }
        log.result(|| reader.pages.to_string());
        let checked = self.history.check(&reader.pages);
        checked.map_err(|message| Stop::Broken("model", message))?;

        let scores = Vec::from_iter(reader.pages.hits.iter().map(|hit| hit.1.to_bits()));
        let Machine { trace, now, .. } = &mut self.machine;
        trace.record(*now, 0, 1, version, content_hash(&scores));
        match reader.pages.query {
            _ if scores.is_empty() => {}
            Query::Parts(..) => self.machine.note("nested-found"),
            Query::Nearest(..) => self.machine.note("nearest-found"),
            _ => {}
        }
        if is_old && reader.pin.is_some() {
            self.machine.note("pinned-beyond-history");
        } else if replaced.is_some() {
            self.machine.note("earlier-version-read");
        }
        Ok(!reader.pages.is_whole)
    }
}

fn describe(write: &Write) -> String {
    let verb = match write.action {
        Action::Put(_) => "put",
        Action::Create(_) => "create",
        Action::Update(..) => "update",
        Action::Delete => "delete",
    };
    format!("{verb} {}", write.id.as_deref().unwrap_or_default())
}
