//! Proposes the [`Upgrade`] command once every member can apply it.

use crate::{
    store,
    types::{SELLER, Seller},
    upgrade::{Upgrade, is_upgraded},
};
use holdfast_api::{Backend, Problem};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{CallError, Reader, TablesHandle};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Enables the new rules, unless they are enabled already.
///
/// # Errors
/// Returns [`CallError::NotUpgraded`] while any member may be older.
async fn enable(tables: &TablesHandle) -> Result<(), CallError> {
    if !tables.read(Consistency::Stale, is_upgraded).await? {
        tables.propose::<Upgrade>(None, &()).await?;
    }
    Ok(())
}

/// Rejects a request that needs the new rules while any member may be older.
pub(crate) async fn require(backend: &Backend) -> Result<(), Problem> {
    let enabled = enable(&backend.tables).await;
    enabled.map_err(|error| backend.not_applied(error))
}

/// Enables the new rules if all members support them.
pub(crate) async fn enable_if_supported(tables: &TablesHandle) -> Result<(), CallError> {
    match enable(tables).await {
        Err(CallError::NotUpgraded) => Ok(()),
        result => result,
    }
}

/// Starts the task that upgrades a cluster whose seller was set by an older version.
pub(crate) fn spawn(host: &Host, tables: &TablesHandle) -> TaskHandle {
    Schedule::on_leader("invoices-upgrade", POLL_INTERVAL).spawn(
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
            if self.0.read(Consistency::Stale, seller).await?.is_some() {
                enable_if_supported(&self.0).await?;
            }
            Ok(Next::Idle)
        })
    }
}
