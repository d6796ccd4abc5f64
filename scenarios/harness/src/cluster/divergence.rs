//! A replica whose state differs from the others' although its files are intact, as after a nondeterministic `apply`.
//! Only the comparison of state hashes can find it.

use super::{name, operator::Operator, process::SCRUB_INTERVAL};
use holdfast_replica::Consistency;
use holdfast_sim::check::Violation;
use std::time::Duration;

/// Adds an idempotency record that never expires and that no client uses, so that no response changes.
const ADD_ROW: &str =
    "INSERT INTO idempotency VALUES ('diverged', '', 0, x'', 1 << 62) RETURNING 1";
const COUNT_ROWS: &str = "SELECT count(*) FROM idempotency WHERE actor = 'diverged'";
const TIMEOUT: Duration = Duration::from_secs(3);

/// Changes one node's tables outside the log, and waits until the node has replaced them. The cluster must be healthy.
pub(super) async fn inject(operator: &Operator, node: u32) -> Result<(), Violation> {
    // The repair restarts the node, which must have flushed what it buffers.
    operator.host.sleep(SCRUB_INTERVAL).await;
    operator
        .retry("change the tables", || query(operator, node, ADD_ROW))
        .await?;
    let detail = || {
        format!(
            "{}: a row of its tables changes outside the log",
            name(node)
        )
    };
    operator.world.note_fault("diverge", &[node], detail);

    let is_repaired = || async {
        match query(operator, node, COUNT_ROWS).await? {
            0 => Ok(()),
            _ => Err("it still has the row".to_owned()),
        }
    };
    let goal = format!("see {} replace its diverged tables", name(node));
    operator.retry(&goal, is_repaired).await
}

async fn query(operator: &Operator, node: u32, sql: &'static str) -> Result<i64, String> {
    let tables = operator
        .cluster
        .tables(node)
        .ok_or("the node has not started")?;
    let read = tables.read(Consistency::Stale, move |reader| {
        reader.all(sql, [], |row| row.get(0))
    });
    match operator.host.timeout(TIMEOUT, read).await {
        Ok(Ok(rows)) => Ok(rows[0]),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("no response".to_owned()),
    }
}
