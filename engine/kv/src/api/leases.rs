//! Leases and locks in the REST API. They are shared with the etcd API.

use super::types::Key;
use crate::etcd::{Etcd, serve::Caller};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, Scope, Typed, TypedResponse,
    backend::{COMMAND, READ},
    call::cut,
    operations,
    page::{ListRequest, PageRequest, Position},
    table::{Operation, Path, Reply},
    typed_paths,
};
use holdfast_etcd::{Code, Error, messages as etcd};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of leases per page.
const PAGE: usize = 1_000;

/// The lease and lock routes.
pub(super) const PATHS: &[Path] = typed_paths!("leases":
    Leases, Grant;
    Show, Revoke;
    Renew;
    Lock;
    Unlock;
);

/// The problem kinds of any operation here, in addition to those of the replica.
const LEASE_ERRORS: &[P] = &[P::NotFound, P::QuotaReached, P::OutcomeUnknown];

/// Parses a lease ID: up to 16 hexadecimal digits, as etcdctl prints it.
pub(super) fn lease_id(text: &str) -> Result<i64, Problem> {
    let is_plain = text.bytes().all(|letter| letter.is_ascii_hexdigit());
    let id = u64::from_str_radix(text, 16).ok();
    let id = id.filter(|id| is_plain && *id != 0).map(u64::cast_signed);
    id.ok_or_else(|| {
        Problem::bad_request(format!(
            "invalid lease ID `{text}`: expected up to 16 hexadecimal digits"
        ))
    })
}

/// Converts an etcd error into a problem.
pub(super) fn to_problem(error: Error) -> Problem {
    if error == Error::LEASE_NOT_FOUND || error == Error::SESSION_EXPIRED {
        return Problem::new(P::NotFound, "lease not found; it may have expired");
    }
    if error.code == Code::PermissionDenied {
        let detail =
            "the API key lacks the scope for some of these keys, or for keys attached to the lease";
        return Problem::new(P::InsufficientScope, detail);
    }

    let kind = if error == Error::NO_SPACE {
        P::QuotaReached
    } else if error == Error::TIMED_OUT {
        P::OutcomeUnknown
    } else if error == Error::REQUEST_TOO_LARGE {
        P::TooLarge
    } else {
        match error.code {
            Code::ResourceExhausted => P::Overloaded,
            Code::InvalidArgument | Code::OutOfRange => P::BadRequest,
            _ => P::Unavailable,
        }
    };
    Problem::new(kind, error.text.trim_start_matches("etcdserver: "))
}

fn parts<'a>(context: &RequestContext<'a>) -> (&'a Etcd, Caller) {
    let etcd = context.parts.get().expect("the node brings it");
    (etcd, Caller::of_identity(context.identity.clone()))
}

/// Parses a duration such as `30s`. A bare number means seconds.
fn time(name: &str, text: &str) -> Result<std::time::Duration, Problem> {
    let seconds = text.parse().map(std::time::Duration::from_secs);
    let time = seconds.or_else(|_| holdfast_units::parse_duration(text));
    time.map_err(|reason| Problem::bad_request(format!("{name}: {reason}")))
}

/// A duration: a number of seconds, or a string such as `30s` or `5m`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Time {
    /// A number with a unit.
    Text(String),
    /// Seconds.
    Seconds(u64),
}

impl Time {
    fn read(&self, name: &str) -> Result<std::time::Duration, Problem> {
        match self {
            Time::Seconds(seconds) => time(name, &seconds.to_string()),
            Time::Text(text) => time(name, text),
        }
    }
}

/// A request to grant a lease.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantRequest {
    /// The time to live without a renewal, such as `30s`. Rounded up to whole seconds.
    pub ttl: Time,
}

/// Identifies a lease.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LeaseRequest {
    /// The lease ID.
    pub lease: String,
}

/// A lease.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Lease {
    /// The lease ID.
    pub lease: String,
    /// The time to live without a renewal, in seconds.
    pub ttl: u64,
}

impl Lease {
    fn new(id: i64, ttl: i64) -> Lease {
        Lease {
            lease: format!("{id:016x}"),
            ttl: ttl as u64,
        }
    }
}

/// A lease with its remaining time and attached keys.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LeaseDetails {
    /// The lease.
    #[serde(flatten)]
    pub lease: Lease,
    /// The remaining time, in whole seconds.
    pub left: u64,
    /// The keys attached to the lease.
    pub keys: Vec<Key>,
}

/// A page of leases.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LeasesReply {
    /// The leases.
    pub leases: Vec<Lease>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The store's revision after a change.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevisionReply {
    /// The revision.
    pub revision: u64,
}

/// The last lease of a page.
#[derive(Serialize, Deserialize)]
struct LeasePosition(i64);

impl Position for LeasePosition {
    const LIST: u8 = 31;
}

/// Declares a write operation. None takes an `Idempotency-Key`: a duplicate request at worst leaves an extra lease,
/// which expires.
const fn change<T: Typed>(
    method: Method,
    id: &'static str,
    summary: &'static str,
    about: &'static str,
) -> Operation {
    let reply = Reply::json::<T::Reply>(about);
    let operation = Operation::change::<T>(method, id, Scope::KV_WRITE, summary, reply);
    operation.taking(&[]).with_errors(&[LEASE_ERRORS, COMMAND])
}

operations! {
    /// Grants a lease.
    Grant: GrantRequest => Lease, at "/v1/kv/leases", by grant,
        change::<Self>(
            Method::POST,
            "kvGrant",
            "Grant a lease. Its keys are deleted if it is not renewed in time",
            "The lease.",
        )
        .with_body::<Self>("The lease's time to live.")
        .verb("grant", &[("ttl", "")]),
        show: |reply| format!("{}\n", reply.lease);

    /// Lists the leases.
    Leases: ListRequest => LeasesReply, at "/v1/kv/leases", by leases,
        Operation::read::<Self>("kvLeases", Scope::KV_READ, "List leases", "A page of leases.")
            .with_errors(&[&[P::InvalidCursor, P::OutcomeUnknown], READ])
            .verb("leases", &[]),
        header: "LEASE\tTTL";

    /// Returns a lease's remaining time and attached keys.
    Show: LeaseRequest => LeaseDetails, at "/v1/kv/leases/{lease}", by show,
        Operation::read::<Self>(
            "kvLease",
            Scope::KV_READ,
            "Show a lease's remaining time and attached keys",
            "The lease.",
        )
        .with_errors(&[&[P::NotFound, P::OutcomeUnknown], READ])
        .verb("lease", &[]);

    /// Revokes a lease.
    Revoke: LeaseRequest => RevisionReply, at "/v1/kv/leases/{lease}", by revoke,
        change::<Self>(
            Method::DELETE,
            "kvRevoke",
            "Revoke a lease and delete its keys",
            "The lease was revoked.",
        )
        .verb("revoke", &[]);

    /// Renews a lease for its full time to live.
    Renew: LeaseRequest => Lease, at "/v1/kv/leases/{lease}/renew", by renew,
        change::<Self>(Method::POST, "kvRenew", "Renew a lease for its full time to live", "The lease.")
            .verb("renew", &[]);

    /// Acquires a lock.
    Lock: LockRequest => LockReply, at "/v1/kv/lock", by lock,
        change::<Self>(
            Method::POST,
            "kvLock",
            "Acquire a lock and hold it until its lease ends; also requires `kv:read`",
            "The lock was acquired.",
        )
        .with_body::<Self>("The lock and the lease.")
        .with_errors(&[LEASE_ERRORS, &[P::WrongStatus], COMMAND]);

    /// Releases a lock.
    Unlock: UnlockRequest => RevisionReply, at "/v1/kv/unlock", by unlock,
        change::<Self>(Method::POST, "kvUnlock", "Release a lock", "The lock was released.")
            .with_body::<Self>("The lock's key.");
}

async fn grant(context: RequestContext<'_>, request: GrantRequest) -> HandlerResult<Lease> {
    let (etcd, caller) = parts(&context);
    let seconds = request.ttl.read("ttl")?.as_millis().div_ceil(1000);
    let ttl = seconds.try_into().unwrap_or(i64::MAX);
    let granted = etcd.grant(&caller, etcd::LeaseGrantRequest { ttl, id: 0 });
    let (_, granted) = granted.await.map_err(to_problem)?;
    Ok(Lease::new(granted.id, granted.ttl).into())
}

async fn leases(context: RequestContext<'_>, request: ListRequest) -> HandlerResult<LeasesReply> {
    let PageRequest { limit, from } = request.page::<LeasePosition>(PAGE)?;
    let store: &super::KvApi = context.parts.get().expect("the node brings it");
    let all = store.read(request.consistency).await?.metadata.leases;
    let after = from.map(|LeasePosition(id)| id);
    let ids = all
        .ids(after.unwrap_or(i64::MIN))
        .filter(|id| Some(*id) != after);
    let mut ids: Vec<i64> = ids.take(limit + 1).collect();
    let next = cut(&mut ids, limit, |id| LeasePosition(*id));
    let described = |id| Some(Lease::new(id, all.get(id)?.ttl as i64));
    let reply = LeasesReply {
        leases: ids.into_iter().filter_map(described).collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

async fn show(context: RequestContext<'_>, request: LeaseRequest) -> HandlerResult<LeaseDetails> {
    let (etcd, caller) = parts(&context);
    let id = lease_id(&request.lease)?;
    let found = etcd.time_to_live(&caller, etcd::LeaseTimeToLiveRequest { id, keys: true });
    let (_, found) = found.await.map_err(to_problem)?;
    let details = LeaseDetails {
        lease: Lease::new(id, found.granted_ttl),
        left: found
            .ttl
            .try_into()
            .map_err(|_| to_problem(Error::LEASE_NOT_FOUND))?,
        keys: found.keys.into_iter().map(Key).collect(),
    };
    Ok(details.into())
}

async fn revoke(
    context: RequestContext<'_>,
    request: LeaseRequest,
) -> HandlerResult<RevisionReply> {
    let (etcd, caller) = parts(&context);
    let id = lease_id(&request.lease)?;
    let revision = etcd.revoke(&caller, id).await.map_err(to_problem)?;
    Ok(RevisionReply { revision }.into())
}

async fn renew(context: RequestContext<'_>, request: LeaseRequest) -> HandlerResult<Lease> {
    let (etcd, caller) = parts(&context);
    let id = lease_id(&request.lease)?;
    match etcd.renew(&caller, vec![id]).await.map_err(to_problem)?.1[..] {
        [ttl] if ttl > 0 => Ok(Lease::new(id, ttl).into()),
        _ => Err(to_problem(Error::LEASE_NOT_FOUND)),
    }
}

/// A request to acquire a lock.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LockRequest {
    /// The lock name. The keys of the holder and the waiters start with this name followed by `/`.
    pub name: Key,
    /// The lease that holds the lock.
    pub lease: String,
    /// The maximum time to wait, such as `10s`. If absent, the request waits until the client disconnects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Time>,
}

/// An acquired lock.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LockReply {
    /// The key that exists while the lock is held.
    pub key: Key,
    /// The fencing token: the revision that created the key. It increases with each holder, so other systems can reject
    /// a former holder.
    pub fence: u64,
}

async fn lock(context: RequestContext<'_>, request: LockRequest) -> HandlerResult<LockReply> {
    let (etcd, caller) = parts(&context);
    let wait = request.wait.map(|wait| wait.read("wait")).transpose()?;
    let campaign = etcd::CampaignRequest {
        name: request.name.0,
        lease: lease_id(&request.lease)?,
        ..etcd::CampaignRequest::default()
    };
    let won = etcd.win(&caller, campaign, wait).await;
    let (_, won) = won.map_err(|error| match error.code {
        Code::DeadlineExceeded => Problem::new(
            P::WrongStatus,
            "the lock is held: an older key starts with the lock name followed by `/`",
        ),
        _ => to_problem(error),
    })?;
    let key = Key(won.key);
    let fence = won.rev as u64;
    Ok(LockReply { key, fence }.into())
}

/// Identifies an acquired lock.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnlockRequest {
    /// The key returned when the lock was acquired.
    pub key: Key,
}

async fn unlock(
    context: RequestContext<'_>,
    request: UnlockRequest,
) -> HandlerResult<RevisionReply> {
    let (etcd, caller) = parts(&context);
    let revision = etcd
        .unlock(&caller, &request.key.0)
        .await
        .map_err(to_problem)?;
    Ok(RevisionReply { revision }.into())
}
