//! Checks, long after the last fault, that every node has contacts, lookups find the closest running nodes, stored
//! records exist and are found, and restarted nodes keep their ids.

use super::{
    CLIENTS,
    census::{Census, Stored},
    choose::SETTLING,
    ledger::Item,
    shared::{NodeHandle, SharedState},
    workload::{TestClient, holders, item_lifetime, peer_lifetime},
};
use holdfast_host::Host;
use holdfast_kademlia::{Id, Request};
use holdfast_peers::{ITEM_INTERVAL, Outcome, Report};
use holdfast_sim::plan::FaultKind;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};
use tokio::sync::Notify;

/// The bucket size and the replication factor.
const K: usize = 8;
/// The number of nodes that run lookups.
const LOOKING: usize = 24;
/// The fraction of the k closest nodes that all lookups together may miss: 2 in 100.
const RECALL: (usize, usize) = (2, 100);
/// The maximum number of items that are looked up.
const ITEMS: usize = 40;
/// The number of times that one item is updated and looked up.
const REWRITTEN: i64 = 6;
/// The interval between requests. Nodes allow a sustained five queries per second from each source.
const PAUSE: Duration = Duration::from_millis(300);
/// The margin before a record's expiry, assuming accurate clocks.
const NEARLY: Duration = Duration::from_secs(120);
/// The time that republishing may take beyond its interval.
const RENEWED: Duration = Duration::from_secs(120);
/// The time allowed for stopped nodes to restart.
const BACK: Duration = Duration::from_secs(60);

/// Runs all checks. Returns the number of requests.
pub(super) async fn check(shared: SharedState, host: Host, stops: Arc<Vec<Notify>>) -> u64 {
    let Some(census) = Census::new(&shared, &host).await else {
        return 0;
    };
    let mut checker = Checker {
        client: TestClient::new(&shared, &host, CLIENTS),
        shared,
        host,
        census,
    };
    checker.all_run();
    checker.know_others().await;
    checker.find_closest().await;
    checker.items(false).await;
    checker.peers(false).await;
    checker.compare().await;
    checker.read_after_put().await;
    if let Some(last) = checker.shared.chosen.last_look {
        let world = checker.shared.world.clone();
        world.sleep_until(world.horizon() + last).await;
        checker.find_closest().await;
        checker.items(true).await;
        checker.peers(true).await;
    }
    checker.nothing_left().await;
    checker.stop_some(&stops).await;
    checker.record_marks();
    checker.client.requests + checker.census.queried
}

struct Checker {
    shared: SharedState,
    host: Host,
    client: TestClient,
    census: Census,
}

impl Checker {
    fn fail(&self, property: &str, message: String, node: Option<u32>) {
        self.shared.world.fail(property, message, node);
    }

    fn all_run(&self) {
        for node in 0..self.shared.world.plan().nodes {
            if self.shared.handle(node).is_none() {
                let message = "the node is not running long after the last fault".to_owned();
                self.fail("recovery", message, Some(node));
            }
        }
    }

    async fn pause(&self) {
        self.host.sleep(PAUSE).await;
    }

    async fn know_others(&self) {
        for handle in self.shared.handles() {
            let status = handle.handle.status();
            let Some(status) = self.shared.at_once(&self.host, &handle, status).await else {
                continue;
            };
            for family in &status.nodes[0].families {
                let others = self
                    .shared
                    .closest_nodes(family.family, handle.id, handle.node)
                    .len();
                let table = family.table;
                if table.good + table.questionable < others.min(K) {
                    let message = format!(
                        "{:.0} s after the last fault, the routing table is {table:?}, although there are {others} other nodes",
                        SETTLING.as_secs_f64()
                    );
                    self.fail("knows-others", message, Some(handle.node));
                }
            }
        }
    }

    /// Returns up to `count` random nodes.
    fn some(&mut self, count: usize) -> Vec<NodeHandle> {
        let mut handles = self.shared.handles();
        self.client.rng.shuffle(&mut handles);
        handles.truncate(count);
        handles
    }

    async fn find_closest(&mut self) {
        let mut total = 0;
        let mut missing = 0;
        let mut last = String::new();
        for handle in self.some(LOOKING) {
            let target = self.client.some_id();
            let Some(outcome) = self.client.run(&handle, Request::FindNode { target }).await else {
                continue;
            };
            for report in &outcome.reports {
                let (of, lost) = self.check_closest(&handle, target, report);
                total += of;
                missing += lost;
                if lost > 0 {
                    last = format!("{target} by node {}", handle.node);
                }
            }
            self.pause().await;
        }
        if missing * RECALL.1 > total * RECALL.0 {
            let message = format!(
                "{missing} of {total} nodes among the {K} closest were not found, most recently in a lookup of {last}"
            );
            self.fail("recall", message, None);
        }
    }

    /// Checks that the closest node was found. Returns the number of expected nodes and the number that were missed.
    fn check_closest(&self, handle: &NodeHandle, target: Id, report: &Report) -> (usize, usize) {
        let expected = self
            .shared
            .closest_nodes(report.family, target, handle.node);
        let expected: Vec<Id> = expected.iter().take(K).map(|handle| handle.id).collect();
        // A node that was queried but timed out still counts as found.
        let is_known = |id: &Id| {
            let mut closest = report.closest.iter();
            closest.any(|node| node.id == *id) || report.hops.iter().any(|hop| hop.node.id == *id)
        };
        let missing = expected.iter().filter(|id| !is_known(id)).count();
        if expected.first().is_some_and(|first| !is_known(first)) {
            let message = format!(
                "the closest {:?} node to {target} was not found after querying {} nodes",
                report.family,
                report.hops.len()
            );
            self.fail("finds-closest", message, Some(handle.node));
        }
        (expected.len(), missing)
    }

    async fn items(&mut self, is_last: bool) {
        let mut all: Vec<(Id, Item)> = {
            let ledger = self.shared.ledger();
            let items = ledger.items.iter();
            items
                .map(|(target, item)| (*target, item.clone()))
                .collect()
        };
        self.client.rng.shuffle(&mut all);
        all.truncate(ITEMS);
        for (target, item) in all {
            let stored = self.census.take(target).await;
            self.check_stored(target, &item, &stored);
            let is_over = item.is_over(&self.shared, item_lifetime());
            let is_there = stored.values().any(|stored| stored.item.is_some());
            if is_over && is_there {
                let message = format!("{target} is still served after it should have expired");
                self.fail("item-expired", message, None);
            }
            let Some(handle) = self.some(1).pop() else {
                return;
            };
            let salt = item.owner.as_ref().map(|owner| owner.salt.clone());
            let is_salted = salt.as_ref().is_some_and(|salt| !salt.is_empty());
            let got = self
                .client
                .get(&handle, target, salt.unwrap_or_default())
                .await;
            let Some(got) = got else { continue };
            let mark = |name: &str| self.shared.world.mark(name);
            self.check_found(&handle, target, &item, &stored, &got, is_last);
            if got.item.is_some() && is_salted {
                mark("salted-item-found");
            }
            if is_over && got.item.is_none() {
                mark("item-expired");
            }
            self.pause().await;
        }
    }

    /// Checks that every running node that acknowledged an item still stores it.
    fn check_stored(&self, target: Id, item: &Item, stored: &BTreeMap<SocketAddr, Stored>) {
        let now = self.shared.world.now();
        for placed in &item.placed {
            if now + NEARLY > placed.at + item_lifetime() {
                continue;
            }
            let mut have = 0;
            let mut uncertain = placed.uncertain;
            for (address, (_, start)) in &placed.queried {
                match stored.get(address) {
                    Some(found) if found.start == *start => {
                        let number = found.item.as_ref().map(|(number, _)| *number);
                        have += u32::from(number.is_some_and(|number| number >= placed.sequence));
                    }
                    _ => uncertain += 1,
                }
            }
            if have + uncertain < placed.stored {
                let message = format!(
                    "{} nodes acknowledged storing sequence number {:?} of {target}; {uncertain} have died, and only {have} have it",
                    placed.stored, placed.sequence
                );
                self.fail("stored-and-lost", message, None);
            }
        }
    }

    fn check_found(
        &self,
        handle: &NodeHandle,
        target: Id,
        item: &Item,
        stored: &BTreeMap<SocketAddr, Stored>,
        got: &Outcome,
        is_last: bool,
    ) {
        let mark = |name: &str| self.shared.world.mark(name);
        // The newest version on the nodes that were queried and responded.
        let mut newest_stored: Option<Option<i64>> = None;
        for hop in got.reports.iter().flat_map(|report| &report.hops) {
            let stored = stored
                .get(&hop.node.address)
                .filter(|_| hop.responded_after.is_some());
            let item = stored.and_then(|stored| stored.item.as_ref());
            newest_stored = newest_stored.max(item.map(|(number, _)| *number));
        }
        let version = |item: &holdfast_peers::FoundItem| item.version.map(|(number, _)| number);
        let found = got.item.as_ref().map(version);
        if found < newest_stored {
            let message = format!(
                "the lookup of {target} found {found:?}, but the queried nodes have {newest_stored:?}"
            );
            self.fail("item-found", message, Some(handle.node));
        }
        let newest = item.offers.iter().map(|offer| offer.sequence).max();
        // The two address families are separate networks.
        let families = |node: u32| self.shared.chosen.kinds[node as usize].families;
        let is_near = |publisher: &u32| {
            let mut both = families(handle.node).into_iter().zip(families(*publisher));
            both.any(|(own, other)| own && other)
        };
        let republished = item.republished(&self.shared);
        let republished = republished
            .filter(|(_, (publisher, _))| is_near(publisher))
            .map(|(offer, _)| offer.sequence);
        // Items are republished hourly, and their holders may have crashed in between.
        let is_renewed = is_last && self.shared.chosen.last_look > Some(ITEM_INTERVAL + RENEWED);
        if is_renewed && republished.is_some() && republished == newest && found != newest {
            let message = format!(
                "sequence number {republished:?} of {target} is being republished, but the lookup found {found:?}"
            );
            self.fail("item-kept", message, Some(handle.node));
        }
        if found.is_none() {
            return;
        }
        if republished.is_some() && is_renewed {
            mark("kept-item-found");
        }
        if found.is_some_and(|number| number.is_some()) && found == newest {
            mark("newest-item-found");
        }
        let queried = item.placed.iter().flat_map(|placed| &placed.queried);
        let mut died = queried.filter(|(_, (node, start))| self.shared.start_of(*node) != *start);
        if died.next().is_some() {
            mark("item-found-after-cut");
        }
    }

    async fn peers(&mut self, is_last: bool) {
        let torrents = self.shared.ledger().torrents(&self.shared, peer_lifetime());
        for (info_hash, is_over) in torrents {
            let Some(handle) = self.some(1).pop() else {
                return;
            };
            let Some(outcome) = self.client.get_peers(&handle, info_hash).await else {
                continue;
            };
            let republished = self.shared.ledger().republished_peers(&self.shared);
            let families = self.shared.chosen.kinds[handle.node as usize].families;
            for (torrent, address, (node, _)) in republished {
                let is_in = families[usize::from(address.is_ipv6())];
                if torrent != info_hash || !is_in || node == handle.node {
                    continue;
                }
                // Each IP address is one peer of a torrent, and may since have announced another port.
                if !outcome.peers.iter().any(|peer| peer.ip() == address.ip()) {
                    let message = format!(
                        "{address} keeps announcing itself for {info_hash} but was not found"
                    );
                    self.fail("peer-kept", message, Some(handle.node));
                } else if is_last {
                    self.shared.world.mark("kept-peer-found");
                }
            }
            if !outcome.peers.is_empty() {
                self.shared.world.mark("announced-peer-found");
            }
            if is_over && outcome.peers.is_empty() {
                self.shared.world.mark("peer-expired");
            }
            self.pause().await;
        }
    }

    /// Checks that nodes compare sequence numbers exactly (BEP 44, "CAS").
    async fn compare(&mut self) {
        const CAS_MISMATCH: i64 = 301;
        const TOO_LOW: i64 = 302;
        let Some(handle) = self.some(1).pop() else {
            return;
        };
        let steps = [
            (3, None, None),
            (5, Some(3), None),
            (9, Some(3), Some(CAS_MISMATCH)),
            (9, Some(9), Some(CAS_MISMATCH)),
            (4, None, Some(TOO_LOW)),
            (9, Some(5), None),
        ];
        let mut closest: Option<Vec<SocketAddr>> = None;
        for (sequence, cas, rejection) in steps {
            let put = self
                .client
                .put_version(&handle, 0, b"compared", sequence, cas, false);
            let Some(outcome) = put.await else { return };
            let holders: Vec<SocketAddr> = holders(&outcome);
            if closest.as_ref().is_some_and(|known| *known != holders) {
                // The put reached different nodes, which do not have the earlier versions.
                return;
            }
            let queried = holders.len() as u32;
            let expected = match rejection {
                None => (queried, 0),
                Some(_) => (0, queried),
            };
            let rejected = rejection.map_or(0, |number| outcome.rejected_with(number));
            if (outcome.stored(), rejected) != expected {
                let message = format!(
                    "put of sequence number {sequence} with cas {cas:?}: of {queried} nodes, {} stored it and {rejected} \
                     rejected it with {rejection:?}; {:?}",
                    outcome.stored(),
                    outcome
                        .reports
                        .iter()
                        .map(|report| &report.rejections)
                        .collect::<Vec<_>>()
                );
                self.fail("compare-and-swap", message, Some(handle.node));
            }
            closest = Some(holders);
            self.pause().await;
        }
    }

    /// Checks that a lookup from any node after a put finds that sequence number or a higher one.
    async fn read_after_put(&mut self) {
        for sequence in 1..=REWRITTEN {
            let [Some(writer), Some(reader)] = [self.some(1).pop(), self.some(1).pop()] else {
                return;
            };
            let salt = b"read after put";
            let put = self
                .client
                .put_version(&writer, 1, salt, sequence, None, false);
            let Some(put) = put.await else { return };
            self.pause().await;
            let got = self.client.get(&reader, put.target, salt.to_vec()).await;
            let Some(got) = got else { return };
            // The two address families are separate networks. If two nodes have the item, at least one is found.
            let is_in = |family| got.reports.iter().any(|report| report.family == family);
            let stored = put.reports.iter().filter(|report| is_in(report.family));
            let is_stored = stored.map(|report| report.stored).max() >= Some(2);
            let found = got.item.and_then(|item| item.version);
            let found = found.map(|(number, _)| number);
            if is_stored && found < Some(sequence) {
                let message = format!(
                    "sequence number {sequence} of {} was put by node {} and stored on {} nodes, but a later lookup found {found:?}",
                    put.target,
                    writer.node,
                    put.stored()
                );
                self.fail("read-after-put", message, Some(reader.node));
            }
            self.pause().await;
        }
    }

    /// Checks that no lookups have leaked.
    async fn nothing_left(&self) {
        for handle in self.shared.handles() {
            let status = handle.handle.status();
            let Some(status) = self.shared.at_once(&self.host, &handle, status).await else {
                continue;
            };
            // Republishing lookups have no caller, and finish soon.
            if status.lookups > status.republished {
                let message = format!(
                    "{} lookups are still in flight with no caller",
                    status.lookups
                );
                self.fail("lookup-leak", message, Some(handle.node));
            }
        }
    }

    /// Stops every second node at once, and checks that they restart with the same ids and that lookups still work.
    async fn stop_some(&mut self, stops: &[Notify]) {
        let before: BTreeMap<u32, Id> = self
            .shared
            .handles()
            .iter()
            .map(|handle| (handle.node, handle.id))
            .collect();
        for stop in stops.iter().step_by(2) {
            stop.notify_waiters();
        }
        self.host.sleep(BACK).await;
        let after: BTreeSet<(u32, Id)> = self
            .shared
            .handles()
            .iter()
            .map(|handle| (handle.node, handle.id))
            .collect();
        let lost = before.into_iter().find(|known| !after.contains(known));
        if let Some((node, id)) = lost {
            let message = format!("the node did not come back with id {id} after a shutdown");
            self.fail("recovery", message, Some(node));
        }
        self.find_closest().await;
    }

    fn record_marks(&self) {
        let world = &self.shared.world;
        let plan = world.plan();
        let counts = world.counts();
        let chosen = &self.shared.chosen;
        let is_cut = |kind: &FaultKind| matches!(kind, FaultKind::Partition { .. });
        for (happened, mark) in [
            (
                plan.faults.iter().any(|fault| is_cut(&fault.kind)),
                "partition-healed",
            ),
            (counts.faults.contains_key("clock_step"), "clock-jumped"),
            (counts.links.lost > 0, "datagram-lost"),
            (counts.links.duplicated > 0, "datagram-duplicated"),
            (
                chosen.kinds.iter().any(|kind| kind.is_read_only),
                "read-only-node",
            ),
            (chosen.kinds.iter().any(|kind| kind.families[1]), "v6-node"),
            (chosen.paths > 1, "several-paths"),
        ] {
            if happened {
                world.mark(mark);
            }
        }
    }
}
