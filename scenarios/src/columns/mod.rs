//! `columns`: a batch is there once, whole or not at all; the answer as of a version never changes; zone maps change no answer.
//!
//! In the fast lane, one replica is written by transactions that overlap, and merged, saved, copied and crashed in any order. In the
//! full lane, whole nodes are used over HTTP.

mod fast;
pub(crate) mod full;
mod model;
mod writer;

use crate::{Outcome, Planted, Run, Scenario, Switch::OfScenario, info::lane, zoo::zoo};
use holdfast_columns::columnar::Mutant;
use holdfast_record::{Lane, worker::ScenarioInfo};

/// The scenario.
pub struct ColumnStore;

const NAME: &str = "columns";

const BUGS: &[Planted] = zoo! {
    "columns" Fast {
        "Q1" "zone-without-nan" "holdfast-columnar" OfScenario(Mutant::ZoneWithoutNan as u8),
            "PARQUET-1222: statistics of columns with NaN",
            "a filter skips a row group whose only matching value is NaN";
        "Q2" "zone-cut-short" "holdfast-columnar" OfScenario(Mutant::ZoneCutShort as u8),
            "a classic of zone maps: an upper bound that is cut off and not raised",
            "a filter misses long texts";
        "Q3" "zone-without-nulls" "holdfast-columnar" OfScenario(Mutant::ZoneWithoutNulls as u8),
            "a classic of zone maps: a missing count of nulls taken for 0",
            "IS NULL misses rows";
        "Q4" "versions-merged-away" "holdfast-columnar" OfScenario(Mutant::HistoryMergedAway as u8),
            "a classic of multi-version stores: cleaning up under an old reader",
            "a merge drops rows that earlier versions still have";
        "Q5" "rows-back-after-merge" "holdfast-columnar" OfScenario(Mutant::DeleteLostInMerge as u8),
            "tantivy#969: deletions that race with a merge",
            "deleted rows come back after a merge";
        "Q6" "rows-not-saved" "holdfast-columnar" OfScenario(Mutant::BufferNotSaved as u8),
            "a classic of checkpoints: the log is cut before the buffer is on the disk",
            "rows that are in no file yet are lost at a start";
        "Q7" "insert-keys-not-saved" "holdfast-columnar" OfScenario(Mutant::KeysNotSaved as u8),
            "a classic of deduplication: its window is kept in memory only",
            "a batch that is sent again after a start is there twice";
        "Q8" "piece-taken-twice" "holdfast-columnar" OfScenario(Mutant::PieceTakenTwice as u8),
            "a classic of uploads in parts: a retry appends",
            "a piece of a large insert that is sent again spoils its file";
        "Q9" "half-committed" "holdfast-columnar" OfScenario(Mutant::HalfCommitted as u8),
            "ClickHouse's inserts, which are atomic only for each block",
            "a transaction that fails leaves its first steps";
        "Q10" "row-deleted-twice" "holdfast-columnar" OfScenario(Mutant::ConflictIgnored as u8),
            "the lost update, which snapshot isolation must refuse",
            "two transactions change the same row, and both commit";
        "Q11" "files-gone-under-reader" "holdfast-columnar" OfScenario(Mutant::ReadersIgnored as u8),
            "Delta Lake's VACUUM with too short a retention",
            "a merge removes files that a query still reads";
        "Q12" "column-id-reused" "holdfast-columnar" OfScenario(Mutant::ColumnIdReused as u8),
            "Hive's columns by name, the reason for Iceberg's field ids",
            "a new column shows the values of one that was dropped";
        "Q13" "own-rows-not-renumbered" "holdfast-columnar" OfScenario(Mutant::OwnRowsNotRenumbered as u8),
            "a classic of positional deletes: positions from before a concurrent append",
            "a transaction that deletes its own new rows hits those of another";
    }
    "columns" Full {
        "Q14" "stale-table" "holdfast-columns" OfScenario(Mutant::StaleRead as u8),
            "ClickHouse's replicas without select_sequential_consistency",
            "a node answers from what it has, and misses acknowledged batches";
    }
};

impl Scenario for ColumnStore {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description:
                "column store: answers in SQL equal those of a list of all rows, for every version"
                    .to_owned(),
            finds: [
                "batches that are lost, half there or there twice",
                "earlier versions that change",
            ]
            .map(str::to_owned)
            .to_vec(),
            lanes: vec![
                lane(NAME, Lane::Fast, 200, fast::MARKS),
                lane(NAME, Lane::Full, 40, full::MARKS),
            ],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(run),
            Lane::Full => full::run(run),
        }
    }
}
