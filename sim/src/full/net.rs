//! Ports, listeners, datagram sockets, and packet routing over the links.

use super::{
    connection::ConnectionKey,
    core::{Core, Event, Packet, next_tick},
    ports::{DatagramPort, InFlightDatagram, ListenPort, NOWHERE},
};
use bytes::Bytes;
use std::{
    collections::VecDeque,
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    task::{Context, Poll},
};

/// Maximum number of connections waiting to be accepted by one listener. Further requests are dropped, as in real
/// kernels.
pub(super) const BACKLOG: usize = 128;
/// Maximum number of datagrams queued in one socket. Further ones are dropped, as in real kernels.
pub(super) const SOCKET_QUEUE: usize = 1024;
/// Maximum datagram payload, in bytes.
pub(super) const MAX_DATAGRAM_BYTES: usize = 65_507;
/// Header overhead per packet, in bytes.
const HEADERS: usize = 40;
/// The ephemeral port range.
const EPHEMERAL: std::ops::Range<u16> = 32_768..61_000;

/// Whether a listener can take a connection request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListenerState {
    Open,
    Full,
    Closed,
}

/// Returns whether a socket bound to `bound` receives packets sent to `to`.
fn accepts_address(bound: SocketAddr, to: SocketAddr) -> bool {
    bound.ip().is_unspecified() || bound.ip() == to.ip()
}

impl Core {
    /// Resolves `ip` to a node, as seen from node `from`.
    fn node_at(&self, from: u32, ip: IpAddr) -> u32 {
        if ip.is_loopback() || ip.is_unspecified() {
            return from;
        }
        self.addresses.get(&ip).copied().unwrap_or(NOWHERE)
    }

    /// Returns the source address that node `from` uses to reach `to`.
    pub(super) fn source_ip(&self, from: u32, to: IpAddr) -> IpAddr {
        match to.is_loopback() {
            true => to,
            false if to.is_ipv6() => self.nodes[from as usize].ip6,
            false => self.nodes[from as usize].ip,
        }
    }

    fn check_bindable(&self, node: u32, ip: IpAddr) -> io::Result<()> {
        let node = &self.nodes[node as usize];
        if ip == node.ip || ip == node.ip6 || ip.is_unspecified() || ip.is_loopback() {
            Ok(())
        } else {
            Err(ErrorKind::AddrNotAvailable.into())
        }
    }

    /// Returns the next ephemeral port of `node` for which `is_in_use` is false.
    fn free_port(
        &mut self,
        node: u32,
        is_in_use: impl Fn(&super::core::Node, u16) -> bool,
    ) -> io::Result<u16> {
        let node = &mut self.nodes[node as usize];
        for _ in EPHEMERAL {
            // The ports rotate, so one that was just closed is not reused at once.
            let port = node.next_port;
            node.next_port = match port + 1 {
                next if next < EPHEMERAL.end => next,
                _ => EPHEMERAL.start,
            };
            if !is_in_use(node, port) {
                return Ok(port);
            }
        }
        Err(ErrorKind::AddrInUse.into())
    }

    pub(super) const FIRST_EPHEMERAL: u16 = EPHEMERAL.start;

    pub(super) fn listen(&mut self, node: u32, mut address: SocketAddr) -> io::Result<SocketAddr> {
        self.check_bindable(node, address.ip())?;
        if address.port() == 0 {
            let port = self.free_port(node, |node, port| node.listeners.contains_key(&port))?;
            address.set_port(port);
        }
        let listeners = &mut self.nodes[node as usize].listeners;
        if listeners.contains_key(&address.port()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let port = ListenPort {
            address,
            backlog: VecDeque::new(),
            waker: None,
        };
        listeners.insert(address.port(), port);
        Ok(address)
    }

    /// Closes a listening port and resets its unaccepted connections.
    pub(super) fn stop_listening(&mut self, node: u32, port: u16) {
        let Some(port) = self.nodes[node as usize].listeners.remove(&port) else {
            return;
        };
        self.effects.defer_drop(port.waker);
        for key in port.backlog {
            self.abandon_unaccepted(key);
        }
    }

    pub(super) fn poll_accept(
        &mut self,
        node: u32,
        port: u16,
        cx: &mut Context<'_>,
    ) -> Poll<(ConnectionKey, SocketAddr, SocketAddr)> {
        loop {
            let listener = self.nodes[node as usize]
                .listeners
                .get_mut(&port)
                .expect("a live listener keeps its port");
            let Some(key) = listener.backlog.pop_front() else {
                self.effects.park(&mut listener.waker, cx);
                return Poll::Pending;
            };
            if let Some((local, remote)) = self.adopt(key) {
                return Poll::Ready((key, local, remote));
            }
        }
    }

    /// Queues a connection request for `local` on `node`.
    pub(super) fn enqueue_connection(
        &mut self,
        node: u32,
        local: SocketAddr,
        key: ConnectionKey,
    ) -> ListenerState {
        let Some(listener) = self.nodes[node as usize].listeners.get_mut(&local.port()) else {
            return ListenerState::Closed;
        };
        if !accepts_address(listener.address, local) {
            return ListenerState::Closed;
        }
        if listener.backlog.len() >= BACKLOG {
            return ListenerState::Full;
        }
        listener.backlog.push_back(key);
        let waker = listener.waker.take();
        self.effects.wake(waker);
        ListenerState::Open
    }

    /// Begins a connection from `node` to `remote`.
    pub(super) fn open_connection(
        &mut self,
        node: u32,
        remote: SocketAddr,
    ) -> io::Result<(ConnectionKey, SocketAddr)> {
        let port = self.free_port(node, |node, port| node.listeners.contains_key(&port))?;
        let local = SocketAddr::new(self.source_ip(node, remote.ip()), port);
        let target = self.node_at(node, remote.ip());
        Ok((self.connect(node, local, target, remote), local))
    }

    pub(super) fn bind_datagrams(
        &mut self,
        node: u32,
        mut address: SocketAddr,
    ) -> io::Result<SocketAddr> {
        self.check_bindable(node, address.ip())?;
        if address.port() == 0 {
            let port = self.free_port(node, |node, port| node.datagrams.contains_key(&port))?;
            address.set_port(port);
        }
        let sockets = &mut self.nodes[node as usize].datagrams;
        if sockets.contains_key(&address.port()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let port = DatagramPort {
            address,
            queue: VecDeque::new(),
            waker: None,
        };
        sockets.insert(address.port(), port);
        Ok(address)
    }

    pub(super) fn unbind_datagrams(&mut self, node: u32, port: u16) {
        if let Some(port) = self.nodes[node as usize].datagrams.remove(&port) {
            self.effects.defer_drop(port.waker);
        }
    }

    pub(super) fn send_datagram(
        &mut self,
        node: u32,
        bound: SocketAddr,
        bytes: &[u8],
        to: SocketAddr,
    ) -> io::Result<()> {
        let target = self.node_at(node, to.ip());
        self.send_to_nodes(node, bound, bytes, to, target..=target)
    }

    /// Sends a datagram to each of `targets`, over its own link.
    pub(super) fn send_to_nodes(
        &mut self,
        node: u32,
        bound: SocketAddr,
        bytes: &[u8],
        to: SocketAddr,
        targets: RangeInclusive<u32>,
    ) -> io::Result<()> {
        if bytes.len() > MAX_DATAGRAM_BYTES {
            return Err(ErrorKind::InvalidInput.into());
        }
        let from = if bound.ip().is_unspecified() {
            SocketAddr::new(self.source_ip(node, to.ip()), bound.port())
        } else {
            bound
        };

        let payload = Bytes::copy_from_slice(bytes);
        for target in targets {
            let datagram = InFlightDatagram {
                node: target,
                from,
                to,
                payload: payload.clone(),
            };
            self.send_in_flight(node, datagram);
        }
        Ok(())
    }

    pub(super) fn poll_receive(
        &mut self,
        node: u32,
        port: u16,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        let socket = self.nodes[node as usize]
            .datagrams
            .get_mut(&port)
            .expect("a live socket keeps its port");
        let Some((payload, from)) = socket.queue.pop_front() else {
            self.effects.park(&mut socket.waker, cx);
            return Poll::Pending;
        };
        let length = payload.len().min(buffer.len());
        buffer[..length].copy_from_slice(&payload[..length]);
        Poll::Ready((length, from))
    }

    pub(super) fn datagram_arrived(&mut self, datagram: InFlightDatagram) {
        // Traced before any check, so that the hash also covers datagrams that are dropped on arrival.
        self.trace_datagram(datagram.node, datagram.from, datagram.to, &datagram.payload);
        if !self.process_runs(datagram.node) {
            return;
        }
        let Some(socket) = self.nodes[datagram.node as usize]
            .datagrams
            .get_mut(&datagram.to.port())
        else {
            return;
        };
        if !accepts_address(socket.address, datagram.to) {
            return;
        }
        if socket.queue.len() >= SOCKET_QUEUE {
            self.counts.overflows += 1;
            return;
        }
        socket.queue.push_back((datagram.payload, datagram.from));
        self.counts.datagrams += 1;
        let waker = socket.waker.take();
        self.effects.wake(waker);
    }

    /// Sends a packet of `payload` bytes over the link between two nodes. Returns its arrival time, unless it is lost.
    pub(super) fn send_packet(
        &mut self,
        from: u32,
        to: u32,
        payload: usize,
        packet: Packet,
    ) -> Option<u64> {
        if to == NOWHERE {
            return None;
        }
        let bytes = (payload + HEADERS) as u64;
        let (Packet::Segment { key, from: end, .. }
        | Packet::Ack { key, from: end, .. }
        | Packet::Control { key, from: end, .. }) = packet;
        let connection = self
            .connections
            .get(key)
            .expect("only live connections send");
        let side = &mut connection.sides[end as usize];
        side.packets += 1;
        let number = connection.serial + side.packets;
        let deliveries = self.links.transmit_nth(self.now, from, to, bytes, number);
        for at in deliveries.times() {
            self.event_queue
                .insert(next_tick(*at), Event::Packet(packet));
        }
        deliveries.first()
    }

    fn send_in_flight(&mut self, from: u32, datagram: InFlightDatagram) {
        let to = datagram.node;
        if to == NOWHERE {
            return;
        }
        let payload = datagram.payload.len();
        let bytes = (payload + HEADERS) as u64;
        let deliveries = self.links.transmit(self.now, from, to, bytes);
        let describe = self.describe.clone();
        let label = || {
            let meaning = describe
                .as_ref()
                .and_then(|describe| describe(&datagram.payload));
            meaning.unwrap_or_else(|| format!("datagram, {payload} bytes"))
        };
        self.draw_packet(from, to, deliveries.first(), label);
        for at in deliveries.times().iter().skip(1) {
            self.draw_packet(from, to, Some(*at), || format!("{} (duplicate)", label()));
        }
        for at in deliveries.times() {
            let datagram = Box::new(datagram.clone());
            self.event_queue
                .insert(next_tick(*at), Event::Datagram(datagram));
        }
    }

    /// Closes all ports of the process on `node`.
    pub(super) fn close_ports(&mut self, node: u32) {
        let node = &mut self.nodes[node as usize];
        for (_, port) in std::mem::take(&mut node.listeners) {
            self.effects.defer_drop(port.waker);
        }
        for (_, port) in std::mem::take(&mut node.datagrams) {
            self.effects.defer_drop(port.waker);
        }
    }
}
