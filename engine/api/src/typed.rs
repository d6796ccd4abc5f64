//! Operations declared by the types of their request and reply.

use crate::{
    Backend, Parts, Problem, Query, ReplyBody, Scope,
    auth::Identity,
    backend::{COMMAND, Carried, READ},
    call::{cut, decode, in_words_of_json, json_reply, note_replay},
    members,
    page::{ListRequest, PageRequest, Position},
    percent_encode, show,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Operation, Parameter, Reply, RequestBody,
        Types, Verb, parameters_of, schema_of,
    },
};
use bytes::Bytes;
use holdfast_host::BoxFuture;
use holdfast_tables::{Caller, Reader, Service, SqlError};
use http::{HeaderName, HeaderValue, Method, Response, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de, de::DeserializeOwned};
use serde_json::{Map, Value};
use std::fmt::{self, Write};

/// An operation of a service. This one declaration gives its route, the check of its scope, its audit entry, its entry in
/// the OpenAPI document, and its call by a client.
pub trait Typed: Sized + 'static {
    /// The request. Members that the path names stand there; the others are the JSON body, or stand in the query where there
    /// is no body. Use `deny_unknown_fields`.
    type Request: Serialize + DeserializeOwned + JsonSchema + Send;
    /// The reply; `()` for an empty one.
    type Reply: Serialize + DeserializeOwned + JsonSchema + Send;

    /// The template of its path.
    const PATH: &'static str;
    /// Its entry in the route table.
    const OPERATION: Operation;

    /// Writes the reply for people, as the command line prints it.
    fn show(reply: &Self::Reply) -> String {
        show::text(&serde_json::to_value(reply).expect("a reply encodes"))
    }

    /// Says what is missing of a reply that does not hold all that was asked for. A command then fails.
    fn fault(_reply: &Self::Reply) -> Option<String> {
        None
    }

    /// Carries out a request.
    fn carry_out(asked: Asked<'_>, request: Self::Request) -> Carrying<'_, Self::Reply>;
}

/// The result of an operation's handler.
pub type HandlerResult<T> = Result<Answer<T>, Problem>;

/// An answer under way.
pub type Carrying<'a, T> = BoxFuture<'a, Result<Answer<T>, Problem>>;

/// Calls a handler for [`operations!`](crate::operations). The bound lets a closure infer the types of its parameters.
#[doc(hidden)]
pub fn call_handler<'a, Q, R, F: Future<Output = HandlerResult<R>> + Send + 'a>(
    asked: Asked<'a>,
    request: Q,
    handler: impl FnOnce(Asked<'a>, Q) -> F,
) -> Carrying<'a, R> {
    Box::pin(handler(asked, request))
}

/// The context of a call: the caller, and the parts of the node.
pub struct Asked<'a> {
    /// The parts of the node that all operations use.
    pub backend: &'a Backend,
    /// State of single services.
    pub parts: &'a Parts,
    /// The caller and its scopes.
    pub identity: Identity,
    /// For the audit log, and to recognise a retry. Reads have none.
    pub(crate) caller: Option<Caller>,
}

impl<'a> Asked<'a> {
    /// The context in which one service carries out an operation of another. The audit log names `service` as the actor.
    pub fn by_service<T: Typed>(backend: &'a Backend, parts: &'a Parts, service: &str) -> Self {
        Asked {
            backend,
            parts,
            identity: Identity::of_the_node(),
            caller: Some(Caller {
                actor: service.to_owned(),
                operation: const { T::OPERATION.for_callers() }.id.to_owned(),
                idempotency: None,
            }),
        }
    }

    /// The caller of a change, for a service whose tables are in another group.
    pub fn caller(&self) -> Option<Caller> {
        self.caller.clone()
    }

    /// Replicates a command of a service.
    ///
    /// # Panics
    /// When the operation is a read.
    pub async fn propose<V: Service>(&self, command: &V::Command) -> Result<Carried<V>, Problem> {
        let caller = self.caller.clone().expect("changes have a caller");
        self.backend.propose_to::<V>(caller, command).await
    }

    /// Replicates one of several commands of a request, without its `Idempotency-Key`: they would all have the same. The request
    /// must have no second effect when it is sent again.
    ///
    /// # Panics
    /// When the operation is a read.
    pub async fn propose_part<V: Service>(
        &self,
        command: &V::Command,
    ) -> Result<Carried<V>, Problem> {
        let caller = self.caller.clone().expect("changes have a caller");
        let caller = Caller {
            idempotency: None,
            ..caller
        };
        self.backend.propose_to::<V>(caller, command).await
    }

    /// Reads a page of at most `most` items. Returns them and the cursor of the next page, if there is one. `read` gets the
    /// start of the page and the number of items to read.
    pub async fn list<P: Position + Send + 'static, T: Send + 'static>(
        &self,
        request: &ListRequest,
        most: usize,
        read: impl FnOnce(Reader<'_>, Option<P>, usize) -> Result<Vec<T>, SqlError> + Send + 'static,
        position: impl FnOnce(&T) -> P,
    ) -> Result<(Vec<T>, Option<String>), Problem> {
        let PageRequest { limit, from } = request.page::<P>(most)?;
        // One more than the page holds tells whether there is another.
        let read = move |reader: Reader<'_>| read(reader, from, limit + 1);
        let mut found = self.backend.read_tables(request.consistency, read).await?;
        let next = cut(&mut found, limit, position);
        Ok((found, next))
    }
}

/// An answer to a typed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer<T> {
    reply: T,
    headers: Vec<(HeaderName, String)>,
    next: Option<String>,
    is_replayed: bool,
}

impl<T> From<T> for Answer<T> {
    fn from(reply: T) -> Answer<T> {
        Answer {
            reply,
            headers: Vec::new(),
            next: None,
            is_replayed: false,
        }
    }
}

impl<T> Answer<T> {
    /// Returns the reply without its headers.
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

    /// Marks the answer as that of an earlier request with the same `Idempotency-Key`.
    #[must_use]
    pub fn replayed(mut self, is_replayed: bool) -> Self {
        self.is_replayed = is_replayed;
        self
    }
}

const IDEMPOTENCY: &[Parameter] = &[Parameter::header(
    "Idempotency-Key",
    "A name for this request. Asked again with the same name, it is not carried out again, and the answer says so \
     (`Idempotent-Replayed: true`). Remembered for a day.",
)];

impl Operation {
    /// Removes the handler and the schemas. A crate that names the whole constant compiles its own copy of all of them.
    pub(crate) const fn for_callers(mut self) -> Operation {
        self.run = |_| unreachable!("only route tables run operations");
        self.types = None;
        self.reply = Reply::nothing("");
        if let Some(body) = &mut self.request {
            body.content = self.reply.content;
        }
        self
    }

    /// A read of tables. `about` describes the reply.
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
            refusals: &[READ],
            run: |call| Box::pin(run::<T>(call)),
        }
    }

    /// A change by a command for tables.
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
            parameters: IDEMPOTENCY,
            types: Some(types_of::<T>()),
            request: None,
            reply,
            refusals: &[COMMAND],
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

    /// Adds a command to the command line, `engine <service> <verb>`. Members of the request are its arguments: by place if the
    /// path names them, otherwise flags. `flags` has those that are named otherwise, the member and then the flag; one without
    /// a flag is given by place, too.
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

    /// Carries it out by another function, which may call [`run`] in turn.
    #[must_use]
    pub const fn by(mut self, run: crate::table::Run) -> Operation {
        self.run = run;
        self
    }

    /// Sets the parameters that are not derived from the request's type. By default a change has `Idempotency-Key`.
    #[must_use]
    pub const fn taking(mut self, parameters: &'static [Parameter]) -> Operation {
        self.parameters = parameters;
        self
    }

    /// Sets the refusals, in place of the usual ones of a read or change.
    #[must_use]
    pub const fn refusing(
        mut self,
        refusals: &'static [&'static [crate::ProblemKind]],
    ) -> Operation {
        self.refusals = refusals;
        self
    }
}

/// Reads a request. The message says at which member it is wrong.
fn read_members<T: DeserializeOwned>(request: &Value) -> Result<T, String> {
    serde_path_to_error::deserialize(request).map_err(with_place)
}

fn with_place(error: serde_path_to_error::Error<serde_json::Error>) -> String {
    let fault = in_words_of_json(&error.inner().to_string(), true);
    match error.path().to_string().as_str() {
        "." => fault,
        place => format!("{place}: {fault}"),
    }
}

const fn types_of<T: Typed>() -> Types {
    Types {
        // With its members, not a reference to it.
        request: |generator| T::Request::json_schema(generator),
        check: |request| read_members::<T::Request>(request).map(drop),
        show: |reply| match T::Reply::deserialize(reply) {
            Ok(reply) => T::show(&reply),
            // Of a newer node, which tells more.
            Err(_) => show::text(reply),
        },
        fault: |reply| T::fault(&T::Reply::deserialize(reply).ok()?),
        verb: None,
    }
}

/// Carries out a typed operation.
// Each operation has its own copy of this function, so all that does not depend on its types is in other functions.
pub async fn run<T: Typed>(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let Given { named, query, body } = given(T::PATH, &mut call).await?;
    // With constant conditions, only one of the three decoders is compiled for a request.
    let request = if const { !has_body::<T>() } {
        members::decode(named, query)?
    } else if const { has_parameters(T::PATH) } {
        read_joined(&joined(named, &body)?)?
    } else {
        decode(&body)?
    };
    let answer = T::carry_out(asked(&mut call, &body)?, request).await?;
    let response = match call.operation.reply.status {
        204 => Response::new(ReplyBody::Full(None)),
        _ => json_reply(&answer.reply),
    };
    let (headers, next) = (answer.headers, answer.next);
    Ok(finish(&call, response, headers, next, answer.is_replayed))
}

const fn has_body<T: Typed>() -> bool {
    let operation = T::OPERATION;
    let has_body = operation.request.is_some();
    // A constant function cannot drop it.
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

/// The members of a request, not yet decoded.
struct Given {
    /// Those in the path.
    named: Vec<(String, Bytes)>,
    query: Query,
    /// Empty if the operation has none.
    body: Bytes,
}

async fn given(template: &str, call: &mut Call<'_>) -> Result<Given, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let named = parameters_of(template).map(|name| (name.to_owned(), call.path.get(name)));
    let (named, mut body) = (named.collect(), Bytes::new());
    if call.operation.request.is_some() {
        std::mem::take(&mut query).finish()?;
        body = call.json_body().await?;
    }
    Ok(Given { named, query, body })
}

fn asked<'a>(call: &mut Call<'a>, body: &Bytes) -> Result<Asked<'a>, Problem> {
    let caller = match call.operation.effect {
        Effect::Change => Some(call.caller(body)?),
        Effect::Read => None,
    };
    let identity = call.identity.take();
    Ok(Asked {
        backend: call.backend,
        parts: call.parts,
        identity: identity.expect("typed operations ask for a scope"),
        caller,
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
    *response.status_mut() = status.expect("a table has statuses");
    for (name, value) in headers {
        let value = HeaderValue::from_str(&value).expect("a header is ASCII");
        response.headers_mut().insert(name, value);
    }
    note_replay(&mut response, is_replayed);
    call.paged(response, next.as_deref())
}

/// A JSON value in whose objects no name stands twice.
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

/// Joins the members of the path with those of the JSON body.
fn joined(named: Vec<(String, Bytes)>, body: &[u8]) -> Result<Value, Problem> {
    let Distinct(Value::Object(mut all)) = decode(body)? else {
        unreachable!("only objects are decoded");
    };
    for (name, value) in named {
        let value = String::from_utf8_lossy(&value).into_owned();
        if all.insert(name.clone(), value.into()).is_some() {
            let detail = format!("`{name}` stands in the path, and cannot be in the body, too");
            return Err(Problem::bad_request(detail));
        }
    }
    Ok(all.into())
}

fn read_joined<T: DeserializeOwned>(request: &Value) -> Result<T, Problem> {
    read_members(request)
        .map_err(|error| Problem::bad_request(format!("the request is not as expected: {error}")))
}

/// The target and the JSON body, if any, of a client's request for the operation at `path`.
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
        // A slash would begin another segment.
        target = target.replace(&format!("{{{name}}}"), &value.replace('/', "%2F"));
    }
    if operation.request.is_some() {
        let body = serde_json::to_vec(&members).expect("a request encodes");
        return (target, Some(body));
    }
    let mut separator = '?';
    for (name, value) in members.into_iter().filter(|(_, value)| !value.is_null()) {
        write!(target, "{separator}{name}={}", text(value))
            .expect("a string takes what is written");
        separator = '&';
    }
    (target, None)
}

/// The members of a request.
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
    struct Thing {
        id: String,
        size: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }

    struct Read;
    struct Change;

    impl Typed for Read {
        type Request = Thing;
        type Reply = ();
        const PATH: &'static str = "/v1/things/{id}";
        const OPERATION: Operation =
            Operation::read::<Self>("thingsRead", Scope::KV_READ, "Read a thing", "It.");
        fn carry_out(_: Asked<'_>, _: Thing) -> Carrying<'_, ()> {
            Box::pin(async { Ok(().into()) })
        }
    }

    impl Typed for Change {
        type Request = Thing;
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
        fn carry_out(_: Asked<'_>, _: Thing) -> Carrying<'_, ()> {
            Box::pin(async { Ok(().into()) })
        }
    }

    #[test]
    fn a_client_puts_members_where_the_server_looks_for_them() {
        let thing = Thing {
            id: "a/b c".to_owned(),
            size: 3,
            note: Some("x&y".to_owned()),
        };
        let (target, body) = request(Read::PATH, &Read::OPERATION, members(&thing));
        assert_eq!(target, "/v1/things/a%2Fb%20c?note=x%26y&size=3");
        assert_eq!(body, None);
        let (target, body) = request(Change::PATH, &Change::OPERATION, members(&thing));
        assert_eq!(target, "/v1/things/a%2Fb%20c");
        let body = body.expect("a change has one");
        assert_eq!(body, br#"{"note":"x&y","size":3}"#);
        let named = || vec![("id".to_owned(), Bytes::from("a/b c"))];
        let read = |body: &[u8]| read_joined::<Thing>(&joined(named(), body)?);
        assert_eq!(read(&body), Ok(thing));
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
