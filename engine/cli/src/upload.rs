//! Sends a file as the body of a request.

use super::{Connection, Failure};
use crate::{os::files::read_input, progress::with_spinner};
use bytes::Bytes;
use holdfast_api::{client::decode, percent_encode};
use holdfast_client::{Call, Effect};
use holdfast_host::Host;
use http::Method;
use serde::de::DeserializeOwned;
use std::{path::Path, time::Duration};

/// Maximum size of a file that a command reads.
const MAX_FILE_BYTES: u64 = 512 << 20;
/// Timeout for a node to process a file.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Returns a failure prefixed with the file name.
pub fn about(file: &Path, reason: impl std::fmt::Display) -> Failure {
    Failure::Incomplete(format!("{}: {reason}", file.display()))
}

/// Posts a file with the parameters that have a value. The request is idempotent.
pub async fn upload<T: DeserializeOwned>(
    host: &Host,
    connection: &Connection,
    file: &Path,
    path: &str,
    parameters: &[(&str, Option<&str>)],
) -> Result<T, Failure> {
    let bytes = read_input(file, MAX_FILE_BYTES).map_err(|error| about(file, error))?;
    let posted = post(host, connection, (bytes, None), path, parameters);
    with_spinner(format!("importing {}", file.display()), posted).await
}

/// Like `upload`, for bytes with an optional media type.
pub async fn post<T: DeserializeOwned>(
    host: &Host,
    connection: &Connection,
    (bytes, media_type): (Vec<u8>, Option<&str>),
    path: &str,
    parameters: &[(&str, Option<&str>)],
) -> Result<T, Failure> {
    let pairs = parameters.iter().filter_map(|(name, value)| {
        Some(format!("{name}={}", percent_encode((*value)?.as_bytes())))
    });
    let target = format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"));
    let call = Call {
        body: Bytes::from(bytes).into(),
        headers: Vec::from_iter(
            media_type.map(|text| (http::header::CONTENT_TYPE, text.to_owned())),
        ),
        ..Call::new(Method::POST, target.trim_end_matches('?'), Effect::Command)
    };
    Ok(decode(
        &connection
            .client_for(host, Some(TIMEOUT))
            .await?
            .once(call)
            .await?,
    )?)
}
