//! Fetches ranges of a file from one source over HTTP.

use super::plan::SourceError;
use crate::{
    names::printable,
    push,
    search::Source,
    service::{AGENT, Shared},
    tasks::AbortOnDrop,
    upload::CONTENT_URN,
};
use bytes::{Buf, Bytes};
use holdfast_api::percent_encode;
use holdfast_gnutella::Sha1;
use holdfast_host::{Moment, Stream};
use holdfast_http::rt::HostIo;
use holdfast_planted::planted;
use http::{HeaderMap, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Empty};
use hyper::{body::Incoming, client::conn::http1};
use std::{fmt::Display, sync::Arc, time::Duration};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout for a source that sends no data.
const SILENCE: Duration = Duration::from_secs(20);
/// Minimum transfer rate of a source, in bytes per second.
const MIN_RATE: u64 = 1024;
/// Minimum retry delay for a busy source.
const MIN_BUSY_SECONDS: u64 = 1;
/// Retry delay for a busy source that names none.
const DEFAULT_BUSY_SECONDS: u64 = 10;
/// Maximum retry delay for a busy source.
const MAX_BUSY_SECONDS: u64 = 60;
const MAX_BUFFER_BYTES: usize = 128 << 10;

fn failed(reason: impl Display) -> SourceError {
    SourceError::Failed(printable(&reason.to_string()))
}

struct Connection {
    sender: http1::SendRequest<Empty<Bytes>>,
    _driver: AbortOnDrop,
}

/// A response body that holds the bytes of the file from `at` to `end`.
struct Flow {
    body: Incoming,
    buffered: Bytes,
    at: u64,
    end: u64,
}

/// The HTTP client for one source. Between chunks it keeps the connection, and any response body with more data than
/// was requested.
pub(super) struct Fetcher {
    shared: Arc<Shared>,
    hash: Sha1,
    source: Source,
    connection: Option<Connection>,
    flow: Option<Flow>,
    /// Whether to request the file by name, because the source cannot look it up by hash.
    requests_by_name: bool,
}

impl Fetcher {
    pub fn new(shared: Arc<Shared>, hash: Sha1, source: Source) -> Fetcher {
        Fetcher {
            shared,
            hash,
            source,
            connection: None,
            flow: None,
            requests_by_name: false,
        }
    }

    /// Fetches the bytes from `start` to `end` of a file of `size` bytes.
    pub async fn fetch(
        &mut self,
        (start, end): (u64, u64),
        size: u64,
    ) -> Result<Bytes, SourceError> {
        let host = self.shared.host.clone();
        let mut chunk = Vec::with_capacity((end - start) as usize);
        let mut began: Option<Moment> = None;
        let mut received: u64 = 0;
        while (chunk.len() as u64) < end - start {
            let next = start + chunk.len() as u64;
            let mut flow = match self.flow.take() {
                Some(flow) if (flow.at..flow.end).contains(&next) => flow,
                other => {
                    self.connection.take_if(|_| other.is_some());
                    self.request(next, end, size).await?
                }
            };
            let allowed = SILENCE + Duration::from_secs(received / MIN_RATE);
            if host.now().since(*began.get_or_insert(host.now())) > allowed {
                return Err(failed("transfer too slow"));
            }
            if flow.buffered.is_empty() {
                let frame = host
                    .timeout(SILENCE, flow.body.frame())
                    .await
                    .map_err(|_| failed("read timed out"))?;
                let frame = frame
                    .and_then(Result::ok)
                    .ok_or_else(|| failed("response truncated"))?;
                flow.buffered = frame.into_data().unwrap_or_default();
                received += flow.buffered.len() as u64;
            }
            let length = (flow.buffered.len() as u64).min(flow.end.min(end) - flow.at) as usize;
            let skipped = (next - flow.at).min(length as u64) as usize;
            chunk.extend_from_slice(&flow.buffered[skipped..length]);
            flow.buffered.advance(length);
            flow.at += length as u64;
            self.flow = (flow.at < flow.end).then_some(flow);
        }
        Ok(chunk.into())
    }

    async fn request(&mut self, start: u64, end: u64, size: u64) -> Result<Flow, SourceError> {
        loop {
            let was_open = self.connection.is_some();
            let response = match self.exchange(start, end).await {
                // The source may have closed a connection that was idle.
                Err(_) if was_open => continue,
                result => result?,
            };
            if !self.requests_by_name && matches!(response.status().as_u16(), 400 | 404 | 501) {
                self.requests_by_name = true;
                continue;
            }
            return self.accept(response, start, size);
        }
    }

    async fn exchange(&mut self, start: u64, end: u64) -> Result<Response<Incoming>, SourceError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => connect(&self.shared, &self.source).await?,
        };
        let target = if self.requests_by_name {
            format!(
                "/get/{}/{}",
                self.source.index,
                percent_encode(self.source.name.as_bytes()).replace('/', "%2F")
            )
        } else {
            format!("/uri-res/N2R?{}", self.hash.urn())
        };
        let request = Request::get(target)
            .header(header::HOST, self.source.address.to_string())
            .header(header::USER_AGENT, AGENT)
            .header(header::RANGE, format!("bytes={start}-{}", end - 1))
            .body(Empty::new())
            .map_err(failed)?;
        let sender = &mut connection.sender;
        let pending = self.shared.host.timeout(SILENCE, async {
            sender.ready().await?;
            sender.send_request(request).await
        });
        let response = pending
            .await
            .map_err(|_| failed("request timed out"))?
            .map_err(failed)?;
        self.connection = Some(connection);
        Ok(response)
    }

    /// Validates a response head and determines which range of the file the body holds.
    fn accept(
        &self,
        response: Response<Incoming>,
        start: u64,
        size: u64,
    ) -> Result<Flow, SourceError> {
        let (head, body) = response.into_parts();
        let number = |name| text(&head.headers, name)?.parse::<u64>().ok();
        let range = text(&head.headers, "content-range")
            .map(content_range)
            .unwrap_or_default();
        let (span, total) = match head.status {
            StatusCode::OK if planted!("whole-taken-for-range") => (Some((start, size)), None),
            StatusCode::OK if range.0.is_none() => (Some((0, size)), number("content-length")),
            StatusCode::OK | StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE => {
                range
            }
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                return Err(SourceError::Busy(Duration::from_secs(
                    number("retry-after")
                        .unwrap_or(DEFAULT_BUSY_SECONDS)
                        .clamp(MIN_BUSY_SECONDS, MAX_BUSY_SECONDS),
                )));
            }
            status if status.is_server_error() => {
                return Err(failed(format_args!("responded with status {status}")));
            }
            status => return Err(SourceError::Gone(format!("responded with status {status}"))),
        };
        let reported = text(&head.headers, CONTENT_URN).and_then(|urn| urn.parse::<Sha1>().ok());
        if reported.is_some_and(|reported| reported != self.hash) {
            return Err(SourceError::Gone(
                "offered a file with a different hash".to_owned(),
            ));
        }
        if let Some(total) = total.filter(|total| *total != size) {
            return Err(SourceError::Size(total));
        }
        match span.filter(|(at, end)| head.status.is_success() && (*at..*end).contains(&start)) {
            Some((at, end)) => Ok(Flow {
                body,
                buffered: Bytes::new(),
                at,
                end,
            }),
            None => Err(failed("did not return the requested range")),
        }
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Parses `bytes 0-9/100` into a range and a total. Old servents send `bytes=`.
fn content_range(text: &str) -> (Option<(u64, u64)>, Option<u64>) {
    let text = text
        .trim_start_matches("bytes")
        .trim_start_matches([' ', '=']);
    let (span, total) = text.split_once('/').unwrap_or((text, ""));
    let span = span.split_once('-').and_then(|(first, last)| {
        Some((
            first.parse().ok()?,
            last.parse::<u64>().ok()?.checked_add(1)?,
        ))
    });
    (span, total.parse().ok())
}

/// Connects to a source, falling back to a push request if it is unreachable.
async fn reach(shared: &Shared, source: &Source) -> Result<Stream, SourceError> {
    let mut direct = "source is firewalled".to_owned();
    if source.is_reachable {
        let call = shared.host.network.connect(source.address.into());
        direct = match shared.host.timeout(CONNECT_TIMEOUT, call).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "connection timed out".to_owned(),
        };
    }
    push::request(shared, source)
        .await
        .map_err(|reason| failed(format_args!("{direct}, and {reason}")))
}

async fn connect(shared: &Shared, source: &Source) -> Result<Connection, SourceError> {
    let io = HostIo::new(
        &shared.host,
        reach(shared, source).await?,
        Bytes::new(),
        SILENCE,
    );
    let mut builder = http1::Builder::new();
    builder
        .title_case_headers(true)
        .max_buf_size(MAX_BUFFER_BYTES)
        .allow_obsolete_multiline_headers_in_responses(true);
    let (sender, connection) = builder.handshake(io).await.map_err(failed)?;
    // Errors are reported through the sender and the body.
    let driver = shared
        .host
        .spawn("gnutella-fetch", async move { drop(connection.await) });
    Ok(Connection {
        sender,
        _driver: AbortOnDrop(driver),
    })
}
