use super::ResponseHeader;
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The direction in which a range is sorted.
    SortOrder { 0 NONE, 1 ASCEND, 2 DESCEND }
    /// The field by which a range is sorted.
    SortTarget { 0 KEY, 1 VERSION, 2 CREATE, 3 MOD, 4 VALUE }
    /// The operator of a comparison.
    CompareResult { 0 EQUAL, 1 GREATER, 2 LESS, 3 NOT_EQUAL }
    /// The field that a comparison tests.
    CompareTarget { 0 VERSION, 1 CREATE, 2 MOD, 3 VALUE, 4 LEASE }
}

messages! {
    /// One version of a key.
    KeyValue {
        1 key: Bytes, 2 create_revision: i64, 3 mod_revision: i64, 4 version: i64, 5 value: Bytes, 6 lease: i64,
    }
    /// Reads the keys from `key` up to but excluding `range_end`. An empty end means a single key, and a zero byte
    /// means no upper bound.
    RangeRequest {
        1 key: Bytes, 2 range_end: Bytes, 3 limit: i64, 4 revision: i64, 5 sort_order: SortOrder,
        6 sort_target: SortTarget, 7 serializable: bool, 8 keys_only: bool, 9 count_only: bool,
        10 min_mod_revision: i64, 11 max_mod_revision: i64, 12 min_create_revision: i64, 13 max_create_revision: i64,
    }
    /// The keys of a range. `count` ignores the limit and the filters.
    RangeResponse { 1 header: Option<ResponseHeader>, 2 kvs: Vec<KeyValue>, 3 more: bool, 4 count: i64 }
    /// Sets a key.
    PutRequest {
        1 key: Bytes, 2 value: Bytes, 3 lease: i64, 4 prev_kv: bool, 5 ignore_value: bool, 6 ignore_lease: bool,
    }
    /// The response to a put.
    PutResponse { 1 header: Option<ResponseHeader>, 2 prev_kv: Option<KeyValue> }
    /// Deletes the keys of a range.
    DeleteRangeRequest { 1 key: Bytes, 2 range_end: Bytes, 3 prev_kv: bool }
    /// The response to a delete.
    DeleteRangeResponse { 1 header: Option<ResponseHeader>, 2 deleted: i64, 3 prev_kvs: Vec<KeyValue> }
    /// One operation in a transaction. Exactly one field is set.
    RequestOp {
        1 request_range: Option<Box<RangeRequest>>, 2 request_put: Option<Box<PutRequest>>,
        3 request_delete_range: Option<Box<DeleteRangeRequest>>, 4 request_txn: Option<Box<TxnRequest>>,
    }
    /// The response to one operation. Exactly one field is set.
    ResponseOp {
        1 response_range: Option<Box<RangeResponse>>, 2 response_put: Option<Box<PutResponse>>,
        3 response_delete_range: Option<Box<DeleteRangeResponse>>, 4 response_txn: Option<Box<TxnResponse>>,
    }
    /// A condition on every key of a range. At most one of the optional fields is set.
    Compare {
        1 result: CompareResult, 2 target: CompareTarget, 3 key: Bytes, 4 version: Option<i64>,
        5 create_revision: Option<i64>, 6 mod_revision: Option<i64>, 7 value: Option<Bytes>, 8 lease: Option<i64>,
        64 range_end: Bytes,
    }
    /// Executes `success` if all conditions hold and `failure` otherwise, at a single revision.
    TxnRequest { 1 compare: Vec<Compare>, 2 success: Vec<RequestOp>, 3 failure: Vec<RequestOp> }
    /// The response to a transaction.
    TxnResponse { 1 header: Option<ResponseHeader>, 2 succeeded: bool, 3 responses: Vec<ResponseOp> }
    /// Compacts history up to a revision. With `physical`, the response waits until the old versions are removed.
    CompactionRequest { 1 revision: i64, 2 physical: bool }
}

macro_rules! steps {
    ($($request:ident in $field:ident),+) => {$(
        impl From<$request> for RequestOp {
            fn from(request: $request) -> RequestOp {
                RequestOp { $field: Some(Box::new(request)), ..RequestOp::default() }
            }
        }
    )+};
}

steps!(
    RangeRequest in request_range,
    PutRequest in request_put,
    DeleteRangeRequest in request_delete_range,
    TxnRequest in request_txn
);
