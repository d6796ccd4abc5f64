//! Queries every node directly, without a lookup, for the items that it stores.

use super::{
    choose::{address_of, node_at},
    shared::SharedState,
};
use holdfast_host::{Datagrams, Host};
use holdfast_kademlia::{
    Id, Message,
    krpc::{Body, Call, ITEM_REPLY_LIMIT_BYTES, Query},
};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

/// The response timeout. Nodes allow a sustained five queries per second from each source.
const WAIT: Duration = Duration::from_millis(400);
/// The maximum number of attempts per node.
const ATTEMPTS: u32 = 3;
/// The mean interval between the monitor's checks.
const PAUSE_NS: u64 = 8_000_000_000;
/// A node may drop an item that was not refreshed for this long, and then accept an older version.
const MEMORY: Duration = Duration::from_secs(100 * 60);
/// Entities of [`Domain::Workload`].
const WATCH: u64 = 1 << 50;

/// The item that a node's process stores under a target, in one address family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    /// The start number of the process.
    pub start: u32,
    /// The sequence number and value, if an item is stored.
    pub item: Option<(Option<i64>, Vec<u8>)>,
}

/// The client that sends the queries.
pub(super) struct Census {
    shared: SharedState,
    host: Host,
    sockets: [Datagrams; 2],
    id: Id,
    transaction: u32,
    pub queried: u64,
}

impl Census {
    pub(super) async fn new(shared: &SharedState, host: &Host) -> Option<Census> {
        let v4 = host
            .network
            .bind((Ipv4Addr::UNSPECIFIED, 0).into())
            .await
            .ok()?;
        let v6 = host
            .network
            .bind((Ipv6Addr::UNSPECIFIED, 0).into())
            .await
            .ok()?;
        Some(Census {
            shared: shared.clone(),
            host: host.clone(),
            sockets: [v4, v6],
            id: Id::random(&mut host.rng("census")),
            transaction: 0,
            queried: 0,
        })
    }

    /// Returns the item stored under a target by each running process that responds.
    pub(super) async fn take(&mut self, target: Id) -> BTreeMap<SocketAddr, Stored> {
        let mut left = BTreeMap::new();
        for handle in self.shared.handles() {
            let kind = self.shared.chosen.kinds[handle.node as usize];
            for (family, is_in) in kind.families.into_iter().enumerate() {
                if is_in && !kind.is_read_only {
                    left.insert(address_of(handle.node, family), handle.start);
                }
            }
        }
        let mut found = BTreeMap::new();
        for _ in 0..ATTEMPTS {
            if left.is_empty() {
                break;
            }
            self.transaction += 1;
            self.query(target, left.keys());
            self.listen(&mut left, &mut found).await;
        }
        found
    }

    fn query<'a>(&mut self, target: Id, whom: impl Iterator<Item = &'a SocketAddr>) {
        let call = Call::Get {
            target,
            sequence: None,
            want: None,
        };
        let mut query = Query::new(self.id, call);
        query.is_read_only = true;
        let transaction = self.transaction.to_be_bytes();
        let mut bytes = Vec::new();
        Message::query(&transaction, query).encode_padded(ITEM_REPLY_LIMIT_BYTES, &mut bytes);
        for to in whom {
            // A failed send is treated like a missing response.
            let _ = self.sockets[usize::from(to.is_ipv6())].try_send_to(&bytes, *to);
            self.queried += 1;
        }
    }

    /// Collects responses until the timeout.
    async fn listen(
        &mut self,
        left: &mut BTreeMap<SocketAddr, u32>,
        found: &mut BTreeMap<SocketAddr, Stored>,
    ) {
        let mut over = std::pin::pin!(self.host.sleep(WAIT));
        let transaction = self.transaction.to_be_bytes();
        let shared = &self.shared;
        let sockets = &mut self.sockets;
        let mut buffer = vec![0; 2 * ITEM_REPLY_LIMIT_BYTES];
        std::future::poll_fn(|cx| {
            for socket in sockets.iter_mut() {
                while let std::task::Poll::Ready(received) = socket.poll_receive(cx, &mut buffer) {
                    let Ok((length, from)) = received else { break };
                    let Ok(message) = Message::decode(&buffer[..length]) else {
                        continue;
                    };
                    let Body::Reply(reply) = message.body else {
                        continue;
                    };
                    if message.transaction != transaction {
                        continue;
                    }
                    let (Some(start), Some(node)) = (left.remove(&from), node_at(from)) else {
                        continue;
                    };
                    if shared.start_of(node) == start {
                        let value = reply.item.value;
                        let item = value.map(|value| (reply.item.sequence, value.bytes().to_vec()));
                        found.insert(from, Stored { start, item });
                    }
                }
            }
            if left.is_empty() {
                std::task::Poll::Ready(())
            } else {
                over.as_mut().poll(cx)
            }
        })
        .await;
    }
}

/// Monitors stored mutable items, and checks that a sequence number never decreases during the life of a process.
pub(super) async fn watch(shared: SharedState, host: Host) {
    let Some(mut census) = Census::new(&shared, &host).await else {
        return;
    };
    let plan = shared.world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, WATCH);
    let mut known: BTreeMap<(SocketAddr, u32, Id), (i64, Duration)> = BTreeMap::new();
    while shared.world.now() < shared.world.horizon() {
        host.sleep(Duration::from_nanos(rng.exponential(PAUSE_NS)))
            .await;
        let mutable: Vec<Id> = {
            let ledger = shared.ledger();
            let items = ledger.items.iter();
            items
                .filter(|(_, item)| item.owner.is_some())
                .map(|(target, _)| *target)
                .collect()
        };
        if mutable.is_empty() {
            continue;
        }
        let target = *rng.pick(&mutable);
        let now = shared.world.now();
        for (address, stored) in census.take(target).await {
            let Some((Some(sequence), _)) = stored.item else {
                continue;
            };
            let before = known.insert((address, stored.start, target), (sequence, now));
            if let Some((before, at)) = before
                && before > sequence
                && now < at + MEMORY
            {
                let message = format!(
                    "the sequence number of {target} at {address} went from {before} to {sequence}"
                );
                shared
                    .world
                    .fail("sequence-goes-back", message, node_at(address));
            }
        }
    }
}
