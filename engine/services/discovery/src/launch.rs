//! Starts the task that publishes and follows the members' addresses.

use crate::{DiscoveryConfig, Publisher, PublisherParts, SERVICE, secret_of};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Setup, StartContext, Step},
};
use holdfast_cluster::{data_dir::roster_file, groups::Starter};
use holdfast_peers::DhtHandle;

/// Describes the service to the node.
pub const MANIFEST: Manifest = Manifest::new(&SERVICE);

impl Launcher for DiscoveryConfig<'_> {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        self.discovery.validate(self.dht, &self.base.node)
    }

    fn load<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            let secret = secret_of(&setup.host, self).await;
            if let Some(secret) = secret.map_err(LaunchError::service)? {
                setup.resources.insert(secret);
            }
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let Some(dht) = context.part::<DhtHandle>().cloned() else {
                return Ok(());
            };

            let setup = &mut context.setup;
            let secret = setup.resources.remove();
            let starter: &Starter = setup.resources.get().expect("the node provides it");
            let initial_members = &starter.settings.raft.membership.voters;
            let parts = PublisherParts {
                host: &setup.host,
                config: self.clone(),
                secret,
                dht,
                replica: starter.first.clone(),
                client: context.address,
                initial_members: initial_members.iter().copied().collect(),
                file: roster_file(&setup.node.data),
            };
            if let Some(discovery) = Publisher::start(parts)
                .await
                .map_err(LaunchError::service)?
            {
                context.add_service(discovery);
            }
            Ok(())
        })
    }
}
