//! Selects the calls of a story.

use super::{
    LONGEST, Line, Run, SECOND,
    failures::{self, Group},
    seconds,
    subject::Subject,
    truncate,
};
use holdfast_record::TimelineEvent;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

/// A run with at most this number of calls shows all. Shrinking has usually found each of them necessary.
const FEW_CALLS: usize = 8;
/// The maximum number of calls that are shown, besides groups of failures.
const MAX_CALLS: usize = 16;
/// The number of last calls that are shown if nothing else explains the violation.
const LAST_CALLS: usize = 10;
/// The number of last writes that are shown if only reads are related to the violation.
const LAST_WRITES: usize = 4;
/// The number of times that a call is shown if it repeats with the same result.
const MAX_REPETITIONS: usize = 2;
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

    fn is_read(&self) -> bool {
        let verb = self.label.split(' ').next().unwrap_or_default();
        READS.iter().any(|read| verb.eq_ignore_ascii_case(read))
    }

    pub(super) fn line(&self, run: &Run<'_>) -> Line {
        // A long request must not displace its result.
        let label = match self.label.split_once(" -> ") {
            Some((request, result)) => {
                let result = failures::without_boilerplate(result);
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

/// The calls of a run, and those that its story shows.
pub(super) struct Calls<'a> {
    run: &'a Run<'a>,
    all: Vec<Call<'a>>,
    pub(super) subject: Subject,
    /// The call that ended at the time of the violation.
    revealing: Option<usize>,
    /// The calls that concern the subject, or are the last of a client that the violation names.
    related: BTreeSet<usize>,
    shown: BTreeSet<usize>,
    groups: Vec<Group>,
}

impl<'a> Calls<'a> {
    pub(super) fn new(run: &'a Run<'a>) -> Calls<'a> {
        let all = collect(run);
        let message = run.violation.as_ref().map(|violation| violation.message);
        let revealing =
            message.and_then(|_| all.iter().rposition(|call| call.until == Some(run.end)));
        let label = revealing.map_or("", |index| all[index].request());
        let mut calls = Calls {
            run,
            subject: Subject::new(message.unwrap_or_default(), label, &run.timeline.lanes),
            groups: failures::groups(&all),
            all,
            revealing,
            related: BTreeSet::new(),
            shown: BTreeSet::new(),
        };
        calls.related = calls.find_related();
        calls.shown = calls.select();
        let shown = &calls.shown;
        calls
            .groups
            .retain(|group| !group.calls.iter().all(|call| shown.contains(call)));
        calls
    }

    fn find_related(&self) -> BTreeSet<usize> {
        let last_calls = BTreeMap::from_iter(
            self.all
                .iter()
                .enumerate()
                .map(|(index, call)| (call.lane, index)),
        );
        let named = last_calls
            .into_iter()
            .filter(|(lane, _)| self.run.is_named(*lane));
        let mut related = BTreeSet::from_iter(named.map(|(_, index)| index).take(MAX_CALLS / 2));

        // Among calls of similar relevance, writes and later calls come first.
        let mut texts = Vec::new();
        let mut repetitions = BTreeMap::new();
        for (index, call) in self.all.iter().enumerate().rev() {
            let count = repetitions
                .entry((call.request(), call.result()))
                .or_insert(0);
            *count += 1;
            let recency = (index + 1) as f64 / self.all.len() as f64;
            let factor = if *count > MAX_REPETITIONS || Some(index) == self.revealing {
                0.0
            } else if call.is_read() {
                1.0 + recency
            } else {
                1.5 + recency
            };
            texts.push((&*call.label, factor));
        }
        texts.reverse();
        related.extend(self.subject.select(&texts, MAX_CALLS - 1 - related.len()));
        related
    }

    fn select(&self) -> BTreeSet<usize> {
        let mut shown = self.related.clone();
        shown.extend(self.revealing);

        let grouped = self.groups.iter().filter(|group| group.calls.len() > 1);
        let grouped = BTreeSet::from_iter(grouped.flat_map(|group| &group.calls));
        let has_operations = self.start().is_some();
        let others = (0..self.all.len()).rev().filter(|index| {
            self.all[*index].is_logged == has_operations
                && !grouped.contains(index)
                && !shown.contains(index)
        });
        let mut others = Vec::from_iter(others);

        let limit = if self.all.iter().filter(|call| call.is_logged).count() <= FEW_CALLS {
            FEW_CALLS
        } else if self.related.is_empty() && self.revealing.is_none() {
            // Without a subject, either the failed requests explain the violation, or the last calls do.
            if self.groups.is_empty() {
                LAST_CALLS
            } else {
                0
            }
        } else if self.related.iter().all(|index| self.all[*index].is_read()) {
            others.retain(|index| !self.all[*index].is_read());
            LAST_WRITES
        } else {
            0
        };
        let remaining = MAX_CALLS - shown.len();
        shown.extend(others.into_iter().take(limit.min(remaining)));
        shown
    }

    pub(super) fn shown(&self) -> impl Iterator<Item = &Call<'a>> {
        self.shown.iter().map(|index| &self.all[*index])
    }

    /// Returns the time of the first operation.
    pub(super) fn start(&self) -> Option<u64> {
        self.all
            .iter()
            .find(|call| call.is_logged)
            .map(|call| call.at)
    }

    pub(super) fn lines(&self) -> Vec<Line> {
        let groups = self
            .groups
            .iter()
            .map(|group| group.line(self.run, &self.all));
        self.shown()
            .map(|call| call.line(self.run))
            .chain(groups)
            .collect()
    }

    /// Returns the number of operations that are in no line.
    pub(super) fn omitted(&self) -> usize {
        let grouped = self.groups.iter().flat_map(|group| &group.calls);
        let included = BTreeSet::from_iter(grouped.chain(&self.shown));
        let is_omitted = |index: &usize| self.all[*index].is_logged && !included.contains(index);
        (0..self.all.len()).filter(is_omitted).count()
    }

    /// Returns the time of the last related call, or else that of the largest group of failures. Returns `None` if a
    /// call has revealed the violation.
    pub(super) fn failure_time(&self) -> Option<u64> {
        let related = self
            .related
            .last()
            .map(|index| self.all[*index].end().min(self.run.end));
        // Requests also fail before the first election, which is rarely the failure.
        let is_after_fault = |group: &&Group| {
            self.run
                .first_fault()
                .is_some_and(|at| at <= group.last(&self.all).end())
        };
        let after_fault = self.groups.iter().find(is_after_fault);
        let failed = after_fault
            .or(self.groups.first())
            .map(|group| self.all[group.calls[0]].at);
        related.or(failed).filter(|_| self.revealing.is_none())
    }
}

/// Returns the operations, and the HTTP exchanges that are not part of one, by their start times.
fn collect<'a>(run: &Run<'a>) -> Vec<Call<'a>> {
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
