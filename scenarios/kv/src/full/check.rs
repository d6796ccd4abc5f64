//! Checks after the last fault: every node serves, there is one leader, and all states are equal. Also reads the log
//! through a watch.

use super::{
    super::http::CompareBy,
    ATTEMPT, CLIENTS, SETTLING, SharedState, WATCHERS, Watched,
    workload::{call, read_up_to},
};
use holdfast_client::{Client, ClientConfig, Retry, wire::StatusReply};
use holdfast_host::Host;
use holdfast_kv_fast_lane::{
    check::kv::{Call, Operation},
    workload::Generator,
};
use std::time::Duration;

/// The time allowed for the nodes to converge once the load has stopped.
const CONVERGENCE: Duration = Duration::from_secs(5);
/// The interval between convergence polls.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the final checks. Returns the operations and watches that they performed.
pub(super) async fn check(
    shared: SharedState,
    host: Host,
    endpoints: &[String],
    election_timeout: Duration,
    keys: u32,
) -> (Vec<Operation>, Vec<Watched>) {
    let mut operations = Vec::new();
    for (node, endpoint) in endpoints.iter().enumerate() {
        let bound = election_timeout * SETTLING;
        operations.extend(probe_node(&shared, &host, node as u32, endpoint, bound, keys).await);
    }
    let client = Client::new(&host, ClientConfig::new(endpoints.to_vec()));
    let Some(statuses) = convergence(&shared, &host, &client, endpoints, CONVERGENCE).await else {
        return (operations, Vec::new());
    };
    let leaders = statuses.iter().filter(|s| s.role == "leader").count();
    if leaders != 1 {
        let message = format!("{leaders} leaders long after the last fault");
        shared.world.fail("liveness", message, None);
    }
    let oldest = statuses.iter().map(|status| status.compact_revision).max();
    let from = oldest.unwrap_or(1).max(1);
    match read_up_to(&client, from, statuses[0].revision).await {
        Ok(watched) => (operations, vec![watched]),
        Err(error) => {
            shared.world.fail("watch", error.to_string(), None);
            (operations, Vec::new())
        }
    }
}

/// Sends a put and a read through one node. Each must complete within `bound`.
async fn probe_node(
    shared: &SharedState,
    host: &Host,
    node: u32,
    endpoint: &str,
    bound: Duration,
    keys: u32,
) -> Vec<Operation> {
    let plan = shared.world.plan();
    let number = CLIENTS + node;
    let mut config = ClientConfig::new(vec![endpoint.to_owned()]);
    config.retry = Retry::For(bound);
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    let client = Client::new(host, config);
    // Use write numbers distinct from those of all clients, and a separate key: a response with another client's long
    // value could take long to transfer.
    let key = keys + node;
    let mut generator = Generator::new(plan.seed, number, keys);
    let put = loop {
        if let Call::Put { value, .. } = generator.call() {
            break Call::Put { key, value };
        }
    };
    let caller = (number, plan.nodes + CLIENTS + WATCHERS + 1);
    let mut operations = Vec::new();
    for next_call in [put, Call::Get { key }] {
        let began = shared.world.now();
        let words = next_call.to_string();
        let operation = call(shared, &client, CompareBy::Txn, caller, next_call).await;
        let has_returned = operation.as_ref().is_some_and(|o| o.returned.is_some());
        operations.extend(operation);
        let elapsed = shared.world.now() - began;
        if !has_returned || elapsed > bound {
            let message = format!(
                "`{words}` long after the last fault: {} after {:.3} s",
                if has_returned {
                    "answered"
                } else {
                    "no response"
                },
                elapsed.as_secs_f64()
            );
            shared.world.fail("liveness", message, Some(node));
        }
    }
    operations
}

/// Waits until all nodes have applied the same entries, and compares their states.
pub(super) async fn convergence(
    shared: &SharedState,
    host: &Host,
    client: &Client,
    endpoints: &[String],
    timeout: Duration,
) -> Option<Vec<StatusReply>> {
    let deadline = shared.world.now() + timeout;
    loop {
        let mut statuses: Vec<StatusReply> = Vec::new();
        for (node, endpoint) in endpoints.iter().enumerate() {
            match client.status_with_digest(endpoint).await {
                Ok(status) => statuses.push(status),
                Err(error) => {
                    let message =
                        format!("a node does not respond long after the last fault: {error}");
                    shared.world.fail("liveness", message, Some(node as u32));
                    return None;
                }
            }
        }
        let first = statuses[0].applied;
        let Some(node) = statuses.iter().position(|status| status.applied != first) else {
            compare(shared, &statuses);
            return Some(statuses);
        };
        if shared.world.now() >= deadline {
            let message = format!(
                "the applied index is {}, but that of node 1 is {first}",
                statuses[node].applied
            );
            shared.world.fail("convergence", message, Some(node as u32));
            return None;
        }
        host.sleep(POLL_INTERVAL).await;
    }
}

fn compare(shared: &SharedState, statuses: &[StatusReply]) {
    for (node, status) in statuses.iter().enumerate() {
        if status.digest != statuses[0].digest {
            let message = format!(
                "the state after entry {} differs from that of node 1",
                status.applied
            );
            shared.world.fail("equal-state", message, Some(node as u32));
        }
    }
}
