//! Sends the requests of a file, one after another.

use super::Property;
use crate::file::Step;
use holdfast_harness::cluster::endpoints;
use holdfast_host::Host;
use holdfast_http::{Addresses, BodyPolicy, Client, ClientConfig, tls::Roots};
use holdfast_sim::{full::World, plan::Target};
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const MAX_BODY_BYTES: u64 = 16 << 20;
/// The number of characters of a body that are shown.
const SHOWN: usize = 300;

/// Runs the script. Returns its number of requests.
pub(super) async fn run(world: &World, script: Vec<Step>) -> u64 {
    if script.is_empty() {
        return 0;
    }

    let outside = world.clone();
    let client = world.client("script", move |host| async move {
        for (number, step) in (1..).zip(&script) {
            if let Err(mismatch) = perform(&outside, &host, step).await {
                outside.fail(
                    Property::REQUEST,
                    format!("request {number}: {mismatch}"),
                    None,
                );
                break;
            }
        }
        script.len() as u64
    });
    client.await.unwrap_or(0)
}

/// Sends a request until its response is as expected, or its time is up.
async fn perform(world: &World, host: &Host, step: &Step) -> Result<(), String> {
    world.sleep_until(step.at.duration()).await;
    let deadline = world.now() + step.within.duration();
    loop {
        let sent_at = world.now();
        let Some(node) = select_node(world, step.node) else {
            // Nothing is sent, so this does not count as an unavailable node.
            if world.now() + RETRY_INTERVAL >= deadline {
                return Err("it was not sent, because no node has that role".to_owned());
            }
            host.sleep(RETRY_INTERVAL).await;
            continue;
        };
        let (description, status, body) = send(world, host, step, node).await;
        world.log_call(sent_at, || description.clone());

        let is_late = step.within.0 > 0 && world.now() > deadline;
        match step.expected.mismatch(status, &body) {
            None if is_late => {
                return Err(format!(
                    "expected this within {}: {description}",
                    step.within
                ));
            }
            None => return Ok(()),
            Some(expected) if world.now() + RETRY_INTERVAL >= deadline => {
                return Err(format!("expected {expected}, but {description}"));
            }
            Some(_) => host.sleep(RETRY_INTERVAL).await,
        }
    }
}

fn select_node(world: &World, target: Target) -> Option<u32> {
    let mut nodes = 0..world.plan().nodes;
    match target {
        Target::Node(node) => Some(node),
        Target::Leader => world.leader(),
        _ => nodes.find(|node| world.is_running(*node) && world.leader() != Some(*node)),
    }
}

/// Returns a description of the exchange, and the status and body of the response.
async fn send(world: &World, host: &Host, step: &Step, node: u32) -> (String, Option<u16>, String) {
    let mut request = step.request.clone();
    let target = request.url[url::Position::BeforePath..].to_owned();
    let nodes = world.plan().nodes;
    let url = format!("http://{}{target}", endpoints(nodes)[node as usize]);
    request.url = url.parse().expect("the path has been checked");
    let sent = format!("{} {target} at node {}", request.method, node + 1);
    // Each request has a connection of its own, which no earlier fault has broken.
    let mut config = ClientConfig {
        addresses: Addresses::Any,
        accept: "*/*".to_owned(),
        ..ClientConfig::default()
    };
    let timeouts = &mut config.timeouts;
    for timeout in [
        &mut timeouts.connect,
        &mut timeouts.head,
        &mut timeouts.body,
        &mut timeouts.total,
    ] {
        *timeout = step.timeout.duration();
    }
    let client = Client::new(host, config, &Roots::default()).expect("the configuration is valid");

    let collect = |_: &_| BodyPolicy::Collect {
        max: MAX_BODY_BYTES,
    };
    match client.send(&request, &collect).await {
        Ok(response) => {
            let body = String::from_utf8_lossy(&response.body).into_owned();
            let status = response.head.status.as_u16();
            let shown = String::from_iter(body.trim().chars().take(SHOWN)).replace('\n', " ");
            (format!("{sent} -> {status} {shown}"), Some(status), body)
        }
        Err(error) => (format!("{sent} -> {error}"), None, String::new()),
    }
}
