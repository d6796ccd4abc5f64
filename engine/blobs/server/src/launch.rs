//! Opens the node's blobs, and includes them in backups.

use crate::{BlobsParts, NodeBlobs, SERVICE};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, StartContext, Step},
};
use holdfast_blobs::BlobsSection;
use holdfast_cluster::backup::BlobSource;
use std::{num::NonZeroU16, sync::Arc};

/// The routes and tasks of the blob server.
pub const MANIFEST: Manifest = Manifest {
    request_tasks: &["blob-announce", "blob-close", "blob-send"],
    ..Manifest::new(&SERVICE)
};

/// Starts the blob server of this section.
pub struct BlobsLauncher<'a>(pub &'a BlobsSection);

impl Launcher for BlobsLauncher<'_> {
    fn validate(&self, node: &NodeSettings) -> Result<(), ConfigError> {
        self.0.validate(node.has_tls)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let section = self.0;
            if !section.enabled {
                return Ok(());
            }

            let setup = &context.setup;
            let port = section.announce_port.map(NonZeroU16::get);
            let parts = BlobsParts {
                directory: setup.node.data.join("blobs"),
                limits: section.limits(),
                dht: context.part().cloned(),
                port: port.unwrap_or(context.address.port()),
            };
            let started = NodeBlobs::start(&setup.host, parts).await;
            let blobs = started.map_err(LaunchError::service)?;
            context.add_part(Arc::new(blobs.clone()) as Arc<dyn BlobSource>);
            context.add_service(blobs);
            Ok(())
        })
    }
}
