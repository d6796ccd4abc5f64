//! Starts the link checker, and configures the node's outbound HTTP.

use crate::{LinksSection, LinksSettings, LinksWorker, api::SERVICE};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Outbound, Setup, StartContext, Step},
};
use holdfast_host::{Host, read_file};
use std::io;

/// What the link checker declares to the node.
pub const MANIFEST: Manifest = Manifest {
    aliases: &[holdfast_tables::OUTBOX],
    request_tasks: &["links-events", "links-report"],
    ..Manifest::new(&SERVICE)
};

/// The maximum size of the trusted certificates file.
const MAX_ROOTS_BYTES: u64 = 16 << 20;

impl LinksSection {
    /// Reads the trusted certificates, and returns the settings.
    pub async fn load_settings(&self, host: &Host) -> Result<LinksSettings, LaunchError> {
        let Some(path) = self.roots.clone() else {
            return Ok(self.settings(None));
        };

        let shown = path.display().to_string();
        let read = host.blocking(move |disk| read_file(disk, &path, MAX_ROOTS_BYTES));
        let text = read
            .await
            .and_then(|bytes| String::from_utf8(bytes).map_err(io::Error::other))
            .map_err(|error| LaunchError::service(format!("links.roots, {shown}: {error}")))?;
        Ok(self.settings(Some(text)))
    }
}

impl Launcher for LinksSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        LinksSection::validate(self)
    }

    fn load<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            let settings = LinksSettings {
                bounds: setup.overrides.get().unwrap_or_default(),
                ..self.load_settings(&setup.host).await?
            };
            setup.resources.insert(Outbound {
                addresses: settings.addresses,
                roots: settings.roots.clone(),
            });
            setup.resources.insert(settings);
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                let Setup {
                    host, resources, ..
                } = &context.setup;
                let settings = resources.get().expect("the settings were loaded");
                let tables = context.backend().tables.clone();
                let worker = LinksWorker::start(host, tables, settings);
                // It outlives the replica's shutdown, so that it can release its lease to the next leader.
                context.guards.insert(worker.map_err(LaunchError::service)?);
            }
            Ok(())
        })
    }
}
