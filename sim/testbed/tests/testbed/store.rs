//! redb under power cuts. Its design assumes that writing one byte is atomic, so writes are lost and torn, but not garbled.

use crate::random;
use holdfast_testing::{Sim, faults};
use std::{
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    time::Duration,
};
use tokio::time::sleep;

const SEEDS: u64 = 600;
const CUTS_PER_SEED: u64 = 5;
const KEYS: u64 = 8;
const MS: Duration = Duration::from_millis(1);

/// The number of the last commit that has returned. Commit `n` sets the key `n % KEYS` to `value(n)`.
static ACKNOWLEDGED: AtomicU64 = AtomicU64::new(0);

/// Returns between 8 bytes and 1 MiB, so that the file also grows and shrinks.
fn value(commit: u64) -> Vec<u8> {
    commit.to_le_bytes().repeat(1 << (commit * 7 % 18))
}

/// Cuts the power at random moments, each time after the store has recovered and committed again.
async fn cut_power() {
    let await_commit = async || {
        let before = ACKNOWLEDGED.load(SeqCst);
        while ACKNOWLEDGED.load(SeqCst) == before {
            sleep(MS).await;
        }
    };
    for _ in 0..CUTS_PER_SEED {
        await_commit().await;
        std::thread::sleep(Duration::from_micros(random(2_000)));
        faults::power_cut("store");
        faults::restart("store");
    }
    await_commit().await;
}

/// Defines the same workload for two versions of the crate.
macro_rules! workload {
    ($name:ident, $redb:ident) => {
        fn $name(sim: &mut Sim) {
            use $redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
            const TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("values");

            /// Checks that the table is the result of a whole number of commits, and returns that number.
            fn check(database: &Database) -> u64 {
                let table = database.begin_read().unwrap().open_table(TABLE).unwrap();
                let rows = table
                    .iter()
                    .unwrap()
                    .map(|row| row.unwrap().1.value().to_vec());
                let mut commits = Vec::from_iter(rows.map(|bytes| {
                    let commit = u64::from_le_bytes(*bytes.first_chunk().unwrap());
                    assert!(bytes == value(commit), "a value is corrupt");
                    commit
                }));
                commits.sort_unstable();

                let last = *commits.last().unwrap();
                assert!(last >= ACKNOWLEDGED.load(SeqCst), "a commit is lost");
                assert_eq!(
                    commits,
                    Vec::from_iter(last.saturating_sub(KEYS) + 1..=last)
                );
                last
            }

            sim.machine("store", || async {
                let database = Database::create("store.redb").unwrap();
                // redb leaves this to its caller.
                std::fs::File::open(".").unwrap().sync_all().unwrap();
                let last = if ACKNOWLEDGED.load(SeqCst) > 0 {
                    check(&database)
                } else {
                    0
                };

                for commit in last + 1.. {
                    let transaction = database.begin_write().unwrap();
                    transaction
                        .open_table(TABLE)
                        .unwrap()
                        .insert(commit % KEYS, &value(commit)[..])
                        .unwrap();
                    transaction.commit().unwrap();
                    ACKNOWLEDGED.store(commit, SeqCst);
                }
            });
            sim.client("operator", cut_power());
        }
    };
}

workload!(current, redb);
workload!(old, redb_old);

#[holdfast_testing::test(seeds = SEEDS, seconds = 600, faults = [], garbled_writes = false)]
fn redb_survives_power_cuts(sim: &mut Sim) {
    current(sim);
}

/// It grows its file without a sync, so the header may outlive the new length. redb 4.2.0 has fixed that.
#[holdfast_testing::test(seeds = SEEDS, seconds = 600, faults = [], garbled_writes = false, shrink_seconds = 0)]
#[should_panic(expected = "raw_file_len")]
fn redb_3_1_3_cannot_be_opened_after_a_power_cut(sim: &mut Sim) {
    old(sim);
}
