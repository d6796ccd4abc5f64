//! The API's methods, with their gRPC names, gateway paths and message types.

use crate::{Json, Message, messages::*};
use bytes::Bytes;
use serde_json::Value;

/// The streaming mode of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// One request and one response.
    Unary,
    /// One request and a stream of responses.
    Responses,
    /// Streams in both directions.
    Duplex,
}

/// A method with its request and response types, for clients.
#[derive(Debug)]
pub struct Call<Q, A> {
    /// The method.
    pub method: Method,
    types: std::marker::PhantomData<fn(Q) -> A>,
}

impl<Q, A> Clone for Call<Q, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, A> Copy for Call<Q, A> {}

fn from_json<Q: Message + Json>(request: &Value) -> Result<Bytes, String> {
    Ok(Q::from_json(request)?.encode_to_vec().into())
}

fn to_json<A: Message + Json + Default>(response: Bytes) -> Option<Value> {
    Some(A::decode(response).ok()?.to_json())
}

macro_rules! methods {
    ($($service:literal { $($name:ident $call:ident $path:literal $flow:ident: $request:ty => $response:ty;)+ })+) => {
        /// An API method.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs, reason = "they have etcd's names")]
        pub enum Method {
            $($($name,)+)+
        }

        #[allow(missing_docs, reason = "they have etcd's names")]
        impl Call<(), ()> {
            $($(pub const $call: Call<$request, $response> =
                Call { method: Method::$name, types: std::marker::PhantomData };)+)+
        }

        impl Method {
            /// All methods, in discriminant order.
            pub const ALL: &[Method] = &[$($(Method::$name,)+)+];
            /// The names of the gRPC services.
            pub const SERVICES: &[&str] = &[$($service,)+];

            /// Returns the method's gRPC path, such as `/etcdserverpb.KV/Put`.
            pub const fn path(self) -> &'static str {
                match self {
                    $($(Method::$name => concat!("/", $service, "/", stringify!($name)),)+)+
                }
            }

            /// Returns the method with this [path](Method::path).
            pub fn of_path(path: &str) -> Option<Method> {
                match path {
                    $($(concat!("/", $service, "/", stringify!($name)) => Some(Method::$name),)+)+
                    _ => None,
                }
            }

            /// Returns the method with this gateway path, relative to `/v3/`.
            pub fn of_gateway(path: &str) -> Option<Method> {
                match path {
                    $($($path => Some(Method::$name),)+)+
                    "kv/lease/revoke" => Some(Method::LeaseRevoke),
                    "kv/lease/timetolive" => Some(Method::LeaseTimeToLive),
                    "kv/lease/leases" => Some(Method::LeaseLeases),
                    _ => None,
                }
            }

            /// Returns the method's streaming mode.
            pub fn flow(self) -> Flow {
                match self {
                    $($(Method::$name => Flow::$flow,)+)+
                }
            }

            /// Converts a JSON request to protobuf. The error names the invalid member.
            pub fn request_of(self, json: &Value) -> Result<Bytes, String> {
                match self {
                    $($(Method::$name => from_json::<$request>(json),)+)+
                }
            }

            /// Converts a protobuf response to JSON. Returns `None` if it does not decode.
            pub fn response_to_json(self, response: Bytes) -> Option<Value> {
                match self {
                    $($(Method::$name => to_json::<$response>(response),)+)+
                }
            }
        }
    };
}

methods! {
    "etcdserverpb.KV" {
        Range RANGE "kv/range" Unary: RangeRequest => RangeResponse;
        Put PUT "kv/put" Unary: PutRequest => PutResponse;
        DeleteRange DELETE_RANGE "kv/deleterange" Unary: DeleteRangeRequest => DeleteRangeResponse;
        Txn TXN "kv/txn" Unary: TxnRequest => TxnResponse;
        Compact COMPACT "kv/compaction" Unary: CompactionRequest => Done;
    }
    "etcdserverpb.Watch" {
        Watch WATCH "watch" Duplex: WatchRequest => WatchResponse;
    }
    "etcdserverpb.Lease" {
        LeaseGrant LEASE_GRANT "lease/grant" Unary: LeaseGrantRequest => LeaseResponse;
        LeaseRevoke LEASE_REVOKE "lease/revoke" Unary: LeaseId => Done;
        LeaseKeepAlive LEASE_KEEP_ALIVE "lease/keepalive" Duplex: LeaseId => LeaseResponse;
        LeaseTimeToLive LEASE_TIME_TO_LIVE "lease/timetolive" Unary: LeaseTimeToLiveRequest => LeaseTimeToLiveResponse;
        LeaseLeases LEASE_LEASES "lease/leases" Unary: Empty => LeaseLeasesResponse;
    }
    "etcdserverpb.Cluster" {
        MemberAdd MEMBER_ADD "cluster/member/add" Unary: MemberAddRequest => MemberAddResponse;
        MemberRemove MEMBER_REMOVE "cluster/member/remove" Unary: MemberId => MembersResponse;
        MemberUpdate MEMBER_UPDATE "cluster/member/update" Unary: MemberUpdateRequest => MembersResponse;
        MemberList MEMBER_LIST "cluster/member/list" Unary: MemberListRequest => MembersResponse;
        MemberPromote MEMBER_PROMOTE "cluster/member/promote" Unary: MemberId => MembersResponse;
    }
    "etcdserverpb.Maintenance" {
        Alarm ALARM "maintenance/alarm" Unary: AlarmRequest => AlarmResponse;
        Status STATUS "maintenance/status" Unary: Empty => StatusResponse;
        Defragment DEFRAGMENT "maintenance/defragment" Unary: Empty => Done;
        Hash HASH "maintenance/hash" Unary: Empty => HashResponse;
        HashKV HASH_KV "maintenance/hashkv" Unary: HashKvRequest => HashResponse;
        Snapshot SNAPSHOT "maintenance/snapshot" Responses: Empty => SnapshotResponse;
        MoveLeader MOVE_LEADER "maintenance/transfer-leadership" Unary: MoveLeaderRequest => Done;
    }
    "etcdserverpb.Auth" {
        AuthEnable AUTH_ENABLE "auth/enable" Unary: Empty => Done;
        AuthDisable AUTH_DISABLE "auth/disable" Unary: Empty => Done;
        AuthStatus AUTH_STATUS "auth/status" Unary: Empty => AuthStatusResponse;
        Authenticate AUTHENTICATE "auth/authenticate" Unary: Credentials => AuthenticateResponse;
        UserAdd USER_ADD "auth/user/add" Unary: AuthUserAddRequest => Done;
        UserGet USER_GET "auth/user/get" Unary: Name => RolesResponse;
        UserList USER_LIST "auth/user/list" Unary: Empty => UsersResponse;
        UserDelete USER_DELETE "auth/user/delete" Unary: Name => Done;
        UserChangePassword USER_CHANGE_PASSWORD "auth/user/changepw" Unary: AuthUserChangePasswordRequest => Done;
        UserGrantRole USER_GRANT_ROLE "auth/user/grant" Unary: AuthUserGrantRoleRequest => Done;
        UserRevokeRole USER_REVOKE_ROLE "auth/user/revoke" Unary: AuthUserRevokeRoleRequest => Done;
        RoleAdd ROLE_ADD "auth/role/add" Unary: Name => Done;
        RoleGet ROLE_GET "auth/role/get" Unary: RoleName => AuthRoleGetResponse;
        RoleList ROLE_LIST "auth/role/list" Unary: Empty => RolesResponse;
        RoleDelete ROLE_DELETE "auth/role/delete" Unary: RoleName => Done;
        RoleGrantPermission ROLE_GRANT_PERMISSION "auth/role/grant" Unary: AuthRoleGrantPermissionRequest => Done;
        RoleRevokePermission ROLE_REVOKE_PERMISSION "auth/role/revoke" Unary: AuthRoleRevokePermissionRequest => Done;
    }
    "v3lockpb.Lock" {
        Lock LOCK "lock/lock" Unary: LockRequest => LockResponse;
        Unlock UNLOCK "lock/unlock" Unary: UnlockRequest => Done;
    }
    "v3electionpb.Election" {
        Campaign CAMPAIGN "election/campaign" Unary: CampaignRequest => CampaignResponse;
        Proclaim PROCLAIM "election/proclaim" Unary: ProclaimRequest => Done;
        Leader LEADER "election/leader" Unary: LeaderRequest => LeaderResponse;
        Observe OBSERVE "election/observe" Responses: LeaderRequest => LeaderResponse;
        Resign RESIGN "election/resign" Unary: ResignRequest => Done;
    }
}
