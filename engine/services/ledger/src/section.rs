use holdfast_api::ConfigError;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer, de};
use std::net::{IpAddr, SocketAddr};

/// `[ledger]`. The ledger is off by default. All members need this section, and each member that sets `listen` needs
/// its own address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LedgerConfig {
    /// Enables the ledger. Must be the same on all cluster members. Setting `listen` also enables it.
    pub enabled: bool,
    /// The listen address for TigerBeetle clients. If unset, the ledger is reachable only over HTTP. Their protocol has
    /// no authentication, so an address beyond loopback requires `allow`.
    pub listen: Option<SocketAddr>,
    /// The addresses and networks that may connect to `listen`, such as `["10.0.0.5", "10.1.0.0/16"]`.
    #[serde(deserialize_with = "networks")]
    pub allow: Vec<IpNet>,
    /// The cluster id that TigerBeetle clients must use.
    pub cluster: u64,
}

fn networks<'de, D: Deserializer<'de>>(de: D) -> Result<Vec<IpNet>, D::Error> {
    let parse = |text: &String| {
        let network = text
            .parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        network.map_err(|_| {
            de::Error::custom(format!(
                "`{text}` is not an IP address, or a network such as 10.1.0.0/16"
            ))
        })
    };
    Vec::<String>::deserialize(de)?.iter().map(parse).collect()
}

impl LedgerConfig {
    /// Returns whether the ledger is enabled.
    pub fn is_on(&self) -> bool {
        self.enabled || self.listen.is_some()
    }

    /// Validates `listen` and `allow`. An insecure node may listen on any address without `allow`.
    pub(crate) fn validate_listen(&self, is_insecure: bool) -> Result<(), ConfigError> {
        let Some(listen) = self.listen else {
            if self.allow.is_empty() {
                return Ok(());
            }
            return Err(ConfigError::new(
                "ledger.allow has no effect without ledger.listen",
            ));
        };
        if self.allow.is_empty() && !listen.ip().is_loopback() && !is_insecure {
            return Err(ConfigError::new(format!(
                "ledger.listen is {listen}, which other machines can reach, and the TigerBeetle protocol has no \
                 authentication: any client that connects can read and modify the ledger. Listen on 127.0.0.1, or list \
                 the clients' addresses in ledger.allow"
            )));
        }
        Ok(())
    }
}
