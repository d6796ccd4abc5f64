//! `ledger`: a double-entry ledger, beside what must be in it.
//!
//! In the fast lane, its state on a disk is compared with the same ledger in memory. In the full lane, whole nodes are used through
//! TigerBeetle's protocol.

mod clerk;
pub(crate) mod full;

use crate::{
    Outcome, Planted, Run, Scenario, Switch::OfScenario, info::lane, record::own_bug, zoo::zoo,
};
use holdfast_ledger_scenario::{self as fast, NAME};
use holdfast_ledger_service::Mutant;
use holdfast_record::{Lane, worker::ScenarioInfo};

/// The scenario.
pub struct Ledger;

const BUGS: &[Planted] = zoo! {
    "ledger" Full {
        "A1" "request-run-again" "holdfast-ledger-service" OfScenario(Mutant::RunAgain as u8),
            "a classic of payments: a retry after a lost answer",
            "a request that is sent again is carried out again, and its client is told that its transfers exist";
        "A2" "clients-not-in-snapshot" "holdfast-ledger-service" OfScenario(Mutant::SessionsNotKept as u8),
            "a classic of deduplication: the table of clients is not part of the state",
            "the state on the disk leaves out the clients, which are turned away after a start";
        "A12" "parts-apart" "holdfast-ledger-service" OfScenario(Mutant::PartsApart as u8),
            "a payment whose fee is booked without it",
            "the transfers of a transaction are made one by one, and a refused one leaves the others there";
        "A13" "reversed-again" "holdfast-ledger-service" OfScenario(Mutant::ReversedAgain as u8),
            "refunds that are paid twice after a time-out",
            "a reversal that is sent again is booked again";
        "A14" "expiry-not-taken-up" "holdfast-ledger-service" OfScenario(Mutant::ExpiryNotTakenUp as u8),
            "etcd-io/etcd#4167 and its like: leases that only a leader ends, and a leader that changes",
            "a node that has lost its office ends no reservations when it leads again";
    }
    "ledger" Fast {
        "A3" "own-clock" "holdfast-ledger-service" OfScenario(Mutant::OwnClock as u8),
            "a classic of replicated state machines: the time of day in `apply`",
            "each replica gives events the time of its own clock";
        "A4" "applied-ahead" "holdfast-ledger-service" OfScenario(Mutant::AppliedAhead as u8),
            "a classic of recovery: a position that is stored before its effect",
            "the state on the disk says that it has one command more than it has";
        "A5" "old-ids-forgotten" "holdfast-ledger-service" OfScenario(Mutant::OldIdsForgotten as u8),
            "payments made twice by systems that remember idempotency keys for a day",
            "an id that is on the disk only can be used again";
        "A6" "old-ends-forgotten" "holdfast-ledger-service" OfScenario(Mutant::OldEndsForgotten as u8),
            "a classic of card payments: an authorisation that is captured twice",
            "the end of a reservation that is on the disk only is forgotten";
        "A7" "last-not-indexed" "holdfast-ledger-service" OfScenario(Mutant::LastOfPartNotFound as u8),
            "off by one at the end of a file",
            "the last record of each part of the history is in no index";
        "A8" "places-not-moved" "holdfast-ledger-service" OfScenario(Mutant::PlacesNotMoved as u8),
            "compactions that lose what they merge, as TigerBeetle's fuzzers found",
            "a merged index names the places that records had within their parts";
        "A9" "damage-not-noted" "holdfast-ledger-service" OfScenario(Mutant::DamageNotNoted as u8),
            "storage that finds a damaged block again and again, and never repairs it",
            "a damaged file is not noted, so that the next start works with it again";
        "A10" "burnt-ids-forgotten" "holdfast-ledger-service" OfScenario(Mutant::BurntIdsForgotten as u8),
            "a retry that succeeds after the first try was refused for good",
            "the id of a transfer that can never be made can be used again once it is on the disk only";
        "A11" "limits-forgotten" "holdfast-ledger-service" OfScenario(Mutant::LimitsForgotten as u8),
            "a credit line that is gone after a restart",
            "a replica that starts again has no limits of single accounts";
    }
};

impl Scenario for Ledger {
    fn info(&self) -> ScenarioInfo {
        let mut info = fast::info();
        info.lanes.push(lane(NAME, Lane::Full, 40, full::MARKS));
        info
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(&run.options(), own_bug(run, &Mutant::ALL, |bug| bug as u8)),
            Lane::Full => full::run(run),
        }
    }
}
