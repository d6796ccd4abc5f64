//! One replica of the tables, on a disk that can lose power during any operation.

use super::{
    NAME,
    model::{DIRECTORY, Filter, State, add_column, name, run_query, show},
    writer::Writer,
};
use holdfast_columnar::{
    Command, DiskFiles, Done, Draft, KeyWindow, Merge, MergePolicy, Merged, Schema, Sizes, Step,
    StoreOptions,
};
use holdfast_columns::Tables;
use holdfast_host::UnixTime;
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_replica_harness::machine::{Machine, Stop, Workload};
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, SeededRng},
    plan::{DiskProfile, Plan},
    steps::Steps,
};
use holdfast_sql::{ErrorKind, Moment, Table, Value};
use holdfast_worker::{Outcome, Run, record::cpu_ns};
use std::path::Path;

pub(super) const MARKS: &[&str] = &[
    "copied",
    "earlier-version-read",
    "key-kept-for-a-day",
    "key-kept-in-full-window",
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
const KEY_WINDOW_BUGS: [&str; 2] = [
    "insert-keys-expire-at-midnight",
    "insert-keys-evicted-by-name",
];

/// Runs one seed or plan.
pub(super) fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let mut world = World::new(&plan, run.timeline.then_some(DIRECTORY));
    let count = world.machine.rng.magnitude(150, 500) as u32;
    let broken = world.run(Steps::new(&plan, count)).err();
    let operations = world.newest();
    world.machine.finish(&plan, began, operations, broken)
}

/// The state that is lost when the process exits.
pub(super) struct Process {
    pub tables: Tables,
    /// The open transactions. Each keeps its slot, so that removing a step does not affect the others.
    pub writers: [Option<Writer>; 3],
    /// Versions that queries have opened and will read later.
    readers: [Option<(Table, u64)>; 3],
    planned: Option<Merge>,
    merged: Option<Merged>,
}

pub(super) struct World {
    pub machine: Machine,
    pub options: StoreOptions,
    pub key_window: KeyWindow,
    /// The time that has passed besides that of the steps.
    pub skipped_ns: u64,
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
    /// The number of transactions begun.
    pub transactions: u64,
}

impl Workload for World {
    type Process = Process;

    const STEP_NS: u64 = STEP_NS;
    const CUT_IN_STEP: f64 = 0.05;

    fn machine(&mut self) -> &mut Machine {
        &mut self.machine
    }

    fn start(&mut self) -> Result<Process, Stop> {
        let Machine { disk, log, .. } = &mut self.machine;
        log.call(|| "open the tables and replay the log".to_owned());
        let mut tables = Tables::open(disk, self.options.clone())?;
        tables.store.key_window = self.key_window;
        let applied = tables.applied();
        log.result(|| format!("recovered entry {applied} of {}", self.log.len()));
        if applied < self.persisted {
            let persisted = self.persisted;
            let message = format!("expected the {persisted} persisted entries, got {applied}");
            return Err(Stop::Broken("recovery", message));
        }

        tables.apply(disk, NOW, &self.log[applied as usize..])?;
        let table = tables
            .store
            .catalog()
            .find(&name())?
            .1
            .view(&name(), None)?;
        self.check_version(&table, self.newest(), &[Filter::all()])?;
        Ok(Process {
            tables,
            writers: Default::default(),
            readers: Default::default(),
            planned: None,
            merged: None,
        })
    }

    fn step(&mut self, process: &mut Process) -> Result<(), Stop> {
        match self.machine.rng.range(0, 100) {
            ..35 => self.write(process),
            35..38 => self.repeat(process),
            38..52 => self.merge(process),
            52..58 => (0..3).try_for_each(|_| self.merge(process)),
            58..64 => self.persist(&mut process.tables),
            64 => self.copy(process),
            65 => {
                self.machine.log.call(|| "expire old versions".to_owned());
                Ok(self.propose(&Command::Tick, process)?.map(drop)?)
            }
            _ => self.read(process),
        }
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
        let [part_bytes, buffer_bytes, group_rows] = [(2000, 40_000), (200, 20_000), (4, 40)]
            .map(|(min, max)| rng.magnitude(min, max) as usize);
        let mut sizes = Sizes {
            part_bytes,
            buffer_bytes,
            group_rows,
            fan: rng.range(2, 5) as usize,
        };
        if plan.tight {
            sizes.buffer_bytes = 200;
            sizes.fan = 2;
        }
        let mut schema = Schema::default();
        let history_ns = STEP_NS * rng.pick(&[0, 10, 40, 40, 1000]);
        let correct = holdfast_planted::select(None);
        (0..5).for_each(|_| add_column(&mut schema, Value::Null));
        drop(correct);
        schema.history = (history_ns / 1000) as i64;
        schema.sort_by = rng.pick(&[vec![], vec![2], vec![4, 3]]).clone();
        let mut world = World {
            options: StoreOptions {
                directory: DIRECTORY.into(),
                identity: 7,
                sizes,
                repairs: true,
            },
            key_window: KeyWindow {
                keys: rng.magnitude(3, 1_000) as usize,
            },
            skipped_ns: 0,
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
            transactions: 0,
            machine: Machine::new(plan.chance(), rng, &profile, MARKS, lane),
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

    /// Returns the time of the replica's clock.
    pub fn now(&self) -> u64 {
        self.machine.now + self.skipped_ns
    }

    fn persist(&mut self, tables: &mut Tables) -> Result<(), Stop> {
        let Machine { disk, log, .. } = &mut self.machine;
        log.call(|| format!("persist up to entry {}", tables.applied()));
        tables.persist(disk, NOW)?;
        self.persisted = tables.applied();
        Ok(())
    }

    fn append(&mut self, command: &Command) {
        let payload = postcard::to_vec(command).expect("commands encode").into();
        self.log.push(DiskCommand {
            index: self.log.len() as u64 + 1,
            time: self.now(),
            payload,
        });
    }

    pub fn propose(
        &mut self,
        command: &Command,
        process: &mut Process,
    ) -> Result<holdfast_sql::Result<Done>, Stop> {
        self.append(command);
        let outcomes =
            process
                .tables
                .apply(&mut self.machine.disk, NOW, &self.log[self.log.len() - 1..])?;
        Ok(postcard::from_bytes(&outcomes[0]).expect("outcomes decode"))
    }

    /// Advances a merge by one step.
    fn merge(&mut self, process: &mut Process) -> Result<(), Stop> {
        let Machine { disk, rng, log, .. } = &mut self.machine;
        let store = &mut process.tables.store;
        if let Some(merged) = process.merged.take() {
            log.call(|| "finish the merge".to_owned());
            store.finish_merge(disk, merged)?;
            self.machine.note("merged");
        } else if let Some(merge) = process.planned.take() {
            log.call(|| "write the merged file".to_owned());
            process.merged = Some(merge.run(&mut DiskFiles::new(disk, Path::new(DIRECTORY)))?);
        } else {
            let policy = *rng.pick(&[
                MergePolicy::Usual,
                MergePolicy::Usual,
                MergePolicy::Optimize(1),
            ]);
            log.call(|| format!("plan a merge ({policy:?})"));
            process.planned = Merge::plan(store.catalog(), policy, self.options.sizes);
            if process.planned.is_none() {
                log.result(|| "nothing to merge".to_owned());
            }
        }
        Ok(())
    }

    /// Installs the files of another replica, which uses different file sizes.
    fn copy(&mut self, process: &mut Process) -> Result<(), Stop> {
        let log = &mut self.machine.log;
        log.call(|| "install a snapshot of another replica".to_owned());
        let mut disk = SimDisk::new(0, 1, &DiskProfile::default());
        // Of the planted bugs, the other replica has only those of the key window, which it shares.
        let shared_bug = holdfast_planted::selected().filter(|bug| KEY_WINDOW_BUGS.contains(bug));
        let selection = holdfast_planted::select(shared_bug);
        let mut other = Tables::open(
            &mut disk,
            StoreOptions {
                sizes: Sizes::default(),
                ..self.options.clone()
            },
        )?;
        other.store.key_window = self.key_window;
        other.apply(&mut disk, NOW, &self.log)?;
        drop(selection);
        let directory = Path::new(DIRECTORY);
        self.machine
            .install_snapshot(&mut process.tables, directory, &mut other, &mut disk)?;
        self.persisted = other.applied();
        self.machine.note("copied");
        Ok(())
    }

    /// Queries a version that was opened earlier, or opens one and queries it now or later.
    fn read(&mut self, process: &mut Process) -> Result<(), Stop> {
        let rng = &mut self.machine.rng;
        let filters = [Filter::all(), Filter::draw(rng), Filter::draw(rng)];
        let slot = rng.range(0, process.readers.len() as u64) as usize;
        let age = rng.magnitude(1, 20) - 1;
        let is_deferred = rng.chance(0.6);
        if let Some((table, version)) = process.readers[slot].take() {
            return self.check_version(&table, version, &filters);
        }

        let version = self.newest().saturating_sub(age);
        let replaced = self.times.get(version as usize + 1);
        let is_retained = replaced.is_none_or(|at| at + self.history_ns > self.now());
        self.machine.log.call(|| format!("open version {version}"));
        let versions = process.tables.store.catalog().find(&name())?.1;
        match versions.view(&name(), Some(Moment::Version(version))) {
            Err(error) if error.kind == ErrorKind::Version && !is_retained => {
                self.machine.log.result(|| "expired".to_owned());
                self.machine.note("version-expired");
            }
            table if is_deferred => process.readers[slot] = Some((table?, version)),
            table => self.check_version(&table?, version, &filters)?,
        }
        Ok(())
    }

    fn check_version(
        &mut self,
        table: &Table,
        version: u64,
        filters: &[Filter],
    ) -> Result<(), Stop> {
        if version < self.newest() {
            self.machine.note("earlier-version-read");
        }
        self.machine.log.call(|| format!("query version {version}"));
        let state = self.history[version as usize].clone();
        filters
            .iter()
            .try_for_each(|filter| self.check_query(table, &state, filter))
    }

    /// Compares the rows that match a filter with those of the model.
    pub fn check_query(
        &mut self,
        table: &Table,
        state: &State,
        filter: &Filter,
    ) -> Result<(), Stop> {
        let sql = filter.sql("*");
        let (found, skipped) = run_query(&mut self.machine.disk, table, &sql)?;
        let log = &mut self.machine.log;
        log.result(|| format!("{} rows where {filter}", found.len()));
        if skipped > 0 {
            self.machine.note("row-group-skipped");
        }

        let expected = state.select(filter);
        let mut rows = 0..found.len().max(expected.len());
        let Some(at) = rows.find(|at| found.get(*at) != expected.get(*at)) else {
            return Ok(());
        };
        let [expected, found] =
            [expected, found].map(|rows| rows.get(at).map_or("no row".into(), show));
        let message = format!(
            "row {} of `{sql}`: expected {expected}, got {found}",
            at + 1
        );
        Err(Stop::Broken("model", message))
    }
}
