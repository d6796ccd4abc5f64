//! The additional listeners of `[etcd]`: those for clients, and those for metrics and health checks only.

use crate::Api;
use holdfast_api::{
    Acceptor, Handler, Problem, ProblemKind, ReplyBody, Server, ServerStats, launch::LaunchError,
};
use holdfast_cluster::config::Config;
use holdfast_host::{BoxFuture, Host, Listener, race::both};
use http::{Request, Response};
use hyper::body::Incoming;
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// The paths served by a metrics listener.
const PROBES: [&str; 5] = ["/metrics", "/health", "/livez", "/healthz", "/readyz"];
/// Maximum number of connections to a metrics listener, in addition to `limits.connections`.
const PROBE_CONNECTIONS: usize = 64;

/// Listeners that are bound but not yet serving.
pub(super) struct Listeners {
    clients: Vec<Listener>,
    probes: Vec<Listener>,
}

/// The servers on the additional listeners.
pub(super) struct Servers {
    clients: Vec<Server>,
    probes: Vec<Server>,
}

impl Listeners {
    pub async fn new(host: &Host, config: &Config) -> Result<Listeners, LaunchError> {
        let etcd = &config.etcd;
        Ok(Listeners {
            clients: listen(host, "etcd.listen", &etcd.listen).await?,
            probes: listen(host, "etcd.listen_metrics", &etcd.listen_metrics).await?,
        })
    }

    /// Serves clients in the same way as the node's main listener. Metrics listeners do not use TLS.
    pub fn serve(
        self,
        host: &Host,
        config: &Config,
        acceptor: Option<&Arc<dyn Acceptor>>,
        stats: &Arc<ServerStats>,
        api: &Arc<Api>,
    ) -> Servers {
        let mut limits = config.http_limits();
        let clients = self.clients.into_iter().map(|listener| {
            let acceptor = acceptor.cloned();
            let stats = stats.clone();
            Server::start(host, listener, acceptor, limits, stats, api.clone())
        });
        let clients = clients.collect();
        limits.max_connections = PROBE_CONNECTIONS;
        let probes = self.probes.into_iter().map(|listener| {
            tracing::info!(address = %listener.local_addr(), "serving metrics");
            let handler = Arc::new(Probes(api.clone()));
            Server::start(host, listener, None, limits, stats.clone(), handler)
        });
        let probes = probes.collect();
        Servers { clients, probes }
    }
}

impl Servers {
    /// Returns the additional client addresses.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.clients.iter().map(Server::address)
    }

    /// Drains all servers concurrently.
    pub fn shutdown(&self, drain: Duration) -> BoxFuture<'_, ()> {
        let none: BoxFuture<'_, ()> = Box::pin(async {});
        let servers = self.clients.iter().chain(&self.probes);
        servers.fold(none, |others, server| {
            Box::pin(both(others, server.shutdown(drain)))
        })
    }
}

async fn listen(
    host: &Host,
    key: &'static str,
    addresses: &[SocketAddr],
) -> Result<Vec<Listener>, LaunchError> {
    let mut listeners = Vec::new();
    for &address in addresses {
        let listener = host.network.listen(address).await;
        listeners.push(listener.map_err(|error| LaunchError::Listen {
            key,
            address,
            error,
        })?);
    }
    Ok(listeners)
}

/// A handler that forwards only metrics and health check requests to the node.
struct Probes(Arc<Api>);

impl Handler for Probes {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let path = request.uri().path();
        if PROBES.contains(&path) || path.starts_with("/livez/") || path.starts_with("/readyz/") {
            return self.0.handle(request, remote);
        }
        let detail = format!("this address serves only {}", PROBES.join(", "));
        let problem = Problem::new(ProblemKind::UnknownRoute, detail);
        Box::pin(std::future::ready(problem.into_response()))
    }

    fn is_probe(&self, _path: &str) -> bool {
        true
    }
}
