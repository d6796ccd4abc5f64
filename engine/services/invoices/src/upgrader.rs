//! Proposes the [`Upgrade`] command: when the seller is set, before a request that needs it, and at startup.

use holdfast_api::{Backend, Problem};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_invoices_state::{
    store,
    types::{SELLER, Seller},
    upgrade::{Upgrade, is_upgraded},
};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{CallError, Reader, TablesHandle};
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Enables the rules of data version 20, unless they are enabled already.
async fn enable(tables: &TablesHandle) -> Result<(), CallError> {
    if !tables.read(Consistency::Stale, is_upgraded).await? {
        tables.propose::<Upgrade>(None, &()).await?;
    }
    Ok(())
}

/// Like [`enable`], for a request that needs those rules.
pub(crate) async fn ensure_upgraded(backend: &Backend) -> Result<(), Problem> {
    let enabled = enable(&backend.tables).await;
    enabled.map_err(|error| backend.not_applied(error))
}

/// Starts the task that upgrades data whose seller was set before data version 20.
pub(crate) fn spawn(host: &Host, tables: &TablesHandle) -> TaskHandle {
    Schedule::on_leader("invoices-upgrade", RETRY_INTERVAL).spawn(
        host,
        tables.replica(),
        Upgrader(tables.clone()),
    )
}

struct Upgrader(TablesHandle);

impl Task for Upgrader {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let seller = |tables: Reader<'_>| store::record::<Seller>(tables, SELLER);
            if self
                .0
                .read(Consistency::Linearizable, seller)
                .await?
                .is_some()
            {
                enable(&self.0).await?;
            }
            Ok(Next::OnWakeup)
        })
    }
}
