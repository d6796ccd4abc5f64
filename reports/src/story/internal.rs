//! Selects the internal events of a story: log lines, restarts and notes.

use super::{LONGEST, Line, Run, SECOND, calls::Calls, truncate, without_numbers};
use holdfast_record::{TimelineEvent, log_line::LogLine};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of internal events that are shown.
pub(super) const MAX_EVENTS: usize = 24;

/// The scores of events. One below `MIN_SCORE` needs another reason to be shown, such as its subject or its time.
const MIN_SCORE: f64 = 2.0;
const ERROR: f64 = 4.5;
const CAUSE: f64 = 3.5;
const WARNING: f64 = 3.0;
const INFO: f64 = 2.0;
const DEBUG: f64 = 0.5;
const ROUTINE: f64 = -1.0;
/// The score that an event loses for each one of its kind that is already shown.
const REPETITION: f64 = 1.0;

/// The prefixes of the notes that may be causes.
const NOTES: [&str; 7] = [
    "the power cut",
    "commits new members",
    "is upgraded",
    "shut node",
    "the operator",
    "exits after",
    "compact before",
];
/// Likewise, for the notes of a replica. They are ignored if the replicas' log lines are recorded.
const REPLICA_NOTES: [&str; 5] = [
    "hands leadership",
    "received a request to campaign",
    "installed a snapshot",
    "replaced conflicting entries",
    "lost quorum",
];
/// The prefixes of the engine's log messages that may be causes, although their level is low.
const CAUSES: [&str; 8] = [
    "snapshot installed",
    "log truncated",
    "truncated a torn write",
    "proposal failed",
    "retried ",
    "recovered from disk",
    "lease acquired",
    "outbox effect will be retried",
];
/// The prefixes of the engine's log messages that every run has.
const ROUTINES: [&str; 6] = [
    "raft ",
    "snapshot taken",
    "scrub finished",
    "compacted",
    "membership change proposed",
    "this node is the new leader",
];
/// Parts of the engine's log lines that only repeat a leader change, a restart, a fault or a call.
const REDUNDANT: [&str; 15] = [
    "new leader elected",
    "this node is the new leader leader=",
    "event=Role",
    "event=Leader",
    "event=Rests",
    "event=Woke",
    "a member is not responding",
    "a member is responding again",
    "connection to peer ended",
    "connection from peer ended",
    "HTTP connection failed",
    "serving node=",
    "API keys are sent in plaintext",
    "command applied service=admin",
    "slow request",
];

/// An event, which several machines may have had at about the same time.
struct Candidate {
    index: usize,
    at: u64,
    lanes: BTreeSet<u32>,
    text: String,
    /// The text without its values.
    kind: String,
    score: f64,
}

pub(super) fn lines(run: &Run<'_>, calls: &Calls<'_>) -> Vec<Line> {
    let mut candidates = collect(run);
    add_context(run, calls, &mut candidates);

    let mut kinds: BTreeMap<&str, Vec<&Candidate>> = BTreeMap::new();
    for candidate in &candidates {
        kinds.entry(&candidate.kind).or_default().push(candidate);
    }
    let mut ranked = Vec::new();
    for similar in kinds.values_mut() {
        similar.sort_by(|a, b| b.score.total_cmp(&a.score).then(b.index.cmp(&a.index)));
        let scores = similar
            .iter()
            .zip(0..)
            .map(|(entry, rank)| (*entry, entry.score - REPETITION * f64::from(rank)));
        ranked.extend(scores.take_while(|(_, score)| *score >= MIN_SCORE));
    }
    ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
    ranked.truncate(MAX_EVENTS);
    ranked.sort_by_key(|(candidate, _)| candidate.index);

    let mut lines = Vec::new();
    for (candidate, _) in &ranked {
        let lanes = run.names(&candidate.lanes);
        let mut text = format!("{lanes}: {}", truncate(&candidate.text, LONGEST / 2));
        if let Some(similar) = kinds.remove(&*candidate.kind) {
            let shown = ranked
                .iter()
                .filter(|(entry, _)| entry.kind == candidate.kind);
            let omitted = similar.len() - shown.count();
            if omitted > 0 {
                text += &format!(" ({omitted} similar omitted)");
            }
        }
        lines.push(Line::new(candidate.at, candidate.index, text));
    }
    lines
}

fn collect(run: &Run<'_>) -> Vec<Candidate> {
    let mut logs = run.events().filter_map(|(_, event)| LogLine::of(event));
    let has_replica_logs = logs.any(|line| line.target.starts_with("holdfast_replica"));
    let replica_notes: &[&str] = if has_replica_logs {
        &[]
    } else {
        &REPLICA_NOTES
    };

    let mut candidates: Vec<Candidate> = Vec::new();
    let mut latest: BTreeMap<String, usize> = BTreeMap::new();
    let mut stopped = BTreeSet::new();
    let mut last_fault = None;
    for (index, event) in run.events() {
        let (lane, text, score) = match (event, LogLine::of(event)) {
            (TimelineEvent::Note { lane, .. }, Some(line)) => match describe_log(line) {
                Some((text, score)) => (*lane, text, score),
                None => continue,
            },
            (TimelineEvent::Note { lane, label, .. }, _)
                if starts_with_any(label, &NOTES) || starts_with_any(label, replica_notes) =>
            {
                (*lane, label.clone(), CAUSE)
            }
            (TimelineEvent::Fault { at, .. }, _) => {
                last_fault = Some(*at);
                continue;
            }
            (
                TimelineEvent::State {
                    at, lane, state, ..
                },
                _,
            ) if state == "down" => {
                if !stopped.insert(*lane) || last_fault.is_some_and(|fault| *at <= fault + SECOND) {
                    continue;
                }
                (*lane, "stops".to_owned(), CAUSE)
            }
            (TimelineEvent::State { lane, .. }, _) if stopped.remove(lane) => {
                (*lane, "restarts".to_owned(), CAUSE)
            }
            _ => continue,
        };

        let at = event.at();
        let same = latest.get(&text).map(|position| &mut candidates[*position]);
        if let Some(same) = same.filter(|same| at <= same.at + SECOND / 10) {
            same.lanes.insert(lane);
            continue;
        }
        latest.insert(text.clone(), candidates.len());
        candidates.push(Candidate {
            index,
            at,
            lanes: BTreeSet::from([lane]),
            kind: kind(&text),
            text,
            score,
        });
    }
    candidates
}

/// Returns the text and the score of a log line, unless it is redundant.
fn describe_log(line: LogLine<'_>) -> Option<(String, f64)> {
    let engine_target = line.target.strip_prefix("holdfast_");
    let is_engine = engine_target.is_some() || line.target == "slow_request";
    if line.target == "audit" && line.text.starts_with("change at=")
        || is_engine && REDUNDANT.iter().any(|part| line.text.contains(part))
    {
        return None;
    }
    let score = match line.level {
        "ERROR" => ERROR,
        _ if is_engine && starts_with_any(line.text, &CAUSES) => CAUSE,
        _ if is_engine && starts_with_any(line.text, &ROUTINES) => ROUTINE,
        "WARN" => WARNING,
        "INFO" => INFO,
        _ => DEBUG,
    };
    let target = engine_target.unwrap_or(line.target);
    Some((LogLine { target, ..line }.to_string(), score))
}

/// Returns a text without its numbers and fields, except those that name a service, a command or an event.
fn kind(text: &str) -> String {
    let words = text.split(' ');
    let message = words.clone().take_while(|word| !word.contains('='));
    let names = words.filter(|word| starts_with_any(word, &["service=", "command=", "event="]));
    without_numbers(&Vec::from_iter(message.chain(names)).join(" "))
}

/// Raises the scores of events that concern the subject, or are close to the violation or to a call that is shown.
fn add_context(run: &Run<'_>, calls: &Calls<'_>, candidates: &mut [Candidate]) {
    let ratings = calls
        .subject
        .rate(candidates.iter().map(|candidate| candidate.text.as_str()));
    let periods = Vec::from_iter(calls.shown().map(|call| call.at..=call.end()));
    let lane = run.violation.as_ref().and_then(|violation| violation.lane);
    let start = calls.start().into_iter().chain(run.first_fault()).min();

    for (candidate, relevance) in candidates.iter_mut().zip(ratings) {
        let at = candidate.at;
        let recency = 1.0 / (1.0 + (run.end - at) as f64 / SECOND as f64);
        candidate.score +=
            relevance.identifiers.min(4.0) + relevance.words.min(1.5) + 1.5 * recency;
        if periods.iter().any(|period| period.contains(&at)) {
            candidate.score += 1.5;
        }
        if lane.is_some_and(|lane| candidate.lanes.contains(&lane)) {
            candidate.score += 0.5;
        }
        // Every run starts in the same way.
        if start.is_some_and(|start| at < start) {
            candidate.score -= 3.0;
        }
    }

    // The last event of each kind shows how far a component has got.
    let mut kinds = BTreeSet::new();
    for candidate in candidates.iter_mut().rev() {
        if kinds.insert(candidate.kind.clone()) {
            candidate.score += MIN_SCORE - DEBUG;
        }
    }

    // The last event of a client that has not returned shows what it was doing.
    for lane in (0..run.timeline.lanes.len() as u32).filter(|lane| run.is_named(*lane)) {
        if let Some(last) = candidates
            .iter_mut()
            .rfind(|candidate| candidate.lanes.contains(&lane))
        {
            last.score += 2.0 * ERROR;
        }
    }
}

fn starts_with_any(text: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| text.starts_with(prefix))
}
