//! SQLite on the simulated disk: power is cut in the middle of anything, also of the recovery from the cut before, and
//! no committed transaction is lost and no database corrupt. And the same test sees it when that is not so.

use holdfast_host::{Disk, OpenMode, UnixTime, read_exact_at};
use holdfast_sim::{
    disk::{DiskFault, SimDisk},
    draw::{Domain, SeededRng, bytes_hash, node_rng},
    plan::{DiskProfile, PowerCutProfile},
};
use holdfast_sqlite::{
    Database, Error, Migration, Options, Schema, forget_randomness, rusqlite::Connection,
};
use std::path::Path;

const PATH: &str = "/data/bank.db";
const ACCOUNTS: i64 = 20;
const INITIAL_BALANCE: i64 = 1_000;
/// Seeds of each of the two ways in which power goes.
const SEEDS: u64 = 5_000;

const SCHEMA: Schema = Schema {
    name: "bank",
    migrations: MIGRATIONS,
};
const MIGRATIONS: &[Migration] = &[
    Migration {
        number: 1,
        name: "accounts",
        sql: "CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL) STRICT;
              WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 20)
              INSERT INTO accounts SELECT id, 1000 FROM n;",
    },
    Migration {
        number: 2,
        name: "transfers",
        sql: "CREATE TABLE transfers (
                  number INTEGER PRIMARY KEY,
                  source INTEGER NOT NULL REFERENCES accounts,
                  target INTEGER NOT NULL REFERENCES accounts,
                  amount INTEGER NOT NULL,
                  note BLOB NOT NULL
              ) STRICT;
              CREATE INDEX transfers_by_source ON transfers (source);",
    },
];

/// Runs the calling test again in a child process, and returns true. In that child it returns false.
///
/// SQLite has one random generator per process, so deterministic runs must not share a process with other tests.
fn ran_in_child() -> bool {
    const IS_CHILD: &str = "HOLDFAST_ISOLATED_TEST";
    if std::env::var_os(IS_CHILD).is_some() {
        forget_randomness();
        return false;
    }

    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    child.args([std::thread::current().name().unwrap(), "--exact"]);
    let output = child.env(IS_CHILD, "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("ok. 1 passed"), "{text}");
    true
}

fn lose_all() -> DiskProfile {
    DiskProfile {
        power_cut: PowerCutProfile {
            lose_all: 1.0,
            keep_all: 0.0,
            ..PowerCutProfile::default()
        },
        ..DiskProfile::default()
    }
}

/// Sectors are kept, lost, torn and garbled one by one, names come and go in any order, reads and writes are short.
fn anything() -> DiskProfile {
    DiskProfile {
        short_io: 0.05,
        write_back: 0.2,
        power_cut: PowerCutProfile {
            lose_all: 0.1,
            ..PowerCutProfile::default()
        },
        ..DiskProfile::default()
    }
}

/// Moves a random amount between random accounts.
fn transfer(connection: &Connection, number: i64, rng: &mut SeededRng) -> Result<(), Error> {
    let source = rng.range(1, ACCOUNTS as u64 + 1) as i64;
    let target = rng.range(1, ACCOUNTS as u64 + 1) as i64;
    let amount = rng.range(1, 50) as i64;
    let note = vec![number as u8; rng.magnitude(1, 6_000) as usize];
    for (id, change) in [(source, -amount), (target, amount)] {
        connection
            .prepare_cached("UPDATE accounts SET balance = balance + ?2 WHERE id = ?1")?
            .execute([id, change])?;
    }
    connection
        .prepare_cached("INSERT INTO transfers VALUES (?1, ?2, ?3, ?4, ?5)")?
        .execute((number, source, target, amount, &note))?;
    Ok(())
}

struct Bank {
    disk: SimDisk,
    seed: u64,
    starts: u32,
    rng: SeededRng,
    /// Whether transactions have many transfers and exceed the page cache, so that pages reach the log before the commit.
    spills: bool,
    /// Transfers that were acknowledged.
    acknowledged: i64,
    /// Transfers that were begun.
    begun: i64,
}

impl Bank {
    fn new(seed: u64, profile: &DiskProfile) -> Self {
        let mut disk = SimDisk::new(seed, 0, profile);
        disk.create_dir(Path::new("/data")).expect("a new disk");
        Bank {
            disk,
            seed,
            starts: 0,
            rng: SeededRng::new(seed, Domain::Scenario, 0),
            spills: seed % 4 == 3,
            acknowledged: 0,
            begun: 0,
        }
    }

    fn now(&self) -> UnixTime {
        UnixTime::from_nanos(1_800_000_000_000_000_000 + self.begun as u64)
    }

    fn open(&mut self) -> Result<Database, Error> {
        self.starts += 1;
        let rng = node_rng(self.seed, 0, self.starts, "sqlite", 0);
        let options = Options {
            schemas: vec![SCHEMA],
            cache_kib: if self.spills { 16 } else { 256 },
        };
        let now = self.now();
        Database::open(&mut self.disk, now, Path::new(PATH), rng, &options)
    }

    /// Makes `count` transfers, or fails.
    fn work(&mut self, database: &mut Database, count: u64) -> Result<(), Error> {
        let last = self.acknowledged + count as i64;
        while self.acknowledged < last {
            let size = if self.spills {
                self.rng.range(1, 20)
            } else {
                1
            };
            self.begun = last.min(self.acknowledged + size as i64);
            let now = self.now();
            database.transaction(&mut self.disk, now, |transaction| -> Result<(), Error> {
                for number in self.acknowledged + 1..=self.begun {
                    if self.spills && self.rng.chance(0.2) {
                        transaction.execute_batch("SAVEPOINT rejected")?;
                        transfer(transaction, number, &mut self.rng)?;
                        transaction.execute_batch("ROLLBACK TO rejected; RELEASE rejected")?;
                    }
                    transfer(transaction, number, &mut self.rng)?;
                }
                Ok(())
            })?;
            self.acknowledged = self.begun;

            if self.rng.chance(0.03 * size as f64) {
                database.hold(&mut self.disk, now)?;
                database.release(&mut self.disk, now)?;
            }
        }
        Ok(())
    }

    /// A transfer with an unknown outcome may have been durable: it counts from now on.
    fn learn(&mut self, database: &mut Database) -> Result<(), Error> {
        let now = self.now();
        let last: i64 = database.read(&mut self.disk, now, |connection| {
            connection.query_row(
                "SELECT coalesce(max(number), 0) FROM transfers",
                [],
                |row| row.get(0),
            )
        })?;
        // Less than that is for the verdict to find.
        if last == self.begun {
            self.acknowledged = last;
        }
        Ok(())
    }

    /// A process works until power goes, at any operation of the disk; what it has open dies with it.
    fn live_and_die(&mut self, max_operations: u64) -> Result<(), String> {
        let operations = self.rng.magnitude(1, max_operations);
        self.disk.cut_after(operations);
        let times = self.rng.range(5, 60);
        let lived = self.open().and_then(|mut database| {
            self.learn(&mut database)?;
            self.work(&mut database, times)?;
            let now = self.now();
            database.close(&mut self.disk, now)
        });
        let failed = self.disk.power_failed();
        self.disk.power_cut();
        match lived {
            Err(error) if !failed => Err(format!("an error without a cause: {error}")),
            _ => Ok(()),
        }
    }

    /// A process works until a sync fails, at any moment of its life, and ends; the machine does not.
    fn live_until_a_sync_fails(&mut self) -> Result<(), String> {
        let times = self.rng.range(0, 30);
        let lived = self.open().and_then(|mut database| {
            self.learn(&mut database)?;
            self.work(&mut database, times)?;
            self.disk.inject(DiskFault::Sync);
            match self.work(&mut database, 1) {
                // A statement that spills has met the failure, and returns SQLite's error. The next call must be rejected.
                Err(Error::Sqlite(_)) if self.spills => self.learn(&mut database),
                result => result,
            }
        });
        self.disk.kill();
        self.disk.repair();
        match lived {
            Err(Error::Deceived) => Ok(()),
            other => Err(format!("a failed sync went by: {other:?}")),
        }
    }

    /// What is wrong with what was left, if anything is.
    fn verdict(&mut self) -> Result<(), String> {
        self.disk.keep_power();
        let mut database = self
            .open()
            .map_err(|error| format!("cannot open: {error}"))?;
        let now = self.now();
        let corruption = database.check_integrity(&mut self.disk, now);
        if let Some(corruption) = corruption.map_err(|error| error.to_string())? {
            return Err(format!("damaged: {corruption}"));
        }
        let found = database.read(&mut self.disk, now, |connection| {
            connection.query_row(
                "SELECT (SELECT sum(balance) FROM accounts), count(*), coalesce(max(number), 0)
                 FROM transfers",
                [],
                |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)),
            )
        });
        let (sum, count, last): (i64, i64, i64) = found.map_err(|error| error.to_string())?;
        if sum != ACCOUNTS * INITIAL_BALANCE {
            return Err(format!("a transfer was torn: the accounts hold {sum}"));
        }
        if count != last || ![self.acknowledged, self.begun].contains(&last) {
            return Err(format!(
                "{count} transfers, the last is {last}; {} were acknowledged, {} begun",
                self.acknowledged, self.begun
            ));
        }
        self.learn(&mut database)
            .map_err(|error| error.to_string())?;
        if self.rng.chance(0.5) {
            let closed = database.close(&mut self.disk, now);
            return closed.map_err(|error| format!("cannot close: {error}"));
        }
        // Killed: nothing of it is lost.
        drop(database);
        self.disk.kill();
        Ok(())
    }

    /// Runs, crashes, in one seed of three crashes again during recovery, and is checked; twice over.
    fn story(&mut self) -> Result<(), String> {
        for _ in 0..2 {
            self.live_and_die(2_000)?;
            if self.rng.chance(1.0 / 3.0) {
                self.live_and_die(40)?;
            }
            self.verdict()?;
        }
        Ok(())
    }

    /// What the next process finds may be in the page cache only. It builds on that, and then power goes.
    fn story_of_a_failed_sync(&mut self) -> Result<(), String> {
        for _ in 0..2 {
            self.live_until_a_sync_fails()?;
            self.live_and_die(2_000)?;
            self.verdict()?;
        }
        Ok(())
    }

    /// A hash over every file's name and bytes.
    fn files(&mut self) -> u64 {
        let mut sum = 0;
        for (name, len) in self.disk.files() {
            let file = self
                .disk
                .open(Path::new(&name), OpenMode::Read)
                .expect("it is listed");
            let mut bytes = vec![0; len as usize];
            read_exact_at(&mut self.disk, file, 0, &mut bytes).expect("it is there");
            self.disk.close(file);
            sum = bytes_hash(&bytes) ^ bytes_hash(name.as_bytes()) ^ u64::rotate_left(sum, 9);
        }
        sum
    }
}

fn stories(profile: &DiskProfile, seeds: u64) -> Vec<(u64, String)> {
    let story = |seed| {
        let mut bank = Bank::new(seed, profile);
        Some((seed, bank.story().err()?))
    };
    (0..seeds).filter_map(story).collect()
}

#[test]
fn transactions_do_not_depend_on_data_from_a_failed_sync() {
    if ran_in_child() {
        return;
    }
    for profile in [lose_all(), anything()] {
        let story = |seed| {
            let mut bank = Bank::new(seed, &profile);
            Some((seed, bank.story_of_a_failed_sync().err()?))
        };
        let failures: Vec<(u64, String)> = (0..SEEDS / 5).filter_map(story).collect();
        assert!(
            failures.is_empty(),
            "{}: {:?}",
            failures.len(),
            failures.first()
        );
    }
}

#[test]
fn committed_transactions_survive_power_loss() {
    if ran_in_child() {
        return;
    }
    for profile in [lose_all(), anything()] {
        let failures = stories(&profile, SEEDS);
        assert!(
            failures.is_empty(),
            "{}: {:?}",
            failures.len(),
            failures.first()
        );
    }
}

/// SQLite asks for syncs that do nothing: the test must see that.
#[test]
fn no_op_sync_mutant_is_detected() {
    if ran_in_child() {
        return;
    }
    let _bug = holdfast_planted::select(Some("sqlite-without-sync"));
    for profile in [lose_all(), anything()] {
        let failures = stories(&profile, 200);
        assert!(failures.len() > 100, "{}", failures.len());
    }
}

/// A database that was made is gone, or a rollback journal that was removed comes back and rolls it back to nothing.
#[test]
fn unsynced_directory_entry_mutant_is_detected() {
    if ran_in_child() {
        return;
    }
    let _bug = holdfast_planted::select(Some("lax-names"));
    for profile in [lose_all(), anything()] {
        let failures = stories(&profile, 200);
        assert!(failures.len() > 20, "{}", failures.len());
    }
}

#[test]
fn same_seed_produces_identical_database_files() {
    if ran_in_child() {
        return;
    }
    let mut seen = Vec::new();
    for _ in 0..2 {
        forget_randomness();
        let leaves: Vec<u64> = (0..20)
            .map(|seed| {
                let mut bank = Bank::new(seed, &anything());
                bank.story().expect("nothing is wrong");
                bank.files()
            })
            .collect();
        seen.push(leaves);
    }
    assert_eq!(seen[0], seen[1]);
    assert!(seen[0].windows(2).any(|pair| pair[0] != pair[1]));
}
