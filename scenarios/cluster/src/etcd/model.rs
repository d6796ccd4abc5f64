//! A reference model of key-value requests on plain maps. It shares no code with the store.

use super::book::{EMPTY, Invocation};
use bytes::Bytes;
use holdfast_etcd::messages::*;
use std::collections::BTreeMap;

pub type Keys = BTreeMap<Bytes, KeyValue>;

/// Whether `key` is in the etcd key range given by `start` and `end`.
pub fn covers(start: &[u8], end: &[u8], key: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => key >= start && key < end,
    }
}

pub fn pair_of(event: &Event) -> &KeyValue {
    event.kv.as_ref().expect("an event has a key")
}

/// The keys at each revision.
pub struct States(Vec<Keys>);

impl States {
    /// Replays the events of all revisions.
    pub fn of<'a>(revisions: impl Iterator<Item = &'a [Event]>) -> States {
        let mut keys = Keys::new();
        let mut all = vec![Keys::new()];
        for events in revisions {
            for event in events {
                let pair = pair_of(event);
                match event.kind {
                    EventType::PUT => keys.insert(pair.key.clone(), pair.clone()),
                    _ => keys.remove(&pair.key),
                };
            }
            all.push(keys.clone());
        }
        States(all)
    }

    pub fn at(&self, revision: i64) -> Option<&Keys> {
        self.0.get(usize::try_from(revision - EMPTY).ok()?)
    }

    /// Returns the response (without headers) and the events of a request applied after revision `base`, or `None` if
    /// it must fail.
    pub fn play(&self, invocation: &Invocation, base: i64) -> Option<(TxnResponse, Vec<Event>)> {
        let mut play = Play {
            states: self,
            base,
            compacted: invocation.compacted,
            keys: self.at(base)?.clone(),
            events: Vec::new(),
        };
        Some((play.txn(&invocation.txn)?, play.events))
    }
}

/// Returns a delete event as a watcher with `prev_kv` receives it.
pub fn deletion(old: &KeyValue, revision: i64) -> Event {
    Event {
        kind: EventType::DELETE,
        kv: Some(KeyValue {
            key: old.key.clone(),
            mod_revision: revision,
            ..KeyValue::default()
        }),
        prev_kv: Some(old.clone()),
    }
}

/// Returns the pair that results from a put.
pub fn successor(old: Option<&KeyValue>, put: &PutRequest, revision: i64) -> KeyValue {
    KeyValue {
        key: put.key.clone(),
        create_revision: old.map_or(revision, |old| old.create_revision),
        mod_revision: revision,
        version: old.map_or(1, |old| old.version + 1),
        value: put.value.clone(),
        lease: put.lease,
    }
}

/// Removes the headers from a response, and returns whether it reports a change.
pub fn strip(txn: &mut TxnResponse) -> bool {
    txn.header = None;
    let mut has_changed = false;
    for response in &mut txn.responses {
        if let Some(range) = &mut response.response_range {
            range.header = None;
        } else if let Some(put) = &mut response.response_put {
            put.header = None;
            has_changed = true;
        } else if let Some(delete) = &mut response.response_delete_range {
            delete.header = None;
            has_changed |= delete.deleted > 0;
        } else if let Some(nested) = &mut response.response_txn {
            has_changed |= strip(nested);
        }
    }
    has_changed
}

struct Play<'a> {
    states: &'a States,
    base: i64,
    compacted: i64,
    keys: Keys,
    events: Vec<Event>,
}

impl Play<'_> {
    fn txn(&mut self, txn: &TxnRequest) -> Option<TxnResponse> {
        // Nested comparisons also see the keys as they were before the first step.
        let before = self.states.at(self.base)?;
        let succeeded = txn.compare.iter().all(|compare| holds(compare, before));
        let mut responses = Vec::new();
        for step in if succeeded {
            &txn.success
        } else {
            &txn.failure
        } {
            let mut response = ResponseOp::default();
            if let Some(range) = &step.request_range {
                response.response_range = Some(self.range(range)?.into());
            } else if let Some(put) = &step.request_put {
                response.response_put = Some(self.put(put).into());
            } else if let Some(delete) = &step.request_delete_range {
                response.response_delete_range = Some(self.delete(delete).into());
            } else {
                response.response_txn = Some(self.txn(step.request_txn.as_ref()?)?.into());
            }
            responses.push(response);
        }
        Some(TxnResponse {
            header: None,
            succeeded,
            responses,
        })
    }

    fn range(&self, range: &RangeRequest) -> Option<RangeResponse> {
        let keys = match range.revision {
            0 => &self.keys,
            past if past > self.base => return None,
            past if past < self.compacted && !range.serializable => return None,
            past => self.states.at(past)?,
        };
        let mut kvs = within(keys, &range.key, &range.range_end);
        let count = kvs.len() as i64;
        let more = range.limit > 0 && count > range.limit;
        if more {
            kvs.truncate(range.limit as usize);
        }
        Some(RangeResponse {
            header: None,
            kvs,
            more,
            count,
        })
    }

    fn put(&mut self, put: &PutRequest) -> PutResponse {
        let pair = successor(self.keys.get(&put.key), put, self.base + 1);
        let old = self.keys.insert(put.key.clone(), pair.clone());
        self.events.push(Event {
            kind: EventType::PUT,
            kv: Some(pair),
            prev_kv: old.clone(),
        });
        PutResponse {
            header: None,
            prev_kv: old.filter(|_| put.prev_kv),
        }
    }

    fn delete(&mut self, delete: &DeleteRangeRequest) -> DeleteRangeResponse {
        let matching = within(&self.keys, &delete.key, &delete.range_end);
        for old in &matching {
            self.keys.remove(&old.key);
            self.events.push(deletion(old, self.base + 1));
        }
        DeleteRangeResponse {
            header: None,
            deleted: matching.len() as i64,
            prev_kvs: if delete.prev_kv { matching } else { Vec::new() },
        }
    }
}

fn within(keys: &Keys, start: &[u8], end: &[u8]) -> Vec<KeyValue> {
    let inside = keys.values().filter(|pair| covers(start, end, &pair.key));
    inside.cloned().collect()
}

/// Compares the version of one key, or the revision of its last change.
fn holds(compare: &Compare, keys: &Keys) -> bool {
    let pair = keys.get(&compare.key).cloned().unwrap_or_default();
    let ordering = match compare.target {
        CompareTarget::VERSION => Some(pair.version).cmp(&compare.version),
        _ => Some(pair.mod_revision).cmp(&compare.mod_revision),
    };
    match compare.result {
        CompareResult::EQUAL => ordering.is_eq(),
        CompareResult::GREATER => ordering.is_gt(),
        CompareResult::LESS => ordering.is_lt(),
        _ => ordering.is_ne(),
    }
}
