//! Measures the overhead of a node's client listener: the same request over HTTP/1.1, HTTP/2 and gRPC, compared with
//! plain hyper servers that respond from memory.

use crate::{
    bare::{Bare, get},
    http::{Case, rate},
    measure::{Result, baseline_row, median},
};
use bytes::Bytes;
use holdfast_host::{Host, tokio_host};
use holdfast_http::Plain;
use holdfast_node::{Node, config::EngineConfig};
use holdfast_record::worker::BenchRow;
use http::Request;
use http_body_util::Full;
use std::{net::SocketAddr, time::Duration};
use tokio::runtime::Builder;
use url::Url;

const ROUNDS: usize = 15;
/// The number of requests per variant and round.
const REQUESTS: usize = 3_200;
const REQUESTERS: usize = 32;
/// The size of a ready node's response, in bytes.
const RESPONSE_BYTES: usize = 3;
/// The index of each variant within a round.
const HTTP1: usize = 0;
const HTTP2: usize = 1;
const GRPC: usize = 2;
const BARE_HTTP1: usize = 3;
const BARE_HTTP2: usize = 4;

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let directory = tempfile::tempdir()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let rates = runtime.block_on(rates(&host, directory.path().join("data")))?;
    let row = |name: &str, mode: usize, baseline: (&str, usize), note: &str| {
        baseline_row(
            name,
            rates[mode],
            "requests per CPU second",
            (baseline.0, rates[baseline.1]),
            note,
        )
    };
    let note = format!(
        "`GET /readyz` on a single-node cluster, medians of {ROUNDS} rounds of {REQUESTS} requests, {REQUESTERS} \
         concurrent; both include client and kernel time; the baseline reads nothing and responds from memory"
    );
    let bare = "plain hyper server";
    Ok(vec![
        row("node, HTTP/1.1", HTTP1, (bare, BARE_HTTP1), &note),
        row("node, HTTP/2", HTTP2, (bare, BARE_HTTP2), &note),
        row(
            "node, unary gRPC",
            GRPC,
            ("node, HTTP/2", HTTP2),
            "`grpc.health.v1.Health/Check`, which performs the same check",
        ),
    ])
}

async fn rates(host: &Host, data: std::path::PathBuf) -> Result<[f64; 5]> {
    let mut config = EngineConfig::default();
    config.node.data = data;
    config.node.listen.set_port(0);
    config.node.peer_listen.set_port(0);
    config.node.lame_duck = Duration::ZERO;
    let node = Node::launch(host.clone(), config).await?;
    let mut ways = Vec::new();
    for (plain, is_bare) in [
        (Plain::Http1, false),
        (Plain::Http2, false),
        (Plain::Http2, false),
        (Plain::Http1, true),
        (Plain::Http2, true),
    ] {
        let case = Case {
            plain,
            requesters: REQUESTERS,
            bytes: RESPONSE_BYTES,
        };
        let address = if is_bare {
            case.serve(host).await?
        } else {
            node.address()
        };
        let request = match ways.len() {
            GRPC => check(address)?,
            _ => get(&Url::parse(&format!("http://{address}/readyz"))?),
        };
        ways.push((
            request,
            Bare::connect_many(host, address, plain, REQUESTERS).await?,
        ));
    }
    let (ready, connections) = &mut ways[HTTP1];
    while connections[0].send(ready.clone()).await?.len() != RESPONSE_BYTES {
        host.sleep(Duration::from_millis(100)).await;
    }
    let mut rates = [const { Vec::new() }; 5];
    // The first round is a warm-up.
    for round in 0..=ROUNDS {
        for (mode, (request, connections)) in ways.iter().enumerate() {
            let length = if mode == GRPC {
                SERVING.len()
            } else {
                RESPONSE_BYTES
            };
            let requesters = connections.iter().map(|connection| {
                let mut connection = connection.clone();
                let request = request.clone();
                host.spawn("asker", async move {
                    for _ in 0..REQUESTS / REQUESTERS {
                        let response = connection.send(request.clone()).await;
                        assert_eq!(response.expect("a response").len(), length);
                    }
                })
            });
            let measured = rate(REQUESTS, requesters.collect()).await?;
            if round > 0 {
                rates[mode].push(measured);
            }
        }
    }
    drop(ways);
    node.shutdown(Duration::from_secs(1)).await;
    Ok(rates.map(median))
}

/// The `SERVING` response: an uncompressed two-byte message.
const SERVING: &[u8] = &[0, 0, 0, 0, 2, 8, 1];

/// Builds a request to the health service.
fn check(address: SocketAddr) -> Result<Request<Full<Bytes>>> {
    let request = Request::post(format!("http://{address}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    Ok(request.body(Full::new(Bytes::from_static(&[0; 5])))?)
}
