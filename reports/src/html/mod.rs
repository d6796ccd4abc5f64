//! Self-contained HTML reports. The page of a seed shows what ran, any violation, and a space-time diagram of the
//! events. The page of a whole run shows its statistics and the seeds that have pages. Further pages compare search
//! strategies on an overlay, and the values of a sweep.
//!
//! A page makes no network requests and can be opened from disk. The timeline is embedded as numeric columns
//! (delta-encoded times, interned strings), about 20 bytes per message. A script draws only the visible part.

mod chart;
mod columns;
mod comparison;
mod overlay_summary;
mod overview;
#[cfg(feature = "polars")]
mod what_if;

pub use comparison::{comparison, messages_svg};
pub use overview::{Looked, Overview, Shown, overview};
#[cfg(feature = "polars")]
pub use what_if::{WHAT_IF_COLUMNS, what_if, what_if_cells};

use crate::{
    story,
    table::{grouped, three_digits},
};
use askama::{Template, filters::Html};
use holdfast_record::{Failure, SeedRecord, Timeline};
use std::{borrow::Borrow, collections::BTreeMap, fmt::Display};

const STYLE: &str = include_str!("page.css");
const SCRIPTS: [&str; 4] = [
    include_str!("model.js"),
    include_str!("draw.js"),
    include_str!("events.js"),
    include_str!("page.js"),
];

/// The contents of a seed's page.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// The outcome.
    pub record: &'a SeedRecord,
    /// The events, in time order.
    pub timeline: &'a Timeline,
    /// The command that reproduces the seed.
    pub reproduce: &'a str,
}

/// Renders the page, with a diagram of the messages between nodes or charts of an overlay. All text from the record and
/// the timeline is escaped, so it cannot inject markup or script.
pub fn page(page: &Page<'_>) -> String {
    match &page.timeline.portrait {
        Some(overlay) => {
            let pictures = overlay_summary::pictures(overlay);
            OverlayPage { page, pictures }.to_string()
        }
        None => {
            let data = columns::encode(page.timeline, page.record.nodes);
            let failure_ns = story::failure_time(page.timeline).unwrap_or(0);
            TimelinePage {
                page,
                data,
                failure_ns,
            }
            .to_string()
        }
    }
}

#[derive(Template)]
#[template(path = "page.html")]
struct TimelinePage<'a> {
    page: &'a Page<'a>,
    /// JSON that is safe inside a `<script>` element.
    data: String,
    /// The time at which the diagram opens if the run has failed.
    failure_ns: u64,
}

#[derive(Template)]
#[template(path = "overlay_summary.html")]
struct OverlayPage<'a> {
    page: &'a Page<'a>,
    pictures: String,
}

fn lane_meaning(record: &SeedRecord) -> &'static str {
    match record.lane {
        holdfast_record::Lane::Fast => {
            "the protocol, log and state machine, stepped by an event heap"
        }
        holdfast_record::Lane::Full => "whole programs with their tasks, streams and disks",
    }
}

#[derive(Template)]
#[template(path = "verdict.html")]
struct Verdict<'a> {
    failure: Option<&'a Failure>,
    /// The name of the node on which the property failed.
    node: Option<String>,
    /// A prose description of a run that has failed.
    story: Option<String>,
    /// A row of headings, and the state of each node at the end of the run.
    nodes: &'a [Vec<String>],
}

impl<'a> Verdict<'a> {
    fn of(page: &Page<'a>) -> Verdict<'a> {
        let timeline = page.timeline;
        let failure = page.record.failure.as_ref();
        let node = failure.and_then(|failure| failure.node).map(|node| {
            let lane = timeline.lanes.get(node as usize);
            lane.map_or_else(|| format!("node {}", node + 1), String::clone)
        });
        let story = failure.map(|_| story::story(timeline));
        let story = story.filter(|story| !story.is_empty());
        Verdict {
            failure,
            node,
            story: story.map(|story| story.join("\n")),
            nodes: &timeline.nodes,
        }
    }
}

fn seconds(failure: &Failure) -> f64 {
    failure.at_ns as f64 / 1e9
}

/// Returns a plain-language explanation of a property, or `None` if the property is unknown.
fn property_meaning(property: &str) -> Option<&'static str> {
    Some(match property {
        "election-safety" => "a term has one leader at most",
        "leader-completeness" => "an elected leader has every committed entry",
        "log-matching" => {
            "an entry of one index and term is the same in every log, and so is all before it"
        }
        "state-machine-safety" => "all nodes apply the same entry at an index",
        "monotonic-commit" => "while a node runs, its term and its commit index never decrease",
        "commit-in-own-term" => {
            "a leader commits by counting copies of entries of its own term only"
        }
        "durable-promise" => "a vote or an acknowledgement is sent only after its state is durable",
        "acknowledged-prefix" => "an acknowledged prefix matches the leader's log",
        "hard-state-atomicity" => "term and vote are recovered atomically",
        "read-recency" => {
            "a linearizable read sees everything that was committed when it was requested"
        }
        "linearizability" | "witness" | "real-time-order" => {
            "every response fits one order of all operations, in which none comes before another that had ended when \
             it began"
        }
        "exactly-once" => "a command that is retried is applied once",
        "model" => "every response is the one that a simple model of the store gives",
        "lease" => "while a leader holds a lease, no other can be elected",
        "elected-by-quorum" => "a leader has the votes of a quorum in its own term",
        "committed-in-every-quorum" => "every majority of voters has each committed entry",
        "single-change" => "at most one membership change is uncommitted",
        "check-quorum" => "a leader without a quorum steps down in time",
        "stable-leader" => "once the cluster has recovered, its leader stays",
        "raft-events" => "the events that a replica reports match its state",
        "admission" => "a replica rejects a request only for a reason that holds",
        "durable-commit" => "the stored commit index is never ahead of the stored log",
        "watch" => "a watch delivers every change once and in order",
        "equal-state" => "nodes that have applied the same entries are equal",
        "convergence" => "after the last fault all nodes eventually apply the same entries",
        "liveness" => "after the last fault a leader is elected and every client gets a response",
        "recovery" => "a node starts again after any crash",
        "storage" => "storage fails only when a disk does",
        "no-panic" => "nothing panics",
        _ => return None,
    })
}

fn counts(page: &Page<'_>) -> Vec<(&'static str, String)> {
    let Page {
        record, timeline, ..
    } = page;
    let mut items = vec![
        ("nodes", grouped(u64::from(record.nodes))),
        (
            "simulated time",
            format!("{} s", three_digits(record.simulated_ns as f64 / 1e9)),
        ),
        (
            "CPU time",
            format!("{} ms", three_digits(record.cpu_ns as f64 / 1e6)),
        ),
        ("messages", grouped(record.messages)),
        ("completed operations", grouped(record.operations)),
        ("outcome unknown", grouped(record.unknown)),
        ("faults", grouped(injected(&record.faults))),
        ("events on this page", grouped(timeline.events.len() as u64)),
        ("trace hash", record.trace_hash.clone()),
    ];
    if timeline.dropped > 0 {
        items.push(("events omitted", grouped(timeline.dropped)));
    }
    items
}

/// Counts injected faults, excluding the far more numerous per-packet faults.
fn injected(faults: &BTreeMap<String, u64>) -> u64 {
    let faults = faults
        .iter()
        .filter(|(kind, _)| !kind.starts_with("packet"));
    faults.map(|(_, count)| count).sum()
}

#[derive(Template)]
#[template(path = "chips.html")]
struct Chips<'a> {
    counts: &'a BTreeMap<String, u64>,
}

fn chips(counts: &BTreeMap<String, u64>) -> Chips<'_> {
    Chips { counts }
}

/// Formats a count for a template, which may pass it by reference.
fn number(count: impl Borrow<u64>) -> String {
    grouped(*count.borrow())
}

/// Pretty-prints the plan if it is JSON, and otherwise returns it unchanged.
fn pretty(plan: &str) -> String {
    serde_json::from_str::<serde_json::Value>(plan)
        .and_then(|value| serde_json::to_string_pretty(&value))
        .unwrap_or_else(|_| plan.to_string())
}

/// Escapes text for the SVG that is drawn without a template.
fn escape(text: &str) -> impl Display {
    let Ok(escaped) = askama::filters::escape(text, Html);
    escaped
}
