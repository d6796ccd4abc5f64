use super::{Empty, KeyValue, ResponseHeader};
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The kind of a change.
    EventType { 0 PUT, 1 DELETE }
    /// An event type that a watcher filters out.
    FilterType { 0 NOPUT, 1 NODELETE }
}

messages! {
    /// A change to a key. For a deletion, `kv` has only the key and the revision.
    Event { 1 kind "type": EventType, 2 kv: Option<KeyValue>, 3 prev_kv: Option<KeyValue> }
    /// A client message on a watch stream. Exactly one field is set.
    WatchRequest {
        1 create_request: Option<WatchCreateRequest>, 2 cancel_request: Option<WatchCancelRequest>,
        3 progress_request: Option<Empty>,
    }
    /// Creates a watcher. If `watch_id` is 0, the server chooses one.
    WatchCreateRequest {
        1 key: Bytes, 2 range_end: Bytes, 3 start_revision: i64, 4 progress_notify: bool, 5 filters: Vec<FilterType>,
        6 prev_kv: bool, 7 watch_id: i64, 8 fragment: bool,
    }
    /// Cancels a watcher.
    WatchCancelRequest { 1 watch_id: i64 }
    /// A server message on a watch stream. With no events and no flag set, it is a progress notification.
    WatchResponse {
        1 header: Option<ResponseHeader>, 2 watch_id: i64, 3 created: bool, 4 canceled: bool, 5 compact_revision: i64,
        6 cancel_reason: String, 7 fragment: bool, 11 events: Vec<Event>,
    }
}
