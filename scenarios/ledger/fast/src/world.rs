//! The state of a run, and its steps.

use crate::{
    BOOKS,
    expected::{Checked, Entry, violation},
    generate::Generator,
    jobs::Jobs,
    marks,
    model::{MAX_TIMESTAMP, Model, SECOND},
    sessions::Sessions,
};
use holdfast_ledger_books::{Books, BooksOptions};
use holdfast_replica_harness::machine::Machine;
use holdfast_sim::{
    disk::DiskFault,
    draw::{Domain, SeededRng},
    plan::{DiskProfile, Plan},
    steps::Steps,
};
use std::{collections::BTreeMap, path::PathBuf};

const IDENTITY: u64 = 7;
const STEP_NS: u64 = SECOND / 10;
/// The [`Domain::Workload`] entity of the choices after the last step.
const FINAL_CHECKS: u64 = 1;
/// The entity of the choice of [`Rates::job`].
const JOB_RATE: u64 = 2;
/// The maximum number of steps in a run with large batches, each of which makes all later steps slow.
const BULK_STEPS: u64 = 40;

/// The shares of the steps that a seed spends on optional actions.
pub(crate) struct Rates {
    pub power_cut: f64,
    pub io_error: f64,
    pub sessions: f64,
    pub limits: f64,
    pub bulk: f64,
    pub crowd: f64,
    /// Of expiring the reservations that are due. If it is low, they stay open after their deadlines.
    pub expiry: f64,
    /// Of running each waiting job, and of delivering each result. If it is 0, jobs run in the commands.
    pub job: f64,
}

pub(crate) struct World {
    pub machine: Machine,
    pub profile: DiskProfile,
    pub options: BooksOptions,
    pub rates: Rates,
    /// The leader's clock at the start of the run.
    pub epoch: u64,
    /// `None` from the time the process exits until it restarts.
    pub books: Option<Books>,
    pub jobs: Option<Jobs>,
    pub model: Model,
    pub sessions: Sessions,
    pub generator: Generator,
    pub log: Vec<Entry>,
    /// The index of the last command known to be durable.
    pub persisted: u64,
    /// Other members' copies of the files that were corrupted on this disk.
    pub copies: BTreeMap<String, Vec<u8>>,
    /// The last digest of the state, with its log index and the number of accounts and events.
    pub digest: Option<(u64, usize, u64)>,
}

impl World {
    pub(crate) fn new(seed: u64, is_drawn: bool) -> World {
        let mut rng = SeededRng::new(seed, Domain::Workload, 0);
        let profile = DiskProfile {
            short_io: *rng.pick(&[0.0, 0.05]),
            write_back: *rng.pick(&[0.0, 0.2]),
            sync_error: *rng.pick(&[0.0, 0.0, 0.01]),
            ..DiskProfile::default()
        };
        let options = BooksOptions {
            // Small parts cause many merges, and large ones keep the history in memory.
            part: *rng.pick(&[1, 4, 8, 8, 8, 32, 200, 1 << 16]),
            repairs: true,
            ..BooksOptions::new(PathBuf::from(BOOKS), IDENTITY)
        };
        let mut rates = Rates {
            power_cut: *rng.pick(&[0.0, 0.05, 0.05, 0.1]),
            sessions: *rng.pick(&[0.0, 0.3, 0.9]),
            limits: *rng.pick(&[0.0, 0.03, 0.1]),
            bulk: if rng.chance(0.06) { 0.12 } else { 0.0 },
            crowd: if rng.chance(0.1) { 0.03 } else { 0.0 },
            expiry: *rng.pick(&[0.05, 0.3, 0.8]),
            io_error: *rng.pick(&[0.0, 0.0, 0.2]),
            job: *SeededRng::new(seed, Domain::Workload, JOB_RATE).pick(&[0.0, 0.2, 0.6, 1.0]),
        };
        // Only large files are written in several operations.
        if rates.bulk > 0.0 {
            rates.io_error = 0.5;
        }
        // Only in the last of these can a timeout overflow.
        let epoch = *rng.pick(&[
            SECOND,
            1_800_000_000 * SECOND,
            MAX_TIMESTAMP - 1_000_000 * SECOND,
        ]);
        let generator = Generator::new(&mut rng, 0);
        let lane = is_drawn.then_some(BOOKS);
        World {
            machine: Machine::new(seed, rng, &profile, marks::all(), lane),
            profile,
            options,
            rates,
            epoch,
            books: None,
            jobs: None,
            model: Model::default(),
            sessions: Sessions::default(),
            generator,
            log: Vec::new(),
            persisted: 0,
            copies: BTreeMap::new(),
            digest: None,
        }
    }

    pub(crate) fn run(&mut self, plan: &Plan) -> Checked {
        let mut count = self.machine.rng.magnitude(30, 400);
        if self.rates.bulk > 0.0 {
            count = count.min(BULK_STEPS);
        }
        self.create_main_accounts()?;

        let mut steps = Steps::new(plan, count as u32);
        while let Some(mut rng) = steps.next(&mut self.machine.trace) {
            self.machine.now = (u64::from(steps.number()) + 1) * STEP_NS;
            self.machine.rng = SeededRng::new(rng.bits(), Domain::DiskFault, 0);
            self.step(&mut rng, steps.number())?;
        }

        self.machine.now += STEP_NS;
        self.machine.rng = SeededRng::new(plan.seed, Domain::Workload, FINAL_CHECKS);
        self.machine.disk.keep_power();
        for _ in 0..100 {
            self.books = None;
            self.start()?;
            self.audit()?;
            if self.books.is_some() {
                return Ok(());
            }
        }
        violation(
            "recovery",
            "expected the ledger to respond, got an error after each of 100 restarts",
        )
    }

    fn step(&mut self, rng: &mut SeededRng, number: u32) -> Checked {
        if self.books.is_none() {
            self.start()?;
            // Replaying large batches after every restart would take most of the time.
            if self.rates.bulk > 0.0 {
                self.persist();
            }
        }
        let operations = rng.magnitude(1, 60) - 1;
        if rng.chance(self.rates.power_cut) && self.books.is_some() {
            self.describe(|| format!("the power fails after {operations} disk operations"));
            self.machine.disk.cut_after(operations);
        }

        match rng.range(0, 40) {
            0..23 => self.with_io_error(|world| world.write(rng, number))?,
            23..31 => self.with_io_error(|world| world.read(rng, number))?,
            31..36 => self.with_io_error(|world| {
                world.persist();
                Ok(())
            })?,
            36 => self.copy()?,
            37 => self.corrupt(),
            38 => {
                self.persist();
                self.books = None;
            }
            _ => self.books = None,
        }

        self.advance_jobs();
        if self.machine.disk.power_failed() {
            self.books = None;
        } else {
            self.machine.disk.keep_power();
        }
        Ok(())
    }

    /// Runs an action in which one disk operation may fail. The process must then exit.
    fn with_io_error(&mut self, action: impl FnOnce(&mut World) -> Checked) -> Checked {
        let Machine { disk, rng, .. } = &mut self.machine;
        let errors = disk.fatal_errors();
        if rng.chance(self.rates.io_error) {
            disk.fail_after(Some(rng.magnitude(1, 60) - 1));
        } else if rng.chance(self.rates.io_error / 2.0) {
            disk.inject(DiskFault::Read);
        }
        action(self)?;

        let disk = &mut self.machine.disk;
        disk.fail_after(None);
        disk.repair();
        if disk.fatal_errors() > errors && self.books.is_some() && !disk.power_failed() {
            return violation(
                "error-swallowed",
                "the device reported an error, but the ledger returned success",
            );
        }
        Ok(())
    }

    /// Adds a line to the timeline.
    pub(crate) fn describe(&mut self, describe: impl FnOnce() -> String) {
        self.machine.trace.operation(self.machine.now, 0, describe);
    }
}
