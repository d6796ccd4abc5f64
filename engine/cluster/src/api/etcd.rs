//! Connects the etcd API to the node's components.

use crate::{backup::Backups, config::Config};
use holdfast_api::{Backend, auth::Actor};
use holdfast_kv::etcd::{Etcd, EtcdParts, Pulse};
use std::{net::SocketAddr, sync::Arc};

pub(super) fn start(
    config: &Config,
    backend: &Arc<Backend>,
    backups: &Backups,
    (pulse, address): (Arc<Pulse>, SocketAddr),
) -> Etcd {
    let mut section = config.etcd.clone();
    let node = config.node.id;
    if section.name.is_empty() {
        section.name = format!("node-{node}");
    }
    if section.client_urls.is_empty() {
        section.client_urls.push(client_url(config, address));
    }
    let backups = backups.clone();
    let parts = EtcdParts {
        backend: backend.clone(),
        replica: backups.node.replica.clone(),
        pulse,
        keeper: backups.node.keeper.clone(),
        config: section,
        cluster_id: config.cluster.identity(),
        node,
        has_peer_tls: config.peer_tls.is_on(),
        election_timeout: config.raft.election_timeout,
        drift_ppm: config.raft.max_clock_drift_ppm,
        request_timeout: config.limits.request_timeout,
        backups: Box::new(move |consistency| {
            let backups = backups.clone();
            Box::pin(async move { backups.start(Actor::Anonymous, consistency, None).await })
        }),
    };
    Etcd::new(parts)
}

/// Returns the URL at which clients reach the node. If it listens on all interfaces, the host is taken from its peer
/// address.
fn client_url(config: &Config, address: SocketAddr) -> String {
    let scheme = if config.tls.is_on() { "https" } else { "http" };
    let among_peers = config.cluster.peers.get(&config.node.id);
    match among_peers.and_then(|peer_address| peer_address.rsplit_once(':')) {
        Some((host, _)) if address.ip().is_unspecified() => {
            format!("{scheme}://{host}:{}", address.port())
        }
        _ => format!("{scheme}://{address}"),
    }
}
