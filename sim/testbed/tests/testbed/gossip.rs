//! chitchat, on its own UDP transport.

use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, ProtocolVersion, spawn_chitchat,
    transport::UdpTransport,
};
use holdfast_testing::{Sim, faults_ended};
use std::{
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};
use tokio::{net::lookup_host, time::sleep};

const MEMBERS: [&str; 5] = ["a", "b", "c", "d", "e"];
const INTERVAL: Duration = Duration::from_millis(200);

async fn join(name: &str) -> ChitchatHandle {
    let address = lookup_host((name, 7280)).await.unwrap().next().unwrap();
    let generation = UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(name, generation, address),
        cluster_id: "testbed".to_owned(),
        gossip_interval: INTERVAL,
        listen_addr: address,
        seed_nodes: vec!["a:7280".to_owned(), "b:7280".to_owned()],
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3_600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    spawn_chitchat(config, Vec::new(), &UdpTransport)
        .await
        .unwrap()
}

/// Returns the live members that have published `value` under `key`.
async fn members_with(handle: &ChitchatHandle, key: &str, value: &str) -> BTreeSet<String> {
    let chitchat = handle.chitchat();
    let chitchat = chitchat.lock().await;
    let has_value =
        |id: &&ChitchatId| chitchat.node_state(id).and_then(|state| state.get(key)) == Some(value);
    chitchat
        .live_nodes()
        .filter(has_value)
        .map(|id| id.node_id.to_string())
        .collect()
}

async fn publish(handle: &ChitchatHandle, key: &str, value: &str) {
    handle
        .with_chitchat(|chitchat| chitchat.self_node_state().set(key, value))
        .await;
}

async fn wait_for_all(handle: &ChitchatHandle, key: &str, value: &str) {
    while members_with(handle, key, value).await.len() < MEMBERS.len() {
        sleep(INTERVAL).await;
    }
}

/// Each member changes a value while the faults last. All must then see the last value of each.
#[holdfast_testing::test(seeds = 30)]
fn chitchat_converges(sim: &mut Sim) {
    for name in MEMBERS {
        sim.machine(name, move || async move {
            let handle = join(name).await;
            let change = async {
                for number in 0..u64::MAX {
                    publish(&handle, "value", &number.to_string()).await;
                    sleep(INTERVAL).await;
                }
            };
            tokio::select! {
                () = change => {}
                () = faults_ended() => {}
            }

            publish(&handle, "value", "last").await;
            wait_for_all(&handle, "value", "last").await;
            publish(&handle, "converged", "yes").await;
            std::future::pending().await
        });
    }
    sim.client("observer", async {
        wait_for_all(&join("observer").await, "converged", "yes").await;
    });
}
