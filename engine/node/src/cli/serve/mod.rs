mod allocator;
mod lifecycle;

pub use lifecycle::{Launch, live, run};

use crate::cli::process::settings;
use clap::Args;
use holdfast_api::ConfigError;
use holdfast_cli::{
    LogFormat,
    os::{environment, exists, parse_log_filter, without_parents},
};
use holdfast_host::{Host, read_file};
use holdfast_node::config::{EngineConfig, Setting};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum size of a configuration file.
const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// Run a node.
///
/// Defaults: a single-member cluster, data in ./holdfast-data, clients on 127.0.0.1:7480.
#[derive(Debug, Args)]
pub struct Serve {
    /// The configuration file (TOML); command-line options take precedence over it
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Validate the configuration, the certificates, and the data directory's identity and completeness, then exit.
    /// Changes nothing, and is safe while the node is running
    #[arg(long)]
    pub check: bool,
    /// Set a configuration key, such as raft.election_timeout=2s; can be repeated. Environment variables such as
    /// HOLDFAST_RAFT__ELECTION_TIMEOUT have the same effect
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE", value_parser = Setting::parse)]
    pub set: Vec<Setting>,
    /// This node's ID in its cluster, starting at 1
    #[arg(long, value_name = "NUMBER")]
    pub id: Option<u64>,
    /// The data directory, which holds all persistent state
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The listen address for clients
    #[arg(long, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The listen address for the other nodes
    #[arg(long, value_name = "IP:PORT")]
    pub peer_listen: Option<SocketAddr>,
    /// A member's ID and peer address; repeat for every member, including this node
    #[arg(long = "peer", value_name = "NUMBER=HOST:PORT", value_parser = parse_peer)]
    pub peers: Vec<(u64, String)>,
    /// The cluster's name, from which the cluster ID is derived
    #[arg(long, value_name = "NAME")]
    pub cluster_name: Option<String>,
    /// Discover the members through the DHT with this cluster public key, instead of listing them; see
    /// `engine dht cluster`
    #[cfg(feature = "dht")]
    #[arg(long, value_name = "KEY")]
    pub discover: Option<holdfast_peers::cluster::ClusterKey>,
    /// A DHT bootstrap node; can be repeated. Enables the DHT on this node
    #[cfg(feature = "dht")]
    #[arg(long = "dht-bootstrap", value_name = "HOST:PORT")]
    pub dht_bootstrap: Vec<String>,
    /// Allow listening on non-loopback addresses without authentication; for clients, prefer API keys (auth.mode in the
    /// configuration)
    #[arg(long)]
    pub insecure: bool,
    /// Allow listening for peers on a non-loopback address without authentication
    #[arg(long)]
    pub insecure_peers: bool,
    /// A file with the secret that members use to authenticate each other and encrypt traffic; create it with
    /// `engine cluster key FILE`
    #[arg(long, value_name = "FILE")]
    pub cluster_key: Option<PathBuf>,
    /// A PEM file with the node's certificate and its chain; enables TLS for clients
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// A PEM file with the certificate's private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Time allowed for requests in flight to finish at shutdown
    #[arg(long, value_name = "DURATION", default_value = "10s",
          value_parser = holdfast_units::parse_duration)]
    pub drain: Duration,
    /// The log level: error, warn, info, debug, trace, or a filter such as info,holdfast_replica=debug
    #[arg(long, value_name = "LEVEL", default_value = "info", value_parser = parse_log_filter)]
    pub log: String,
    /// The log format
    #[arg(long, value_enum, default_value = "text")]
    pub log_format: LogFormat,
}

#[derive(Debug, thiserror::Error)]
#[error("expected ID=HOST:PORT, such as 2=10.0.0.2:7481")]
struct InvalidPeer;

fn parse_peer(text: &str) -> Result<(u64, String), InvalidPeer> {
    text.split_once('=')
        .and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())))
        .ok_or(InvalidPeer)
}

impl Serve {
    fn apply_to(&self, config: &mut EngineConfig) -> Result<(), ConfigError> {
        fn set<T: Clone>(target: &mut T, value: &Option<T>) {
            if let Some(value) = value {
                target.clone_from(value);
            }
        }
        set(&mut config.node.id, &self.id);
        set(&mut config.node.data, &self.data);
        set(&mut config.node.listen, &self.listen);
        set(&mut config.node.peer_listen, &self.peer_listen);
        set(&mut config.cluster.name, &self.cluster_name);
        if self.tls_cert.is_some() {
            config.tls.cert.clone_from(&self.tls_cert);
            config.tls.key.clone_from(&self.tls_key);
        }
        if self.cluster_key.is_some() {
            config.peer_tls.cluster_key.clone_from(&self.cluster_key);
        }
        #[cfg(feature = "dht")]
        if self.discover.is_some() {
            config.discovery.key = self.discover;
        }
        #[cfg(feature = "dht")]
        if !self.dht_bootstrap.is_empty() {
            config.dht.enabled = true;
            config.dht.bootstrap.clone_from(&self.dht_bootstrap);
        }
        config.node.insecure |= self.insecure;
        config.node.insecure_peers |= self.insecure_peers;
        if !self.peers.is_empty() {
            config.cluster.peers = BTreeMap::new();
        }
        for (node, address) in &self.peers {
            if let Some(other) = config.cluster.peers.insert(*node, address.clone()) {
                let message = format!("--peer names node {node} twice: `{other}` and `{address}`");
                return Err(config_error(None, message));
            }
        }
        Ok(())
    }
}

impl Launch for Serve {
    type Error = ConfigError;

    async fn load(&self, host: &Host) -> Result<EngineConfig, ConfigError> {
        let (text, file) = match &self.config {
            Some(file) => (read_config(host, file).await?, file.as_path()),
            None => (String::new(), Path::new("")),
        };
        let settings = [settings(|warning| self.warn(warning)), self.set.clone()].concat();
        let mut config = EngineConfig::parse_with(&text, file, &settings)?;
        self.apply_to(&mut config)?;
        config.validate()?;
        resolve_paths(&mut config)?;
        Ok(config)
    }

    fn log_format(&self) -> LogFormat {
        self.log_format
    }

    fn drain(&self) -> Duration {
        self.drain
    }
}

/// Converts the paths in a configuration to a form that the host's disk accepts, and completes `[s3]` from the environment.
pub fn resolve_paths(config: &mut EngineConfig) -> Result<(), ConfigError> {
    config.node.data = resolved(&config.node.data)?;
    // The variables may be meant for other programs, so they are not validated unless they are used.
    if config.uses_s3() {
        config.s3.fill_from(environment);
        config.s3.validate()?;
    }
    let directories = [
        &mut config.backup.directory,
        #[cfg(feature = "columns")]
        &mut config.publish.directory,
    ];
    for directory in directories {
        *directory = directory.as_deref().map(resolved).transpose()?;
    }
    for file in config.credential_paths() {
        *file = file.as_deref().map(resolved).transpose()?;
    }
    Ok(())
}

async fn read_config(host: &Host, file: &Path) -> Result<String, ConfigError> {
    let path = resolved(file)?;
    let read = host
        .blocking(move |disk| read_file(disk, &path, MAX_CONFIG_BYTES))
        .await;
    let text = read
        .map_err(|error| error.to_string())
        .and_then(|bytes| String::from_utf8(bytes).map_err(|_| "not UTF-8".to_owned()));
    text.map_err(|message| config_error(Some(file), message))
}

/// Converts a user-supplied path to a form that the host's disk accepts.
fn resolved(path: &Path) -> Result<PathBuf, ConfigError> {
    // A directory that is literally named `~` remains usable.
    if let Ok(rest) = path.strip_prefix("~")
        && !exists(path)
    {
        let home = environment("HOME").unwrap_or_else(|| "/home/NAME".to_owned());
        let meant = Path::new(&home).join(rest);
        let message = format!(
            "`~` is expanded only by a shell: use the full path, such as {}",
            meant.display()
        );
        return Err(config_error(Some(path), message));
    }
    without_parents(path).map_err(|error| config_error(Some(path), error.to_string()))
}

fn config_error(file: Option<&Path>, message: String) -> ConfigError {
    ConfigError {
        file: file.map(Path::to_owned),
        line: None,
        message,
    }
}
