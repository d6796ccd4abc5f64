//! Benchmarks the log on the local disk against the raw disk (the upper bound) and SQLite (the usual alternative). All
//! three run in turn in the same directory.

use crate::measure::{Result, baseline_row, median, rate_for};
use holdfast_host::{Disk, Host, tokio_host};
use holdfast_log::{Log, Options};
use holdfast_record::worker::BenchRow;
use rusqlite::Connection;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// Many short rounds, so that the varying performance of a shared disk affects all systems equally.
const ROUNDS: usize = 25;
/// The time for which each system appends in one round.
const TURN: Duration = Duration::from_millis(100);
const GROUP: u64 = 64;
/// Writes to the raw file wrap around at this size, so that it never grows.
const RAW_BYTES: u64 = 64 << 20;
/// The payload bytes of the log in the recovery benchmark.
const RECOVERED_BYTES: u64 = 64 << 20;
const RECORD_BYTES: [usize; 2] = [128, 4096];
const DIRECTORY: &str = "log";

/// Runs the benchmarks.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = crate::scratch::temp_dir()?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut rows = Vec::new();
    for record_bytes in RECORD_BYTES {
        for group in [1, GROUP] {
            let case = Case {
                record_bytes,
                group,
            };
            let dir = directory
                .path()
                .join(format!("append-{record_bytes}-{group}"));
            rows.extend(case.rows(&runtime, &dir)?);
        }
    }
    for record_bytes in RECORD_BYTES {
        let dir = directory.path().join(format!("recover-{record_bytes}"));
        rows.extend(recovery(&runtime, &dir, record_bytes)?);
    }
    Ok(rows)
}

/// The record size and the number of records per fsync.
#[derive(Clone, Copy)]
struct Case {
    record_bytes: usize,
    group: u64,
}

impl Case {
    /// Measures the records per second of each system.
    fn rows(self, runtime: &Runtime, dir: &Path) -> Result<[BenchRow; 2]> {
        std::fs::create_dir(dir)?;
        let mut raw = Raw::new(&dir.join("raw"))?;
        let mut sqlite = Sqlite::new(&dir.join("sqlite"))?;
        let host = host(runtime, dir);
        let mut log = runtime.block_on(host.blocking(|disk| open(disk).map(|(log, _)| log)))?;
        let mut limits = Vec::new();
        let mut ours = Vec::new();
        let mut baselines = Vec::new();
        // The first round is a warm-up.
        for round in 0..=ROUNDS {
            let limit = rate_for(TURN, || raw.write(self))?;
            let appending = host.blocking(move |disk| {
                let rate = rate_for(TURN, || append(&mut log, disk, self));
                (log, rate)
            });
            let rate;
            (log, rate) = runtime.block_on(appending);
            let rate = rate?;
            let baseline = rate_for(TURN, || sqlite.insert(self))?;
            if round > 0 {
                limits.push(limit);
                ours.push(rate);
                baselines.push(baseline);
            }
        }
        runtime.block_on(host.blocking(move |disk| log.close(disk)))?;
        let name = match self.group {
            1 => format!("append and sync, {} bytes", self.record_bytes),
            group => format!(
                "append, {group} records per sync, {} bytes",
                self.record_bytes
            ),
        };
        let description =
            format!("medians of {ROUNDS} rounds of {TURN:?} each, one writer, wall-clock time");
        let ours = median(ours);
        let unit = "records/s";
        let sqlite = format!(
            "{description}; SQLite {} in WAL mode with synchronous=FULL, {} per transaction, one prepared INSERT, including \
             automatic checkpoints",
            rusqlite::version(),
            match self.group {
                1 => "one record".into(),
                group => format!("{group} records"),
            }
        );
        let limit = format!(
            "{description}; upper bound: the same payloads with one write and one fdatasync to a preallocated file, without \
             headers or checksums"
        );
        Ok([
            baseline_row(&name, ours, unit, ("SQLite", median(baselines)), &sqlite),
            baseline_row(&name, ours, unit, ("raw disk", median(limits)), &limit),
        ])
    }
}

fn options() -> Options {
    Options {
        segment_bytes: 64 << 20,
        max_record_bytes: 1 << 20,
        identity: 1,
    }
}

fn host(runtime: &Runtime, dir: &Path) -> Host {
    tokio_host::host(dir.to_owned(), runtime.handle().clone())
}

/// Opens the log and returns it with the number of payload bytes recovered.
fn open(disk: &mut dyn Disk) -> Result<(Log, u64)> {
    let mut bytes = 0;
    let mut count = |record: holdfast_log::Record<'_>| bytes += record.payload.len() as u64;
    let (log, _) = Log::open(disk, Path::new(DIRECTORY), options(), 1, 0, &mut count)?;
    Ok((log, bytes))
}

fn append(log: &mut Log, disk: &mut dyn Disk, case: Case) -> Result<u64> {
    for _ in 0..case.group {
        let payload = payload(log.next(), case.record_bytes);
        log.append(0, &[&payload])?;
    }
    log.sync(disk)?;
    Ok(case.group)
}

/// Returns a distinct payload for each record, as in real workloads.
fn payload(number: u64, bytes: usize) -> Vec<u8> {
    let mut payload = vec![number as u8; bytes];
    payload[..8].copy_from_slice(&number.to_le_bytes());
    payload
}

/// A single, fully preallocated file.
struct Raw {
    file: File,
    at: u64,
    number: u64,
}

impl Raw {
    fn new(path: &Path) -> Result<Self> {
        let options = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path);
        let file = options?;
        file.write_all_at(&vec![0; RAW_BYTES as usize], 0)?;
        file.sync_all()?;
        Ok(Raw {
            file,
            at: 0,
            number: 0,
        })
    }

    fn write(&mut self, case: Case) -> Result<u64> {
        let mut bytes = Vec::with_capacity(case.record_bytes * case.group as usize);
        for _ in 0..case.group {
            bytes.extend(payload(self.number, case.record_bytes));
            self.number += 1;
        }
        if self.at + bytes.len() as u64 > RAW_BYTES {
            self.at = 0;
        }
        self.file.write_all_at(&bytes, self.at)?;
        self.at += bytes.len() as u64;
        self.file.sync_data()?;
        Ok(case.group)
    }
}

/// A table keyed by log position.
struct Sqlite {
    connection: Connection,
    next: u64,
}

impl Sqlite {
    fn new(path: &Path) -> Result<Self> {
        let connection = Connection::open(path)?;
        connection.pragma_update_and_check(None, "journal_mode", "wal", |row| {
            let mode: String = row.get(0)?;
            assert_eq!(mode, "wal", "the directory must support WAL mode");
            Ok(())
        })?;
        connection.pragma_update(None, "synchronous", "FULL")?;
        connection.execute_batch(
            "CREATE TABLE log (position INTEGER PRIMARY KEY, kind INTEGER NOT NULL, payload BLOB NOT NULL)",
        )?;
        Ok(Sqlite {
            connection,
            next: 1,
        })
    }

    fn insert(&mut self, case: Case) -> Result<u64> {
        let transaction = self.connection.transaction()?;
        {
            let mut insert = transaction.prepare_cached("INSERT INTO log VALUES (?1, 0, ?2)")?;
            for _ in 0..case.group {
                insert.execute((self.next as i64, payload(self.next, case.record_bytes)))?;
                self.next += 1;
            }
        }
        transaction.commit()?;
        Ok(case.group)
    }
}

/// Measures the rate, in payload megabytes per second, of opening a log after an unclean shutdown and reading every
/// record.
fn recovery(runtime: &Runtime, dir: &Path, record_bytes: usize) -> Result<[BenchRow; 2]> {
    std::fs::create_dir(dir)?;
    let case = Case {
        record_bytes,
        group: GROUP,
    };
    let turns = RECOVERED_BYTES / (GROUP * record_bytes as u64);
    let bytes = turns * GROUP * record_bytes as u64;
    let sqlite = dir.join("sqlite");
    let raw = dir.join("raw");
    fill(runtime, dir, case, turns)?;
    fill_sqlite(&sqlite, case, turns)?;
    std::fs::write(&raw, vec![7; bytes as usize])?;
    let mut ours = Vec::new();
    let mut baselines = Vec::new();
    let mut limits = Vec::new();
    for round in 0..=ROUNDS {
        let rates = [
            reading_rate(bytes, || recover(runtime, dir))?,
            reading_rate(bytes, || scan(&sqlite))?,
            reading_rate(bytes, || read_through(&raw))?,
        ];
        if round > 0 {
            ours.push(rates[0]);
            baselines.push(rates[1]);
            limits.push(rates[2]);
        }
    }
    let name = format!("recovery, records of {record_bytes} bytes");
    let description = format!(
        "medians of {ROUNDS} rounds over {} MiB of payload in the page cache, wall-clock time; Holdfast: open after a \
         crash, verifying all checksums and the record chain",
        bytes >> 20
    );
    let ours = median(ours);
    Ok([
        baseline_row(
            &name,
            ours,
            "MB/s",
            ("SQLite", median(baselines)),
            &format!(
                "{description}; baseline: open and SELECT all rows in order, without verifying checksums"
            ),
        ),
        baseline_row(
            &name,
            ours,
            "MB/s",
            ("raw disk", median(limits)),
            &format!("{description}; upper bound: sequential read of one file in 1 MiB chunks"),
        ),
    ])
}

fn fill(runtime: &Runtime, dir: &Path, case: Case, turns: u64) -> Result<()> {
    let filling = host(runtime, dir);
    runtime.block_on(filling.blocking(move |disk| {
        let (mut log, _) = open(disk)?;
        for turn in 0..turns {
            for _ in 0..case.group {
                let payload = payload(log.next(), case.record_bytes);
                log.append(0, &[&payload])?;
            }
            if turn % 64 == 63 {
                log.sync(disk)?;
            }
        }
        log.sync(disk)?;
        log.abandon(disk);
        Ok(())
    }))
}

fn fill_sqlite(path: &Path, case: Case, turns: u64) -> Result<()> {
    let mut sqlite = Sqlite::new(path)?;
    sqlite
        .connection
        .pragma_update(None, "synchronous", "OFF")?;
    let group = case.group * turns;
    sqlite.insert(Case { group, ..case })?;
    Ok(())
}

/// Returns the megabytes per second of `read`, which must report exactly `bytes` payload bytes.
fn reading_rate(bytes: u64, read: impl FnOnce() -> Result<u64>) -> Result<f64> {
    let began = Instant::now();
    let seen = read()?;
    let seconds = began.elapsed().as_secs_f64();
    if seen != bytes {
        return Err(format!("read {seen} bytes, expected {bytes}").into());
    }
    Ok(bytes as f64 / 1e6 / seconds)
}

fn recover(runtime: &Runtime, dir: &Path) -> Result<u64> {
    let again = host(runtime, dir);
    runtime.block_on(again.blocking(|disk| {
        let (mut log, bytes) = open(disk)?;
        log.abandon(disk);
        Ok(bytes)
    }))
}

fn scan(path: &PathBuf) -> Result<u64> {
    let connection = Connection::open(path)?;
    let mut select =
        connection.prepare("SELECT position, kind, payload FROM log ORDER BY position")?;
    let mut rows = select.query(())?;
    let mut bytes = 0;
    while let Some(row) = rows.next()? {
        bytes += row.get_ref(2)?.as_blob()?.len() as u64;
    }
    Ok(bytes)
}

fn read_through(path: &PathBuf) -> Result<u64> {
    let file = File::open(path)?;
    let mut buffer = vec![0; 1 << 20];
    let mut bytes = 0;
    loop {
        match file.read_at(&mut buffer, bytes)? {
            0 => return Ok(bytes),
            read => bytes += read as u64,
        }
    }
}
