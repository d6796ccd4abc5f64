//! The route table: what each path and method is called, asks for, takes and gives.
//!
//! The [`Router`](crate::Router), the [OpenAPI document](crate::openapi), the check of scopes and the audit log all work from
//! this one description. Each service has its [`Service`].

use crate::{
    Backend, Begin, Limits, Parts, PathValues, Planted, Problem, ProblemKind, ReplyBody, Scope,
    Upload,
    auth::{Actor, Identity},
};
use holdfast_host::BoxFuture;
use holdfast_tables::Services;
use http::{Method, Response, request};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

/// Derives the schema of a type.
pub type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// The schema of this type: a reference to where it is described.
pub const fn schema_of<T: JsonSchema>() -> SchemaOf {
    |generator| generator.subschema_for::<T>()
}

/// Every scope that an operation of these services asks for.
pub fn scopes(services: &[&Service]) -> Vec<Scope> {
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

/// Paths that belong together.
pub struct Service {
    /// The tag of its operations.
    pub name: &'static str,
    /// What it is for.
    pub about: &'static str,
    /// Its paths.
    pub paths: &'static [Path],
    /// Pages, and paths of other systems' interfaces: served like the others, and not described in the OpenAPI document.
    pub foreign: &'static [Path],
    /// Adds the service to those that keep their state in tables, if it is one.
    pub tables: Option<fn(Services, &Planted) -> Services>,
    /// Begins the service on a node, if its operations share anything there, if it has background tasks or speaks gRPC.
    pub begin: Option<fn(Begin<'_>)>,
    /// The script of its own page in the console, if it has one: `export function page(main, leaving, rest, api)`.
    pub page: Option<&'static str>,
}

impl Service {
    /// A service that has nothing, for `..Service::BARE`.
    pub const BARE: Service = Service {
        name: "",
        about: "",
        paths: &[],
        foreign: &[],
        tables: None,
        begin: None,
        page: None,
    };

    /// All paths that are served.
    pub fn all_paths(&self) -> impl Iterator<Item = &'static Path> {
        self.paths.iter().chain(self.foreign)
    }
}

/// Exports a constant [`Service`] as `SERVICE`.
///
/// As a `static`, its handlers are compiled in the service's crate and not in the node. But rustc generates code for every
/// static, used or not, so in the crate's unit tests it is a `const`: they then compile only what they call.
#[macro_export]
macro_rules! export_service {
    ($service:expr) => {
        /// The service's part of the route table.
        #[cfg(not(test))]
        pub static SERVICE: $crate::table::Service = $service;
        /// The service's part of the route table.
        #[cfg(test)]
        pub const SERVICE: $crate::table::Service = $service;
    };
}

/// Lists paths with their [`Typed`](crate::Typed) operations: a line for each path, first the one that reads. The text before them is
/// the name under which requests are counted.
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

/// Puts two lists of paths together.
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

/// Returns the path of some operations.
///
/// # Panics
/// If they do not have the same one. That is found when the program is compiled.
#[doc(hidden)]
pub const fn one_path(paths: &[&'static str]) -> &'static str {
    let mut other = 1;
    while other < paths.len() {
        let (one, another) = (paths[0].as_bytes(), paths[other].as_bytes());
        assert!(
            one.len() == another.len(),
            "operations in one line have one path"
        );
        let mut at = 0;
        while at < one.len() {
            assert!(
                one[at] == another[at],
                "operations in one line have one path"
            );
            at += 1;
        }
        other += 1;
    }
    paths[0]
}

/// A path, and what can be done there.
pub struct Path {
    /// Segments between slashes; `{name}` stands for any one segment that is not empty, `{+name}` (last) for all that
    /// follows, slashes included. As in RFC 6570.
    pub template: &'static str,
    /// Under which name requests are counted.
    pub label: &'static str,
    /// The template's parameters, as far as they are not derived.
    pub parameters: &'static [Parameter],
    /// In the order in which `Allow` names their methods.
    pub operations: &'static [Operation],
}

/// What a method does at a path.
pub struct Operation {
    /// The HTTP method.
    pub method: Method,
    /// Whether HEAD may be asked where GET is.
    pub head: Head,
    /// The name of the operation in the OpenAPI document and in the audit log; no two have the same.
    pub id: &'static str,
    /// One line for the document.
    pub summary: &'static str,
    /// The scope that a caller needs, if any.
    pub access: Access,
    /// Whether it changes anything.
    pub effect: Effect,
    /// In the query and in headers.
    pub parameters: &'static [Parameter],
    /// Functions derived from the types of request and reply. Only [`Typed`](crate::Typed) operations have them.
    pub types: Option<Types>,
    /// The request body, if it takes one.
    pub request: Option<RequestBody>,
    /// The answer to a success.
    pub reply: Reply,
    /// Why it may be refused, beside what [`Operation::refusals`] adds.
    pub refusals: &'static [&'static [ProblemKind]],
    /// The function that carries it out.
    pub run: Run,
}

/// The schema, checks and text of an operation, derived from the types of its request and reply.
#[derive(Clone, Copy)]
pub struct Types {
    /// The schema of the whole request. Members that the path names stand there, the others in the body if there is one,
    /// otherwise in the query.
    pub request: SchemaOf,
    /// Says what is wrong with a request, before it is sent.
    pub check: fn(&Value) -> Result<(), String>,
    /// Writes a reply for people.
    pub show: fn(&Value) -> String,
    /// Says what is missing of a reply that does not hold all that was asked for.
    pub fault: fn(&Value) -> Option<String>,
    /// Its command: `engine <service> <verb>`.
    pub verb: Option<Verb>,
}

/// An operation's name and flags on the command line.
#[derive(Clone, Copy)]
pub struct Verb {
    /// The command.
    pub name: &'static str,
    /// Members of the request whose flags have other names: the member, then the flag.
    pub flags: &'static [(&'static str, &'static str)],
}

/// Whether HEAD is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Head {
    /// It is answered as GET, without the body.
    AsGet,
    /// It is not.
    No,
}

/// Who may ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Anybody, as often as they like: probes must not be turned away.
    Probe,
    /// Anybody.
    Open,
    /// Who was granted the scope.
    Scope(Scope),
}

/// What an operation does to the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Read,
    /// Also asked for in vain, it is audited.
    Change,
}

/// What an operation may be told in its path, query or headers.
pub struct Parameter {
    /// Its name.
    pub name: &'static str,
    /// In the path, the query or a header.
    pub place: Place,
    /// Its type.
    pub kind: Kind,
    /// A description for the document.
    pub about: &'static str,
}

/// Where a parameter stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// In the path.
    Path,
    /// In the query.
    Query,
    /// In a header.
    Header,
}

/// What a parameter is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Any text.
    Text,
    /// This many hexadecimal digits in lower case.
    Digits(u32),
    /// Not negative, 64 bits.
    Number,
    /// `name`, `name=true` or `name=false`.
    Switch,
    /// One of these.
    Choice(&'static [&'static str]),
}

/// A body that an operation takes.
pub struct RequestBody {
    /// Its format.
    pub content: Content,
    /// Its size limit.
    pub limit: BodyLimit,
    /// A description for the document.
    pub about: &'static str,
}

/// Which of `[limits]` bounds a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyLimit {
    /// `limits.value_bytes`.
    Value,
    /// `limits.body_bytes`.
    Body,
    /// Of a stream, which its operation bounds.
    Blob,
    /// The same, where this key of the configuration sets the bound.
    Stream(&'static str),
}

impl BodyLimit {
    /// Most bytes of a body that is read in one piece.
    pub fn of(self, limits: &Limits) -> u64 {
        match self {
            BodyLimit::Value => limits.value_bytes,
            BodyLimit::Body | BodyLimit::Blob | BodyLimit::Stream(_) => limits.body_bytes,
        }
    }

    /// The key of the configuration that sets it.
    pub fn key(self) -> &'static str {
        match self {
            BodyLimit::Value => "limits.value_bytes",
            BodyLimit::Body => "limits.body_bytes",
            BodyLimit::Blob => "blobs.blob_bytes",
            BodyLimit::Stream(key) => key,
        }
    }
}

/// What a body holds.
#[derive(Clone, Copy, Debug)]
pub enum Content {
    /// JSON of this schema.
    Json(SchemaOf),
    /// A stream of JSON documents of this schema: one a line, or one a server-sent event.
    Stream(SchemaOf),
    /// Server-sent events whose data is of this schema.
    Events(SchemaOf),
    /// Text in one of several formats.
    Formats {
        /// The schema of what is JSON.
        json: SchemaOf,
        /// The media types of the others.
        others: &'static [&'static str],
    },
    /// Text of this media type.
    Text(&'static str),
    /// None (204).
    Nothing,
    /// Any bytes, of any media type.
    Bytes,
}

/// How success is answered.
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// A description for the document.
    pub about: &'static str,
    /// The format of the body.
    pub content: Content,
    /// Names and meanings of headers.
    pub headers: &'static [(&'static str, &'static str)],
    /// Whether a client that has it already may be told so (304).
    pub caching: Caching,
}

/// Whether `If-None-Match` saves a client an answer that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caching {
    /// A client with the current version gets 304 and no body.
    ByTag,
    /// The answer is always sent whole.
    No,
}

/// What carries an operation out.
pub type Run = for<'a> fn(Call<'a>) -> Answering<'a>;

/// An answer under way.
pub type Answering<'a> = BoxFuture<'a, Result<Response<ReplyBody>, Problem>>;

/// A request on its way to the operation that it asks for.
pub struct Call<'a> {
    /// The operation.
    pub operation: &'static Operation,
    /// The values of the path's parameters.
    pub path: PathValues,
    /// Who asks.
    pub actor: Actor,
    /// What they may; `None` where nobody is asked for a scope.
    pub identity: Option<Identity>,
    /// The request's head.
    pub head: &'a request::Parts,
    /// Its body.
    pub body: &'a mut Upload,
    /// The parts of the node that all operations use.
    pub backend: &'a Backend,
    /// State of single services.
    pub parts: &'a Parts,
}

impl Path {
    /// Whether the template has a parameter of this name.
    pub fn names(&self, parameter: &str) -> bool {
        parameters_of(self.template).any(|one| one == parameter)
    }

    /// What `method` does here.
    pub fn operation(&self, method: &Method) -> Option<&'static Operation> {
        self.operations.iter().find(|operation| {
            let is_head = method == Method::HEAD && operation.head == Head::AsGet;
            operation.method == *method || is_head
        })
    }

    /// Every method that is taken here.
    pub fn methods(&self) -> impl Iterator<Item = Method> {
        self.operations.iter().flat_map(|operation| {
            let head = (operation.head == Head::AsGet).then_some(Method::HEAD);
            [operation.method.clone()].into_iter().chain(head)
        })
    }
}

/// The names of a template's parameters.
pub(crate) fn parameters_of(template: &str) -> impl Iterator<Item = &str> {
    let segments = template.split('/');
    let inner = segments.filter_map(|one| one.strip_prefix('{')?.strip_suffix('}'));
    inner.map(|name| name.trim_start_matches('+'))
}

impl Operation {
    /// Every kind of refusal that it may answer with.
    pub fn refusals(&self) -> impl Iterator<Item = ProblemKind> {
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
            ],
        };
        let groups = [any, guarded, body].into_iter();
        let groups = groups.chain(self.refusals.iter().copied());
        groups.flatten().copied()
    }

    /// The scope that it asks for, if any.
    pub fn scope(&self) -> Option<Scope> {
        match self.access {
            Access::Scope(scope) => Some(scope),
            Access::Open | Access::Probe => None,
        }
    }
}

impl Parameter {
    /// `consistency` of a read.
    pub const CONSISTENCY: Parameter = Parameter::query(
        "consistency",
        Kind::Choice(&["linearizable", "stale"]),
        "`linearizable` (when it is absent) sees every write that was acknowledged before the read began; `stale` sees \
         what the node asked has.",
    );
    /// `limit` of a paged list.
    pub const LIMIT: Parameter = Parameter::query(
        "limit",
        Kind::Number,
        "At most so many items; 0 for as many as the node allows.",
    );
    /// `cursor` of a paged list.
    pub const CURSOR: Parameter = Parameter::query(
        "cursor",
        Kind::Text,
        "Go on from there: the `next` of the page before.",
    );

    /// A parameter in the query.
    pub const fn query(name: &'static str, kind: Kind, about: &'static str) -> Parameter {
        Parameter {
            name,
            place: Place::Query,
            kind,
            about,
        }
    }

    /// A header, which is text.
    pub const fn header(name: &'static str, about: &'static str) -> Parameter {
        Parameter {
            name,
            place: Place::Header,
            kind: Kind::Text,
            about,
        }
    }
}

impl Reply {
    /// 200 with JSON of a type.
    pub const fn json<T: JsonSchema>(about: &'static str) -> Reply {
        Reply {
            status: 200,
            about,
            content: Content::Json(schema_of::<T>()),
            headers: &[],
            caching: Caching::No,
        }
    }

    /// 204.
    pub const fn nothing(about: &'static str) -> Reply {
        Reply {
            status: 204,
            about,
            content: Content::Nothing,
            headers: &[],
            caching: Caching::No,
        }
    }

    /// 200 with text.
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
