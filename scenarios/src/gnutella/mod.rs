//! `gnutella`: searches find what is there within their budgets, and downloads end with the right bytes.
//!
//! The fast lane (`holdfast_gnutella_scenario`) runs hundreds of servents, and takes only the seed of a fault plan. The full lane
//! ([`full`]) runs the service, with its files and transfers.

mod full;
mod sources;

use crate::{
    Outcome, Planted, Run, Scenario,
    Switch::OfScenario,
    info::lane,
    record::{cpu_ns, failure, own_bug},
    zoo::zoo,
};
use holdfast_gnutella::Mutant;
use holdfast_gnutella_scenario::trial;
use holdfast_gnutella_service::Mutant as Service;
use holdfast_record::{Lane, SeedRecord, Timeline, worker::ScenarioInfo};

/// The scenario.
pub struct Gnutella;

const NAME: &str = "gnutella";

const MUTANTS: [Mutant; 16] = [
    Mutant::TtlKept,
    Mutant::HighTtlAccepted,
    Mutant::ForwardedBack,
    Mutant::ProbeAnsweredAgain,
    Mutant::DeeperProbeDropped,
    Mutant::RoutesForgottenEarly,
    Mutant::PatchBeforeReset,
    Mutant::NibblesSwapped,
    Mutant::LeafWordsUnpublished,
    Mutant::PushRoutedByMessageId,
    Mutant::DeflateUnflushed,
    Mutant::SearchNeverStops,
    Mutant::QueriesUnlimited,
    Mutant::SpamCounted,
    Mutant::HostsForgotten,
    Mutant::DeadLinksKept,
];
const OF_SERVICE: [Service; 4] = [
    Service::HashUnchecked,
    Service::WholeTakenForRange,
    Service::NamedUnsynced,
    Service::ChangedFileServed,
];

/// The switch of a bug in the service. They follow those of the servent.
const fn in_service(bug: Service) -> u8 {
    MUTANTS.len() as u8 + bug as u8
}

const BUGS: &[Planted] = zoo! {
    "gnutella" Fast {
        "U1" "ttl-kept" "holdfast-gnutella" OfScenario(Mutant::TtlKept as u8),
            "a classic of flooding",
            "a relayed query keeps its TTL";
        "U2" "high-ttl-accepted" "holdfast-gnutella" OfScenario(Mutant::HighTtlAccepted as u8),
            "the 0.6 draft, which trims the TTLs that greedy servents sent",
            "a query with any TTL is relayed as it came";
        "U3" "forwarded-back" "holdfast-gnutella" OfScenario(Mutant::ForwardedBack as u8),
            "a classic of flooding",
            "a query also goes to the link that brought it";
        "U4" "probe-answered-again" "holdfast-gnutella" OfScenario(Mutant::ProbeAnsweredAgain as u8),
            "the proposal of dynamic querying, on extendable probes",
            "a query that comes again with a higher TTL is answered again";
        "U5" "deeper-probe-dropped" "holdfast-gnutella" OfScenario(Mutant::DeeperProbeDropped as u8),
            "the same: the probe shields all that lies behind it",
            "a query that comes again with a higher TTL is dropped as a duplicate";
        "U6" "routes-forgotten-early" "holdfast-gnutella" OfScenario(Mutant::RoutesForgottenEarly as u8),
            "a classic of duplicate filters: a memory shorter than a round trip",
            "routes are forgotten while their queries are still under way";
        "U7" "patch-before-reset" "holdfast-gnutella" OfScenario(Mutant::PatchBeforeReset as u8),
            "GnutellaBun's notes on QRP: Bye 413",
            "a new link gets patches without a reset";
        "U8" "nibbles-swapped" "holdfast-gnutella" OfScenario(Mutant::NibblesSwapped as u8),
            "a classic of packed fields",
            "the two slots in a byte of a patch are read in the wrong order";
        "U9" "leaf-words-unpublished" "holdfast-gnutella" OfScenario(Mutant::LeafWordsUnpublished as u8),
            "a classic of caches: a change that nobody announces",
            "an ultrapeer does not tell its neighbours of the words of a new leaf";
        "U10" "push-routed-by-message-id" "holdfast-gnutella" OfScenario(Mutant::PushRoutedByMessageId as u8),
            "the 0.6 draft, which warns of it",
            "a push is routed by the id of its message, not by that of the servent";
        "U11" "deflate-unflushed" "holdfast-gnutella" OfScenario(Mutant::DeflateUnflushed as u8),
            "a classic of compressed streams",
            "a compressed link is not flushed after a message";
        "U12" "search-never-stops" "holdfast-gnutella" OfScenario(Mutant::SearchNeverStops as u8),
            "the network of 2000, which drowned in queries for popular files",
            "a dynamic query goes on when it has enough results";
        "U13" "queries-unlimited" "holdfast-gnutella" OfScenario(Mutant::QueriesUnlimited as u8),
            "Daswani and Garcia-Molina 2002: query floods",
            "the queries of a link are not counted against a budget";
        "U14" "spam-counted" "holdfast-gnutella" OfScenario(Mutant::SpamCounted as u8),
            "spam that echoes the query, for which leaf guidance was proposed",
            "one host's results can satisfy a search";
        "U15" "hosts-forgotten" "holdfast-gnutella" OfScenario(Mutant::HostsForgotten as u8),
            "a classic of overlays: an empty cache after an outage",
            "a host that does not answer once is forgotten";
        "U16" "dead-links-kept" "holdfast-gnutella" OfScenario(Mutant::DeadLinksKept as u8),
            "this project, found by this simulator: other pings put the deadline off",
            "a link that has fallen silent stays open";
    }
    "gnutella" Full {
        "U17" "download-unchecked" "holdfast-gnutella-service" OfScenario(in_service(Service::HashUnchecked)),
            "Liang and others 2005: pollution in file sharing",
            "a download ends without a check of its hash";
        "U18" "whole-taken-for-range" "holdfast-gnutella-service" OfScenario(in_service(Service::WholeTakenForRange)),
            "a classic of resumed downloads: a server may ignore Range",
            "an answer with the whole file is written at the offset of the range";
        "U19" "download-named-unsynced" "holdfast-gnutella-service" OfScenario(in_service(Service::NamedUnsynced)),
            "files of length zero after a rename without a sync, as on ext4 in 2009",
            "a download gets its final name before its bytes are synced";
        "U20" "changed-file-served" "holdfast-gnutella-service" OfScenario(in_service(Service::ChangedFileServed)),
            "a classic of shared folders: a tag editor rewrites a file",
            "a file that changed after it was hashed is served under its old hash";
    }
};

impl Scenario for Gnutella {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description: "Gnutella: searches find what is there within their budgets, whoever leaves, floods or lies".to_owned(),
            finds: ["queries that live too long or come twice", "files that a search misses", "downloads with wrong bytes"].map(str::to_owned).to_vec(),
            lanes: vec![lane(NAME, Lane::Fast, 100, trial::MARKS), lane(NAME, Lane::Full, 60, full::MARKS)],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => run_fast(run),
            Lane::Full => full::run(run, own_bug(run, &OF_SERVICE, in_service)),
        }
    }
}

fn run_fast(run: &Run) -> Outcome {
    let (began, seed) = (cpu_ns(), run.source.seed());
    let tried = trial::run(seed, None, own_bug(run, &MUTANTS, |bug| bug as u8));
    let record = SeedRecord {
        scenario: NAME.into(),
        lane: Lane::Fast,
        seed,
        nodes: tried.nodes,
        simulated_ns: tried.simulated_ns,
        cpu_ns: cpu_ns() - began,
        messages: tried.messages,
        operations: tried.searches,
        unknown: 0,
        faults: tried.faults,
        marks: tried.marks,
        states: Default::default(),
        trace_hash: format!("{:016x}", tried.hash),
        failure: tried
            .broken
            .map(|broken| failure(&(tried.simulated_ns, broken))),
    };
    Outcome {
        record,
        timeline: run.timeline.then(Timeline::default),
    }
}
