//! Switches the service to the rules of data version 20, once every member can apply them.
//!
//! Replicas must apply a command identically, whichever version they run and however often they replay it. A rule that
//! differs from version 19 therefore applies only after the [`Upgrade`] command.

use crate::{
    command::CommandError,
    store,
    types::{SELLER, Seller},
};
use holdfast_api::{Backend, Problem};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{
    CallError, Change, Fault, Migration, Reader, Schema, Service, SqlError, TablesHandle,
};
use std::time::Duration;

/// The record kind of the upgrade. Its body is the last row id of the older records that are not indexed yet.
const UPGRADE: &str = "upgrade";
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The table service whose only command enables the new rules. It also owns the tables that they need, because older
/// versions reject a database with a newer migration of `invoices`.
pub(crate) struct Upgrade;

impl Service for Upgrade {
    type Command = ();
    type Outcome = ();
    type Refusal = CommandError;

    const SCHEMA: Schema = Schema {
        name: "invoices-upgrade",
        migrations: &[Migration {
            number: 1,
            name: "payers",
            sql: include_str!("schema/001-upgrade.sql"),
        }],
    };
    const SINCE: u32 = 20;

    fn apply(&self, change: &mut Change<'_>, (): ()) -> Result<(), Fault<CommandError>> {
        Ok(record(change)?)
    }
}

/// Records the upgrade, unless it is recorded already.
pub(crate) fn record(change: &Change<'_>) -> Result<(), SqlError> {
    let sql = "INSERT OR IGNORE INTO invoices_records (kind, id, body)
               SELECT ?1, ?2, CAST(ifnull(max(rowid), 0) AS TEXT) FROM invoices_records";
    change.execute(sql, [UPGRADE, SELLER]).map(drop)
}

/// Records that the index of payers has all customers after this row id.
pub(crate) fn set_last_old_record(change: &Change<'_>, row: i64) -> Result<(), SqlError> {
    let sql = "UPDATE invoices_records SET body = ?3 WHERE kind = ?1 AND id = ?2";
    change
        .execute(sql, [UPGRADE, SELLER, &row.to_string()])
        .map(drop)
}

/// Returns the last row id of the records that the index of payers lacks, or `None` before the upgrade.
pub(crate) fn last_old_record(tables: Reader<'_>) -> Result<Option<i64>, SqlError> {
    store::any_record(tables, UPGRADE, SELLER)
}

/// Returns whether the rules of data version 20 apply.
pub(crate) fn is_upgraded(tables: Reader<'_>) -> Result<bool, SqlError> {
    Ok(last_old_record(tables)?.is_some())
}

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
    enabled.map_err(|error| backend.not_carried_out(error))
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
