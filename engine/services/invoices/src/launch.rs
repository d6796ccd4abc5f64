//! Starts the invoices worker.

use crate::{InvoicesSection, Outside, Worker, api::SERVICE, lifecycle::lifecycle};
use holdfast_api::launch::{
    LaunchError, Launcher, Manifest, NodeSettings, Outbound, StartContext, Step,
};

#[doc(hidden)]
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

impl Launcher for InvoicesSection {
    fn validate(&self, _node: &NodeSettings) -> Option<String> {
        self.fault()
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
                printer: Default::default(),
                warned_in: Default::default(),
                mutant: setup.planted.get(),
            };

            let mut worker = None;
            if self.enabled {
                let tables = backend.tables.clone();
                let started =
                    Worker::start_with(&setup.host, tables, &outside, setup.planted.get());
                worker = Some(started.map_err(LaunchError::service)?);
                context.services.push(lifecycle(backend));
            }
            context.add_part(outside);
            context.add_part(worker);
            Ok(())
        })
    }
}
