//! The lifecycle of a node's process: startup, reloads and shutdown.

use super::{Serve, allocator::trim_heap};
use holdfast_cli::{
    LogFormat,
    os::{
        service::{check_writable, hangups, is_public, keep_private, notify},
        stop_signal,
    },
};
use holdfast_host::{
    Host,
    race::{First, first},
    tokio_host::{available_cores, make_files_private, memory_limit, raise_open_files},
};
use holdfast_node::{Node, advice_on_storage, config::EngineConfig};
use std::{convert::Infallible, process::ExitCode, time::Duration};
use tokio::signal::unix::Signal;

/// The number of file descriptors reserved for a node's data, peers and outgoing requests.
const RESERVED_DESCRIPTORS: u64 = 512;

/// More work in flight than the cores can process only costs memory.
const REQUEST_MEMORY_PER_CORE: u64 = 256 << 20;
/// The smallest value of `limits.memory_bytes`.
const MIN_MEMORY_BYTES: u64 = 64 << 20;

/// A command that runs a node.
pub trait Launch {
    /// The reason that the configuration cannot be loaded or the node cannot be prepared.
    type Error: std::error::Error;

    /// Loads the configuration, at startup and on each SIGHUP.
    async fn load(&self, host: &Host) -> Result<EngineConfig, Self::Error>;

    /// Runs before the node starts. An error ends the process.
    async fn prepare(&self, _host: &Host, _config: &EngineConfig) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Runs concurrently with a started node.
    async fn announce(&self, _node: &Node, _config: &EngineConfig) {}

    /// Rewrites a message in terms of this command's flags.
    fn reword(&self, message: String) -> String {
        message
    }

    fn log_format(&self) -> LogFormat;

    /// Returns the time allowed for requests in flight to finish at shutdown.
    fn drain(&self) -> Duration;

    /// Reports a non-fatal problem in the configured log format.
    fn warn(&self, warning: &str) {
        match self.log_format() {
            LogFormat::Text => eprintln!("warning: {warning}"),
            LogFormat::Json => tracing::warn!("{warning}"),
        }
    }

    /// Reports a fatal error, with advice, in the configured log format.
    fn fail(&self, error: &str, advice: Option<String>) {
        let message = advice.map_or(error.to_owned(), |advice| format!("{error}. {advice}"));
        let message = self.reword(message);
        match self.log_format() {
            LogFormat::Text => eprintln!("error: {message}"),
            LogFormat::Json => tracing::error!("{message}"),
        }
    }
}

/// Lowers the client connection limit if the open file limit would otherwise leave no descriptors for the node's data
/// and peers.
fn reserve_descriptors(config: &mut EngineConfig, open_files: u64) {
    let available = open_files
        .saturating_sub(RESERVED_DESCRIPTORS)
        .max(open_files / 2) as usize;
    #[cfg(feature = "gnutella")]
    let available = available - config.gnutella.limit_sockets(available / 2);
    if config.limits.connections > available {
        tracing::warn!(
            open_files,
            "the open file limit is low, so this node accepts only {available} concurrent client connections, not {}; raise \
             the limit (ulimit -n, or LimitNOFILE in systemd)",
            config.limits.connections
        );
        config.limits.connections = available;
    }
}

/// Fills in the memory limits that the configuration leaves to the machine.
fn limit_memory(config: &mut EngineConfig) {
    let limits = &mut config.limits;
    let detected = memory_limit().map(|bytes| bytes.max(MIN_MEMORY_BYTES));
    limits.memory_bytes = limits.memory_bytes.or(detected);
    let share = limits.memory_bytes.map_or(u64::MAX, |bytes| bytes / 4);
    limits
        .request_memory_bytes
        .get_or_insert(share.min(available_cores() * REQUEST_MEMORY_PER_CORE));
}

/// Runs `engine serve`.
pub async fn run(host: Host, serve: Serve) -> ExitCode {
    if !serve.check {
        return live(host, serve).await;
    }
    match configuration(&host, &serve).await {
        Some(config) => check(&host, &serve, &config).await,
        None => ExitCode::from(2),
    }
}

/// Loads the configuration and reports any errors.
async fn configuration(host: &Host, launch: &impl Launch) -> Option<EngineConfig> {
    let loaded = launch.load(host).await;
    let config = loaded
        .map_err(|error| launch.fail(&error.to_string(), None))
        .ok()?;
    warn_of_weak_peer_tls(launch, &config);
    Some(config)
}

/// Starts a node. Errors are returned with advice.
async fn start(
    host: &Host,
    launch: &impl Launch,
    config: &EngineConfig,
) -> Result<Node, (String, Option<String>)> {
    let prepared = Box::pin(launch.prepare(host, config)).await;
    prepared.map_err(|error| (error.to_string(), None))?;
    let started = Node::launch(holdfast_node::supervised(host), config.clone()).await;
    started.map_err(|error| (error.to_string(), holdfast_node::advice(&error)))
}

/// Runs a node until a signal or a fatal error.
pub async fn live(host: Host, launch: impl Launch) -> ExitCode {
    // From here on, a signal starts a graceful shutdown instead of killing the process.
    let mut stop = std::pin::pin!(stop_signal());
    let mut hangups = hangups();
    let Some(initial) = Box::pin(configuration(&host, &launch)).await else {
        return ExitCode::from(2);
    };
    let mut config = initial.clone();
    reserve_descriptors(&mut config, raise_open_files());
    limit_memory(&mut config);
    make_files_private();
    host.spawn("heap-trim", trim_heap(host.clone()));
    let node = loop {
        // Member discovery can take a long time, so startup must be interruptible.
        let starting = Box::pin(start(&host, &launch, &config));
        let node = match first(starting, stop.as_mut()).await {
            First::One(Ok(node)) => node,
            First::One(Err((error, advice))) => {
                launch.fail(&error, advice);
                return ExitCode::FAILURE;
            }
            First::Other(signal) => {
                tracing::info!(signal, "stopped during startup");
                return ExitCode::SUCCESS;
            }
        };
        keep_private(&config.node.data);
        // Do not wait for a leader: the first member of a new cluster would block until the others are started.
        notify(&format!(
            "READY=1\nSTATUS=serving clients at {}",
            node.address()
        ));
        let reloads = reload(&host, &launch, &initial, &node, &mut config, &mut hangups);
        let announced = async {
            launch.announce(&node, &initial).await;
            std::future::pending().await
        };
        let background = Box::pin(first(announced, reloads));
        match first(until_failure(&node, background), stop.as_mut()).await {
            First::One(failure) if node.starts_again() => {
                tracing::warn!(%failure, "restarting the node");
                // Keep a system-assigned port, because clients already use it.
                config.node.listen = node.address();
                node.shutdown(Duration::ZERO).await;
            }
            First::One(failure) => {
                launch.fail(&failure, advice_on_storage(&failure));
                return ExitCode::FAILURE;
            }
            First::Other(signal) => {
                tracing::info!(signal, "stopping");
                break node;
            }
        }
    };
    notify("STOPPING=1");
    match first(node.shutdown(launch.drain()), stop_signal()).await {
        First::One(()) => {
            tracing::info!("stopped");
            ExitCode::SUCCESS
        }
        First::Other(signal) => {
            launch.fail(
                &format!("{signal} again: stopped before the graceful shutdown completed"),
                None,
            );
            ExitCode::FAILURE
        }
    }
}

/// Runs a node's maintenance until the node fails. Returns the reason.
async fn until_failure(
    node: &Node,
    background: impl Future<Output = First<Infallible, Infallible>>,
) -> String {
    let failed = first(node.failed(), node.data_dir_lost());
    match first(failed, first(node.tend(), background)).await {
        First::One(First::One(failure) | First::Other(failure)) => failure,
    }
}

/// Reloads the configuration on each SIGHUP. `initial` is the configuration at startup; `running` is kept up to date.
async fn reload(
    host: &Host,
    launch: &impl Launch,
    initial: &EngineConfig,
    node: &Node,
    running: &mut EngineConfig,
    hangups: &mut Signal,
) -> Infallible {
    loop {
        hangups.recv().await;
        match launch.load(host).await {
            Err(error) => {
                tracing::error!("SIGHUP: {error}. The node keeps its previous settings")
            }
            Ok(newer) => {
                let later = initial.needs_restart(&newer);
                running.take_over(newer);
                if later.is_empty() {
                    tracing::info!("SIGHUP: configuration reloaded")
                } else {
                    tracing::warn!(sections = ?later, "SIGHUP: changes in these sections need a restart")
                }
            }
        }
        node.reconfigure(running.base()).await;
    }
}

fn warn_of_weak_peer_tls(launch: &impl Launch, config: &EngineConfig) {
    let cluster_key = config.peer_tls.cluster_key.as_deref();
    if let Some(file) = cluster_key.filter(|file| is_public(file)) {
        launch.warn(&format!(
            "every user of this machine can read the cluster key: chmod o-r {}",
            file.display()
        ));
    }
    if config.peer_tls.is_on() && !config.peer_tls.required {
        launch.warn("peer_tls.required is false, so peers without a key are accepted. Remove this setting once all members use TLS");
    }
}

async fn check(host: &Host, serve: &Serve, config: &EngineConfig) -> ExitCode {
    let data_dir = &config.node.data;
    let warnings = match Node::preflight(host, &config.clone().into()).await {
        Ok(warnings) => warnings,
        Err(error) => {
            serve.fail(&error.to_string(), holdfast_node::advice(&error));
            return ExitCode::from(2);
        }
    };
    if let Err(error) = check_writable(data_dir) {
        let error = format!("{}: {error}", data_dir.display());
        serve.fail(&error, advice_on_storage(&error));
        return ExitCode::from(2);
    }
    warnings.iter().for_each(|warning| serve.warn(warning));
    let node = config.node.id;
    let cluster = &config.cluster.name;
    println!(
        "ok: node {node} of cluster `{cluster}`, data in {}",
        data_dir.display()
    );
    ExitCode::SUCCESS
}
