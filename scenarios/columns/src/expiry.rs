//! Concurrent `OPTIMIZE TABLE` statements delete the same expired rows. None of them may report a conflict.

use super::client::{Rows, execute};
use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_columns::api::SQL_PATH;
use holdfast_harness::{client::TestClient, cluster};
use holdfast_host::Host;
use holdfast_node::{
    client::{Call, Client, ClientConfig, Effect},
    config::EngineConfig,
    http::ProblemKind,
};
use holdfast_sim::full::World;
use http::Method;
use serde_json::Value;
use std::net::SocketAddr;

/// Only ClickHouse's dialect has `TTL`.
const CLICKHOUSE_PORT: u16 = 8123;
const CREATE: &str = "CREATE TABLE IF NOT EXISTS brief (at DateTime) ENGINE = MergeTree ORDER BY at TTL at + INTERVAL 1 DAY";
const INSERT: &str = "INSERT INTO brief VALUES ('1971-01-01 00:00:00'), ('2100-01-01 00:00:00')";
const OPTIMIZE: &str = "OPTIMIZE TABLE brief";

/// Opens a node's ClickHouse port.
pub(super) fn listen(config: &mut EngineConfig) {
    let address = SocketAddr::new(config.node.listen.ip(), CLICKHOUSE_PORT);
    config.columns.clickhouse_listen = Some(address);
}

fn post(path: &str, sql: &'static str) -> Call {
    Call {
        body: Bytes::from_static(sql.as_bytes()).into(),
        ..Call::new(Method::POST, path, Effect::Command)
    }
}

/// Runs the check on a cluster that has settled. Returns `None` if the run has failed.
pub(super) async fn check(world: World, host: Host, client_number: u64) -> Option<()> {
    let mut clickhouse = TestClient::new(world.clone(), host.clone(), client_number);
    let endpoint = format!("{}:{CLICKHOUSE_PORT}", cluster::name(0));
    let config = ClientConfig::single_attempt(vec![endpoint]);
    clickhouse.clients = vec![Client::new(&host, config)];
    clickhouse.send_until_ok(None, &post("/", CREATE)).await?;

    let mut client = TestClient::new(world, host, client_number);
    execute::<Value>(&mut client, None, INSERT, Some("brief".into())).await?;
    let optimize = post(SQL_PATH, OPTIMIZE);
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
