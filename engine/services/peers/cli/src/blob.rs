use crate::client::{BlobsClient, DhtClient};
use clap::{Args, Subcommand};
use holdfast_api::{ProblemKind, client::FileContent};
use holdfast_blobs::{BlobId, FetchSettings, fetch, measure};
use holdfast_blobs_server::wire::BlobReply;
use holdfast_cli::{
    Connection, Failure,
    os::{self, Destination, without_parents},
    print_json,
    table::Table,
};
use holdfast_client::{Client, ClientError};
use holdfast_host::Host;
use holdfast_http::{Client as HttpClient, ClientConfig, tls::Roots};
use holdfast_peers::{
    RepublishKind,
    api::types::{DhtRepublished, kind},
};
use serde::Serialize;
use std::{
    io::{self, Write},
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Default timeout for a blob transfer.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Timeout for `blob put` to see the announcement.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(30);
/// Initial interval between polls for the announcement.
const INITIAL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum interval between polls for the announcement.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Store and fetch content-addressed blobs
#[derive(Debug, Subcommand)]
pub enum Blob {
    Put(Put),
    Get(Get),
    /// List the node's blobs
    List,
    /// Delete a blob from the node
    Delete(Which),
}

/// Store a file on the node and announce it in the DHT
#[derive(Debug, Args)]
pub struct Put {
    /// The file to store; - reads standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Fetch a blob from its providers
///
/// Providers are looked up through the node and tried one at a time. The data is verified against the blob ID. An
/// interrupted download resumes on the next attempt.
#[derive(Debug, Args)]
pub struct Get {
    /// The blob ID: the SHA-256 of its contents, as 64 hexadecimal digits
    #[arg(value_name = "ID")]
    id: BlobId,
    /// Output file or directory [default: the blob ID]; - writes to standard output
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Use this provider instead of looking up providers in the DHT; can be repeated
    #[arg(long = "provider", value_name = "IP:PORT")]
    providers: Vec<SocketAddr>,
    /// Maximum blob size to accept
    #[arg(long, value_name = "SIZE", default_value = "64MiB",
          value_parser = holdfast_units::parse_bytes)]
    max_bytes: u64,
}

#[derive(Debug, Args)]
pub struct Which {
    /// The blob ID: 64 hexadecimal digits
    #[arg(value_name = "ID")]
    id: BlobId,
}

/// The result of fetching a blob.
#[derive(Serialize)]
struct Got {
    id: String,
    bytes: u64,
    resumed: u64,
    file: PathBuf,
    failed: Vec<FailedProvider>,
}

#[derive(Serialize)]
struct FailedProvider {
    provider: SocketAddr,
    error: String,
}

impl Blob {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        match self {
            Blob::Put(put) => put.run(host, connection).await,
            Blob::Get(get) => get.run(host, connection).await,
            Blob::List => list(host, connection).await,
            Blob::Delete(which) => {
                let client = connection.client(host).await?;
                Ok(client.delete_blob(which.id).await?)
            }
        }
    }
}

impl Put {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let scratch = os::scratch_dir()?;
        let path = if is_standard(&self.file) {
            let path = scratch.path().join("blob");
            os::save_input(&path)?;
            path
        } else {
            without_parents(&self.file)?
        };
        let file = path.clone();
        let measured = host.blocking(move |disk| measure(disk, &file));
        let info = measured.await.map_err(|error| {
            let message = format!("{}: {error}", self.file.display());
            io::Error::new(error.kind(), message)
        })?;
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let bytes = info.bytes;
        let id = info.id.to_string();
        let stored = match client.put_blob_file(FileContent { path, bytes }).await {
            // A full store may already have this blob.
            Err(ClientError::Rejected(problem))
                if problem.kind == ProblemKind::QuotaReached && client.has_blob(info.id).await =>
            {
                BlobReply::from(info)
            }
            stored => stored?,
        };
        if stored.id != id {
            let message = format!("the node stored blob {} instead of {id}", stored.id);
            return Err(Failure::Invalid(message));
        }
        print(&stored, connection.json)?;
        announced(host, &client, info.id).await
    }
}

/// Waits until a DHT node has accepted the blob's announcement.
async fn announced(host: &Host, client: &Client, id: BlobId) -> Result<(), Failure> {
    let until = host.now().saturating_add(ANNOUNCED_WITHIN);
    let mut pause = INITIAL_POLL_INTERVAL;
    while host.now() < until {
        let republished = match client.dht_republished().await {
            Ok(reply) => reply.republished,
            // The DHT is disabled on the node, so clients fetch its blobs by address.
            Err(ClientError::Rejected(problem)) if problem.kind == ProblemKind::NotFound => {
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let is_it = |republished: &&DhtRepublished| {
            republished.target == id.key() && republished.kind == kind(RepublishKind::Peer)
        };
        match republished
            .iter()
            .find(is_it)
            .and_then(|republished| republished.stored)
        {
            Some(0) => return Err(not_announced()),
            Some(_) => return Ok(()),
            None => {}
        }
        host.sleep(pause).await;
        // Back off: each poll lists all republished entries, possibly thousands.
        pause = (pause * 2).min(MAX_POLL_INTERVAL);
    }
    Err(not_announced())
}

/// Returns whether the path is `-`, meaning standard input or output.
fn is_standard(file: &Path) -> bool {
    file == Path::new("-")
}

impl Get {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let timeout = connection.timeout.unwrap_or(TIMEOUT);
        let providers = if self.providers.is_empty() {
            let client = connection.client_for(host, Some(TIMEOUT)).await?;
            client.dht_peers(self.id.key()).await?.peers
        } else {
            self.providers
        };
        let http = HttpClient::new(host, http_config(timeout), &Roots::Bundled);
        let http = http.map_err(|error| Failure::Invalid(error.to_string()))?;
        let settings = FetchSettings {
            blob_bytes: self.max_bytes,
            timeout,
            ..FetchSettings::default()
        };
        let scratch = os::scratch_dir()?;
        let name = self.id.to_string();
        let mut file = self.out.unwrap_or_else(|| name.clone().into());
        let destination = if is_standard(&file) {
            Destination::Stream
        } else {
            Destination::find(&mut file, &name)?
        };
        let is_stream = matches!(destination, Destination::Stream);
        let target = match destination {
            Destination::File(target) => target,
            Destination::Stream => scratch.path().join("blob"),
        };
        let fetched = fetch(host, &http, self.id, &providers, &target, &settings).await;
        let fetched = fetched.map_err(|error| Failure::Incomplete(error.to_string()))?;
        let should_report = !connection.json || is_standard(&file);
        if should_report {
            for (provider, error) in &fetched.failed {
                eprintln!("{provider}: {error}");
            }
        }
        let named = (!is_standard(&file)).then_some(&*file);
        if is_stream {
            os::copy_file(&target, named)?;
        }
        if named.is_none() {
            return Ok(());
        }
        if !connection.json {
            let mut out = io::stdout().lock();
            writeln!(out, "{}\t{}\t{}", self.id, fetched.bytes, file.display())?;
            return Ok(out.flush()?);
        }
        let failed = fetched.failed.into_iter();
        Ok(print_json(&Got {
            id: self.id.to_string(),
            bytes: fetched.bytes,
            resumed: fetched.resumed,
            file,
            failed: failed
                .map(|(provider, error)| FailedProvider {
                    provider,
                    error: error.to_string(),
                })
                .collect(),
        })?)
    }
}

/// Returns an HTTP configuration without content encoding, which would be decoded before the bytes are counted.
fn http_config(timeout: Duration) -> ClientConfig {
    let mut config = ClientConfig {
        accept: "application/octet-stream".to_owned(),
        accept_encoding: String::new(),
        ..ClientConfig::default()
    };
    // Use short timeouts, since another provider may have the blob.
    let silence = (timeout / 4).clamp(Duration::from_millis(500), Duration::from_secs(5));
    config.timeouts.connect = silence;
    config.timeouts.head = silence;
    config
}

async fn list(host: &Host, connection: &Connection) -> Result<(), Failure> {
    let client = connection.client(host).await?;
    let mut cursor: Option<String> = None;
    let mut table = Table::new("ID\tBYTES");
    loop {
        let page = client.blobs(cursor.as_deref()).await?;
        if connection.json {
            page.blobs.iter().try_for_each(print_json)?;
        } else {
            table.print(&page.blobs.iter().map(row).collect::<String>())?;
        }
        match page.next {
            Some(next) => cursor = Some(next),
            None => return Ok(()),
        }
    }
}

fn print(blob: &BlobReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(blob);
    }
    Table::new("").print(&row(blob))
}

fn row(blob: &BlobReply) -> String {
    format!("{}\t{}\n", blob.id, blob.bytes)
}

fn not_announced() -> Failure {
    let message = "the node stored the blob, but no DHT node accepted the announcement: `engine dht status` shows the node's \
     contacts, and `engine dht kept` shows the next retry";
    Failure::Incomplete(message.to_owned())
}
