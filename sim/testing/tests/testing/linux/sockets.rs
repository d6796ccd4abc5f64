use super::{block_on, errno};
use libc::{
    EACCES, EADDRINUSE, EADDRNOTAVAIL, EAFNOSUPPORT, EAGAIN, ECONNREFUSED, ECONNRESET,
    EDESTADDRREQ, EMSGSIZE, ENOTCONN, EPIPE,
};
use socket2::{Domain, MaybeUninitSlice, SockRef, Socket, Type};
use std::{
    io::{self, IoSlice, Read, Write},
    mem::MaybeUninit,
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs, UdpSocket},
    path::Path,
    thread,
    time::{Duration, Instant},
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

on_both!(
    addresses,
    connection_errors,
    half_close,
    closing_with_unread_bytes_resets,
    closing_without_lingering_resets,
    writing_to_a_closed_peer_fails,
    peeking_and_timeouts,
    a_full_window_blocks_the_writer,
    options,
    datagrams,
    connected_datagrams,
    datagram_messages,
    name_lookup,
    tokio_streams,
    tokio_datagrams,
);

const MS: Duration = Duration::from_millis(1);
const ANY_PORT: &str = "127.0.0.1:0";

fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind(ANY_PORT).unwrap();
    let client = TcpStream::connect_timeout(&listener.local_addr().unwrap(), 9_000 * MS).unwrap();
    (client, listener.accept().unwrap().0)
}

fn addresses(_: &Path) {
    let listener = TcpListener::bind(ANY_PORT).unwrap();
    let address = listener.local_addr().unwrap();
    assert_eq!(errno(TcpListener::bind(address)), EADDRINUSE);
    // This range is reserved for documentation.
    assert_eq!(errno(TcpListener::bind("192.0.2.1:0")), EADDRNOTAVAIL);

    let client = TcpStream::connect(address).unwrap();
    let (server, peer) = listener.accept().unwrap();
    assert_eq!(client.peer_addr().unwrap(), address);
    assert_eq!(server.local_addr().unwrap(), address);
    assert_eq!(client.local_addr().unwrap(), peer);
    assert_eq!(server.peer_addr().unwrap(), peer);
}

fn connection_errors(_: &Path) {
    let listener = TcpListener::bind(ANY_PORT).unwrap();
    let address = listener.local_addr().unwrap();
    listener.set_nonblocking(true).unwrap();
    assert_eq!(errno(listener.accept()), EAGAIN);

    // The port stays in use by this connection, so that no other test gets it.
    let mut unaccepted = TcpStream::connect(address).unwrap();
    let own = unaccepted.local_addr().unwrap();
    assert_eq!(errno(TcpStream::connect(own)), ECONNREFUSED);
    assert_eq!(
        errno(TcpStream::connect_timeout(&own, 9_000 * MS)),
        ECONNREFUSED
    );
    assert_eq!(
        errno(block_on(tokio::net::TcpStream::connect(own))),
        ECONNREFUSED
    );
    drop(listener);
    assert_eq!(errno(unaccepted.read(&mut [0])), ECONNRESET);

    let mut unconnected = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    assert_eq!(errno(unconnected.peer_addr()), ENOTCONN);
    assert_eq!(errno(unconnected.read(&mut [0])), ENOTCONN);
    assert_eq!(errno(unconnected.shutdown(Shutdown::Both)), ENOTCONN);
}

fn half_close(_: &Path) {
    let (mut client, mut server) = pair();
    client.write_all(b"request").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(errno(client.write(b"more")), EPIPE);
    assert_eq!(io::read_to_string(&server).unwrap(), "request");

    let parts = [IoSlice::new(b"res"), IoSlice::new(b"ponse")];
    assert_eq!(server.write_vectored(&parts).unwrap(), 8);
    // A duplicate keeps the connection open.
    let mut duplicate = server.try_clone().unwrap();
    drop(server);
    duplicate.write_all(b"!").unwrap();
    drop(duplicate);
    assert_eq!(io::read_to_string(&client).unwrap(), "response!");
}

fn closing_with_unread_bytes_resets(_: &Path) {
    let (mut client, server) = pair();
    client.write_all(b"x").unwrap();
    server.peek(&mut [0]).unwrap();
    drop(server);

    assert_eq!(errno(client.read(&mut [0])), ECONNRESET);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert_eq!(errno(client.write(b"x")), EPIPE);
    assert_eq!(errno(client.peer_addr()), ENOTCONN);
}

fn closing_without_lingering_resets(_: &Path) {
    let (mut client, server) = pair();
    SockRef::from(&server)
        .set_linger(Some(Duration::ZERO))
        .unwrap();
    drop(server);
    assert_eq!(errno(client.read(&mut [0])), ECONNRESET);
}

fn writing_to_a_closed_peer_fails(_: &Path) {
    let (mut client, server) = pair();
    drop(server);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);

    client.write_all(b"the first write succeeds").unwrap();
    let error = (0..9_000).find_map(|_| {
        thread::sleep(MS);
        client.write(b"x").err()
    });
    assert_eq!(error.unwrap().raw_os_error(), Some(EPIPE));
}

fn peeking_and_timeouts(_: &Path) {
    let (mut client, mut server) = pair();
    server.set_read_timeout(Some(20 * MS)).unwrap();
    let start = Instant::now();
    assert_eq!(errno(server.read(&mut [0])), EAGAIN);
    assert!(start.elapsed() >= 10 * MS);
    server.set_read_timeout(None).unwrap();

    client.write_all(b"header").unwrap();
    let mut bytes = [0; 6];
    while server.peek(&mut bytes).unwrap() < bytes.len() {
        thread::sleep(MS);
    }
    assert_eq!(&bytes, b"header");

    // Shutting a socket down wakes a thread that reads it.
    let reader = server.try_clone().unwrap();
    let reader = thread::spawn(move || io::read_to_string(reader).unwrap());
    thread::sleep(10 * MS);
    server.shutdown(Shutdown::Both).unwrap();
    assert_eq!(reader.join().unwrap(), "header");
}

fn a_full_window_blocks_the_writer(_: &Path) {
    let (mut client, mut server) = pair();
    client.set_nonblocking(true).unwrap();
    let mut written = 0;
    let error = loop {
        match client.write(&[7; 10_000]) {
            Ok(count) => written += count,
            Err(error) => break error,
        }
    };
    assert_eq!(error.raw_os_error(), Some(EAGAIN));

    client.set_nonblocking(false).unwrap();
    let writer = thread::spawn(move || client.write(&[7; 200_000]).unwrap());
    let mut received = Vec::new();
    server.read_to_end(&mut received).unwrap();
    assert_eq!(writer.join().unwrap(), 200_000);
    assert_eq!(received.len(), written + 200_000);
}

fn options(_: &Path) {
    let (client, _server) = pair();
    client.set_nodelay(true).unwrap();
    client.set_ttl(9).unwrap();
    client.set_write_timeout(Some(2_000 * MS)).unwrap();
    assert!(client.nodelay().unwrap());
    assert_eq!(client.ttl().unwrap(), 9);
    assert_eq!(client.write_timeout().unwrap(), Some(2_000 * MS));
    assert_eq!(client.read_timeout().unwrap(), None);
    assert!(client.take_error().unwrap().is_none());
    assert_eq!(SockRef::from(&client).r#type().unwrap(), Type::STREAM);
    assert!(!SockRef::from(&client).keepalive().unwrap());
}

fn datagram_pair() -> (UdpSocket, UdpSocket, SocketAddr) {
    let receiver = UdpSocket::bind(ANY_PORT).unwrap();
    let address = receiver.local_addr().unwrap();
    (UdpSocket::bind(ANY_PORT).unwrap(), receiver, address)
}

fn datagrams(_: &Path) {
    let (sender, receiver, address) = datagram_pair();
    assert_eq!(errno(UdpSocket::bind(address)), EADDRINUSE);
    assert_eq!(errno(sender.send(b"to whom?")), EDESTADDRREQ);
    assert_eq!(errno(sender.send_to(&[0; 65_508], address)), EMSGSIZE);
    assert_eq!(errno(sender.send_to(b"", "[::1]:9")), EAFNOSUPPORT);
    assert_eq!(
        errno(sender.send_to(b"", (Ipv4Addr::BROADCAST, address.port()))),
        EACCES
    );

    let mut bytes = [0; 4];
    sender.send_to(b"truncated", address).unwrap();
    let expected = (4, sender.local_addr().unwrap());
    assert_eq!(receiver.peek_from(&mut bytes).unwrap(), expected);
    assert_eq!(receiver.recv_from(&mut bytes).unwrap(), expected);
    assert_eq!(&bytes, b"trun");
    sender.send_to(b"", address).unwrap();
    assert_eq!(receiver.recv(&mut bytes).unwrap(), 0);

    receiver.set_nonblocking(true).unwrap();
    assert_eq!(errno(receiver.recv(&mut bytes)), EAGAIN);
}

fn connected_datagrams(_: &Path) {
    let (other, peer, address) = datagram_pair();
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
    let socket = UdpSocket::from(socket);
    socket.connect(address).unwrap();
    let own = socket.local_addr().unwrap();
    assert_eq!(own.ip(), Ipv4Addr::LOCALHOST);
    assert_eq!(socket.peer_addr().unwrap(), address);

    let mut bytes = [0; 9];
    socket.send(b"ping").unwrap();
    assert_eq!(peer.recv_from(&mut bytes).unwrap(), (4, own));
    other.send_to(b"ignored", own).unwrap();
    peer.send_to(b"pong", own).unwrap();
    assert_eq!(socket.recv(&mut bytes).unwrap(), 4);
}

fn datagram_messages(_: &Path) {
    let (sender, receiver, address) = datagram_pair();
    let parts = [IoSlice::new(b"one "), IoSlice::new(b"datagram")];
    assert_eq!(
        SockRef::from(&sender)
            .send_to_vectored(&parts, &address.into())
            .unwrap(),
        12
    );

    let mut buffers = [[MaybeUninit::uninit(); 5]; 2];
    let mut parts = buffers
        .each_mut()
        .map(|buffer| MaybeUninitSlice::new(buffer));
    let (len, flags, from) = SockRef::from(&receiver)
        .recv_from_vectored(&mut parts)
        .unwrap();
    assert_eq!((len, flags.is_truncated()), (10, true));
    assert_eq!(from.as_socket(), sender.local_addr().ok());
}

fn name_lookup(_: &Path) {
    let expected = SocketAddr::from((Ipv4Addr::LOCALHOST, 80));
    assert!(
        ("localhost", 80)
            .to_socket_addrs()
            .unwrap()
            .any(|address| address == expected)
    );
    assert!(
        block_on(tokio::net::lookup_host("localhost:80"))
            .unwrap()
            .any(|address| address == expected)
    );
}

/// Both directions are busy at once, with more bytes than any window holds.
fn tokio_streams(_: &Path) {
    block_on(async {
        let listener = tokio::net::TcpListener::bind(ANY_PORT).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            loop {
                let (mut reader, mut writer) = listener.accept().await.unwrap().0.into_split();
                tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
            }
        });

        let echo = |len: usize| async move {
            let sent = Vec::from_iter((0..len).map(|index| (index % 251) as u8));
            let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
            let (mut reader, mut writer) = stream.split();
            let write = async {
                writer.write_all(&sent).await.unwrap();
                writer.shutdown().await.unwrap();
            };
            let mut received = Vec::new();
            tokio::join!(write, reader.read_to_end(&mut received))
                .1
                .unwrap();
            assert!(received == sent);
        };
        for client in [0, 1, 5_000, 500_000].map(|len| tokio::spawn(echo(len))) {
            client.await.unwrap();
        }
    });
}

fn tokio_datagrams(_: &Path) {
    block_on(async {
        let bind = || tokio::net::UdpSocket::bind(ANY_PORT);
        let sender = bind().await.unwrap();
        let receiver = bind().await.unwrap();
        let address = receiver.local_addr().unwrap();
        let sum = tokio::spawn(async move {
            let mut sum = 0;
            let mut byte = [0];
            for _ in 0..10 {
                receiver.recv(&mut byte).await.unwrap();
                sum += byte[0];
            }
            sum
        });
        for number in 1..=10 {
            sender.send_to(&[number], address).await.unwrap();
        }
        assert_eq!(sum.await.unwrap(), 55);
    });
}
