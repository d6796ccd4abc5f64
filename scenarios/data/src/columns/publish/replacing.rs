//! A `ReplacingMergeTree`, whose replaced rows must be published until they are deleted.

use super::Batches;
use crate::columns::{
    clickhouse,
    client::{Rows, execute},
};
use holdfast_columns::api::TableReply;
use holdfast_harness::client::TestClient;
use http::Method;
use serde_json::Value;

pub(super) const TABLE: &str = "replaced";

/// Returns the rows of each batch, after the deletion of those that the first `deleting` batches replace. A batch of `n` rows has
/// the keys 1 to `n`.
fn state(sizes: &[u64], deleting: usize) -> Batches {
    let remaining = |(batch, size): (usize, &u64)| {
        let replaced = sizes[..deleting].iter().skip(batch + 1).max();
        (batch as u32, size.saturating_sub(*replaced.unwrap_or(&0)))
    };
    let batches = sizes.iter().enumerate().map(remaining);
    batches.filter(|(_, rows)| *rows > 0).collect()
}

/// Inserts batches with overlapping keys, and optimizes the table. Returns all states that it may have had, in order.
pub(super) async fn write(client: &mut TestClient) -> Option<Vec<Batches>> {
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {TABLE} (batch Int32, k Int32) ENGINE = ReplacingMergeTree ORDER BY k"
    );
    clickhouse::execute(client, &create).await?;

    let mut sizes = Vec::new();
    let mut optimized = 0;
    let mut states = vec![Batches::new()];
    let mut steps = client.world.steps(300..3_000);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        let size = client.rng.range(1, 20);
        if client.rng.chance(0.25) {
            execute::<Value>(client, None, &format!("OPTIMIZE TABLE {TABLE}"), None).await?;
            optimized = sizes.len();
        }

        let batch = sizes.len();
        let sql =
            format!("INSERT INTO {TABLE} SELECT {batch}, g FROM generate_series(1, {size}) g");
        execute::<Value>(client, None, &sql, Some(format!("{TABLE}-{batch}"))).await?;
        sizes.push(size);
        // The hourly deletion may run at any time, on an earlier snapshot.
        states.extend((optimized..=sizes.len()).map(|deleting| state(&sizes, deleting)));
    }
    Some(states)
}

/// Reads the rows that the table stores. Only a query of a version returns the replaced ones.
pub(super) async fn stored(client: &mut TestClient) -> Option<Batches> {
    let target = format!("/v1/columns/tables/{TABLE}");
    let table = client
        .send(None, Method::GET, &target, String::new())
        .await?;
    let table: TableReply = serde_json::from_slice(&table).expect("it is a table");

    let version = table.summary.version;
    let sql = format!("SELECT batch, count(*) FROM {TABLE} VERSION AS OF {version} GROUP BY batch");
    let found: Rows = execute(client, None, &sql, None).await?;
    Some(found.rows.into_iter().collect())
}
