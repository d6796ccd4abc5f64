//! Groups failed requests by cause and time.

use super::{
    Line, Run, SECOND,
    call::{Call, without_boilerplate},
    seconds, truncate, without_numbers,
};
use std::{cmp::Reverse, collections::BTreeMap};

/// The maximum number of groups that are shown.
const MAX_GROUPS: usize = 8;
/// Failures with one cause that are further apart than this belong to different groups.
const MAX_GAP_NS: u64 = 2 * SECOND;
const MAX_CAUSE: usize = 160;
/// A result without an HTTP status is a failure if it has one of these phrases.
const FAILURE_PHRASES: [&str; 13] = [
    "no response",
    "not sent",
    "timeout",
    "timed out",
    "outcome unknown",
    "cannot reach",
    "no leader",
    "unavailable",
    "deadline",
    "overloaded",
    "connection refused",
    "connection reset",
    "failed:",
];

/// The requests that failed for one cause in one period.
pub(super) struct Group {
    cause: String,
    /// The indexes of the calls, in order.
    pub(super) calls: Vec<usize>,
}

/// Returns the cause of a call's failure. A rejection of an invalid request is not a failure.
pub(super) fn cause(call: &Call<'_>) -> Option<String> {
    if call.until.is_none() {
        return Some("no response".to_owned());
    }
    let result = call.result();
    let first_word = result.split(' ').next().unwrap_or_default();
    match first_word.parse::<u16>() {
        Ok(408 | 429 | 500..600) => Some(without_boilerplate(result)),
        Ok(_) => None,
        // A body may mention any error.
        Err(_) if result.starts_with(['{', '[']) => None,
        Err(_) => {
            let lower = result.to_lowercase();
            let is_failure = FAILURE_PHRASES.iter().any(|phrase| lower.contains(phrase));
            is_failure.then(|| result.to_owned())
        }
    }
}

/// Returns the largest groups, the largest first.
pub(super) fn groups(calls: &[Call<'_>]) -> Vec<Group> {
    let logged = calls.iter().enumerate().filter(|(_, call)| call.is_logged);
    let failed = Vec::from_iter(logged.filter_map(|(index, call)| Some((index, cause(call)?))));
    let duration = calls.last().map_or(0, |call| call.at);

    // While there are too many groups, join periods that are further apart.
    let mut max_gap = MAX_GAP_NS;
    let mut groups = split(calls, &failed, max_gap);
    while groups.len() > MAX_GROUPS && max_gap < duration {
        max_gap = max_gap.saturating_mul(2);
        groups = split(calls, &failed, max_gap);
    }
    groups.sort_by_key(|group| Reverse(group.calls.len()));
    groups.truncate(MAX_GROUPS);
    groups
}

/// Splits failed calls by their cause, and at each gap of more than `max_gap` nanoseconds.
fn split(calls: &[Call<'_>], failed: &[(usize, String)], max_gap: u64) -> Vec<Group> {
    let mut by_cause: BTreeMap<String, Vec<Group>> = BTreeMap::new();
    for (index, cause) in failed {
        let groups = by_cause.entry(without_numbers(cause)).or_default();
        match groups.last_mut() {
            Some(group) if calls[*index].at.saturating_sub(group.last(calls).end()) <= max_gap => {
                group.calls.push(*index);
            }
            _ => groups.push(Group {
                cause: cause.clone(),
                calls: vec![*index],
            }),
        }
    }
    by_cause.into_values().flatten().collect()
}

impl Group {
    pub(super) fn last<'a, 'b>(&self, calls: &'a [Call<'b>]) -> &'a Call<'b> {
        &calls[self.calls[self.calls.len() - 1]]
    }

    pub(super) fn line(&self, run: &Run<'_>, calls: &[Call<'_>]) -> Line {
        let first = &calls[self.calls[0]];
        if self.calls.len() == 1 {
            return first.line(run);
        }
        let text = format!(
            "{} requests sent until {:.3} s failed: {} (the first: {}: {})",
            self.calls.len(),
            seconds(self.last(calls).at),
            truncate(&self.cause, MAX_CAUSE),
            run.name(first.lane),
            truncate(first.request(), MAX_CAUSE / 2),
        );
        Line::new(first.at, first.index, text)
    }
}
