//! The key-value store's routes.

use super::{
    import, kv, leases,
    types::{
        CompactReply, CompactRequest, DeleteReply, GetReply, PutReply, RangeReply, TxnReply,
        TxnRequest, WatchLine,
    },
};
use holdfast_api::{
    ProblemKind as P, Scope, Typed,
    launch::Manifest,
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Routes, joined, schema_of,
    },
};
use http::Method;

holdfast_api::export_service!(DEFINITION);

/// Describes the service to a node.
pub const MANIFEST: Manifest = Manifest {
    aliases: &[
        "etcd",
        "etcdserverpb",
        "v3electionpb",
        "v3lockpb",
        "watch",
        holdfast_replica::FIRST_MACHINE,
    ],
    request_tasks: &[
        "etcd-gateway",
        "etcd-keep-alive",
        "etcd-observe",
        "etcd-snapshot",
        "etcd-unlock",
        "etcd-watch",
        "watch",
    ],
    admin_operations: &[
        "kvImport",
        "/etcdserverpb.Auth/AuthEnable",
        "/etcdserverpb.Auth/AuthDisable",
        "/etcdserverpb.Auth/UserAdd",
        "/etcdserverpb.Auth/UserDelete",
        "/etcdserverpb.Auth/UserChangePassword",
        "/etcdserverpb.Auth/UserGrantRole",
        "/etcdserverpb.Auth/UserRevokeRole",
        "/etcdserverpb.Auth/RoleAdd",
        "/etcdserverpb.Auth/RoleDelete",
        "/etcdserverpb.Auth/RoleGrantPermission",
        "/etcdserverpb.Auth/RoleRevokePermission",
        "/etcdserverpb.Cluster/MemberAdd",
        "/etcdserverpb.Cluster/MemberRemove",
        "/etcdserverpb.Cluster/MemberUpdate",
        "/etcdserverpb.Cluster/MemberPromote",
        "/etcdserverpb.Maintenance/MoveLeader",
        "/etcdserverpb.Maintenance/Snapshot",
    ],
    ..Manifest::new(&SERVICE)
};

const DEFINITION: Routes = Routes {
    name: "kv",
    about: "A replicated, multi-version key-value store. Keys are arbitrary bytes, percent-encoded in paths, queries and \
     JSON; values are arbitrary bytes, base64-encoded in JSON.",
    paths: &joined::<{ PATHS.len() + leases::PATHS.len() }>(PATHS, leases::PATHS),
    foreign: crate::etcd::serve::gateway::PATHS,
    tables: Some(|services| services.with(import::Imports)),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const PATHS: &[Path] = &[
    Path {
        template: "/v1/kv/keys/{+key}",
        label: "keys",
        parameters: &[Parameter {
            name: "key",
            location: ParameterLocation::Path,
            kind: Kind::Text,
            about: "The key: everything after `keys/`, slashes included, percent-encoded.",
        }],
        operations: &[GET, PUT, DELETE],
    },
    Path {
        template: "/v1/kv/range",
        label: "range",
        parameters: &[],
        operations: &[RANGE, DELETE_RANGE],
    },
    Path {
        template: "/v1/kv/txn",
        label: "txn",
        parameters: &[],
        operations: &[TXN],
    },
    Path {
        template: "/v1/kv/compact",
        label: "compact",
        parameters: &[],
        operations: &[COMPACT],
    },
    Path {
        template: import::Import::PATH,
        label: "import",
        parameters: &[],
        operations: &[import::Import::OPERATION],
    },
    Path {
        template: "/v1/kv/watch",
        label: "watch",
        parameters: &[],
        operations: &[WATCH],
    },
];

const KEY: Parameter = Parameter::query("key", Kind::Text, "A single key.");
const PREFIX: Parameter = Parameter::query(
    "prefix",
    Kind::Text,
    "All keys with this prefix. An empty prefix matches every key.",
);
const START: Parameter = Parameter::query(
    "start",
    Kind::Text,
    "The start of the key range (inclusive).",
);
const END: Parameter = Parameter::query("end", Kind::Text, "The end of the key range (exclusive).");
const REVISION: Parameter = Parameter::query(
    "revision",
    Kind::Number,
    "The revision to read at. Defaults to the current revision.",
);
const CONSISTENCY: Parameter = Parameter::CONSISTENCY;
const PREV_KV: Parameter = Parameter::query(
    "prev_kv",
    Kind::Switch,
    "Return the previous key-value pairs. Also requires the scope `kv:read`.",
);
const LEASE: Parameter = Parameter::query(
    "lease",
    Kind::Text,
    "The ID of a lease to attach. The key is deleted when the lease ends.",
);
const IF_MATCH: Parameter = Parameter::header(
    "If-Match",
    "Proceed only if the key has this `ETag`, or, with `*`, if it exists (RFC 9110, §13.1.1).",
);
const IF_NONE_MATCH: Parameter = Parameter::header(
    "If-None-Match",
    "Proceed only if the key has none of these `ETag`s, or, with `*`, if it does not exist (RFC 9110, §13.1.2).",
);
const SESSION: Parameter = Parameter::header(
    "Holdfast-Session",
    "A session ticket, `<32 hexadecimal digits>:<sequence>`. A command that is retried with the same ticket is applied only once.",
);
const LAST_EVENT_ID: Parameter = Parameter::header(
    "Last-Event-ID",
    "The ID of the last event received. The watch resumes after it (WHATWG HTML, §9.2).",
);

/// The problem kinds of a read.
const READ: &[P] = &[
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::ReadTimeout,
    P::TooLarge,
];
/// The problem kinds of a command that failed or whose outcome is unknown.
const COMMAND: &[P] = &[
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::OutcomeUnknown,
    P::TooLarge,
    P::OutcomeNotRetained,
    P::StaleSequence,
    P::SequenceReused,
    P::UnknownSession,
];
/// The problem kinds of a put when the store is full.
const QUOTA: &[P] = &[P::QuotaReached, P::ReadTimeout];
/// The problem kinds of an unavailable revision.
const PAST: &[P] = &[P::Compacted, P::FutureRevision];

const ETAG: (&str, &str) = (
    "ETag",
    "The revision of the key's last modification, in quotes.",
);

const GET: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "kvGet",
    summary: "Read a key",
    access: Access::Scope(Scope::KV_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[REVISION, CONSISTENCY, IF_MATCH, IF_NONE_MATCH],
    request: None,
    reply: Reply {
        headers: &[ETAG],
        caching: Caching::ByTag,
        ..Reply::json::<GetReply>("The key and its value.")
    },
    errors: &[&[P::KeyNotFound, P::PreconditionFailed], PAST, READ],
    run: |call| Box::pin(kv(&call).get(call)),
};

const PUT: Operation = Operation {
    method: Method::PUT,
    head: Head::No,
    id: "kvPut",
    summary: "Set the value of a key",
    access: Access::Scope(Scope::KV_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[PREV_KV, LEASE, IF_MATCH, IF_NONE_MATCH, SESSION],
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Value,
        about: "The value.",
    }),
    reply: Reply {
        headers: &[ETAG],
        ..Reply::json::<PutReply>("The key was written.")
    },
    errors: &[&[P::PreconditionFailed, P::NotFound], QUOTA, COMMAND],
    run: |call| Box::pin(kv(&call).put(call)),
};

const DELETE: Operation = Operation {
    method: Method::DELETE,
    head: Head::No,
    id: "kvDelete",
    summary: "Delete a key",
    access: Access::Scope(Scope::KV_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[PREV_KV, IF_MATCH, IF_NONE_MATCH, SESSION],
    request: None,
    reply: Reply::json::<DeleteReply>("The key no longer exists."),
    errors: &[&[P::PreconditionFailed], COMMAND],
    run: |call| Box::pin(kv(&call).delete(call)),
};

const RANGE: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "kvRange",
    summary: "Read a range of keys",
    access: Access::Scope(Scope::KV_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[
        KEY,
        PREFIX,
        START,
        END,
        CONSISTENCY,
        REVISION,
        Parameter::query(
            "limit",
            Kind::Number,
            "The maximum number of pairs; 0 uses the node's limit.",
        ),
        Parameter::query(
            "cursor",
            Kind::Text,
            "The `next` cursor of the previous page. All pages are read at the revision of the first.",
        ),
        Parameter::query("keys_only", Kind::Switch, "Omit the values."),
        Parameter::query("count_only", Kind::Switch, "Return only the count."),
    ],
    request: None,
    reply: Reply::json::<RangeReply>("The pairs, in key order."),
    errors: &[&[P::InvalidCursor], PAST, READ],
    run: |call| Box::pin(kv(&call).read_range(call)),
};

const DELETE_RANGE: Operation = Operation {
    method: Method::DELETE,
    head: Head::No,
    id: "kvDeleteRange",
    summary: "Delete a range of keys",
    access: Access::Scope(Scope::KV_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[KEY, PREFIX, START, END, PREV_KV, SESSION],
    request: None,
    reply: Reply::json::<DeleteReply>("The keys no longer exist."),
    errors: &[COMMAND],
    run: |call| Box::pin(kv(&call).delete_range(call)),
};

const TXN: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "kvTxn",
    summary: "Run a conditional transaction at a single revision; also requires `kv:read` if it reads",
    access: Access::Scope(Scope::KV_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[SESSION],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<TxnRequest>()),
        limit: BodyLimit::Body,
        about: "The conditions, and the operations to run on success and on failure.",
    }),
    reply: Reply::json::<TxnReply>("One of the branches was executed."),
    errors: &[QUOTA, COMMAND],
    run: |call| Box::pin(kv(&call).txn(call)),
};

const COMPACT: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "kvCompact",
    summary: "Compact history up to a revision",
    access: Access::Scope(Scope::KV_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[SESSION],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<CompactRequest>()),
        limit: BodyLimit::Body,
        about: "The oldest revision to keep.",
    }),
    reply: Reply::json::<CompactReply>("The history was compacted."),
    errors: &[PAST, COMMAND],
    run: |call| Box::pin(kv(&call).compact(call)),
};

const WATCH: Operation = Operation {
    method: Method::GET,
    head: Head::No,
    id: "kvWatch",
    summary: "Watch keys for changes",
    access: Access::Scope(Scope::KV_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[
        KEY,
        PREFIX,
        START,
        END,
        Parameter::query(
            "from_revision",
            Kind::Number,
            "The first revision to report. By default, only future changes are reported.",
        ),
        LAST_EVENT_ID,
    ],
    request: None,
    reply: Reply {
        status: 200,
        about: "A stream of changes, until the client disconnects. Sent as server-sent events if `Accept` requests them.",
        content: Content::Stream(schema_of::<WatchLine>()),
        headers: &[],
        caching: Caching::No,
    },
    errors: &[&[P::Compacted], READ],
    run: |call| Box::pin(kv(&call).watch(call)),
};
