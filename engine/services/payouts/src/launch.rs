//! Starts the payouts worker.

use crate::{
    Outside, Payouts, PayoutsSection, Worker, api::SERVICE, guarantee_mutant::WithBug,
    lifecycle::lifecycle,
};
use holdfast_api::{
    Planted,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Outbound, StartContext, Step},
};
use holdfast_bank::participant::Participant;

#[doc(hidden)]
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

/// Returns the service's part in the bank book's commands.
#[doc(hidden)]
pub fn participant(planted: &Planted) -> Box<dyn Participant> {
    let payouts = Payouts {
        mutant: planted.get(),
    };
    match planted.get() {
        Some(bug) if holdfast_planted::ENABLED => Box::new(WithBug(payouts, bug)),
        _ => Box::new(payouts),
    }
}

impl Launcher for PayoutsSection {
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
                troubles: Default::default(),
                mutant: setup.planted.get(),
            };

            let worker = Worker::start_with(&backend, &outside, setup.planted.get())
                .map_err(LaunchError::service)?;
            if self.enabled {
                let errors = outside.troubles.clone();
                context.services.push(lifecycle(backend, errors));
            }
            context.add_part(outside);
            context.add_part(worker);
            Ok(())
        })
    }
}
