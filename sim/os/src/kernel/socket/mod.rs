//! TCP and UDP sockets, on the machine's simulated network.

mod options;
mod tcp;
mod udp;

use super::{Description, Direction, Notifier, Object, Result, errno, unsupported};
use crate::scheduler::Process;
use libc::c_int;
use options::Options;
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    task::Waker,
    time::Duration,
};
use tcp::Tcp;
use udp::Udp;

pub(crate) struct Socket {
    common: Common,
    protocol: Protocol,
}

enum Protocol {
    Tcp(Tcp),
    Udp(Udp),
}

/// The state of a socket that does not depend on its protocol.
struct Common {
    process: &'static Process,
    notifier: Arc<Notifier>,
    /// The notifier, as a waker.
    waker: Waker,
    is_ipv6: bool,
    options: Options,
}

/// Whether a receive removes what it returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Receive {
    Consume,
    Peek,
}

/// The result of a receive.
pub(crate) struct Received {
    /// The number of bytes. A datagram may be longer than the buffer, and is then truncated.
    pub len: usize,
    pub sender: Option<SocketAddr>,
}

impl Common {
    fn new(process: &'static Process, is_ipv6: bool, options: Options) -> Common {
        let notifier = Arc::<Notifier>::default();
        Common {
            process,
            waker: notifier.clone().into(),
            notifier,
            is_ipv6,
            options,
        }
    }

    /// Returns the address that stands for any interface and any port.
    fn wildcard(&self) -> SocketAddr {
        if self.is_ipv6 {
            (Ipv6Addr::UNSPECIFIED, 0).into()
        } else {
            (Ipv4Addr::UNSPECIFIED, 0).into()
        }
    }

    /// Converts an address from the program. An IPv6 socket reaches IPv4 peers by their mapped addresses.
    fn import(&self, address: SocketAddr) -> Result<SocketAddr> {
        if address.is_ipv6() != self.is_ipv6 {
            return errno(libc::EAFNOSUPPORT);
        }
        if address.ip().is_multicast() {
            return unsupported("multicast is not simulated");
        }
        Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
    }

    /// Converts an address for the program.
    fn export(&self, address: SocketAddr) -> SocketAddr {
        match address.ip() {
            IpAddr::V4(ip) if self.is_ipv6 => (ip.to_ipv6_mapped(), address.port()).into(),
            _ => address,
        }
    }
}

impl Socket {
    /// Returns the descriptor of a new socket. `kind` may include flags.
    pub fn open(process: &'static Process, domain: c_int, kind: c_int) -> Result<c_int> {
        let is_ipv6 = match domain {
            libc::AF_INET => false,
            libc::AF_INET6 => true,
            libc::AF_UNIX => return unsupported("Unix sockets with a path are not simulated"),
            libc::AF_NETLINK => {
                return unsupported("the list of network interfaces is not simulated");
            }
            _ => return unsupported(format!("address family {domain} is not simulated")),
        };
        let protocol = match kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) {
            libc::SOCK_STREAM => Protocol::Tcp(Tcp::default()),
            libc::SOCK_DGRAM => Protocol::Udp(Udp::default()),
            _ => return unsupported("only TCP and UDP are simulated"),
        };
        let common = Common::new(process, is_ipv6, Options::default());
        Ok(Socket { common, protocol }.into_descriptor(kind))
    }

    pub fn into_descriptor(self, flags: c_int) -> c_int {
        let notifier = self.common.notifier.clone();
        let owner = Some(self.common.process);
        Description::open(
            self,
            notifier,
            libc::O_RDWR | flags & libc::SOCK_NONBLOCK,
            owner,
        )
    }

    pub fn bind(&mut self, address: SocketAddr) -> Result<()> {
        let address = self.common.import(address)?;
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.bind(&self.common, address),
            Protocol::Udp(udp) => udp.bind(&self.common, address),
        }
    }

    pub fn listen(&mut self) -> Result<()> {
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.listen(&self.common),
            Protocol::Udp(_) => errno(libc::EOPNOTSUPP),
        }
    }

    /// Returns the next connection, which inherits the options, and its peer's address.
    pub fn accept(&mut self) -> Result<(Socket, SocketAddr)> {
        let Protocol::Tcp(listener) = &mut self.protocol else {
            return errno(libc::EOPNOTSUPP);
        };
        let stream = listener.accept(&self.common)?;
        let peer = self.common.export(stream.peer_addr());

        let common = Common::new(
            self.common.process,
            self.common.is_ipv6,
            self.common.options.clone(),
        );
        let protocol = Protocol::Tcp(Tcp::connected(&common, stream));
        Ok((Socket { common, protocol }, peer))
    }

    /// Sets the peer. A stream fails with `EINPROGRESS`; see [`finish_connect`](Self::finish_connect).
    pub fn connect(&mut self, address: SocketAddr) -> Result<()> {
        let address = self.common.import(address)?;
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.connect(&self.common, address),
            Protocol::Udp(udp) => udp.connect(&self.common, address),
        }
    }

    /// Returns the outcome of a connection attempt, once it has one.
    pub fn finish_connect(&mut self) -> Result<()> {
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.finish_connect(&self.common),
            Protocol::Udp(_) => Ok(()),
        }
    }

    pub fn local_address(&mut self) -> SocketAddr {
        let address = match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.local_address(&self.common),
            Protocol::Udp(udp) => udp.local_address(&self.common),
        };
        self.common
            .export(address.unwrap_or(self.common.wildcard()))
    }

    pub fn peer_address(&mut self) -> Result<SocketAddr> {
        let address = match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.peer_address(&self.common),
            Protocol::Udp(udp) => udp.peer,
        };
        address.map_or(errno(libc::ENOTCONN), |address| {
            Ok(self.common.export(address))
        })
    }

    pub fn send(&mut self, bytes: &[u8], to: Option<SocketAddr>) -> Result<usize> {
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.send(&self.common, bytes),
            Protocol::Udp(udp) => {
                let to = to.map(|to| self.common.import(to)).transpose()?;
                udp.send(&self.common, bytes, to)
            }
        }
    }

    pub fn receive(&mut self, buffer: &mut [u8], mode: Receive) -> Result<Received> {
        let (len, sender) = match &mut self.protocol {
            Protocol::Tcp(tcp) => (tcp.receive(&self.common, buffer, mode)?, None),
            Protocol::Udp(udp) => {
                let (len, sender) = udp.receive(&self.common, buffer, mode)?;
                (len, Some(self.common.export(sender)))
            }
        };
        Ok(Received { len, sender })
    }

    pub fn option(&mut self, level: c_int, name: c_int) -> Result<Vec<u8>> {
        let value = match (level, name, &mut self.protocol) {
            (libc::SOL_SOCKET, libc::SO_ERROR, Protocol::Tcp(tcp)) => tcp.take_error(&self.common),
            (libc::SOL_SOCKET, libc::SO_ERROR, Protocol::Udp(_)) => 0,
            (libc::SOL_SOCKET, libc::SO_TYPE, Protocol::Tcp(_)) => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_TYPE, Protocol::Udp(_)) => libc::SOCK_DGRAM,
            _ => return self.common.options.get(level, name),
        };
        Ok(value.to_ne_bytes().into())
    }

    pub fn set_option(&mut self, level: c_int, name: c_int, value: &[u8]) -> Result<()> {
        let keepalive = self.common.options.keepalive();
        self.common.options.set(level, name, value)?;
        if let Protocol::Tcp(tcp) = &self.protocol
            && self.common.options.keepalive() != keepalive
        {
            tcp.update_keepalive(&self.common);
        }
        Ok(())
    }
}

impl Object for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let received = self.receive(buffer, Receive::Consume)?;
        Ok(received.len.min(buffer.len()))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.send(bytes, None)
    }

    fn events(&mut self) -> c_int {
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.events(&self.common),
            Protocol::Udp(udp) => udp.events(&self.common),
        }
    }

    fn shutdown(&mut self, direction: Direction) -> Result<()> {
        match &mut self.protocol {
            Protocol::Tcp(tcp) => tcp.shutdown(&self.common, direction),
            Protocol::Udp(_) => unsupported("shutting down a UDP socket is not simulated"),
        }
    }

    fn timeout(&self, direction: Direction) -> Option<Duration> {
        self.common.options.timeout(direction)
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Protocol::Tcp(tcp) = &self.protocol {
            tcp.prepare_close(&self.common);
        }
    }
}
