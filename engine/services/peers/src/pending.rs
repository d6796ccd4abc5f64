//! Pending lookups and their results.

use crate::{
    RepublishKind,
    error::DhtError,
    local::AddressFamily,
    republish::{EntryId, Republisher},
};
use holdfast_kademlia::{Event, Finished, Id, LookupId, Nanos, Request, Step, krpc};
use std::{
    net::{IpAddr, SocketAddr},
    ops::Range,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

/// The address family of one of the two independent DHTs (BEP 32).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl Family {
    /// Returns the family of an address.
    pub fn of(ip: IpAddr) -> Family {
        if ip.is_ipv4() { Family::V4 } else { Family::V6 }
    }
}

/// A node of either family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeContact {
    /// The node ID.
    pub id: Id,
    /// The node's address.
    pub address: SocketAddr,
}

impl<A: krpc::Endpoint> From<krpc::Contact<A>> for NodeContact {
    fn from(contact: krpc::Contact<A>) -> Self {
        NodeContact {
            id: contact.id,
            address: contact.address.into(),
        }
    }
}

/// One query of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The queried node.
    pub node: NodeContact,
    /// The index of the earlier hop that returned this node; `None` if it came from the local routing table.
    pub named_by: Option<usize>,
    /// The index of the disjoint lookup path.
    pub path: u8,
    /// The time of the query, relative to the start of the lookup.
    pub queried_after: Duration,
    /// The time of the response, relative to the start of the lookup; `None` if there was none.
    pub responded_after: Option<Duration>,
}

/// The result of a lookup in one address family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The index of the local node that ran the lookup.
    pub node: usize,
    /// The address family.
    pub family: Family,
    /// Up to k closest nodes that responded, closest first.
    pub closest: Vec<NodeContact>,
    /// The queries, in the order sent.
    pub hops: Vec<Hop>,
    /// The number of responses.
    pub replies: u32,
    /// The total duration, including the store phase.
    pub took: Duration,
    /// The time taken to find the closest nodes.
    pub found_after: Duration,
    /// The number of nodes on the path to the closest one.
    pub depth: u32,
    /// The sum of the round-trip times on that path.
    pub way: Duration,
    /// The number of nodes that acknowledged the write.
    pub stored: u32,
    /// The error codes of rejected writes, each with its node count (BEP 5, BEP 44). Code 0 means no response.
    pub rejections: Vec<(i64, u32)>,
    /// Whether the lookup exhausted its query budget before it finished.
    pub is_cut_short: bool,
}

/// An item that was found (BEP 44). Its hash or signature has been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundItem {
    /// The value, bencoded.
    pub value: Vec<u8>,
    /// The sequence number and signature of a mutable item.
    pub version: Option<(i64, [u8; krpc::SIGNATURE_LEN])>,
}

/// A sample of the info-hashes known to a node (BEP 51).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundSamples {
    /// The node that returned the sample.
    pub from: NodeContact,
    /// The sampled info-hashes.
    pub ids: Vec<Id>,
    /// The total number of info-hashes that the node reports.
    pub total: u64,
    /// The interval at which the node refreshes its sample.
    pub interval: Duration,
}

/// An intermediate result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Peers not reported before.
    Peers(Vec<SocketAddr>),
    /// The first item found, or a newer version of it.
    Item(FoundItem),
    /// A sample of info-hashes.
    Samples(FoundSamples),
}

/// The combined result of a lookup in both address families.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The ID that was looked up or stored under.
    pub target: Id,
    /// Peers, sorted.
    pub peers: Vec<SocketAddr>,
    /// The item; for a mutable item, the newest version.
    pub item: Option<FoundItem>,
    /// Samples of info-hashes, one per node.
    pub samples: Vec<FoundSamples>,
    /// A report for each of the node's address families.
    pub reports: Vec<Report>,
}

impl Outcome {
    /// Returns the number of nodes that acknowledged the write.
    pub fn stored(&self) -> u32 {
        self.reports.iter().map(|report| report.stored).sum()
    }

    /// Returns the number of nodes that responded with this error code.
    pub fn rejected_with(&self, number: i64) -> u32 {
        rejected_with(&self.reports, number)
    }
}

/// Returns the number of nodes in these reports that responded with this error code.
pub(crate) fn rejected_with(reports: &[Report], number: i64) -> u32 {
    let all = reports.iter().flat_map(|report| &report.rejections);
    let same = all.filter(|(known, _)| *known == number);
    same.map(|(_, count)| count).sum()
}

/// A lookup in flight.
pub(crate) struct Pending {
    pub outcome: Outcome,
    /// The local node that runs it, followed by its lookup IDs on that node.
    pub node: u32,
    pub under_way: Vec<(Family, LookupId)>,
    pub deadline: Nanos,
    /// `None` when republishing, since no caller is waiting.
    pub reply: Option<oneshot::Sender<Result<Outcome, DhtError>>>,
    pub stream: Option<mpsc::Sender<Found>>,
    pub keep: Option<EntryId>,
    /// The turns of the local nodes after this one.
    pub rounds: Option<Box<Rounds>>,
}

/// A request that runs on several local nodes in turn.
pub(crate) struct Rounds {
    pub request: Request,
    /// Whether each node republishes it.
    pub is_republished: bool,
    /// The nodes whose turn is still to come.
    pub left: Range<u32>,
    /// The index of this turn's first report.
    pub started: usize,
    /// The contacts that the previous node found.
    pub named: Vec<NodeContact>,
}

impl Pending {
    /// Returns the reports of the current turn.
    pub fn reports(&self) -> &[Report] {
        let started = self.rounds.as_ref().map_or(0, |rounds| rounds.started);
        &self.outcome.reports[started..]
    }

    /// Returns whether another node has yet to run the request.
    pub fn has_more(&self) -> bool {
        let mut rounds = self.rounds.iter();
        rounds.any(|rounds| !rounds.left.is_empty())
    }

    /// Cancels the remaining turns if the request would republish this entry.
    pub fn forget(&mut self, kind: RepublishKind, target: Id) {
        if let Some(rounds) = &mut self.rounds
            && rounds.is_republished
            && Republisher::kind(&rounds.request) == Some(kind)
            && self.outcome.target == target
        {
            rounds.left = 0..0;
        }
    }

    /// Ends this node's turn. The next node starts from the contacts that it found.
    pub fn end_turn(&mut self) {
        let named = self.reports().iter().flat_map(|report| &report.closest);
        let named: Vec<NodeContact> = named.copied().collect();
        let started = self.outcome.reports.len();
        if let Some(rounds) = &mut self.rounds {
            rounds.named = named;
            rounds.started = started;
        }
    }

    /// Returns the contacts that the previous node found in one address family.
    pub fn named<A: AddressFamily>(&self) -> Vec<krpc::Contact<A>> {
        let named = self.rounds.iter().flat_map(|rounds| &rounds.named);
        let of_family = |node: &NodeContact| {
            let address = A::of(node.address)?;
            Some(krpc::Contact {
                id: node.id,
                address,
            })
        };
        named.filter_map(of_family).collect()
    }

    /// Sends an error to the waiting caller.
    pub fn reject(self, error: DhtError) {
        if let Some(reply) = self.reply {
            let _ = reply.send(Err(error));
        }
    }

    /// Returns whether the caller has stopped waiting. A request that several nodes republish continues regardless.
    pub fn is_given_up(&self) -> bool {
        let is_republished = self
            .rounds
            .as_ref()
            .is_some_and(|rounds| rounds.is_republished);
        !is_republished && self.reply.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    /// Adds peers, and streams the new ones to the caller.
    pub fn peers(&mut self, peers: impl IntoIterator<Item = SocketAddr>) {
        let mut new = Vec::new();
        for peer in peers {
            if let Err(index) = self.outcome.peers.binary_search(&peer) {
                self.outcome.peers.insert(index, peer);
                new.push(peer);
            }
        }
        if !new.is_empty() {
            self.emit(|| Found::Peers(new));
        }
    }

    /// Records an item, unless one at least as new is known.
    pub fn item(&mut self, item: FoundItem) {
        let sequence = |item: &FoundItem| item.version.map(|(sequence, _)| sequence);
        let known = self.outcome.item.as_ref();
        if known.is_some_and(|known| sequence(known) >= sequence(&item)) {
            return;
        }
        self.emit(|| Found::Item(item.clone()));
        self.outcome.item = Some(item);
    }

    /// Streams a result. A slow reader misses results while its queue is full, but the outcome has all of them.
    fn emit(&self, found: impl FnOnce() -> Found) {
        if let Some(stream) = &self.stream {
            let _ = stream.try_send(found());
        }
    }

    /// Applies a lookup's event. Returns whether that lookup has finished.
    pub fn take<A: krpc::Endpoint>(&mut self, family: Family, event: Event<A>) -> bool {
        match event {
            Event::Peers { peers, .. } => self.peers(peers),
            Event::Item { value, version, .. } => self.item(FoundItem { value, version }),
            Event::Samples {
                from,
                ids,
                total,
                interval,
                ..
            } => {
                let samples = FoundSamples {
                    from: from.into(),
                    ids,
                    total,
                    interval: Duration::from_secs(interval.into()),
                };
                self.emit(|| Found::Samples(samples.clone()));
                self.outcome.samples.push(samples);
            }
            Event::Finished(finished) => {
                let name = (family, finished.lookup);
                self.under_way.retain(|known| *known != name);
                let node = self.node as usize;
                self.outcome.reports.push(report(node, family, *finished));
                return true;
            }
            Event::SeenAt(_) => {}
        }
        false
    }
}

fn report<A: krpc::Endpoint>(node: usize, family: Family, finished: Finished<A>) -> Report {
    let duration = Duration::from_nanos;
    let hop = |step: &Step<A>| Hop {
        node: step.contact.into(),
        named_by: step.named_by.map(usize::from),
        path: step.path,
        queried_after: duration(step.queried_after),
        responded_after: step.responded_after.map(duration),
    };
    Report {
        node,
        family,
        closest: finished.closest.into_iter().map(Into::into).collect(),
        hops: finished.steps.iter().map(hop).collect(),
        replies: finished.replies,
        took: duration(finished.took),
        found_after: duration(finished.found_after),
        depth: finished.hops,
        way: duration(finished.path),
        stored: finished.stored,
        rejections: finished.rejections,
        is_cut_short: finished.is_cut_short,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_sequence_item_wins_and_only_new_results_are_streamed() {
        let (stream, mut receiver) = mpsc::channel(8);
        let mut pending = Pending {
            outcome: Outcome::default(),
            node: 0,
            under_way: Vec::new(),
            deadline: 0,
            reply: None,
            stream: Some(stream),
            keep: None,
            rounds: None,
        };
        let item = |sequence| FoundItem {
            value: b"i1e".to_vec(),
            version: Some((sequence, [0; 64])),
        };
        for sequence in [5, 3, 5, 7] {
            pending.item(item(sequence));
        }
        assert_eq!(pending.outcome.item, Some(item(7)));
        assert_eq!(receiver.try_recv(), Ok(Found::Item(item(5))));
        assert_eq!(receiver.try_recv(), Ok(Found::Item(item(7))));
        assert!(receiver.try_recv().is_err());

        let peer = |port| SocketAddr::from(([127, 0, 0, 1], port));
        pending.peers([peer(2), peer(1)]);
        pending.peers([peer(2), peer(3)]);
        assert_eq!(pending.outcome.peers, [peer(1), peer(2), peer(3)]);
        assert_eq!(
            receiver.try_recv(),
            Ok(Found::Peers(vec![peer(2), peer(1)]))
        );
        assert_eq!(receiver.try_recv(), Ok(Found::Peers(vec![peer(3)])));
    }
}
