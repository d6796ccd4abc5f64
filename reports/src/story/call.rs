//! The calls in a run's timeline.

use super::{LONGEST, Line, Run, SECOND, seconds, truncate};
use holdfast_record::TimelineEvent;
use std::{borrow::Cow, collections::BTreeMap};

/// The first words of requests that change nothing.
const READS: [&str; 5] = ["get", "head", "range", "read", "lookup"];

/// An operation of a client, or an HTTP exchange that belongs to none.
pub(super) struct Call<'a> {
    /// The index of its event.
    pub(super) index: usize,
    pub(super) at: u64,
    pub(super) until: Option<u64>,
    pub(super) lane: u32,
    pub(super) label: Cow<'a, str>,
    /// Whether it is an operation. Other exchanges are shown only if they are related to the violation.
    pub(super) is_logged: bool,
}

impl Call<'_> {
    pub(super) fn end(&self) -> u64 {
        self.until.unwrap_or(self.at)
    }

    pub(super) fn request(&self) -> &str {
        self.label.split(" -> ").next().unwrap_or_default()
    }

    /// Returns the result, without the name of the server that it may start with.
    pub(super) fn result(&self) -> &str {
        let result = self
            .label
            .split_once(" -> ")
            .map_or("", |(_, result)| result);
        let is_server =
            |word: &str| !word.contains(' ') && word.ends_with(|c: char| c.is_ascii_digit());
        match result.split_once(": ") {
            Some((server, rest)) if is_server(server) => rest,
            _ => result,
        }
    }

    pub(super) fn is_read(&self) -> bool {
        let verb = self.label.split(' ').next().unwrap_or_default();
        READS.iter().any(|read| verb.eq_ignore_ascii_case(read))
    }

    pub(super) fn line(&self, run: &Run<'_>) -> Line {
        // A long request must not displace its result.
        let label = match self.label.split_once(" -> ") {
            Some((request, result)) => {
                let result = without_boilerplate(result);
                let [request, result] = [request, &result].map(|text| truncate(text, LONGEST / 2));
                format!("{request} -> {result}")
            }
            None => truncate(&self.label, LONGEST),
        };
        let suffix = match self.until {
            Some(until) if until > self.at => format!(", after {:.3} s", seconds(until - self.at)),
            None if !label.ends_with("no response") => ", no response".to_owned(),
            _ => String::new(),
        };
        let text = format!("{}: {label}{suffix}", run.name(self.lane));
        Line::new(self.at, self.index, text)
    }
}

/// Returns the operations, and the HTTP exchanges that are not part of one, by their start times.
pub(super) fn collect<'a>(run: &Run<'a>) -> Vec<Call<'a>> {
    let mut calls = Vec::new();
    // The time until which each lane is in an operation.
    let mut busy_until = BTreeMap::new();
    // The requests without a response so far, by client, server, method and target.
    let mut pending: BTreeMap<_, Call<'a>> = BTreeMap::new();
    for (index, event) in run.events() {
        let call = |lane: u32, label: &'a str| Call {
            index,
            at: event.at(),
            until: None,
            lane,
            label: label.into(),
            is_logged: false,
        };
        match event {
            TimelineEvent::Operation {
                at,
                until,
                lane,
                label,
            } => {
                let busy = busy_until.entry(*lane).or_insert(0);
                *busy = until.unwrap_or(at + SECOND).max(*busy);
                calls.push(Call {
                    until: *until,
                    is_logged: true,
                    ..call(*lane, label)
                });
            }
            TimelineEvent::State { lane, state, .. } if state == "down" => {
                let lost = pending.extract_if(.., |_, call| call.lane == *lane);
                calls.extend(lost.map(|(_, call)| call));
            }
            TimelineEvent::Message {
                at,
                from,
                to,
                arrives: Some(arrives),
                label,
            } => {
                let Some((title, rest)) = http_message(label) else {
                    continue;
                };
                if let Some(response) = rest.strip_prefix(" -> ") {
                    let Some(mut call) = pending.remove(&(*to, *from, title)) else {
                        continue;
                    };
                    // Machines handle packets at whole microseconds.
                    call.until = Some(arrives.next_multiple_of(1_000));
                    *call.label.to_mut() += &format!(": {response}");
                    calls.push(call);
                } else if busy_until.get(from).is_none_or(|busy| busy <= at) {
                    let label = format!("{title}{rest} -> {}", run.name(*to)).into();
                    pending.insert(
                        (*from, *to, title),
                        Call {
                            label,
                            ..call(*from, title)
                        },
                    );
                }
            }
            _ => {}
        }
    }
    calls.extend(pending.into_values());
    calls.sort_by_key(|call| (call.at, call.index));
    calls
}

/// Splits the label of a segment that holds an HTTP message into the method and target, and the rest without the size.
fn http_message(label: &str) -> Option<(&str, &str)> {
    let (message, _) = label.strip_suffix(" bytes")?.rsplit_once(", ")?;
    let (method, target) = message.split_once(" /")?;
    let rest = target.find(' ').map_or("", |end| &target[end..]);
    let title = &message[..message.len() - rest.len()];
    method
        .bytes()
        .all(|byte| byte.is_ascii_uppercase())
        .then_some((title, rest))
}

/// Reduces a problem document (RFC 9457) in a result to its detail. The document may be truncated.
pub(super) fn without_boilerplate(result: &str) -> String {
    let shortened = || {
        let (start, document) = result.split_once("{\"type\":\"urn:")?;
        let (_, detail) = document.split_once("\"detail\":\"")?;
        let end = [detail.find("\",\""), detail.find("\"}")]
            .into_iter()
            .flatten()
            .min();
        Some(format!("{start}{}", &detail[..end.unwrap_or(detail.len())]))
    };
    shortened().unwrap_or_else(|| result.to_owned())
}
