//! Describes a simulated run in prose.
//!
//! A story ends at the first violation. It has all faults, the calls that concern the violation's subject, the failed
//! requests in groups, and the internal events that are most likely to be causes.

mod call;
mod calls;
mod failures;
mod faults;
mod internal;
mod subject;
#[cfg(test)]
mod tests;

use calls::Calls;
use holdfast_record::{Timeline, TimelineEvent, worker::TurnInfo};
use std::collections::BTreeSet;

/// The maximum number of lines in a description, besides its faults.
pub const SENTENCES: usize = 58;
/// The maximum length of a line, in characters. The page shows the full text.
const LONGEST: usize = 600;
/// The delay at which a message is considered late, in nanoseconds.
const LATE_NS: u64 = 50_000_000;
const SECOND: u64 = 1_000_000_000;
/// The number of leader changes that are shown.
const LEADER_LINES: usize = 5;
/// Messages are added to a description until it has this number of lines.
const LINES_WITH_MESSAGES: usize = 40;

/// The prefix of the note at a run's turning point.
const TURN: &str = "point of no return";

/// Creates the event that marks a run's turning point.
pub fn turning(turn: &TurnInfo) -> TimelineEvent {
    let TurnInfo {
        at_ns,
        broken,
        broken_before,
        forks,
    } = turn;
    let label = format!(
        "{TURN}: with other seed offsets and no further faults, {broken} of {forks} runs forked here fail, against \
         {broken_before} forked just before"
    );
    TimelineEvent::Note {
        at: *at_ns,
        lane: 0,
        label,
    }
}

/// Describes a run in timestamped lines: its faults, its first violation, and the calls and internal events that led to
/// it.
pub fn story(timeline: &Timeline) -> Vec<String> {
    describe(&Run::new(timeline), |_, _| Vec::new())
}

/// Describes a run like [`story`], with its last decoded datagrams.
pub fn with_messages(timeline: &Timeline) -> Vec<String> {
    describe(&Run::new(timeline), datagrams)
}

/// Returns the time at which a failure shows. It is earlier than the violation if a check at the end of the run found it.
pub(crate) fn failure_time(timeline: &Timeline) -> Option<u64> {
    let run = Run::new(timeline);
    let violation = run.violation.as_ref()?;
    let earlier = violation
        .lane
        .is_none()
        .then(|| Calls::new(&run).failure_time());
    Some(earlier.flatten().unwrap_or(run.end))
}

fn describe(run: &Run<'_>, messages: fn(&Run<'_>, usize) -> Vec<Line>) -> Vec<String> {
    let calls = Calls::new(run);
    let mut lines = calls.lines();
    lines.extend(leaders(run));
    lines.extend(internal::lines(run, &calls));
    lines.extend(turning_point(run));
    lines.extend(messages(
        run,
        LINES_WITH_MESSAGES.saturating_sub(lines.len()),
    ));
    lines.extend(faults::lines(run));
    lines.sort_by_key(|line| (line.at, line.index));

    if let Some(violation) = &run.violation {
        let lane = violation.lane.map(|lane| format!(" on {}", run.name(lane)));
        let lane = lane.unwrap_or_default();
        let first = violation.message.lines().next().unwrap_or_default();
        let text = format!(
            "{} violated{lane}: {}",
            violation.property,
            truncate(first, LONGEST)
        );
        lines.push(Line::new(run.end, usize::MAX, text));
    }

    let omitted = match calls.omitted() {
        0 => None,
        1 => Some(format!("{:>8}    1 other call omitted", "...")),
        count => Some(format!("{:>8}    {count} other calls omitted", "...")),
    };
    let lines = lines
        .iter()
        .map(|line| format!("{:>8.3} s  {}", seconds(line.at), line.text));
    omitted.into_iter().chain(lines).collect()
}

/// A timeline up to its first violation.
struct Run<'a> {
    timeline: &'a Timeline,
    violation: Option<Violation<'a>>,
    /// The time of the violation, or else of the last event.
    end: u64,
}

struct Violation<'a> {
    lane: Option<u32>,
    property: &'a str,
    message: &'a str,
}

impl<'a> Run<'a> {
    fn new(timeline: &'a Timeline) -> Run<'a> {
        let first = timeline.events.iter().find_map(|event| match event {
            TimelineEvent::Violation {
                at,
                lane,
                property,
                message,
            } => Some((
                *at,
                Violation {
                    lane: *lane,
                    property,
                    message,
                },
            )),
            _ => None,
        });
        let (end, violation) = first.unzip();
        let last = || timeline.events.iter().map(TimelineEvent::at).max();
        Run {
            timeline,
            violation,
            end: end.or_else(last).unwrap_or(0),
        }
    }

    /// Returns the events with their indexes.
    fn events(&self) -> impl DoubleEndedIterator<Item = (usize, &'a TimelineEvent)> {
        let events = self.timeline.events.iter().enumerate();
        events.filter(|(_, event)| event.at() <= self.end)
    }

    fn first_fault(&self) -> Option<u64> {
        self.events().find_map(|(_, event)| match event {
            TimelineEvent::Fault { at, .. } => Some(*at),
            _ => None,
        })
    }

    fn name(&self, lane: u32) -> String {
        let name = self.timeline.lanes.get(lane as usize);
        name.map_or_else(|| format!("node {}", lane + 1), String::clone)
    }

    fn names(&self, lanes: &BTreeSet<u32>) -> String {
        Vec::from_iter(lanes.iter().map(|lane| self.name(*lane))).join(", ")
    }

    /// Returns whether the violation's message has the name of this lane in backquotes, as it does for a client that
    /// has not returned.
    fn is_named(&self, lane: u32) -> bool {
        let name = format!("`{}`", self.name(lane));
        self.violation
            .as_ref()
            .is_some_and(|violation| violation.message.contains(&name))
    }
}

struct Line {
    at: u64,
    /// The index of the event, which orders the lines of one instant.
    index: usize,
    text: String,
}

impl Line {
    fn new(at: u64, index: usize, text: String) -> Line {
        Line { at, index, text }
    }
}

/// Describes the last leader changes.
fn leaders(run: &Run<'_>) -> Vec<Line> {
    let mut lines = Vec::new();
    for (index, event) in run.events() {
        if let TimelineEvent::State {
            at,
            lane,
            state,
            term,
        } = event
            && state == "leader"
        {
            let text = format!("{} becomes leader (term {term})", run.name(*lane));
            lines.push(Line::new(*at, index, text));
        }
    }
    let omitted = lines.len().saturating_sub(LEADER_LINES);
    if omitted > 1 {
        let until = seconds(lines[omitted - 1].at);
        lines.drain(1..omitted);
        lines[0].text = format!("{omitted} leader changes until {until:.3} s");
    }
    lines
}

fn turning_point(run: &Run<'_>) -> Option<Line> {
    run.events().find_map(|(index, event)| match event {
        TimelineEvent::Note { at, label, .. } if label.starts_with(TURN) => {
            Some(Line::new(*at, index, label.clone()))
        }
        _ => None,
    })
}

/// Describes the last `limit` decoded datagrams. The label of any other message ends with its size.
fn datagrams(run: &Run<'_>, limit: usize) -> Vec<Line> {
    let describe = |(index, event): (usize, &TimelineEvent)| {
        let TimelineEvent::Message {
            at,
            from,
            to,
            arrives,
            label,
        } = event
        else {
            return None;
        };
        if label.ends_with(" bytes") {
            return None;
        }
        // A late message is listed at its arrival time.
        let (at, suffix) = match arrives.map(|arrives| arrives - at) {
            Some(flight) if flight < LATE_NS => (*at, String::new()),
            Some(flight) => (
                at + flight,
                format!(", sent {:.3} s earlier", seconds(flight)),
            ),
            None => (*at, ", lost".to_owned()),
        };
        let text = format!("{} to {}: {label}{suffix}", run.name(*from), run.name(*to));
        (at <= run.end).then(|| Line::new(at, index, text))
    };
    run.events()
        .rev()
        .filter_map(describe)
        .take(limit)
        .collect()
}

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}

/// Returns the first `limit` characters of a text, on one line.
fn truncate(text: &str, limit: usize) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let start: String = characters.by_ref().take(limit).collect();
    if characters.next().is_some() {
        start + "..."
    } else {
        start
    }
}

/// Replaces each number with `N`, so that texts which differ only in numbers are equal.
fn without_numbers(text: &str) -> String {
    let mut pattern = String::new();
    for character in text.chars() {
        if !character.is_ascii_digit() {
            pattern.push(character);
        } else if !pattern.ends_with('N') {
            pattern.push('N');
        }
    }
    pattern
}
