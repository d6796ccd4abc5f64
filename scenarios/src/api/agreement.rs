//! The final checks: on an idle cluster, a read of replicated state has one result. It is the same on every node, in
//! pages of any size, and after a restore from a backup.

use super::{
    catalog::Endpoint,
    client::Client,
    compare::{Mismatch, compare},
    request::Request,
    schema::elements,
};
use holdfast_harness::cluster;
use holdfast_harness::cluster::healthy_nodes;
use holdfast_sim::draw::{Domain, SeededRng, name_hash};
use http::Method;
use serde_json::Value;
use std::time::Duration;

/// The time that background tasks get to finish their work, and for which an idle service does not change.
const IDLE_TIME: Duration = Duration::from_secs(5);
/// The time within which all nodes must respond and agree.
const DEADLINE: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of requests that are generated for each read.
const SAMPLES: u64 = 2;
/// The number of pages after which a list is no longer followed.
const MAX_PAGES: usize = 12;

/// The reason that an attempt to compare responses has failed.
struct Disagreement {
    property: &'static str,
    node: u32,
    problem: String,
}

/// Runs the final checks. Returns the number of requests.
pub(super) async fn check(client: Client) -> u64 {
    let world = client.world();
    while cluster::time_since_faults(world) < IDLE_TIME {
        world.sleep(POLL_INTERVAL).await;
    }

    let endpoints = client.workload.catalog.endpoints.iter();
    let mut streams = Vec::new();
    for endpoint in endpoints.filter(|endpoint| is_comparable(&client, endpoint)) {
        let key = name_hash(endpoint.id());
        let rng = |sample| SeededRng::new(world.plan().seed, Domain::Workload, key ^ sample);
        streams.extend((0..SAMPLES).map(|sample| (endpoint, rng(sample))));
    }
    let mut reads: Vec<(Request<'_>, Value)> = Vec::new();
    for (endpoint, rng) in &mut streams {
        let request = client.generator(endpoint, rng, 0).request();
        if reads
            .iter()
            .all(|(known, _)| known.target() != request.target())
        {
            let Some(result) = await_agreement(&client, &request).await else {
                return client.requests();
            };
            reads.push((request, result));
        }
    }

    if cluster::is_restored(world) {
        check_restore(&client, reads).await;
    }
    client.requests()
}

fn is_comparable(client: &Client, endpoint: &Endpoint) -> bool {
    let exempt = &client.workload.catalog.profile(endpoint).exempt;
    let clocks = &client.world().plan().clocks;
    let is_skewed = clocks
        .iter()
        .any(|clock| u128::from(clock.offset_ns.unsigned_abs()) > DEADLINE.as_nanos() / 2);
    endpoint.is_documented()
        && !(is_skewed && exempt.skewed_agreement.contains(endpoint.id()))
        && endpoint.operation.method == Method::GET
        && !endpoint.is_stream()
        && !exempt.agreement.contains(endpoint.id())
}

/// Lets the operator restore the cluster, and checks that the reads of idle services have the same results as before.
async fn check_restore(client: &Client, mut reads: Vec<(Request<'_>, Value)>) {
    let catalog = &client.workload.catalog;
    reads.retain(|(request, _)| {
        let endpoint = request.endpoint;
        let exempt = &catalog.profile(endpoint).exempt;
        !exempt.restore.contains(endpoint.id()) && !catalog.is_needed(endpoint.service)
    });

    client.world().sleep(IDLE_TIME).await;
    let mut busy_services = Vec::new();
    for (request, before) in &reads {
        let volatile = &catalog.profile(request.endpoint).volatile;
        let now = read(client, 0, request).await;
        if !now.is_ok_and(|now| compare(before, &now, &[volatile]).is_ok()) {
            busy_services.push(request.endpoint.service);
        }
    }
    reads.retain(|(request, _)| !busy_services.contains(&request.endpoint.service));

    cluster::settle(client.world()).await;
    for (request, before) in &reads {
        let Some(after) = await_agreement(client, request).await else {
            return;
        };
        let profile = catalog.profile(request.endpoint);
        if let Err(mismatch) = compare(before, &after, &[&profile.volatile, &profile.progress]) {
            client.fail(
                "restored",
                0,
                request,
                format!("after a restore, {mismatch}"),
            );
        }
        client.world().mark("restored-read-compared");
    }
}

/// Repeats a read until all nodes and all pages agree, because background tasks may still change the result. Fails the
/// run and returns `None` if they never do.
async fn await_agreement(client: &Client, request: &Request<'_>) -> Option<Value> {
    let world = client.world();
    let deadline = world.now() + DEADLINE;
    let mut delay = POLL_INTERVAL;
    loop {
        match read_everywhere(client, request).await {
            Ok(result) => return Some(result),
            Err(failure) if world.now() >= deadline => {
                client.fail(failure.property, failure.node, request, failure.problem);
                return None;
            }
            Err(_) => world.sleep(delay).await,
        }
        delay += POLL_INTERVAL;
    }
}

async fn read_everywhere(client: &Client, request: &Request<'_>) -> Result<Value, Disagreement> {
    let endpoint = request.endpoint;
    let profile = client.workload.catalog.profile(endpoint);
    let nodes = healthy_nodes(client.world());
    let first = read(client, nodes[0], request).await?;
    for &node in &nodes[1..] {
        let other = read(client, node, request).await?;
        compare(&first, &other, &[&profile.volatile]).map_err(|mismatch| Disagreement {
            property: "nodes-agree",
            node,
            problem: format!("compared with {}, {mismatch}", cluster::name(nodes[0])),
        })?;
        client.world().mark("reads-compared");
    }

    let has_pages = endpoint.parameter("cursor").is_some() && endpoint.parameter("limit").is_some();
    if has_pages {
        check_pages(client, request, &first).await?;
    }
    Ok(first)
}

/// Reads a list in small pages, each from another node, and compares them with the response to a single request.
async fn check_pages(
    client: &Client,
    request: &Request<'_>,
    unpaged: &Value,
) -> Result<(), Disagreement> {
    let fields = unpaged.as_object().into_iter().flatten();
    let longest = fields.max_by_key(|(_, field)| elements(field).len());
    let Some((name, expected)) = longest.filter(|(_, field)| elements(field).len() > 1) else {
        return Ok(());
    };
    let mut expected = elements(expected).to_vec();
    let limit = expected.len().div_ceil(3);
    let disagreement = |mismatch: Mismatch| Disagreement {
        property: "pages-agree",
        node: 0,
        problem: format!("in pages of {limit}, {}", mismatch.inside(name)),
    };

    let mut request = request.clone();
    request.set_parameter("limit", &limit.to_string());
    let mut items = Vec::new();
    let mut is_complete = false;
    for node in healthy_nodes(client.world())
        .into_iter()
        .cycle()
        .take(MAX_PAGES)
    {
        let page = read(client, node, &request).await?;
        let length = elements(&page[name]).len();
        if length > limit {
            let expected = format!("at most {limit} items");
            return Err(disagreement(Mismatch::new(expected, length)));
        }
        items.extend_from_slice(elements(&page[name]));
        let Some(cursor) = page["next"].as_str() else {
            is_complete = true;
            break;
        };
        request.set_parameter("cursor", cursor);
    }

    if !is_complete {
        expected.truncate(items.len());
    }
    if unpaged["next"].is_string() {
        items.truncate(expected.len());
    }
    let profile = client.workload.catalog.profile(request.endpoint);
    compare(&expected.into(), &items.into(), &[&profile.volatile]).map_err(disagreement)?;
    client.world().mark("pages-compared");
    Ok(())
}

/// Returns the body of a successful read, or a text with the status of its error.
async fn read(client: &Client, node: u32, request: &Request<'_>) -> Result<Value, Disagreement> {
    let unavailable = |result: String| Disagreement {
        property: "liveness",
        node,
        problem: format!("expected a result long after the last fault, got {result}"),
    };
    match client.send(node, request).await {
        Ok(response) if response.is_transient() => Err(unavailable(response.to_string())),
        Ok(response) if response.is_success() => Ok(response.value()),
        Ok(response) => Ok(format!("error {}", response.status).into()),
        Err(error) => Err(unavailable(error.to_string())),
    }
}
