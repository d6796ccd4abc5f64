//! `clocks`: servers that accept writes into their journals, exchange them, merge them through one log, crash, lose their
//! disks, leave and join. They run production's merge rules and reads on tables in memory.
//!
//! Each replica has a model that tracks, per key, the writes known to the replica and those that were replaced. A read
//! must return the known writes that were not replaced.
//!
//! [`full`] runs full nodes with clients that write the same keys.

mod fast;
pub mod full;

use holdfast_cluster::Catalog;
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_runtime::catalog;
use holdfast_worker::{Outcome, Run, info::describe};

/// The services of the full lane's nodes.
static CATALOG: Catalog = catalog![holdfast_clocks::api::MANIFEST];

/// The scenario.
pub struct Clocks;

const NAME: &str = "clocks";

const BUGS: &[Planted] = planted_bugs! {
    "clocks" Fast {
        "V1" "name-kept" "holdfast-cluster-scenario",
            "basho/riak_kv#679",
            "a server that has lost writes reuses their counters";
        "V2" "names-from-few" "holdfast-cluster-scenario",
            "basho/riak_kv#1027: server ids derived from the start time in seconds",
            "two servers have the same id";
        "V3" "deleted-forgotten" "holdfast-clocks-state",
            "basho/riak_kv#226: tombstones removed immediately",
            "the clock of a deleted key is dropped while other servers still have its value";
        "V4" "slowest-left-out" "holdfast-clocks-state",
            "basho/riak_kv#1094: a tombstone is reaped while a server is down",
            "a tombstone is dropped before the write that it covers has been merged";
        "V5" "clocks-pruned" "holdfast-clocks-state",
            "basho/riak_kv#283: pruned clocks create siblings",
            "the smallest entries of a large clock are pruned";
        "V6" "no-dots" "holdfast-clocks-state",
            "Riak before 2.0: sibling explosion",
            "a value is replaced only by a write that has seen the key's entire clock";
        "V7" "last-write-wins" "holdfast-clocks-state",
            "Riak's allow_mult=false",
            "a write replaces values that its client has not seen";
        "V8" "half-copied" "holdfast-clocks",
            "common handoff bug: a transfer that has ended is assumed complete",
            "a server shows the writes after a gap in its journal, so its contexts cover writes that it lacks";
    }
    "clocks" Full {
        "V9" "numbers-begin-anew" "holdfast-clocks",
            "basho/riak_kv#679, #1040: a key is rewritten after deletion",
            "the write counter of a deleted key is reset, so an old context covers new values";
        "V10" "journal-not-written" "holdfast-journal",
            "acknowledging a write that is only in memory",
            "a write with w=1 is lost when its node restarts during a partition";
        "V11" "merged-twice" "holdfast-tables",
            "at-least-once handoff without deduplication",
            "a write that several nodes hold is applied again after its value was deleted";
        "V12" "stale-siblings" "holdfast-clocks",
            "common replication bug: a follower serves reads from its local state",
            "a default read misses an acknowledged write";
        "V13" "precondition-checked-early" "holdfast-clocks",
            "Riak's conditional requests, which are not atomic",
            "several concurrent writes with the same If-Match succeed";
        "V14" "stale-key-list" "holdfast-clocks",
            "S3 before 2020: lists are only eventually consistent",
            "a key list misses a key that a default read has shown";
        "V15" "events-acknowledged-early" "holdfast-clocks",
            "MySQL's semi-synchronous replication, which becomes asynchronous after a timeout",
            "a node without a majority acknowledges an event";
        "V16" "local-write-reads-majority" "holdfast-clocks",
            "common quorum bug: an internal read ignores the request's quorum",
            "a write with w=1 fails on a node without a majority";
        "V17" "stale-read-needs-majority" "holdfast-clocks",
            "common API bug: a parameter is parsed, but its default is used",
            "a stale read fails on a node without a majority";
    }
};

impl Scenario for Clocks {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "vector clocks: no write is lost or resurrected when servers crash, lose data or leave",
            &["lost updates", "overwritten values that reappear"],
            vec![
                LaneInfo {
                    lane: Lane::Fast,
                    default_seeds: 500,
                    varies: false,
                    marks: fast::MARKS.iter().map(|mark| mark.to_string()).collect(),
                    mark_every: fast::MARKS
                        .iter()
                        .map(|mark| (mark.to_string(), 2))
                        .collect(),
                },
                full::FULL.info(),
            ],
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
