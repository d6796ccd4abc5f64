//! Pauses the services that move money after `engine cluster recover`, before their workers start, and whenever there
//! is evidence of lost writes. The documents' change feed restarts at the same times.

use holdfast_api::launch::{LaunchError, Launcher, StartContext, Step};
use holdfast_cluster::{
    groups::Starter,
    recover::{pause_if_recovered, pause_on_lost_writes},
};
use holdfast_host::{BoxFuture, Host};
use holdfast_tables::{CallError, TablesHandle};

pub(crate) struct RecoveryPause {
    /// Whether any of those services is enabled.
    pub is_needed: bool,
}

impl Launcher for RecoveryPause {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if !self.is_needed {
                return Ok(());
            }

            let backend = context.backend().clone();
            let starter: &Starter = context
                .setup
                .resources
                .get()
                .expect("the node has inserted it");
            let first = starter.first.clone();
            let data = starter.data.clone();
            let task_backend = backend.clone();
            context
                .tasks
                .push(backend.host.spawn("pause-on-lost-writes", async move {
                    pause_on_lost_writes(&first, &data, || {
                        pause(&task_backend.host, &task_backend.tables)
                    })
                    .await;
                }));

            let pause = || pause(&backend.host, &backend.tables);
            let paused = pause_if_recovered(&backend.host, &context.setup.node.data, pause).await;
            paused.map_err(LaunchError::service)
        })
    }
}

#[cfg_attr(
    not(any(feature = "invoices", feature = "payouts")),
    expect(unused_variables, reason = "only those services need the time")
)]
fn pause<'a>(host: &'a Host, tables: &'a TablesHandle) -> BoxFuture<'a, Result<(), CallError>> {
    Box::pin(async move {
        #[cfg(feature = "documents")]
        holdfast_documents::restart_feed(tables).await?;
        #[cfg(feature = "invoices")]
        holdfast_invoices_state::recovery::pause_after_recovery(host, tables).await?;
        #[cfg(feature = "payouts")]
        holdfast_payouts_state::interlock::pause_after_recovery(host, tables).await?;
        Ok(())
    })
}
