//! Starts the node's DHT service.

use crate::{
    Dht, DhtHandle, DhtSection,
    api::{DhtApi, SERVICE},
};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Setup, StartContext, Step},
};

/// Describes the service to the node.
pub const MANIFEST: Manifest = Manifest::new(&SERVICE);

impl Launcher for DhtSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        DhtSection::validate(self)
    }

    fn bind<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                let settings = self.settings(setup.node.data.join("dht"));
                let started = Dht::start(&setup.host, settings).await;
                let dht = started.map_err(LaunchError::service)?;
                setup.resources.insert(dht);
            }
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let dht: Option<DhtHandle> = context.setup.resources.remove();
            context.add_part(DhtApi::new(dht.clone()));
            let Some(dht) = dht else {
                return Ok(());
            };

            for node in 0..dht.nodes() {
                let [v4, v6] = dht.addresses(node);
                tracing::info!(id = %dht.id(node), ?v4, ?v6, "DHT node started");
            }
            if let Some([first, other]) = self.crowded() {
                tracing::warn!(one = %first, %other, "two DHT nodes share a /64 network; other nodes may treat them as one");
            }
            context.add_service(dht);
            Ok(())
        })
    }
}
