//! flagd's gRPC services, for its official clients: evaluation (v1 and v2), and sync (v1) for clients that evaluate
//! locally.

#[allow(clippy::enum_variant_names, reason = "flagd's field names")]
mod messages {
    include!("../proto/flagd.rs");
}

use crate::{
    LiveFlags, LiveSet, Sets,
    ofrep::{selected, selector},
    scopes::{EVALUATES, READS},
};
use holdfast_api::{
    Backend, Problem, ProblemKind as P, Scope,
    auth::Identity,
    grpc::{Call, GrpcServices, method},
    table::Access,
};
use holdfast_flags::{ErrorCode, Flag, FlagEvaluation, Kind, Library};
use holdfast_host::race::{First, first};
use holdfast_planted::planted;
use http::{HeaderMap, Request, Response, request::Parts};
use messages::{any_flag::Value as AnyValue, *};
use prost::Message;
use prost_types::{ListValue, Struct, Value as Any, value::Kind as Of};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, body::Body};

/// Maximum number of messages queued for a slow client.
const MAX_QUEUED_MESSAGES: usize = 4;

macro_rules! resolved {
    ($($name:ident, $of:expr, $read:expr;)*) => { $(
        impl Resolved for $name {
            const KIND: Kind = $of;

            fn new(evaluation: &FlagEvaluation<'_>, metadata: Struct) -> Option<Self> {
                let read: fn(&Value) -> Option<_> = $read;
                let value = match evaluation.value {
                    Some(value) => Some(read(value)?),
                    None => None,
                };
                Some($name {
                    value,
                    reason: evaluation.reason.as_str().to_owned(),
                    variant: evaluation.variant.map(str::to_owned),
                    metadata: Some(metadata),
                })
            }
        }
    )* };
}

/// A reply with a value of one type.
trait Resolved: Message + Default + 'static {
    const KIND: Kind;

    /// Builds the reply, or returns `None` if the value has a different type.
    fn new(evaluation: &FlagEvaluation<'_>, metadata: Struct) -> Option<Self>;
}

resolved! {
    ResolvedBoolean, Kind::Boolean, Value::as_bool;
    ResolvedString, Kind::String, |value| value.as_str().map(str::to_owned);
    ResolvedFloat, Kind::Number, Value::as_f64;
    ResolvedInt, Kind::Number, integer;
    ResolvedObject, Kind::Object, |value| value.as_object().map(to_struct);
}

pub(crate) fn integer(value: &Value) -> Option<i64> {
    let is_whole = |number: &f64| number.fract() == 0.0 && number.abs() < i64::MAX as f64;
    let number = value.as_f64().filter(is_whole);
    value.as_i64().or(number.map(|number| number as i64))
}

fn to_struct(members: &Map<String, Value>) -> Struct {
    let members = members.iter();
    Struct {
        fields: members
            .map(|(name, value)| (name.clone(), to_any(value)))
            .collect(),
    }
}

fn to_any(value: &Value) -> Any {
    let kind = match value {
        Value::Null => Of::NullValue(0),
        Value::Bool(value) => Of::BoolValue(*value),
        Value::Number(number) => Of::NumberValue(number.as_f64().unwrap_or_default()),
        Value::String(text) => Of::StringValue(text.clone()),
        Value::Array(items) => Of::ListValue(ListValue {
            values: items.iter().map(to_any).collect(),
        }),
        Value::Object(members) => Of::StructValue(to_struct(members)),
    };
    Any { kind: Some(kind) }
}

fn from_struct(message: Struct) -> Map<String, Value> {
    let fields = message.fields.into_iter();
    fields
        .map(|(name, value)| (name, from_any(value)))
        .collect()
}

fn from_any(value: Any) -> Value {
    match value.kind {
        None | Some(Of::NullValue(_)) => Value::Null,
        Some(Of::BoolValue(value)) => value.into(),
        Some(Of::NumberValue(number)) => number.into(),
        Some(Of::StringValue(text)) => text.into(),
        Some(Of::ListValue(list)) => list.values.into_iter().map(from_any).collect(),
        Some(Of::StructValue(members)) => from_struct(members).into(),
    }
}

/// One of flagd's services.
#[derive(Clone)]
struct FlagdService {
    protocol: Protocol,
    flags: LiveFlags,
    backend: Arc<Backend>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protocol {
    EvaluationV1,
    EvaluationV2,
    Sync,
}

impl Protocol {
    fn scope(self) -> Scope {
        match self {
            Protocol::EvaluationV1 | Protocol::EvaluationV2 => EVALUATES,
            Protocol::Sync => READS,
        }
    }
}

/// Adds flagd's services to those of a node.
#[must_use]
pub fn with_flagd(
    mut services: GrpcServices,
    flags: &LiveFlags,
    backend: &Arc<Backend>,
) -> GrpcServices {
    for (name, protocol) in [
        ("flagd.evaluation.v1.Service", Protocol::EvaluationV1),
        ("flagd.evaluation.v2.Service", Protocol::EvaluationV2),
        ("flagd.sync.v1.FlagSyncService", Protocol::Sync),
    ] {
        let service = FlagdService {
            protocol,
            flags: flags.clone(),
            backend: backend.clone(),
        };
        services = services.with_calls(name, Access::Scope(protocol.scope()), move |request| {
            Box::pin(service.clone().serve(request))
        });
    }
    services
}

fn status(problem: Problem) -> Status {
    match problem.kind {
        P::NotFound => Status::not_found(problem.detail),
        _ => Status::unavailable(problem.detail),
    }
}

/// Checks the prefix of the caller's scope.
fn check_access(caller: Option<&Identity>, scope: Scope, set: &str) -> Result<(), Status> {
    let checked = caller.map_or(Ok(()), |caller| caller.check_name(scope, set));
    checked.map_err(|problem| Status::permission_denied(problem.detail))
}

type Replies<A> = ReceiverStream<Result<A, Status>>;

impl FlagdService {
    async fn serve(self, request: Request<Body>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let call = Call::new(body);
        match self.protocol {
            Protocol::EvaluationV1 | Protocol::EvaluationV2 => self.evaluate(&head, call).await,
            Protocol::Sync => self.synchronise(&head, call).await,
        }
    }

    async fn evaluate(&self, head: &Parts, call: Call) -> Response<Body> {
        match method(&head.uri) {
            "ResolveBoolean" => self.serve_resolve::<ResolvedBoolean>(head, call).await,
            "ResolveString" => self.serve_resolve::<ResolvedString>(head, call).await,
            "ResolveFloat" => self.serve_resolve::<ResolvedFloat>(head, call).await,
            "ResolveInt" => self.serve_resolve::<ResolvedInt>(head, call).await,
            "ResolveObject" => self.serve_resolve::<ResolvedObject>(head, call).await,
            "ResolveAll" if self.protocol == Protocol::EvaluationV1 => {
                call.unary(|request| self.resolve_all(head, request)).await
            }
            "EventStream" => call.stream(|_: Nothing| self.events(head)).await,
            _ => Status::unimplemented("unknown method").into_http(),
        }
    }

    async fn synchronise(&self, head: &Parts, call: Call) -> Response<Body> {
        match method(&head.uri) {
            "SyncFlags" => call.stream(|request| self.follow(head, request)).await,
            "FetchAllFlags" => call.unary(|request| self.fetch(head, request)).await,
            "GetMetadata" => {
                let metadata = Some(Struct::default());
                call.unary(|_: Nothing| async { Ok(Metadata { metadata }) })
                    .await
            }
            _ => Status::unimplemented("unknown method").into_http(),
        }
    }

    async fn serve_resolve<A: Resolved>(&self, head: &Parts, call: Call) -> Response<Body> {
        call.unary(|request| self.resolve::<A>(head, request)).await
    }

    async fn resolve<A: Resolved>(&self, head: &Parts, request: Resolve) -> Result<A, Status> {
        let set = self.set(head, selected(&head.headers, "")).await?;
        let Resolve { flag_key, context } = request;
        let context = Value::Object(from_struct(context.unwrap_or_default()));
        let evaluation = self.flags.expose(&set, &flag_key, &context).of(A::KIND);
        if let Some((code, message)) = evaluation.error {
            return Err(match code {
                ErrorCode::FlagNotFound => Status::not_found(message),
                ErrorCode::TypeMismatch => Status::invalid_argument(message),
                ErrorCode::ParseError => Status::data_loss(message),
                ErrorCode::General => Status::unknown(message),
            });
        }
        if self.protocol == Protocol::EvaluationV1 && evaluation.value.is_none() {
            // In v1, only an error makes clients use their own default.
            return Err(Status::not_found(format!(
                "`{flag_key}` has no value for this context"
            )));
        }
        let metadata = set.flags.get(&flag_key).map(Flag::metadata);
        A::new(&evaluation, versioned(&set, metadata))
            .ok_or_else(|| Status::invalid_argument("the flag's values have a different type"))
    }

    async fn resolve_all(&self, head: &Parts, request: ResolveAll) -> Result<ResolvedAll, Status> {
        let set = self.set(head, selected(&head.headers, "")).await?;
        let context = request.context.unwrap_or_default();
        let context = Value::Object(from_struct(context));
        let flags = self
            .flags
            .evaluate_all(&set, &context)
            .into_iter()
            .filter_map(|(flag, evaluation)| {
                let value = match evaluation.value? {
                    Value::Bool(value) => AnyValue::BoolValue(*value),
                    Value::String(text) => AnyValue::StringValue(text.clone()),
                    Value::Object(members) => AnyValue::ObjectValue(to_struct(members)),
                    number => AnyValue::DoubleValue(number.as_f64()?),
                };
                let resolved = AnyFlag {
                    reason: evaluation.reason.as_str().to_owned(),
                    variant: evaluation.variant.unwrap_or_default().to_owned(),
                    value: Some(value),
                    metadata: Some(to_struct(flag.metadata())),
                };
                Some((flag.key().to_owned(), resolved))
            });
        Ok(ResolvedAll {
            flags: flags.collect(),
            metadata: Some(versioned(&set, None)),
        })
    }

    async fn set(&self, head: &Parts, name: &str) -> Result<Arc<LiveSet>, Status> {
        check_access(head.extensions.get(), self.protocol.scope(), name)?;
        self.flags.set(name, None).await.map_err(status)
    }

    /// Opens a message stream. When sets change, `next_message` returns the next message, if any.
    fn open_stream<A: Default + Send + 'static>(
        &self,
        first_message: A,
        mut next_message: impl FnMut(&Sets) -> Option<A> + Send + 'static,
    ) -> Result<Replies<A>, Status> {
        let listener = self.backend.listeners.admit();
        let listener = listener.map_err(|problem| Status::resource_exhausted(problem.detail))?;
        let (updates, receiver) = mpsc::channel(MAX_QUEUED_MESSAGES);
        let flags = self.flags.clone();
        let host = self.backend.host.clone();
        let mut closing = self.backend.listeners.closing();
        let mut changed = self.flags.changed();
        let timeout = self.backend.limits.write_timeout;
        host.clone().spawn("flagd-stream", async move {
            let _listener = listener;
            let mut next = Some(first_message);
            loop {
                if let Some(message) = next.take() {
                    let sent = host.timeout(timeout, updates.send(Ok(message))).await;
                    if !matches!(sent, Ok(Ok(()))) {
                        return;
                    }
                }
                // Check before waiting: a set may have changed since the first message was built.
                next = next_message(&changed.borrow_and_update());
                if next.is_some() {
                    continue;
                }
                let over = async {
                    let stop = closing.wait_for(|closing| *closing);
                    matches!(first(updates.closed(), stop).await, First::One(()))
                };
                let updates = flags.next_change(&mut changed);
                match first(over, updates).await {
                    First::Other(true) => {}
                    First::Other(false) if planted!("unconfirmed-stream-empty") => {
                        next = Some(A::default());
                    }
                    _ => return,
                }
            }
        });
        Ok(ReceiverStream::new(receiver))
    }

    async fn events(&self, head: &Parts) -> Result<Replies<Happened>, Status> {
        // Do not report ready to clients unless the cluster responds.
        let sets = self.flags.sets().await.map_err(status)?;
        let ready = Happened {
            kind: "provider_ready".to_owned(),
            data: Some(Struct::default()),
        };
        // flagd's Node.js provider sends its selector only with evaluations, so a stream without one reports all sets.
        let name = selector(&head.headers, "").map(str::to_owned);
        let caller = head.extensions.get::<Identity>().cloned();
        let is_selected = move |set: &str| {
            name.as_ref().is_none_or(|name| name == set)
                && check_access(caller.as_ref(), EVALUATES, set).is_ok()
        };
        let mut known: BTreeMap<String, Arc<LiveSet>> = sets
            .all()
            .map(|(name, set)| (name.to_owned(), set.clone()))
            .collect();
        self.open_stream(ready, move |sets| {
            let mut flags = Map::new();
            for (name, set) in sets.all().filter(|(name, _)| is_selected(name)) {
                if known
                    .get(name)
                    .is_some_and(|known| known.version == set.version)
                {
                    continue;
                }
                // Removed flags also count as changed.
                let before = known.insert(name.to_owned(), set.clone());
                let all = before.iter().chain([set]).flat_map(|set| set.flags.flags());
                flags.extend(all.map(|flag| (flag.key().to_owned(), json!({"type": "update"}))));
            }
            let data = Map::from_iter([("flags".to_owned(), flags.into())]);
            (data["flags"] != json!({})).then(|| Happened {
                kind: "configuration_change".to_owned(),
                data: Some(to_struct(&data)),
            })
        })
    }

    async fn fetch(&self, head: &Parts, request: SyncRequest) -> Result<Definition, Status> {
        let name = selected(&head.headers, &request.selector);
        let set = self.set(head, name).await?;
        Ok(definition(&self.flags, &set, library(&head.headers)))
    }

    async fn follow(
        &self,
        head: &Parts,
        request: SyncRequest,
    ) -> Result<Replies<Definition>, Status> {
        let name = selected(&head.headers, &request.selector).to_owned();
        let library = library(&head.headers);
        let now = self.set(head, &name).await?;
        let mut known = now.version;
        let flags = self.flags.clone();
        self.open_stream(definition(&flags, &now, library), move |sets| {
            let set = sets.get(&name).filter(|set| set.version != known)?;
            known = set.version;
            Some(definition(&flags, set, library))
        })
    }
}

/// Infers a client's evaluator from its gRPC user agent.
fn library(headers: &HeaderMap) -> Library {
    let agent = headers.get(http::header::USER_AGENT);
    if agent.is_some_and(|agent| agent.as_bytes().starts_with(b"grpc-python")) {
        Library::FlagdPython
    } else {
        Library::Flagd
    }
}

/// Returns the metadata of a flag or a set, plus the set's version.
fn versioned(set: &LiveSet, metadata: Option<&Map<String, Value>>) -> Struct {
    let mut all = to_struct(metadata.unwrap_or(set.flags.metadata()));
    let version = to_any(&set.version.into());
    all.fields.insert("flagSetVersion".to_owned(), version);
    all
}

/// Returns the flag file for a client that evaluates locally.
fn definition(flags: &LiveFlags, set: &LiveSet, library: Library) -> Definition {
    Definition {
        flag_configuration: flags.fetch(set, library).to_owned(),
        sync_context: None,
    }
}
