//! Starts experiments and the task that checks their guardrails.

use crate::{ExperimentsHandle, ExperimentsSection, Guard, api::SERVICE};
use holdfast_api::launch::{Launcher, Manifest, StartContext, Step};

/// What the service declares to the node.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

impl Launcher for ExperimentsSection {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let resources = &mut context.setup.resources;
            let store = resources.remove();
            let tables = resources.remove().expect("the node connects the flags");
            let handle = ExperimentsHandle::new(context.backend(), self.clone(), store, tables);
            context.add_part(Guard::start(&handle));
            context.add_service(handle);
            Ok(())
        })
    }
}
