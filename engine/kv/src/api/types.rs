//! Requests and replies. Keys are arbitrary bytes, percent-encoded as in a URL, except for unreserved characters and
//! `/`. Values are arbitrary bytes, in base64.

use bytes::Bytes;
use holdfast_api::{Value, percent_decode, percent_encode};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt};

/// A key, percent-encoded in JSON.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Key(pub Bytes);

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, ser: S) -> Result<S::Ok, S::Error> {
        ser.serialize_str(&percent_encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
        let text = Cow::<str>::deserialize(de)?;
        percent_decode(&text)
            .map(Key)
            .map_err(|problem| de::Error::custom(problem.detail))
    }
}

impl JsonSchema for Key {
    fn schema_name() -> Cow<'static, str> {
        "Key".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "A key: arbitrary bytes, percent-encoded except for unreserved characters and `/` (RFC 3986).";
        json_schema!({"type": "string", "description": about})
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&percent_encode(&self.0))
    }
}

impl<B: Into<Bytes>> From<B> for Key {
    fn from(bytes: B) -> Self {
        Key(bytes.into())
    }
}

/// A key-value pair at a given revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeyValue {
    /// The key.
    pub key: Key,
    /// The value. Absent if only keys were requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The revision at which the key was created.
    pub create_revision: u64,
    /// The revision of the last modification.
    pub mod_revision: u64,
    /// The number of writes to the key since it was created.
    pub version: u64,
}

/// The response to a read of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GetReply {
    /// The key-value pair.
    #[serde(flatten)]
    pub pair: KeyValue,
    /// The store's revision at the time of the read.
    pub revision: u64,
}

/// The response to a put.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PutReply {
    /// The revision created by the put.
    pub revision: u64,
    /// The previous key-value pair, if it was requested and the key existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prev_kv: Option<KeyValue>,
}

/// The response to a delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeleteReply {
    /// The store's revision after the delete.
    pub revision: u64,
    /// The number of deleted keys.
    pub deleted: u64,
    /// The deleted key-value pairs, if requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prev_kvs: Vec<KeyValue>,
}

/// The response to a range read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RangeReply {
    /// The store's revision at the time of the read. Later pages repeat the revision of the first.
    pub revision: u64,
    /// The pairs, in key order.
    pub kvs: Vec<KeyValue>,
    /// The number of keys in the range from this page onward, regardless of the limit. Counting stops at 10,000 or at
    /// the last pair of this page, whichever is later.
    pub count: u64,
    /// Whether the limit truncated the response; continue after the last key. For a count-only request, whether there
    /// may be more keys than were counted.
    pub more: bool,
    /// The cursor of the next page, if there is one. Repeat the query with it as `cursor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A compaction request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompactRequest {
    /// The oldest revision to keep.
    pub revision: u64,
}

/// The response to a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CompactReply {
    /// The store's revision.
    pub revision: u64,
    /// The oldest revision that is still readable.
    pub compact_revision: u64,
}

/// A transaction: runs `success` if all of `compare` hold, otherwise `failure`. It is applied atomically, at a single
/// revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TxnRequest {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The operations to run if all conditions hold.
    pub success: Vec<TxnOp>,
    /// The operations to run otherwise.
    pub failure: Vec<TxnOp>,
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Operator {
    /// Equal.
    #[serde(rename = "=")]
    Equal,
    /// Not equal.
    #[serde(rename = "!=")]
    NotEqual,
    /// Greater than.
    #[serde(rename = ">")]
    Greater,
    /// Less than.
    #[serde(rename = "<")]
    Less,
}

/// A condition of a transaction. Exactly one of the last four fields selects the comparison target. A missing key has
/// no value, and its revisions and version are 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Compare {
    /// The key to compare.
    pub key: Key,
    /// The comparison operator.
    pub op: Operator,
    /// The comparison target and operand.
    #[serde(flatten)]
    pub target: CompareTarget,
}

/// The target and operand of a [`Compare`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CompareTarget {
    /// The revision at which the key was created.
    CreateRevision(u64),
    /// The revision of the last modification.
    ModRevision(u64),
    /// The number of writes to the key since it was created.
    Version(u64),
    /// The key's value.
    Value(Value),
}

/// An operation in a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TxnOp {
    /// Puts a key.
    Put(TxnPut),
    /// Deletes keys.
    Delete(TxnDelete),
    /// Reads keys.
    Range(TxnRange),
}

/// An operation that puts a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TxnPut {
    /// The key.
    pub key: Key,
    /// The new value.
    pub value: Value,
    /// Whether to return the previous key-value pair.
    #[serde(default)]
    pub prev_kv: bool,
}

/// An operation that deletes keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TxnDelete {
    /// The keys to delete.
    #[serde(flatten)]
    pub keys: KeySet,
    /// Whether to return the deleted key-value pairs.
    #[serde(default)]
    pub prev_kv: bool,
}

/// An operation that reads keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TxnRange {
    /// The keys to read.
    #[serde(flatten)]
    pub keys: KeySet,
    /// The maximum number of pairs; 0 uses the node's limit.
    #[serde(default)]
    pub limit: u64,
}

/// A set of keys: one `key`, all keys with a `prefix`, or the range from `start` (inclusive) to `end` (exclusive).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(default)]
pub struct KeySet {
    /// A single key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Key>,
    /// All keys with this prefix. An empty prefix matches every key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<Key>,
    /// The start of the range (inclusive).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<Key>,
    /// The end of the range (exclusive). If absent, the range has no upper bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<Key>,
}

impl KeySet {
    /// Selects one key.
    pub fn one(key: impl Into<Key>) -> Self {
        KeySet {
            key: Some(key.into()),
            ..KeySet::default()
        }
    }

    /// Selects all keys that begin with `prefix`.
    pub fn prefix(prefix: impl Into<Key>) -> Self {
        KeySet {
            prefix: Some(prefix.into()),
            ..KeySet::default()
        }
    }
}

/// The response to a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TxnReply {
    /// The store's revision after the transaction.
    pub revision: u64,
    /// Whether the conditions held.
    pub succeeded: bool,
    /// One result per operation, in order.
    pub results: Vec<TxnResult>,
}

/// The result of an operation in a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TxnResult {
    /// A key was put.
    Put(PutReply),
    /// Keys were deleted.
    Delete(DeleteReply),
    /// Keys were read.
    Range(RangeReply),
}

/// One line of a watch (one event of a server-sent event stream).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum WatchLine {
    /// The first line. All events from `from_revision` onward follow.
    Created {
        /// The store's current revision.
        revision: u64,
        /// The first revision of the watch.
        from_revision: u64,
    },
    /// All changes to the watched keys in one revision.
    Events {
        /// The revision.
        revision: u64,
        /// The events, in the order in which they occurred.
        events: Vec<WatchEvent>,
    },
    /// A progress notification: all events up to `revision` have been sent.
    Progress {
        /// The revision.
        revision: u64,
    },
    /// A final line: the next revision has been compacted. Read the keys again, then watch from the revision of that
    /// read.
    Compacted {
        /// The oldest revision at which a watch can start.
        compact_revision: u64,
    },
    /// A final line: the node is closing the watch for a reason unrelated to the keys. Watch again from the revision
    /// after the last one received.
    Closing {
        /// The reason.
        detail: String,
    },
}

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum WatchEvent {
    /// The key was written.
    Put {
        /// The new key-value pair.
        kv: KeyValue,
    },
    /// The key was deleted.
    Delete {
        /// The deleted key.
        key: Key,
    },
}
