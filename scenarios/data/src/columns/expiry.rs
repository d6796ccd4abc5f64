//! Concurrent `OPTIMIZE TABLE` statements delete the same expired rows. None of them may report a conflict.

use super::{
    clickhouse,
    client::{Rows, execute},
};
use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Effect};
use holdfast_columns::api::SQL_PATH;
use holdfast_harness::client::TestClient;
use holdfast_host::Host;
use holdfast_sim::full::World;
use http::Method;
use serde_json::Value;

/// Only ClickHouse's dialect has `TTL`.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS brief (at DateTime) ENGINE = MergeTree ORDER BY at TTL at + INTERVAL 1 DAY";
const INSERT: &str = "INSERT INTO brief VALUES ('1971-01-01 00:00:00'), ('2100-01-01 00:00:00')";
const OPTIMIZE: &str = "OPTIMIZE TABLE brief";

/// Runs the check on a cluster that has settled. Returns `None` if the run has failed.
pub(super) async fn check(world: World, host: Host, client_number: u64) -> Option<()> {
    let mut client = TestClient::new(world, host, client_number);
    clickhouse::execute(&mut client, CREATE).await?;
    execute::<Value>(&mut client, None, INSERT, Some("brief".into())).await?;

    let optimize = Call {
        body: Bytes::from_static(OPTIMIZE.as_bytes()).into(),
        ..Call::new(Method::POST, SQL_PATH, Effect::Command)
    };
    let nodes = client.clients.iter().cycle().take(3);
    let results = join_all(nodes.map(|node| node.send(&optimize))).await;
    for error in results.into_iter().filter_map(Result::err) {
        let is_conflict = error.problem_kind() == Some(ProblemKind::WrongStatus);
        client.check(!is_conflict, "refusal", || format!("`{OPTIMIZE}`: {error}"))?;
    }

    // The network may have lost all of those requests.
    execute::<Value>(&mut client, None, OPTIMIZE, None).await?;
    let sql = "SELECT extract(year FROM at)::int, count(*) FROM brief GROUP BY 1";
    let years: Rows = execute(&mut client, None, sql, None).await?;
    client.check(years.rows == [(2100, 1)], "model", || {
        format!("rows per year after `{OPTIMIZE}`: {:?}", years.rows)
    })
}
