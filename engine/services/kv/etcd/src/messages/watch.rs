use super::{Empty, KeyValue, ResponseHeader};
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The kind of a change.
    EventType { 0 PUT, 1 DELETE }
    /// A kind of change that a watcher leaves out.
    FilterType { 0 NOPUT, 1 NODELETE }
}

messages! {
    /// One change of a key. The `kv` of a deletion has only the key and the revision.
    Event { 1 kind "type": EventType, 2 kv: Option<KeyValue>, 3 prev_kv: Option<KeyValue> }
    /// A message of a client on a stream of watches. Exactly one field is set.
    WatchRequest {
        1 create_request: Option<WatchCreateRequest>, 2 cancel_request: Option<WatchCancelRequest>,
        3 progress_request: Option<Empty>,
    }
    /// Begins a watcher. With a `watch_id` of 0 the server chooses one.
    WatchCreateRequest {
        1 key: Bytes, 2 range_end: Bytes, 3 start_revision: i64, 4 progress_notify: bool, 5 filters: Vec<FilterType>,
        6 prev_kv: bool, 7 watch_id: i64, 8 fragment: bool,
    }
    /// Ends a watcher.
    WatchCancelRequest { 1 watch_id: i64 }
    /// A message of the server on a stream of watches. Without events or a flag it tells the progress.
    WatchResponse {
        1 header: Option<ResponseHeader>, 2 watch_id: i64, 3 created: bool, 4 canceled: bool, 5 compact_revision: i64,
        6 cancel_reason: String, 7 fragment: bool, 11 events: Vec<Event>,
    }
}
