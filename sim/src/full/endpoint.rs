//! Stream operations of applications and machines: open, read, write, close and crash.

use super::{
    connection::{
        ACK_AT_ONCE, ConnectionKey, Control, SEGMENT, SHORT_READ_ONE_IN, SHORT_WRITE_ONE_IN, Side,
        SocketState,
    },
    core::Core,
    decode::End,
};
use crate::draw::{self, Domain};
use crate::trace::content_hash;
use bytes::{Buf, Bytes};
use std::{
    io::{self, ErrorKind, IoSlice},
    net::SocketAddr,
    task::{Context, Poll},
};
use tokio::io::ReadBuf;

/// The application interface of a connection.
impl Core {
    /// Sends a connection request. The caller owns the handle of the client end.
    pub(super) fn connect(
        &mut self,
        node: u32,
        local: SocketAddr,
        target: u32,
        remote: SocketAddr,
    ) -> ConnectionKey {
        let mut client = Side::new(node, local, remote, SocketState::Connecting, self.now);
        client.handle = true;
        let server = Side::new(target, remote, local, SocketState::Absent, self.now);
        // Connections to other addresses do not affect the serial, and so the random draws of this one.
        let opened = self.nodes[node as usize]
            .connections
            .entry(remote)
            .or_default();
        *opened += 1;
        let serial = content_hash(&(node, target, u32::from(remote.port()), *opened)) >> 8;
        let key = self.connections.insert(serial, [client, server]);
        self.send_control(key, End::Client, Control::Request);
        self.arm_timer(key, End::Client);
        key
    }

    /// Polls until the connection is accepted or refused.
    pub(super) fn poll_connected(
        &mut self,
        key: ConnectionKey,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let side = self
            .connections
            .side(key, End::Client)
            .expect("a handle keeps its connection");
        if let Some(kind) = side.error {
            return Poll::Ready(Err(kind.into()));
        }
        if side.presence == SocketState::Open {
            return Poll::Ready(Ok(()));
        }
        self.effects.park(&mut side.reader, cx);
        Poll::Pending
    }

    /// Attaches a handle to an accepted connection. Returns `None` if the connection has already ended.
    pub(super) fn adopt(&mut self, key: ConnectionKey) -> Option<(SocketAddr, SocketAddr)> {
        let side = self.connections.side(key, End::Server)?;
        side.handle = true;
        Some((side.local, side.remote))
    }

    pub(super) fn poll_read(
        &mut self,
        key: ConnectionKey,
        end: End,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let seed = self.seed;
        let connection = self
            .connections
            .get(key)
            .expect("a handle keeps its connection");
        let serial = connection.serial;
        let side = &mut connection.sides[end as usize];
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        if side.unread == 0 {
            // Once FIN has been received, reads return end of file even after a later error.
            if side.fin_received {
                return Poll::Ready(Ok(()));
            }
            if let Some(kind) = side.error {
                return Poll::Ready(Err(kind.into()));
            }
            self.effects.park(&mut side.reader, cx);
            return Poll::Pending;
        }
        let mut available = buffer.remaining().min(side.unread as usize);
        available = shorten(
            seed,
            serial,
            end,
            &mut side.rng,
            available,
            SHORT_READ_ONE_IN,
        );
        side.unread -= available as u64;
        while available > 0 {
            let chunk = side
                .received
                .front_mut()
                .expect("unread bytes are in received");
            let count = available.min(chunk.len());
            buffer.put_slice(&chunk[..count]);
            available -= count;
            if count == chunk.len() {
                side.received.pop_front();
            } else {
                chunk.advance(count);
            }
        }
        if side.present() && side.ack().edge - side.advertised.edge >= ACK_AT_ONCE {
            self.send_receipt(key, end, false);
        }
        Poll::Ready(Ok(()))
    }

    /// Writes as much of `slices`, in order, as the window allows.
    pub(super) fn poll_write(
        &mut self,
        key: ConnectionKey,
        end: End,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let seed = self.seed;
        let connection = self
            .connections
            .get(key)
            .expect("a handle keeps its connection");
        let serial = connection.serial;
        let side = &mut connection.sides[end as usize];
        if let Some(kind) = side.error {
            return Poll::Ready(Err(kind.into()));
        }
        if side.fin_sent {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        if offered == 0 {
            return Poll::Ready(Ok(0));
        }
        let available = side.edge - side.sent;
        if available == 0 {
            if side.writer.is_none() && !side.outstanding() {
                side.last_received_at = self.now;
            }
            self.effects.park(&mut side.writer, cx);
            // Probing recovers from a lost window update.
            self.arm_timer(key, end);
            return Poll::Pending;
        }
        let length = shorten(
            seed,
            serial,
            end,
            &mut side.rng,
            offered.min(available as usize),
            SHORT_WRITE_ONE_IN,
        );
        let mut rest = slices.iter().flat_map(|slice| slice.chunks(SEGMENT));
        let mut left = length;
        let mut part: &[u8] = &[];
        while left > 0 {
            let size = left.min(SEGMENT);
            let mut payload = Vec::with_capacity(size);
            while payload.len() < size {
                if part.is_empty() {
                    part = rest.next().expect("length is at most what was offered");
                }
                let (now, later) = part.split_at(part.len().min(size - payload.len()));
                payload.extend_from_slice(now);
                part = later;
            }
            left -= size;
            self.send_segment(key, end, Bytes::from(payload), false);
        }
        Poll::Ready(Ok(length))
    }

    pub(super) fn shutdown(&mut self, key: ConnectionKey, end: End) -> io::Result<()> {
        let side = self.open_side(key, end);
        if let Some(kind) = side.error {
            return Err(kind.into());
        }
        if !side.fin_sent {
            self.send_segment(key, end, Bytes::new(), true);
        }
        Ok(())
    }

    /// Drops a handle without closing the connection, because its process is dead or there is nothing to close.
    pub(super) fn forget_handle(&mut self, key: ConnectionKey, end: End) {
        self.open_side(key, end).handle = false;
        self.settle(key);
    }

    /// Releases the application's handle and closes its end.
    pub(super) fn release_handle(&mut self, key: ConnectionKey, end: End) {
        let side = self.open_side(key, end);
        side.handle = false;
        match side.presence {
            SocketState::Open => self.close(key, end),
            SocketState::Connecting => side.presence = SocketState::Absent,
            SocketState::Absent | SocketState::Orphan => {}
        }
        self.settle(key);
    }

    pub(super) fn open_side(&mut self, key: ConnectionKey, end: End) -> &mut Side {
        self.connections
            .side(key, end)
            .expect("a handle keeps its connection")
    }
}

/// Returns the next random draw for one end of a connection.
fn draw(seed: u64, serial: u64, end: End, rng: &mut u64) -> u64 {
    *rng += 1;
    draw::draw(seed, Domain::Segment, serial * 2 + end as u64, *rng)
}

/// Shortens `length` to a random value, one time in `one_in`.
fn shorten(seed: u64, serial: u64, end: End, rng: &mut u64, length: usize, one_in: u64) -> usize {
    let chosen = draw(seed, serial, end, rng);
    match chosen % one_in {
        0 => 1 + (chosen / one_in) as usize % length,
        _ => length,
    }
}

/// Effects of machine failures on connections.
impl Core {
    /// Closes the connections of the dead process on `node`, as its kernel would. Each is reset if it has unread bytes,
    /// or at random; otherwise its remaining bytes and a FIN are sent.
    pub(super) fn process_died(&mut self, node: u32) {
        for (key, end) in self.connections.on_node(node) {
            let seed = self.seed;
            let Some(connection) = self.connections.get(key) else {
                continue;
            };
            let serial = connection.serial;
            let side = &mut connection.sides[end as usize];
            match side.presence {
                SocketState::Connecting => side.presence = SocketState::Absent,
                SocketState::Open if draw(seed, serial, end, &mut side.rng).is_multiple_of(2) => {
                    self.abandon(key, end);
                }
                SocketState::Open => self.close(key, end),
                SocketState::Absent | SocketState::Orphan => {}
            }
            self.settle(key);
        }
    }

    /// Silently drops the connection ends of `node` after a power cut. Packets in flight still arrive.
    pub(super) fn power_lost(&mut self, node: u32) {
        for (key, end) in self.connections.on_node(node) {
            if let Some(side) = self.connections.side(key, end) {
                side.presence = SocketState::Absent;
            }
            self.settle(key);
        }
    }

    /// Resets a connection that was waiting to be accepted.
    pub(super) fn abandon_unaccepted(&mut self, key: ConnectionKey) {
        let waiting = self
            .connections
            .side(key, End::Server)
            .is_some_and(|side| side.presence == SocketState::Open && !side.handle);
        if waiting {
            self.abandon(key, End::Server);
            self.settle(key);
        }
    }

    /// Closes a connection gracefully, or resets it if received bytes were never read.
    pub(super) fn close(&mut self, key: ConnectionKey, end: End) {
        let now = self.now;
        let side = self.open_side(key, end);
        if side.unread > 0 {
            self.abandon(key, end);
            return;
        }
        side.presence = SocketState::Orphan;
        side.progress_at = now;
        if !side.fin_sent {
            self.send_segment(key, end, Bytes::new(), true);
        }
        self.arm_timer(key, end);
        self.remove_if_done(key, end);
    }

    /// Ends a connection with a reset.
    pub(super) fn abandon(&mut self, key: ConnectionKey, end: End) {
        self.send_control(key, end, Control::Reset);
        let side = self.open_side(key, end);
        side.presence = SocketState::Absent;
    }

    /// Fails a connection whose peer is gone or has timed out.
    pub(super) fn fail_connection(&mut self, key: ConnectionKey, end: End, kind: ErrorKind) {
        let side = self.open_side(key, end);
        side.presence = SocketState::Absent;
        side.error = Some(kind);
        let reader = side.reader.take();
        let writer = side.writer.take();
        self.effects.wake(reader);
        self.effects.wake(writer);
        self.settle(key);
    }

    /// Removes an orphaned end once its FIN is acknowledged and the peer's FIN has arrived.
    pub(super) fn remove_if_done(&mut self, key: ConnectionKey, end: End) {
        let side = self.open_side(key, end);
        if side.presence == SocketState::Orphan && !side.outstanding() && side.fin_received {
            side.presence = SocketState::Absent;
            self.settle(key);
        }
    }

    /// Frees a connection that no kernel or handle refers to.
    pub(super) fn settle(&mut self, key: ConnectionKey) {
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        if connection
            .sides
            .iter()
            .any(|side| side.handle || side.present())
        {
            return;
        }
        let slot = &mut self.connections.slots[key.slot as usize];
        slot.0 = slot.0.wrapping_add(1);
        let connection = slot.1.take();
        self.connections.free.push(key.slot);
        for side in connection.into_iter().flat_map(|c| c.sides) {
            self.effects.defer_drop(side.reader);
            self.effects.defer_drop(side.writer);
        }
    }
}
