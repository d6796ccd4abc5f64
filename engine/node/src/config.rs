//! The configuration of a node. Command-line flags override environment variables, which override the TOML file.

mod auth;
mod compat;
mod fit;
mod jwt;
mod reload;
mod services;
mod set;
mod shared;
#[cfg(test)]
mod tests;

pub use crate::http::units::{format_duration, parse_bytes, parse_duration};
pub use auth::{AuditSection, AuthKey, AuthMode, AuthSection, parse_grant};
pub use compat::*;
#[doc(hidden)]
pub use holdfast_cluster::config::explain;
pub use holdfast_cluster::config::{
    BackupSection, ClusterSection, ConfigError, HttpConfig, LimitsConfig, NodeSection,
    PeerTlsSection, QuotasSection, RaftSection, S3Section, ScrubSection, TelemetrySection,
    TlsConfig,
};
pub use jwt::JwtSection;
pub use services::*;
pub use set::Setting;

use holdfast_cluster::config::Config;
use holdfast_objects::is_url;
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

    /// Returns the sections that do not belong to a service.
    pub(crate) fn base(&self) -> Config {
        Config {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            raft: self.raft.clone(),
            limits: self.limits.clone(),
            quotas: self.quotas.clone(),
            http: self.http.clone(),
            tls: self.tls.clone(),
            peer_tls: self.peer_tls.clone(),
            scrub: self.scrub.clone(),
            backup: self.backup.clone(),
            s3: self.s3.clone(),
            telemetry: self.telemetry.clone(),
            kv: self.kv,
            etcd: self.etcd.clone(),
            has_auth: self.auth.is_on(),
            logs_audit: self.logs_audit(),
        }
    }

    /// Whether a setting names an `s3://` URL.
    #[doc(hidden)]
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
        match self.first_error() {
            None => Ok(()),
            Some(message) => Err(ConfigError {
                file: None,
                line: None,
                message,
            }),
        }
    }

    fn first_error(&self) -> Option<String> {
        let base = self.base();
        let has_no_data_dir = self.node.data.as_os_str().is_empty();
        (has_no_data_dir
            .then(|| "node.data is empty: specify a directory, or omit the key".to_owned()))
        .or_else(|| base.check_members())
        .or_else(|| base.check_exposure())
        .or_else(|| self.http.validation_error(self.auth.is_on()))
        .or_else(|| {
            self.auth
                .validation_error(self.jwt != JwtSection::default())
        })
        .or_else(|| self.jwt.validation_error(self.auth.is_on()))
        .or_else(|| self.etcd.fault())
        .or_else(|| {
            let node = base.settings();
            let launchers = self.launchers();
            launchers
                .iter()
                .find_map(|launcher| launcher.validate(&node))
        })
        .or_else(|| self.scrub.validation_error())
        .or_else(|| self.backup.validation_error())
        .or_else(|| self.s3.validation_error())
        .or_else(|| self.telemetry.validation_error())
        .or_else(|| self.tls.validation_error())
        .or_else(|| self.peer_tls.validation_error())
        .or_else(|| base.check_times())
        .or_else(|| base.check_sizes())
    }
}
