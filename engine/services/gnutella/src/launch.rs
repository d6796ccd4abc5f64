//! Starts Gnutella if `gnutella.listen` is set.

use crate::{Gnutella, GnutellaSection, Settings, api::SERVICE, check_directories};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, StartContext, Step},
};
use holdfast_host::{BoxFuture, Host};
use std::net::SocketAddr;

/// Describes the service to the node.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    request_tasks: &[
        "gnutella-caller",
        "gnutella-fetch",
        "gnutella-file",
        "gnutella-give",
        "gnutella-upload",
    ],
    admin_operations: &["gnutellaSharePath", "gnutellaUnshare"],
    ..Manifest::new(&SERVICE)
};

/// The files that identify a node's data directory, which must never be shared.
const DATA_DIRECTORY_FILES: [&str; 2] = ["identity", "lock"];

impl GnutellaSection {
    /// Limits the number of sockets to `max`, so that untrusted peers cannot exhaust the file descriptors that clients
    /// need. Returns the resulting limit.
    pub fn limit_sockets(&mut self, max: usize) -> usize {
        let needed = self.sockets_needed();
        if max < needed {
            tracing::warn!(
                "the open file limit is too low: Gnutella gets only {max} of the {needed} sockets it needs"
            );
        }
        self.sockets = needed.min(max);
        self.sockets
    }
}

impl Launcher for GnutellaSection {
    fn validate(&self, node: &NodeSettings) -> Result<(), ConfigError> {
        let clashes = |other: &SocketAddr| {
            self.listen.is_some_and(|listen| {
                let is_same_host = other.ip() == *listen.ip()
                    || other.ip().is_unspecified()
                    || listen.ip().is_unspecified();
                listen.port() != 0
                    && listen.port() == other.port()
                    && other.is_ipv4()
                    && is_same_host
            })
        };
        if let Some(address) = [node.listen, node.peer_listen].into_iter().find(clashes) {
            return Err(ConfigError::new(format!(
                "gnutella.listen needs its own port: the node already listens on {address}"
            )));
        }
        GnutellaSection::validate(self)
    }

    fn warnings<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Vec<String>> {
        let directories = self
            .listen
            .map_or_else(Vec::new, |_| self.directories.clone());
        let private = DATA_DIRECTORY_FILES.map(str::to_owned);
        Box::pin(host.blocking(move |disk| check_directories(disk, &directories, &private)))
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.listen.is_none() {
                return Ok(());
            }

            let setup = &mut context.setup;
            let settings = Settings {
                section: self.clone(),
                directory: setup.node.data.join("gnutella"),
                private_signs: DATA_DIRECTORY_FILES.map(str::to_owned).into(),
                blobs: setup.resources.remove(),
            };
            let started = Box::pin(Gnutella::start(&setup.host, settings)).await;
            context.add_service(started.map_err(LaunchError::service)?);
            Ok(())
        })
    }
}
