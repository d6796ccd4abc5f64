//! Removes from replies what two runs of etcd would not agree on either.

use holdfast_etcd::{Message, messages::*};
use std::fmt::Debug;

/// An answer, which begins with a header.
pub trait Reply: Message + Default + Debug + PartialEq {
    fn header(&mut self) -> &mut Option<ResponseHeader>;
}

macro_rules! replies {
    ($($name:ident),+) => {$(
        impl Reply for $name {
            fn header(&mut self) -> &mut Option<ResponseHeader> {
                &mut self.header
            }
        }
    )+};
}

replies!(
    Done,
    RangeResponse,
    PutResponse,
    DeleteRangeResponse,
    TxnResponse,
    LeaseResponse,
    LeaseTimeToLiveResponse,
    LeaseLeasesResponse,
    AuthStatusResponse,
    AuthenticateResponse,
    RolesResponse,
    UsersResponse,
    AuthRoleGetResponse
);

/// Keeps of the ids and the term only whether they are there.
pub fn header(header: &mut Option<ResponseHeader>) {
    if let Some(header) = header {
        header.cluster_id = header.cluster_id.min(1);
        header.member_id = header.member_id.min(1);
        header.raft_term = header.raft_term.min(1);
    }
}

/// etcd's sort is not stable. Pairs that tie are put in the order of their keys. If the limit may have cut the last tie, only the
/// number that it ties in is kept. Values never tie: each ends in its key.
pub fn range(request: &RangeRequest, reply: &mut RangeResponse) {
    let rank: fn(&KeyValue) -> i64 = match request.sort_target {
        SortTarget::VERSION => |pair| pair.version,
        SortTarget::CREATE => |pair| pair.create_revision,
        SortTarget::MOD => |pair| pair.mod_revision,
        _ => return,
    };
    let mut ties = reply
        .kvs
        .chunk_by_mut(|left, other| rank(left) == rank(other));
    if reply.more {
        for pair in ties.next_back().into_iter().flatten() {
            *pair = KeyValue {
                version: rank(pair),
                ..KeyValue::default()
            };
        }
    }
    for tie in ties {
        tie.sort_by(|left, other| left.key.cmp(&other.key));
    }
}

pub fn transaction(request: &TxnRequest, reply: &mut TxnResponse) {
    let steps = if reply.succeeded {
        &request.success
    } else {
        &request.failure
    };
    for (step, response) in steps.iter().zip(&mut reply.responses) {
        if let (Some(request), Some(reply)) = (&step.request_range, &mut response.response_range) {
            range(request, reply);
        }
        if let (Some(request), Some(reply)) = (&step.request_txn, &mut response.response_txn) {
            transaction(request, reply);
        }
    }
}
