//! Compares two runs of one plan.

use super::run::Run;
use holdfast_record::{Timeline, TimelineEvent, log_line::LogLine};
use std::fmt;

/// The number of common events that are shown before the first difference.
const CONTEXT: usize = 3;

/// The first difference between two runs of one plan. `Display` prints it.
#[derive(Clone, Debug)]
pub struct Divergence {
    seed: u64,
    /// The last events that both runs have.
    common: Vec<String>,
    /// The next event of each run, unless their timelines are equal.
    next: Option<[String; 2]>,
}

impl Divergence {
    /// Compares two runs that have timelines.
    pub(crate) fn between(left: &Run, other: &Run) -> Option<Divergence> {
        let mut divergence = Divergence::of_outcome(left.record.seed);
        if compared_events(&left.timeline).eq(compared_events(&other.timeline)) {
            let is_same = left.record.trace_hash == other.record.trace_hash;
            return (!is_same).then_some(divergence);
        }

        // The end of a call is not known when it starts, so only what has happened by then is compared.
        let [left, other] = [left, other].map(|run| lines(&run.timeline));
        let index = left.iter().zip(&other).take_while(|(a, b)| a == b).count();
        let next = |lines: &[String]| lines.get(index).cloned();
        divergence.common = left[index.saturating_sub(CONTEXT)..index].to_vec();
        divergence.next = (left != other).then(|| {
            [next(&left), next(&other)]
                .map(|line| line.unwrap_or_else(|| "the run ends".to_owned()))
        });
        Some(divergence)
    }

    /// Describes runs that differ in no event that is known.
    pub(crate) fn of_outcome(seed: u64) -> Divergence {
        Divergence {
            seed,
            common: Vec::new(),
            next: None,
        }
    }
}

/// Returns all events but log lines, which may hold a process id or an address without affecting the run.
fn compared_events(timeline: &Timeline) -> impl Iterator<Item = &TimelineEvent> {
    timeline
        .events
        .iter()
        .filter(|event| LogLine::of(event).is_none())
}

/// Describes each event at the time at which its description is known.
fn lines(timeline: &Timeline) -> Vec<String> {
    let name = |lane: &u32| {
        timeline
            .lanes
            .get(*lane as usize)
            .map_or("?", String::as_str)
    };
    let describe = |event: &TimelineEvent| match event {
        TimelineEvent::Message {
            at,
            from,
            to,
            label,
            ..
        } => (*at, format!("{} to {}: {label}", name(from), name(to))),
        TimelineEvent::Operation {
            at,
            until,
            lane,
            label,
        } => (until.unwrap_or(*at), format!("{}: {label}", name(lane))),
        TimelineEvent::State {
            at,
            lane,
            state: label,
            ..
        }
        | TimelineEvent::Note { at, lane, label } => (*at, format!("{}: {label}", name(lane))),
        TimelineEvent::Fault {
            at, detail: text, ..
        }
        | TimelineEvent::Violation {
            at, message: text, ..
        } => (*at, text.clone()),
    };

    let mut lines = Vec::from_iter(compared_events(timeline).map(describe));
    lines.sort_by_key(|(at, _)| *at);
    let line = |(at, text): (u64, String)| format!("{:.6} s  {text}", at as f64 / 1e9);
    lines.into_iter().map(line).collect()
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "seed {} is not deterministic: two runs differ",
            self.seed
        )?;
        for line in &self.common {
            writeln!(f, "  both:   {line}")?;
        }
        match &self.next {
            Some([left, other]) => writeln!(f, "  first:  {left}\n  second: {other}")?,
            None => writeln!(
                f,
                "  in the contents of a message or file, or in their outcome"
            )?,
        }
        f.write_str("Look for threads, real files, process ids and memory addresses in the code that ran last.")
    }
}
