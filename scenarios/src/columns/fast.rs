//! One replica of the tables, on a disk that can lose power during any operation.

use super::{
    NAME,
    model::{FOLDER, Question, State, add_column, ask, name},
    writer::Writer,
};
use crate::{
    Outcome, Run,
    machine::{Machine, held_bytes},
    record::{Stepped, cpu_ns, in_fast_lane, own_bug},
};
use holdfast_columns::{
    Tables,
    columnar::{
        Command, DiskFiles, Done, Draft, Merge, Merged, Mutant, Schema, Sizes, Step, StoreOptions,
        Urge,
    },
    sql::{self, ErrorKind, Moment, Table, Value},
};
use holdfast_host::{UnixTime, write_durably};
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    disk::SimDisk,
    draw::{Domain, Draws},
    plan::{DiskProfile, FaultPlan},
};
use std::path::Path;

pub(super) const MARKS: &[&str] = &[
    "copied",
    "earlier-version-read",
    "killed",
    "merged",
    "power-cut",
    "refused",
    "row-group-skipped",
    "sent-again",
    "uploaded",
    "version-expired",
];

const STEP_NS: u64 = 100_000_000;
const NOW: UnixTime = UnixTime::from_nanos(0);

/// The reason a step did not complete.
pub(super) enum Stop {
    /// A storage failure, which terminates the process.
    Failed(String),
    Broken(&'static str, String),
}

impl<E: std::error::Error> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Failed(error.to_string())
    }
}

/// Runs a seed.
pub(super) fn run(run: &Run) -> Outcome {
    let (began, seed) = (cpu_ns(), run.source.seed());
    let mut world = World::new(
        seed,
        own_bug(run, &Mutant::ALL, |bug| bug as u8),
        run.timeline.then_some(FOLDER),
    );
    let steps = world.machine.draws.magnitude(150, 500);
    let (broken, operations) = (without_panic(|| world.run(steps)).err(), world.newest());
    let Machine {
        now, marks, trace, ..
    } = world.machine;
    in_fast_lane(
        NAME,
        &FaultPlan::quiet(NAME, seed, 1, steps * STEP_NS),
        began,
        Stepped {
            now,
            operations,
            marks: marks.counts(),
            trace,
            broken,
        },
    )
}

/// The state that is lost when the process exits.
pub(super) struct Process {
    pub tables: Tables,
    pub writers: Vec<Writer>,
    /// Versions that queries have opened and will read later.
    readers: Vec<(Table, u64)>,
    planned: Option<Merge>,
    merged: Option<Merged>,
}

pub(super) struct World {
    pub machine: Machine,
    pub options: StoreOptions,
    pub log: Vec<DiskCommand>,
    /// The last command known to be durable.
    persisted: u64,
    /// Each version and its creation time.
    pub history: Vec<State>,
    pub times: Vec<u64>,
    history_ns: u64,
    /// The committed transactions, with their versions.
    pub committed: Vec<(Command, u64)>,
    pub next_id: i64,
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
        let [part_bytes, buffer_bytes, group_rows] = [(2000, 40_000), (200, 20_000), (4, 40)]
            .map(|(least, most)| draws.magnitude(least, most) as usize);
        let sizes = Sizes {
            part_bytes,
            buffer_bytes,
            group_rows,
            fan: draws.range(2, 5) as usize,
        };
        let (mut schema, history_ns) = (
            Schema::default(),
            STEP_NS * draws.pick(&[0, 10, 40, 40, 1000]),
        );
        (0..5).for_each(|_| add_column(&mut schema, Value::Null, None));
        (schema.history, schema.sort_by) = (
            (history_ns / 1000) as i64,
            draws.pick(&[vec![], vec![2], vec![4, 3]]).clone(),
        );
        let mut world = World {
            options: StoreOptions {
                directory: FOLDER.into(),
                identity: 7,
                sizes,
                mends: true,
                mutant,
            },
            log: Vec::new(),
            persisted: 0,
            history: vec![State {
                width: schema.columns.len(),
                ..State::default()
            }],
            times: vec![0],
            history_ns,
            committed: Vec::new(),
            next_id: 0,
            machine: Machine::new(seed, draws, &profile, MARKS, lane),
        };
        let mut draft = Draft::default();
        draft
            .step(Step::Create(name(), schema))
            .expect("there is no table yet");
        world.append(&Command::Commit(draft.finish(None, 0)));
        world
    }

    pub fn newest(&self) -> u64 {
        self.history.len() as u64 - 1
    }

    fn run(&mut self, steps: u64) -> Result<(), Violation> {
        let mut process = None;
        for _ in 0..steps {
            self.machine.now += STEP_NS;
            if self.machine.draws.chance(0.05) {
                self.machine
                    .disk
                    .cut_after(self.machine.draws.magnitude(1, 60) - 1);
            }
            let errors = self.machine.disk.counts().errors;
            let done = match &mut process {
                Some(process) => self.step(process),
                None => self.start().map(|started| process = Some(started)),
            };
            match done {
                Err(Stop::Broken(property, message)) => {
                    return Err(Violation::new(property, message).at(0));
                }
                _ if self.machine.disk.power_failed() => {}
                Ok(()) if self.machine.draws.chance(0.99) => {
                    self.machine.disk.keep_power();
                    continue;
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
            self.machine.end();
        }
        Ok(())
    }

    fn start(&mut self) -> Result<Process, Stop> {
        let mut tables = Tables::open(&mut self.machine.disk, self.options.clone())?;
        if tables.applied() < self.persisted {
            return Err(Stop::Broken(
                "recovery",
                format!(
                    "the tables recovered at entry {}, but {} entries were persisted",
                    tables.applied(),
                    self.persisted
                ),
            ));
        }
        tables.apply(
            &mut self.machine.disk,
            NOW,
            &self.log[tables.applied() as usize..],
        )?;
        let table = tables
            .store
            .catalog()
            .find(&name())?
            .1
            .view(&name(), None)?;
        self.judge(
            &table,
            &self.history[self.newest() as usize].clone(),
            &Question::all(),
        )?;
        Ok(Process {
            tables,
            writers: Vec::new(),
            readers: Vec::new(),
            planned: None,
            merged: None,
        })
    }

    fn step(&mut self, process: &mut Process) -> Result<(), Stop> {
        match self.machine.draws.range(0, 100) {
            ..35 => self.write(process),
            35..38 => self.repeat(process),
            38..58 => self.merge(process),
            58..64 => Ok(process
                .tables
                .persist(&mut self.machine.disk, NOW)
                .map(|()| self.persisted = process.tables.applied())?),
            64 => self.copy(process),
            65 => Ok(self.propose(&Command::Tick, process)?.map(drop)?),
            _ => self.read(process),
        }
    }

    fn append(&mut self, command: &Command) {
        let payload = postcard::to_stdvec(command)
            .expect("commands encode")
            .into();
        self.log.push(DiskCommand {
            index: self.log.len() as u64 + 1,
            time: self.machine.now,
            payload,
        });
    }

    pub fn propose(
        &mut self,
        command: &Command,
        process: &mut Process,
    ) -> Result<sql::Result<Done>, Stop> {
        self.append(command);
        let outcomes =
            process
                .tables
                .apply(&mut self.machine.disk, NOW, &self.log[self.log.len() - 1..])?;
        Ok(postcard::from_bytes(&outcomes[0]).expect("outcomes decode"))
    }

    /// Advances a merge by one step.
    fn merge(&mut self, process: &mut Process) -> Result<(), Stop> {
        if let Some(merged) = process.merged.take() {
            process
                .tables
                .store
                .finish_merge(&mut self.machine.disk, merged)?;
            self.machine.note("merged");
        } else if let Some(merge) = process.planned.take() {
            process.merged = Some(merge.run(&mut DiskFiles::new(
                &mut self.machine.disk,
                Path::new(FOLDER),
            ))?);
        } else {
            let urge = *self
                .machine
                .draws
                .pick(&[Urge::Usual, Urge::Usual, Urge::Optimize(1)]);
            process.planned = Merge::plan(
                process.tables.store.catalog(),
                urge,
                self.options.sizes,
                self.options.mutant,
            );
        }
        Ok(())
    }

    /// Installs the files of another replica, which uses different file sizes.
    fn copy(&mut self, process: &mut Process) -> Result<(), Stop> {
        let mut disk = SimDisk::new(0, 1, &DiskProfile::default());
        let mut other = Tables::open(
            &mut disk,
            StoreOptions {
                sizes: Sizes::default(),
                mutant: None,
                ..self.options.clone()
            },
        )?;
        other.apply(&mut disk, NOW, &self.log)?;
        if other.content_hash(&mut disk, NOW)?
            != process.tables.content_hash(&mut self.machine.disk, NOW)?
        {
            return Err(Stop::Broken(
                "convergence",
                "another replica reached a different state from the same log".into(),
            ));
        }
        let sent = held_bytes(&other.hold(&mut disk, NOW, Path::new(""))?, &mut disk)?;
        write_durably(&mut self.machine.disk, Path::new(FOLDER), "received", &sent)?;
        process.tables.replace(
            &mut self.machine.disk,
            NOW,
            &Path::new(FOLDER).join("received"),
        )?;
        self.persisted = other.applied();
        self.machine.note("copied");
        Ok(())
    }

    /// Opens a version, or queries one that was opened earlier.
    fn read(&mut self, process: &mut Process) -> Result<(), Stop> {
        if process.readers.len() < 3 {
            let version = self
                .newest()
                .saturating_sub(self.machine.draws.magnitude(1, 20) - 1);
            let is_kept = self
                .times
                .get(version as usize + 1)
                .is_none_or(|replaced| replaced + self.history_ns > self.machine.now);
            match process
                .tables
                .store
                .catalog()
                .find(&name())?
                .1
                .view(&name(), Some(Moment::Version(version)))
            {
                Err(error) if error.kind == ErrorKind::Version && !is_kept => {
                    self.machine.note("version-expired")
                }
                table => process.readers.push((table?, version)),
            }
            return Ok(());
        }
        let (table, version) = process
            .readers
            .remove(self.machine.draws.range(0, 3) as usize);
        if version < self.newest() {
            self.machine.note("earlier-version-read");
        }
        let state = self.history[version as usize].clone();
        [
            Question::all(),
            Question::draw(&mut self.machine.draws),
            Question::draw(&mut self.machine.draws),
        ]
        .iter()
        .try_for_each(|question| self.judge(&table, &state, question))
    }

    pub fn judge(&mut self, table: &Table, state: &State, question: &Question) -> Result<(), Stop> {
        let ((found, skipped), expected) = (
            ask(&mut self.machine.disk, table, &question.sql("*"))?,
            state.answer(question),
        );
        if skipped > 0 {
            self.machine.note("row-group-skipped");
        }
        let Some(at) =
            (0..found.len().max(expected.len())).find(|at| found.get(*at) != expected.get(*at))
        else {
            return Ok(());
        };
        Err(Stop::Broken(
            "model",
            format!(
                "row {at} of `{}` is {:?}, expected {:?}",
                question.sql("*"),
                found.get(at),
                expected.get(at)
            ),
        ))
    }
}
