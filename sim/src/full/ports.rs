//! Addresses, and the state of open ports.

use super::connection::ConnectionKey;
use bytes::Bytes;
use std::{
    collections::VecDeque,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    task::Waker,
};

/// The node number for an unassigned address. Packets to it are dropped.
pub(super) const NOWHERE: u32 = u32::MAX;

/// A port that accepts streams.
pub(super) struct ListenPort {
    pub(super) address: SocketAddr,
    pub(super) backlog: VecDeque<ConnectionKey>,
    pub(super) waker: Option<Waker>,
}

/// A port that receives datagrams.
pub(super) struct DatagramPort {
    pub(super) address: SocketAddr,
    pub(super) queue: VecDeque<(Bytes, SocketAddr)>,
    pub(super) waker: Option<Waker>,
}

/// A datagram in flight.
#[derive(Clone)]
pub(super) struct InFlightDatagram {
    pub(super) node: u32,
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    pub(super) payload: Bytes,
}

/// Returns the IPv4 address of a machine.
pub(super) fn ip(number: u32) -> IpAddr {
    let [_, high, middle, low] = (number + 1).to_be_bytes();
    Ipv4Addr::new(10, high, middle, low).into()
}

/// Returns the IPv6 address of a machine.
pub(super) fn ip6(number: u32) -> IpAddr {
    let [high, low] = [(number + 1) >> 16, (number + 1) & 0xffff].map(|half| half as u16);
    Ipv6Addr::new(0xfd00, 0, high, low, 0, 0, 0, 1).into()
}
