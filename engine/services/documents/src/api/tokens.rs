//! Issuing and revoking the tokens of WebSocket clients.

use crate::{
    Rooms,
    access::{self, Claims, READS, WRITES},
    command::check_name,
    lifecycle::{Lifecycle, LifecycleCommand},
    problem::to_problem,
};
use holdfast_api::{
    HandlerResult, Problem, RequestContext, TypedResponse,
    backend::{COMMAND, READ},
    operations,
    table::{Operation, Reply},
};
use holdfast_planted::planted;
use holdfast_units::time;
use http::{Method, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const NANOS_PER_SECOND: u64 = 1_000_000_000;
const MAX_TOKEN_SECONDS: u64 = 24 * 3600;
const MAX_USER_BYTES: usize = 256;

operations! {
    /// Issues a token for one user and one document.
    Token: TokenRequest => TokenReply, at "/v1/document-tokens/{+name}", by token,
        Operation::change::<Self>(
            Method::POST,
            "documentsToken",
            WRITES,
            "Issue a short-lived token with which one user can open one document over WebSocket",
            Reply::json::<TokenReply>("The token."),
        )
        .with_body::<Self>("The user, and the token's permissions and lifetime.")
        .taking(&[])
        .with_errors(&[COMMAND, READ])
        .verb("token", &[("user", "")]),
        show: |reply| format!("{}\n", reply.token);

    /// Revokes the tokens that have been issued for a document.
    Revoke: RevokeRequest => (), at Token::PATH, by revoke,
        Operation::change::<Self>(
            Method::DELETE,
            "documentsRevoke",
            WRITES,
            "Revoke the tokens that have been issued for a document, to one user or to all",
            Reply::nothing("The tokens were revoked. Their sockets close within 10 seconds."),
        )
        .with_errors(&[COMMAND])
        .verb("revoke", &[]),
        show: |()| "revoked\n".to_owned();
}

/// A request for a token.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenRequest {
    /// The document. It need not exist yet.
    pub name: String,
    /// The user, who is recorded as the author of edits.
    pub user: String,
    /// Whether the token allows only reading.
    #[serde(default)]
    pub read_only: bool,
    /// The lifetime in seconds, at most one day. Defaults to one hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// A token.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TokenReply {
    /// The token. Revoking the API key that requested it also revokes it.
    pub token: String,
    /// Its expiry time, which is never later than that of the API key that requested it.
    #[schemars(extend("format" = "date-time"))]
    pub expires_at: String,
}

async fn token(ctx: RequestContext<'_>, request: TokenRequest) -> HandlerResult<TokenReply> {
    ctx.identity.check_name(READS, &request.name)?;
    check_name(&request.name).map_err(to_problem)?;
    let seconds = request.seconds.unwrap_or(3600);
    if !(1..=MAX_TOKEN_SECONDS).contains(&seconds) {
        return Err(Problem::bad_request(format!(
            "seconds: must be 1 to {MAX_TOKEN_SECONDS}"
        )));
    }
    check_user(&request.user)?;

    let latest = ctx
        .identity
        .expires()
        .map_or(u64::MAX, |time| time.as_nanos());
    let claims = Claims {
        document: request.name,
        user: request.user,
        may_write: !request.read_only,
        expires_at: latest
            .min(ctx.backend.host.unix_time().as_nanos() + seconds * NANOS_PER_SECOND),
    };
    let reply = TokenReply {
        token: access::issue(Rooms::of(ctx.parts), ctx.identity.actor, &claims).await?,
        expires_at: time::format(claims.expires_at),
    };
    Ok(TypedResponse::from(reply).with(header::CACHE_CONTROL, "no-store"))
}

/// A request to revoke tokens.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeRequest {
    /// The document.
    pub name: String,
    /// The user whose tokens are revoked. Defaults to all users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

async fn revoke(
    ctx: RequestContext<'_>,
    RevokeRequest { name, user }: RevokeRequest,
) -> HandlerResult<()> {
    user.as_deref().map(check_user).transpose()?;
    let command = LifecycleCommand::RevokeTokens { name, user };
    let proposed = match ctx.propose::<Lifecycle>(&command).await {
        Err(_) if planted!("revocation-error-ignored") => return Ok(().into()),
        proposed => proposed?,
    };
    proposed.outcome.map_err(to_problem)?;
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

fn check_user(user: &str) -> Result<(), Problem> {
    if !(1..=MAX_USER_BYTES).contains(&user.len()) {
        return Err(Problem::bad_request(format!(
            "user: must be 1 to {MAX_USER_BYTES} bytes long"
        )));
    }
    Ok(())
}
