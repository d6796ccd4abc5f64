//! Publishes a correctly signed list that names a non-member and any subset of the members, and starts that node.
//!
//! Writers do not replace such a list, so this comes after all other checks.

use super::{
    choose::{CLUSTER_SEED, Chosen, DHT_PORT},
    shared::SharedState,
};
use holdfast_discovery::{
    Addresses, ClusterSecret, DiscoveryError, Roster, RosterMutant, SignedRoster,
};
use holdfast_harness::cluster;
use holdfast_host::Host;
use holdfast_kademlia::{PutRequest, SignedPut};
use holdfast_node::{NodeError, TestHooks};
use holdfast_peers::NewItem;
use holdfast_runtime::Node;
use holdfast_sim::draw::SeededRng;
use std::{
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

/// Higher than that of any list that a member signs.
const SEQUENCE: i64 = i64::MAX / 4;
/// The time for which the non-member looks for the list, and for which the members are observed afterwards.
const WAIT: Duration = Duration::from_secs(30);

/// Runs on the checker's machine, which becomes the non-member.
pub(super) async fn run(
    shared: &SharedState,
    host: &Host,
    rng: &mut SeededRng,
    mutant: Option<RosterMutant>,
) {
    let count = shared.chosen.count();
    let non_member = u64::from(count) + 1;
    let mut config = shared.chosen.config(count - 1, 1);
    config.node.id = non_member;
    config.node.listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    config.node.peer_listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    config.dht.listen = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, DHT_PORT);
    config.discovery.key_file = None;
    config.discovery.patience = WAIT;
    let address = format!("judge:{}", config.node.peer_listen.port());
    config.discovery.advertise_peer = Some(address.clone());
    config.discovery.advertise_client = Some(format!("judge:{}", config.node.listen.port()));

    let share = *rng.pick(&[0.0, 0.5, 1.0]);
    let listed = (0..count).filter(|_| rng.chance(share));
    let listed = listed.map(|member| (u64::from(member) + 1, Chosen::static_address(member)));
    publish(shared, listed.chain([(non_member, address)]).collect()).await;
    // A member looks up the list when it starts.
    shared.world.restart(rng.range(0, count.into()) as u32);

    let hooks = TestHooks {
        planted: cluster::plant(mutant),
        ..TestHooks::default()
    };
    let config = holdfast_node_harness::for_runtime(&config);
    match Node::launch(host.clone(), config, hooks.for_runtime())
        .await
        .map_err(NodeError::from)
    {
        Ok(node) => {
            host.sleep(WAIT).await;
            if node
                .replica()
                .status()
                .await
                .is_ok_and(|status| status.members.len() == 1)
            {
                let message = "a member list made a new node form a cluster by itself".into();
                shared.world.fail("separate-cluster", message, None);
            }
            node.shutdown(Duration::ZERO).await;
        }
        Err(NodeError::Discovery(error)) if matches!(*error, DiscoveryError::NotFound { .. }) => {}
        Err(error) => shared.world.fail(
            "recovery",
            format!("the non-member cannot start: {error}"),
            None,
        ),
    }
}

async fn publish(shared: &SharedState, members: Vec<(u64, String)>) {
    let members = members.into_iter().map(|(member, peer)| {
        (
            member,
            Addresses {
                peer: Some(peer),
                client: None,
            },
        )
    });
    let roster = Roster::new(members.collect()).expect("the addresses are valid");
    let secret = ClusterSecret::from_seed(&CLUSTER_SEED);
    let signed =
        SignedRoster::sign(&secret, &shared.item, SEQUENCE, roster).expect("the list fits");
    let item = NewItem::of(PutRequest {
        value: signed.value().to_vec(),
        mutable: Some(SignedPut {
            key: shared.item.key.0,
            salt: shared.item.salt.as_bytes().to_vec(),
            sequence: SEQUENCE,
            signature: *signed.signature(),
            cas: None,
        }),
    });
    shared.note_wrong_list();
    if let Some(neighbour) = shared.neighbours().pop() {
        // If no node stores it, the non-member finds no list that names it.
        let _ = neighbour.dht.put(0, item).await;
    }
}

/// Checks that a member's Raft group still has exactly the initial members.
pub(super) async fn check_membership(shared: &SharedState, node: u32, running: &Node) {
    let Ok(status) = running.replica().status().await else {
        return;
    };
    let mut members = Vec::from_iter(status.members.iter().map(|member| member.id));
    members.sort_unstable();
    if members != Vec::from_iter(1..=u64::from(shared.chosen.count())) {
        let message = format!("a member list changed the members to {members:?}");
        shared.world.fail("membership", message, Some(node));
    }
}
