//! An S3 server with one bucket. It fails before and after executing requests, and has outages and times without space.

use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_api::{Handler, ReplyBody};
use holdfast_harness::mock;
use holdfast_host::BoxFuture;
use holdfast_objects::S3Section;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::{Request, Response, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use md5::{Digest, Md5};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The [`Domain::Workload`] RNG stream of the server's failures.
const FAILURES: u64 = 1 << 51;
/// Far below AWS's 1,000, so that most listings have several pages.
const PAGE_KEYS: usize = 7;
const MIN_PART_BYTES: usize = 5 << 20;
const METADATA: &str = "x-amz-meta-holdfast-upload";
const NAMESPACE: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

type Query = BTreeMap<String, String>;
/// A status and an error code.
pub type Error = (u16, &'static str);

/// A stored object.
#[derive(Clone, Default)]
pub struct Object {
    /// Its content.
    pub bytes: Bytes,
    etag: String,
    metadata: String,
}

/// The contents and the failures of the server.
pub struct State {
    rng: SeededRng,
    /// The probability that a request fails before it is executed, and again after.
    pub failure_chance: f64,
    /// The error of the current outage, and its end.
    outage: Option<(Error, Duration)>,
    /// Whether reads of data files fail as if the store had lost them.
    pub hides_data_files: bool,
    /// The objects by key.
    pub objects: BTreeMap<String, Object>,
    /// The metadata and the parts of each multipart upload.
    pub uploads: BTreeMap<String, (String, BTreeMap<u32, Bytes>)>,
    last_id: u64,
}

/// A handle to the server.
#[derive(Clone)]
pub struct Bucket {
    world: World,
    state: Arc<Mutex<State>>,
}

/// Returns the configuration with which a client reaches the server.
pub fn section() -> S3Section {
    S3Section {
        endpoint: Some("http://bucket:80".to_owned()),
        access_key_id: Some("key".to_owned()),
        secret_access_key: Some("secret".to_owned()),
        ..S3Section::default()
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    head.headers.get(name)?.to_str().ok()
}

fn reply(status: u16, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Response<ReplyBody> {
    let response = headers
        .iter()
        .fold(Response::builder(), |response, (name, value)| {
            response.header(*name, *value)
        });
    let response = response.status(status).body(ReplyBody::full(body.into()));
    response.expect("a valid response")
}

impl Bucket {
    /// Serves until the simulation ends. Failures end with the plan's faults.
    pub fn start(world: &World, failure_chance: f64) -> Bucket {
        let state = State {
            rng: SeededRng::new(world.plan().seed, Domain::Workload, FAILURES),
            failure_chance,
            outage: None,
            hides_data_files: false,
            objects: BTreeMap::new(),
            uploads: BTreeMap::new(),
            last_id: 0,
        };
        let bucket = Bucket {
            world: world.clone(),
            state: Arc::new(Mutex::new(state)),
        };

        let handler = Arc::new(bucket.clone());
        drop(world.client("bucket", |host| mock::serve(host, handler)));
        bucket
    }

    /// Locks its state.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Rejects all requests, or with status 507 all writes, for some time.
    pub fn start_outage(&self, error: Error, duration: Duration) {
        self.lock().outage = Some((error, self.world.now() + duration));
    }

    fn respond(&self, head: &Parts, body: Bytes) -> Result<Response<ReplyBody>, Error> {
        let now = self.world.now();
        let state = &mut *self.lock();
        let is_write = head.method == "PUT" || head.method == "POST";
        let chance = if now < self.world.horizon() {
            state.failure_chance
        } else {
            0.0
        };
        // Timed outages rarely begin between a data file and its commit.
        if is_write && head.uri.path().ends_with(".json") && state.rng.chance(2.0 * chance) {
            return Err((403, "QuotaExceeded"));
        }
        if let Some((error, until)) = state.outage
            && now < until
            && (is_write || error.0 != 507)
        {
            return Err(error);
        }
        if state.rng.chance(chance) {
            return Err(match head.method.as_str() {
                "POST" if header(head, METADATA).is_none() => (200, "InternalError"),
                _ if head.headers.contains_key("if-none-match") => {
                    (409, "ConditionalRequestConflict")
                }
                _ => (503, "SlowDown"),
            });
        }

        let response = state.execute(head, body)?;
        if state.rng.chance(chance) {
            return Err((500, "InternalError"));
        }
        Ok(response)
    }
}

impl State {
    fn execute(&mut self, head: &Parts, body: Bytes) -> Result<Response<ReplyBody>, Error> {
        let query = url::form_urlencoded::parse(head.uri.query().unwrap_or("").as_bytes());
        let query: Query = query.into_owned().collect();
        let key = head
            .uri
            .path()
            .strip_prefix("/lake/")
            .ok_or((404, "NoSuchBucket"))?;
        if !query.contains_key("X-Amz-Signature") {
            return Err((403, "AccessDenied"));
        }
        if head.method == "PUT"
            && header(head, "content-md5") != Some(&BASE64.encode(&Md5::digest(&body)))
        {
            return Err((400, "InvalidDigest"));
        }
        if query.contains_key("uploads") || query.contains_key("uploadId") {
            return self.multipart(head, key, &query, body);
        }

        match head.method.as_str() {
            "GET" if key.is_empty() => return Ok(self.list(&query)),
            "GET" | "HEAD" => return self.read(head, key),
            "PUT"
                if header(head, "if-none-match") == Some("*") && self.objects.contains_key(key) =>
            {
                return Err((412, "PreconditionFailed"));
            }
            "PUT" => self.store(key, body, String::new()),
            "DELETE" => drop(self.objects.remove(key)),
            _ => return Err((405, "MethodNotAllowed")),
        }
        Ok(reply(200, &[], ""))
    }

    fn store(&mut self, key: &str, bytes: Bytes, metadata: String) {
        self.last_id += 1;
        let etag = format!("\"{}\"", self.last_id);
        self.objects.insert(
            key.to_owned(),
            Object {
                bytes,
                etag,
                metadata,
            },
        );
    }

    fn read(&self, head: &Parts, key: &str) -> Result<Response<ReplyBody>, Error> {
        let is_hidden = self.hides_data_files && !key.contains("_delta_log");
        let object = self.objects.get(key).filter(|_| !is_hidden);
        let object = object.ok_or((404, "NoSuchKey"))?;
        if header(head, "if-match").is_some_and(|etag| etag != object.etag) {
            return Err((412, "PreconditionFailed"));
        }
        let Some(range) = header(head, "range") else {
            return Ok(reply(200, &[(METADATA, &object.metadata)], ""));
        };
        let bounds = range
            .strip_prefix("bytes=")
            .and_then(|range| range.split_once('-'));
        let bounds = bounds.and_then(|(first, last)| first.parse().ok().zip(last.parse().ok()));
        let length = object.bytes.len();
        let (first, last): (usize, usize) = bounds
            .filter(|(first, _)| *first < length)
            .ok_or((416, "InvalidRange"))?;
        let last = last.min(length - 1);
        let range = format!("bytes {first}-{last}/{length}");
        let headers = [("content-range", &*range), ("etag", &object.etag)];
        Ok(reply(206, &headers, object.bytes.slice(first..=last)))
    }

    fn list(&self, query: &Query) -> Response<ReplyBody> {
        let parameter = |name: &str| query.get(name).map_or("", String::as_str);
        let after = parameter("continuation-token").max(parameter("start-after"));
        let keys = self.objects.keys();
        let keys = keys.filter(|key| key.starts_with(parameter("prefix")) && key.as_str() > after);
        let keys = Vec::from_iter(keys.take(PAGE_KEYS + 1));

        let mut xml = format!("<ListBucketResult {NAMESPACE}><EncodingType>url</EncodingType>");
        for key in keys.iter().take(PAGE_KEYS) {
            xml += &format!(
                "<Contents><Key>{key}</Key><LastModified>2027-01-01T00:00:00.000Z</LastModified><Size>{}</Size></Contents>",
                self.objects[*key].bytes.len()
            );
        }
        if keys.len() > PAGE_KEYS {
            let last = keys[PAGE_KEYS - 1];
            xml += &format!(
                "<IsTruncated>true</IsTruncated><NextContinuationToken>{last}</NextContinuationToken>"
            );
        }
        reply(200, &[], xml + "</ListBucketResult>")
    }

    fn multipart(
        &mut self,
        head: &Parts,
        key: &str,
        query: &Query,
        body: Bytes,
    ) -> Result<Response<ReplyBody>, Error> {
        let Some(id) = query.get("uploadId") else {
            self.last_id += 1;
            let id = self.last_id.to_string();
            let xml = format!(
                "<InitiateMultipartUploadResult {NAMESPACE}><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"
            );
            let metadata = header(head, METADATA).unwrap_or("").to_owned();
            self.uploads.insert(id, (metadata, BTreeMap::new()));
            return Ok(reply(200, &[], xml));
        };
        let (metadata, parts) = self.uploads.get_mut(id).ok_or((404, "NoSuchUpload"))?;
        if head.method == "PUT" {
            let number = query
                .get("partNumber")
                .and_then(|number| number.parse().ok());
            let number = number.ok_or((400, "InvalidArgument"))?;
            parts.insert(number, body);
            return Ok(reply(200, &[("etag", &format!("part{number}"))], ""));
        }

        if head.method == "POST" {
            let listed = String::from_utf8_lossy(&body);
            if !parts
                .keys()
                .all(|number| listed.contains(&format!("part{number}<")))
            {
                return Err((400, "InvalidPart"));
            }
            if parts
                .values()
                .rev()
                .skip(1)
                .any(|part| part.len() < MIN_PART_BYTES)
            {
                return Err((400, "EntityTooSmall"));
            }
            let bytes = Vec::from_iter(parts.values().cloned()).concat();
            let metadata = metadata.clone();
            self.store(key, bytes.into(), metadata);
        }
        self.uploads.remove(id);
        Ok(reply(200, &[], ""))
    }
}

impl Handler for Bucket {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let response = match body.collect().await {
                Ok(body) => self.respond(&head, body.to_bytes()),
                Err(_) => Err((400, "IncompleteBody")),
            };
            response.unwrap_or_else(|(status, code)| {
                let xml = format!("<Error><Code>{code}</Code><Message>simulated</Message></Error>");
                reply(status, &[], xml)
            })
        })
    }
}
