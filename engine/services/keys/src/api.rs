//! Client operations: create, list, read and revoke API keys.

use crate::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest, spelling};
use holdfast_api::{
    Consistency, Grant, Grants, HandlerResult, Problem, ProblemKind as P, RequestContext, Scope,
    Typed, TypedResponse, UnknownScope,
    backend::{COMMAND, READ},
    operations,
    page::{ListRequest, Position},
    show,
    table::{Operation, Path, Reply, Routes},
};
use holdfast_keys_state::{
    Command, KeyRecord, Keys, KeysError, MAX_SCOPE_BYTES, NewKey, Outcome, query,
};
use holdfast_planted::planted;
use holdfast_secrets::api_key::{ApiKey, KeyId};
use holdfast_tables::Reader;
use holdfast_units::time;
use http::{Method, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "keys",
    about: "API keys that every node of the cluster accepts. A new key cannot have a scope that the creating key lacks, and \
     cannot expire later. Keys in a node's configuration are not included.",
    paths: &[
        Path {
            template: ALL,
            label: "keys",
            parameters: &[],
            operations: &[List::OPERATION, Create::OPERATION],
        },
        Path {
            template: KEY_PATH,
            label: "key",
            parameters: &[],
            operations: &[Get::OPERATION, Revoke::OPERATION],
        },
    ],
    tables: Some(|services| services.with(Keys)),
    page: Some(include_str!("console.js")),
    ..Routes::BARE
};

const ALL: &str = "/v1/keys";
const KEY_PATH: &str = "/v1/keys/{id}";

/// The start of a page of keys.
#[derive(Debug, Serialize, Deserialize)]
struct KeysPosition {
    /// The number of the last key on the previous page.
    before: u64,
}

impl Position for KeysPosition {
    const LIST: u8 = 6;
}

operations! {
    /// Lists keys.
    List: ListRequest => KeysReply, at ALL, by list,
        Operation::read::<Self>(
            "keysList",
            Scope::KEYS_READ,
            "List the cluster's API keys, newest first",
            "A page of keys.",
        )
        .with_errors(&[&[P::InvalidCursor], READ])
        .verb("list", &[]),
        header: "ID\tSCOPES\tSTATE\tNAME",
        show: |reply| reply.keys.iter().map(row).collect();

    /// Creates a key. The node that receives the request generates it; the log and tables store only its hash.
    Create: NewKeyRequest => CreatedKey, at ALL, by create,
        Operation::change::<Self>(
            Method::POST,
            "keysCreate",
            Scope::KEYS_WRITE,
            "Create an API key",
            Reply {
                status: 201,
                headers: &[
                    ("Location", "The URL of the key's metadata."),
                    ("Cache-Control", "`no-store`, because the response contains a secret."),
                ],
                ..Reply::json::<CreatedKey>(
                    "The new key, which is shown only once. Other nodes accept it once it has replicated to them.",
                )
            },
        )
        .with_body::<Self>("The key's scopes, name and expiry time.")
        .with_errors(&[&[P::QuotaReached], COMMAND])
        .verb("create", &[("scopes", "scope"), ("expires_at", "expires")]),
        show: show_create,
        fault: create_failure;

    /// Reads a key's name, scopes and times.
    Get: GetRequest => ApiKeyInfo, at KEY_PATH, by get,
        Operation::read::<Self>(
            "keysGet",
            Scope::KEYS_READ,
            "Show an API key's metadata",
            "The key's metadata.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("show", &[]),
        show: describe_key;

    /// Revokes a key.
    Revoke: RevokeRequest => (), at KEY_PATH, by revoke,
        Operation::change::<Self>(
            Method::DELETE,
            "keysRevoke",
            Scope::KEYS_WRITE,
            "Revoke an API key permanently",
            Reply::nothing(
                "The key is revoked but remains listed. Other nodes reject it within `auth.cache_ttl` of applying the \
                 revocation, and watches opened with it then end.",
            ),
        )
        .with_errors(&[&[P::NotFound], COMMAND])
        .verb("revoke", &[]),
        show: |()| "revoked\n".to_owned();
}

async fn list(context: RequestContext<'_>, request: ListRequest) -> HandlerResult<KeysReply> {
    let read = |reader: Reader<'_>, from: Option<KeysPosition>, limit| {
        query::list(reader, from.map(|from| from.before), limit)
    };
    let position = |last: &KeyRecord| KeysPosition {
        before: last.number,
    };
    let (found, next) = context
        .list(&request, query::MAX_PAGE, read, position)
        .await?;
    let reply = KeysReply {
        keys: found.into_iter().map(info).collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

async fn create(context: RequestContext<'_>, request: NewKeyRequest) -> HandlerResult<CreatedKey> {
    let grants = granted(&context, &request.scopes)?;
    let expires_at = expiry(&context, request.expires_at.as_deref())?;
    let key = ApiKey::generate(&mut context.backend.host.rng("api-key"));
    let mut name = request.name;
    if planted!("key-named-after-secret") && name.is_empty() {
        name = key.reveal().to_owned();
    }
    let command = Command::Create(NewKey {
        id: key.id(),
        hash: key.hash(),
        name,
        scopes: grants.iter().map(spelling::stored).collect(),
        expires_at,
        created_by: context.identity.actor.to_string(),
    });
    let proposed = context.propose::<Keys>(&command).await?;
    let Outcome::Key(record) = proposed.outcome.map_err(to_problem)?;
    context.backend.authenticator.forget(record.id);
    let is_ours = record.id == key.id() || planted!("retry-shows-key");
    let created = CreatedKey {
        key: is_ours.then(|| key.reveal().to_owned()),
        // A replay has only the stored outcome, which does not contain the secret.
        note: (!is_ours).then(|| {
            "created by an earlier request with this Idempotency-Key, whose response contained the key; it is not \
             stored. If it is lost, revoke it and create another"
                .to_owned()
        }),
        info: info(*record),
    };
    let location = format!("{ALL}/{}", created.info.id);
    Ok(TypedResponse::from(created)
        .with(header::LOCATION, location)
        .with(header::CACHE_CONTROL, "no-store")
        .replayed(proposed.replayed))
}

fn show_create(reply: &CreatedKey) -> String {
    let info = describe_key(&reply.info);
    match (&reply.key, &reply.note) {
        // Print the key on its own line, for scripts.
        (Some(key), _) => {
            format!("{key}\n\n{info}Save the key above: it will not be shown again.\n")
        }
        (None, _) => info,
    }
}

fn create_failure(reply: &CreatedKey) -> Option<String> {
    let note = reply.note.as_deref().unwrap_or_default();
    reply
        .key
        .is_none()
        .then(|| format!("the key cannot be shown: {note}"))
}

/// Identifies the key to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The key's id: the part between `hf_` and the secret.
    pub id: KeyId,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

async fn get(context: RequestContext<'_>, request: GetRequest) -> HandlerResult<ApiKeyInfo> {
    let GetRequest { id, consistency } = request;
    let read = context
        .backend
        .read_tables(consistency, move |reader| query::find(reader, id));
    let found = read.await?;
    let record = found.ok_or_else(|| to_problem(KeysError::NotFound(id)))?;
    Ok(info(record).into())
}

/// Identifies the key to revoke.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeRequest {
    /// The key's id: the part between `hf_` and the secret.
    pub id: KeyId,
}

async fn revoke(
    context: RequestContext<'_>,
    RevokeRequest { id }: RevokeRequest,
) -> HandlerResult<()> {
    let proposed = context.propose::<Keys>(&Command::Revoke { id }).await;
    // Evict the cached key even if the outcome is unknown; the next lookup reads its current state.
    context.backend.authenticator.forget(id);
    let proposed = proposed?;
    proposed.outcome.map_err(to_problem)?;
    if planted!("revocation-cascades") {
        let read = |reader: Reader<'_>| query::list(reader, None, query::MAX_PAGE);
        let keys = context
            .backend
            .read_tables(Consistency::Stale, read)
            .await?;
        for child in keys.iter().filter(|key| key.created_by == id.as_str()) {
            let _ = context
                .propose_part::<Keys>(&Command::Revoke { id: child.id })
                .await;
        }
    }
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

/// Returns the expiry time of a new key. It defaults to the caller's, and cannot be later.
fn expiry(context: &RequestContext<'_>, requested: Option<&str>) -> Result<Option<u64>, Problem> {
    let requested = requested.map(time::parse).transpose();
    let requested = requested.map_err(|error| invalid("expires_at", &error.to_string()))?;
    let caller_expiry = context.identity.expires().map(|time| time.as_nanos());
    if let Some(caller_expiry) =
        caller_expiry.filter(|caller_expiry| requested > Some(*caller_expiry))
    {
        let detail = format!(
            "expires_at: a key cannot outlive its creator, which expires at {}",
            time::format(caller_expiry)
        );
        return Err(Problem::new(P::InsufficientScope, detail));
    }
    if planted!("key-expiry-not-inherited") {
        return Ok(requested);
    }
    Ok(requested.or(caller_expiry))
}

/// Parses the scopes for a new key. Rejects those that the caller does not have.
fn granted(context: &RequestContext<'_>, scopes: &[String]) -> Result<Grants, Problem> {
    let known = &context.backend.scopes;
    let parsed = scopes.iter().map(|scope| Grant::parse_known(scope, known));
    let parsed: Result<Grants, UnknownScope> = parsed.collect();
    let grants = parsed.map_err(|error| invalid("scopes", &error.to_string()))?;
    let single = grants.iter().try_for_each(Grant::check_single);
    single.map_err(|advice| invalid("scopes", advice))?;
    if grants
        .iter()
        .any(|grant| spelling::stored(grant).len() > MAX_SCOPE_BYTES)
    {
        let reason = format!(
            "each must be at most {MAX_SCOPE_BYTES} bytes; in a prefix, bytes other than lower-case letters, digits, \
             `-` and `:` count as three"
        );
        return Err(invalid("scopes", &reason));
    }
    if !planted!("key-scopes-unchecked") {
        grants
            .iter()
            .try_for_each(|grant| context.identity.check_grant(grant))?;
    }
    Ok(grants)
}

fn info(record: KeyRecord) -> ApiKeyInfo {
    ApiKeyInfo {
        id: record.id.to_string(),
        name: record.name,
        scopes: record
            .scopes
            .iter()
            .map(|scope| spelling::written(scope))
            .collect(),
        created_at: time::format(record.created_at),
        created_by: record.created_by,
        expires_at: record.expires_at.map(time::format),
        revoked_at: record.revoked_at.map(time::format),
    }
}

/// Formats a key on one line.
fn row(key: &ApiKeyInfo) -> String {
    let state = match (&key.revoked_at, &key.expires_at) {
        (Some(at), _) => format!("revoked {at}"),
        (None, Some(at)) => format!("expires {at}"),
        (None, None) => "no expiry".to_owned(),
    };
    let scopes = key.scopes.join(" ");
    let name = &key.name;
    format!("{}\t{scopes}\t{state}\t{name}\n", key.id)
}

/// Formats a key on several lines.
fn describe_key(key: &ApiKeyInfo) -> String {
    let some = |time: &Option<String>| time.clone().unwrap_or_default();
    let mut members = vec![
        ("id", key.id.clone()),
        ("name", key.name.clone()),
        ("scopes", key.scopes.join(" ")),
        (
            "created",
            format!("{} by {}", key.created_at, key.created_by),
        ),
        ("expires", some(&key.expires_at)),
        ("revoked", some(&key.revoked_at)),
    ];
    members.retain(|(_, value)| !value.is_empty());
    show::lines(&members)
}

fn invalid(field: &str, reason: &str) -> Problem {
    Problem::bad_request(format!("{field}: {reason}")).with("field", field)
}

/// Converts the service's error into a problem document.
fn to_problem(rejection: KeysError) -> Problem {
    let detail = rejection.to_string();
    match rejection {
        KeysError::NotFound(_) => Problem::new(
            P::NotFound,
            format!(
                "{detail} in the cluster; keys from a node's configuration must be changed there"
            ),
        ),
        // A very unlikely id collision; a retry generates a new id.
        KeysError::Taken(_) => Problem::new(P::Internal, detail),
        KeysError::Invalid { field, .. } => Problem::bad_request(detail).with("field", field),
        KeysError::TooMany(limit) => Problem::new(P::QuotaReached, detail).with("limit", limit),
    }
}
