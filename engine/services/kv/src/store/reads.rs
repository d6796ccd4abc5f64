//! Ranges, comparisons, events and hashes, as etcd answers them.

use super::{Change, Index, Kv, Stored};
use crate::{budget::Budget, etcd::check::span};
use bytes::Bytes;
use holdfast_etcd::{Code, Error, messages::*};
use std::cmp::Ordering;

impl Stored {
    pub(super) fn message(&self, key: &Bytes, modified: u64) -> KeyValue {
        KeyValue {
            key: key.clone(),
            create_revision: self.create_revision as i64,
            mod_revision: modified as i64,
            version: self.version as i64,
            value: self.value.clone(),
            lease: self.lease,
        }
    }
}

/// The error of a request that has used up its [`Budget`].
pub(crate) const TOO_MUCH: Error = Error {
    code: Code::ResourceExhausted,
    text: std::borrow::Cow::Borrowed(
        "etcdserver: the request looks at too many keys, or its answer is too large; take smaller ranges",
    ),
};

pub(super) fn header(revision: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision: revision as i64,
        ..ResponseHeader::default()
    })
}

fn passes(request: &RangeRequest, stored: &Stored, modified: u64) -> bool {
    let within = |revision: u64, least: i64, most: i64| {
        revision as i64 >= least && (most == 0 || revision as i64 <= most)
    };
    let created = (request.min_create_revision, request.max_create_revision);
    within(modified, request.min_mod_revision, request.max_mod_revision)
        && within(stored.create_revision, created.0, created.1)
}

fn sort(request: &RangeRequest, pairs: &mut [KeyValue]) {
    let ascending = |a: &KeyValue, b: &KeyValue| match request.sort_target {
        SortTarget::VERSION => a.version.cmp(&b.version),
        SortTarget::CREATE => a.create_revision.cmp(&b.create_revision),
        SortTarget::MOD => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::VALUE => a.value.cmp(&b.value),
        _ => a.key.cmp(&b.key),
    };
    match request.sort_order {
        SortOrder::DESCEND => pairs.sort_by(|a, b| ascending(b, a)),
        _ if request.sort_target == SortTarget::KEY => {}
        _ => pairs.sort_by(ascending),
    }
}

/// The number of pairs that a range needs before it is sorted and cut. Like etcd, it takes only the first ones in the order of
/// their keys if the request names no order and no filter, whatever it sorts by.
fn needed(request: &RangeRequest) -> usize {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let by_key = request.sort_target == SortTarget::KEY && request.sort_order != SortOrder::DESCEND;
    let is_plain = request.sort_order == SortOrder::NONE && filters == [0; 4];
    match request.limit {
        _ if request.count_only => 0,
        limit if limit > 0 && (by_key || is_plain) => (limit as usize).saturating_add(1),
        _ => usize::MAX,
    }
}

fn relates(compare: &Compare, pair: &KeyValue) -> bool {
    let number = |own: i64, given: Option<i64>| own.cmp(&given.unwrap_or(0));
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
    pub(super) fn each(
        &self,
        (key, end): (&Bytes, &Bytes),
        revision: u64,
        budget: &mut Budget,
        mut visit: impl FnMut(&Bytes, &Stored, u64),
    ) -> Result<(), Error> {
        let mut look = |(key, index): (&Bytes, &Index)| {
            budget.look().map_err(|_| TOO_MUCH)?;
            if let Some((stored, modified)) = self.version_at(key, index, revision) {
                visit(key, stored, modified);
            }
            Ok(())
        };
        if end.is_empty() {
            return self.keys.get_key_value(key).map_or(Ok(()), look);
        }
        match span(key, end) {
            keys if keys.is_empty() => Ok(()),
            keys => (self.keys.range::<_, Bytes>(keys.bounds())).try_for_each(&mut look),
        }
    }

    pub(super) fn check_readable(&self, revision: i64) -> Result<(), Error> {
        match revision {
            0 => Ok(()),
            _ if revision > self.revision as i64 => Err(Error::FUTURE_REVISION),
            _ if revision < self.compacted_at() => Err(Error::COMPACTED),
            _ => Ok(()),
        }
    }

    /// Answers a range request, without a header.
    pub(crate) fn answer_range(
        &self,
        request: &RangeRequest,
        budget: &mut Budget,
    ) -> Result<RangeResponse, Error> {
        self.check_readable(request.revision.max(0))?;
        // In a transaction, the index stands where its earlier steps have left it.
        let revision = match request.revision {
            ..=0 => u64::MAX,
            asked => asked as u64,
        };
        let (needed, mut answer) = (needed(request), RangeResponse::default());
        let keys = (&request.key, &request.range_end);
        self.each(keys, revision, budget, |key, stored, modified| {
            answer.count += 1;
            if answer.kvs.len() < needed && passes(request, stored, modified) {
                answer.kvs.push(stored.message(key, modified));
            }
        })?;
        sort(request, &mut answer.kvs);
        if request.limit > 0 && answer.kvs.len() > request.limit as usize {
            answer.kvs.truncate(request.limit as usize);
            answer.more = true;
        }
        for pair in &mut answer.kvs {
            if request.keys_only {
                pair.value = Bytes::new();
            }
            budget.tell_message(pair).map_err(|_| TOO_MUCH)?;
        }
        Ok(answer)
    }

    /// Whether a comparison holds for all its keys. If there is none, it is made with zeros, and no value relates to any.
    pub(super) fn is_true(&self, compare: &Compare, budget: &mut Budget) -> Result<bool, Error> {
        let (keys, mut holds) = ((&compare.key, &compare.range_end), None);
        self.each(keys, u64::MAX, budget, |key, stored, modified| {
            let is_so = holds != Some(false) && relates(compare, &stored.message(key, modified));
            holds = Some(is_so);
        })?;
        Ok(holds.unwrap_or_else(|| {
            compare.target != CompareTarget::VALUE && relates(compare, &KeyValue::default())
        }))
    }

    /// Describes a change for a watcher, without what was before.
    pub(crate) fn event(change: &Change, revision: u64) -> Event {
        let (kind, pair) = match &change.stored {
            Some(stored) => (EventType::PUT, stored.message(&change.key, revision)),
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

    /// The version that a key had before a revision, as long as it is in memory.
    pub(crate) fn before(&self, key: &Bytes, revision: u64) -> Option<KeyValue> {
        let (stored, modified) = self.version_at(key, self.keys.get(key)?, revision - 1)?;
        Some(stored.message(key, modified))
    }

    /// Hashes all versions up to a revision that the last compaction has left. It does not matter how far they are swept.
    pub(crate) fn hash_up_to(&self, revision: i64) -> Result<u32, Error> {
        self.check_readable(revision.max(0))?;
        let last = if revision > 0 {
            revision as u64
        } else {
            u64::MAX
        };
        let (floor, mut hash) = (self.compact_revision(), 0);
        for (at, changes) in self.changes.range(..=last) {
            for change in changes.iter() {
                let shown = || self.version_at(&change.key, self.keys.get(&change.key)?, floor);
                if *at < floor && shown().is_none_or(|(_, modified)| modified != *at) {
                    continue;
                }
                let event = holdfast_etcd::Message::encode_to_vec(&Kv::event(change, *at));
                hash = crc32c::crc32c_append(hash, &event);
            }
        }
        Ok(hash)
    }
}
