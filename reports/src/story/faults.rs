//! The faults of a story. None is omitted: if there are many, the earlier ones are summarised by kind.

use super::{Line, Run, seconds};
use holdfast_record::TimelineEvent;
use std::collections::{BTreeMap, BTreeSet};

/// The number of faults that get a line each.
pub(super) const MAX_FAULTS: usize = 24;

/// The faults of one kind that share a line.
struct Summary {
    first: Line,
    last_at: u64,
    count: usize,
    lanes: BTreeSet<u32>,
}

pub(super) fn lines(run: &Run<'_>) -> Vec<Line> {
    let is_fault =
        |(_, event): &(usize, &TimelineEvent)| matches!(event, TimelineEvent::Fault { .. });
    let summarised = run
        .events()
        .filter(is_fault)
        .count()
        .saturating_sub(MAX_FAULTS);

    let mut lines = Vec::new();
    let mut summaries = BTreeMap::new();
    for (number, (index, event)) in run.events().filter(is_fault).enumerate() {
        let TimelineEvent::Fault {
            at,
            until,
            lanes,
            fault,
            detail,
        } = event
        else {
            continue;
        };
        let lasts = until.map(|until| seconds(until.saturating_sub(*at)));
        let line = Line::new(*at, index, happens(fault, detail, lasts));
        if number >= summarised {
            lines.push(line);
            continue;
        }
        let summary = summaries.entry(fault).or_insert(Summary {
            first: line,
            last_at: 0,
            count: 0,
            lanes: BTreeSet::new(),
        });
        summary.last_at = *at;
        summary.count += 1;
        summary.lanes.extend(lanes);
    }

    for (kind, mut summary) in summaries {
        if summary.count > 1 {
            let more = summary.count - 1;
            let until = seconds(summary.last_at);
            let lanes = if summary.lanes.is_empty() {
                String::new()
            } else {
                format!(", on {}", run.names(&summary.lanes))
            };
            summary.first.text +=
                &format!(" (and {more} more of kind `{kind}` until {until:.3} s{lanes})");
        }
        lines.push(summary.first);
    }
    lines
}

/// Describes a fault, its targets and its duration in seconds.
fn happens(fault: &str, detail: &str, lasts: Option<f64>) -> String {
    let lasts = lasts
        .map(|lasts| format!(" for {lasts:.3} s"))
        .unwrap_or_default();
    match fault {
        _ if detail.starts_with("the operator") => format!("{detail}{lasts}"),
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
