//! Serves shared files over HTTP.

use crate::{
    connection_limits::Slot,
    metrics::add,
    service::{AGENT, Shared},
    share::{Catalog, Item},
    tasks::lock,
};
use bytes::Bytes;
use holdfast_api::{BrokenOff, ByteRange, ReplyBody};
use holdfast_host::Stream;
use holdfast_http::rt::{HostIo, HostTimer};
use http::{HeaderValue, Method, Response, StatusCode, Uri, header, request::Parts};
use hyper::{server::conn::http1, service::service_fn};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::{
    convert::Infallible,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::mpsc;

pub(crate) const CONTENT_URN: &str = "x-gnutella-content-urn";
const NAME_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
/// Chunk size for disk reads.
const CHUNK_BYTES: u64 = 256 << 10;
const MAX_BUFFER_BYTES: usize = 16 << 10;
/// Timeout for receiving a request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a client that reads no data.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_AFTER_SECONDS: u32 = 5;

/// One client's connection. It keeps its upload slot from its first download until it closes.
struct Upload {
    shared: Arc<Shared>,
    client: Ipv4Addr,
    slot: Mutex<Option<Slot>>,
}

/// Serves the requests on a stream. `before` holds the bytes already read from it.
pub(crate) async fn serve(shared: Arc<Shared>, stream: Stream, client: Ipv4Addr, before: Bytes) {
    let io = HostIo::new(&shared.host, stream, before, WRITE_TIMEOUT).lingering();
    let timer = HostTimer::new(&shared.host);
    let upload = Arc::new(Upload {
        shared,
        client,
        slot: Mutex::default(),
    });
    let service = service_fn(move |request: http::Request<_>| {
        let upload = upload.clone();
        let head = request.into_parts().0;
        async move {
            let mut response = upload.respond(&head).await;
            response
                .headers_mut()
                .insert(header::SERVER, HeaderValue::from_static(AGENT));
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(timer)
        .header_read_timeout(HEAD_TIMEOUT)
        .auto_date_header(false)
        .title_case_headers(true)
        .half_close(true)
        .max_buf_size(MAX_BUFFER_BYTES)
        .serve_connection(io, service);
    if let Err(error) = connection.await {
        tracing::debug!(%client, %error, "Gnutella upload connection failed");
    }
}

fn find<'a>(catalog: &'a Catalog, uri: &Uri) -> Option<&'a Item> {
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    if uri.path() == "/uri-res/N2R" {
        return catalog.by_hash(decoded(uri.query()?).parse().ok()?);
    }
    let (index, name) = uri
        .path_and_query()?
        .as_str()
        .strip_prefix("/get/")?
        .split_once('/')?;
    let index = index.parse().ok()?;
    let plain = catalog.by_name(index, &decoded(name));
    plain.or_else(|| catalog.by_name(index, &decoded(&name.replace('+', " "))))
}

fn value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).expect("the text is ASCII")
}

fn empty(status: StatusCode, headers: &[(header::HeaderName, String)]) -> Response<ReplyBody> {
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = status;
    for (name, text) in headers {
        response.headers_mut().insert(name, value(text.clone()));
    }
    response
}

fn headers_of(item: &Item, length: u64, tag: String) -> [(header::HeaderName, HeaderValue); 7] {
    let name = utf8_percent_encode(&item.file.name, NAME_ESCAPES);
    [
        (header::CONTENT_LENGTH, length.into()),
        (
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        ),
        (
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        ),
        (header::ACCEPT_RANGES, HeaderValue::from_static("bytes")),
        (
            header::CONTENT_DISPOSITION,
            value(format!(
                "attachment; filename=\"{name}\"; filename*=UTF-8''{name}"
            )),
        ),
        (header::ETAG, value(tag)),
        (
            header::HeaderName::from_static(CONTENT_URN),
            value(item.file.sha1.urn()),
        ),
    ]
}

impl Upload {
    async fn respond(&self, head: &Parts) -> Response<ReplyBody> {
        let shared = &self.shared;
        if ![Method::GET, Method::HEAD].contains(&head.method) {
            return empty(
                StatusCode::METHOD_NOT_ALLOWED,
                &[(header::ALLOW, "GET, HEAD".to_owned())],
            );
        }
        let Some(item) = find(&shared.shares.catalog(), &head.uri).cloned() else {
            return empty(StatusCode::NOT_FOUND, &[]);
        };
        let size = item.file.size;
        // The file at a `/get/` path can change between two range requests of one download.
        let tag = format!("\"{}\"", item.file.sha1);
        let range = match head.headers.get(header::IF_RANGE) {
            Some(condition) if *condition != tag => ByteRange::Whole,
            _ => ByteRange::of(&head.headers, size),
        };
        let (mut response, start, end) = match range {
            ByteRange::Whole => (empty(StatusCode::OK, &[]), 0, size),
            ByteRange::Part(start, end) => {
                let range = (
                    header::CONTENT_RANGE,
                    format!("bytes {start}-{}/{size}", end - 1),
                );
                (empty(StatusCode::PARTIAL_CONTENT, &[range]), start, end)
            }
            ByteRange::Unsatisfiable => {
                let range = (header::CONTENT_RANGE, format!("bytes */{size}"));
                return empty(StatusCode::RANGE_NOT_SATISFIABLE, &[range]);
            }
        };
        let is_get = head.method == Method::GET;
        if is_get && !self.take_slot() {
            add(&shared.counters.uploads_rejected, 1);
            let retry = (header::RETRY_AFTER, RETRY_AFTER_SECONDS.to_string());
            return empty(
                StatusCode::SERVICE_UNAVAILABLE,
                &[retry, (header::CONNECTION, "close".to_owned())],
            );
        }
        // The first read also checks that the file has not changed since it was hashed.
        let Ok(chunk) = read(shared, &item, start, if is_get { end } else { start }).await else {
            return empty(StatusCode::NOT_FOUND, &[]);
        };
        response
            .headers_mut()
            .extend(headers_of(&item, end - start, tag));
        if is_get {
            *response.body_mut() = self.body(item, chunk, start, end);
        }
        response
    }

    fn take_slot(&self) -> bool {
        let mut slot = lock(&self.slot);
        *slot = slot.take().or_else(|| self.shared.slots.take(self.client));
        slot.is_some()
    }

    fn body(&self, item: Item, first: Bytes, mut at: u64, end: u64) -> ReplyBody {
        let (chunks, body) = mpsc::channel(1);
        let shared = self.shared.clone();
        self.shared.spawn("gnutella-upload", async move {
            let mut chunk = Ok(first);
            loop {
                let length = chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
                if chunks.send(chunk).await.is_err() {
                    return;
                }
                add(&shared.counters.uploaded_bytes, length);
                at += length;
                if length == 0 || at >= end {
                    return;
                }
                chunk = read(&shared, &item, at, end).await;
            }
        });
        ReplyBody::Fallible(body)
    }
}

async fn read(shared: &Shared, item: &Item, at: u64, end: u64) -> Result<Bytes, BrokenOff> {
    let length = (end - at).min(CHUNK_BYTES) as usize;
    let read = item.origin.read(shared, at, length).await;
    read.map_err(|error| {
        tracing::debug!(name = item.file.name, %error, "failed to serve Gnutella file");
        shared.shares.note_stale();
        BrokenOff
    })
}
