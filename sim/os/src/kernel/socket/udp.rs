//! The state of a UDP socket.

use super::{Common, Receive};
use crate::{
    kernel::{Error, Result, WOULD_BLOCK, errno, poll_once},
    lock,
};
use holdfast_host::Datagrams;
use libc::c_int;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Mutex,
    task::{Context, Poll},
};

const MAX_DATAGRAM_BYTES: usize = 65_507;
/// The broadcast address of 10.0.0.0/8, the network of all machines.
const NETWORK_BROADCAST: Ipv4Addr = Ipv4Addr::new(10, 255, 255, 255);

#[derive(Default)]
pub(super) struct Udp {
    socket: Option<Datagrams>,
    /// The only address with which a connected socket exchanges datagrams.
    pub peer: Option<SocketAddr>,
    /// The datagram that the next receive returns, and its sender.
    next: Option<(Vec<u8>, SocketAddr)>,
}

fn is_broadcast(address: SocketAddr) -> bool {
    matches!(
        address.ip(),
        IpAddr::V4(Ipv4Addr::BROADCAST | NETWORK_BROADCAST)
    )
}

impl Udp {
    pub fn bind(&mut self, common: &Common, address: SocketAddr) -> Result<()> {
        if self.socket.is_some() {
            return errno(libc::EINVAL);
        }
        let request = common.process.machine.host.network.bind(address);
        let Poll::Ready(socket) = poll_once(request, &common.waker) else {
            unreachable!("a running process binds at once");
        };
        self.socket = Some(socket?);
        // Whoever watches the socket must poll it, so that the simulator has its waker.
        common.notifier.notify();
        Ok(())
    }

    pub fn connect(&mut self, common: &Common, address: SocketAddr) -> Result<()> {
        self.socket_for(common, address)?;
        self.peer = Some(address);
        Ok(())
    }

    /// Returns the socket from which to send to an address. It gets a port if it has none.
    fn socket_for(&mut self, common: &Common, to: SocketAddr) -> Result<&Datagrams> {
        if is_broadcast(to) && !common.options.allows_broadcast() {
            return errno(libc::EACCES);
        }
        if self.socket.is_none() {
            self.bind(common, common.wildcard())?;
        }
        Ok(self.socket.as_ref().expect("it is bound"))
    }

    /// Programs connect a socket to learn their own address.
    pub fn local_address(&self, common: &Common) -> Option<SocketAddr> {
        let mut address = self.socket.as_ref()?.local_addr();
        if let Some(peer) = self.peer.filter(|_| address.ip().is_unspecified()) {
            address.set_ip(common.process.context.source_ip(peer.ip()));
        }
        Some(address)
    }

    pub fn send(&mut self, common: &Common, bytes: &[u8], to: Option<SocketAddr>) -> Result<usize> {
        let to = to.or(self.peer).ok_or(Error::Errno(libc::EDESTADDRREQ))?;
        if bytes.len() > MAX_DATAGRAM_BYTES {
            return errno(libc::EMSGSIZE);
        }

        let socket = self.socket_for(common, to)?;
        if is_broadcast(to) {
            common
                .process
                .context
                .broadcast(socket.local_addr(), bytes, to)?;
        } else {
            socket.try_send_to(bytes, to)?;
        }
        Ok(bytes.len())
    }

    /// Returns the full length of the next datagram, and its sender.
    pub fn receive(
        &mut self,
        common: &Common,
        buffer: &mut [u8],
        mode: Receive,
    ) -> Result<(usize, SocketAddr)> {
        self.advance(common);
        let (bytes, sender) = self.next.as_ref().ok_or(WOULD_BLOCK)?;
        let count = buffer.len().min(bytes.len());
        buffer[..count].copy_from_slice(&bytes[..count]);
        let received = (bytes.len(), *sender);

        if mode == Receive::Consume {
            self.next = None;
            self.advance(common);
            if self.next.is_some() {
                common.notifier.notify();
            }
        }
        Ok(received)
    }

    pub fn events(&mut self, common: &Common) -> c_int {
        self.advance(common);
        match self.next {
            Some(_) => libc::EPOLLIN | libc::EPOLLOUT,
            None => libc::EPOLLOUT,
        }
    }

    /// Takes the next datagram from the simulator, or makes that notify the socket of one.
    fn advance(&mut self, common: &Common) {
        static BUFFER: Mutex<[u8; MAX_DATAGRAM_BYTES]> = Mutex::new([0; MAX_DATAGRAM_BYTES]);
        let Some(socket) = &self.socket else {
            return;
        };

        let mut buffer = lock(&BUFFER);
        let mut context = Context::from_waker(&common.waker);
        while self.next.is_none()
            && let Poll::Ready(Ok((len, sender))) = socket.poll_receive(&mut context, &mut *buffer)
        {
            if self.peer.is_none_or(|peer| peer == sender) {
                self.next = Some((buffer[..len].to_vec(), sender));
            }
        }
    }
}
