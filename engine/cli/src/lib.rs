//! Code shared by all `engine` commands: node connections, errors and exit codes, files, and commands derived from
//! operations. Also contains the cluster administration commands. Internal to the binary; not a stable interface.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

pub mod backup;
pub mod cluster;
pub mod operations;
pub mod os;
pub mod progress;
pub mod restore;
pub mod status;
pub mod table;
pub mod upload;
pub mod verify;

use crate::os::{environment, without_parents};
use clap::{Args, ValueEnum};
use holdfast_api::{
    ProblemKind, TlsConnector,
    client::{TlsMismatch, check_endpoint},
};
use holdfast_client::{Client, ClientConfig, ClientError, Retry};
use holdfast_host::{Disk, Host, read_file};
use holdfast_secrets::api_key::{ApiKey, MalformedKey};
use holdfast_text::{Charset, decode_lossy};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// Exit code when no node could be reached.
const UNREACHABLE: u8 = 3;
/// Exit code when the outcome of a command is unknown.
const UNKNOWN: u8 = 4;

/// The log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

/// The default client address of a node.
const ENDPOINT: &str = "127.0.0.1:7480";
/// The default time for which a command retries.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The environment variable that holds an API key.
const API_KEY_VARIABLE: &str = "HOLDFAST_API_KEY";
/// Maximum size of a key or certificate file.
const MAX_CREDENTIAL_BYTES: u64 = 1 << 20;

/// Connection and output options. They may precede or follow the command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection options")]
pub struct Connection {
    /// A node's client address; specify several for failover
    /// [default: the environment variable HOLDFAST_ENDPOINT, comma-separated; otherwise 127.0.0.1:7480]
    #[arg(
        long = "endpoint",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        global = true
    )]
    endpoints: Vec<String>,
    /// Time to keep retrying, such as 5s [default: 15s]
    #[arg(long, value_name = "DURATION", global = true,
          value_parser = holdfast_units::parse_duration)]
    pub timeout: Option<Duration>,
    /// File containing the API key to send to nodes [default: the key in the environment variable HOLDFAST_API_KEY]
    #[arg(long, value_name = "FILE", global = true)]
    api_key_file: Option<PathBuf>,
    /// PEM file with the certificates used to verify https:// nodes: their own, or their issuer's
    /// [default: the environment variable HOLDFAST_CA_FILE]
    #[arg(long, value_name = "FILE", global = true)]
    ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its private key, for nodes that require one
    /// [default: the environment variable HOLDFAST_CLIENT_CERT]
    #[arg(long, value_name = "FILE", global = true)]
    client_cert: Option<PathBuf>,
    /// Print the output as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

impl Connection {
    /// Whether any option was given.
    pub fn is_given(&self) -> bool {
        self.is_for_nodes() || self.json
    }

    /// Whether an option was given that only applies when a node is contacted.
    pub fn is_for_nodes(&self) -> bool {
        self.names_nodes() || self.timeout.is_some()
    }

    /// Whether endpoints, or files with credentials were given.
    pub fn names_nodes(&self) -> bool {
        let has_file =
            self.api_key_file.is_some() || self.ca_file.is_some() || self.client_cert.is_some();
        !self.endpoints.is_empty() || has_file
    }

    pub async fn client(&self, host: &Host) -> Result<Client, Failure> {
        self.client_for(host, None).await
    }

    /// Like [`Self::client`], for requests that must fail over quickly if a node hangs. --timeout does not raise the
    /// per-attempt limit.
    pub async fn client_within(&self, host: &Host, attempt: Duration) -> Result<Client, Failure> {
        let mut config = self.client_config(host, None).await?;
        config.attempt_timeout = config.attempt_timeout.min(attempt);
        config.connect_timeout = config.connect_timeout.min(attempt);
        Ok(Client::new(host, config))
    }

    /// Like [`Self::client`], for a request that may take up to `timeout` after a node has accepted it. --timeout
    /// overrides it.
    pub async fn client_for(
        &self,
        host: &Host,
        timeout: Option<Duration>,
    ) -> Result<Client, Failure> {
        Ok(Client::new(host, self.client_config(host, timeout).await?))
    }

    pub async fn client_config(
        &self,
        host: &Host,
        time_limit: Option<Duration>,
    ) -> Result<ClientConfig, Failure> {
        let mut endpoints = self.endpoints.clone();
        if endpoints.is_empty() {
            let listed = environment("HOLDFAST_ENDPOINT").unwrap_or_else(|| ENDPOINT.to_owned());
            endpoints.extend(listed.split(',').map(|endpoint| endpoint.trim().to_owned()));
        }
        let ca_file = self.ca_file.clone();
        let ca_file = ca_file.or_else(|| environment("HOLDFAST_CA_FILE").map(PathBuf::from));
        for endpoint in &endpoints {
            check_endpoint(endpoint).map_err(Failure::Invalid)?;
        }
        let secure = endpoints
            .iter()
            .find(|endpoint| endpoint.starts_with("https://"));
        if let (Some(endpoint), None) = (secure, &ca_file) {
            // Retrying would not help.
            return Err(Failure::Client(ClientError::Unreachable {
                endpoint: endpoint.clone(),
                detail: "pass --ca-file with the node's certificate or its issuer's".to_owned(),
            }));
        }
        let timeout = self.timeout.unwrap_or(TIMEOUT);
        let mut config = ClientConfig::new(endpoints);
        config.retry = Retry::For(timeout);
        config.attempt_timeout = match time_limit {
            Some(time_limit) => self.timeout.unwrap_or(time_limit),
            None => timeout.min(config.attempt_timeout),
        };
        config.connect_timeout = timeout.min(config.connect_timeout);
        config.on_delay = Some(report_delay);
        config.api_key = self.api_key(host).await?;
        if let Some(file) = &ca_file {
            let roots = read_credential(host, file).await?;
            let tls = TlsConnector::from_pem(host, &roots);
            let fault = |error| Failure::Credential(format!("{}: {error}", file.display()));
            config.tls = Some(tls.map_err(fault)?);
        }
        let certificate = self.client_cert.clone();
        if let Some(file) =
            certificate.or_else(|| environment("HOLDFAST_CLIENT_CERT").map(PathBuf::from))
        {
            let Some(tls) = &config.tls else {
                return Err(Failure::Invalid(
                    "--client-cert requires --ca-file and an https:// endpoint".to_owned(),
                ));
            };
            let pem = read_credential(host, &file).await?;
            let invalid = |error| Failure::Credential(format!("{}: {error}", file.display()));
            config.tls = Some(tls.with_certificate(&pem, &pem).map_err(invalid)?);
        }
        Ok(config)
    }

    /// Reads the API key. It is never a command-line argument, because every local user can read those.
    async fn api_key(&self, host: &Host) -> Result<Option<ApiKey>, Failure> {
        let (whence, text) = match &self.api_key_file {
            Some(file) => {
                let bytes = read_credential(host, file).await?;
                let text = decode_lossy(&bytes, Charset::Utf8).text.into_owned();
                (file.display().to_string(), text)
            }
            None => match environment(API_KEY_VARIABLE) {
                Some(text) => (API_KEY_VARIABLE.to_owned(), text),
                None => return Ok(None),
            },
        };
        // The file may contain the whole output of `engine keys`.
        let mut words = text.split(|letter: char| letter.is_whitespace() || letter == '"');
        let key = words.find(|word| word.starts_with(ApiKey::PREFIX));
        let key = key.unwrap_or_else(|| text.trim()).parse();
        key.map(Some)
            .map_err(|error: MalformedKey| Failure::Credential(format!("{whence}: {error}")))
    }
}

pub async fn read_credential(host: &Host, file: &Path) -> Result<Vec<u8>, Failure> {
    let read = contents(host, file, MAX_CREDENTIAL_BYTES).await;
    read.map_err(Failure::Credential)
}

/// Reads a file of at most `limit` bytes. The error names the file.
pub async fn contents(host: &Host, file: &Path, limit: u64) -> Result<Vec<u8>, String> {
    let fault = |error: io::Error| format!("{}: {error}", file.display());
    let path = without_parents(file).map_err(fault)?;
    let read = move |disk: &mut dyn Disk| read_file(disk, &path, limit);
    host.blocking(read).await.map_err(fault)
}

/// The reason a command failed.
#[derive(Debug)]
pub enum Failure {
    /// A request to a node failed.
    Client(ClientError),
    /// The command failed, or completed only partially.
    Incomplete(String),
    /// The request is invalid.
    Invalid(String),
    /// The API key or the certificates cannot be used.
    Credential(String),
    /// Standard input or output failed.
    Io(io::Error),
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Failure::Client(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Failure::Io(error)
    }
}

/// Reports that a request is still being retried, with a hint.
fn report_delay(error: &ClientError) {
    let hint = match error.tls_mismatch() {
        Some(TlsMismatch::NodeUsesTls) => " If the node uses TLS, prefix its address with https://",
        Some(TlsMismatch::NodeUsesPlaintext) => " If the node uses plain HTTP, omit https://",
        Some(TlsMismatch::Certificate) => {
            " --ca-file must contain the node's certificate or its issuer's, and the endpoint must match a name in the certificate"
        }
        None if matches!(error, ClientError::Unreachable { .. }) => {
            " Is `engine serve` running there?"
        }
        None => "",
    };
    eprintln!("still trying: {error}.{hint}");
}

/// Prints a failure to standard error and returns the matching exit code.
pub fn finish(result: Result<(), Failure>) -> ExitCode {
    let (message, code) = match result {
        Ok(()) => return ExitCode::SUCCESS,
        // The reader closed the pipe because it needs no more output.
        Err(Failure::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            return ExitCode::SUCCESS;
        }
        Err(Failure::Io(error)) => (error.to_string(), 1),
        Err(Failure::Incomplete(message)) => (message, 1),
        Err(Failure::Credential(message) | Failure::Invalid(message)) => (message, 2),
        Err(Failure::Client(error)) => {
            let code = match &error {
                ClientError::Rejected(_) => 1,
                ClientError::Unreachable { .. } => UNREACHABLE,
                ClientError::Unknown(_) => UNKNOWN,
            };
            let hint = match error.problem_kind() {
                Some(ProblemKind::Unauthenticated) => {
                    " (set the key with --api-key-file or HOLDFAST_API_KEY)"
                }
                _ => "",
            };
            (format!("{error}{hint}"), code)
        }
    };
    // A closed pipe must not change the exit code.
    let _ = writeln!(io::stderr(), "error: {message}");
    ExitCode::from(code)
}

/// Writes one JSON document and a newline to standard output.
pub fn print_json(value: &impl serde::Serialize) -> io::Result<()> {
    let mut out = io::stdout().lock();
    serde_json::to_writer(&mut out, value)?;
    out.write_all(b"\n")?;
    out.flush()
}

/// Formats bytes for display: printable text as is, anything else escaped.
pub fn readable(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}
