//! Publishes correctly signed lists that name a non-member, or that have another host's address for a member.
//!
//! Writers do not replace such a list, so it comes after all other checks, or during the faults of a run without them.

use super::{
    choose::{CLUSTER_SEED, Chosen, DHT_PORT, PEER_KEY, PEER_PORT, WrongList},
    member::found_no_members,
    shared::SharedState,
};
use holdfast_api::{PeerNetwork, PlainPeers};
use holdfast_host::{Host, race::first};
use holdfast_http::tls::Mutual;
use holdfast_kademlia::{PutRequest, SignedPut};
use holdfast_peers::{
    NewItem,
    cluster::{Addresses, ClusterSecret, Roster, SignedRoster},
};
use holdfast_runtime::Node;
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    time::Duration,
};
use tokio::io::AsyncReadExt;

/// The first [`Domain::Workload`] entity of the random streams.
const ENTITY: u64 = 1 << 56;
/// Higher than that of any list that a member signs.
const SEQUENCE: i64 = i64::MAX / 4;
/// The time for which the non-member looks for the list, and for which the members are observed afterwards.
const WAIT: Duration = Duration::from_secs(30);

/// Publishes a wrong list at some time during the faults.
pub(super) async fn run_during_faults(shared: SharedState, host: Host, kind: WrongList) {
    let world = &shared.world;
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY);
    world.sleep(world.horizon().mul_f64(rng.unit() / 3.0)).await;
    // A node without data adopts any list.
    while shared.members().len() < shared.chosen.members.len() {
        if world.now() > world.horizon() {
            return;
        }
        world.sleep(Duration::from_secs(1)).await;
    }

    match kind {
        WrongList::NonMember => run(&shared, &host, &mut rng).await,
        WrongList::Address => {
            let listener = listen(
                &shared,
                &host,
                SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 1),
            );
            first(listener, publish_wrong_addresses(&shared, &mut rng)).await;
        }
    }
}

/// Keeps publishing the checker's address for a random member, because writers correct their own entries.
async fn publish_wrong_addresses(shared: &SharedState, rng: &mut SeededRng) {
    let world = &shared.world;
    while world.now() < world.horizon() {
        let moved = rng.range(0, shared.chosen.count().into()) as u32;
        let members = (0..shared.chosen.count()).map(|member| {
            let address = if member == moved {
                format!("judge:{PEER_PORT}")
            } else {
                Chosen::static_address(member)
            };
            (u64::from(member) + 1, address)
        });
        publish(shared, members.collect()).await;
        world.sleep(WAIT).await;
    }
}

/// Listens at the wrong address, and checks that no member sends anything but a TLS handshake to it. It has no valid key: it
/// either closes a connection, or presents another key and accepts the member's.
async fn listen(shared: &SharedState, host: &Host, mut rng: SeededRng) {
    let secrets = format!("a-key-that-no-member-of-the-cluster-has\n{PEER_KEY}");
    let keys = Mutual::from_secrets(host, &secrets).expect("the keys are long enough");
    let network = PeerNetwork::new(host, keys, PlainPeers::Allowed)
        .host()
        .network;
    let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, PEER_PORT));
    let mut listener = network.listen(address).await.expect("the port is free");
    loop {
        let Ok((mut stream, from)) = listener.accept().await else {
            continue;
        };
        shared.world.mark("wrong-address-dialed");
        if rng.chance(0.5) {
            continue;
        }
        let world = shared.world.clone();
        host.spawn("wrong-address", async move {
            if stream.read_u8().await.is_ok() {
                let message = format!(
                    "expected {from} to send nothing to a host without the cluster key, got data"
                );
                world.fail("member-proof", message, None);
            }
        });
    }
}

/// Publishes a list with a non-member and any subset of the members, and starts that node on the checker's machine.
pub(super) async fn run(shared: &SharedState, host: &Host, rng: &mut SeededRng) {
    let count = shared.chosen.count();
    let non_member = u64::from(count) + 1;
    let mut config = shared.chosen.config(count - 1, 1);
    config.node.id = non_member;
    config.node.listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    config.node.peer_listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    config.dht.listen = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, DHT_PORT);
    config.discovery.key_file = None;
    config.discovery.timeout = WAIT;
    let address = format!("judge:{}", config.node.peer_listen.port());
    config.discovery.advertise_peer = Some(address.clone());
    config.discovery.advertise_client = Some(format!("judge:{}", config.node.listen.port()));

    let share = *rng.pick(&[0.0, 0.5, 1.0]);
    let listed = (0..count).filter(|_| rng.chance(share));
    let listed = listed.map(|member| (u64::from(member) + 1, Chosen::static_address(member)));
    publish(shared, listed.chain([(non_member, address)]).collect()).await;
    // A member looks up the list when it starts. During the faults, the plan restarts members.
    if shared.world.now() > shared.world.horizon() {
        shared.world.restart(rng.range(0, count.into()) as u32);
    }

    let config = holdfast_node_harness::for_runtime(&config);
    match Node::launch(host.clone(), config).await {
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
        Err(error) if found_no_members(&error) => {}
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
    let sequence = SEQUENCE + shared.world.now().as_micros() as i64;
    let signed =
        SignedRoster::sign(&secret, &shared.item, sequence, roster).expect("the list fits");
    let item = NewItem::of(PutRequest {
        value: signed.value().to_vec(),
        mutable: Some(SignedPut {
            key: shared.item.key.0,
            salt: shared.item.salt.as_bytes().to_vec(),
            sequence,
            signature: *signed.signature(),
            cas: None,
        }),
    });
    shared.note_wrong_list();
    if let Some(neighbour) = shared.neighbours().pop() {
        // If no node stores it, the non-member finds no list that names it.
        // The neighbour may also crash or pause.
        first(neighbour.dht.put(0, item), shared.world.sleep(4 * WAIT)).await;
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
