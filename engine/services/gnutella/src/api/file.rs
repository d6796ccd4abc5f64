//! The endpoint that serves the file of a finished download.

use super::{READS, hash_of, service};
use crate::download::read_part;
use holdfast_api::{
    BrokenOff, Problem, ProblemKind as P, Query, ReplyBody,
    table::{
        Access, Call, Effect, Head, Kind, Operation, Parameter, ParameterLocation, Path, Reply,
    },
};
use holdfast_gnutella::Sha1;
use holdfast_host::Entry;
use http::{HeaderValue, Method, Response, header};
use std::{path::PathBuf, time::Duration};
use tokio::sync::mpsc;

const CHUNK_BYTES: u64 = 256 << 10;
/// Timeout for writing one chunk to the client.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const PATHS: &[Path] = &[Path {
    template: "/v1/gnutella/downloads/{hash}/file",
    label: "gnutella",
    parameters: &[Parameter {
        name: "hash",
        location: ParameterLocation::Path,
        kind: Kind::Text,
        about: "The SHA-1 of the file.",
    }],
    operations: &[Operation {
        method: Method::GET,
        head: Head::No,
        id: "gnutellaFile",
        summary: "Read the file of a completed download",
        access: Access::Scope(READS),
        effect: Effect::Read,
        parameters: &[],
        types: None,
        request: None,
        reply: Reply::text("application/octet-stream", "The file's contents."),
        errors: &[&[P::NotFound, P::WrongStatus, P::Overloaded]],
        run: |call| Box::pin(send(call)),
    }],
}];

/// Returns the URL path of a finished download's file.
pub fn file_path(hash: Sha1) -> String {
    format!("/v1/gnutella/downloads/{hash}/file")
}

async fn send(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let node = service(call.parts)?;
    let status =
        node.download_status(hash_of(&String::from_utf8_lossy(&call.path.get("hash")))?)?;
    let path = PathBuf::from(
        status
            .path
            .ok_or_else(|| Problem::new(P::WrongStatus, "the download is not complete"))?,
    );
    let host = node.shared().host.clone();
    let owned_path = path.clone();
    let Ok(Entry::File { bytes, .. }) = host.blocking(move |disk| disk.describe(&owned_path)).await
    else {
        return Err(Problem::new(
            P::NotFound,
            "the file is no longer on the node: download it again",
        ));
    };
    let listener = call.backend.listeners.admit()?;
    let (chunks, body) = mpsc::channel(2);
    node.shared().spawn("gnutella-file", async move {
        let _listener = listener;
        for start in (0..bytes).step_by(CHUNK_BYTES as usize) {
            let path = path.clone();
            let span = (start, bytes.min(start + CHUNK_BYTES));
            let chunk = host
                .blocking(move |disk| read_part(disk, &path, span))
                .await;
            let sent = host.timeout(
                WRITE_TIMEOUT,
                chunks.send(chunk.map(Into::into).map_err(|_| BrokenOff)),
            );
            if !matches!(sent.await, Ok(Ok(()))) {
                return;
            }
        }
    });
    let mut response = Response::new(ReplyBody::Fallible(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_LENGTH, bytes.into());
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    Ok(response)
}
