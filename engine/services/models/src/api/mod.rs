//! The client API operations.

mod changes;
mod predictions;
mod reads;
mod upload;

pub use changes::{
    Alias, AliasRequest, Canary, Delete, DeleteRequest, Deploy, DeployRequest, Load, Named,
    Rollback, Set, SetRequest, Shadow, ShareRequest, Unload,
};
pub use predictions::{
    Compare, CompareRequest, DriftRequest, Explain, ExplainRequest, Explained, GetDrift,
    GetPrediction, Log, LogRequest, Logged, PredictionName, Repeat, RepeatRequest,
};
pub use reads::{CategoriesRequest, GetCategories};
pub use reads::{Get, List, Shown, Stats, StatsReply};
pub use upload::{Package, versions_path};

use crate::oip;
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind as P, Scope,
    backend::{COMMAND, READ},
    table::{Call, Path, Routes, joined},
    typed_paths,
};
use holdfast_http::{CodingError, Decoder};
use http::header;
use std::ops::ControlFlow;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "models",
    about: "Machine-learning models: versions, traffic routing and the prediction log. Inference requests are served under /v2.",
    paths: &joined::<{ upload::PATHS.len() + TYPED.len() }>(upload::PATHS, TYPED),
    foreign: oip::PATHS,
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TYPED: &[Path] = typed_paths!("models":
    List;
    Get, Set, Delete;
    Deploy;
    Canary;
    Shadow;
    Alias;
    Rollback;
    Load;
    Unload;
    Stats;
    GetCategories;
    GetDrift;
    Compare;
    Log;
    GetPrediction;
    Repeat;
    Explain;
);

const READS: Scope = Scope::new("models:read");
pub(crate) const WRITES: Scope = Scope::new("models:write");
/// A separate scope, so that inference clients need no read access to other clients' predictions.
pub(crate) const INFERS: Scope = Scope::new("models:infer");
const READ_PROBLEMS: &[&[P]] = &[&[P::NotFound, P::InvalidCursor, P::WrongStatus], READ];
pub(crate) const WRITE_PROBLEMS: &[&[P]] = &[
    &[P::NotFound, P::WrongStatus, P::QuotaReached],
    READ,
    COMMAND,
];

/// A body larger than this has no overall timeout, as long as data keeps arriving.
const LONG_BYTES: u64 = 1 << 20;

/// Reads and decompresses a body of at most `limit` bytes. `key` is the configuration key that sets the limit.
pub(crate) async fn body(call: &mut Call<'_>, limit: u64, key: &str) -> Result<Bytes, Problem> {
    let backend = call.backend;
    let limit = limit as usize;
    let too_large = || {
        Problem::new(
            P::TooLarge,
            format!("the body exceeds {limit} bytes ({key})"),
        )
        .with("limit", limit)
    };
    let is_long = call.body.announced() > LONG_BYTES;
    let host = &backend.host;
    let timeout = backend.limits.body_timeout;
    let read = if is_long {
        Box::pin(call.body.read_long(host, limit, timeout)).await
    } else {
        call.body.read(host, limit, timeout).await
    };
    let bytes = read.map_err(|problem| {
        if problem.kind == P::TooLarge {
            too_large()
        } else {
            problem
        }
    })?;
    if !call.head.headers.contains_key(header::CONTENT_ENCODING) {
        return Ok(bytes);
    }
    // A higher ratio is possible, but is rare.
    call.reserve(limit.min(16 * bytes.len()) as u64).await?;
    let headers = call.head.headers.clone();
    let decoded = backend.host.blocking(move |_| {
        let mut decoder = Decoder::for_headers(&headers)?;
        let mut all = Vec::new();
        let flow = decoder.push(&bytes, &mut |chunk| {
            all.extend_from_slice(chunk);
            if all.len() > limit {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        match flow {
            ControlFlow::Break(()) => Ok(None),
            ControlFlow::Continue(()) => decoder.finish().map(|()| Some(all.into())),
        }
    });
    let decoded = Box::pin(decoded)
        .await
        .map_err(|error: CodingError| Problem::bad_request(format!("Content-Encoding: {error}")))?;
    decoded.ok_or_else(too_large)
}
