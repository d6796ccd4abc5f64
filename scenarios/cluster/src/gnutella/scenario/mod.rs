//! `gnutella`: searches find available files within their budgets, and downloads complete with the correct content.
//!
//! The fast lane ([`trial`]) runs hundreds of servents, and takes only the seed and the calls of a plan. The full lane
//! ([`full`]) runs the service, with its files and transfers.

mod durable;
mod full;
mod shared;
mod sources;

use crate::gnutella::trial;
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_kademlia_fast_lane::overlay::Script;
use holdfast_record::{Lane, SeedRecord, worker::ScenarioInfo};
use holdfast_worker::{
    Outcome, Run,
    info::{describe, lane},
    record::{cpu_ns, failure},
};

/// The scenario.
pub struct Gnutella;

const NAME: &str = "gnutella";

const BUGS: &[Planted] = planted_bugs! {
    "gnutella" Fast {
        "U1" "ttl-kept" "holdfast-gnutella",
            "common flooding bug",
            "the TTL of a relayed query is not decremented";
        "U2" "high-ttl-accepted" "holdfast-gnutella",
            "the Gnutella 0.6 draft, which caps the excessive TTLs that some servents sent",
            "a query with an excessive TTL is relayed without capping it";
        "U3" "forwarded-back" "holdfast-gnutella",
            "common flooding bug",
            "a query is also forwarded on the link it arrived on";
        "U4" "probe-answered-again" "holdfast-gnutella",
            "the dynamic querying proposal, on extendable probes",
            "a query repeated with a higher TTL gets a second response";
        "U5" "deeper-probe-dropped" "holdfast-gnutella",
            "the dynamic querying proposal: a probed node hides the nodes behind it",
            "a query repeated with a higher TTL is dropped as a duplicate";
        "U6" "routes-forgotten-early" "holdfast-gnutella",
            "common duplicate filter bug: entries expire in less than a round trip",
            "routes expire while their queries are still in flight";
        "U7" "patch-before-reset" "holdfast-gnutella",
            "GnutellaBun's notes on QRP: Bye 413",
            "a new link receives patches without a preceding reset";
        "U8" "nibbles-swapped" "holdfast-gnutella",
            "common bug with packed fields",
            "the two nibbles of a patch byte are read in the wrong order";
        "U9" "leaf-words-unpublished" "holdfast-gnutella",
            "common cache bug: a change is not propagated",
            "an ultrapeer does not send a new leaf's keywords to its neighbours";
        "U10" "push-routed-by-message-id" "holdfast-gnutella",
            "the Gnutella 0.6 draft, which warns against it",
            "a push is routed by message id instead of servent id";
        "U11" "deflate-unflushed" "holdfast-gnutella",
            "common bug with compressed streams",
            "a compressed link is not flushed after a message";
        "U12" "search-never-stops" "holdfast-gnutella",
            "the Gnutella network in 2000, overloaded by queries for popular files",
            "a dynamic query continues after it has enough results";
        "U13" "queries-unlimited" "holdfast-gnutella",
            "Daswani and Garcia-Molina 2002: query floods",
            "queries are not rate-limited per link";
        "U14" "spam-counted" "holdfast-gnutella",
            "spam that echoes the query, for which leaf guidance was proposed",
            "results from a single host can satisfy a search";
        "U15" "hosts-forgotten" "holdfast-gnutella",
            "common overlay bug: the host cache is empty after an outage",
            "a host is evicted after failing to respond once";
        "U16" "dead-links-kept" "holdfast-gnutella",
            "this project, found by this simulator: later pings extended the deadline",
            "an unresponsive link stays open";
    }
    "gnutella" Full {
        "U17" "download-unchecked" "holdfast-gnutella-service",
            "Liang and others 2005: pollution in file sharing",
            "a download completes without hash verification";
        "U18" "whole-taken-for-range" "holdfast-gnutella-service",
            "common bug in resumed downloads: a server may ignore Range",
            "a response with the whole file is written at the offset of the requested range";
        "U19" "download-named-unsynced" "holdfast-gnutella-service",
            "zero-length files after a rename without fsync, as on ext4 in 2009",
            "a download is renamed to its final name before it is fsynced";
        "U20" "changed-file-served" "holdfast-gnutella-service",
            "common shared directory bug: a tag editor rewrites a file",
            "a file that changed after it was hashed is served under its old hash";
        "U21" "shares-unsaved" "holdfast-gnutella-service",
            "common bug: settings are saved only at shutdown",
            "a restart undoes a change to the shares";
        "U22" "added-peers-unsaved" "holdfast-gnutella-service",
            "common bug: a change at run time is never written back",
            "a restart undoes a change to the added peers";
        "U23" "queued-download-unsaved" "holdfast-gnutella-service",
            "common bug: resume data is first written with the first chunk",
            "a restart loses a download that has not begun";
    }
};

impl Scenario for Gnutella {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "Gnutella: searches find available files within their budgets despite churn, flooding and Byzantine nodes",
            &[
                "duplicate queries or queries that outlive their TTL",
                "files that a search misses",
                "corrupt downloads",
            ],
            vec![lane(NAME, Lane::Fast, 100, trial::MARKS), full::FULL.info()],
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
            Lane::Fast => run_fast(run),
            Lane::Full => full::FULL.run(run),
        }
    }
}

fn run_fast(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let seed = plan.seed;
    let mut script = Script::new(&plan);
    let tried = trial::run_script(seed, None, &mut script);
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
    let timeline = run
        .timeline
        .then(|| script.finish(&plan, record.failure.as_ref()));
    Outcome { record, timeline }
}
