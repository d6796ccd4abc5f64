//! One replica of the indexes, on a disk that can lose power at any operation.

use super::{
    INDEX, NAME,
    model::{History, Note, ORDERS, Question, Told, definition},
    reader::Reader,
};
use crate::{
    Outcome, Run,
    machine::{Machine, held_bytes},
    record::{Stepped, cpu_ns, in_fast_lane, own_bug},
};
use holdfast_host::{Disk, UnixTime, read_file, write_durably};
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_search::{
    Indexes, IndexesOptions,
    fulltext::{
        Action, Command, Done, Effect, Error, ErrorKind, Merge, Merged, Mutant, Store,
        StoreOptions, Write, reading,
    },
};
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    disk::SimDisk,
    draw::{Domain, Draws},
    plan::{DiskProfile, FaultPlan},
    trace::content_hash,
};
use std::path::Path;

pub(super) const MARKS: &[&str] = &[
    "copied",
    "damage-found",
    "earlier-version-read",
    "killed",
    "merged",
    "pinned-beyond-history",
    "power-cut",
    "version-expired",
    "written-during-merge",
];

const STEP_NS: u64 = 100_000_000;
const FOLDER: &str = "indexes";
const NOW: UnixTime = UnixTime::from_nanos(0);
/// Longer than any run, in milliseconds.
const FOR_EVER: i64 = 1 << 40;

/// The reason why a step did not complete.
enum Stop {
    /// A storage failure, which terminates the process.
    Failed(String),
    Broken(&'static str, String),
}

impl<E: std::error::Error> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Failed(error.to_string())
    }
}

/// Runs one seed.
pub(super) fn run(run: &Run) -> Outcome {
    let (began, seed) = (cpu_ns(), run.source.seed());
    let mut world = World::new(
        seed,
        own_bug(run, &Mutant::ALL, |bug| bug as u8),
        run.timeline.then_some(FOLDER),
    );
    let steps = world.machine.draws.magnitude(80, 400);
    let broken = without_panic(|| world.run(steps)).err();
    let Machine {
        now, marks, trace, ..
    } = world.machine;
    let ended = Stepped {
        now,
        operations: world.history.newest(),
        marks: marks.counts(),
        trace,
        broken,
    };
    in_fast_lane(
        NAME,
        &FaultPlan::quiet(NAME, seed, 1, steps * STEP_NS),
        began,
        ended,
    )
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
    readers: Vec<Reader>,
    is_damaged: bool,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, lane: Option<&str>) -> World {
        let mut draws = Draws::new(seed, Domain::Workload, 0);
        let mut sometimes = |rate| if draws.chance(0.4) { rate } else { 0.0 };
        let profile = DiskProfile {
            short_io: sometimes(0.05),
            write_back: sometimes(0.2),
            sync_error: sometimes(0.01),
            ..DiskProfile::default()
        };
        let [cache_bytes, buffer_bytes, small_bytes] =
            [1 << 22, 1 << 18, 1 << 14].map(|most| draws.magnitude(256, most) as usize);
        let store = StoreOptions {
            cache_bytes,
            buffer_bytes,
            small_bytes,
            fan: draws.range(2, 5) as usize,
            mutant,
            ..StoreOptions::new(FOLDER.into(), 7)
        };
        World {
            options: IndexesOptions { store, mends: true },
            log: Vec::new(),
            persisted: 0,
            history: History::default(),
            replaced: Vec::new(),
            history_ns: STEP_NS * draws.pick(&[0, 10, 10, 40, 1000]),
            ids: draws.magnitude(10, 1500),
            readers: Vec::new(),
            is_damaged: false,
            machine: Machine::new(seed, draws, &profile, MARKS, lane),
            profile,
        }
    }

    fn run(&mut self, steps: u64) -> Result<(), Violation> {
        self.append(
            &Command::Create(
                INDEX.into(),
                definition(&format!("{}ms", self.history_ns / 1_000_000)),
            ),
            Vec::new(),
        );
        let mut process = None;
        for _ in 0..steps {
            self.machine.now += STEP_NS;
            if self.machine.draws.chance(0.1) {
                self.machine
                    .disk
                    .cut_after(self.machine.draws.magnitude(1, 60) - 1);
            }
            let errors = self.machine.disk.counts().errors;
            let done = match &mut process {
                Some(process) => self.step(process),
                None => self.start().map(|started| process = Some(started)),
            };
            let is_cut = self.machine.disk.power_failed();
            match done {
                Err(Stop::Broken(property, message)) => {
                    return Err(Violation::new(property, message).at(0));
                }
                _ if is_cut => {}
                Ok(()) if self.machine.draws.chance(0.99) => {
                    self.machine.disk.keep_power();
                    continue;
                }
                Err(Stop::Failed(why)) if self.is_damaged && why.contains("is corrupt") => {
                    self.replace_disk()
                }
                Err(Stop::Failed(why)) if self.machine.disk.counts().errors == errors => {
                    return Err(Violation::new(
                        "storage",
                        format!("failure without an injected disk fault: {why}"),
                    )
                    .at(0));
                }
                Ok(()) | Err(Stop::Failed(_)) => {}
            }
            process = None;
            self.readers
                .iter_mut()
                .for_each(|reader| reader.view = None);
            self.machine.end();
        }
        Ok(())
    }

    fn start(&mut self) -> Result<Process, Stop> {
        let mut indexes = Indexes::open(&mut self.machine.disk, self.options.clone())?;
        if indexes.applied() < self.persisted {
            return Err(Stop::Broken(
                "recovery",
                format!(
                    "the indexes recovered at entry {}, but {} entries were persisted",
                    indexes.applied(),
                    self.persisted
                ),
            ));
        }
        self.catch_up(&mut indexes).map(|_| Process {
            indexes,
            begun: None,
            merged: None,
        })
    }

    fn step(&mut self, process: &mut Process) -> Result<(), Stop> {
        let indexes = &mut process.indexes;
        match self.machine.draws.range(0, 200) {
            0..55 => {
                if process.begun.is_some() || process.merged.is_some() {
                    self.machine.note("written-during-merge");
                }
                let (writes, effects) = (0..self.machine.draws.magnitude(1, self.ids / 4 + 2))
                    .map(|_| self.write())
                    .unzip();
                self.append(&Command::Write(writes), effects);
                self.catch_up(indexes).map(drop)
            }
            55..95 => self.merge(process),
            95..105 => Ok(indexes
                .persist(&mut self.machine.disk, NOW)
                .map(|()| self.persisted = indexes.applied())?),
            105..107 => self.copy(process),
            107 => self.spoil(),
            _ => self.read(indexes),
        }
    }

    fn append(&mut self, command: &Command, effects: Vec<Option<Effect>>) {
        let payload = postcard::to_stdvec(command)
            .expect("commands encode")
            .into();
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
                return Err(Stop::Broken(
                    "register",
                    format!(
                        "entry {} has effects {effects:?}, expected {expected:?}",
                        command.index
                    ),
                ));
            }
        }
        Ok(done)
    }

    fn write(&mut self) -> (Write, Option<Effect>) {
        let draws = &mut self.machine.draws;
        let (id, note) = (format!("n{}", draws.range(0, self.ids)), Note::draw(draws));
        let resize = Action::Update(serde_json::json!({"size": note.size}).to_string(), None);
        let (action, effect, new) = match (draws.range(0, 20), self.history.get(&id).cloned()) {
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
        let disk = &mut self.machine.disk;
        if let Some(merged) = process.merged.take() {
            process
                .indexes
                .work(disk, |store, disk| store.finish_merge(disk, merged))?;
            self.machine.note("merged");
        } else if let Some(merge) = process.begun.take() {
            process.merged = Some(merge.run(disk));
        } else {
            process.begun = process.indexes.work(disk, Store::begin_merge)?;
        }
        Ok(())
    }

    /// Replaces the replica's files with those of another replica, which applied the whole log at once and so has
    /// different segments.
    fn copy(&mut self, process: &mut Process) -> Result<(), Stop> {
        let mut disk = SimDisk::new(0, 1, &DiskProfile::default());
        let mut other = Indexes::open(
            &mut disk,
            IndexesOptions {
                store: StoreOptions::new(FOLDER.into(), 7),
                mends: false,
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
        if other.content_hash(&mut disk, NOW)?
            != process.indexes.content_hash(&mut self.machine.disk, NOW)?
        {
            return Err(Stop::Broken(
                "convergence",
                "another replica reached a different state from the same log".into(),
            ));
        }
        let sent = held_bytes(&other.hold(&mut disk, NOW, Path::new(""))?, &mut disk)?;
        write_durably(&mut self.machine.disk, Path::new(FOLDER), "received", &sent)?;
        process.indexes.replace(
            &mut self.machine.disk,
            NOW,
            &Path::new(FOLDER).join("received"),
        )?;
        self.persisted = other.applied();
        self.machine.note("copied");
        Ok(())
    }

    /// Flips a bit in a file. Afterwards, every query must return a correct result or report the corruption.
    fn spoil(&mut self) -> Result<(), Stop> {
        let Machine { disk, draws, .. } = &mut self.machine;
        let names: Vec<String> = disk
            .list(Path::new(FOLDER))?
            .into_iter()
            .filter(|name| name.starts_with("segment-"))
            .collect();
        if !names.is_empty() {
            let path = Path::new(FOLDER).join(draws.pick(&names));
            let length = read_file(disk, &path, u64::MAX)?.len() as u64;
            self.is_damaged = true;
            disk.rot(&path, draws.range(8, length), 1 << draws.range(0, 8))?;
        }
        Ok(())
    }

    fn replace_disk(&mut self) {
        self.machine.note("damage-found");
        self.machine.disk = SimDisk::new(self.machine.draws.bits(), 0, &self.profile);
        (self.is_damaged, self.persisted) = (false, 0);
    }

    fn new_reader(&mut self, indexes: &mut Indexes) -> Result<Reader, Stop> {
        let (draws, newest) = (&mut self.machine.draws, self.history.newest());
        let told = Told {
            version: newest,
            ..Told::new(Question::draw(draws, 3, 2), draws.pick::<&str>(&ORDERS))
        };
        let mut reader = Reader {
            told,
            pin: None,
            view: None,
            after: Vec::new(),
        };
        match draws.range(0, 4) {
            0 => reader.told.version = newest.saturating_sub(draws.magnitude(1, newest + 2)),
            1 => {
                self.append(&Command::Pin(INDEX.into(), FOR_EVER), Vec::new());
                reader.pin = self.catch_up(indexes)?.pins.pop();
            }
            _ => {}
        }
        Ok(reader)
    }

    /// Fetches the next page for one reader.
    fn read(&mut self, indexes: &mut Indexes) -> Result<(), Stop> {
        let place = self.machine.draws.range(0, 5) as usize;
        let mut reader = if place < self.readers.len() {
            self.readers.remove(place)
        } else {
            self.new_reader(indexes)?
        };
        let replaced = self.replaced.get(reader.told.version as usize).copied();
        let is_old = replaced.is_some_and(|at| at + self.history_ns <= self.machine.now);
        let Machine { disk, draws, .. } = &mut self.machine;
        let (kept, size) = (
            reader.view.take().filter(|_| draws.chance(0.3)),
            draws.magnitude(1, 4 + 3 * reader.told.hits.len() as u64) as usize,
        );
        let turned = indexes.work(disk, |store, disk| {
            let view = match (kept, reader.pin) {
                (Some(view), _) => view,
                (_, Some(pin)) => store.pinned(disk, pin)?.0.remove(0),
                _ => store.view(disk, INDEX, replaced.map(|_| reader.told.version))?,
            };
            reading(disk, || reader.turn_page(view, size))
        });
        match turned {
            Err(error) if error.kind == ErrorKind::Expired && is_old && reader.pin.is_none() => {
                self.machine.note("version-expired");
                return Ok(());
            }
            Err(error) if error.kind != ErrorKind::Storage => {
                return Err(Stop::Broken("refusal", error.message));
            }
            turned => turned?,
        }
        self.history
            .judge(&reader.told)
            .map_err(|message| Stop::Broken("model", message))?;
        let scores: Vec<u32> = reader
            .told
            .hits
            .iter()
            .map(|(_, score, _)| score.to_bits())
            .collect();
        self.machine.trace.record(
            self.machine.now,
            0,
            1,
            reader.told.version,
            content_hash(&scores),
        );
        if replaced.is_some() {
            self.machine.note(if is_old && reader.pin.is_some() {
                "pinned-beyond-history"
            } else {
                "earlier-version-read"
            });
        }
        if !reader.told.is_whole && self.machine.draws.chance(0.75) {
            self.readers.push(reader);
        } else if let Some(pin) = reader.pin {
            self.append(&Command::Unpin(Some(vec![pin])), Vec::new());
            self.catch_up(indexes)?;
        }
        Ok(())
    }
}
