//! Parses import files: Holdfast's JSON lines, and etcd and Consul exports.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use holdfast_cluster::backup::MAGIC;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// The content of a file.
#[derive(Default)]
pub struct Parsed {
    pub pairs: Vec<Pair>,
    /// The attributes that the store cannot keep, each with the number of keys that have it.
    pub dropped: BTreeMap<&'static str, usize>,
    /// Whether an etcd export has keys but no values, as with `--keys-only`.
    pub lacks_values: bool,
}

/// Decodes a file in UTF-8, or in UTF-16 as PowerShell writes it.
pub fn text_of(mut bytes: Vec<u8>) -> Result<String, String> {
    bytes.shrink_to_fit();
    if bytes.starts_with(MAGIC) {
        return Err("this file is a backup: use `engine restore`".to_owned());
    }
    holdfast_text::decode_owned(bytes, holdfast_text::Charset::Utf8)
        .map_err(|error| error.to_string())
}

/// A `kv export` line, a Consul export entry, or an etcd range response or one of its pairs.
#[derive(Deserialize)]
struct Record<'a> {
    #[serde(alias = "Key")]
    key: Option<String>,
    key_base64: Option<String>,
    #[serde(alias = "Value", borrow, default, deserialize_with = "nullable_raw")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
    /// Present only in Consul exports, whose values are in base64.
    #[serde(alias = "Flags", borrow, default, deserialize_with = "nullable_raw")]
    flags: Option<&'a RawValue>,
    #[serde(alias = "Namespace")]
    namespace: Option<String>,
    #[serde(borrow)]
    lease: Option<&'a RawValue>,
    /// Present only in etcd exports, whose `kvs` keys and values are in base64.
    header: Option<serde::de::IgnoredAny>,
    mod_revision: Option<serde::de::IgnoredAny>,
    #[serde(borrow, default)]
    kvs: Vec<&'a RawValue>,
    #[serde(default)]
    more: bool,
}

/// The reason that a record cannot be imported.
#[derive(Debug, thiserror::Error)]
enum RecordError {
    #[error("{}", without_position(.0))]
    Json(#[from] serde_json::Error),
    #[error("`{0}` is not valid base64")]
    Base64(&'static str),
    #[error("the export is truncated: export again without a limit")]
    Truncated,
    #[error(
        "namespaces are not supported: export each one separately and use its name as a key prefix"
    )]
    Namespace,
    #[error("this is output of `--json` or the REST API, not of `engine kv export`")]
    ApiOutput,
    #[error("expected either `key` or `key_base64`")]
    KeyField,
    #[error("expected either `value` or `value_base64`")]
    ValueField,
    #[error("the key is empty")]
    EmptyKey,
    #[error("expected an object such as {{\"key\":\"a\",\"value\":\"b\"}}")]
    NotAnObject,
}

/// Omits the position from a message, because it is relative to the record rather than the file.
fn without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message
        .split(" at line ")
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// The encoding of a record's keys.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyEncoding {
    Text,
    Base64,
}

fn nullable_raw<'de, D: serde::Deserializer<'de>>(
    de: D,
) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(de).map(Some)
}

impl Record<'_> {
    fn add_to(self, parsed: &mut Parsed) -> Result<(), RecordError> {
        if self.header.is_none() {
            return self.add_pair(KeyEncoding::Text, parsed);
        }
        if self.more {
            return Err(RecordError::Truncated);
        }
        let before = parsed.pairs.len();
        parsed.pairs.reserve(self.kvs.len());
        for json in self.kvs {
            let record: Record<'_> = serde_json::from_str(json.get())?;
            record.add_pair(KeyEncoding::Base64, parsed)?;
        }
        let added = &parsed.pairs[before..];
        parsed.lacks_values |= !added.is_empty() && added.iter().all(|(_, value)| value.is_empty());
        Ok(())
    }

    fn add_pair(self, encoding: KeyEncoding, parsed: &mut Parsed) -> Result<(), RecordError> {
        if self
            .namespace
            .as_deref()
            .is_some_and(|name| !["", "default"].contains(&name))
        {
            return Err(RecordError::Namespace);
        }
        for (field, label) in [
            (self.flags, "flags, which are not imported"),
            (
                self.lease,
                "a lease, which is not imported, so they will never expire",
            ),
        ] {
            if field.is_some_and(|json| !["0", "null"].contains(&json.get())) {
                *parsed.dropped.entry(label).or_default() += 1;
            }
        }
        let decoded = |name: &'static str, text: &str| {
            BASE64.decode(text).map_err(|_| RecordError::Base64(name))
        };
        let is_etcd = encoding == KeyEncoding::Base64;
        if !is_etcd && self.mod_revision.is_some() || !self.kvs.is_empty() {
            return Err(RecordError::ApiOutput);
        }
        let key = match (self.key, self.key_base64) {
            (Some(key), None) if is_etcd => decoded("key", &key)?,
            (Some(key), None) => key.into_bytes(),
            (None, Some(key)) => decoded("key_base64", &key)?,
            _ => return Err(RecordError::KeyField),
        };
        let value = match (self.value.map(RawValue::get), self.value_base64) {
            (Some("null"), None) if is_etcd || self.flags.is_some() => Vec::new(),
            (Some(json), None) if !json.starts_with('"') => json.as_bytes().to_vec(),
            (Some(json), None) => {
                let text: String = serde_json::from_str(json)?;
                if is_etcd || self.flags.is_some() {
                    decoded("value", &text)?
                } else {
                    text.into_bytes()
                }
            }
            (None, Some(value)) => decoded("value_base64", &value)?,
            (None, None) if is_etcd => Vec::new(),
            _ => return Err(RecordError::ValueField),
        };
        if key.is_empty() {
            return Err(RecordError::EmptyKey);
        }
        // Without spare capacity, each `Bytes` needs only one allocation.
        let [key, value] = [key, value].map(|bytes| Bytes::from(bytes.into_boxed_slice()));
        parsed.pairs.push((key, value));
        Ok(())
    }
}

/// Parses a sequence of JSON objects or arrays of objects.
pub fn parse(text: &str) -> Result<Parsed, String> {
    let mut parsed = Parsed::default();
    for value in serde_json::Deserializer::from_str(text).into_iter::<&RawValue>() {
        let json = value
            .map_err(|error| format!("invalid JSON lines: {error}"))?
            .get();
        let all = serde_json::from_str::<Vec<&RawValue>>(json);
        for json in all.map_or(vec![json], |all| {
            all.into_iter().map(RawValue::get).collect()
        }) {
            let added = if json.starts_with('{') {
                serde_json::from_str::<Record<'_>>(json).map_err(RecordError::Json)
            } else {
                Err(RecordError::NotAnObject)
            };
            added
                .and_then(|record| record.add_to(&mut parsed))
                .map_err(|error| {
                    let before = &text[..json.as_ptr().addr() - text.as_ptr().addr()];
                    format!("line {}: {error}", before.matches('\n').count() + 1)
                })?;
        }
    }
    Ok(parsed)
}
