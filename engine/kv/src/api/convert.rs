//! Conversions between the API's JSON types and the store's types.

use super::types::{self, KeySet};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind, Query};
use holdfast_kv_core::{KeyRange, KeyValue, KvError, RangeResult};

pub(super) fn pair(pair: KeyValue) -> types::KeyValue {
    types::KeyValue {
        key: pair.key.into(),
        value: Some(pair.value.into()),
        create_revision: pair.create_revision,
        mod_revision: pair.mod_revision,
        version: pair.version,
    }
}

pub(super) fn pairs(pairs: Vec<KeyValue>) -> Vec<types::KeyValue> {
    pairs.into_iter().map(pair).collect()
}

pub(super) fn range(found: RangeResult, revision: u64) -> types::RangeReply {
    types::RangeReply {
        revision,
        kvs: pairs(found.pairs),
        count: found.count,
        more: found.more,
        next: None,
    }
}

pub(super) fn event(event: holdfast_kv_core::Event) -> types::WatchEvent {
    match event {
        holdfast_kv_core::Event::Put(kv) => types::WatchEvent::Put { kv: pair(kv) },
        holdfast_kv_core::Event::Delete { key } => types::WatchEvent::Delete { key: key.into() },
    }
}

/// Parses the `key`, `prefix`, `start` and `end` query parameters.
pub fn key_set(query: &mut Query) -> KeySet {
    let mut key = |name| query.bytes(name).map(types::Key);
    KeySet {
        key: key("key"),
        prefix: key("prefix"),
        start: key("start"),
        end: key("end"),
    }
}

/// Converts a key set to a range. Fails if it does not specify exactly one.
pub fn key_range(keys: KeySet) -> Result<KeyRange, Problem> {
    let bytes = |key: Option<types::Key>| key.map(|key| key.0);
    let key = bytes(keys.key);
    let prefix = bytes(keys.prefix);
    match (key, prefix, bytes(keys.start), bytes(keys.end)) {
        (Some(key), None, None, None) if key.is_empty() => Err(empty_key()),
        (Some(key), None, None, None) => Ok(KeyRange::key(key)),
        (None, Some(prefix), None, None) => Ok(KeyRange::prefix(prefix)),
        (None, None, Some(start), None) => Ok(KeyRange::from(start)),
        (None, None, start, Some(end)) => {
            Ok(KeyRange::between(start.unwrap_or_else(Bytes::new), end))
        }
        (None, None, None, None) => Err(Problem::bad_request(
            "no keys specified: set `key`, `prefix` (empty for all keys), or `start` and `end`",
        )),
        _ => Err(Problem::bad_request(
            "specify only one of `key`, `prefix`, or `start` with `end`",
        )),
    }
}

pub(super) fn empty_key() -> Problem {
    Problem::bad_request(KvError::EmptyKey.to_string())
}

/// Converts a store error into a problem document.
pub(super) fn to_problem(error: KvError) -> Problem {
    let detail = error.to_string();
    match error {
        KvError::Malformed | KvError::EmptyKey | KvError::DuplicateKey(_) => {
            Problem::bad_request(detail)
        }
        KvError::KeyTooLarge(_)
        | KvError::ValueTooLarge(_)
        | KvError::TooManySteps(_)
        | KvError::TooManyKeys
        | KvError::OutcomeTooLarge
        | KvError::DeletesTooMuch => Problem::new(ProblemKind::TooLarge, detail),
        KvError::Compacted {
            compact_revision, ..
        } => {
            Problem::new(ProblemKind::Compacted, detail).with("compact_revision", compact_revision)
        }
        KvError::Future { revision, .. } => {
            Problem::new(ProblemKind::FutureRevision, detail).with("revision", revision)
        }
    }
}
