//! A local node: a core and a socket in each family.

use crate::{Family, FamilyStatus, NodeStatus, ready::Registration};
use holdfast_host::Datagrams;
use holdfast_kademlia::{
    Id, LookupId, Nanos, Node, Outbox, SAVED_LIMIT_BYTES, Saved, Sibling,
    krpc::{Contact, Endpoint},
};
use std::{
    collections::BTreeMap,
    net::{SocketAddr, SocketAddrV4, SocketAddrV6},
};

/// Maximum number of contacts saved per family. A file has room for twice as many IPv6 contacts.
const SAVED_CONTACTS: usize = SAVED_LIMIT_BYTES / 128;

/// A node's state in one address family.
pub(crate) struct FamilyState<A> {
    pub node: Node<A>,
    pub socket: Datagrams,
    /// The bound address.
    pub address: A,
    pub ticket: Registration,
    /// Maps the core's lookups to the numbers of the pending requests that wait for them.
    pub lookups: BTreeMap<LookupId, u64>,
}

/// A node in one family or both.
pub(crate) struct Local {
    pub id: Id,
    /// Whether its id may change when its external address is learned.
    pub takes_id: bool,
    pub v4: Option<FamilyState<SocketAddrV4>>,
    pub v6: Option<FamilyState<SocketAddrV6>>,
    /// The wake-up time currently scheduled in the driver.
    pub wakes_at: Nanos,
    /// Whether the wake-up time must be recomputed.
    pub is_touched: bool,
}

/// The driver's outboxes, one per address family.
#[derive(Default)]
pub(crate) struct Outboxes {
    v4: Outbox<SocketAddrV4>,
    v6: Outbox<SocketAddrV6>,
}

/// An address family at the type level.
pub(crate) trait AddressFamily: Endpoint {
    const FAMILY: Family;

    /// Returns the address if it belongs to this family.
    fn of(address: SocketAddr) -> Option<Self>;
    fn family_state(local: &mut Local) -> (Option<&mut FamilyState<Self>>, Sibling<'_>);
    fn outbox(outboxes: &mut Outboxes) -> &mut Outbox<Self>;
}

impl AddressFamily for SocketAddrV4 {
    const FAMILY: Family = Family::V4;

    fn of(address: SocketAddr) -> Option<Self> {
        match address {
            SocketAddr::V4(address) => Some(address),
            SocketAddr::V6(_) => None,
        }
    }

    fn family_state(local: &mut Local) -> (Option<&mut FamilyState<Self>>, Sibling<'_>) {
        let sibling = local.v6.as_ref();
        let sibling = sibling.map_or(Sibling::None, |family_state| {
            Sibling::V6(&family_state.node)
        });
        (local.v4.as_mut(), sibling)
    }

    fn outbox(outboxes: &mut Outboxes) -> &mut Outbox<Self> {
        &mut outboxes.v4
    }
}

impl AddressFamily for SocketAddrV6 {
    const FAMILY: Family = Family::V6;

    fn of(address: SocketAddr) -> Option<Self> {
        match address {
            SocketAddr::V4(_) => None,
            SocketAddr::V6(mut address) => {
                // The flow label is not part of a node's identity.
                address.set_flowinfo(0);
                Some(address)
            }
        }
    }

    fn family_state(local: &mut Local) -> (Option<&mut FamilyState<Self>>, Sibling<'_>) {
        let sibling = local.v4.as_ref();
        let sibling = sibling.map_or(Sibling::None, |family_state| {
            Sibling::V4(&family_state.node)
        });
        (local.v6.as_mut(), sibling)
    }

    fn outbox(outboxes: &mut Outboxes) -> &mut Outbox<Self> {
        &mut outboxes.v6
    }
}

impl<A: AddressFamily> FamilyState<A> {
    fn status(&self, now: Nanos) -> FamilyStatus {
        FamilyStatus {
            family: A::FAMILY,
            address: self.address.into(),
            table: self.node.health(now),
            lookups: self.node.lookups(),
            queries: self.node.queries(),
            items: self.node.items().len(),
            torrents: self.node.peers().torrent_count(),
            bytes: self.node.bytes(),
        }
    }

    fn contacts(&self) -> Vec<Contact<A>> {
        let contacts = self.node.table().contacts();
        contacts.take(SAVED_CONTACTS).collect()
    }
}

impl Local {
    /// Returns the node's next wake-up time.
    pub fn wake_at(&self) -> Nanos {
        let v4 = self
            .v4
            .as_ref()
            .map_or(Nanos::MAX, |family_state| family_state.node.wake_at());
        let v6 = self
            .v6
            .as_ref()
            .map_or(Nanos::MAX, |family_state| family_state.node.wake_at());
        v4.min(v6)
    }

    /// Returns whether the node has had a recent response, which shows that its address has connectivity.
    pub fn has_recent_response(&self, now: Nanos) -> bool {
        fn good<A: AddressFamily>(family_state: &Option<FamilyState<A>>, now: Nanos) -> bool {
            family_state
                .as_ref()
                .is_some_and(|family_state| family_state.node.health(now).good > 0)
        }
        good(&self.v4, now) || good(&self.v6, now)
    }

    pub fn status(&self, now: Nanos) -> NodeStatus {
        let v4 = self
            .v4
            .as_ref()
            .map(|family_state| family_state.status(now));
        let v6 = self
            .v6
            .as_ref()
            .map(|family_state| family_state.status(now));
        NodeStatus {
            id: self.id,
            families: v4.into_iter().chain(v6).collect(),
        }
    }

    /// Returns the ID and contacts to save for the next startup.
    pub fn saved(&self) -> Saved {
        Saved {
            id: self.id,
            v4: self
                .v4
                .as_ref()
                .map(FamilyState::contacts)
                .unwrap_or_default(),
            v6: self
                .v6
                .as_ref()
                .map(FamilyState::contacts)
                .unwrap_or_default(),
        }
    }
}
