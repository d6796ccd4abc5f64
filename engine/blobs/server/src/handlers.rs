//! Handlers that store content-addressed blobs and serve them to any client that knows the ID.

use crate::{
    NodeBlobs,
    wire::{BlobReply, BlobsReply},
};
use bytes::{Bytes, BytesMut};
use holdfast_api::{
    Backend, BrokenOff, ByteRange, Listener, Problem, ProblemKind, Query, ReplyBody,
    call::{cut, json_reply},
    conditional::{Conditions, EntityTag, Verdict},
    page::{PageRequest, Position},
    table::Call,
};
use holdfast_blobs::{BlobId, BlobInfo, MalformedBlobId, StoreError};
use holdfast_cluster::api::blobs_disabled;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// Maximum number of blobs in one response.
const MAX_LISTED: usize = 1_000;
/// Chunk size for disk reads and writes.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum number of chunks buffered for a slow client.
const MAX_BUFFERED_CHUNKS: usize = 2;
/// Minimum number of body bytes that must arrive per `limits.body_timeout`.
const PACE_BYTES: u64 = 1 << 20;

/// The cursor of a page of blobs.
#[derive(Debug, Serialize, Deserialize)]
struct BlobPosition {
    after: [u8; 32],
}

impl Position for BlobPosition {
    const LIST: u8 = 7;
}

pub(crate) async fn list_blobs(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let page = PageRequest::<BlobPosition>::take(&mut query, MAX_LISTED)?;
    query.finish()?;
    let after = page.from.map(|from| BlobId(from.after));
    let mut found = blobs(&call)?.blobs().list(after, page.limit + 1);
    let next = cut(&mut found, page.limit, |last| BlobPosition {
        after: last.id.0,
    });
    let reply = BlobsReply {
        blobs: found.into_iter().map(BlobReply::from).collect(),
        next: next.clone(),
    };
    Ok(call.paged(json_reply(&reply), next.as_deref()))
}

pub(crate) async fn put_blob(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let node = blobs(&call)?;
    let limit = node.blobs().limits().blob_bytes;
    let mut upload = node.blobs().begin().await.map_err(to_problem)?;
    let began = call.backend.host.now();
    let timeout = call.backend.limits.body_timeout;
    let mut waiting = BytesMut::new();
    let mut received = 0;
    let too_large = |problem: Problem| match problem.kind {
        ProblemKind::TooLarge => to_problem(StoreError::TooLarge(limit)),
        _ => problem,
    };
    while let Some(chunk) = call
        .body
        .next_chunk(&call.backend.host, limit, timeout)
        .await
        .map_err(too_large)?
    {
        received += chunk.len() as u64;
        // Enforce a minimum rate: a client that trickles bytes could otherwise hold an upload slot indefinitely.
        let allowed = timeout.saturating_mul(1 + (received / PACE_BYTES) as u32);
        if call.backend.host.now().since(began) > allowed {
            let detail = "the request body is arriving too slowly";
            return Err(Problem::new(ProblemKind::RequestTimeout, detail));
        }
        waiting.extend_from_slice(&chunk);
        if waiting.len() >= CHUNK_BYTES {
            let bytes = waiting.split().freeze();
            upload = upload.write(bytes).await.map_err(to_problem)?;
        }
    }
    upload = upload.write(waiting.freeze()).await.map_err(to_problem)?;
    let (info, _) = upload.finish().await.map_err(to_problem)?;
    node.announce(info.id);
    Ok(json_reply(&BlobReply::from(info)))
}

pub(crate) async fn get_blob(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = blob_id(&call)?;
    Query::parse(call.head.uri.query())?.finish()?;
    let conditions = Conditions::of(&call.head.headers)?;
    let node = blobs(&call)?;
    let info = node.find(id).await.map_err(to_problem)?;
    let tag = EntityTag {
        is_weak: false,
        opaque: id.to_string().into_bytes(),
    };
    let mut response = match conditions.evaluate(Some(&tag)) {
        Verdict::Failed => {
            let detail = "the blob's ETag does not match the precondition";
            return Err(Problem::new(ProblemKind::PreconditionFailed, detail));
        }
        Verdict::NotModified => {
            let mut response = Response::new(ReplyBody::Full(None));
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            response
        }
        Verdict::Proceed => blob_part(&call, node, info, &tag)?,
    };
    let headers = response.headers_mut();
    headers.insert(header::ETAG, tag.to_value());
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    // A blob is content-addressed, so it never changes.
    let forever = HeaderValue::from_static("public, max-age=31536000, immutable");
    headers.insert(header::CACHE_CONTROL, forever);
    Ok(response)
}

/// Builds the response with the whole blob or the requested range.
fn blob_part(
    call: &Call<'_>,
    node: &NodeBlobs,
    info: BlobInfo,
    tag: &EntityTag,
) -> Result<Response<ReplyBody>, Problem> {
    let range = range(&call.head.headers, tag, info.bytes)?;
    let (start, end) = range.unwrap_or((0, info.bytes));
    // For HEAD nothing is sent on this channel; the header carries the length.
    let (chunks, body) = mpsc::channel(MAX_BUFFERED_CHUNKS);
    if call.head.method != Method::HEAD {
        // A download uses as many resources as a listener, so it counts toward the same limit.
        let listener = call.backend.listeners.admit()?;
        send_blob(
            call.backend,
            node.clone(),
            info.id,
            (start, end),
            chunks,
            listener,
        );
    }
    let mut response = Response::new(ReplyBody::Fallible(body));
    if range.is_some() {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        let content_range = format!("bytes {start}-{}/{}", end - 1, info.bytes);
        let content_range = HeaderValue::from_str(&content_range).expect("digits");
        response
            .headers_mut()
            .insert(header::CONTENT_RANGE, content_range);
    }
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(end - start));
    let binary = HeaderValue::from_static("application/octet-stream");
    headers.insert(header::CONTENT_TYPE, binary);
    // Blobs are untrusted content, which browsers must not render as a page.
    let nosniff = HeaderValue::from_static("nosniff");
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, nosniff);
    Ok(response)
}

/// Streams a range of a blob, stopping early if a write to the client times out.
fn send_blob(
    backend: &Backend,
    node: NodeBlobs,
    id: BlobId,
    (start, end): (u64, u64),
    chunks: mpsc::Sender<Result<Bytes, BrokenOff>>,
    listener: Listener,
) {
    let host = backend.host.clone();
    let timeout = backend.limits.write_timeout;
    drop(backend.host.spawn("blob-send", async move {
        let _listener = listener;
        let mut at = start;
        while at < end {
            let length = (end - at).min(CHUNK_BYTES as u64) as usize;
            let chunk = node.blobs().read(id, at, length).await;
            let chunk = chunk.map_err(|error| {
                tracing::warn!(blob = %id, %error, "blob read failed; aborting the response");
                BrokenOff
            });
            let is_broken = chunk.is_err();
            let sent = host.timeout(timeout, chunks.send(chunk)).await;
            if is_broken || !matches!(sent, Ok(Ok(()))) {
                return;
            }
            at += length as u64;
        }
    }));
}

pub(crate) async fn delete_blob(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = blob_id(&call)?;
    Query::parse(call.head.uri.query())?.finish()?;
    let node = blobs(&call)?;
    if !node.remove(id).await.map_err(to_problem)? {
        return Err(to_problem(StoreError::NotFound(id)));
    }
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

fn blobs<'a>(call: &Call<'a>) -> Result<&'a NodeBlobs, Problem> {
    call.parts.get().ok_or_else(blobs_disabled)
}

fn blob_id(call: &Call<'_>) -> Result<BlobId, Problem> {
    let id = call.path.get("id");
    let parsed = std::str::from_utf8(&id).map_err(|_| MalformedBlobId);
    let parsed = parsed.and_then(str::parse);
    parsed.map_err(|error: MalformedBlobId| Problem::bad_request(error.to_string()))
}

fn to_problem(error: StoreError) -> Problem {
    let kind = match &error {
        StoreError::NotFound(_) | StoreError::Corrupt(_) => ProblemKind::NotFound,
        StoreError::TooLarge(_) => ProblemKind::TooLarge,
        StoreError::Full(_) | StoreError::TooMany(_) => ProblemKind::QuotaReached,
        StoreError::Busy => ProblemKind::Overloaded,
        StoreError::Disk { .. } => {
            tracing::error!(%error, "blobs");
            ProblemKind::Internal
        }
    };
    let key = match &error {
        StoreError::TooLarge(_) => "blobs.blob_bytes",
        StoreError::Full(_) => "blobs.store_bytes",
        StoreError::TooMany(_) => "blobs.blobs",
        _ => return Problem::new(kind, error.to_string()),
    };
    let detail = format!("{error}; raise `{key}` in the node's configuration to allow more");
    Problem::new(kind, detail)
}

/// Returns the requested range as start and exclusive end, or `None` for the whole blob. Multiple ranges and units
/// other than bytes are not supported and select the whole blob (RFC 9110, section 14.2).
fn range(headers: &HeaderMap, tag: &EntityTag, bytes: u64) -> Result<Option<(u64, u64)>, Problem> {
    // Serve a range only if the client's partial copy is of this blob (section 13.1.5).
    if let Some(condition) = headers.get(header::IF_RANGE)
        && *condition != tag.to_value()
    {
        return Ok(None);
    }
    match ByteRange::of(headers, bytes) {
        ByteRange::Whole => Ok(None),
        ByteRange::Part(start, end) => Ok(Some((start, end))),
        ByteRange::Unsatisfiable => {
            let content_range = HeaderValue::from_str(&format!("bytes */{bytes}")).expect("digits");
            let detail = format!("range not satisfiable: the blob is {bytes} bytes long");
            Err(Problem::new(ProblemKind::RangeNotSatisfiable, detail)
                .with_header(header::CONTENT_RANGE, content_range))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_parsing_follows_rfc_9110() {
        let tag = EntityTag {
            is_weak: false,
            opaque: b"x".to_vec(),
        };
        let read = |text: &str, condition: Option<&str>| {
            let mut headers = HeaderMap::new();
            headers.insert(header::RANGE, text.parse().expect("a value"));
            if let Some(condition) = condition {
                headers.insert(header::IF_RANGE, condition.parse().expect("a value"));
            }
            range(&headers, &tag, 10).map_err(|problem| problem.kind)
        };
        let unsatisfiable = Err(ProblemKind::RangeNotSatisfiable);
        for (text, expected) in [
            ("bytes=0-0", Ok(Some((0, 1)))),
            ("bytes=3-5", Ok(Some((3, 6)))),
            ("bytes=3-", Ok(Some((3, 10)))),
            ("bytes=-3", Ok(Some((7, 10)))),
            ("bytes=-30", Ok(Some((0, 10)))),
            ("bytes=9-99999999999999999999", Ok(Some((9, 10)))),
            ("bytes=10-", unsatisfiable),
            ("bytes=10-11", unsatisfiable),
            ("bytes=-0", unsatisfiable),
            ("bytes=5-3", Ok(None)),
            ("bytes=0-1,3-4", Ok(None)),
            ("bytes=-", Ok(None)),
            ("bytes=a-b", Ok(None)),
            ("lines=0-1", Ok(None)),
        ] {
            assert_eq!(read(text, None), expected, "{text}");
        }
        assert_eq!(read("bytes=0-0", Some("\"x\"")), Ok(Some((0, 1))));
        assert_eq!(read("bytes=0-0", Some("\"y\"")), Ok(None));
    }
}
