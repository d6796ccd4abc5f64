//! S3's operations. `rusty-s3` signs the requests and parses the responses.

mod request;

use crate::{CHUNK_BYTES, Chunk, Existing, S3Section};
use bytes::Bytes;
use holdfast_host::{Host, read_file};
use holdfast_http::{Client, ClientConfig, Response, tls::Roots};
use http::StatusCode;
use request::{Failure, Headers};
use rusty_s3::{
    Credentials, UrlStyle,
    actions::{CreateMultipartUpload, ListObjectsV2},
};
use std::{io, time::Duration};
use url::Url;

const DEFAULT_REGION: &str = "us-east-1";
const MAX_ROOTS_BYTES: u64 = 4 << 20;
/// The timeout for sending a request, with its body, and receiving the start of the response.
const HEAD_TIMEOUT: Duration = Duration::from_secs(120);
const TOTAL_TIMEOUT: Duration = Duration::from_secs(600);
/// The metadata that identifies the upload from which an object came.
const UPLOAD_HEADER: &str = "x-amz-meta-holdfast-upload";

pub(crate) struct Bucket {
    client: Client,
    bucket: rusty_s3::Bucket,
    credentials: Option<Credentials>,
}

/// A multipart upload in progress.
pub(crate) struct Multipart {
    key: String,
    upload_id: String,
    /// The value of [`UPLOAD_HEADER`].
    own_id: String,
    etags: Vec<String>,
}

fn invalid_input(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, error.to_string())
}

fn invalid_response(error: impl std::fmt::Display) -> io::Error {
    let message = format!("invalid response from the S3 endpoint: {error}");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.head.headers.get(name)?.to_str().ok()
}

async fn roots(host: &Host, section: &S3Section) -> io::Result<Roots> {
    let Some(file) = &section.roots else {
        return Ok(Roots::Bundled);
    };
    let path = file.clone();
    let read = host.blocking(move |disk| read_file(disk, &path, MAX_ROOTS_BYTES));
    let pem = read
        .await
        .map_err(|error| invalid_input(format!("s3.roots: {}: {error}", file.display())))?;
    Ok(Roots::Pem(String::from_utf8_lossy(&pem).into_owned()))
}

impl Bucket {
    pub async fn new(host: &Host, name: &str, section: &S3Section) -> io::Result<Bucket> {
        if let Err(error) = section.validate() {
            return Err(invalid_input(error.message));
        }
        let region = section.region.as_deref().unwrap_or(DEFAULT_REGION);
        let aws = format!("https://s3.{region}.amazonaws.com");
        // AWS's certificates do not cover a bucket with dots in its name.
        let style = match section.endpoint {
            None if !name.contains('.') => UrlStyle::VirtualHost,
            _ => UrlStyle::Path,
        };
        let endpoint = section.endpoint.as_ref().unwrap_or(&aws);
        let endpoint = format!("{}/", endpoint.trim_end_matches('/'));
        let endpoint = Url::parse(&endpoint).map_err(invalid_input)?;
        let bucket = rusty_s3::Bucket::new(endpoint, style, name.to_owned(), region.to_owned());

        let keys = section.access_key_id.as_ref();
        let keys = keys.zip(section.secret_access_key.as_ref());
        let credentials = keys.map(|(id, secret)| match &section.session_token {
            Some(token) => Credentials::new_with_token(id, secret, token),
            None => Credentials::new(id, secret),
        });

        let mut config = ClientConfig {
            accept_encoding: "identity".to_owned(),
            ..ClientConfig::default()
        };
        config.timeouts.head = HEAD_TIMEOUT;
        config.timeouts.total = TOTAL_TIMEOUT;
        let client = Client::new(host, config, &roots(host, section).await?);
        Ok(Bucket {
            client: client.map_err(invalid_input)?,
            bucket: bucket.map_err(invalid_input)?,
            credentials,
        })
    }

    pub fn name(&self) -> &str {
        self.bucket.name()
    }

    pub async fn read(&self, key: &str, offset: u64, version: Option<&str>) -> io::Result<Chunk> {
        let action = self.bucket.get_object(self.credentials.as_ref(), key);
        let range = format!("bytes={offset}-{}", offset + CHUNK_BYTES as u64 - 1);
        let mut headers = vec![("range", range)];
        headers.extend(version.map(|etag| ("if-match", etag.to_owned())));
        let response = match self.send(action, headers, Bytes::new()).await {
            Ok(response) => response,
            Err(failure) => return read_failure(failure, offset),
        };

        let object_bytes = match response.head.status {
            StatusCode::PARTIAL_CONTENT => header(&response, "content-range")
                .and_then(|range| range.strip_prefix(&format!("bytes {offset}-")))
                .and_then(|rest| rest.split_once('/')?.1.parse().ok()),
            _ => (offset == 0).then_some(response.body.len() as u64),
        };
        Ok(Chunk {
            object_bytes: object_bytes.ok_or_else(|| invalid_response("wrong Content-Range"))?,
            version: header(&response, "etag").map(str::to_owned),
            bytes: response.body,
        })
    }

    pub async fn put(&self, key: &str, bytes: Bytes, existing: Existing) -> io::Result<()> {
        let action = self.bucket.put_object(self.credentials.as_ref(), key);
        let mut headers = vec![request::checksum(&bytes)];
        if existing == Existing::Keep {
            headers.push(("if-none-match", "*".to_owned()));
        }
        match self.send(action, headers, bytes).await {
            Ok(_) => Ok(()),
            Err(failure) if failure.status == Some(StatusCode::PRECONDITION_FAILED) => {
                Err(io::ErrorKind::AlreadyExists.into())
            }
            Err(failure) => Err(failure.into()),
        }
    }

    pub async fn delete(&self, key: &str) -> io::Result<()> {
        let action = self.bucket.delete_object(self.credentials.as_ref(), key);
        match self.send(action, Headers::new(), Bytes::new()).await {
            Err(failure) if failure.code != "NoSuchKey" => Err(failure.into()),
            _ => Ok(()),
        }
    }

    /// Returns the keys with a prefix, without that prefix.
    pub async fn list(&self, prefix: &str, after: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let mut token: Option<String> = None;
        loop {
            let mut action = self.bucket.list_objects_v2(self.credentials.as_ref());
            action.with_prefix(prefix);
            match token.take() {
                Some(token) => action.with_continuation_token(token),
                None if after.is_empty() => {}
                None => action.with_start_after(format!("{prefix}{after}")),
            }
            let response = self.send(action, Headers::new(), Bytes::new()).await?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&response.body));
            let page = page.map_err(invalid_response)?;

            let keys = page.contents.iter().map(|object| &object.key);
            names.extend(keys.filter_map(|key| Some(key.strip_prefix(prefix)?.to_owned())));
            token = page.next_continuation_token.filter(|next| !next.is_empty());
            if token.is_none() {
                return Ok(names);
            }
        }
    }

    pub async fn begin(&self, key: &str, own_id: &str) -> io::Result<Multipart> {
        let credentials = self.credentials.as_ref();
        let action = self.bucket.create_multipart_upload(credentials, key);
        let headers = vec![(UPLOAD_HEADER, own_id.to_owned())];
        let response = self.send(action, headers, Bytes::new()).await?;
        let begun = CreateMultipartUpload::parse_response(&String::from_utf8_lossy(&response.body));
        Ok(Multipart {
            key: key.to_owned(),
            upload_id: begun.map_err(invalid_response)?.upload_id().to_owned(),
            own_id: own_id.to_owned(),
            etags: Vec::new(),
        })
    }

    pub async fn put_part(&self, upload: &mut Multipart, bytes: Bytes) -> io::Result<()> {
        let credentials = self.credentials.as_ref();
        let number = upload.etags.len() as u16 + 1;
        let action = self
            .bucket
            .upload_part(credentials, &upload.key, number, &upload.upload_id);
        let headers = vec![request::checksum(&bytes)];
        let response = self.send(action, headers, bytes).await?;
        let etag = header(&response, "etag").ok_or_else(|| invalid_response("no ETag"))?;
        upload.etags.push(etag.to_owned());
        Ok(())
    }

    pub async fn complete(&self, upload: &Multipart) -> io::Result<()> {
        let credentials = self.credentials.as_ref();
        let action = || {
            let etags = upload.etags.iter().map(String::as_str).collect::<Vec<_>>();
            self.bucket.complete_multipart_upload(
                credentials,
                &upload.key,
                &upload.upload_id,
                etags.into_iter(),
            )
        };
        let body = action()
            .body()
            .map_err(|_| invalid_response("an ETag that XML cannot hold"))?
            .into();
        let failure = match self.send(action(), Headers::new(), body).await {
            Ok(_) => return Ok(()),
            Err(failure) if failure.code == "NoSuchUpload" => failure,
            Err(failure) => return Err(failure.into()),
        };

        // An earlier attempt may have succeeded although its response was lost.
        let action = self.bucket.head_object(credentials, &upload.key);
        match self.send(action, Headers::new(), Bytes::new()).await {
            Ok(found) if header(&found, UPLOAD_HEADER) == Some(&upload.own_id) => Ok(()),
            _ => Err(failure.into()),
        }
    }

    pub async fn abort(&self, upload: &Multipart) -> io::Result<()> {
        let credentials = self.credentials.as_ref();
        let action =
            self.bucket
                .abort_multipart_upload(credentials, &upload.key, &upload.upload_id);
        match self.send(action, Headers::new(), Bytes::new()).await {
            Err(failure) if failure.code != "NoSuchUpload" => Err(failure.into()),
            _ => Ok(()),
        }
    }
}

fn read_failure(failure: Failure, offset: u64) -> io::Result<Chunk> {
    match failure.status {
        // An empty object has no first byte.
        Some(StatusCode::RANGE_NOT_SATISFIABLE) if offset == 0 => Ok(Chunk::default()),
        Some(StatusCode::PRECONDITION_FAILED) => Err(io::Error::other(
            "the object was replaced while it was being read",
        )),
        _ => Err(failure.into()),
    }
}
