//! The `[columns]` section of the configuration.

use holdfast_api::ConfigError;
use serde::Deserialize;
use std::net::SocketAddr;

/// `[columns]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ColumnsSection {
    /// Whether the column store is enabled. Must be the same on all members.
    pub enabled: bool,
    /// The listen address for PostgreSQL clients.
    pub postgres_listen: Option<SocketAddr>,
    /// The listen address for ClickHouse clients (HTTP).
    pub clickhouse_listen: Option<SocketAddr>,
    /// The memory shared by all running queries.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub query_bytes: u64,
    /// The memory for the rows of one file, which are sorted and merged together.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub part_bytes: u64,
    /// The maximum number of bytes that one statement may receive or write.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub upload_bytes: u64,
}

impl Default for ColumnsSection {
    fn default() -> Self {
        ColumnsSection {
            enabled: true,
            postgres_listen: None,
            clickhouse_listen: None,
            query_bytes: 1 << 30,
            part_bytes: 48 << 20,
            upload_bytes: 16 << 30,
        }
    }
}

impl ColumnsSection {
    /// Returns the configured listen addresses, each with its configuration key.
    fn addresses(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let all = [
            ("columns.postgres_listen", self.postgres_listen),
            ("columns.clickhouse_listen", self.clickhouse_listen),
        ];
        all.into_iter()
            .filter_map(|(key, address)| Some((key, address?)))
    }

    /// Validates the section. `is_guarded` means that clients need API keys or the network is trusted.
    pub(crate) fn validate(&self, is_guarded: bool) -> Result<(), ConfigError> {
        if !(4 << 10..=1 << 30).contains(&self.part_bytes) || self.query_bytes < 2 * self.part_bytes
        {
            return Err(ConfigError::new(
                "columns.part_bytes must be between 4 KiB and 1 GiB, and at most half of columns.query_bytes",
            ));
        }
        for (key, address) in self.addresses() {
            if !self.enabled {
                return Err(ConfigError::new(format!(
                    "{key} is set, but columns.enabled is false"
                )));
            }
            if !address.ip().is_loopback() && !is_guarded {
                return Err(ConfigError::new(format!(
                    "{key} is {address}, which is reachable from other machines, and authentication is disabled: any \
                     client can read and modify all tables. Set auth.mode = \"keys\", listen on 127.0.0.1, or pass \
                     --insecure (node.insecure = true) if the network is trusted"
                )));
            }
        }
        Ok(())
    }
}
