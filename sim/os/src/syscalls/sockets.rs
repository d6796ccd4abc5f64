//! The calls of sockets.

use super::{
    Call,
    call::Pointer,
    descriptors::{gather, scatter},
};
use crate::{
    kernel::{
        Description, Direction, Error, Result, errno,
        pipe::Pipe,
        socket::{Receive, Received, Socket},
        unsupported,
    },
    scheduler::Process,
};
use libc::{MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK, MSG_TRUNC, c_int, msghdr};
use std::net::{IpAddr, SocketAddr};

pub(super) fn create(process: &'static Process, call: &Call) -> Result<usize> {
    if ![0, libc::IPPROTO_TCP, libc::IPPROTO_UDP].contains(&call.int(2))
        && call.int(0) != libc::AF_NETLINK
    {
        return unsupported("only TCP and UDP are simulated");
    }
    Ok(Socket::open(process, call.int(0), call.int(1))? as usize)
}

pub(super) fn create_pair(call: &Call) -> Result<usize> {
    match call.int(1) & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) {
        libc::SOCK_STREAM => {}
        // The standard library creates such a pair before it forks.
        libc::SOCK_SEQPACKET => return unsupported(super::CHILD_PROCESSES),
        _ => return unsupported("only pairs of stream sockets are simulated"),
    }
    call.pointer(3)
        .write(Pipe::open_socket_pair(call.int(1) & libc::SOCK_NONBLOCK))?;
    Ok(0)
}

pub(super) fn bind(call: &Call) -> Result<usize> {
    let address = read_address(call.pointer(1), call.int(2) as usize)?;
    with_socket(&*Description::get(call.int(0))?, |socket| {
        socket.bind(address)
    })
    .map(|()| 0)
}

pub(super) fn listen(call: &Call) -> Result<usize> {
    with_socket(&*Description::get(call.int(0))?, Socket::listen).map(|()| 0)
}

pub(super) fn accept(call: &Call) -> Result<usize> {
    let listener = Description::get(call.int(0))?;
    let (socket, peer) =
        listener.retry(Direction::Read, || with_socket(&listener, Socket::accept))?;
    write_address(Some(peer), call.pointer(1), call.pointer(2))?;
    Ok(socket.into_descriptor(call.int(3)) as usize)
}

pub(super) fn connect(call: &Call) -> Result<usize> {
    let address = read_address(call.pointer(1), call.int(2) as usize)?;
    let description = Description::get(call.int(0))?;
    match with_socket(&description, |socket| socket.connect(address)) {
        Err(Error::Errno(libc::EINPROGRESS)) if description.flags() & libc::O_NONBLOCK == 0 => {
            description.retry(Direction::Write, || {
                with_socket(&description, Socket::finish_connect)
            })?;
        }
        result => result?,
    }
    Ok(0)
}

pub(super) fn shutdown(call: &Call) -> Result<usize> {
    let directions: &[Direction] = match call.int(1) {
        libc::SHUT_RD => &[Direction::Read],
        libc::SHUT_WR => &[Direction::Write],
        libc::SHUT_RDWR => &[Direction::Read, Direction::Write],
        _ => return errno(libc::EINVAL),
    };
    let description = Description::get(call.int(0))?;
    for direction in directions {
        description.object().shutdown(*direction)?;
    }
    Ok(0)
}

pub(super) fn local_address(call: &Call) -> Result<usize> {
    let address = with_socket(&*Description::get(call.int(0))?, |socket| {
        Ok(socket.local_address())
    })?;
    write_address(Some(address), call.pointer(1), call.pointer(2))
}

pub(super) fn peer_address(call: &Call) -> Result<usize> {
    let address = with_socket(&*Description::get(call.int(0))?, Socket::peer_address)?;
    write_address(Some(address), call.pointer(1), call.pointer(2))
}

pub(super) fn option(call: &Call) -> Result<usize> {
    let value = with_socket(&*Description::get(call.int(0))?, |socket| {
        socket.option(call.int(1), call.int(2))
    })?;
    let count = copy_prefix(&value, call.pointer(3), call.pointer(4).read()?)?;
    call.pointer(4).write(count as u32).map(|()| 0)
}

pub(super) fn set_option(call: &Call) -> Result<usize> {
    let value = call.pointer(3).slice(call.int(4) as usize)?;
    let description = Description::get(call.int(0))?;
    with_socket(&description, |socket| {
        socket.set_option(call.int(1), call.int(2), value)
    })
    .map(|()| 0)
}

pub(super) fn send_to(call: &Call) -> Result<usize> {
    let bytes = call.pointer(1).slice(call.size(2))?;
    send(
        call.int(0),
        bytes,
        call.int(3),
        call.pointer(4),
        call.int(5) as usize,
    )
}

pub(super) fn send_message(call: &Call) -> Result<usize> {
    let header = call.pointer(1);
    let message: msghdr = header.read()?;
    if message.msg_controllen != 0 {
        return unsupported("control messages are not simulated");
    }
    let bytes = gather(header.nested(message.msg_iov), message.msg_iovlen)?;
    send(
        call.int(0),
        &bytes,
        call.int(2),
        header.nested(message.msg_name),
        message.msg_namelen as usize,
    )
}

fn send(
    descriptor: c_int,
    bytes: &[u8],
    flags: c_int,
    address: Pointer<'_>,
    address_len: usize,
) -> Result<usize> {
    require_flags(flags, MSG_DONTWAIT | MSG_NOSIGNAL | libc::MSG_MORE)?;
    let description = Description::get(descriptor)?;
    if !address.is_null() && address_len > 0 {
        let to = read_address(address, address_len)?;
        with_socket(&description, |socket| socket.send(bytes, Some(to)))
    } else if flags & MSG_DONTWAIT != 0 {
        description.object().write(bytes)
    } else {
        description.write(bytes)
    }
}

pub(super) fn receive_from(call: &Call) -> Result<usize> {
    let buffer = call.pointer(1).slice_mut(call.size(2))?;
    let received = receive(call.int(0), buffer, call.int(3))?;
    write_address(received.sender, call.pointer(4), call.pointer(5))?;
    Ok(reported_len(&received, buffer.len(), call.int(3)))
}

pub(super) fn receive_message(call: &Call) -> Result<usize> {
    let header = call.pointer(1);
    let mut message: msghdr = header.read()?;
    let name = header.nested(message.msg_name);
    let len = scatter(
        header.nested(message.msg_iov),
        message.msg_iovlen,
        |buffer| {
            let received = receive(call.int(0), buffer, call.int(2))?;
            let sender = received.sender.map(encode_address).unwrap_or_default();
            copy_prefix(&sender, name, message.msg_namelen)?;
            message.msg_namelen = sender.len() as u32;
            message.msg_flags = if received.len > buffer.len() {
                MSG_TRUNC
            } else {
                0
            };
            Ok(reported_len(&received, buffer.len(), call.int(2)))
        },
    )?;

    message.msg_controllen = 0;
    header.write(message).map(|()| len)
}

fn receive(descriptor: c_int, buffer: &mut [u8], flags: c_int) -> Result<Received> {
    require_flags(
        flags,
        MSG_DONTWAIT | MSG_PEEK | MSG_TRUNC | MSG_NOSIGNAL | libc::MSG_CMSG_CLOEXEC,
    )?;
    let description = Description::get(descriptor)?;
    let mode = if flags & MSG_PEEK == 0 {
        Receive::Consume
    } else {
        Receive::Peek
    };
    let mut attempt = || match description
        .downcast(|socket: &mut Socket| socket.receive(buffer, mode))
    {
        Some(result) => result,
        None if mode == Receive::Peek => unsupported("only TCP and UDP sockets can be peeked at"),
        None => description
            .object()
            .read(buffer)
            .map(|len| Received { len, sender: None }),
    };

    if flags & MSG_DONTWAIT != 0 {
        attempt()
    } else {
        description.retry(Direction::Read, attempt)
    }
}

fn reported_len(received: &Received, capacity: usize, flags: c_int) -> usize {
    if flags & MSG_TRUNC != 0 {
        received.len
    } else {
        received.len.min(capacity)
    }
}

fn require_flags(flags: c_int, supported: c_int) -> Result<()> {
    match flags & !supported {
        0 => Ok(()),
        others => unsupported(format!("the flags {others:#x} are not simulated")),
    }
}

fn with_socket<T>(
    description: &Description,
    act: impl FnOnce(&mut Socket) -> Result<T>,
) -> Result<T> {
    if description.downcast(|_: &mut Pipe| ()).is_some() {
        return unsupported("pipes and socket pairs have no addresses and options");
    }
    description
        .downcast(act)
        .ok_or(Error::Errno(libc::ENOTSOCK))?
}

/// Decodes a `sockaddr_in` or `sockaddr_in6`.
fn read_address(address: Pointer<'_>, len: usize) -> Result<SocketAddr> {
    let bytes = address.slice::<u8>(len)?;
    let Some(([a, b, c, d], rest)) = bytes.split_first_chunk() else {
        return errno(libc::EINVAL);
    };
    let ip = match u16::from_ne_bytes([*a, *b]).into() {
        libc::AF_INET => rest.first_chunk::<4>().map(|ip| IpAddr::from(*ip)),
        // The flow label comes first.
        libc::AF_INET6 => rest
            .get(4..)
            .and_then(<[u8]>::first_chunk::<16>)
            .map(|ip| IpAddr::from(*ip)),
        _ => return errno(libc::EAFNOSUPPORT),
    };
    let ip = ip.ok_or(Error::Errno(libc::EINVAL))?;
    Ok(SocketAddr::new(ip, u16::from_be_bytes([*c, *d])))
}

fn encode_address(address: SocketAddr) -> Vec<u8> {
    let (family, rest) = match address.ip() {
        IpAddr::V4(ip) => (libc::AF_INET, [&ip.octets()[..], &[0; 8]].concat()),
        IpAddr::V6(ip) => (
            libc::AF_INET6,
            [&[0; 4], &ip.octets()[..], &[0; 4]].concat(),
        ),
    };
    [
        &(family as u16).to_ne_bytes(),
        &address.port().to_be_bytes(),
        &rest[..],
    ]
    .concat()
}

/// Stores an address and its length, unless the program does not want them.
fn write_address(
    address: Option<SocketAddr>,
    buffer: Pointer<'_>,
    len: Pointer<'_>,
) -> Result<usize> {
    if !buffer.is_null() {
        let bytes = address.map(encode_address).unwrap_or_default();
        copy_prefix(&bytes, buffer, len.read()?)?;
        len.write(bytes.len() as u32)?;
    }
    Ok(0)
}

/// Copies as many bytes as fit, and returns their number.
fn copy_prefix(bytes: &[u8], buffer: Pointer<'_>, capacity: u32) -> Result<usize> {
    let count = if buffer.is_null() {
        0
    } else {
        bytes.len().min(capacity as usize)
    };
    buffer.slice_mut(count)?.copy_from_slice(&bytes[..count]);
    Ok(count)
}
