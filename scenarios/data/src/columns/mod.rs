//! `columns`: a batch is inserted atomically and at most once; results as of a version never change; zone maps do not
//! affect results.
//!
//! The fast lane runs overlapping transactions on one replica, interleaved with merges, saves, copies and crashes. The
//! full lane uses full nodes over HTTP.

mod clickhouse;
mod client;
mod expiry;
mod fast;
pub mod full;
mod model;
mod postgres;
pub mod publish;
mod sessions;
mod writer;

use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_worker::{
    Outcome, Run,
    info::{describe, lane},
};

/// The scenario.
pub struct ColumnStore;

const NAME: &str = "columns";

const BUGS: &[Planted] = planted_bugs! {
    "columns" Fast {
        "Q1" "zone-without-nan" "holdfast-columnar",
            "PARQUET-1222: statistics of columns with NaN",
            "a filter skips a row group whose only matching value is NaN";
        "Q2" "zone-cut-short" "holdfast-columnar",
            "common zone map bug: an upper bound is truncated without rounding up",
            "a filter misses long strings";
        "Q3" "zone-without-nulls" "holdfast-columnar",
            "common zone map bug: a missing null count is treated as 0",
            "IS NULL misses rows";
        "Q4" "versions-merged-away" "holdfast-columnar",
            "common MVCC bug: garbage collection while an old reader is active",
            "a merge drops rows that are still visible in earlier versions";
        "Q5" "rows-back-after-merge" "holdfast-columnar",
            "tantivy#969: deletions that race with a merge",
            "deleted rows reappear after a merge";
        "Q6" "rows-not-saved" "holdfast-columnar",
            "common checkpoint bug: the log is truncated before the buffer is flushed",
            "unflushed rows are lost on restart";
        "Q7" "insert-keys-not-saved" "holdfast-columnar",
            "common deduplication bug: the window is kept only in memory",
            "a batch that is retried after a restart is inserted twice";
        "Q8" "piece-taken-twice" "holdfast-columnar",
            "common multipart upload bug: a retry appends",
            "a retried chunk of a large insert corrupts its file";
        "Q9" "half-committed" "holdfast-columnar",
            "ClickHouse inserts, which are atomic only per block",
            "a failed transaction leaves its first steps applied";
        "Q10" "row-deleted-twice" "holdfast-columnar",
            "the lost update anomaly, which snapshot isolation must prevent",
            "two transactions change the same row, and both commit";
        "Q11" "files-gone-under-reader" "holdfast-columnar",
            "Delta Lake's VACUUM with too short a retention",
            "a merge removes files that a query is still reading";
        "Q12" "column-id-reused" "holdfast-columnar",
            "Hive resolves columns by name, which is why Iceberg has field ids",
            "a new column shows the values of a dropped column";
        "Q13" "own-rows-not-renumbered" "holdfast-columnar",
            "common positional delete bug: positions computed before a concurrent append",
            "a transaction that deletes its own new rows deletes another transaction's rows instead";
        "Q20" "insert-keys-expire-at-midnight" "holdfast-columnar",
            "common deduplication bug: keys are kept in one partition per day",
            "a batch that is retried within a day is inserted twice";
        "Q21" "insert-keys-evicted-by-name" "holdfast-columnar",
            "common cache bug: a sorted map's first entry is taken for its oldest",
            "one of the newest batches is inserted twice when it is retried";
    }
    "columns" Full {
        "Q14" "stale-table" "holdfast-columns",
            "ClickHouse replicas without select_sequential_consistency",
            "a node serves queries from stale local state and misses acknowledged batches";
        "Q15" "snapshot-per-statement" "holdfast-columns",
            "the non-repeatable read anomaly",
            "a repeatable-read transaction sees a later commit";
        "Q16" "snapshot-not-refreshed" "holdfast-columns",
            "common MVCC bug: a session caches its snapshot",
            "a statement of a read-committed transaction misses an acknowledged write";
        "Q17" "concurrent-keys-ignored" "holdfast-columns",
            "uniqueness checks in applications, which see only their snapshot",
            "two transactions insert the same key, and both commit";
        "Q18" "for-update-ignored" "holdfast-columns",
            "SQL dialects that parse FOR UPDATE and ignore it",
            "a transaction commits although another has changed a row that it selected for update";
        "Q19" "entry-skipped-after-snapshot" "holdfast-columns",
            "common off-by-one error in the index of a snapshot",
            "a node that has received a snapshot lacks the rows of the next transaction";
    }
};

impl Scenario for ColumnStore {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "column store: SQL results match a reference list of all rows at every version",
            &[
                "lost, partial or duplicated batches",
                "earlier versions that change",
            ],
            vec![lane(NAME, Lane::Fast, 200, fast::MARKS), full::FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&full::FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(run),
            Lane::Full => full::FULL.run(run),
        }
    }
}
