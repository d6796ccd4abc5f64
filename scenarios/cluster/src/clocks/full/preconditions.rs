//! Concurrent Riak writes with the same `If-Match`, of which exactly one may succeed.

use super::ATTEMPT;
use futures_util::future::join_all;
use holdfast_harness::cluster::{CLIENT_PORT, name};
use holdfast_host::Host;
use holdfast_sim::full::World;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const CONTENDERS: usize = 3;

/// Sends a PUT, and returns the whole response. The engine's client does not return headers.
async fn put(world: &World, host: &Host, node: u32, target: &str, headers: &str) -> Option<String> {
    let request = format!(
        "PUT {target} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\n{headers}\
         content-type: text/plain\r\ncontent-length: 1\r\n\r\nx",
        name(node)
    );
    let exchange = async {
        let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
        let mut stream = host.network.connect(address).await.ok()?;
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.ok()?;
        Some(response)
    };
    let began = world.now();
    let response = host.timeout(ATTEMPT, exchange).await.ok().flatten();
    world.log_call(began, || {
        let status = response
            .as_ref()
            .and_then(|response| response.lines().next());
        format!(
            "PUT {target} -> {}: {}",
            name(node),
            status.unwrap_or("no response")
        )
    });
    response
}

/// Returns the headers that replace the value in `response` unless it has changed.
fn precondition(response: &str) -> Option<String> {
    let header = |prefix: &str| response.lines().find_map(|line| line.strip_prefix(prefix));
    let tag = header("etag: ")?;
    let clock = header("x-riak-vclock: ")?;
    response
        .contains("\r\n\r\n")
        .then(|| format!("if-match: {tag}\r\nx-riak-vclock: {clock}\r\n"))
}

/// In each step, creates a key and replaces it through several nodes at once.
pub(super) async fn run(world: World, host: Host) {
    let mut steps = world.steps(200..2_000);
    while let Some(mut rng) = steps.next().await {
        let mut any_node = || rng.range(0, world.plan().nodes.into()) as u32;
        let target = format!(
            "/buckets/contested/keys/key-{}?returnbody=true",
            steps.number()
        );
        let created = put(&world, &host, any_node(), &target, "").await;
        let Some(headers) = created.as_deref().and_then(precondition) else {
            continue;
        };

        let writes = (0..CONTENDERS).map(|_| put(&world, &host, any_node(), &target, &headers));
        let responses = join_all(writes).await;
        let count = |status: &str| {
            let all = responses.iter().flatten();
            all.filter(|response| response.starts_with(status)).count()
        };
        // A response with siblings has the status 300.
        let successes = count("HTTP/1.1 200") + count("HTTP/1.1 300");
        let rejections = count("HTTP/1.1 412");
        if rejections > 0 {
            world.mark("precondition-failed");
        }
        if successes > 1 || rejections == CONTENDERS {
            let message = format!(
                "{target}: expected one of {CONTENDERS} writes with the same If-Match to succeed, got {successes}"
            );
            return world.fail("precondition", message, None);
        }
    }
}
