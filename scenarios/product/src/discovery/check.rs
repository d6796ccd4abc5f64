//! Checks, long after the last fault, that all nodes are running, the members know each other's addresses and serve
//! requests, the DHT has the member list, and every blob that a member must have can be found and fetched.

use super::{
    choose::{BLOBS, CLIENT_PORT, Chosen, ITEMS_EXPIRED},
    member::DiskUsage,
    neighbour::{client, mark_fetched},
    shared::{NodeHandle, SharedState},
    workload::{TestClient, provider},
    wrong_list,
};
use holdfast_blobs::{BlobId, fetch};
use holdfast_client::{Client, ClientConfig, Condition, Retry, wire::Consistency};
use holdfast_host::{Host, read_file};
use holdfast_http::Client as HttpClient;
use holdfast_kademlia::{Id, Request};
use holdfast_peers::RepublishKind;
use http::StatusCode;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

/// The timeout for fetching a blob, including time lost to providers that hang.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The timeout for a response from the cluster, including an election.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(180);
/// The number of neighbours that look up the item.
const LOOKING: usize = 4;
/// The maximum number of lookup attempts, since datagrams can be lost.
const LOOKS: usize = 3;
/// The interval between requests. Nodes allow a sustained five queries per second from each source.
const PAUSE: Duration = Duration::from_millis(500);

/// Runs all checks. Returns the number of requests.
pub(super) async fn check(shared: SharedState, host: Host, number: u32) -> u64 {
    let mut checker = Checker {
        client: TestClient::new(&shared, &host, number),
        http: client(&host),
        shared,
        host,
        writes: 0,
    };
    checker.check_all("after the last fault").await;
    checker.quotas().await;
    if checker.shared.chosen.is_forgotten {
        checker.forget().await;
        checker.check_all("after the DHT lost its records").await;
    }
    wrong_list::run(&checker.shared, &checker.host, &mut checker.client.rng).await;
    checker.client.requests
}

struct Checker {
    shared: SharedState,
    host: Host,
    client: TestClient,
    http: HttpClient,
    writes: u64,
}

impl Checker {
    fn fail(&self, property: &str, message: String, node: Option<u32>) {
        self.shared.world.fail(property, message, node);
    }

    async fn check_all(&mut self, when: &str) {
        self.all_run(when);
        let sequence = self.members_know(when);
        self.others_find(sequence, when).await;
        self.cluster_serves(when).await;
        for member in 0..self.shared.chosen.count() {
            for blob in 0..BLOBS {
                self.client.get(member, blob).await;
            }
        }
        self.announcements(when).await;
        self.blobs_are_found(when).await;
    }

    fn all_run(&self, when: &str) {
        for node in 0..self.shared.world.plan().nodes {
            if self.shared.handle(node).is_none() {
                let message = format!("the node is not running long {when}");
                self.fail("recovery", message, Some(node));
            }
        }
    }

    /// Checks that every member knows every member's address. Returns the sequence number of their list.
    fn members_know(&self, when: &str) -> Option<i64> {
        let mut numbers = BTreeSet::new();
        for (handle, member) in self.shared.members() {
            let state = member.discovery.state();
            self.shared.check_known(handle.node, &state);
            let Some(known) = &state.known else {
                let message = format!("the node has no member list long {when}: {:?}", state.error);
                self.fail("members-known", message, Some(handle.node));
                continue;
            };
            numbers.insert(known.sequence());
            for (&number, addresses) in known.roster().members() {
                let other = number as u32 - 1;
                let kind = self.shared.chosen.members[other as usize];
                let start = self.shared.start_of(other);
                let peer = if kind.writes {
                    self.shared.chosen.peer_address(other, start).to_string()
                } else {
                    // This member does not publish its address.
                    Chosen::static_address(other)
                };
                let client = kind.writes.then(|| provider(other).to_string());
                if addresses.peer.as_ref() != Some(&peer) || addresses.client != client {
                    let message = format!(
                        "long {when}, list {} on member {} has {addresses:?} for member {number}, which is at {peer}",
                        known.sequence(),
                        handle.node + 1
                    );
                    self.fail("members-known", message, Some(handle.node));
                }
            }
        }
        if numbers.len() > 1 {
            let message = format!("members have different lists long {when}: {numbers:?}");
            self.fail("members-agree", message, None);
        }
        numbers.last().copied()
    }

    /// Returns up to `count` random neighbours.
    fn some(&mut self, count: usize) -> Vec<NodeHandle> {
        let mut handles = self.shared.neighbours();
        self.client.rng.shuffle(&mut handles);
        handles.truncate(count);
        handles
    }

    /// Checks that a DHT lookup finds the list that the members have.
    async fn others_find(&mut self, sequence: Option<i64>, when: &str) {
        let item = self.shared.item.clone();
        for handle in self.some(LOOKING) {
            let mut found = None;
            for _ in 0..LOOKS {
                let request = Request::Get {
                    target: item.target(),
                    salt: item.salt.as_bytes().to_vec(),
                    is_mutable: true,
                };
                self.client.requests += 1;
                let looked = handle.dht.run(0, request).await;
                let list = looked.ok().and_then(|outcome| outcome.item);
                let list = list.and_then(|list| self.shared.check_found(handle.node, &list));
                found = list.map(|list| list.sequence());
                if found == sequence {
                    break;
                }
                self.host.sleep(PAUSE).await;
            }
            if found != sequence {
                let message = format!(
                    "long {when}, a lookup finds list {found:?}, but the members have {sequence:?}"
                );
                self.fail("list-found", message, Some(handle.node));
            }
        }
    }

    /// Checks that a write on one member can be read on all, which shows that all are reachable.
    async fn cluster_serves(&mut self, when: &str) {
        self.writes += 1;
        let value = format!("write {}", self.writes);
        let at = |member: u32| {
            let endpoint = format!("{}:{CLIENT_PORT}", super::name(member));
            let mut config = ClientConfig::new(vec![endpoint]);
            config.retry = Retry::For(RESPONSE_TIMEOUT);
            Client::new(&self.host, config)
        };
        self.client.requests += 1;
        let first = at(0);
        let put = first.put(b"judge", value.clone(), Condition::None);
        if let Err(error) = put.await {
            let message = format!("the cluster accepts no writes long {when}: {error}");
            self.fail("cluster-serves", message, None);
            return;
        }
        for member in 0..self.shared.chosen.count() {
            self.client.requests += 1;
            let client = at(member);
            let read = client.get(b"judge", None, Consistency::Linearizable);
            let read = read.await;
            let is_right = match &read {
                Ok(Some(found)) => {
                    let found = found.pair.value.as_ref();
                    found.is_some_and(|found| found.0[..] == *value.as_bytes())
                }
                _ => false,
            };
            if !is_right {
                let message = format!("long {when}, reading back a write returned {read:?}");
                self.fail("cluster-serves", message, Some(member));
            }
        }
    }

    /// Checks that each member announces exactly the blobs that it has.
    async fn announcements(&mut self, when: &str) {
        for (handle, member) in self.shared.members() {
            let Some(listed) = self.client.list(handle.node).await else {
                let message = format!("the node cannot list its blobs long {when}");
                self.fail("blob-list", message, Some(handle.node));
                continue;
            };
            let has: BTreeSet<Id> = listed
                .iter()
                .filter_map(|entry| entry.id.parse::<BlobId>().ok())
                .map(BlobId::key)
                .collect();
            let Ok(republished) = handle.dht.republished().await else {
                continue;
            };
            let republished = republished
                .iter()
                .filter(|entry| entry.kind == RepublishKind::Peer);
            let republished: BTreeMap<Id, Option<u32>> = republished
                .map(|entry| (entry.target, entry.stored))
                .collect();
            if let Some(unsaid) = has.iter().find(|key| !republished.contains_key(key)) {
                let message =
                    format!("long {when}, the node has {unsaid} but does not announce it");
                self.fail("announces-what-it-has", message, Some(handle.node));
            }
            if let Some(untrue) = republished.keys().find(|key| !has.contains(key)) {
                let message =
                    format!("long {when}, the node announces {untrue} but does not have it");
                self.fail("announces-what-it-has", message, Some(handle.node));
            }
            // The store itself must report the same number.
            if member.blobs.blobs().list(None, usize::MAX).len() != listed.len() {
                let message = format!(
                    "the node lists {} blobs, but its store has a different number",
                    listed.len()
                );
                self.fail("blob-list", message, Some(handle.node));
            }
        }
    }

    /// Checks that a neighbour can find and fetch every blob that a member must have.
    async fn blobs_are_found(&mut self, when: &str) {
        for blob in 0..BLOBS {
            let holders = self.shared.ledger().holders(blob);
            let Some(handle) = self.some(1).pop() else {
                return;
            };
            if holders.is_empty() {
                continue;
            }
            let id = self.shared.blobs[blob].id;
            let mut providers = Vec::new();
            for _ in 0..LOOKS {
                self.client.requests += 1;
                let found = handle.dht.get_peers(0, id.key()).await;
                providers = found.map(|found| found.peers).unwrap_or_default();
                if holders
                    .iter()
                    .any(|holder| providers.contains(&provider(*holder)))
                {
                    break;
                }
                self.host.sleep(PAUSE).await;
            }
            self.client.rng.shuffle(&mut providers);
            let target = PathBuf::from(id.to_string());
            let settings = self.shared.chosen.fetching(TIMEOUT);
            let fetched = fetch(&self.host, &self.http, id, &providers, &target, &settings).await;
            mark_fetched(&self.shared, &fetched);
            if let Err(error) = fetched {
                let message = format!(
                    "long {when}, {id} cannot be fetched although members {holders:?} have it (known providers: \
                     {providers:?}): {error}"
                );
                self.fail("blob-found", message, Some(handle.node));
                continue;
            }
            let max_bytes = self.shared.chosen.limits.blob_bytes;
            let read = self.host.blocking(move |disk| {
                let bytes = read_file(disk, &target, max_bytes);
                disk.remove(&target)?;
                bytes
            });
            let right = &self.shared.blobs[blob].content;
            if !read.await.is_ok_and(|bytes| bytes == *right) {
                let message = format!("{id} was fetched with the wrong content");
                self.fail("fetched-bytes", message, Some(handle.node));
            }
        }
    }

    /// Checks that abandoned uploads use no quota: a blob that fits is accepted, and no orphaned files remain.
    async fn quotas(&mut self) {
        for member in 0..self.shared.chosen.count() {
            let mut has_begun = false;
            for blob in 0..BLOBS {
                let Some(listed) = self.client.list(member).await else {
                    continue;
                };
                let id = self.shared.blobs[blob].id.to_string();
                let length = self.shared.blobs[blob].bytes();
                let used: u64 = listed.iter().map(|entry| entry.bytes).sum();
                let limits = self.shared.chosen.limits;
                let is_there = listed.iter().any(|entry| entry.id == id);
                let has_room = used + length <= limits.store_bytes && listed.len() < limits.blobs;
                if is_there || self.shared.chosen.is_too_large(blob) {
                    continue;
                }
                let status = self.client.put(member, blob).await;
                has_begun |= status.is_some();
                let expected = if has_room {
                    StatusCode::OK
                } else {
                    StatusCode::CONFLICT
                };
                if status != Some(expected) {
                    let message = format!(
                        "with {} blobs using {used} bytes and limits {limits:?}, a put of {length} bytes returned {status:?}",
                        listed.len()
                    );
                    self.fail("quota-honest", message, Some(member));
                }
            }
            // The last put created a temporary file, which removed those of earlier abandoned uploads.
            let drafts = DiskUsage::by(&self.shared, member).drafts;
            if has_begun && drafts.len() > 1 {
                let message = format!("orphaned temporary files remain: {drafts:?}");
                self.fail("drafts-left", message, Some(member));
            }
        }
    }

    /// Powers off all members until their list has expired from the DHT, then restarts them.
    async fn forget(&mut self) {
        let world = self.shared.world.clone();
        for member in 0..self.shared.chosen.count() {
            world.power_cut(member);
        }
        world.sleep_until(world.now() + ITEMS_EXPIRED).await;
        let item = self.shared.item.clone();
        for handle in self.some(1) {
            let request = Request::Get {
                target: item.target(),
                salt: item.salt.as_bytes().to_vec(),
                is_mutable: true,
            };
            if let Ok(outcome) = handle.dht.run(0, request).await {
                match outcome.item {
                    None => world.mark("list-forgotten"),
                    // An old list was replayed.
                    Some(_) => world.mark("list-kept-by-a-stranger"),
                }
            }
        }
        for member in 0..self.shared.chosen.count() {
            world.restart(member);
        }
        let settling = self.shared.chosen.settling();
        world.sleep_until(world.now() + settling).await;
    }
}
