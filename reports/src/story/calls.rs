//! Selects the calls of a story.

use super::{
    Line, Run,
    call::{Call, collect},
    failures::{self, Group},
    subject::Subject,
};
use std::collections::{BTreeMap, BTreeSet};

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
