//! Members and maintenance.

use super::ResponseHeader;
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The kind of an alarm.
    AlarmType { 0 NONE, 1 NOSPACE, 2 CORRUPT }
    /// The action of an alarm request.
    AlarmAction { 0 GET, 1 ACTIVATE, 2 DEACTIVATE }
}

messages! {
    /// A member of the cluster. One that has not started yet has no name.
    Member {
        1 id "ID": u64, 2 name: String, 3 peer_urls "peerURLs": Vec<String>, 4 client_urls "clientURLs": Vec<String>,
        5 is_learner "isLearner": bool,
    }
    /// Adds a member.
    MemberAddRequest { 1 peer_urls "peerURLs": Vec<String>, 2 is_learner "isLearner": bool }
    /// The new member, and all members.
    MemberAddResponse { 1 header: Option<ResponseHeader>, 2 member: Option<Member>, 3 members: Vec<Member> }
    /// Names a member.
    MemberId { 1 id "ID": u64 }
    /// Updates a member's peer URLs.
    MemberUpdateRequest { 1 id "ID": u64, 2 peer_urls "peerURLs": Vec<String> }
    /// Lists the members.
    MemberListRequest { 1 linearizable: bool }
    /// All members.
    MembersResponse { 1 header: Option<ResponseHeader>, 2 members: Vec<Member> }

    /// Lists, raises or clears alarms.
    AlarmRequest { 1 action: AlarmAction, 2 member_id "memberID": u64, 3 alarm: AlarmType }
    /// An alarm of a member.
    AlarmMember { 1 member_id "memberID": u64, 2 alarm: AlarmType }
    /// The alarms that a request listed or changed.
    AlarmResponse { 1 header: Option<ResponseHeader>, 2 alarms: Vec<AlarmMember> }
    /// The status of one member.
    StatusResponse {
        1 header: Option<ResponseHeader>, 2 version: String, 3 db_size "dbSize": i64, 4 leader: u64,
        5 raft_index "raftIndex": u64, 6 raft_term "raftTerm": u64, 7 raft_applied_index "raftAppliedIndex": u64,
        8 errors: Vec<String>, 9 db_size_in_use "dbSizeInUse": i64, 10 is_learner "isLearner": bool,
    }
    /// Requests a hash of all versions up to a revision; 0 means the latest.
    HashKvRequest { 1 revision: i64 }
    /// A hash of the store. Two members' hashes are comparable if their `compact_revision` is equal.
    HashResponse { 1 header: Option<ResponseHeader>, 2 hash: u32, 3 compact_revision: i64 }
    /// A chunk of a snapshot.
    SnapshotResponse { 1 header: Option<ResponseHeader>, 2 remaining_bytes: u64, 3 blob: Bytes }
    /// Requests a leadership transfer.
    MoveLeaderRequest { 1 target_id "targetID": u64 }
}
