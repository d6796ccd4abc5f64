//! Checks the on-disk ledger against an in-memory model, on a machine that can lose power at any disk operation.

use holdfast_host::{Disk, OpenMode, UnixTime, read_file, write_all_at};
use holdfast_ledger::{
    Account, AccountFilter, BalanceLimits, ChangeEventsFilter, CreateResult, History, Ledger,
    Memory, QueryFilter, Transfer, TransferStatus,
};
use holdfast_ledger_service::{Books, BooksOptions, Change, Mutant, results};
use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_replica::{DiskCommand, DiskMachine, DiskMachineError, HeldPart, KnownParts};
use holdfast_segments::{SegmentsError, restore};
use holdfast_sim::check::panics::without_panic;
use holdfast_sim::{
    check::Violation,
    disk::SimDisk,
    draw::{Domain, Draws},
    plan::{DiskProfile, FaultPlan},
};
use holdfast_worker::{
    Outcome, RunOptions,
    machine::Machine,
    record::{Stepped, cpu_ns, in_fast_lane},
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

/// The name of the scenario.
pub const NAME: &str = "ledger";

const MARKS: &[&str] = &[
    "account-limited",
    "copied",
    "damaged-file-mended",
    "killed",
    "old-id-used-again",
    "power-cut",
    "power-cut-in-a-start",
    "reservation-ended-twice",
    "reservation-ran-out",
    "storage-failed",
];

const STEP_NS: u64 = 100_000_000;
const SECOND: u64 = 1_000_000_000;
const IDENTITY: u64 = 7;
const BOOKS: &str = "books";
const RECEIVED: &str = "received";
/// The number of records per history part. It is small so that there are many parts and merges.
const PART: usize = 8;
const ACCOUNTS: u128 = 8;
/// The maximum number of transfers per batch.
const BATCH: u64 = 12;

type Checked = Result<(), Violation>;

fn broken(property: &'static str, message: impl Into<String>) -> Checked {
    Err(Violation::new(property, message.into()).at(0))
}

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    let marks = MARKS.iter().map(|mark| mark.to_string());
    ScenarioInfo {
        name: NAME.to_owned(),
        description: "double-entry ledger on a cluster, accessed through the TigerBeetle protocol"
            .to_owned(),
        finds: ["lost or duplicated transfers", "inconsistent balances"]
            .map(str::to_owned)
            .to_vec(),
        lanes: vec![LaneInfo {
            lane: Lane::Fast,
            default_seeds: 300,
            varies: false,
            mark_every: marks.clone().map(|mark| (mark, 30)).collect(),
            marks: marks.collect(),
        }],
    }
}

/// Runs one seed in the fast lane.
pub fn run(run: &RunOptions, mutant: Option<Mutant>) -> Outcome {
    let began = cpu_ns();
    let seed = run.source.seed();
    let mut world = World::new(seed, mutant, run.timeline);
    let steps = world.machine.draws.magnitude(50, 400);
    let plan = FaultPlan::quiet(NAME, seed, 1, steps * STEP_NS);
    let broken = without_panic(|| world.run(steps)).err();
    let ended = Stepped {
        now: world.machine.now,
        operations: world.log.len() as u64,
        marks: world.machine.marks.counts(),
        trace: world.machine.trace,
        broken,
    };
    in_fast_lane(NAME, &plan, began, ended)
}

/// A command and its expected results.
struct Known {
    command: DiskCommand,
    results: Vec<[u8; 16]>,
}

struct World {
    machine: Machine,
    profile: DiskProfile,
    options: BooksOptions,
    /// `None` from the time the process exits until it restarts.
    books: Option<Books>,
    /// The reference ledger, with its whole history in memory.
    model: Ledger<Memory>,
    log: Vec<Known>,
    /// The index of the last command known to be durable.
    persisted: u64,
    transfers: Vec<Transfer>,
    /// Other members' copies of the files that were corrupted on this disk.
    copies: BTreeMap<String, Vec<u8>>,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, is_drawn: bool) -> World {
        let mut draws = Draws::new(seed, Domain::Workload, 0);
        let profile = DiskProfile {
            short_io: if draws.chance(0.5) { 0.05 } else { 0.0 },
            write_back: if draws.chance(0.5) { 0.2 } else { 0.0 },
            sync_error: if draws.chance(0.3) { 0.01 } else { 0.0 },
            ..DiskProfile::default()
        };
        let mut machine = Machine::new(seed, draws, &profile, MARKS, is_drawn.then_some(BOOKS));
        machine.now = SECOND;
        World {
            machine,
            profile,
            options: BooksOptions {
                part: PART,
                mends: true,
                mutant,
                ..BooksOptions::new(PathBuf::from(BOOKS), IDENTITY)
            },
            books: None,
            model: Ledger::new(Memory::default()),
            log: Vec::new(),
            persisted: 0,
            transfers: Vec::new(),
            copies: BTreeMap::new(),
        }
    }

    fn run(&mut self, steps: u64) -> Checked {
        for _ in 0..steps {
            self.machine.now += self.machine.draws.magnitude(1, 2 * STEP_NS);
            let Some(mut books) = self.books.take() else {
                self.start()?;
                continue;
            };
            if self.machine.draws.chance(0.05) {
                let left = self.machine.draws.magnitude(1, 60) - 1;
                self.machine.disk.cut_after(left);
            }
            let goes_on = match self.machine.draws.range(0, 20) {
                0..12 => self.write(&mut books)?,
                12..15 => self.persist(&mut books),
                15 => self.copy(&mut books)?,
                16 => self.spoil(),
                _ => self.ask(&mut books)?,
            };
            match goes_on && !self.machine.disk.power_failed() {
                true => {
                    self.machine.disk.keep_power();
                    self.books = Some(books);
                }
                false => self.machine.end(),
            }
        }
        self.machine.disk.keep_power();
        self.machine.end();
        self.books = None;
        for _ in 0..100 {
            self.start()?;
            if let Some(mut books) = self.books.take() {
                let mut answers = true;
                for _ in 0..20 {
                    answers = answers && self.ask(&mut books)?;
                }
                if answers {
                    return Ok(());
                }
            }
        }
        broken("recovery", "the ledger did not respond after 100 restarts")
    }

    /// Starts the process, which may lose power during startup, and replays the commands that it is missing.
    fn start(&mut self) -> Checked {
        self.machine.end();
        if self.machine.draws.chance(0.2) {
            let left = self.machine.draws.magnitude(1, 60) - 1;
            self.machine.disk.cut_after(left);
        }
        let opened = self.open()?;
        if self.machine.disk.power_failed() {
            self.machine.note("power-cut-in-a-start");
            return Ok(());
        }
        self.machine.disk.keep_power();
        let mut books = match opened {
            Ok(books) => books,
            // An fsync failed, so the process is restarted.
            Err(error) if error.to_string().contains("the device reported") => return Ok(()),
            Err(error) => return broken("recovery", format!("the ledger failed to open: {error}")),
        };
        let applied = books.applied();
        if applied < self.persisted || applied > self.log.len() as u64 {
            let message = format!(
                "the ledger recovered at entry {applied}, but {} entries were persisted",
                self.persisted
            );
            return broken("recovery", message);
        }
        for place in applied as usize..self.log.len() {
            if !self.apply(&mut books, place)? {
                return Ok(());
            }
        }
        self.machine
            .trace
            .record(self.machine.now, 0, 1, applied, self.log.len() as u64);
        self.books = Some(books);
        Ok(())
    }

    /// Opens the ledger, replacing corrupt files with other members' copies.
    fn open(&mut self) -> Result<Result<Books, SegmentsError>, Violation> {
        loop {
            let opened = Books::open(&mut self.machine.disk, self.options.clone());
            let Err(SegmentsError::Damaged { file, why }) = &opened else {
                return Ok(opened);
            };
            if self.machine.disk.power_failed() {
                return Ok(opened);
            }
            let Some(copy) = self.copies.get(file) else {
                broken(
                    "recovery",
                    format!("{file} was reported as corrupt but was never corrupted: {why}"),
                )?;
                return Ok(opened);
            };
            let mut sent = copy.clone();
            let is_spoilt = self.machine.draws.chance(0.1);
            if is_spoilt {
                let at = 8 + self.machine.draws.range(0, sent.len() as u64 - 8) as usize;
                sent[at] ^= 1;
            }
            let (directory, target) = (Path::new(BOOKS), Path::new(BOOKS).join("fetched.tmp"));
            let disk = &mut self.machine.disk;
            let restored = write_file(disk, &target, &sent)
                .map_err(SegmentsError::from)
                .and_then(|()| restore(disk, directory, file, &target));
            match restored {
                Ok(()) if is_spoilt => {
                    broken("storage", format!("{file} was replaced by a corrupt copy"))?
                }
                Ok(()) => self.machine.note("damaged-file-mended"),
                Err(SegmentsError::Damaged { .. }) if is_spoilt => {}
                Err(error) => return Ok(Err(error)),
            }
        }
    }

    /// Corrupts a ledger file of which other members have a copy.
    fn spoil(&mut self) -> bool {
        let names = self.machine.disk.list(Path::new(BOOKS)).unwrap_or_default();
        let segments: Vec<_> = names
            .iter()
            .filter(|name| name.starts_with("segment-"))
            .collect();
        if segments.is_empty() || !self.machine.draws.chance(0.3) {
            return true;
        }
        let name = segments[self.machine.draws.range(0, segments.len() as u64) as usize];
        let path = Path::new(BOOKS).join(name);
        let Ok(whole) = read_file(&mut self.machine.disk, &path, u64::MAX) else {
            return true;
        };
        // A file that is already corrupt has a saved copy, which is kept.
        let whole = self.copies.entry(name.clone()).or_insert(whole);
        let at = 8 + self.machine.draws.range(0, whole.len() as u64 - 8);
        let mask = 1 << self.machine.draws.range(0, 8);
        self.machine.disk.rot(&path, at, mask).is_ok()
    }

    /// Applies a command from the log to the ledger. Returns false if the process cannot continue.
    fn apply(&mut self, books: &mut Books, place: usize) -> Result<bool, Violation> {
        // A node's clock may have any value.
        let clock = UnixTime::from_nanos(self.machine.draws.bits() >> 2);
        let known = &self.log[place];
        let applied = books.apply(
            &mut self.machine.disk,
            clock,
            std::slice::from_ref(&known.command),
        );
        let answers = match applied {
            Ok(answers) => answers,
            Err(error) => return self.stop(books, &error),
        };
        let found = results(&answers[0], |result| Some(*result)).unwrap_or_default();
        if found != known.results {
            let names = |results: &[[u8; 16]]| -> Vec<_> {
                let results = results
                    .iter()
                    .map(CreateResult::<TransferStatus>::from_bytes);
                results
                    .map(|result| result.map(|one| (one.status, one.timestamp)))
                    .collect()
            };
            let message = format!(
                "entry {}: the ledger returned {:?}, expected {:?}",
                known.command.index,
                names(&found),
                names(&known.results)
            );
            broken("register", message)?;
        }
        Ok(true)
    }

    /// Stops the process after an error. Checks that any corrupt file was recorded for repair at the next start.
    fn stop(&mut self, books: &Books, error: &DiskMachineError) -> Result<bool, Violation> {
        let is_noted = books.damage().is_some() || self.profile.sync_error > 0.0;
        if error.0.contains("is corrupt") && !is_noted && !self.machine.disk.power_failed() {
            broken(
                "recovery",
                format!("{error}, but the corruption was not recorded for repair"),
            )?;
        }
        Ok(self.fail())
    }

    /// Records a storage failure. Returns false, which ends the process.
    fn fail(&mut self) -> bool {
        if !self.machine.disk.power_failed() {
            self.machine.note("storage-failed");
        }
        false
    }

    /// Adds a command to the log.
    fn write(&mut self, books: &mut Books) -> Result<bool, Violation> {
        let time = self.machine.now;
        let (payload, results) = if self.log.is_empty() {
            let accounts: Vec<Account> = (1..=ACCOUNTS).map(account).collect();
            let at = self.model.request_time(time, accounts.len());
            let results = self.model.create_accounts(at, &accounts);
            let results = results
                .into_iter()
                .map(|result| result.to_bytes())
                .collect();
            (Change::Accounts(&accounts).encode(), results)
        } else if self.model.next_expiry().is_some_and(|next| next <= time) {
            self.model.expire(time);
            self.machine.note("reservation-ran-out");
            (Change::Expiry.encode(), Vec::new())
        } else if self.machine.draws.chance(0.05) {
            let limits = self.limits();
            self.model.limit(limits);
            self.machine.note("account-limited");
            (Change::Limits(limits).encode(), Vec::new())
        } else {
            let transfers: Vec<Transfer> = (0..self.machine.draws.range(1, BATCH))
                .map(|_| self.transfer())
                .collect();
            let at = self.model.request_time(time, transfers.len());
            let results = self.model.create_transfers(at, &transfers);
            for (transfer, result) in transfers.iter().zip(&results) {
                match result.status {
                    TransferStatus::Exists => self.machine.note("old-id-used-again"),
                    TransferStatus::PendingTransferAlreadyPosted => {
                        self.machine.note("reservation-ended-twice")
                    }
                    _ => {}
                }
                self.transfers.push(*transfer);
            }
            let results = results
                .into_iter()
                .map(|result| result.to_bytes())
                .collect();
            (Change::Transfers(&transfers).encode(), results)
        };
        let index = self.log.len() as u64 + 1;
        let command = DiskCommand {
            index,
            time,
            payload,
        };
        self.log.push(Known { command, results });
        self.apply(books, index as usize - 1)
    }

    fn limits(&mut self) -> BalanceLimits {
        let draws = &mut self.machine.draws;
        let mut limit = |none| match draws.chance(0.5) {
            true => none,
            false => i128::from(draws.range(0, 4_000)) - 2_000,
        };
        let (floor, ceiling) = (limit(i128::MIN), limit(i128::MAX));
        BalanceLimits {
            floor,
            ceiling,
            ..BalanceLimits::none(draws.range(1, ACCOUNTS as u64 + 1).into())
        }
    }

    fn transfer(&mut self) -> Transfer {
        let draws = &mut self.machine.draws;
        let old = match self.transfers.len() as u64 {
            0 => None,
            count => Some(self.transfers[draws.range(0, count) as usize]),
        };
        if let Some(old) = old.filter(|_| draws.chance(0.1)) {
            return old;
        }
        // Some ids increase over time and others do not.
        let number = self.transfers.len() as u128 + 1;
        let id = match draws.chance(0.7) {
            true => number << 64 | u128::from(draws.bits()),
            false => u128::from(draws.bits()) << 40 | number,
        };
        let flag = |draws: &mut Draws, chance, flag| if draws.chance(chance) { flag } else { 0 };
        let linked = flag(draws, 0.1, Transfer::LINKED);
        if let Some(pending) = old.filter(|old| old.has(Transfer::PENDING) && draws.chance(0.7)) {
            let (kind, amount) = match draws.chance(0.5) {
                true => (Transfer::POST_PENDING_TRANSFER, u128::MAX),
                false => (Transfer::VOID_PENDING_TRANSFER, 0),
            };
            return Transfer {
                id,
                pending_id: pending.id,
                amount,
                flags: kind | linked,
                ..Transfer::default()
            };
        }
        let account = |draws: &mut Draws| u128::from(draws.range(1, ACCOUNTS as u64 + 1));
        let pending = flag(draws, 0.4, Transfer::PENDING);
        Transfer {
            id,
            debit_account_id: account(draws),
            // The account sometimes does not exist, and sometimes equals the debit account.
            credit_account_id: account(draws) + u128::from(draws.chance(0.1)),
            amount: draws.magnitude(1, 1_000).into(),
            user_data_128: draws.range(0, 3).into(),
            user_data_64: draws.range(0, 30),
            user_data_32: draws.range(0, 3) as u32,
            timeout: if pending > 0 && draws.chance(0.5) {
                draws.range(1, 9) as u32
            } else {
                0
            },
            ledger: 1,
            code: draws.range(1, 4) as u16,
            flags: pending | linked | flag(draws, 0.05, Transfer::BALANCING_DEBIT),
            ..Transfer::default()
        }
    }

    fn persist(&mut self, books: &mut Books) -> bool {
        match books.persist(
            &mut self.machine.disk,
            UnixTime::from_nanos(self.machine.now),
        ) {
            Ok(()) => {
                self.persisted = books.applied();
                true
            }
            Err(_) => self.fail(),
        }
    }

    /// Sends a snapshot to another replica and compares the two. The other replica sometimes replaces this one.
    fn copy(&mut self, books: &mut Books) -> Result<bool, Violation> {
        let now = UnixTime::from_nanos(self.machine.now);
        let Ok(held) = books.hold(&mut self.machine.disk, now, Path::new("")) else {
            return Ok(self.fail());
        };
        self.persisted = books.applied();
        if !held.is_whole(&mut self.machine.disk) {
            return Ok(self.fail());
        }
        let (mut sent, mut files) = (Vec::new(), Vec::new());
        for part in held.parts() {
            match part {
                HeldPart::Bytes(bytes) => sent.extend(bytes),
                HeldPart::File(path) => match read_file(&mut self.machine.disk, path, u64::MAX) {
                    Ok(bytes) => {
                        let start = sent.len() as u64;
                        files.push((start..start + bytes.len() as u64, path.clone()));
                        sent.extend(bytes);
                    }
                    Err(_) => return Ok(self.fail()),
                },
            }
        }
        // Check the list of shared files, which are not sent to a replica that already has them.
        let known = books.shared_files().map(|shared| shared.parts_of(&sent));
        if known != Some(KnownParts::Found(files)) {
            broken("storage", "the files listed in the snapshot were not found")?;
        }
        // The other disk has no fsync errors, which would be mistaken for snapshot errors.
        let profile = DiskProfile {
            sync_error: 0.0,
            ..self.profile.clone()
        };
        let mut other = SimDisk::new(self.machine.draws.bits(), 1, &profile);
        let failed = |error: &dyn std::fmt::Display| {
            let message = format!("another replica cannot install the snapshot: {error}");
            broken("recovery", message)
        };
        let received = write_file(&mut other, Path::new(RECEIVED), &sent);
        received.or_else(|error| failed(&error))?;
        let copied = (|| {
            let copy = Books::open(&mut other, self.options.clone());
            let mut copy = copy.map_err(|error| DiskMachineError(error.to_string()))?;
            copy.replace(&mut other, now, Path::new(RECEIVED))?;
            Ok::<_, DiskMachineError>(copy)
        })();
        let mut copy = match copied {
            Ok(copy) => copy,
            Err(error) => return failed(&error).map(|()| false),
        };
        self.machine.note("copied");
        let _ = books.release(&mut self.machine.disk, now);
        let hashes = (
            copy.content_hash(&mut other, now).ok(),
            books.content_hash(&mut self.machine.disk, now).ok(),
        );
        if hashes.0 != hashes.1 || copy.applied() != books.applied() {
            broken(
                "convergence",
                "another replica's state differs from the snapshot it received",
            )?;
        }
        if self.machine.draws.chance(0.5) && !self.machine.disk.power_failed() {
            (self.machine.disk, *books) = (other, copy);
        }
        Ok(true)
    }

    /// Queries the ledger and compares the result with the in-memory model's.
    fn ask(&mut self, books: &mut Books) -> Result<bool, Violation> {
        let question = self.question();
        let expected = question.ask(&self.model);
        match books.read(&mut self.machine.disk, |ledger| question.ask(ledger)) {
            Ok(found) if found == expected => Ok(true),
            Ok(found) => {
                let message =
                    format!("{question:?}: the ledger returned {found}, expected {expected}");
                broken("recall", message).map(|()| true)
            }
            Err(error) => self.stop(books, &error),
        }
    }

    fn question(&mut self) -> Question {
        let draws = &mut self.machine.draws;
        let some = |draws: &mut Draws, most| {
            if draws.chance(0.4) {
                draws.range(0, most)
            } else {
                0
            }
        };
        let (user_data_128, user_data_64) = (some(draws, 3).into(), some(draws, 30));
        let (user_data_32, code) = (some(draws, 3) as u32, some(draws, 4) as u16);
        let mut time = || {
            if draws.chance(0.3) {
                SECOND + draws.range(0, self.machine.now)
            } else {
                0
            }
        };
        let (one, other) = (time(), time());
        let (timestamp_min, timestamp_max) = match other {
            0 => (one, 0),
            _ => (one.min(other), one.max(other)),
        };
        let limit = draws.magnitude(1, 200) as u32;
        match draws.range(0, 5) {
            0 => {
                let count = self.transfers.len() as u64;
                let ids = (0..limit.min(20)).filter(|_| count > 0);
                let ids = ids.map(|_| self.transfers[draws.range(0, count) as usize].id);
                Question::Lookup(ids.collect())
            }
            1 => Question::Changes(ChangeEventsFilter {
                timestamp_min,
                timestamp_max,
                limit,
                ..ChangeEventsFilter::default()
            }),
            2 => Question::Transfers(QueryFilter {
                user_data_128,
                user_data_64,
                user_data_32,
                ledger: some(draws, 2) as u32,
                code,
                timestamp_min,
                timestamp_max,
                limit,
                flags: draws.range(0, 2) as u32,
                ..QueryFilter::default()
            }),
            _ => Question::Account(AccountFilter {
                account_id: draws.range(1, ACCOUNTS as u64 + 1).into(),
                user_data_128,
                user_data_64,
                user_data_32,
                code,
                timestamp_min,
                timestamp_max,
                limit,
                flags: draws.range(1, 8) as u32,
                ..AccountFilter::default()
            }),
        }
    }
}

fn write_file(disk: &mut dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Create)?;
    let written = disk
        .set_len(file, 0)
        .and_then(|()| write_all_at(disk, file, 0, bytes));
    let written = written.and_then(|()| disk.sync(file));
    disk.close(file);
    written
}

#[derive(Clone, Debug)]
enum Question {
    Lookup(Vec<u128>),
    Changes(ChangeEventsFilter),
    Transfers(QueryFilter),
    Account(AccountFilter),
}

impl Question {
    fn ask<H: History>(&self, ledger: &Ledger<H>) -> String {
        match self {
            Question::Lookup(ids) => format!("{:?}", ledger.lookup_transfers(ids)),
            Question::Changes(filter) => format!("{:?}", ledger.get_change_events(filter)),
            Question::Transfers(filter) => format!("{:?}", ledger.query_transfers(filter)),
            Question::Account(filter) => {
                let (transfers, balances) = (
                    ledger.get_account_transfers(filter),
                    ledger.get_account_balances(filter),
                );
                format!("{transfers:?} {balances:?}")
            }
        }
    }
}

fn account(id: u128) -> Account {
    Account {
        id,
        ledger: 1,
        code: 1,
        flags: match id % 3 {
            0 => Account::DEBITS_MUST_NOT_EXCEED_CREDITS,
            1 => Account::HISTORY,
            _ => 0,
        },
        ..Account::default()
    }
}
