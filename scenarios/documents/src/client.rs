//! Common client code of the full lane: the document, message framing, and the final read.

use bytes::Bytes;
use holdfast_api::ProblemKind;
use holdfast_client::{Client, ClientConfig};
use holdfast_crdt::{put_buffer, put_number};
use holdfast_documents::api::{Get, GetRequest};
use holdfast_harness::cluster::{CLIENT_PORT, name};
use holdfast_host::Host;
use serde_json::{Map, Value};
use std::time::Duration;

/// The timeout for one connection attempt or request.
pub(super) const ATTEMPT: Duration = Duration::from_secs(2);
pub(super) const NOTES: &str = "notes";

pub(super) fn message(kind: &[u8], body: &[u8]) -> Bytes {
    let mut out = kind.to_vec();
    put_buffer(&mut out, body);
    out.into()
}

/// Returns an awareness message with one client's state, which is JSON.
pub(super) fn awareness(client: u64, clock: u64, state: &str) -> Bytes {
    let mut entries = vec![1];
    put_number(&mut entries, client);
    put_number(&mut entries, clock);
    put_buffer(&mut entries, state.as_bytes());
    message(&[1], &entries)
}

/// Reads a document after the last fault.
pub(super) async fn read(
    host: &Host,
    node: u32,
    document: &str,
) -> Result<Map<String, Value>, (&'static str, String)> {
    let config = ClientConfig::new(vec![format!("{}:{CLIENT_PORT}", name(node))]);
    let request = GetRequest {
        name: document.to_owned(),
        consistency: Default::default(),
        version: None,
    };
    match Client::new(host, config).ask::<Get>(&request).await {
        Ok(reply) => Ok(reply.content),
        Err(error) if error.problem_kind() == Some(ProblemKind::NotFound) => Ok(Map::new()),
        Err(error) => Err((
            "liveness",
            format!("expected to read the document long after the last fault, got: {error}"),
        )),
    }
}
