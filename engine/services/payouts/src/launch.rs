//! Starts the payouts worker.

use crate::{Outside, PayoutsSection, Worker, api::SERVICE, lifecycle::lifecycle};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Outbound, StartContext, Step},
};

/// The service's routes, tables and alarm.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

impl Launcher for PayoutsSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        PayoutsSection::validate(self)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let backend = context.backend();
            let setup = &mut context.setup;
            let outbound = setup.resources.get().cloned();
            let Outbound { addresses, roots } = outbound.expect("the node has [links]");
            let outside = Outside {
                section: self.clone(),
                books: setup.resources.remove(),
                addresses,
                roots,
                failures: Default::default(),
            };

            let worker = Worker::start(&backend, &outside).map_err(LaunchError::service)?;
            if self.enabled {
                let errors = outside.failures.clone();
                context.services.push(lifecycle(backend, errors));
            }
            context.add_part(outside);
            context.add_part(worker);
            Ok(())
        })
    }
}
