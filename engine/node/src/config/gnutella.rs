use super::NodeConfig;
use std::net::SocketAddr;

/// Describes what is wrong with `[gnutella]`, alone or beside the node's other ports.
pub(super) fn fault(config: &NodeConfig) -> Option<String> {
    let clashes = |other: &SocketAddr| {
        config.gnutella.listen.is_some_and(|own| {
            let is_same_host =
                other.ip() == *own.ip() || other.ip().is_unspecified() || own.ip().is_unspecified();
            own.port() != 0 && own.port() == other.port() && other.is_ipv4() && is_same_host
        })
    };
    let taken = [config.node.listen, config.node.peer_listen]
        .into_iter()
        .find(clashes);
    let taken = taken.map(|address| {
        format!(
            "gnutella.listen needs a port of its own, and the node listens on {address} already"
        )
    });
    taken.or_else(|| config.gnutella.fault())
}
