//! Operations declared by their request and response types.

use crate::{
    auth::{
        Identity,
        scope::{Access, Scope},
    },
    budget::Reservation,
    operation::{
        backend::{Backend, COMMAND, CommandResult, Parts, READ},
        call::{cut, decode, json_reply, note_replay, read_json, reword_json_error, with_path},
        members, show,
        table::{
            BodyLimit, Call, Content, Effect, Head, Operation, Parameter, Reply, RequestBody,
            Types, Verb, parameters_of, schema_of,
        },
    },
    protocol::{
        page::{ListRequest, Page, PageRequest, Position},
        problem::Problem,
        query::{Query, percent_encode},
    },
    server::body::ReplyBody,
};
use bytes::Bytes;
use holdfast_host::BoxFuture;
use holdfast_tables::{Caller, Reader, SqlError, TableService};
use http::{HeaderName, HeaderValue, Method, Response, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de, de::DeserializeOwned};
use serde_json::{Map, Value};
use std::fmt::{self, Write};

/// An operation of a service. Its route, scope check, audit entry, OpenAPI entry and client call are all derived from
/// this declaration.
pub trait Typed: Sized + 'static {
    /// The request. Fields named in the path template come from the path; the others come from the JSON body, or from
    /// the query if there is no body. Use `deny_unknown_fields`.
    type Request: Serialize + DeserializeOwned + JsonSchema + Send;
    /// The response; `()` for an empty one.
    type Reply: Serialize + DeserializeOwned + JsonSchema + Send;

    /// The path template.
    const PATH: &'static str;
    /// Its entry in the route table.
    const OPERATION: Operation;

    /// The column names of a list that [`show`](Typed::show) prints, separated like its cells: by tabs or by two spaces. Empty
    /// for other responses.
    const HEADER: &'static str = "";

    /// Formats the response for the command line.
    fn show(reply: &Self::Reply) -> String {
        show::text(&serde_json::to_value(reply).expect("a reply encodes"))
    }

    /// Returns an error message if the response is incomplete, which makes the CLI command fail.
    fn fault(_reply: &Self::Reply) -> Option<String> {
        None
    }

    /// Handles a request.
    fn handle(
        context: RequestContext<'_>,
        request: Self::Request,
    ) -> HandlerFuture<'_, Self::Reply>;
}

/// The result of an operation's handler.
pub type HandlerResult<T> = Result<TypedResponse<T>, Problem>;

/// The future that a handler returns.
pub type HandlerFuture<'a, T> = BoxFuture<'a, Result<TypedResponse<T>, Problem>>;

/// Calls a handler for [`operations!`](crate::operations). The bound lets a closure infer the types of its parameters.
pub fn call_handler<'a, Q, R, F: Future<Output = HandlerResult<R>> + Send + 'a>(
    context: RequestContext<'a>,
    request: Q,
    handler: impl FnOnce(RequestContext<'a>, Q) -> F,
) -> HandlerFuture<'a, R> {
    Box::pin(handler(context, request))
}

/// The request context: the caller and the node's components.
pub struct RequestContext<'a> {
    /// The parts of the node that all operations use.
    pub backend: &'a Backend,
    /// Per-service state.
    pub parts: &'a Parts,
    /// The caller and its scopes.
    pub identity: Identity,
    /// The caller for the audit log and for deduplicating retries. `None` for reads.
    pub(crate) caller: Option<Caller>,
    scope: Option<Scope>,
    memory: Reservation,
}

impl<'a> RequestContext<'a> {
    /// Creates the context in which one service calls an operation of another. The audit log records `service` as the
    /// actor.
    pub fn by_service<T: Typed>(backend: &'a Backend, parts: &'a Parts, service: &str) -> Self {
        RequestContext {
            backend,
            parts,
            identity: Identity::of_the_node(),
            caller: Some(Caller {
                actor: service.to_owned(),
                operation: const { T::OPERATION.without_schemas() }.id.to_owned(),
                idempotency: None,
            }),
            scope: None,
            memory: Reservation::new(&backend.host, ""),
        }
    }

    /// Reserves memory until the request ends. See [`Reservation::grow`].
    pub async fn reserve(&self, bytes: u64) -> Result<(), Problem> {
        self.memory.grow(&self.backend.host, bytes).await
    }

    /// Returns the request's memory reservation.
    pub fn memory(&self) -> &Reservation {
        &self.memory
    }

    /// Returns the scope that the operation requires.
    pub fn scope(&self) -> Option<Scope> {
        self.scope
    }

    /// Fails with 403 unless the client has the operation's scope for the object with this name. The empty name stands
    /// for all objects.
    pub fn check_name(&self, name: &str) -> Result<(), Problem> {
        self.scope
            .map_or(Ok(()), |scope| self.identity.check_name(scope, name))
    }

    /// Returns the caller of a change, for a service whose tables are in another group.
    pub fn caller(&self) -> Option<Caller> {
        self.caller.clone()
    }

    /// Replicates a command of a service.
    ///
    /// # Panics
    /// Panics if the operation is a read.
    pub async fn propose<V: TableService>(
        &self,
        command: &V::Command,
    ) -> Result<CommandResult<V>, Problem> {
        let caller = self.caller.clone().expect("changes have a caller");
        self.backend.propose_to::<V>(caller, command).await
    }

    /// Replicates one of a request's several commands. The `Idempotency-Key` is omitted, because all the commands would
    /// share it, so the request itself must be idempotent.
    ///
    /// # Panics
    /// Panics if the operation is a read.
    pub async fn propose_part<V: TableService>(
        &self,
        command: &V::Command,
    ) -> Result<CommandResult<V>, Problem> {
        let caller = self.caller.clone().expect("changes have a caller");
        let caller = Caller {
            idempotency: None,
            ..caller
        };
        self.backend.propose_to::<V>(caller, command).await
    }

    /// Reads a page of at most `max_limit` items. Returns them and the cursor of the next page, if there is one. `read`
    /// receives the start position and the number of items to read.
    pub async fn list<P: Position + Send + 'static, T: Send + 'static>(
        &self,
        request: &ListRequest,
        max_limit: usize,
        read: impl FnOnce(Reader<'_>, Option<P>, usize) -> Result<Vec<T>, SqlError> + Send + 'static,
        position: impl FnOnce(&T) -> P,
    ) -> Result<(Vec<T>, Option<String>), Problem> {
        let PageRequest { limit, from } = request.page::<P>(max_limit)?;
        // Read one extra item to detect whether there is a next page.
        let read = move |reader: Reader<'_>| read(reader, from, limit + 1);
        let mut found = self.backend.read_tables(request.consistency, read).await?;
        let next = cut(&mut found, limit, position);
        Ok((found, next))
    }
}

/// The response of a typed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedResponse<T> {
    reply: T,
    headers: Vec<(HeaderName, String)>,
    next: Option<String>,
    is_replayed: bool,
}

impl<T> From<T> for TypedResponse<T> {
    fn from(reply: T) -> TypedResponse<T> {
        TypedResponse {
            reply,
            headers: Vec::new(),
            next: None,
            is_replayed: false,
        }
    }
}

impl<T> TypedResponse<T> {
    /// Returns the response body, discarding the headers.
    pub fn into_reply(self) -> T {
        self.reply
    }

    /// Adds a header with an ASCII value.
    #[must_use]
    pub fn with(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Adds a `Link` to the next page, if there is one.
    #[must_use]
    pub fn then(mut self, next: Option<String>) -> Self {
        self.next = next;
        self
    }

    /// Marks the response as a replay of an earlier request with the same `Idempotency-Key`.
    #[must_use]
    pub fn replayed(mut self, is_replayed: bool) -> Self {
        self.is_replayed = is_replayed;
        self
    }
}

impl<T> Page<T> {
    /// Builds a response from the items and the next cursor.
    pub fn response((items, next): (Vec<T>, Option<String>)) -> TypedResponse<Page<T>> {
        TypedResponse::from(Page {
            items,
            next: next.clone(),
        })
        .then(next)
    }
}

impl Parameter {
    /// The `Idempotency-Key` header of a change.
    pub const IDEMPOTENCY_KEY: Parameter = Parameter::header(
        "Idempotency-Key",
        "A unique key for this request. A retry with the same key is not applied again, and its response has \
         `Idempotent-Replayed: true`. Keys are kept for one day.",
    );
}

impl Operation {
    /// Removes the handler and the schemas. Otherwise each crate that references the constant would compile its own
    /// copy of them.
    pub(crate) const fn without_schemas(mut self) -> Operation {
        self.run = |_| unreachable!("only route tables run operations");
        self.types = None;
        self.reply = Reply::nothing("");
        if let Some(body) = &mut self.request {
            body.content = self.reply.content;
        }
        self
    }

    /// Describes an operation that reads tables. `about` describes the response.
    pub const fn read<T: Typed>(
        id: &'static str,
        scope: Scope,
        summary: &'static str,
        about: &'static str,
    ) -> Operation {
        Operation {
            method: Method::GET,
            head: Head::AsGet,
            id,
            summary,
            access: Access::Scope(scope),
            effect: Effect::Read,
            parameters: &[],
            types: Some(types_of::<T>()),
            request: None,
            reply: Reply::json::<T::Reply>(about),
            errors: &[READ],
            run: |call| Box::pin(run::<T>(call)),
        }
    }

    /// Describes an operation that changes tables through a command.
    pub const fn change<T: Typed>(
        method: Method,
        id: &'static str,
        scope: Scope,
        summary: &'static str,
        reply: Reply,
    ) -> Operation {
        Operation {
            method,
            head: Head::No,
            id,
            summary,
            access: Access::Scope(scope),
            effect: Effect::Change,
            parameters: &[Parameter::IDEMPOTENCY_KEY],
            types: Some(types_of::<T>()),
            request: None,
            reply,
            errors: &[COMMAND],
            run: |call| Box::pin(run::<T>(call)),
        }
    }

    /// Adds a JSON body, which `about` describes.
    #[must_use]
    pub const fn with_body<T: Typed>(mut self, about: &'static str) -> Operation {
        self.request = Some(RequestBody {
            content: Content::Json(schema_of::<T::Request>()),
            limit: BodyLimit::Body,
            about,
        });
        self
    }

    /// Exposes the operation as the CLI command `engine <service> <verb>`. Request fields in the path become positional
    /// arguments, and the others become flags. `flags` renames flags with (field, flag) pairs; an empty flag name makes
    /// the field positional.
    #[must_use]
    pub const fn verb(
        mut self,
        name: &'static str,
        flags: &'static [(&'static str, &'static str)],
    ) -> Operation {
        if let Some(types) = &mut self.types {
            types.verb = Some(Verb { name, flags });
        }
        self
    }

    /// Replaces the handler with another function, which may itself call [`run`].
    #[must_use]
    pub const fn by(mut self, run: crate::operation::table::Run) -> Operation {
        self.run = run;
        self
    }

    /// Sets the parameters that are not derived from the request's type. By default a change has `Idempotency-Key`.
    #[must_use]
    pub const fn taking(mut self, parameters: &'static [Parameter]) -> Operation {
        self.parameters = parameters;
        self
    }

    /// Sets the possible errors, replacing the defaults for a read or change.
    #[must_use]
    pub const fn with_errors(
        mut self,
        rejections: &'static [&'static [crate::protocol::problem::ProblemKind]],
    ) -> Operation {
        self.errors = rejections;
        self
    }
}

/// Deserializes a request. The error message names the invalid field.
fn read_members<T: DeserializeOwned>(request: Value) -> Result<T, String> {
    serde_path_to_error::deserialize(request).map_err(|error| describe(with_path(error)))
}

/// Describes an invalid field. The position in the JSON text is omitted, because the user did not write that text.
fn describe((path, error): (String, serde_json::Error)) -> String {
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let message = reword_json_error(message.strip_suffix(&position).unwrap_or(&message), true);
    match path.as_str() {
        "." => message,
        path => format!("{path}: {message}"),
    }
}

/// Checks a command's request before it is sent. A request with a body uses the decoder that [`run`] compiles for it.
fn check<T: Typed>(request: &Value) -> Result<(), String> {
    if const { has_body::<T>() && !has_parameters(T::PATH) } {
        read_json::<T::Request>(request.to_string().as_bytes())
            .map(drop)
            .map_err(describe)
    } else {
        read_members::<T::Request>(request.clone()).map(drop)
    }
}

const fn types_of<T: Typed>() -> Types {
    Types {
        // The inline schema with its fields, not a reference.
        request: |generator| T::Request::json_schema(generator),
        check: check::<T>,
        show: |reply| {
            if *reply == Types::HEADER {
                return T::HEADER.to_owned();
            }
            match T::Reply::deserialize(reply) {
                Ok(reply) => T::show(&reply),
                // The response is from a newer node and has more fields.
                Err(_) => show::text(reply),
            }
        },
        fault: |reply| T::fault(&T::Reply::deserialize(reply).ok()?),
        verb: None,
    }
}

/// Runs a typed operation.
// This function is instantiated per operation, so all type-independent code is in other functions.
pub async fn run<T: Typed>(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let RawRequest { named, query, body } = read_request(T::PATH, &mut call).await?;
    // With constant conditions, only one of the three decoders is compiled for a request.
    let request = if const { !has_body::<T>() } {
        members::decode(named, query)?
    } else if const { has_parameters(T::PATH) } {
        read_joined(joined(named, &body)?)?
    } else {
        decode(&body)?
    };
    let output = T::handle(request_context(&mut call, &body)?, request).await?;
    let response = match call.operation.reply.status {
        204 => Response::new(ReplyBody::Full(None)),
        _ => json_reply(&output.reply),
    };
    let headers = output.headers;
    let next = output.next;
    Ok(finish(&call, response, headers, next, output.is_replayed))
}

/// Decodes a request without a body, for a handler that builds its own response.
pub async fn decode_request<'a, T: Typed>(
    call: &mut Call<'a>,
) -> Result<(RequestContext<'a>, T::Request), Problem> {
    let RawRequest { named, query, body } = read_request(T::PATH, call).await?;
    Ok((
        request_context(call, &body)?,
        members::decode(named, query)?,
    ))
}

/// Returns the context of a request whose handler decodes it itself.
pub fn context_of<'a>(call: &mut Call<'a>) -> Result<RequestContext<'a>, Problem> {
    request_context(call, &Bytes::new())
}

/// Runs an operation that has query parameters besides the fields of its request type. `options` consumes them.
pub async fn run_with<'a, T: Typed, O>(
    mut call: Call<'a>,
    options: impl FnOnce(&mut Query) -> Result<O, Problem>,
    handler: impl FnOnce(RequestContext<'a>, T::Request, O) -> HandlerFuture<'a, T::Reply>,
) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let options = options(&mut query)?;
    let RawRequest { named, query, body } = given_with(T::PATH, &mut call, query).await?;
    let request = if const { has_body::<T>() } {
        read_joined(joined(named, &body)?)?
    } else {
        members::decode(named, query)?
    };

    let output = handler(request_context(&mut call, &body)?, request, options).await?;
    let response = match call.operation.reply.status {
        204 => Response::new(ReplyBody::Full(None)),
        _ => json_reply(&output.reply),
    };
    let headers = output.headers;
    let next = output.next;
    Ok(finish(&call, response, headers, next, output.is_replayed))
}

const fn has_body<T: Typed>() -> bool {
    let operation = T::OPERATION;
    let has_body = operation.request.is_some();
    // A `const fn` cannot drop it.
    std::mem::forget(operation);
    has_body
}

const fn has_parameters(template: &str) -> bool {
    let mut rest = template.as_bytes();
    while let [first, others @ ..] = rest {
        if *first == b'{' {
            return true;
        }
        rest = others;
    }
    false
}

/// The undecoded fields of a request.
struct RawRequest {
    /// The path parameters.
    named: Vec<(String, Bytes)>,
    query: Query,
    /// The body; empty if the operation takes none.
    body: Bytes,
}

async fn read_request(template: &str, call: &mut Call<'_>) -> Result<RawRequest, Problem> {
    let query = Query::parse(call.head.uri.query())?;
    given_with(template, call, query).await
}

async fn given_with(
    template: &str,
    call: &mut Call<'_>,
    mut query: Query,
) -> Result<RawRequest, Problem> {
    let named = parameters_of(template).map(|name| (name.to_owned(), call.path.get(name)));
    let named = named.collect();
    let mut body = Bytes::new();
    if call.operation.request.is_some() {
        std::mem::take(&mut query).finish()?;
        body = call.json_body().await?;
    }
    Ok(RawRequest { named, query, body })
}

fn request_context<'a>(call: &mut Call<'a>, body: &Bytes) -> Result<RequestContext<'a>, Problem> {
    let caller = match call.operation.effect {
        Effect::Change => Some(call.caller(body)?),
        Effect::Read => None,
    };
    let identity = call.identity.take();
    Ok(RequestContext {
        backend: call.backend,
        parts: call.parts,
        identity: identity.expect("typed operations require a scope"),
        caller,
        scope: call.operation.scope(),
        memory: call.memory(),
    })
}

/// Sets the status and the headers of a response.
fn finish(
    call: &Call<'_>,
    mut response: Response<ReplyBody>,
    headers: Vec<(HeaderName, String)>,
    next: Option<String>,
    is_replayed: bool,
) -> Response<ReplyBody> {
    let status = StatusCode::from_u16(call.operation.reply.status);
    *response.status_mut() = status.expect("the route table has valid status codes");
    for (name, value) in headers {
        let value = HeaderValue::from_str(&value).expect("a header is ASCII");
        response.headers_mut().insert(name, value);
    }
    note_replay(&mut response, is_replayed);
    call.paged(response, next.as_deref())
}

/// A JSON value with no duplicate keys in any object.
struct Distinct(Value);

impl<'de> Deserialize<'de> for Distinct {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Distinct, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Distinct;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a JSON value")
            }

            fn visit_unit<E>(self) -> Result<Distinct, E> {
                Ok(Distinct(Value::Null))
            }

            fn visit_bool<E>(self, value: bool) -> Result<Distinct, E> {
                Ok(Distinct(value.into()))
            }

            fn visit_i64<E>(self, value: i64) -> Result<Distinct, E> {
                Ok(Distinct(value.into()))
            }

            fn visit_u64<E>(self, value: u64) -> Result<Distinct, E> {
                Ok(Distinct(value.into()))
            }

            fn visit_f64<E>(self, value: f64) -> Result<Distinct, E> {
                Ok(Distinct(value.into()))
            }

            fn visit_str<E>(self, value: &str) -> Result<Distinct, E> {
                Ok(Distinct(value.into()))
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, mut seq: A) -> Result<Distinct, A::Error> {
                let mut all = Vec::new();
                while let Some(Distinct(item)) = seq.next_element()? {
                    all.push(item);
                }
                Ok(Distinct(all.into()))
            }

            fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<Distinct, A::Error> {
                let mut all = Map::new();
                while let Some((name, Distinct(value))) = map.next_entry::<String, Distinct>()? {
                    if all.contains_key(&name) {
                        return Err(de::Error::custom(format_args!("duplicate field `{name}`")));
                    }
                    all.insert(name, value);
                }
                Ok(Distinct(all.into()))
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}

/// Merges the path parameters into the JSON body.
fn joined(named: Vec<(String, Bytes)>, body: &[u8]) -> Result<Value, Problem> {
    let Distinct(Value::Object(mut all)) = decode(body)? else {
        unreachable!("only objects are decoded");
    };
    for (name, value) in named {
        let value = String::from_utf8_lossy(&value).into_owned();
        if all.insert(name.clone(), value.into()).is_some() {
            let detail = format!("`{name}` is a path parameter and must not also be in the body");
            return Err(Problem::bad_request(detail));
        }
    }
    Ok(all.into())
}

fn read_joined<T: DeserializeOwned>(request: Value) -> Result<T, Problem> {
    read_members(request).map_err(|error| Problem::bad_request(format!("invalid request: {error}")))
}

/// Returns the request target and the JSON body, if any, for calling the operation at `path`.
pub fn request(
    path: &str,
    operation: &Operation,
    mut members: Map<String, Value>,
) -> (String, Option<Vec<u8>>) {
    let text = |value: Value| match value {
        Value::String(text) => percent_encode(text.as_bytes()),
        other => percent_encode(other.to_string().as_bytes()),
    };
    let mut target = path.to_owned();
    for name in parameters_of(path) {
        let value = members.remove(name).map_or_else(String::new, text);
        target = target.replace(&format!("{{+{name}}}"), &value);
        // An unescaped slash would start a new segment.
        target = target.replace(&format!("{{{name}}}"), &value.replace('/', "%2F"));
    }
    if operation.request.is_some() {
        let body = serde_json::to_vec(&members).expect("a request encodes");
        return (target, Some(body));
    }
    let mut separator = '?';
    for (name, value) in members.into_iter().filter(|(_, value)| !value.is_null()) {
        write!(target, "{separator}{name}={}", text(value))
            .expect("writing to a String cannot fail");
        separator = '&';
    }
    (target, None)
}

/// Returns the fields of a request as a JSON object.
pub fn members<T: Serialize>(request: &T) -> Map<String, Value> {
    match serde_json::to_value(request).expect("a request encodes") {
        Value::Object(members) => members,
        _ => Map::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    struct Resource {
        id: String,
        size: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }

    struct Read;
    struct Change;

    impl Typed for Read {
        type Request = Resource;
        type Reply = ();
        const PATH: &'static str = "/v1/things/{id}";
        const OPERATION: Operation =
            Operation::read::<Self>("thingsRead", Scope::KV_READ, "Read a thing", "It.");
        fn handle(_: RequestContext<'_>, _: Resource) -> HandlerFuture<'_, ()> {
            Box::pin(async { Ok(().into()) })
        }
    }

    impl Typed for Change {
        type Request = Resource;
        type Reply = ();
        const PATH: &'static str = Read::PATH;
        const OPERATION: Operation = Operation::change::<Self>(
            Method::POST,
            "thingsChange",
            Scope::KV_WRITE,
            "Change a thing",
            Reply::nothing("Done."),
        )
        .with_body::<Self>("What it is to be.");
        fn handle(_: RequestContext<'_>, _: Resource) -> HandlerFuture<'_, ()> {
            Box::pin(async { Ok(().into()) })
        }
    }

    #[test]
    fn request_fields_are_encoded_in_path_query_or_body_and_decoded_strictly() {
        let resource = Resource {
            id: "a/b c".to_owned(),
            size: 3,
            note: Some("x&y".to_owned()),
        };
        let (target, body) = request(Read::PATH, &Read::OPERATION, members(&resource));
        assert_eq!(target, "/v1/things/a%2Fb%20c?note=x%26y&size=3");
        assert_eq!(body, None);
        let (target, body) = request(Change::PATH, &Change::OPERATION, members(&resource));
        assert_eq!(target, "/v1/things/a%2Fb%20c");
        let body = body.expect("a change has one");
        assert_eq!(body, br#"{"note":"x&y","size":3}"#);
        let named = || vec![("id".to_owned(), Bytes::from("a/b c"))];
        let read = |body: &[u8]| read_joined::<Resource>(joined(named(), body)?);
        assert_eq!(read(&body), Ok(resource));
        for bad in [
            r#"{"id":"c","size":3}"#,
            r#"{"size":-3}"#,
            r#"{"size":3,"size":4}"#,
            r#"{"size":3,"note":[{"x":1,"x":1}]}"#,
            r#"{"size":3,"x":1}"#,
            "[]",
        ] {
            assert!(read(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
