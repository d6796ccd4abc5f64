//! The protocol over gRPC.

use super::{Described, PLATFORM, TENSOR_FACTOR, check_unload, server_metadata, unsupported};
use crate::{
    Server,
    api::{INFERS, WRITES},
};
use holdfast_api::{
    Problem, ProblemKind,
    budget::Reservation,
    grpc::{self, Call, GrpcServices, Requests},
    table::Access,
};
use holdfast_host::race::{both, first};
use holdfast_inference::grpc::*;
use holdfast_models_state::apply::Order;
use holdfast_tables::Caller;
use holdfast_tensor::Spec;
use http::HeaderMap;
use prost::Message;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Status, body::Body};

/// The maximum number of in-flight requests per stream.
const STREAM_WINDOW: usize = 64;
/// The maximum message size for calls that carry no tensor or file.
const SMALL_BYTES: u64 = 64 << 10;

type GrpcResponse = http::Response<Body>;

/// The caller, whose scope may be limited to a prefix of model names. Probes have none.
#[derive(Clone)]
struct ModelAccess(Option<holdfast_api::auth::Identity>);

impl ModelAccess {
    /// The empty name stands for all models.
    fn check(&self, model: &str) -> Result<(), Problem> {
        self.0
            .as_ref()
            .map_or(Ok(()), |caller| caller.check_name(INFERS, model))
    }
}

/// Adds the service `inference.GRPCInferenceService`.
pub fn with_grpc(services: GrpcServices, server: &Arc<Server>) -> GrpcServices {
    let calls = [
        ("inference.GRPCInferenceService", Access::Scope(INFERS)),
        ("inference.GRPCInferenceService/ServerLive", Access::Probe),
        ("inference.GRPCInferenceService/ServerReady", Access::Probe),
    ];
    calls
        .into_iter()
        .fold(services, |services, (name, access)| {
            let server = server.clone();
            services.with_calls(name, access, move |request| {
                Box::pin(handle(server.clone(), request))
            })
        })
}

fn status(problem: Problem) -> Status {
    match problem.kind {
        ProblemKind::WrongStatus => Status::failed_precondition(problem.detail),
        ProblemKind::ReadTimeout => Status::deadline_exceeded(problem.detail),
        _ => grpc::status(&problem),
    }
}

/// Handles a unary call whose message is at most `bytes` long.
async fn handle_unary<Q, A, W>(
    request: http::Request<Body>,
    bytes: u64,
    handler: impl Fn(Q) -> W,
) -> GrpcResponse
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    W: Future<Output = Result<A, Problem>>,
{
    let handler = |message| {
        let response = handler(message);
        async { response.await.map_err(status) }
    };
    call(request, bytes).unary(handler).await
}

fn call(request: http::Request<Body>, bytes: u64) -> Call {
    Call::new(request.into_body()).with_limit(bytes as usize)
}

async fn handle(server: Arc<Server>, request: http::Request<Body>) -> GrpcResponse {
    let (server, bytes) = (&server, server.section.request_bytes);
    let access = &ModelAccess(request.extensions().get().cloned());
    match grpc::method(request.uri()) {
        "ModelInfer" => {
            handle_unary(request, bytes, |message| infer(server, access, message)).await
        }
        "ModelStreamInfer" => {
            call(request, bytes).duplex(|requests| stream(server, access.clone(), requests))
        }
        "RepositoryModelLoad" | "RepositoryModelUnload" => Box::pin(change(server, request)).await,
        _ => Box::pin(handle_query(server, access, request)).await,
    }
}

async fn handle_query(
    server: &Server,
    access: &ModelAccess,
    request: http::Request<Body>,
) -> GrpcResponse {
    match grpc::method(request.uri()) {
        "ServerLive" => {
            handle_unary(request, SMALL_BYTES, |_: ServerLiveRequest| async {
                Ok(ServerLiveResponse { live: true })
            })
            .await
        }
        "ServerReady" => {
            handle_unary(request, SMALL_BYTES, |_: ServerReadyRequest| async {
                Ok(ServerReadyResponse {
                    ready: server.readiness().await.is_ok(),
                })
            })
            .await
        }
        "ServerMetadata" => {
            handle_unary(request, SMALL_BYTES, |_: ServerMetadataRequest| async {
                Ok(server_metadata())
            })
            .await
        }
        "ModelReady" => {
            let handler = |message: ModelReadyRequest| async move {
                access.check(&message.name)?;
                Ok(ModelReadyResponse {
                    ready: server
                        .describe(&message.name, &message.version)
                        .await
                        .is_ok(),
                })
            };
            handle_unary(request, SMALL_BYTES, handler).await
        }
        "ModelMetadata" => {
            let handler = |message: ModelMetadataRequest| async move {
                access.check(&message.name)?;
                Ok(server
                    .describe(&message.name, &message.version)
                    .await?
                    .metadata())
            };
            handle_unary(request, SMALL_BYTES, handler).await
        }
        "ModelConfig" => {
            let handler = |message: ModelConfigRequest| async move {
                access.check(&message.name)?;
                Ok(config(
                    &server.describe(&message.name, &message.version).await?,
                ))
            };
            handle_unary(request, SMALL_BYTES, handler).await
        }
        "ModelStatistics" => {
            let handler = |message: ModelStatisticsRequest| async move {
                access.check(&message.name)?;
                Ok(ModelStatisticsResponse {
                    model_stats: server.statistics(&message.name, &message.version).await?,
                })
            };
            handle_unary(request, SMALL_BYTES, handler).await
        }
        "RepositoryIndex" => {
            let handler = |message: RepositoryIndexRequest| async move {
                access.check("")?;
                check_repository(&message.repository_name)?;
                Ok(RepositoryIndexResponse {
                    models: server.index(message.ready).await?,
                })
            };
            handle_unary(request, SMALL_BYTES, handler).await
        }
        other => Status::unimplemented(format!("unknown method `{other:.100}`")).into_http(),
    }
}

fn check_repository(name: &str) -> Result<(), Problem> {
    if name.is_empty() {
        return Ok(());
    }
    Err(Problem::bad_request(format!(
        "`repository_name` `{name:.100}` is not supported: there is only one repository; leave it empty"
    )))
}

fn config(described: &Described) -> ModelConfigResponse {
    let Described { model, version } = described;
    let input = |spec: &Spec| ModelInput {
        name: spec.name.clone(),
        data_type: config_type(spec.datatype),
        dims: described.dims(spec),
    };
    let output = |spec: &Spec| ModelOutput {
        name: spec.name.clone(),
        data_type: config_type(spec.datatype),
        dims: described.dims(spec),
    };
    let config = ModelConfig {
        name: model.name.clone(),
        platform: PLATFORM.to_owned(),
        backend: version.runtime.clone(),
        max_batch_size: described.batch_size() as i32,
        input: version.signature.inputs.iter().map(input).collect(),
        output: version.signature.outputs.iter().map(output).collect(),
        dynamic_batching: described
            .batching()
            .map(|(delay, priority)| ModelDynamicBatching {
                max_queue_delay_microseconds: delay,
                default_priority_level: priority,
                ..Default::default()
            }),
    };
    ModelConfigResponse {
        config: Some(config),
    }
}

async fn infer(
    server: &Arc<Server>,
    access: &ModelAccess,
    message: ModelInferRequest,
) -> Result<ModelInferResponse, Problem> {
    access.check(&message.model_name)?;
    let name = message.model_name.clone();
    let version = message.model_version.clone();
    let (_, _, request) =
        read_request(message).map_err(|malformed| server.unread(&name, &version, malformed))?;
    Ok(write_reply(&server.infer(&name, &version, request).await?))
}

/// Responds to a stream's requests in order. They run concurrently, so they can share batches.
fn stream(
    server: &Arc<Server>,
    access: ModelAccess,
    mut requests: Requests<ModelInferRequest>,
) -> ReceiverStream<Result<ModelStreamInferResponse, Status>> {
    let (replies, stream) = mpsc::channel(1);
    let (turns, mut waiting) = mpsc::channel(STREAM_WINDOW);
    let task_server = server.clone();
    let mut closing = server.store().backend.listeners.closing();
    let read = async move {
        while let Some(message) = requests.next().await {
            let (reply, turn) = oneshot::channel();
            let is_broken = message.is_err();
            let server = task_server.clone();
            if turns.send(turn).await.is_err() {
                return;
            }
            let bytes = message.as_ref().map_or(0, Message::encoded_len) as u64;
            let memory = Reservation::new(&task_server.host, "models");
            let has_memory = memory.try_set(TENSOR_FACTOR * bytes).is_ok();
            let access = access.clone();
            let request = async move {
                let _memory = memory;
                let _ = reply.send(match message {
                    Ok(message) => Ok(streamed(&server, &access, message).await),
                    Err(status) => Err(status),
                });
            };
            if has_memory {
                task_server.host.spawn("model-stream-request", request);
            } else {
                // The stream's own reservation covers a message until the next one is read.
                request.await;
            }
            if is_broken {
                return;
            }
        }
    };
    let stops = server.store().backend.listeners.closing();
    let write = async move {
        while let Some(turn) = waiting.recv().await {
            let Ok(reply) = turn.await else { return };
            if replies.send(reply).await.is_err() {
                return;
            }
        }
        if *stops.borrow() {
            let _ = replies
                .send(Err(Status::unavailable(
                    "the node is stopping or was removed",
                )))
                .await;
        }
    };
    let closed = async move { drop(closing.wait_for(|is_closing| *is_closing).await) };
    server
        .host
        .spawn("model-stream", both(first(read, closed), write));
    ReceiverStream::new(stream)
}

/// Handles one request of a stream. As in Triton, a failed request does not end the stream.
async fn streamed(
    server: &Arc<Server>,
    access: &ModelAccess,
    message: ModelInferRequest,
) -> ModelStreamInferResponse {
    let id = message.id.clone();
    let (reply, error_message) = match infer(server, access, message).await {
        Ok(reply) => (reply, String::new()),
        Err(problem) => (
            ModelInferResponse {
                id,
                ..Default::default()
            },
            problem.detail,
        ),
    };
    ModelStreamInferResponse {
        error_message,
        infer_response: Some(reply),
    }
}

/// Checks that the caller may change models.
async fn caller(server: &Server, headers: &HeaderMap, operation: &str) -> Result<Caller, Problem> {
    let identity = server
        .store()
        .backend
        .authenticator
        .identify(headers)
        .await?;
    identity.check(WRITES)?;
    Ok(Caller {
        actor: identity.actor.to_string(),
        operation: operation.to_owned(),
        idempotency: None,
    })
}

async fn change(server: &Arc<Server>, request: http::Request<Body>) -> GrpcResponse {
    let is_load = request.uri().path().ends_with("Load");
    let headers = request.headers().clone();
    let caller = match caller(
        server,
        &headers,
        if is_load {
            "inferenceLoad"
        } else {
            "inferenceUnload"
        },
    )
    .await
    {
        Ok(caller) => caller,
        Err(problem) => return status(problem).into_http(),
    };
    let caller = &caller;
    if !is_load {
        let unload = |message: RepositoryModelUnloadRequest| async move {
            check_repository(&message.repository_name)?;
            check_unload(message.parameters.keys())?;
            server
                .change(Some(caller.clone()), &message.model_name, &Order::Unload)
                .await?;
            Ok(RepositoryModelUnloadResponse {})
        };
        return handle_unary(request, SMALL_BYTES, unload).await;
    }
    let load = |message: RepositoryModelLoadRequest| async move {
        check_repository(&message.repository_name)?;
        let mut config = None;
        let mut files = Vec::new();
        for (key, parameter) in message.parameters {
            match (key.strip_prefix("file:"), parameter.parameter_choice) {
                (Some(path), Some(RepositoryChoice::Bytes(file))) => {
                    files.push((path.to_owned(), file.into()))
                }
                (Some(_), _) => {
                    return Err(Problem::bad_request(format!(
                        "parameter `{key:.100}` must be a bytes value"
                    )));
                }
                (None, Some(RepositoryChoice::String(text))) if key == "config" => {
                    config = Some(text)
                }
                (None, _) => return Err(unsupported(&key)),
            }
        }
        server
            .load(
                caller.clone(),
                &message.model_name,
                config.as_deref(),
                files,
            )
            .await?;
        Ok(RepositoryModelLoadResponse {})
    };
    handle_unary(request, server.section.file_bytes + SMALL_BYTES, load).await
}
