//! Leases, and the locks and elections that rest on them.

use super::{KeyValue, ResponseHeader};
use crate::field::messages;
use bytes::Bytes;

messages! {
    /// Asks for a lease of `ttl` seconds. With an `id` of 0 the server chooses one.
    LeaseGrantRequest { 1 ttl "TTL": i64, 2 id "ID": i64 }
    /// A lease that was granted or renewed. A `ttl` of 0 says that it is gone.
    LeaseResponse { 1 header: Option<ResponseHeader>, 2 id "ID": i64, 3 ttl "TTL": i64 }
    /// Names a lease.
    LeaseId { 1 id "ID": i64 }
    /// Asks for the time that a lease has left.
    LeaseTimeToLiveRequest { 1 id "ID": i64, 2 keys: bool }
    /// The seconds that a lease has left: -1 if it is gone.
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader>, 2 id "ID": i64, 3 ttl "TTL": i64, 4 granted_ttl "grantedTTL": i64,
        5 keys: Vec<Bytes>,
    }
    /// All leases.
    LeaseLeasesResponse { 1 header: Option<ResponseHeader>, 2 leases: Vec<LeaseId> }

    /// Waits for a lock, which is then held as long as the lease lives.
    LockRequest { 1 name: Bytes, 2 lease: i64 }
    /// The key that exists while the lock is held.
    LockResponse { 1 header: Option<ResponseHeader>, 2 key: Bytes }
    /// Gives up a lock.
    UnlockRequest { 1 key: Bytes }

    /// Waits to lead an election.
    CampaignRequest { 1 name: Bytes, 2 lease: i64, 3 value: Bytes }
    /// Proves that a client leads.
    LeaderKey { 1 name: Bytes, 2 key: Bytes, 3 rev: i64, 4 lease: i64 }
    /// Tells a client that it leads.
    CampaignResponse { 1 header: Option<ResponseHeader>, 2 leader: Option<LeaderKey> }
    /// Asks who leads an election.
    LeaderRequest { 1 name: Bytes }
    /// The key and value of the leader.
    LeaderResponse { 1 header: Option<ResponseHeader>, 2 kv: Option<KeyValue> }
    /// Gives up the lead.
    ResignRequest { 1 leader: Option<LeaderKey> }
    /// Changes the leader's value.
    ProclaimRequest { 1 leader: Option<LeaderKey>, 2 value: Bytes }
}
