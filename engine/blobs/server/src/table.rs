//! The route table for blobs.

use crate::{
    handlers,
    wire::{BlobReply, BlobsReply},
};
use holdfast_api::{
    ProblemKind as P, Scope,
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Routes,
    },
};
use http::Method;

/// The routes.
pub static SERVICE: Routes = Routes {
    name: "blobs",
    about: "Content-addressed blobs on this node, if enabled under `[blobs]` in its configuration. A blob's ID is the SHA-256 \
     of its contents. The node announces each blob in the DHT under the first 20 bytes of its ID, and serves it to any \
     client that knows the ID.",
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
                location: ParameterLocation::Path,
                kind: Kind::Digits(64),
                about: "The blob ID: 64 hexadecimal digits.",
            }],
            operations: &[GET, DELETE],
        },
    ],
    ..Routes::BARE
};

const LIST: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "blobsList",
    summary: "List the node's blobs, ordered by ID",
    access: Access::Scope(Scope::DHT_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::LIMIT, Parameter::CURSOR],
    request: None,
    reply: Reply::json::<BlobsReply>("A page of blobs."),
    errors: &[&[P::NotFound, P::InvalidCursor]],
    run: |call| Box::pin(handlers::list_blobs(call)),
};

const PUT: Operation = Operation {
    method: Method::PUT,
    head: Head::No,
    id: "blobsPut",
    summary: "Store a blob and announce it in the DHT",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Blob,
        about: "The blob's contents.",
    }),
    reply: Reply::json::<BlobReply>("The blob was stored, or already existed."),
    errors: &[&[P::NotFound, P::QuotaReached, P::Overloaded, P::Internal]],
    run: |call| Box::pin(handlers::put_blob(call)),
};

const GET: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "blobsGet",
    summary: "Read a blob, or part of it with `Range` (206)",
    // No authentication: blobs are announced publicly.
    access: Access::Open,
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::header("Range", "A single byte range, such as `bytes=0-99`."),
        Parameter::header(
            "If-Range",
            "Apply the range only if the blob has this `ETag`.",
        ),
    ],
    request: None,
    reply: Reply {
        status: 200,
        about: "The blob's contents.",
        content: Content::Text("application/octet-stream"),
        headers: &[("ETag", "The blob ID, in quotes.")],
        caching: Caching::ByTag,
    },
    errors: &[&[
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
    summary: "Delete a blob and stop announcing it",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::nothing(
        "The blob was deleted. Other DHT nodes keep its announcement for 30 minutes.",
    ),
    errors: &[&[P::NotFound, P::Internal]],
    run: |call| Box::pin(handlers::delete_blob(call)),
};
