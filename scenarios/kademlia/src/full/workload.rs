//! Clients that send requests to nodes, and an operator that manages the machines.

use super::{
    choose::{LATE_NAME, PORTS, address_of, node_at},
    ledger::{Owner, Process, StoreResponses},
    shared::{NodeHandle, SharedState},
};
use holdfast_host::Host;
use holdfast_kademlia::{Id, Request, item::SecretKey, items::ItemLimits, peers::PeerLimits};
use holdfast_peers::{DhtError, Hop, NewItem, Outcome, Report, RepublishKind};
use holdfast_sim::{
    disk::Space,
    draw::{Domain, SeededRng},
    full::World,
};
use std::{net::SocketAddr, num::NonZeroU16, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The time for which clients continue after the last fault.
const AFTERWARDS: Duration = Duration::from_secs(60);
/// The number of torrents.
const TORRENTS: u64 = 6;
/// The number of keys per client, and the salts used with each.
const KEYS: u64 = 2;
const SALTS: [&[u8]; 3] = [b"", b"a", b"salt"];
/// The time to wait before restarting a machine that lost power during a disk operation.
const AFTER_A_CUT: Duration = Duration::from_secs(10);
/// The approximate number of disk operations in one save.
const SAVE_OPERATIONS: u64 = 9;
/// Entities of [`Domain::Workload`].
const CLIENT: u64 = 1 << 51;
const OPERATOR: u64 = 1 << 52;

/// Returns the time for which nodes retain an item.
pub(super) fn item_lifetime() -> Duration {
    Duration::from_nanos(ItemLimits::default().lifetime)
}

/// Returns the time for which nodes retain a peer.
pub(super) fn peer_lifetime() -> Duration {
    Duration::from_nanos(PeerLimits::default().lifetime)
}

fn some_id(rng: &mut SeededRng) -> Id {
    let mut bytes = [0; Id::LEN];
    for chunk in bytes.chunks_mut(8) {
        let bits = rng.bits().to_be_bytes();
        chunk.copy_from_slice(&bits[..chunk.len()]);
    }
    Id::new(bytes)
}

/// Returns the id of a torrent.
pub(super) fn torrent(number: u64) -> Id {
    let mut rng = SeededRng::new(number, Domain::Workload, CLIENT);
    some_id(&mut rng)
}

/// Returns the nodes that were asked to store a record: the closest that had responded when the lookup converged. Later
/// responses may have named closer ones.
pub(super) fn holders(outcome: &Outcome) -> Vec<SocketAddr> {
    let target = outcome.target;
    let of_report = |report: &Report| {
        let in_time = |hop: &&Hop| {
            hop.responded_after
                .is_some_and(|after| after <= report.found_after)
        };
        let mut hops: Vec<&Hop> = report.hops.iter().filter(in_time).collect();
        hops.sort_by_key(|hop| target.distance(hop.node.id));
        hops.truncate(8);
        hops.iter().map(|hop| hop.node.address).collect::<Vec<_>>()
    };
    outcome.reports.iter().flat_map(of_report).collect()
}

fn describe(request: &Request, keep: bool) -> String {
    let request: String = format!("{request:?}").chars().take(100).collect();
    format!("{} {request}", if keep { "keep" } else { "run" })
}

fn summarize(outcome: &Outcome) -> String {
    format!(
        "{} item, {} peers, stored on {} nodes",
        if outcome.item.is_some() { "an" } else { "no" },
        outcome.peers.len(),
        outcome.stored()
    )
}

/// A client.
pub(super) struct TestClient {
    shared: SharedState,
    host: Host,
    pub rng: SeededRng,
    number: u32,
    /// The latest sequence number of each of its mutable items.
    sequences: [[i64; SALTS.len()]; KEYS as usize],
    values: u64,
    pub requests: u64,
}

/// Sends requests until shortly after the last fault. Returns their number.
pub(super) async fn run_client(shared: SharedState, host: Host, number: u32) -> u64 {
    let mut client = TestClient::new(&shared, &host, number);
    let pause_ms = 1..2 * shared.chosen.pause.as_millis() as u64;
    let mut steps = (shared.world.steps(pause_ms)).until(shared.world.horizon() + AFTERWARDS);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        if let Some(handle) = shared.any_handle(&mut client.rng) {
            client.send_request(&handle).await;
        }
    }
    client.requests
}

impl TestClient {
    pub(super) fn new(shared: &SharedState, host: &Host, number: u32) -> TestClient {
        let entity = CLIENT + u64::from(number);
        TestClient {
            shared: shared.clone(),
            host: host.clone(),
            rng: SeededRng::new(shared.world.plan().seed, Domain::Workload, entity),
            number,
            sequences: Default::default(),
            values: 0,
            requests: 0,
        }
    }

    async fn send_request(&mut self, handle: &NodeHandle) {
        match self.rng.range(0, 20) {
            0..4 => self.look_up(handle).await,
            4..6 => self.put_immutable(handle).await,
            6..9 => self.put_mutable(handle).await,
            9..13 => self.get_some(handle).await,
            13..15 => self.announce(handle).await,
            15..17 => {
                let torrent = torrent(self.rng.range(0, TORRENTS + 1));
                self.get_peers(handle, torrent).await;
            }
            17 => {
                let target = some_id(&mut self.rng);
                self.run(handle, Request::Sample { target }).await;
            }
            18 => self.give_up(handle).await,
            _ => self.look_at(handle).await,
        }
    }

    /// Runs a request, and checks the invariants common to all requests.
    pub(super) async fn run(&mut self, handle: &NodeHandle, request: Request) -> Option<Outcome> {
        self.execute(handle, request, false).await
    }

    async fn execute(
        &mut self,
        handle: &NodeHandle,
        request: Request,
        keep: bool,
    ) -> Option<Outcome> {
        self.requests += 1;
        let shared = self.shared.clone();
        let began = shared.world.now();
        let call = shared.world.is_drawn().then(|| describe(&request, keep));
        let command = async {
            if keep {
                handle.handle.keep(0, request).await
            } else {
                handle.handle.run(0, request).await
            }
        };
        let outcome = shared.bounded(&self.host, handle, command).await;
        let outcome = outcome.and_then(Result::ok);
        if let Some(call) = call {
            let result = outcome.as_ref().map_or("no result".into(), summarize);
            let node = holdfast_harness::cluster::name(handle.node);
            (shared.world).log_call(began, || format!("{call} -> {node}: {result}"));
        }
        let outcome = outcome?;
        shared.check_outcome(handle, &outcome);
        if shared.was_partitioned(began, shared.world.now()) {
            shared.world.mark("lookup-during-partition");
        }
        Some(outcome)
    }

    async fn look_up(&mut self, handle: &NodeHandle) {
        let target = if self.rng.chance(0.3) {
            match self.shared.any_handle(&mut self.rng) {
                Some(other) => other.id,
                None => return,
            }
        } else {
            some_id(&mut self.rng)
        };
        self.run(handle, Request::FindNode { target }).await;
    }

    /// Starts a lookup and abandons it.
    async fn give_up(&mut self, handle: &NodeHandle) {
        let target = some_id(&mut self.rng);
        let Ok(mut lookup) = handle.handle.begin(
            0,
            Request::GetPeers {
                info_hash: target,
                no_seeds: false,
            },
        ) else {
            return;
        };
        let timeout = Duration::from_millis(self.rng.range(0, 500));
        let _ = self.host.timeout(timeout, lookup.next()).await;
        drop(lookup);
        self.shared.world.mark("lookup-given-up");
    }

    /// Lists a node's republished records, sometimes cancels one, and checks that an invalid request is rejected.
    async fn look_at(&mut self, node_handle: &NodeHandle) {
        let shared = self.shared.clone();
        let host = self.host.clone();
        if shared.was_paused_now() {
            return;
        }
        let handle = &node_handle.handle;
        if let Some(republished) = shared
            .at_once(&host, node_handle, handle.republished())
            .await
            && let Some(first) = republished.first()
            && self.rng.chance(0.2)
        {
            let forget = handle.forget(0, first.kind, first.target);
            shared.at_once(&host, node_handle, forget).await;
            if first.kind == RepublishKind::Item {
                shared
                    .ledger()
                    .forgotten(first.target, (node_handle.node, node_handle.start));
            } else {
                shared
                    .ledger()
                    .forgotten_peer(first.target, (node_handle.node, node_handle.start));
            }
        }
        let invalid = host
            .timeout(Duration::from_secs(2), handle.lookup(1, node_handle.id))
            .await;
        let is_right = matches!(
            invalid,
            Ok(Err(DhtError::NoSuchNode(1) | DhtError::Stopped))
        );
        if !is_right && shared.is_open(node_handle) && !shared.was_paused_now() {
            let message = format!("a lookup on a nonexistent node returned {invalid:?}");
            shared
                .world
                .fail("refusal", message, Some(node_handle.node));
        }
    }

    fn publisher(keeps: bool, handle: &NodeHandle) -> Option<Process> {
        keeps.then_some((handle.node, handle.start))
    }

    async fn put_immutable(&mut self, handle: &NodeHandle) {
        self.values += 1;
        let length = self.rng.range(0, 900) as usize;
        let mut text = format!("{}:{}:", self.number, self.values).into_bytes();
        text.resize(text.len() + length, b'.');
        let value = NewItem::text(&text);
        let Ok(item) = NewItem::immutable(value.clone()) else {
            return;
        };
        let keeps = self.rng.chance(0.3);
        self.put(handle, item, None, &value, None, keeps).await;
    }

    fn key(&self, key: u64) -> [u8; 32] {
        let mut seed = [7; 32];
        seed[0] = self.number as u8;
        seed[1] = key as u8;
        seed
    }

    async fn put_mutable(&mut self, handle: &NodeHandle) {
        let key = self.rng.range(0, KEYS);
        let salt = self.rng.range(0, SALTS.len() as u64) as usize;
        let last = &mut self.sequences[key as usize][salt];
        let before = *last;
        *last += 1 + (self.rng.range(0, 3) as i64);
        let sequence = *last;
        // Expect the current version, an older one, or any.
        let cas = match self.rng.range(0, 4) {
            0 => Some(before),
            1 => Some(before - 1).filter(|cas| *cas >= 0),
            _ => None,
        };
        let keeps = self.rng.chance(0.3);
        self.put_version(handle, key, SALTS[salt], sequence, cas, keeps)
            .await;
    }

    /// Puts a version of a mutable item.
    pub(super) async fn put_version(
        &mut self,
        handle: &NodeHandle,
        key: u64,
        salt: &[u8],
        sequence: i64,
        cas: Option<i64>,
        keeps: bool,
    ) -> Option<Outcome> {
        let seed = self.key(key);
        let value = NewItem::text(format!("{}:{key}:{sequence}", self.number).as_bytes());
        let item = NewItem::signed(&seed, salt, sequence, value.clone(), cas).ok()?;
        let owner = Owner {
            key: *SecretKey::from_seed(&seed).public(),
            salt: salt.to_vec(),
        };
        let put = self.put(handle, item, Some(owner), &value, Some(sequence), keeps);
        let outcome = put.await?;
        if outcome.rejected_with(301) > 0 {
            self.shared.world.mark("cas-refused");
        }
        Some(outcome)
    }

    async fn put(
        &mut self,
        handle: &NodeHandle,
        item: NewItem,
        owner: Option<Owner>,
        value: &[u8],
        sequence: Option<i64>,
        keeps: bool,
    ) -> Option<Outcome> {
        let shared = self.shared.clone();
        let target = item.target();
        shared.ledger().offer(target, owner, value, sequence);
        let starts = |address: SocketAddr| {
            let node = node_at(address)?;
            Some((node, shared.start_of(node)))
        };
        let before: Vec<Process> = (0..shared.world.plan().nodes)
            .map(|node| (node, shared.start_of(node)))
            .collect();
        let outcome = self.execute(handle, item.into_request(), keeps).await;
        let now = shared.world.now();
        let publisher = TestClient::publisher(keeps, handle);
        let mut ledger = shared.ledger();
        ledger.offered(target, sequence, now, publisher);
        if let (Some(outcome), Some(item)) = (&outcome, ledger.items.get_mut(&target)) {
            let all = holders(outcome);
            let queried = all
                .iter()
                .filter_map(|address| Some((*address, starts(*address)?)));
            let queried: Vec<_> = queried
                .filter(|(_, process)| before.contains(process))
                .collect();
            item.placed.push(StoreResponses {
                sequence,
                uncertain: (all.len() - queried.len()) as u32,
                queried,
                stored: outcome.stored(),
                at: now,
            });
        }
        outcome
    }

    async fn get_some(&mut self, handle: &NodeHandle) {
        let all: Vec<(Id, Vec<u8>)> = {
            let ledger = self.shared.ledger();
            let items = ledger.items.iter();
            let salt = |owner: &Option<Owner>| owner.as_ref().map(|owner| owner.salt.clone());
            items
                .map(|(target, item)| (*target, salt(&item.owner).unwrap_or_default()))
                .collect()
        };
        let (target, salt) = if all.is_empty() || self.rng.chance(0.1) {
            (some_id(&mut self.rng), Vec::new())
        } else {
            self.rng.pick(&all).clone()
        };
        self.get(handle, target, salt).await;
    }

    /// Looks up an item and checks the result.
    pub(super) async fn get(
        &mut self,
        handle: &NodeHandle,
        target: Id,
        salt: Vec<u8>,
    ) -> Option<Outcome> {
        let request = Request::Get {
            target,
            salt,
            is_mutable: false,
        };
        let outcome = self.run(handle, request).await?;
        if let Some(found) = &outcome.item {
            let shared = &self.shared;
            shared
                .ledger()
                .check_item(shared, handle, target, found, item_lifetime());
        }
        Some(outcome)
    }

    async fn announce(&mut self, handle: &NodeHandle) {
        let shared = self.shared.clone();
        let info_hash = torrent(self.rng.range(0, TORRENTS));
        let port = if self.rng.chance(0.5) {
            NonZeroU16::new(self.rng.range(1_024, 1_030) as u16)
        } else {
            None
        };
        let families = shared.chosen.kinds[handle.node as usize].families;
        let addresses: Vec<SocketAddr> = (0..2)
            .filter(|family| families[*family])
            .map(|family| {
                let mut address = address_of(handle.node, family);
                address.set_port(port.map_or(PORTS[family], NonZeroU16::get));
                address
            })
            .collect();
        let keeps = self.rng.chance(0.3);
        shared.ledger().announce(info_hash, &addresses);
        let request = Request::Announce {
            info_hash,
            port,
            is_seed: false,
        };
        self.execute(handle, request, keeps).await;
        let publisher = TestClient::publisher(keeps, handle);
        let now = shared.world.now();
        shared
            .ledger()
            .announced(info_hash, &addresses, now, publisher);
    }

    /// Looks up peers and checks the result.
    pub(super) async fn get_peers(
        &mut self,
        handle: &NodeHandle,
        info_hash: Id,
    ) -> Option<Outcome> {
        let request = Request::GetPeers {
            info_hash,
            no_seeds: false,
        };
        let outcome = self.run(handle, request).await?;
        let shared = &self.shared;
        shared
            .ledger()
            .check_peers(shared, handle, &outcome, peer_lifetime());
        Some(outcome)
    }

    /// Returns a random id.
    pub(super) fn some_id(&mut self) -> Id {
        some_id(&mut self.rng)
    }
}

/// Stops nodes gracefully, fills disks temporarily, cuts power during routing table writes, and makes the late host
/// name resolvable.
pub(super) async fn operate(shared: SharedState, host: Host, stops: Arc<Vec<Notify>>) {
    let world = &shared.world;
    let plan = world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, OPERATOR);
    let pause = (world.horizon() / 10).as_nanos() as u64;
    let mut late = shared.chosen.late_name.flatten();
    let stops_nodes = rng.chance(0.6);
    let fills_disks = rng.chance(0.4);
    let cuts_power = rng.chance(0.7);
    let mut full = None;
    let mut armed = None;
    loop {
        let rest = world.horizon().saturating_sub(world.now());
        let pause = Duration::from_nanos(rng.exponential(pause).max(1)).min(rest);
        host.sleep(pause).await;
        if let Some(at) = late
            && world.now() >= at
        {
            late = None;
            world.add_name(LATE_NAME, vec![World::ip(plan.nodes - 1)]);
            world.mark("name-resolved-later");
        }
        if let Some(node) = full.take() {
            world.disk(node, |disk| disk.set_space(Space::Free));
        }
        if let Some(node) = armed.take() {
            world.crash_at_disk_op(node, u64::MAX);
            // Any disk operation that was in progress has hit the power cut by then.
            host.sleep(AFTER_A_CUT).await;
            if !world.is_running(node) {
                world.restart(node);
            }
        }
        if world.now() >= world.horizon() {
            return;
        }
        if cuts_power {
            // Hits the next save or start, whichever comes first.
            let node = rng.range(0, u64::from(plan.nodes)) as u32;
            world.crash_at_disk_op(node, rng.range(0, SAVE_OPERATIONS));
            armed = Some(node);
        }
        let node = rng.range(0, u64::from(plan.nodes)) as u32;
        if stops_nodes && rng.chance(0.6) {
            stops[node as usize].notify_waiters();
        }
        if fills_disks {
            let node = rng.range(0, u64::from(plan.nodes)) as u32;
            world.disk(node, |disk| disk.set_space(Space::Full));
            full = Some(node);
        }
    }
}
