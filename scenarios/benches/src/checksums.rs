//! Measures the cost of page checksums. One baseline is another database in our VFS, which verifies only the files of the
//! [`Database`] that calls it. The other is plain SQLite with the same settings, on the same disk.

use crate::measure::{Result, baseline_row, median, rate_for};
use holdfast_host::{Disk, UnixTime, tokio_host};
use holdfast_record::worker::BenchRow;
use holdfast_sqlite::{Database, Error, Options};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use rusqlite::{Connection, OpenFlags, TransactionBehavior};
use std::{ffi::CStr, path::Path, time::Duration};

/// Many short rounds, so that the varying performance of a shared disk affects all systems equally.
const ROUNDS: usize = 15;
/// Long enough for several checkpoints.
const TURN: Duration = Duration::from_millis(400);
const NOW: UnixTime = UnixTime::from_nanos(0);
/// The cache of a node's tables. The table is about eight times as large.
const CACHE_KIB: u32 = 16 << 10;
const ROWS: u32 = 500_000;

/// The name of each workload, its statement, and the number of random rows per transaction.
const WORKLOADS: [(&str, &str, u64); 3] = [
    ("update, 1 row per commit", UPDATE, 1),
    ("update, 64 rows per commit", UPDATE, 64),
    (
        "read by key, mostly uncached",
        "SELECT count FROM items WHERE id = ?1",
        64,
    ),
];
const UPDATE: &str = "UPDATE items SET count = count + 1 WHERE id = ?1";

/// Runs the benchmarks.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = crate::scratch::temp_dir()?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(host.blocking(move |disk| measure(disk, directory.path())))
}

fn measure(disk: &mut dyn Disk, directory: &Path) -> Result<Vec<BenchRow>> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let options = Options {
        schemas: Vec::new(),
        cache_kib: CACHE_KIB,
    };
    let mut ours = Database::open(disk, NOW, Path::new("ours.db"), rng.clone(), &options)?;
    ours.transaction(disk, NOW, |transaction| Ok::<_, Error>(fill(transaction)?))?;
    let mut unverified = ours.read(disk, NOW, |_| open(Path::new("unverified.db"), c"holdfast"))?;
    let mut plain = open(&directory.join("plain.db"), c"unix")?;

    let mut rows = Vec::new();
    for (name, statement, count) in WORKLOADS {
        let mut rates: [Vec<f64>; 3] = Default::default();
        let commit = |connection: &mut Connection, rng: &mut ChaCha8Rng| {
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            run(&transaction, statement, count, rng)?;
            transaction.commit().map(|()| count)
        };
        for _ in 0..ROUNDS {
            rates[0].push(rate_for(TURN, || {
                ours.transaction(disk, NOW, |transaction| {
                    Ok::<_, Error>(run(transaction, statement, count, &mut rng)?)
                })?;
                Ok(count)
            })?);
            rates[1].push(rate_for(TURN, || {
                Ok(ours.read(disk, NOW, |_| commit(&mut unverified, &mut rng))?)
            })?);
            rates[2].push(rate_for(TURN, || Ok(commit(&mut plain, &mut rng)?))?);
        }

        let [rate, unverified, plain] = rates.map(median);
        let note = format!("medians of {ROUNDS} rounds of {TURN:?} each, including checkpoints");
        for baseline in [("no checksums", unverified), ("plain SQLite", plain)] {
            rows.push(baseline_row(name, rate, "rows/s", baseline, &note));
        }
    }
    Ok(rows)
}

/// Creates a baseline with the settings of a [`Database`].
fn open(path: &Path, vfs: &CStr) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags_and_vfs(path, OpenFlags::default(), vfs)?;
    connection.execute_batch(&format!(
        "PRAGMA locking_mode = EXCLUSIVE; PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL;
         PRAGMA synchronous = FULL; PRAGMA cell_size_check = ON; PRAGMA journal_size_limit = 16777216;
         PRAGMA cache_size = -{CACHE_KIB}"
    ))?;
    fill(&connection)?;
    Ok(connection)
}

fn fill(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(&format!(
        "CREATE TABLE items (id INTEGER PRIMARY KEY, count INTEGER, body BLOB);
         WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id < {ROWS})
         INSERT INTO items SELECT id, 2, randomblob(250) FROM ids"
    ))
}

fn run(
    connection: &Connection,
    statement: &str,
    count: u64,
    rng: &mut ChaCha8Rng,
) -> rusqlite::Result<()> {
    let mut statement = connection.prepare_cached(statement)?;
    for _ in 0..count {
        statement.query([rng.next_u32() % ROWS])?.next()?;
    }
    Ok(())
}
