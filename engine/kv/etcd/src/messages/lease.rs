//! Leases, and the locks and elections built on them.

use super::{KeyValue, ResponseHeader};
use crate::field::messages;
use bytes::Bytes;

messages! {
    /// Requests a lease of `ttl` seconds. If `id` is 0, the server chooses one.
    LeaseGrantRequest { 1 ttl "TTL": i64, 2 id "ID": i64 }
    /// A granted or renewed lease. A `ttl` of 0 means that it no longer exists.
    LeaseResponse { 1 header: Option<ResponseHeader>, 2 id "ID": i64, 3 ttl "TTL": i64 }
    /// Names a lease.
    LeaseId { 1 id "ID": i64 }
    /// Requests a lease's remaining time to live.
    LeaseTimeToLiveRequest { 1 id "ID": i64, 2 keys: bool }
    /// A lease's remaining time to live in seconds, or -1 if it no longer exists.
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader>, 2 id "ID": i64, 3 ttl "TTL": i64, 4 granted_ttl "grantedTTL": i64,
        5 keys: Vec<Bytes>,
    }
    /// All leases.
    LeaseLeasesResponse { 1 header: Option<ResponseHeader>, 2 leases: Vec<LeaseId> }

    /// Waits to acquire a lock, which is then held for the lifetime of the lease.
    LockRequest { 1 name: Bytes, 2 lease: i64 }
    /// The key that exists while the lock is held.
    LockResponse { 1 header: Option<ResponseHeader>, 2 key: Bytes }
    /// Releases a lock.
    UnlockRequest { 1 key: Bytes }

    /// Waits to become the leader of an election.
    CampaignRequest { 1 name: Bytes, 2 lease: i64, 3 value: Bytes }
    /// Proof of a client's leadership.
    LeaderKey { 1 name: Bytes, 2 key: Bytes, 3 rev: i64, 4 lease: i64 }
    /// The response to a successful campaign.
    CampaignResponse { 1 header: Option<ResponseHeader>, 2 leader: Option<LeaderKey> }
    /// Requests the current leader of an election.
    LeaderRequest { 1 name: Bytes }
    /// The key and value of the leader.
    LeaderResponse { 1 header: Option<ResponseHeader>, 2 kv: Option<KeyValue> }
    /// Resigns leadership.
    ResignRequest { 1 leader: Option<LeaderKey> }
    /// Changes the leader's value.
    ProclaimRequest { 1 leader: Option<LeaderKey>, 2 value: Bytes }
}
