//! Describes a simulated run in prose.

use holdfast_record::{Timeline, TimelineEvent, worker::TurnInfo};

/// The maximum number of lines in a description, which ends at the first violation. A longer one keeps its last lines,
/// because they lead to the violation.
pub const SENTENCES: usize = 40;
/// The maximum length of a violation's message, in characters. The page shows the full message.
const LONGEST: usize = 600;
/// The delay at which a message is considered late, in nanoseconds.
const LATE_NS: u64 = 50_000_000;

/// The prefixes of the notes that are included in a description.
const NOTES: [&str; 7] = [
    "the power cut",
    HANDOVER,
    ORDERED,
    "commits new members",
    "installed a snapshot",
    "is upgraded",
    "shut node",
];
const HANDOVER: &str = "hands leadership";
const ORDERED: &str = "was told to campaign";
/// The number of lines kept from a series of consecutive leader changes.
const LEADER_LINES: usize = 6;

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

/// Describes a run: one timestamped line for each fault, new leader, operation and violation.
pub fn story(timeline: &Timeline) -> Vec<String> {
    told(timeline, |event| {
        !matches!(event, TimelineEvent::Message { .. })
    })
}

/// Describes a run like [`story`], with its decoded messages.
pub fn with_messages(timeline: &Timeline) -> Vec<String> {
    told(timeline, |_| true)
}

fn told(timeline: &Timeline, is_told: impl Fn(&TimelineEvent) -> bool) -> Vec<String> {
    let is_violation = |event: &TimelineEvent| matches!(event, TimelineEvent::Violation { .. });
    let end = timeline.events.iter().position(is_violation);
    let events = &timeline.events[..end.map_or(timeline.events.len(), |end| end + 1)];
    let events = events
        .iter()
        .enumerate()
        .filter(|(index, event)| is_told(event) && !is_middle_attempt(events, *index))
        .map(|(_, event)| event);
    let mut lines: Vec<(u64, bool, String)> = Vec::new();
    for event in events {
        let Some(sentence) = sentence(event, timeline) else {
            continue;
        };
        let is_message = matches!(event, TimelineEvent::Message { .. });
        // A late message is listed at its arrival time.
        let at = match event {
            TimelineEvent::Message {
                at,
                arrives: Some(arrives),
                ..
            } if arrives - at >= LATE_NS => *arrives,
            event => event.at(),
        };
        lines.push((at, is_message, sentence));
    }
    lines.sort_by_key(|(at, ..)| *at);
    let end = end.map_or(u64::MAX, |end| timeline.events[end].at());
    lines.retain(|(at, ..)| *at <= end);
    let in_time = fold_leaders(&lines).into_iter();
    let mut told: Vec<(bool, String)> = in_time
        .map(|(at, is_message, sentence)| {
            (
                is_message,
                format!("{:>8.3} s  {sentence}", at as f64 / 1e9),
            )
        })
        .collect();
    let more = told.len().saturating_sub(SENTENCES);
    // If there are too many lines, drop the earliest messages first.
    for only_messages in [true, false] {
        let mut left = told.len().saturating_sub(SENTENCES);
        told.retain(|(is_message, _)| {
            let goes = left > 0 && (*is_message || !only_messages);
            left -= usize::from(goes);
            !goes
        });
    }
    let mut told: Vec<String> = told.into_iter().map(|(_, line)| line).collect();
    if more > 0 {
        told.insert(0, format!("{:>8}    {more} earlier events omitted", "..."));
    }
    told
}

/// Returns whether an event is a request that its client sent both just before and just after, so that a series of
/// retries shows only as its first and last attempt.
fn is_middle_attempt(events: &[TimelineEvent], index: usize) -> bool {
    fn request(event: &TimelineEvent) -> Option<(u32, &str)> {
        match event {
            TimelineEvent::Operation { lane, label, .. } if label.contains(" /") => {
                Some((*lane, label.split(" -> ").next()?))
            }
            _ => None,
        }
    }
    let Some(own) = request(&events[index]) else {
        return false;
    };
    let is_same_client = |other: &(u32, &str)| other.0 == own.0;
    let before = events[..index]
        .iter()
        .rev()
        .filter_map(request)
        .find(is_same_client);
    let after = events[index + 1..]
        .iter()
        .filter_map(request)
        .find(is_same_client);
    before == Some(own) && after == Some(own)
}

/// Keeps only the last lines of a long series of leader changes.
fn fold_leaders(lines: &[(u64, bool, String)]) -> Vec<(u64, bool, String)> {
    let is_change = |line: &str| {
        [" becomes leader (term", HANDOVER, ORDERED]
            .iter()
            .any(|words| line.contains(words))
    };
    let mut folded = Vec::new();
    for row in lines.chunk_by(|a, b| is_change(&a.2) && is_change(&b.2)) {
        let (early, last) = row.split_at(row.len().saturating_sub(LEADER_LINES));
        folded.extend(
            early
                .first()
                .map(|(at, ..)| (*at, false, "further leader changes omitted".into())),
        );
        folded.extend_from_slice(last);
    }
    folded
}

/// Describes one event. Returns `None` for minor events, which only the page shows.
fn sentence(event: &TimelineEvent, timeline: &Timeline) -> Option<String> {
    let name = |lane: u32| match timeline.lanes.get(lane as usize) {
        Some(name) => name.clone(),
        None => format!("node {}", lane + 1),
    };
    Some(match event {
        TimelineEvent::Fault {
            at,
            until,
            fault,
            detail,
            ..
        } => {
            let lasts = until.map(|until| (until - at) as f64 / 1e9);
            happens(fault, detail, lasts)
        }
        TimelineEvent::State {
            lane, state, term, ..
        } if state == "leader" => format!("{} becomes leader (term {term})", name(*lane)),
        TimelineEvent::Operation {
            at,
            until,
            lane,
            label,
        } => match until {
            Some(until) if until == at => format!("{}: {label}", name(*lane)),
            Some(until) => format!(
                "{}: {label}, after {:.3} s",
                name(*lane),
                (until - at) as f64 / 1e9
            ),
            None => format!("{}: {label}, no response", name(*lane)),
        },
        TimelineEvent::Note { lane, label, .. }
            if NOTES.iter().any(|note| label.starts_with(note)) =>
        {
            format!("{}: {label}", name(*lane))
        }
        TimelineEvent::Note { label, .. } if label.starts_with(TURN) => label.clone(),
        TimelineEvent::Violation {
            lane,
            property,
            message,
            ..
        } => {
            let place = lane
                .map(|lane| format!(" on {}", name(lane)))
                .unwrap_or_default();
            let first = message.lines().next().unwrap_or_default();
            let first: String = first.chars().take(LONGEST).collect();
            format!("{property} violated{place}: {first}")
        }
        TimelineEvent::Message {
            at,
            from,
            to,
            arrives,
            label,
        } if !label.ends_with(" bytes") => {
            let end = match arrives.map(|arrives| arrives - at) {
                Some(flight) if flight < LATE_NS => String::new(),
                Some(flight) => format!(", sent {:.3} s earlier", flight as f64 / 1e9),
                None => ", lost".to_owned(),
            };
            format!("{} to {}: {label}{end}", name(*from), name(*to))
        }
        TimelineEvent::Message { .. }
        | TimelineEvent::State { .. }
        | TimelineEvent::Note { .. } => return None,
    })
}

/// Describes a fault, its targets and its duration in seconds.
fn happens(fault: &str, detail: &str, lasts: Option<f64>) -> String {
    let lasts = lasts
        .map(|lasts| format!(" for {lasts:.3} s"))
        .unwrap_or_default();
    match fault {
        "kill" => format!("{detail}: killed, down{lasts}"),
        "power_cut" => format!("{detail}: power cut{lasts}, immediately or at a disk operation"),
        "lose_disk" => format!("{detail}, and is down{lasts}"),
        "pause" => format!("{detail}: paused{lasts}"),
        "partition" | "bridge" | "isolate" => format!("network partition{lasts}: {detail}"),
        "sync_error" => format!("{detail}: the next fsync fails"),
        "loss" => format!("packet loss{lasts}: {detail}"),
        "clock_step" => format!("clock step: {detail}"),
        "clock_drift" => format!("clock drift{lasts}: {detail}"),
        "slow_disk" => format!("slow disk{lasts}: {detail}"),
        _ => format!("{detail}{lasts}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_told_in_order_without_its_messages() {
        let events = vec![
            TimelineEvent::State {
                at: 100_000_000,
                lane: 0,
                state: "leader".into(),
                term: 1,
            },
            TimelineEvent::Message {
                at: 100_000_001,
                from: 0,
                to: 1,
                arrives: None,
                label: "append".into(),
            },
            TimelineEvent::Operation {
                at: 150_000_000,
                until: None,
                lane: 2,
                label: "put key 1".into(),
            },
            TimelineEvent::Fault {
                at: 200_000_000,
                until: Some(700_000_000),
                lanes: vec![1],
                fault: "power_cut".into(),
                detail: "node 2".into(),
            },
            TimelineEvent::Violation {
                at: 900_000_000,
                lane: Some(1),
                property: "durable-promise".into(),
                message: "its vote is gone\nand more".into(),
            },
        ];
        let timeline = Timeline {
            lanes: vec!["node 1".into(), "node 2".into(), "client 1".into()],
            events,
            ..Timeline::default()
        };
        assert_eq!(
            story(&timeline),
            [
                "   0.100 s  node 1 becomes leader (term 1)",
                "   0.150 s  client 1: put key 1, no response",
                "   0.200 s  node 2: power cut for 0.500 s, immediately or at a disk operation",
                "   0.900 s  durable-promise violated on node 2: its vote is gone",
            ]
        );
        let attempt = |status: u64| TimelineEvent::Operation {
            at: status,
            until: Some(status),
            lane: 2,
            label: format!("PUT /a -> {status}"),
        };
        let retries = Timeline {
            events: [501, 502, 503, 504].map(attempt).into(),
            ..timeline.clone()
        };
        assert_eq!(
            story(&retries),
            [
                "   0.000 s  client 1: PUT /a -> 501",
                "   0.000 s  client 1: PUT /a -> 504"
            ]
        );
        let elections = Timeline {
            events: vec![timeline.events[0].clone(); 20],
            ..timeline.clone()
        };
        assert_eq!(story(&elections).len(), LEADER_LINES + 1);
        let long = Timeline {
            events: timeline.events[..4]
                .iter()
                .cycle()
                .take(500)
                .cloned()
                .collect(),
            ..timeline
        };
        assert_eq!(story(&long).len(), SENTENCES + 1);
    }
}
