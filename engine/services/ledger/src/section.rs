use serde::Deserialize;
use std::net::SocketAddr;

/// `[ledger]`. The ledger is off by default. All members need this section, and each member that sets `listen` needs
/// its own address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LedgerSection {
    /// Enables the ledger. Must be the same on all cluster members. Setting `listen` also enables it.
    pub enabled: bool,
    /// The listen address for TigerBeetle clients. If unset, the ledger is reachable only over HTTP. Their protocol has
    /// no authentication: keep it on loopback or a private network.
    pub listen: Option<SocketAddr>,
    /// The cluster id that TigerBeetle clients must use.
    pub cluster: u64,
}

impl LedgerSection {
    /// Returns whether the ledger is enabled.
    pub fn is_on(&self) -> bool {
        self.enabled || self.listen.is_some()
    }

    /// Returns an error message that names the key if the configuration is invalid.
    pub fn fault(&self, is_insecure: bool) -> Option<String> {
        let listen = self.listen.filter(|listen| !listen.ip().is_loopback())?;
        (!is_insecure).then(|| {
            format!(
                "ledger.listen is {listen}, which other machines can reach, and the TigerBeetle protocol has no \
                 authentication: any client that connects can read and modify the ledger. Listen on 127.0.0.1, or pass \
                 --insecure (node.insecure = true) if the network is trusted"
            )
        })
    }
}
