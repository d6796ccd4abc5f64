//! The route table: the name, required scope, request and response of each path and method.
//!
//! The [`Router`](crate::Router), the [OpenAPI document](crate::openapi), scope checks and the audit log all use this
//! one description. Each service contributes a [`Routes`].

use crate::{
    auth::{Actor, Identity, scope::Scope},
    operation::{
        backend::{Backend, Limits, Parts},
        begin::Begin,
    },
    protocol::problem::{Problem, ProblemKind},
    server::{body::ReplyBody, upload::Upload},
};
use bytes::Bytes;
use holdfast_host::BoxFuture;
use holdfast_tables::Services;
use http::{Method, Response, request};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

pub use crate::auth::scope::Access;

/// A function that derives the schema of a type.
pub type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// Returns a function that produces a reference to the schema of `T`.
pub const fn schema_of<T: JsonSchema>() -> SchemaOf {
    |generator| generator.subschema_for::<T>()
}

/// Returns every scope that an operation of these services requires.
pub fn scopes(services: &[&Routes]) -> Vec<Scope> {
    let paths = services.iter().flat_map(|service| service.all_paths());
    let operations = paths.flat_map(|path| path.operations);
    let mut scopes = Vec::new();
    for scope in operations.filter_map(Operation::scope) {
        if !scopes.contains(&scope) {
            scopes.push(scope);
        }
    }
    scopes
}

/// A service's routes.
pub struct Routes {
    /// The OpenAPI tag of its operations.
    pub name: &'static str,
    /// A description of the service.
    pub about: &'static str,
    /// Its paths.
    pub paths: &'static [Path],
    /// Web pages and third-party API paths. They are served like the others but omitted from the OpenAPI document.
    pub foreign: &'static [Path],
    /// Registers the service's tables, if it keeps its state in tables.
    pub tables: Option<fn(Services) -> Services>,
    /// Starts the service on a node. Needed if it has shared state, background tasks or gRPC methods.
    pub begin: Option<fn(Begin<'_>)>,
    /// The script of its console page, if it has one: `export function page(main, signal, route)`. Its first line may name
    /// its place in the navigation, such as `// Data > SQL`.
    pub page: Option<&'static str>,
}

impl Routes {
    /// An empty service, for use as `..Routes::BARE`.
    pub const BARE: Routes = Routes {
        name: "",
        about: "",
        paths: &[],
        foreign: &[],
        tables: None,
        begin: None,
        page: None,
    };

    /// Returns all served paths.
    pub fn all_paths(&self) -> impl Iterator<Item = &'static Path> {
        self.paths.iter().chain(self.foreign)
    }
}

/// Exports a constant [`Routes`] as `SERVICE`.
///
/// It is a `static`, so that its handlers are compiled in the service's crate and not in the node. In the crate's unit
/// tests it is a `const`, so that they compile only what they call: rustc generates code for every static, even an
/// unused one.
#[macro_export]
macro_rules! export_service {
    ($service:expr) => {
        /// The service's part of the route table.
        #[cfg(not(test))]
        pub static SERVICE: $crate::table::Routes = $service;
        /// The service's part of the route table.
        #[cfg(test)]
        pub const SERVICE: $crate::table::Routes = $service;
    };
}

/// Lists paths with their [`Typed`](crate::Typed) operations: one line per path, with the read operation first. The
/// leading string is the route label in request metrics.
#[macro_export]
macro_rules! typed_paths {
    ($label:literal: $($($operation:ident),+;)+) => {
        &[$($crate::table::Path {
            template: $crate::table::one_path(&[$(<$operation as $crate::Typed>::PATH),+]),
            label: $label,
            parameters: &[],
            operations: &[$(<$operation as $crate::Typed>::OPERATION),+],
        }),+]
    };
}

/// Concatenates two lists of paths.
pub const fn joined<const N: usize>(first: &[Path], second: &[Path]) -> [Path; N] {
    let mut all = [const {
        Path {
            template: "",
            label: "",
            parameters: &[],
            operations: &[],
        }
    }; N];
    let mut at = 0;
    while at < N {
        let path = if at < first.len() {
            &first[at]
        } else {
            &second[at - first.len()]
        };
        all[at] = Path { ..*path };
        at += 1;
    }
    all
}

/// Returns the path shared by several operations.
///
/// # Panics
/// Panics at compile time if the paths differ.
pub const fn one_path(paths: &[&'static str]) -> &'static str {
    let mut other = 1;
    while other < paths.len() {
        let first = paths[0].as_bytes();
        let another = paths[other].as_bytes();
        assert!(
            first.len() == another.len(),
            "operations on one line must have the same path"
        );
        let mut at = 0;
        while at < first.len() {
            assert!(
                first[at] == another[at],
                "operations on one line must have the same path"
            );
            at += 1;
        }
        other += 1;
    }
    paths[0]
}

/// A path and its operations.
pub struct Path {
    /// The path template, as in RFC 6570. `{name}` matches one non-empty segment; a final `{+name}` matches the rest of
    /// the path, including slashes.
    pub template: &'static str,
    /// The route label in request metrics.
    pub label: &'static str,
    /// The template parameters that are not derived from a request type.
    pub parameters: &'static [Parameter],
    /// The operations, in the order in which `Allow` lists their methods.
    pub operations: &'static [Operation],
}

/// One HTTP method on one path.
pub struct Operation {
    /// The HTTP method.
    pub method: Method,
    /// Whether this GET operation also serves HEAD.
    pub head: Head,
    /// The unique operation id, used in the OpenAPI document and the audit log.
    pub id: &'static str,
    /// A one-line summary for the OpenAPI document.
    pub summary: &'static str,
    /// The scope that a caller needs, if any.
    pub access: Access,
    /// Whether it changes anything.
    pub effect: Effect,
    /// The query and header parameters.
    pub parameters: &'static [Parameter],
    /// Functions derived from the request and response types. Only [`Typed`](crate::Typed) operations have them.
    pub types: Option<Types>,
    /// The request body, if it takes one.
    pub request: Option<RequestBody>,
    /// The success response.
    pub reply: Reply,
    /// Its possible errors, in addition to the common ones that [`Operation::problem_kinds`] adds.
    pub errors: &'static [&'static [ProblemKind]],
    /// The handler.
    pub run: Run,
}

/// The schema, validation and formatting of an operation, derived from its request and response types.
#[derive(Clone, Copy)]
pub struct Types {
    /// The schema of the whole request. Fields named in the path template go in the path; the others go in the body if
    /// there is one, and otherwise in the query.
    pub request: SchemaOf,
    /// Validates a request before it is sent.
    pub check: fn(&Value) -> Result<(), String>,
    /// Formats a response as human-readable text.
    pub show: fn(&Value) -> String,
    /// Returns an error message if a response is incomplete.
    pub fault: fn(&Value) -> Option<String>,
    /// Its CLI command: `engine <service> <verb>`.
    pub verb: Option<Verb>,
}

impl Types {
    /// The argument for which `show` returns the header. No response is a bare boolean, and this struct cannot gain a field.
    pub(crate) const HEADER: bool = true;

    /// Returns the operation's [`Typed::HEADER`](crate::Typed::HEADER).
    pub fn header(&self) -> String {
        (self.show)(&Value::Bool(Self::HEADER))
    }
}

/// An operation's name and flags on the command line.
#[derive(Clone, Copy)]
pub struct Verb {
    /// The subcommand name.
    pub name: &'static str,
    /// The request fields whose flag has a different name, as (field, flag) pairs.
    pub flags: &'static [(&'static str, &'static str)],
}

/// Whether an operation supports HEAD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Head {
    /// HEAD is handled like GET, without the body.
    AsGet,
    /// HEAD is not supported.
    No,
}

/// The effect of an operation on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Read-only.
    Read,
    /// Mutating. The request is audited even if it fails.
    Change,
}

/// A path, query or header parameter.
pub struct Parameter {
    /// Its name.
    pub name: &'static str,
    /// Its location.
    pub location: ParameterLocation,
    /// Its type.
    pub kind: Kind,
    /// A description for the OpenAPI document.
    pub about: &'static str,
}

/// The location of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterLocation {
    /// In the path.
    Path,
    /// In the query.
    Query,
    /// In a header.
    Header,
}

/// The type of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Any text.
    Text,
    /// This many lower-case hexadecimal digits.
    Digits(u32),
    /// An unsigned 64-bit integer.
    Number,
    /// A boolean: `name`, `name=true` or `name=false`.
    Switch,
    /// One of these values.
    Choice(&'static [&'static str]),
}

/// The request body of an operation.
pub struct RequestBody {
    /// Its format.
    pub content: Content,
    /// Its size limit.
    pub limit: BodyLimit,
    /// A description for the OpenAPI document.
    pub about: &'static str,
}

/// The setting that limits the size of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyLimit {
    /// `limits.value_bytes`.
    Value,
    /// `limits.body_bytes`.
    Body,
    /// A streamed body, which the operation itself limits.
    Blob,
    /// A streamed body, which the operation limits by this configuration key.
    Stream(&'static str),
}

impl BodyLimit {
    /// Returns the maximum size of a body that is buffered in full.
    pub fn of(self, limits: &Limits) -> u64 {
        match self {
            BodyLimit::Value => limits.value_bytes,
            BodyLimit::Body | BodyLimit::Blob | BodyLimit::Stream(_) => limits.body_bytes,
        }
    }

    /// Returns the configuration key that sets the limit.
    pub fn key(self) -> &'static str {
        match self {
            BodyLimit::Value => "limits.value_bytes",
            BodyLimit::Body => "limits.body_bytes",
            BodyLimit::Blob => "blobs.blob_bytes",
            BodyLimit::Stream(key) => key,
        }
    }
}

/// The content type of a body.
#[derive(Clone, Copy, Debug)]
pub enum Content {
    /// JSON with this schema.
    Json(SchemaOf),
    /// A stream of JSON documents with this schema, one per line or per server-sent event.
    Stream(SchemaOf),
    /// Server-sent events whose data has this schema.
    Events(SchemaOf),
    /// Text in one of several formats.
    Formats {
        /// The schema of the JSON format.
        json: SchemaOf,
        /// The media types of the other formats.
        others: &'static [&'static str],
    },
    /// Text of this media type.
    Text(&'static str),
    /// No body (204).
    Nothing,
    /// Any bytes, of any media type.
    Bytes,
}

/// The success response of an operation.
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// A description for the OpenAPI document.
    pub about: &'static str,
    /// The format of the body.
    pub content: Content,
    /// The names and descriptions of response headers.
    pub headers: &'static [(&'static str, &'static str)],
    /// Whether conditional requests can return 304.
    pub caching: Caching,
}

/// Whether a response supports `If-None-Match`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caching {
    /// A client with the current version gets 304 and no body.
    ByTag,
    /// The full response is always sent.
    No,
}

/// The handler function of an operation.
pub type Run = for<'a> fn(Call<'a>) -> ResponseFuture<'a>;

/// The future of a response.
pub type ResponseFuture<'a> = BoxFuture<'a, Result<Response<ReplyBody>, Problem>>;

/// The decoded values of a template's parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathValues(pub(super) Vec<(&'static str, Bytes)>);

impl PathValues {
    /// Returns the value of the template's `{name}` or `{+name}`.
    ///
    /// # Panics
    /// Panics if the template has no such parameter, which means that the route table and the operation disagree.
    pub fn get(&self, name: &str) -> Bytes {
        self.find(name)
            .expect("the parameter is in the path template")
            .clone()
    }

    /// Like [`get`](Self::get), but leaves an empty value behind. The first clone of a value would allocate.
    pub fn take(&mut self, name: &str) -> Bytes {
        let found = self.0.iter_mut().find(|(key, _)| *key == name);
        let (_, value) = found.expect("the parameter is in the path template");
        std::mem::take(value)
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Bytes> {
        let (_, value) = self.0.iter().find(|(key, _)| *key == name)?;
        Some(value)
    }
}

/// A routed request, as passed to the operation's handler.
pub struct Call<'a> {
    /// The operation.
    pub operation: &'static Operation,
    /// The values of the path's parameters.
    pub path: PathValues,
    /// The originator of the request.
    pub actor: Actor,
    /// The client's permissions; `None` if the operation requires no scope.
    pub identity: Option<Identity>,
    /// The request's head.
    pub head: &'a request::Parts,
    /// Its body.
    pub body: &'a mut Upload,
    /// The parts of the node that all operations use.
    pub backend: &'a Backend,
    /// Per-service state.
    pub parts: &'a Parts,
}

impl Path {
    /// Whether the template has a parameter of this name.
    pub fn names(&self, parameter: &str) -> bool {
        parameters_of(self.template).any(|name| name == parameter)
    }

    /// Returns the operation for `method`.
    pub fn operation(&self, method: &Method) -> Option<&'static Operation> {
        self.operations.iter().find(|operation| {
            let is_head = method == Method::HEAD && operation.head == Head::AsGet;
            operation.method == *method || is_head
        })
    }

    /// Returns the supported methods.
    pub fn methods(&self) -> impl Iterator<Item = Method> {
        self.operations.iter().flat_map(|operation| {
            let head = (operation.head == Head::AsGet).then_some(Method::HEAD);
            [operation.method.clone()].into_iter().chain(head)
        })
    }
}

/// Returns the names of a template's parameters.
pub(crate) fn parameters_of(template: &str) -> impl Iterator<Item = &str> {
    let segments = template.split('/');
    let inner = segments.filter_map(|segment| segment.strip_prefix('{')?.split_once('}'));
    inner.map(|(name, _)| name.trim_start_matches('+'))
}

impl Operation {
    /// Returns every problem kind that the operation can fail with.
    pub fn problem_kinds(&self) -> impl Iterator<Item = ProblemKind> {
        use ProblemKind as P;
        let body: &[P] = match &self.request {
            None => &[],
            Some(body) if matches!(body.content, Content::Json(_)) => {
                &[P::TooLarge, P::RequestTimeout, P::UnsupportedMediaType]
            }
            Some(_) => &[P::TooLarge, P::RequestTimeout],
        };
        let any: &[P] = &[P::BadRequest, P::ForeignOrigin, P::HeadersTooLarge];
        let guarded: &[P] = match self.access {
            Access::Probe => &[],
            Access::Open => &[P::RateLimited],
            Access::Scope(_) => &[
                P::Unauthenticated,
                P::InsufficientScope,
                P::RateLimited,
                P::Unavailable,
                P::Overloaded,
            ],
        };
        let stored: &[P] = if self.needs_disk_space() {
            &[P::QuotaReached]
        } else {
            &[]
        };
        let groups = [any, guarded, body, stored].into_iter();
        let groups = groups.chain(self.errors.iter().copied());
        groups.flatten().copied()
    }

    /// Whether the dispatcher checks the [disk budget](crate::budget::DiskBudget) for this operation.
    pub(crate) fn needs_disk_space(&self) -> bool {
        // An operator must be able to act on a full disk. In the other areas, one operation can both add and delete data,
        // so their services check the budget themselves.
        const EXEMPT: [&str; 6] = ["admin", "keys", "kv", "search", "columns", "documents"];
        self.effect == Effect::Change
            && self.method != Method::DELETE
            && self
                .scope()
                .is_some_and(|scope| !EXEMPT.contains(&scope.area()))
    }

    /// Returns the required scope, if any.
    pub fn scope(&self) -> Option<Scope> {
        match self.access {
            Access::Scope(scope) => Some(scope),
            Access::Open | Access::Probe => None,
        }
    }
}

impl Parameter {
    /// The `consistency` parameter of a read.
    pub const CONSISTENCY: Parameter = Parameter::query(
        "consistency",
        Kind::Choice(&["linearizable", "stale"]),
        "`linearizable` (the default) sees every write acknowledged before the read began; `stale` reads the node's local state.",
    );
    /// The `limit` parameter of a paginated list.
    pub const LIMIT: Parameter = Parameter::query(
        "limit",
        Kind::Number,
        "The maximum number of items; 0 means the node's limit.",
    );
    /// The `cursor` parameter of a paginated list.
    pub const CURSOR: Parameter = Parameter::query(
        "cursor",
        Kind::Text,
        "The cursor to continue from: `next` of the previous page.",
    );

    /// Describes a query parameter.
    pub const fn query(name: &'static str, kind: Kind, about: &'static str) -> Parameter {
        Parameter {
            name,
            location: ParameterLocation::Query,
            kind,
            about,
        }
    }

    /// Describes a text header.
    pub const fn header(name: &'static str, about: &'static str) -> Parameter {
        Parameter {
            name,
            location: ParameterLocation::Header,
            kind: Kind::Text,
            about,
        }
    }
}

impl Reply {
    /// Describes a 200 response with a JSON body of type `T`.
    pub const fn json<T: JsonSchema>(about: &'static str) -> Reply {
        Reply {
            status: 200,
            about,
            content: Content::Json(schema_of::<T>()),
            headers: &[],
            caching: Caching::No,
        }
    }

    /// Describes a 204 response.
    pub const fn nothing(about: &'static str) -> Reply {
        Reply {
            status: 204,
            about,
            content: Content::Nothing,
            headers: &[],
            caching: Caching::No,
        }
    }

    /// Describes a 200 response with a text body.
    pub const fn text(media_type: &'static str, about: &'static str) -> Reply {
        Reply {
            status: 200,
            about,
            content: Content::Text(media_type),
            headers: &[],
            caching: Caching::No,
        }
    }
}
