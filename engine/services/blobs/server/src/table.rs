//! The table's part for blobs.

use crate::{
    handlers,
    wire::{BlobReply, BlobsReply},
};
use holdfast_api::{
    ProblemKind as P, Scope,
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter, Path, Place,
        Reply, RequestBody, Service,
    },
};
use http::Method;

/// The routes.
pub static SERVICE: Service = Service {
    name: "blobs",
    about: "Content-addressed blobs of this node, where `[blobs]` of its configuration says so: a blob's name is the \
            SHA-256 of its bytes. The node announces them in the DHT, under the first 20 bytes of their names, and gives \
            them to whoever knows a name.",
    paths: &[
        Path {
            template: "/v1/blobs",
            label: "blobs",
            parameters: &[],
            operations: &[LIST, PUT],
        },
        Path {
            template: "/v1/blobs/{id}",
            label: "blob",
            parameters: &[Parameter {
                name: "id",
                place: Place::Path,
                kind: Kind::Digits(64),
                about: "The blob's name: 64 hexadecimal digits.",
            }],
            operations: &[GET, DELETE],
        },
    ],
    ..Service::BARE
};

const LIST: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "blobsList",
    summary: "List the node's blobs, by name",
    access: Access::Scope(Scope::DHT_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::LIMIT, Parameter::CURSOR],
    request: None,
    reply: Reply::json::<BlobsReply>("A page of blobs."),
    refusals: &[&[P::NotFound, P::InvalidCursor]],
    run: |call| Box::pin(handlers::list_blobs(call)),
};

const PUT: Operation = Operation {
    method: Method::PUT,
    head: Head::No,
    id: "blobsPut",
    summary: "Store a blob, and announce it in the DHT",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Blob,
        about: "The blob.",
    }),
    reply: Reply::json::<BlobReply>("The blob is stored, or was before."),
    refusals: &[&[P::NotFound, P::QuotaReached, P::Overloaded, P::Internal]],
    run: |call| Box::pin(handlers::put_blob(call)),
};

const GET: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "blobsGet",
    summary: "Read a blob, or with `Range` a part of it (206)",
    // It was announced to everybody.
    access: Access::Open,
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::header("Range", "One range of bytes, such as `bytes=0-99`."),
        Parameter::header("If-Range", "The part only of the blob with this `ETag`."),
    ],
    request: None,
    reply: Reply {
        status: 200,
        about: "The blob.",
        content: Content::Text("application/octet-stream"),
        headers: &[("ETag", "The blob's name in quotes.")],
        caching: Caching::ByTag,
    },
    refusals: &[&[
        P::NotFound,
        P::PreconditionFailed,
        P::RangeNotSatisfiable,
        P::Overloaded,
        P::Unavailable,
        P::Internal,
    ]],
    run: |call| Box::pin(handlers::get_blob(call)),
};

const DELETE: Operation = Operation {
    method: Method::DELETE,
    head: Head::No,
    id: "blobsDelete",
    summary: "Delete a blob, and announce it no more",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::nothing("It is gone; others remember for half an hour that it was here."),
    refusals: &[&[P::NotFound, P::Internal]],
    run: |call| Box::pin(handlers::delete_blob(call)),
};
