//! The column store in a real engine, used by the clients of others.

mod clickhouse;
mod clients;
mod cluster;
mod definitions;
mod files;
mod honoured;
mod importers;
mod inline;
mod odd_input;
mod postgres;
mod precedence;
mod publish;
mod round_trip;

use holdfast_fixtures::{Engine, free_ports};

/// A node with its ports for the clients of PostgreSQL and ClickHouse.
struct Node {
    engine: Engine,
    postgres: u16,
    clickhouse: u16,
}

fn settings(pairs: &[String]) -> Vec<String> {
    pairs
        .iter()
        .flat_map(|pair| ["--set".to_owned(), pair.clone()])
        .collect()
}

impl Node {
    fn start(test: &str, further: &[&str]) -> Option<Node> {
        let [postgres, clickhouse] = free_ports(2)[..] else {
            unreachable!()
        };
        let mut pairs = vec![
            format!("columns.postgres_listen=127.0.0.1:{postgres}"),
            format!("columns.clickhouse_listen=127.0.0.1:{clickhouse}"),
        ];
        pairs.extend(further.iter().map(|pair| (*pair).to_owned()));
        Some(Node {
            engine: Engine::cluster_with(test, 1, |_| settings(&pairs))?.pop()?,
            postgres,
            clickhouse,
        })
    }
}

/// The rows of a query as CSV, without its header.
#[track_caller]
fn rows(engine: &Engine, sql: &str) -> String {
    let all = engine.out(&["sql", "--format", "csv", sql]);
    all.split_once('\n')
        .map_or(String::new(), |(_, rows)| rows.trim_end().to_owned())
}
