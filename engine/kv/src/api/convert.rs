//! Conversions between the API's JSON types and the store's types.

use super::types::{self, KeySet};
use crate::{KeyRange, KeyValue, KvError, RangeResult};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind, Query};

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

pub(super) fn event(event: crate::Event) -> types::WatchEvent {
    match event {
        crate::Event::Put(kv) => types::WatchEvent::Put { kv: pair(kv) },
        crate::Event::Delete { key } => types::WatchEvent::Delete { key: key.into() },
    }
}

/// Parses the `key`, `prefix`, `start` and `end` query parameters.
pub(super) fn key_set(query: &mut Query) -> KeySet {
    let mut key = |name| query.bytes(name).map(types::Key);
    KeySet {
        key: key("key"),
        prefix: key("prefix"),
        start: key("start"),
        end: key("end"),
    }
}

/// Converts a key set to a range. Fails if it does not specify exactly one.
pub(super) fn key_range(keys: KeySet) -> Result<KeyRange, Problem> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn range_of(query: &str) -> Result<KeyRange, Problem> {
        let mut query = Query::parse(Some(query)).expect("a query");
        key_range(key_set(&mut query))
    }

    #[test]
    fn query_must_specify_exactly_one_key_range() {
        for (query, expected) in [
            ("key=a%00", KeyRange::key(&b"a\0"[..])),
            ("prefix=a/", KeyRange::prefix("a/")),
            ("prefix=", KeyRange::all()),
            ("start=a", KeyRange::from("a")),
            ("start=a&end=b", KeyRange::between("a", "b")),
            ("end=b", KeyRange::between("", "b")),
        ] {
            assert_eq!(range_of(query), Ok(expected), "{query}");
        }
        for bad in [
            "",
            "key=",
            "key=a&prefix=b",
            "prefix=a&end=b",
            "key=a&start=b",
        ] {
            let problem = range_of(bad).expect_err(bad);
            assert_eq!(problem.kind, ProblemKind::BadRequest, "{bad}");
        }
    }
}
