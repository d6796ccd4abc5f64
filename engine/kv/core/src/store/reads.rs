//! Ranges, comparisons, events and hashes, with etcd's semantics.

use super::{
    Change, Kv,
    lookup::NOW,
    version::{Pair, Version},
};
use crate::{budget::Budget, etcd::check::span};
use bytes::Bytes;
use holdfast_etcd::{Code, Error, messages::*};
use std::{borrow::Cow, cmp::Ordering};

/// A sorted range read discards excess pairs once it holds twice its limit plus this many.
const SPARE_PAIRS: usize = 64;

impl Pair<'_> {
    fn message(self, value: Bytes) -> KeyValue {
        KeyValue {
            key: self.key.into_owned(),
            create_revision: self.facts.create_revision as i64,
            mod_revision: self.modified as i64,
            version: self.facts.version as i64,
            value,
            lease: self.facts.lease,
        }
    }
}

/// The error for a request that has exhausted its [`Budget`].
pub const TOO_MUCH: Error = Error {
    code: Code::ResourceExhausted,
    text: Cow::Borrowed(
        "etcdserver: the request looks at too many keys, or its answer is too large; take smaller ranges",
    ),
};

pub(super) fn header(revision: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision: revision as i64,
        ..ResponseHeader::default()
    })
}

fn passes(request: &RangeRequest, pair: &Pair<'_>) -> bool {
    let within = |revision: u64, min: i64, max: i64| {
        revision as i64 >= min && (max == 0 || revision as i64 <= max)
    };
    let created = (request.min_create_revision, request.max_create_revision);
    within(
        pair.modified,
        request.min_mod_revision,
        request.max_mod_revision,
    ) && within(pair.facts.create_revision, created.0, created.1)
}

/// Returns the number of pairs to collect before sorting and truncating. As in etcd, a request with no sort order and
/// no filter takes only the first pairs in key order, regardless of its sort target.
fn needed(request: &RangeRequest) -> usize {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let by_key = request.sort_target == SortTarget::KEY && request.sort_order != SortOrder::DESCEND;
    let is_plain = request.sort_order == SortOrder::NONE && filters == [0; 4];
    if request.count_only {
        0
    } else if request.limit > 0 && (by_key || is_plain) {
        (request.limit as usize).saturating_add(1)
    } else {
        usize::MAX
    }
}

fn satisfies(compare: &Compare, pair: &KeyValue) -> bool {
    let number = |actual: i64, operand: Option<i64>| actual.cmp(&operand.unwrap_or(0));
    let ordering = match compare.target {
        CompareTarget::VERSION => number(pair.version, compare.version),
        CompareTarget::CREATE => number(pair.create_revision, compare.create_revision),
        CompareTarget::MOD => number(pair.mod_revision, compare.mod_revision),
        CompareTarget::LEASE => number(pair.lease, compare.lease),
        CompareTarget::VALUE => pair.value[..].cmp(compare.value.as_deref().unwrap_or(&[])),
        _ => Ordering::Equal,
    };
    match compare.result {
        CompareResult::EQUAL => ordering.is_eq(),
        CompareResult::NOT_EQUAL => ordering.is_ne(),
        CompareResult::GREATER => ordering.is_gt(),
        CompareResult::LESS => ordering.is_lt(),
        _ => true,
    }
}

impl Kv {
    /// Visits the keys of a range that exist at a revision.
    pub(super) fn for_each_pair<'a>(
        &'a self,
        (key, end): (&'a Bytes, &Bytes),
        revision: u64,
        budget: &mut Budget,
        mut visit: impl FnMut(Pair<'a>, &mut Budget) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut scan = |pair: Option<Pair<'a>>| {
            budget.charge_scan().map_err(|_| TOO_MUCH)?;
            pair.map_or(Ok(()), |pair| visit(pair, budget))
        };
        if !end.is_empty() {
            return self.walk(&span(key, end), revision).try_for_each(scan);
        }
        match self.find(key, NOW).filter(|last| self.is_known(last)) {
            Some(last) if last.modified <= revision => scan(last.of(Cow::Borrowed(key))),
            Some(_) => scan(self.pair_at(key, revision)),
            None => Ok(()),
        }
    }

    /// Reads a pair's value and builds its etcd message.
    pub(super) fn message(&self, pair: Pair<'_>) -> KeyValue {
        let value = self.value_of(&pair);
        pair.message(value)
    }

    fn sort(&self, request: &RangeRequest, pairs: &mut [Pair<'_>]) {
        let ascending = |a: &Pair<'_>, b: &Pair<'_>| match request.sort_target {
            SortTarget::VERSION => a.facts.version.cmp(&b.facts.version),
            SortTarget::CREATE => a.facts.create_revision.cmp(&b.facts.create_revision),
            SortTarget::MOD => a.modified.cmp(&b.modified),
            SortTarget::VALUE => self.value_of(a).cmp(&self.value_of(b)),
            _ => a.key.cmp(&b.key),
        };
        if request.sort_order == SortOrder::DESCEND {
            pairs.sort_by(|a, b| ascending(b, a));
        } else if request.sort_target != SortTarget::KEY {
            pairs.sort_by(ascending);
        }
    }

    pub(super) fn check_readable(&self, revision: i64) -> Result<(), Error> {
        if revision == 0 {
            return Ok(());
        }
        if revision > self.revision as i64 {
            return Err(Error::FUTURE_REVISION);
        }
        if revision < self.compacted_at() {
            return Err(Error::COMPACTED);
        }
        Ok(())
    }

    /// Executes a range request; the response has no header. Values are read only once the response is known to fit the
    /// budget.
    pub fn execute_range(
        &self,
        request: &RangeRequest,
        budget: &mut Budget,
    ) -> Result<RangeResponse, Error> {
        self.check_readable(request.revision.max(0))?;
        // In a transaction, the index reflects the earlier steps.
        let revision = match request.revision {
            ..=0 => NOW,
            requested => requested as u64,
        };
        let limit = Some(request.limit).filter(|limit| *limit > 0);
        let limit = limit.map_or(usize::MAX, |limit| limit as usize);
        let needed = needed(request);
        let mut response = RangeResponse::default();
        let keys = (&request.key, &request.range_end);
        let mut pairs = Vec::new();
        self.for_each_pair(keys, revision, budget, |pair, budget| {
            response.count += 1;
            if pairs.len() < needed && passes(request, &pair) {
                pairs.push(pair);
            }
            if pairs.len() >= limit.saturating_mul(2).saturating_add(SPARE_PAIRS) {
                self.sort(request, &mut pairs);
                pairs.truncate(limit + 1);
            }
            let has_room = budget.has_room_for(pairs.len().min(limit));
            has_room.then_some(()).ok_or(TOO_MUCH)
        })?;
        self.sort(request, &mut pairs);
        response.more = pairs.len() > limit;
        pairs.truncate(limit);
        for pair in &pairs {
            let bytes = if request.keys_only {
                pair.key.len()
            } else {
                pair.bytes()
            };
            budget.charge_message(bytes).map_err(|_| TOO_MUCH)?;
        }
        let message = |pair: Pair<'_>| {
            if request.keys_only {
                pair.message(Bytes::new())
            } else {
                self.message(pair)
            }
        };
        response.kvs = pairs.into_iter().map(message).collect();
        Ok(response)
    }

    /// Whether a comparison holds for all its keys. If no key exists, numeric targets compare as zero and value
    /// comparisons fail.
    pub(super) fn is_true(&self, compare: &Compare, budget: &mut Budget) -> Result<bool, Error> {
        let keys = (&compare.key, &compare.range_end);
        let mut holds = None;
        self.for_each_pair(keys, NOW, budget, |pair, _| {
            if holds != Some(false) {
                let pair = match compare.target {
                    CompareTarget::VALUE => self.message(pair),
                    _ => pair.message(Bytes::new()),
                };
                holds = Some(satisfies(compare, &pair));
            }
            Ok(())
        })?;
        Ok(holds.unwrap_or_else(|| {
            compare.target != CompareTarget::VALUE && satisfies(compare, &KeyValue::default())
        }))
    }

    /// Builds the watch event for a change, without the previous pair.
    pub fn event(change: &Change, revision: u64) -> Event {
        let version = Version::in_memory(revision, change.stored.as_ref());
        let value = version.value.cloned().unwrap_or_default();
        let (kind, pair) = match version.of(Cow::Borrowed(&change.key)) {
            Some(pair) => (EventType::PUT, pair.message(value)),
            None => {
                let deleted = KeyValue {
                    key: change.key.clone(),
                    mod_revision: revision as i64,
                    ..KeyValue::default()
                };
                (EventType::DELETE, deleted)
            }
        };
        Event {
            kind,
            kv: Some(pair),
            prev_kv: None,
        }
    }

    /// Returns the version that a key had before a revision, unless it has been swept.
    pub fn before(&self, key: &Bytes, revision: u64) -> Option<KeyValue> {
        let pair =
            (revision > self.compact_revision).then(|| self.pair_at(key, revision - 1))??;
        Some(self.message(pair))
    }

    /// Hashes all versions up to a revision that survive the last compaction. The result is independent of the sweep's
    /// progress.
    pub fn hash_up_to(&self, revision: i64) -> Result<u32, Error> {
        self.check_readable(revision.max(0))?;
        let last = if revision > 0 {
            revision as u64
        } else {
            u64::MAX
        };
        let floor = self.compact_revision();
        let mut hash = 0;
        for (at, changes) in self.changes_from(0).take_while(|(at, _)| *at <= last) {
            for change in changes.iter() {
                if self.is_sweeping() && at < floor && !self.is_shown(change, at, floor) {
                    continue;
                }
                let event = holdfast_etcd::Message::encode_to_vec(&Kv::event(change, at));
                hash = crc32c::crc32c_append(hash, &event);
            }
        }
        Ok(hash)
    }
}
