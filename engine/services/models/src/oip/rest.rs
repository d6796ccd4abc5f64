//! The protocol over REST, with binary tensors.

use super::{
    Described, LARGE_BYTES, PLATFORM, RestResult, TENSOR_FACTOR, check_unload, openai::embeddings,
    server_metadata, unsupported,
};
use crate::{
    Server,
    api::{INFERS, WRITE_PROBLEMS, WRITES, body},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Problem, ProblemKind, Query, ReplyBody,
    call::{json_reply, json_response},
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, Reply, RequestBody, Run,
    },
};
use holdfast_inference::{
    grpc::{ModelStatistics, StatisticDuration, TensorMetadata},
    rest::{HEADER_LENGTH, predictions_json, read_instances, read_request, write_reply},
};
use holdfast_models_state::apply::Order;
use holdfast_tables::Caller;
use holdfast_tensor::{DataType, Spec};
use http::{HeaderName, HeaderValue, Method, Response, header};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};

const fn operation(
    id: &'static str,
    method: Method,
    access: Access,
    effect: Effect,
    run: Run,
) -> Operation {
    let body = RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Stream("models.request_bytes"),
        about: "As defined by the protocol.",
    };
    Operation {
        head: Head::No,
        id,
        summary: "As defined by the Open Inference Protocol",
        access,
        effect,
        parameters: &[],
        types: None,
        request: if matches!(method, Method::GET) {
            None
        } else {
            Some(body)
        },
        reply: Reply::text("application/json", "As defined by the protocol."),
        errors: WRITE_PROBLEMS,
        method,
        run,
    }
}

const INFER_ACCESS: Access = Access::Scope(INFERS);
const CHANGES: Access = Access::Scope(WRITES);

/// Declares paths, each as a template, method, access, effect, operation id, and handler with extra arguments.
macro_rules! paths {
    ($($template:literal $method:ident $access:expr, $effect:ident $id:literal $run:ident($($argument:expr),*);)+) => {
        &[$(Path {
            template: $template,
            label: "inference",
            parameters: &[],
            operations: &[operation($id, Method::$method, $access, Effect::$effect, |call| Box::pin(async move {
                check_query(&call)?;
                $run(call, $($argument),*).await
            }))],
        }),+]
    };
}

/// Rejects query parameters, since the protocol has none. Probes are exempt, because monitors add them to bypass
/// caches.
fn check_query(call: &Call<'_>) -> Result<(), Problem> {
    if call.operation.access == Access::Probe {
        return Ok(());
    }
    Query::parse(call.head.uri.query())?.finish()
}

/// The resource that a path identifies.
#[derive(Clone, Copy)]
enum Names {
    Nothing,
    Model,
    Version,
}

pub(crate) const PATHS: &[Path] = paths! {
    "/v2" GET INFER_ACCESS, Read "inferenceServer" server();
    "/v2/health/live" GET Access::Probe, Read "inferenceLive" live();
    "/v2/health/ready" GET Access::Probe, Read "inferenceReady" ready();
    "/v2/models/stats" GET INFER_ACCESS, Read "inferenceStats" stats(Names::Nothing);
    "/v2/models/{name}" GET INFER_ACCESS, Read "inferenceModel" metadata(Names::Model);
    "/v2/models/{name}/ready" GET INFER_ACCESS, Read "inferenceModelReady" model_ready(Names::Model);
    "/v2/models/{name}/config" GET INFER_ACCESS, Read "inferenceConfig" config(Names::Model);
    "/v2/models/{name}/stats" GET INFER_ACCESS, Read "inferenceStats" stats(Names::Model);
    "/v2/models/{name}/infer" POST INFER_ACCESS, Read "inferenceInfer" infer(Names::Model);
    "/v2/models/{name}/versions/{version}" GET INFER_ACCESS, Read "inferenceModel" metadata(Names::Version);
    "/v2/models/{name}/versions/{version}/ready" GET INFER_ACCESS, Read "inferenceModelReady" model_ready(Names::Version);
    "/v2/models/{name}/versions/{version}/config" GET INFER_ACCESS, Read "inferenceConfig" config(Names::Version);
    "/v2/models/{name}/versions/{version}/stats" GET INFER_ACCESS, Read "inferenceStats" stats(Names::Version);
    "/v2/models/{name}/versions/{version}/infer" POST INFER_ACCESS, Read "inferenceInfer" infer(Names::Version);
    "/v1/models/{name}:predict" POST INFER_ACCESS, Read "inferencePredict" predict();
    "/v1/embeddings" POST INFER_ACCESS, Read "inferenceEmbed" embeddings();
    "/v2/repository/index" POST INFER_ACCESS, Read "inferenceIndex" index();
    "/v2/repository/models/{name}/load" POST CHANGES, Change "inferenceLoad" load();
    "/v2/repository/models/{name}/unload" POST CHANGES, Change "inferenceUnload" unload();
};

impl Names {
    fn of(self, call: &Call<'_>) -> (String, String) {
        let text = |name| String::from_utf8_lossy(&call.path.get(name)).into_owned();
        match self {
            Names::Nothing => Default::default(),
            Names::Model => (text("name"), String::new()),
            Names::Version => (text("name"), text("version")),
        }
    }

    async fn describe(self, call: &mut Call<'_>) -> Result<Described, Problem> {
        let (name, version) = self.of(call);
        Server::of(call.parts)?.describe(&name, &version).await
    }
}

async fn server(_: Call<'_>) -> RestResult {
    let about = server_metadata();
    Ok(json_reply(
        &json!({"name": about.name, "version": about.version, "extensions": about.extensions}),
    ))
}

async fn live(_: Call<'_>) -> RestResult {
    Ok(json_reply(&json!({"live": true})))
}

async fn ready(call: Call<'_>) -> RestResult {
    let readiness = Server::of(call.parts)?.readiness().await;
    readiness.map_err(|reason| Problem::new(ProblemKind::Unavailable, reason))?;
    Ok(json_reply(&json!({"ready": true})))
}

async fn model_ready(mut call: Call<'_>, names: Names) -> RestResult {
    let Described { model, .. } = names.describe(&mut call).await?;
    Ok(json_reply(&json!({"name": model.name, "ready": true})))
}

async fn metadata(mut call: Call<'_>, names: Names) -> RestResult {
    let about = names.describe(&mut call).await?.metadata();
    let tensors = |all: Vec<TensorMetadata>| {
        Vec::from_iter(
            all.into_iter()
                .map(|tensor| json!({"name": tensor.name, "datatype": tensor.datatype, "shape": tensor.shape})),
        )
    };
    Ok(json_reply(&json!({
        "name": about.name, "versions": about.versions, "platform": about.platform,
        "inputs": tensors(about.inputs), "outputs": tensors(about.outputs),
    })))
}

async fn config(mut call: Call<'_>, names: Names) -> RestResult {
    let described = names.describe(&mut call).await?;
    let tensor = |spec: &Spec| {
        let name = if spec.datatype == DataType::Bytes {
            "STRING"
        } else {
            spec.datatype.name()
        };
        json!({"name": spec.name, "data_type": format!("TYPE_{name}"), "dims": described.dims(spec)})
    };
    let Described { model, version } = &described;
    let mut config = json!({
        "name": model.name, "platform": PLATFORM, "backend": version.runtime, "max_batch_size": described.batch_size(),
        "input": Vec::from_iter(version.signature.inputs.iter().map(tensor)),
        "output": Vec::from_iter(version.signature.outputs.iter().map(tensor)),
    });
    if let Some((delay, priority)) = described.batching() {
        config["dynamic_batching"] =
            json!({"max_queue_delay_microseconds": delay, "default_priority_level": priority});
    }
    Ok(json_reply(&config))
}

async fn stats(call: Call<'_>, names: Names) -> RestResult {
    let (name, version) = names.of(&call);
    call.check_name(&name)?;
    let time = |time: Option<StatisticDuration>| {
        time.map(|time| json!({"count": time.count, "ns": time.ns}))
    };
    let entry = |entry: ModelStatistics| {
        let times = entry.inference_stats.unwrap_or_default();
        json!({
            "name": entry.name, "version": entry.version, "last_inference": entry.last_inference,
            "inference_count": entry.inference_count, "execution_count": entry.execution_count,
            "inference_stats": {"success": time(times.success), "fail": time(times.fail), "queue": time(times.queue), "compute_infer": time(times.compute_infer)},
        })
    };
    let all = Server::of(call.parts)?.statistics(&name, &version).await?;
    Ok(json_reply(
        &json!({"model_stats": Vec::from_iter(all.into_iter().map(entry))}),
    ))
}

async fn infer(mut call: Call<'_>, names: Names) -> RestResult {
    let server = Server::of(call.parts)?;
    let (name, version) = names.of(&call);
    let length = call.head.headers.get(HEADER_LENGTH).map(|value| {
        let length = value
            .to_str()
            .ok()
            .and_then(|text| text.trim().parse().ok());
        length.ok_or_else(|| {
            Problem::bad_request("the Inference-Header-Content-Length header must be a number")
        })
    });
    let length = length.transpose()?;
    let bytes = body(
        &mut call,
        server.section.request_bytes,
        "models.request_bytes",
    )
    .await?;
    call.reserve(TENSOR_FACTOR * bytes.len() as u64).await?;
    let request = if bytes.len() < LARGE_BYTES {
        read_request(&bytes, length)
    } else {
        server
            .host
            .blocking(move |_| read_request(&bytes, length))
            .await
    };
    let reply = match request {
        Ok(request) => server.infer(&name, &version, request).await?,
        Err(malformed) => return Err(server.unread(&name, &version, malformed)),
    };
    let written = if reply
        .outputs
        .iter()
        .map(|output| output.tensor.data().len())
        .sum::<usize>()
        < LARGE_BYTES / 16
    {
        write_reply(&reply)
    } else {
        server.host.blocking(move |_| write_reply(&reply)).await
    };
    let mut response = json_response(written.bytes);
    if let Some(length) = written.header_length {
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
        headers.insert(HeaderName::from_static(HEADER_LENGTH), length.into());
    }
    Ok(response)
}

/// Serves KServe's V1 protocol, which has rows instead of tensors.
async fn predict(mut call: Call<'_>) -> RestResult {
    let server = Server::of(call.parts)?;
    let (name, version) = Names::Model.of(&call);
    let bytes = body(
        &mut call,
        server.section.request_bytes,
        "models.request_bytes",
    )
    .await?;
    call.reserve(TENSOR_FACTOR * bytes.len() as u64).await?;
    let request = server.host.blocking(move |_| read_instances(&bytes)).await;
    let request = request.map_err(|malformed| server.unread(&name, &version, malformed))?;
    let reply = server.infer(&name, &version, request).await?;
    Ok(server
        .host
        .blocking(move |_| json_reply(&predictions_json(&reply)))
        .await)
}

/// The body of a repository index request.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct IndexOptions {
    ready: bool,
}

/// The body of a load or unload request.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    parameters: Map<String, Value>,
}

async fn optional_body<T: Default + DeserializeOwned>(
    call: &mut Call<'_>,
    limit: u64,
    key: &str,
) -> Result<T, Problem> {
    match body(call, limit, key).await? {
        bytes if bytes.trim_ascii().is_empty() => Ok(T::default()),
        bytes => holdfast_api::call::decode(&bytes),
    }
}

async fn index(mut call: Call<'_>) -> RestResult {
    call.check_name("")?;
    let server = Server::of(call.parts)?;
    let options: IndexOptions = optional_body(
        &mut call,
        server.section.request_bytes,
        "models.request_bytes",
    )
    .await?;
    let all = server.index(options.ready).await?.into_iter();
    Ok(json_reply(&Vec::from_iter(all.map(|model| json!({"name": model.name, "version": model.version, "state": model.state, "reason": model.reason})))))
}

/// Returns the caller without an idempotency key: a load may be several commands, and is already idempotent.
fn caller(call: &Call<'_>) -> Caller {
    Caller {
        actor: call.actor.to_string(),
        operation: call.operation.id.to_owned(),
        idempotency: None,
    }
}

async fn load(mut call: Call<'_>) -> RestResult {
    let server = Server::of(call.parts)?;
    let (name, _) = Names::Model.of(&call);
    let Options { mut parameters } = optional_body(
        &mut call,
        server.section.file_bytes / 3 * 4 + 4096,
        "models.file_bytes",
    )
    .await?;
    let config = parameters.remove("config").map(|config| {
        config
            .as_str()
            .map_or_else(|| config.to_string(), str::to_owned)
    });
    let mut files = Vec::new();
    for (key, value) in parameters {
        let path = key.strip_prefix("file:").ok_or_else(|| unsupported(&key))?;
        let file = value.as_str().and_then(|text| BASE64.decode(text).ok());
        let file = file.ok_or_else(|| {
            Problem::bad_request(format!("parameter `{key:.100}` is not valid base64"))
        })?;
        files.push((path.to_owned(), file.into()));
    }
    server
        .load(caller(&call), &name, config.as_deref(), files)
        .await?;
    Ok(Response::new(ReplyBody::Full(None)))
}

async fn unload(mut call: Call<'_>) -> RestResult {
    let server = Server::of(call.parts)?;
    let (name, _) = Names::Model.of(&call);
    let Options { parameters } = optional_body(
        &mut call,
        server.section.request_bytes,
        "models.request_bytes",
    )
    .await?;
    check_unload(parameters.keys())?;
    server
        .change(Some(caller(&call)), &name, &Order::Unload)
        .await?;
    Ok(Response::new(ReplyBody::Full(None)))
}
