//! Networks to test in, and what holds of every one.

use holdfast_fixtures::skip;
use holdfast_host::{Host, tokio_host};
use holdfast_kademlia::{Id, limiter::RateLimits};
use holdfast_peers::{
    Crawl, CrawlLimits, Dht, DhtError, DhtHandle, Family, LocalNode, Settings, StartError,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use std::{
    collections::BTreeSet,
    future::Future,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6},
    time::Duration,
};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// How long anything is waited for: far longer than anything takes.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A runtime, and a host whose files go away.
pub struct World {
    pub runtime: Runtime,
    pub host: Host,
    _directory: TempDir,
}

impl World {
    pub fn new() -> World {
        let directory = tempfile::tempdir().expect("a folder");
        let runtime = Runtime::new().expect("a runtime");
        let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
        World {
            runtime,
            host,
            _directory: directory,
        }
    }

    pub fn start(&self, settings: Settings) -> DhtHandle {
        let started = self.runtime.block_on(Dht::start(&self.host, settings));
        started.expect("it starts")
    }

    pub fn within<T>(&self, future: impl Future<Output = T>) -> T {
        let timed = self.host.timeout(TIMEOUT, future);
        self.runtime.block_on(timed).expect("in time")
    }

    /// Waits until something is the case.
    pub fn wait_for<F: Future<Output = bool>>(
        &self,
        description: &str,
        mut check: impl FnMut() -> F,
    ) {
        let end = self.host.now().saturating_add(TIMEOUT);
        while !self.within(check()) {
            assert!(self.host.now() < end, "in vain: {description}");
            self.runtime
                .block_on(self.host.sleep(Duration::from_millis(20)));
        }
    }

    /// A network of `count` nodes in IPv4, each at an address of its own, all joined through the first.
    pub fn network(&self, count: usize, is_direct: bool) -> DhtHandle {
        let nodes = (0..count).map(|_| v4()).collect();
        let handle = self.start(Settings {
            nodes,
            is_direct,
            ..settings()
        });
        let first = handle.addresses(0)[0].expect("in IPv4");
        handle.join(vec![first]).expect("it runs");
        self.joined(&handle);
        handle
    }

    /// Waits until every node knows enough of the others.
    pub fn joined(&self, handle: &DhtHandle) {
        let enough = handle.nodes().min(8) - 1;
        self.wait_for("all nodes know others", || async {
            let status = handle.status().await.expect("it runs");
            let mut nodes = status.nodes.iter();
            nodes.all(|node| {
                let mut families = node.families.iter();
                families.all(|family| family.table.good >= enough && family.lookups == 0)
            })
        });
    }
}

/// Settings for many nodes at one address.
pub fn settings() -> Settings {
    let mut settings = Settings::default();
    settings.config.rates = RateLimits::NONE;
    settings
}

/// A node in IPv4, on loopback.
pub fn v4() -> LocalNode {
    LocalNode {
        v4: Some(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)),
        ..LocalNode::default()
    }
}

/// The ids that are closest to `target`, closest first.
fn closest(handle: &DhtHandle, target: Id, count: usize) -> Vec<Id> {
    let mut ids: Vec<Id> = (0..handle.nodes()).map(|node| handle.id(node)).collect();
    ids.sort_by_key(|id| id.distance(target));
    ids.truncate(count);
    ids
}

fn finds_the_closest(world: &World, handle: &DhtHandle) {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for node in 0..handle.nodes() {
        let target = Id::random(&mut rng);
        let outcome = world.within(handle.lookup(node, target)).expect("it ends");
        let mut expected = closest(handle, target, 2);
        expected.retain(|id| *id != handle.id(node));
        let report = &outcome.reports[0];
        assert_eq!(outcome.target, target);
        assert_eq!(report.family, Family::V4);
        assert_eq!(report.closest[0].id, expected[0]);
        assert_eq!(report.closest.len(), 8);
        assert!(report.replies as usize <= report.hops.len());
        // Every hop was named by one that had answered by then.
        for hop in &report.hops {
            if let Some(by) = hop.named_by {
                let responded_after = report.hops[by].responded_after.expect("it named somebody");
                assert!(responded_after <= hop.queried_after);
            }
        }
    }
}

#[test]
fn lookups_find_the_closest_nodes() {
    let world = World::new();
    let handle = world.network(40, false);
    finds_the_closest(&world, &handle);
    let status = world.within(handle.status()).expect("it runs");
    assert_eq!((status.lookups, status.traffic.lookups), (0, 40));
    assert_eq!(status.traffic.direct, 0);
    assert_eq!(status.traffic.receive_errors, 0);
    assert!(status.traffic.received > 40);
}

#[test]
fn local_nodes_can_communicate_without_network_traffic() {
    let world = World::new();
    let handle = world.network(40, true);
    finds_the_closest(&world, &handle);
    let status = world.within(handle.status()).expect("it runs");
    assert!(status.traffic.direct > 0);
    assert_eq!((status.traffic.sent, status.traffic.received), (0, 0));
}

#[test]
fn a_crawl_finds_every_node() {
    let world = World::new();
    let handle = world.network(60, false);
    let all: BTreeSet<Id> = (1..60).map(|node| handle.id(node)).collect();
    // Of sixty that join at once a few are known to all their neighbours only when they have joined a second time.
    world.wait_for("all are found", || async {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut crawl = Crawl::new(8, CrawlLimits::default());
        while let Some(region) = crawl.next(&mut rng) {
            let outcome = handle.lookup(0, region.0).await.expect("it ends");
            for report in &outcome.reports {
                let hops = report.hops.iter();
                let responsive = hops.filter(|hop| hop.responded_after.is_some());
                crawl.found(region, &report.closest, responsive.map(|hop| hop.node));
            }
        }
        let found: BTreeSet<Id> = crawl.nodes().keys().copied().collect();
        all.is_subset(&found)
    });
}

#[test]
fn dual_stack_node_has_one_id_and_queries_over_ipv4_and_ipv6() {
    let world = World::new();
    let v6 = SocketAddrV6::new(Ipv6Addr::LOCALHOST, 0, 0, 0);
    let node = || LocalNode {
        v6: Some(v6),
        ..v4()
    };
    let nodes = (0..20).map(|_| node()).collect();
    let settings = Settings {
        nodes,
        ..settings()
    };
    let started = world.runtime.block_on(Dht::start(&world.host, settings));
    let handle = match started {
        Ok(handle) => handle,
        Err(StartError::Bind { address, error }) if address.is_ipv6() => {
            skip(&format!("a node in both families: no IPv6 here: {error}"));
            return;
        }
        Err(error) => panic!("{error}"),
    };
    let first = handle.addresses(0);
    let [Some(v4), Some(v6)] = first else {
        panic!("both: {first:?}");
    };
    handle.join(vec![v4, v6]).expect("it runs");
    world.joined(&handle);
    let info_hash = Id::new([7; 20]);
    let announced = world.within(handle.announce(3, info_hash, None));
    let announced = announced.expect("it ends");
    assert_eq!(announced.reports.len(), 2);
    assert!(announced.reports.iter().all(|report| report.stored > 0));
    let found = world.within(handle.get_peers(11, info_hash)).expect("ends");
    let expected: Vec<SocketAddr> = handle.addresses(3).into_iter().flatten().collect();
    assert_eq!(found.peers, expected, "its own ports, in both families");
}

#[test]
fn invalid_requests_bind_conflicts_and_use_after_shutdown_return_errors() {
    let world = World::new();
    let handle = world.network(2, false);
    let target = Id::ZERO;
    let outcome = world.within(handle.lookup(2, target));
    assert_eq!(outcome, Err(DhtError::NoSuchNode(2)));
    let contacts = world.within(handle.contacts(9));
    assert_eq!(contacts, Err(DhtError::NoSuchNode(9)));
    let find = holdfast_kademlia::Request::FindNode { target };
    let result = world.within(handle.keep(0, find));
    assert_eq!(result, Err(DhtError::NotRepublishable));

    // An address that is taken is said, and what was bound before is free again.
    let in_use = handle.addresses(0)[0].expect("in IPv4");
    let SocketAddr::V4(taken_v4) = in_use else {
        panic!("in IPv4");
    };
    let node = LocalNode {
        v4: Some(taken_v4),
        ..LocalNode::default()
    };
    let more = Settings {
        nodes: vec![node],
        ..settings()
    };
    let started = world
        .runtime
        .block_on(Dht::start(&world.host, more.clone()));
    match started {
        Err(StartError::Bind { address, .. }) => assert_eq!(address, in_use),
        Ok(_) => panic!("two nodes at {in_use}"),
        Err(error) => panic!("{error}"),
    }
    world.within(handle.shutdown());
    let stopped = world.within(handle.lookup(0, target));
    assert_eq!(stopped, Err(DhtError::Stopped));
    let again = world.start(more);
    assert_eq!(again.addresses(0)[0], Some(in_use));
}

#[test]
fn lookup_ends_if_peers_are_unresponsive_and_is_cancelled_on_drop() {
    let world = World::new();
    let silent = world.host.network.bind((Ipv4Addr::LOCALHOST, 0).into());
    let silent = world.runtime.block_on(silent).expect("a socket");
    let mut settings = Settings {
        nodes: vec![v4()],
        bootstrap: vec![silent.local_addr().to_string()],
        ..settings()
    };
    settings.lookup_timeout = Duration::from_secs(1);
    let handle = world.start(settings);
    let outcome = world.within(handle.lookup(0, Id::MAX)).expect("it ends");
    assert_eq!(outcome.reports[0].closest, []);

    // One that is asked for and dropped.
    let network = world.network(12, false);
    let find = holdfast_kademlia::Request::FindNode { target: Id::MAX };
    drop(network.begin(0, find));
    world.wait_for("nothing is under way", || async {
        network.status().await.expect("it runs").lookups == 0
    });
}
