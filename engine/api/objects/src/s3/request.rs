//! Signs, sends and retries one request.

use super::{Bucket, header};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use holdfast_http::{BodyPolicy, Request, Response};
use http::{Method, StatusCode};
use md5::{Digest, Md5};
use rusty_s3::S3Action;
use std::{io, time::Duration};
use url::Url;

const MAX_ATTEMPTS: u32 = 6;
/// The delay before the second attempt. It doubles each time.
const FIRST_BACKOFF: Duration = Duration::from_millis(200);
/// The validity of a signature, which covers all attempts.
const VALIDITY: Duration = Duration::from_secs(3600);
const MAX_RESPONSE_BYTES: u64 = 32 << 20;
/// The errors that AWS asks clients to retry, besides those with status 5xx.
const TRANSIENT_CODES: [&str; 6] = [
    "BadDigest",
    "ConditionalRequestConflict",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "SlowDown",
];

/// Header names in lower case, with their values.
pub(super) type Headers = Vec<(&'static str, String)>;

/// Returns the header with which the server verifies a body.
pub(super) fn checksum(body: &[u8]) -> (&'static str, String) {
    ("content-md5", BASE64.encode(Md5::digest(body)))
}

/// A failed request. It never contains the URL, whose query holds the signature.
#[derive(Debug)]
pub(super) struct Failure {
    /// `None` if there was no response.
    pub status: Option<StatusCode>,
    /// S3's error code, or an empty string.
    pub code: String,
    message: String,
    is_transient: bool,
}

/// Returns the text of the first element with this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0)
}

impl Failure {
    fn of(method: &Method, response: &Response) -> Option<Failure> {
        let status = response.head.status;
        if status.is_success() && method != Method::POST {
            return None;
        }
        // Completing an upload sends its status early, and reports an error in the body.
        let body = String::from_utf8_lossy(&response.body);
        if status.is_success() && !body.contains("<Error>") {
            return None;
        }

        let code = element(&body, "Code").unwrap_or_default();
        let mut message = match element(&body, "Message") {
            Some(text) => format!("{code:.100}: {text:.300}"),
            None => format!("HTTP status {status}"),
        };
        if let Some(region) = header(response, "x-amz-bucket-region")
            && [StatusCode::MOVED_PERMANENTLY, StatusCode::BAD_REQUEST].contains(&status)
        {
            message += &format!(" (the bucket is in {region}; set AWS_REGION or s3.region)");
        }
        let is_permanent = [
            StatusCode::NOT_IMPLEMENTED,
            StatusCode::INSUFFICIENT_STORAGE,
        ];
        Some(Failure {
            status: Some(status),
            code: code.to_owned(),
            message,
            is_transient: TRANSIENT_CODES.contains(&code)
                || status == StatusCode::TOO_MANY_REQUESTS
                || status.is_server_error() && !is_permanent.contains(&status),
        })
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> io::Error {
        let kind = if failure.code == "NoSuchKey" {
            io::ErrorKind::NotFound
        } else {
            match failure.status {
                Some(StatusCode::FORBIDDEN) => io::ErrorKind::PermissionDenied,
                Some(StatusCode::INSUFFICIENT_STORAGE) => io::ErrorKind::StorageFull,
                _ => io::ErrorKind::Other,
            }
        };
        io::Error::new(kind, failure.message)
    }
}

impl Bucket {
    /// Returns a successful response. Every action is safe to retry.
    pub(super) fn send<'s, 'a, A: S3Action<'a>>(
        &'s self,
        mut action: A,
        headers: Headers,
        body: Bytes,
    ) -> impl Future<Output = Result<Response, Failure>> + use<'s, A> {
        for (name, value) in &headers {
            action.headers_mut().insert(*name, value.clone());
        }
        let now = self.client.host().unix_time().as_nanos();
        let now = jiff::Timestamp::from_nanosecond(now.into()).expect("64 bits are in range");
        let url = action.sign_with_time(VALIDITY, &now);
        self.send_signed(A::METHOD, url, headers, body)
    }

    async fn send_signed(
        &self,
        method: rusty_s3::Method,
        url: Url,
        headers: Headers,
        body: Bytes,
    ) -> Result<Response, Failure> {
        let method = method.to_str().parse().expect("a standard method");
        let mut request = Request::new(method, url).body(body);
        for (name, value) in &headers {
            let added = request.header(name, value);
            request = added.expect("the value is our own, or came from a header");
        }

        let mut attempt = 1;
        loop {
            let mut failure = match self.attempt(&request).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            if !failure.is_transient || attempt == MAX_ATTEMPTS {
                if failure.status == Some(StatusCode::FORBIDDEN) && self.credentials.is_none() {
                    failure.message += " (set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)";
                }
                return Err(failure);
            }
            tracing::debug!(attempt, error = failure.message, "retrying an S3 request");
            let backoff = FIRST_BACKOFF * (1 << (attempt - 1));
            self.client.host().sleep(backoff).await;
            attempt += 1;
        }
    }

    async fn attempt(&self, request: &Request) -> Result<Response, Failure> {
        let collect = |_: &_| BodyPolicy::Collect {
            max: MAX_RESPONSE_BYTES,
        };
        let response = self.client.send(request, &collect).await;
        let response = response.map_err(|error| Failure {
            status: None,
            code: String::new(),
            message: format!("{}: {error}", request.url.origin().ascii_serialization()),
            is_transient: error.is_transient(),
        })?;
        Failure::of(&request.method, &response).map_or(Ok(response), Err)
    }
}
