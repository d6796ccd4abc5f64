//! Creates the tables that only ClickHouse's dialect can define.

use holdfast_client::{Client, ClientConfig};
use holdfast_harness::{client::TestClient, cluster};
use holdfast_node::config::EngineConfig;
use http::Method;
use std::net::SocketAddr;

const PORT: u16 = 8123;

/// Opens a node's ClickHouse port.
pub(crate) fn listen(config: &mut EngineConfig) {
    let address = SocketAddr::new(config.node.listen.ip(), PORT);
    config.columns.clickhouse_listen = Some(address);
}

/// Sends a statement to random nodes until it succeeds. Returns `None` if the run has failed.
pub(crate) async fn execute(client: &mut TestClient, sql: &str) -> Option<()> {
    let connect = |node| {
        let endpoint = format!("{}:{PORT}", cluster::name(node));
        Client::new(&client.host, ClientConfig::single_attempt(vec![endpoint]))
    };
    let nodes = cluster::healthy_nodes(&client.world);
    let clickhouse = nodes.into_iter().map(connect).collect();

    let rest = std::mem::replace(&mut client.clients, clickhouse);
    let response = client.send(None, Method::POST, "/", sql.to_owned()).await;
    client.clients = rest;
    response.map(drop)
}
