//! `ledger`: a double-entry ledger, checked against its expected contents.
//!
//! Both lanes compare it with an independent model. The fast lane runs one replica's state machine on a disk. The full
//! lane uses full nodes, over the TigerBeetle protocol and HTTP.

mod client;
pub mod full;
mod rest;
mod session;
mod tigerbeetle_client;

use holdfast_cluster::Catalog;
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_ledger_fast_lane as fast;
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_runtime::catalog;
use holdfast_worker::{Outcome, Run};

/// The services of the full lane's nodes.
pub static CATALOG: Catalog = catalog![holdfast_ledger_service::MANIFEST];

/// The scenario.
pub struct Ledger;

const BUGS: &[Planted] = planted_bugs! {
    "ledger" Full {
        "A1" "request-run-again" "holdfast-ledger-books",
            "common payment bug: a retry after a lost response",
            "a retried request is executed again, and the client gets `exists` for its own transfers";
        "A2" "clients-not-in-snapshot" "holdfast-ledger-books",
            "common deduplication bug: the client table is not part of the state",
            "the persisted state omits client sessions, so clients are evicted after a restart";
        "A12" "parts-apart" "holdfast-ledger-service",
            "a fee that is booked without its payment",
            "the transfers of a transaction are not atomic: if one is rejected, the others stay applied";
        "A13" "reversed-again" "holdfast-ledger-service",
            "refunds that are paid twice after a timeout",
            "a retried reversal is booked twice";
        "A14" "expiry-not-taken-up" "holdfast-ledger-service",
            "etcd-io/etcd#4167 and similar: only the leader expires leases, and the leader changes",
            "a node that regains leadership no longer expires reservations";
    }
    "ledger" Fast {
        "A3" "own-clock" "holdfast-ledger-books",
            "common replicated state machine bug: reading the wall clock in `apply`",
            "each replica timestamps events with its own clock";
        "A4" "applied-ahead" "holdfast-ledger-books",
            "common recovery bug: a log position is persisted before its effects",
            "the persisted applied index is one command ahead of the persisted state";
        "A5" "old-ids-forgotten" "holdfast-ledger-books",
            "duplicate payments in systems that retain idempotency keys for only a day",
            "an id that is stored only on disk can be reused";
        "A6" "old-ends-forgotten" "holdfast-ledger-books",
            "common card payment bug: an authorisation is captured twice",
            "the resolution of a reservation is ignored once it is stored only on disk";
        "A7" "last-not-indexed" "holdfast-ledger-books",
            "off-by-one error at the end of a file",
            "the last record of each history segment is not indexed";
        "A8" "places-not-moved" "holdfast-ledger-books",
            "compactions that lose data, as found by TigerBeetle's fuzzers",
            "a merged index keeps the offsets that records had in their original segments";
        "A9" "damage-not-noted" "holdfast-ledger-books",
            "storage that repeatedly detects a corrupt block but never repairs it",
            "a corrupt file is not recorded as such, so it is used again after a restart";
        "A10" "burnt-ids-forgotten" "holdfast-ledger-books",
            "a retry that succeeds after the first attempt was permanently rejected",
            "the id of a permanently failed transfer can be reused once it is stored only on disk";
        "A11" "limits-forgotten" "holdfast-ledger-books",
            "a credit line that is lost on restart",
            "a replica loses per-account limits on restart";
        "A15" "rollback-incomplete" "holdfast-ledger",
            "off-by-one error in an undo log",
            "a failed chain keeps its first debit, so debits and credits differ";
        "A16" "reserved-debits-ignored" "holdfast-ledger",
            "common card payment bug: the available balance ignores authorisations",
            "reserved money can be spent again, which overdraws the account";
        "A17" "clock-step-followed" "holdfast-ledger",
            "timestamps from a wall clock that is assumed to be monotonic",
            "timestamps go back with the leader's clock";
        "A18" "request-gap-accepted" "holdfast-ledger-books",
            "deduplication that accepts every higher request number",
            "a client's request is executed although its number skips one";
        "A19" "credit-ledger-unchecked" "holdfast-ledger",
            "common multi-currency bug: only the payer's currency is validated",
            "a transfer moves money from one ledger to another";
    }
};

impl Scenario for Ledger {
    fn info(&self) -> ScenarioInfo {
        let mut info = fast::info();
        info.lanes.push(full::FULL.info());
        info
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
