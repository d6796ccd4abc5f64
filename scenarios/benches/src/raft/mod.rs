//! Benchmarks our Raft core against TiKV's `raft` crate, each with three in-memory replicas stepped manually on one
//! thread.

use crate::measure::{Result, baseline_row, median, on_cpu};
use holdfast_record::worker::BenchRow;

mod baseline;
mod ours;

const ROUNDS: usize = 7;
const PAYLOAD_BYTES: usize = 128;
const BATCH: u64 = 64;
/// The number of entries per round, regardless of batch size.
const ENTRIES: u64 = 64 * 1_024;
/// Both groups discard applied entries after this many entries, so that memory usage matches that of a long run.
const COMPACT_EVERY: u64 = 8 * 1_024;
/// The number of replicas per group.
const REPLICAS: u64 = 3;

/// A group whose first replica is the leader.
trait Group {
    /// Proposes `entries` entries on the leader and runs until all replicas are idle.
    fn propose(&mut self, entries: u64);

    /// Discards all applied entries on all replicas.
    fn compact(&mut self);

    /// Returns the number of entries that each replica has applied, excluding the term's no-op.
    fn applied(&self) -> Vec<u64>;
}

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let row = |name: &str, batch: u64| {
        let mut ours = Vec::new();
        let mut baselines = Vec::new();
        let mut group = ours::Trio::new();
        let mut baseline = baseline::Trio::new();
        // The first round of each group is a warm-up.
        for round in 0..=ROUNDS {
            let rates = [
                entries_per_second(&mut group, batch),
                entries_per_second(&mut baseline, batch),
            ];
            if round > 0 {
                ours.push(rates[0]);
                baselines.push(rates[1]);
            }
        }
        baseline_row(
            name,
            median(ours),
            "entries per CPU second",
            ("TiKV raft 0.7", median(baselines)),
            &format!(
                "medians of {ROUNDS} rounds of {ENTRIES} entries of {PAYLOAD_BYTES} bytes, three replicas in one \
                 thread, messages passed by value, in-memory logs compacted every {COMPACT_EVERY} entries, an entry \
                 counts once all three have applied it, pre-vote and check-quorum on, no heartbeats"
            ),
        )
    };
    Ok(vec![
        row("one entry at a time", 1),
        row("64 entries per proposal", BATCH),
    ])
}

fn entries_per_second(group: &mut impl Group, batch: u64) -> f64 {
    let before = group.applied();
    let ((), seconds) = on_cpu(|| {
        for done in (batch..=ENTRIES).step_by(batch as usize) {
            group.propose(batch);
            if done % COMPACT_EVERY == 0 {
                group.compact();
            }
        }
    });
    let expected: Vec<u64> = before.iter().map(|applied| applied + ENTRIES).collect();
    assert_eq!(
        group.applied(),
        expected,
        "all replicas must have applied all entries"
    );
    ENTRIES as f64 / seconds
}

/// Allocates a new payload for each entry.
fn payload() -> Vec<u8> {
    vec![7; PAYLOAD_BYTES]
}
