//! Operations that change a model's routing and settings.

use super::{WRITE_PROBLEMS, WRITES};
use crate::{Server, names::check_alias};
use holdfast_api::{
    Problem, RequestContext, Typed, TypedResponse, operations,
    table::{Operation, Reply},
};
use holdfast_models_state::{
    apply::{Order, Placing, Retuning},
    record::{Changed, Role},
};
use holdfast_units::{parse_bytes, parse_duration};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// Deserializes a string, also accepting a number.
fn text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    optional_text(from)?.ok_or_else(|| serde::de::Error::custom("expected a string or a number"))
}

fn optional_text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(from)? {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Number(number) => Ok(Some(number.to_string())),
        _ => Err(serde::de::Error::custom("expected a string or a number")),
    }
}

/// A request that identifies a model.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelName")]
pub struct Named {
    /// The model name.
    pub name: String,
}

/// A request to make a version live.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelDeployRequest")]
pub struct DeployRequest {
    /// The model name.
    pub name: String,
    /// A version number, an alias, or one of `canary`, `shadow` and `latest`.
    #[serde(deserialize_with = "text")]
    pub version: String,
    /// Deploy even if the version's inputs or outputs differ from those of the live version.
    #[serde(default)]
    pub force: bool,
}

/// A request to route a percentage of traffic to a version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelShareRequest")]
pub struct ShareRequest {
    /// The model name.
    pub name: String,
    /// A version number, an alias, or one of `canary`, `shadow` and `latest`.
    #[serde(deserialize_with = "text")]
    pub version: String,
    /// The percentage of requests, such as 2.5; 0 removes the role. Required for a canary; defaults to 100 for a
    /// shadow.
    #[serde(
        default,
        deserialize_with = "optional_text",
        skip_serializing_if = "Option::is_none"
    )]
    pub percent: Option<String>,
}

/// A request to set or remove a version alias.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelAliasRequest")]
pub struct AliasRequest {
    /// The model name.
    pub name: String,
    /// The alias, such as `staging`.
    pub alias: String,
    /// The version that the alias points to. If omitted, the alias is removed.
    #[serde(
        default,
        deserialize_with = "optional_text",
        skip_serializing_if = "Option::is_none"
    )]
    pub version: Option<String>,
}

/// A request to delete a model or a version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelDeleteRequest")]
pub struct DeleteRequest {
    /// The model name.
    pub name: String,
    /// Delete only this version, which must have no role and no alias.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// New settings for a model. Omitted settings are unchanged.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelSetRequest")]
pub struct SetRequest {
    /// The model name.
    pub name: String,
    /// The maximum number of rows in a batch of several requests; initially 32.
    pub batch_rows: Option<usize>,
    /// The maximum time that a request waits for a batch to fill, such as 2ms; initially 0s.
    #[schemars(extend("format" = "span"))]
    pub delay: Option<String>,
    /// The maximum number of queued requests per version and node; initially 1024.
    pub queue: Option<usize>,
    /// The maximum number of concurrent batches per version and node; initially 1.
    pub instances: Option<usize>,
    /// The percentage of predictions to log; initially 100.
    #[serde(default, deserialize_with = "optional_text")]
    pub log_percent: Option<String>,
    /// The maximum size of the prediction log; initially 64MiB. 0 clears and disables the log.
    #[serde(default, deserialize_with = "optional_text")]
    #[schemars(extend("format" = "size"))]
    pub log_size: Option<String>,
}

pub(super) fn check_percent(percent: f64) -> Result<f64, Problem> {
    if percent == 0.0 || (0.01..=100.0).contains(&percent) {
        Ok(percent)
    } else {
        Err(Problem::bad_request(
            "a percentage must be 0, or between 0.01 and 100",
        ))
    }
}

fn percent(text: &str) -> Result<f64, Problem> {
    check_percent(
        text.trim_end_matches('%')
            .trim()
            .parse()
            .unwrap_or(f64::NAN),
    )
}

type ParsedOrder = Result<(String, Order), Problem>;

fn deploy(request: DeployRequest) -> ParsedOrder {
    let placement = Placing {
        is_forced: request.force,
        ..Placing::default()
    };
    Ok((
        request.name,
        Order::Route {
            version: request.version,
            placement,
        },
    ))
}

fn share(request: ShareRequest, role: Role) -> ParsedOrder {
    let percent = match (request.percent, role) {
        (Some(text), _) => percent(&text)?,
        (None, Role::Shadow) => 100.0,
        (None, _) => {
            return Err(Problem::bad_request(
                "a canary requires a percentage, such as --percent 5",
            ));
        }
    };
    let placement = Placing {
        role,
        percent,
        is_forced: false,
    };
    Ok((
        request.name,
        Order::Route {
            version: request.version,
            placement,
        },
    ))
}

fn alias(
    AliasRequest {
        name,
        alias,
        version,
    }: AliasRequest,
) -> ParsedOrder {
    check_alias(&alias).map(|()| (name, Order::Alias { alias, version }))
}

fn set(request: SetRequest) -> ParsedOrder {
    let delay = request.delay.map(|text| {
        if text == "0" {
            parse_duration("0s")
        } else {
            parse_duration(&text)
        }
    });
    let delay = delay
        .transpose()
        .map_err(|reason| Problem::bad_request(format!("delay: {reason}")))?;
    let size = request
        .log_size
        .map(|text| text.parse().or_else(|_| parse_bytes(&text)))
        .transpose();
    let retuning = Retuning {
        batch_rows: request.batch_rows,
        delay_micros: delay.map(|delay| u64::try_from(delay.as_micros()).unwrap_or(u64::MAX)),
        queue: request.queue,
        instances: request.instances,
        log_percent: request.log_percent.as_deref().map(percent).transpose()?,
        log_bytes: size.map_err(|reason| Problem::bad_request(format!("log_size: {reason}")))?,
    };
    if retuning == Retuning::default() {
        return Err(Problem::bad_request(
            "no settings specified; run `engine models show` to see the current settings",
        ));
    }
    retuning.check()?;
    Ok((request.name, Order::Tune(retuning)))
}

async fn carry(
    context: RequestContext<'_>,
    parsed: ParsedOrder,
) -> Result<TypedResponse<Changed>, Problem> {
    let (name, order) = parsed?;
    let (changed, is_replayed) = Server::of(context.parts)?
        .change(context.caller(), &name, &order)
        .await?;
    Ok(TypedResponse::from(changed).replayed(is_replayed))
}

/// Describes a write operation that responds with the model.
const fn changing<T: Typed>(method: Method, id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::json::<T::Reply>("The model.");
    Operation::change::<T>(method, id, WRITES, summary, reply).with_errors(WRITE_PROBLEMS)
}

operations! {
    Deploy: DeployRequest => Changed, at "/v1/models/{name}/deploy", by |context, request| carry(context, deploy(request)),
        changing::<Self>(Method::POST, "modelsDeploy", "Make a version live and end the canary")
            .with_body::<Self>("The version.").verb("deploy", &[("version", "")]), show: Changed::text;

    Canary: ShareRequest => Changed, at "/v1/models/{name}/canary", by |context, request| carry(context, share(request, Role::Canary)),
        changing::<Self>(Method::POST, "modelsCanary", "Route a percentage of requests to a canary version")
            .with_body::<Self>("The version and its percentage.").verb("canary", &[("version", "")]), show: Changed::text;

    Shadow: ShareRequest => Changed, at "/v1/models/{name}/shadow", by |context, request| carry(context, share(request, Role::Shadow)),
        changing::<Self>(Method::POST, "modelsShadow", "Run a shadow version alongside the live one, for comparison only")
            .with_body::<Self>("The version and its percentage.").verb("shadow", &[("version", "")]), show: Changed::text;

    Alias: AliasRequest => Changed, at "/v1/models/{name}/alias", by |context, request| carry(context, alias(request)),
        changing::<Self>(Method::POST, "modelsAlias", "Set or remove a version alias that requests can use")
            .with_body::<Self>("The alias and its version.").verb("alias", &[("alias", ""), ("version", "")]), show: Changed::text;

    Rollback: Named => Changed, at "/v1/models/{name}/rollback", by |context, Named { name }| carry(context, Ok((name, Order::Rollback))),
        changing::<Self>(Method::POST, "modelsRollback", "End the canary or, if there is none, revert to the previous live version")
            .verb("rollback", &[]), show: Changed::text;

    Set: SetRequest => Changed, at "/v1/models/{name}", by |context, request| carry(context, set(request)),
        changing::<Self>(Method::PATCH, "modelsSet", "Change a model's batching, queue or log settings")
            .with_body::<Self>("The new settings.").verb("set", &[]), show: Changed::text;

    Load: Named => Changed, at "/v1/models/{name}/load", by |context, Named { name }| carry(context, Ok((name, Order::Load))),
        changing::<Self>(Method::POST, "modelsLoad", "Serve an unloaded model again").verb("load", &[]), show: Changed::text;

    Unload: Named => Changed, at "/v1/models/{name}/unload", by |context, Named { name }| carry(context, Ok((name, Order::Unload))),
        changing::<Self>(Method::POST, "modelsUnload", "Stop serving a model on all nodes, keeping its versions").verb("unload", &[]),
        show: Changed::text;

    Delete: DeleteRequest => Changed, at "/v1/models/{name}",
        by |context, DeleteRequest { name, version }| carry(context, Ok((name, Order::Delete { version }))),
        changing::<Self>(Method::DELETE, "modelsDelete", "Delete a model with its versions and log, or delete one version")
            .verb("delete", &[]), show: Changed::text;
}
