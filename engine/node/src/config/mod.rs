//! The configuration of a node. Command-line flags override environment variables, which override the TOML file.

mod auth;
mod etcd_jwt;
mod fit;
mod jwt;
mod reload;
mod runtime;
mod services;
mod set;

pub use auth::{AuditSection, AuthKey, AuthMode, AuthSection, parse_grant};
pub use etcd_jwt::EtcdJwtSection;
pub use holdfast_cluster::config::{
    BackupSection, ClusterSection, HttpConfig, LimitsConfig, NodeSection, PeerTlsSection,
    QuotasSection, RaftSection, ScrubSection, TelemetrySection, TlsConfig,
};
pub use holdfast_objects::S3Section;
pub use jwt::JwtSection;
pub use services::*;
pub use set::Setting;

use holdfast_api::ConfigError;
use holdfast_cluster::config::explain;
use holdfast_objects::is_url;
use holdfast_runtime::NodeConfig;
use std::{collections::BTreeMap, path::Path};

impl EngineConfig {
    /// Parses the text of a configuration file. `file` is used in error messages.
    pub fn parse(text: &str, file: &Path) -> Result<EngineConfig, ConfigError> {
        toml::from_str(text).map_err(|error| explain(text, file, &error))
    }

    /// Returns the members and their peer addresses. Without a list, this node is the only member.
    pub fn members(&self) -> BTreeMap<u64, String> {
        self.base().members()
    }

    /// Returns the ID of the first Raft group, assuming that the configured members are its initial members.
    pub fn group(&self) -> u64 {
        let members: Vec<u64> = self.members().into_keys().collect();
        self.group_of(&members)
    }

    /// Returns the ID of the first Raft group, derived from the cluster ID and the initial members in ascending order.
    /// It does not change with the membership. Nodes configured with different initial members would count different
    /// quorums from the first entry on, so they reject each other.
    pub fn group_of(&self, initial_members: &[u64]) -> u64 {
        self.base().group_of(initial_members)
    }

    /// Whether a setting names an `s3://` URL.
    pub fn uses_s3(&self) -> bool {
        let locations = [
            &self.backup.directory,
            #[cfg(feature = "columns")]
            &self.publish.directory,
        ];
        locations.into_iter().flatten().any(|path| is_url(path))
    }

    /// Whether changes are written to the audit log.
    pub fn logs_audit(&self) -> bool {
        self.audit.log.unwrap_or(self.auth.is_on())
    }

    /// Validates the configuration. The error names the invalid key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        NodeConfig::from(self.clone()).validate()
    }
}
