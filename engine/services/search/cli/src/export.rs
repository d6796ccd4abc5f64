//! `engine search export`

use super::{TIMEOUT, progress};
use bytes::Bytes;
use clap::Args;
use data_encoding::BASE64;
use holdfast_api::{TlsConnector, percent_decode, percent_encode};
use holdfast_cli::{
    Connection, Failure,
    os::{environment, files::create_output},
    print_json, read_credential,
};
use holdfast_client::{Call, Client, ClientConfig, Effect};
use holdfast_host::Host;
use holdfast_search::api::{IndexReply, IndexRequest, List, ListRequest, Show};
use http::{Method, header};
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};
use std::{
    io::{self, Write},
    path::PathBuf,
};
use url::Url;

/// The approximate size of the documents in one request, in bytes.
const BATCH_BYTES: usize = 4 << 20;
/// The keep-alive of the point in time that is being copied.
const KEEP: &str = "10m";

/// Export indexes and their settings to Elasticsearch, OpenSearch or a file
///
/// Each index is exported as a point-in-time snapshot and must not exist at the target. The URL may include a user and
/// a password; the ELASTIC_PASSWORD and ELASTIC_API_KEY environment variables are also supported. A file target
/// receives a bulk request body, and FILE.INDEX.json next to it receives the request body that creates each index.
#[derive(Debug, Args)]
pub struct Export {
    /// Target cluster, such as https://elastic@search.example.com:9200, or target file
    #[arg(value_name = "URL|FILE")]
    target: String,
    /// Index to export; may be repeated [default: all]
    #[arg(long = "index", value_name = "NAME")]
    indexes: Vec<String>,
    /// CA certificates for verifying an https:// target
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/etc/ssl/certs/ca-certificates.crt"
    )]
    target_ca_file: PathBuf,
}

enum Target {
    Cluster(Cluster),
    File(String, Box<dyn Write + Send>),
}

struct Cluster {
    client: Client,
    /// The path prefix of every request.
    root: String,
    authorization: Option<String>,
}

#[derive(Deserialize)]
struct Hits<T> {
    hits: T,
}

#[derive(Deserialize)]
struct Hit {
    #[serde(rename = "_id")]
    id: String,
    #[serde(rename = "_source")]
    source: Box<RawValue>,
    #[serde(rename = "_routing")]
    routing: Option<String>,
    sort: Value,
}

impl Export {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let mut indexes = if self.indexes.is_empty() {
            client.ask::<List>(&ListRequest {}).await?.indexes
        } else {
            Vec::new()
        };
        for index in self.indexes.iter().cloned() {
            indexes.push(client.ask::<Show>(&IndexRequest { index }).await?);
        }
        if indexes.is_empty() {
            return Err(Failure::Incomplete("no indexes to export".to_owned()));
        }
        let mut target = match self.target.rsplit_once(':') {
            _ if self.target.contains("://") => Target::Cluster(self.cluster(host).await?),
            Some((_, port)) if port.parse::<u16>().is_ok() => {
                return Err(Failure::Invalid(
                    "the address must start with http:// or https://".to_owned(),
                ));
            }
            _ => Target::File(self.target.clone(), Box::new(create_output(&self.target)?)),
        };
        for index in indexes {
            let documents = copy(&client, &index, &mut target).await?;
            if connection.json {
                print_json(&json!({"index": index.index, "documents": documents}))?
            } else {
                writeln!(io::stdout(), "{}: {documents} copied", index.index)?
            }
        }
        Ok(())
    }

    async fn cluster(&self, host: &Host) -> Result<Cluster, Failure> {
        let url = Url::parse(&self.target)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| {
            Failure::Invalid("the target is not a valid http:// or https:// URL".to_owned())
        })?;
        let endpoint = format!(
            "{}://{}:{}",
            url.scheme(),
            url.host_str().unwrap_or_default(),
            url.port_or_known_default().unwrap_or_default()
        );
        let mut config = ClientConfig::new(vec![endpoint]);
        config.attempt_timeout = TIMEOUT;
        if url.scheme() == "https" {
            let tls =
                TlsConnector::from_pem(host, &read_credential(host, &self.target_ca_file).await?);
            config.tls = Some(tls.map_err(|error| {
                Failure::Credential(format!("{}: {error}", self.target_ca_file.display()))
            })?);
        }
        let plain = |text: &str| percent_decode(text).unwrap_or_else(|_| text.to_owned().into());
        let password = url
            .password()
            .map(plain)
            .or(environment("ELASTIC_PASSWORD").map(Bytes::from));
        let user = plain(if url.username().is_empty() {
            "elastic"
        } else {
            url.username()
        });
        let basic = password
            .map(|password| format!("Basic {}", BASE64.encode(&[user, password].join(&b':'))));
        let key = environment("ELASTIC_API_KEY")
            .map(|key| format!("ApiKey {}", key.trim().escape_default()));
        Ok(Cluster {
            client: Client::new(host, config),
            root: url.path().trim_end_matches('/').to_owned(),
            authorization: basic.or(key),
        })
    }
}

/// Copies one version of an index. Returns the number of its documents.
async fn copy(client: &Client, index: &IndexReply, target: &mut Target) -> Result<u64, Failure> {
    let call =
        |method, path: &str| Call::new(method, format!("/elasticsearch/{path}"), Effect::Read);
    target.create(index).await?;
    let point: Value = client
        .call(call(
            Method::POST,
            &format!(
                "{}/_pit?keep_alive={KEEP}",
                percent_encode(index.index.as_bytes())
            ),
        ))
        .await?;
    let mut search = json!({"pit": {"id": point["id"], "keep_alive": KEEP}, "sort": "_doc", "size": 10, "track_total_hits": false});
    let progress = progress().with_message(index.index.clone());
    loop {
        let hits = client
            .call::<Hits<Hits<Vec<Hit>>>>(call(Method::POST, "_search").json(&search))
            .await?
            .hits
            .hits;
        let Some(last) = hits.last() else { break };
        // A line break in JSON never occurs inside a string.
        let lines = |hit: &Hit| {
            let mut action = json!({"index": {"_index": index.index, "_id": hit.id}});
            if let Some(routing) = &hit.routing {
                action["index"]["routing"] = routing.as_str().into();
            }
            format!(
                "{action}\n{}\n",
                hit.source.get().replace(['\r', '\n'], " ")
            )
        };
        let body: String = hits.iter().map(lines).collect();
        search["search_after"] = last.sort.clone();
        search["size"] = (hits.len() * BATCH_BYTES / body.len())
            .clamp(1, 1000)
            .into();
        target.write(body).await?;
        progress.inc(hits.len() as u64);
    }
    client
        .send(&call(Method::DELETE, "_pit").json(&json!({"id": point["id"]})))
        .await?;
    Ok(progress.position())
}

impl Target {
    async fn create(&self, index: &IndexReply) -> Result<(), Failure> {
        let mut definition = index.definition.clone();
        // This setting is specific to Holdfast.
        if let Some(settings) = definition["settings"].as_object_mut() {
            settings.remove("history");
        }
        match self {
            Target::Cluster(cluster) => cluster
                .put(&index.index, "application/json", definition.to_string())
                .await
                .map(drop),
            Target::File(name, _) => Ok(create_output(&format!("{name}.{}.json", index.index))?
                .write_all(format!("{definition:#}\n").as_bytes())?),
        }
    }

    async fn write(&mut self, body: String) -> Result<(), Failure> {
        let response = match self {
            Target::File(_, file) => return Ok(file.write_all(body.as_bytes())?),
            Target::Cluster(cluster) => cluster.put("_bulk", "application/x-ndjson", body).await?,
        };
        let mut items = response["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|item| &item["index"]);
        match items.find(|item| !item["error"].is_null()) {
            Some(item) => Err(Failure::Incomplete(format!(
                "the target rejected document {}: {}",
                item["_id"], item["error"]["reason"]
            ))),
            None if response["errors"] == false => Ok(()),
            None => Err(Failure::Incomplete(
                "the target did not return a valid Elasticsearch response".to_owned(),
            )),
        }
    }
}

impl Cluster {
    async fn put(&self, name: &str, media_type: &str, body: String) -> Result<Value, Failure> {
        let mut call = Call::new(
            Method::PUT,
            format!("{}/{}", self.root, percent_encode(name.as_bytes())),
            Effect::Read,
        );
        call.headers
            .push((header::CONTENT_TYPE, media_type.to_owned()));
        call.headers.extend(
            self.authorization
                .clone()
                .map(|value| (header::AUTHORIZATION, value)),
        );
        call.body = Bytes::from(body).into();
        self.client.call(call).await.map_err(|error| {
            Failure::Incomplete(format!("failed to send {name} to the target: {error}"))
        })
    }
}
