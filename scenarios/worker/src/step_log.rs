//! Describes the steps of a fast-lane run and the difference that ends it.

use holdfast_record::TimelineEvent;
use holdfast_sim::{check::Violation, trace::Trace};
use std::fmt::Debug;

/// The number of equal characters that a [`mismatch`] shows on each side of the difference.
const CONTEXT: usize = 40;
/// The maximum number of characters that it shows of each value.
const MAX_SHOWN: usize = 220;

/// The calls of a run, with their results. A call is logged before it runs, so that one that panics is described too.
#[derive(Debug)]
pub struct StepLog {
    is_enabled: bool,
    at: u64,
    lane: u32,
    calls: Vec<Call>,
}

#[derive(Debug)]
struct Call {
    at: u64,
    lane: u32,
    request: String,
    results: Vec<String>,
}

impl StepLog {
    /// Creates a log that describes nothing unless `trace` records a timeline.
    pub fn new(trace: &Trace) -> Self {
        StepLog {
            is_enabled: trace.is_drawn(),
            at: 0,
            lane: 0,
            calls: Vec::new(),
        }
    }

    /// Sets the time and the lane of the following calls.
    pub fn move_to(&mut self, at: u64, lane: u32) {
        self.at = at;
        self.lane = lane;
    }

    /// Logs a call with its arguments.
    pub fn call(&mut self, describe: impl FnOnce() -> String) {
        if self.is_enabled {
            self.calls.push(Call {
                at: self.at,
                lane: self.lane,
                request: describe(),
                results: Vec::new(),
            });
        }
    }

    /// Adds a result to the last call.
    pub fn result(&mut self, describe: impl FnOnce() -> String) {
        if let Some(call) = self.calls.last_mut() {
            call.results.push(describe());
        }
    }

    /// Adds the calls to the timeline, followed by the violation that ended the run.
    pub fn finish(self, trace: &mut Trace, violation: Option<&Violation>) {
        for call in self.calls {
            trace.operation(call.at, call.lane, || match call.results.as_slice() {
                [] => call.request,
                results => format!("{} -> {}", call.request, results.join("; ")),
            });
        }

        if let Some(violation) = violation {
            trace.timeline(|timeline| {
                timeline.push(TimelineEvent::Violation {
                    at: self.at,
                    lane: violation.node,
                    property: violation.property.to_owned(),
                    message: violation.message.clone(),
                });
            });
        }
    }
}

/// Returns "expected X, got Y". Long values are cut to the place where they begin to differ.
///
/// ```
/// use holdfast_worker::step_log::mismatch;
///
/// assert_eq!(mismatch(&[1, 2], &[1, 3]), "expected [1, 2], got [1, 3]");
/// ```
pub fn mismatch(expected: &(impl Debug + ?Sized), got: &(impl Debug + ?Sized)) -> String {
    let expected: Vec<char> = format!("{expected:?}").chars().collect();
    let got: Vec<char> = format!("{got:?}").chars().collect();
    let is_equal = |(left, other): &(&char, &char)| left == other;
    let prefix = expected.iter().zip(&got).take_while(is_equal).count();
    let ends = expected[prefix..]
        .iter()
        .rev()
        .zip(got[prefix..].iter().rev());
    let suffix = ends.take_while(is_equal).count();

    let excerpt = |text: &[char]| {
        let start = prefix.saturating_sub(CONTEXT);
        let end = (text.len() - suffix.saturating_sub(CONTEXT)).min(start + MAX_SHOWN);
        let before = if start > 0 { "..." } else { "" };
        let after = if end < text.len() { "..." } else { "" };
        format!("{before}{}{after}", String::from_iter(&text[start..end]))
    };
    format!("expected {}, got {}", excerpt(&expected), excerpt(&got))
}

/// Describes a list by its first few elements and its length.
pub fn abbreviate(elements: impl IntoIterator<Item = String>) -> String {
    const SHOWN: usize = 5;

    let elements: Vec<String> = elements.into_iter().collect();
    match elements.len().saturating_sub(SHOWN) {
        0 => format!("[{}]", elements.join(", ")),
        more => format!("[{} and {more} more]", elements[..SHOWN].join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mismatch_of_long_values_shows_the_difference() {
        let text = |middle| format!("{}{middle}{}", "a".repeat(900), "b".repeat(900));
        let shown = |middle| format!("...{}{middle}{}...", "a".repeat(40), "b".repeat(40));
        assert_eq!(
            mismatch(&text("X"), &text("Y")),
            format!("expected {}, got {}", shown("X"), shown("Y"))
        );
    }
}
