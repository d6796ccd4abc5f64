//! Conformance tests for opening and closing streams.

use super::{Site, TIMEOUT, on, once, table};
use crate::{Host, Listener, Stream};
use std::{collections::BTreeSet, io, net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::oneshot,
};

table! { "streams":
    both_ends_know_their_addresses,
    a_listeners_address_is_in_use_until_it_is_dropped,
    a_dropped_listen_is_undone,
    a_port_without_a_listener_gives_connection_refused,
    a_dropped_listener_closes_but_its_streams_live_on,
    a_dropped_accept_loses_no_connection,
    a_dropped_connect_is_undone,
    shutdown_ends_one_direction_only,
    shutdown_sends_what_was_written,
    reading_from_a_dropped_peer_ends,
    writing_to_a_dropped_peer_fails_in_the_end,
}

async fn listen(site: &Site) -> (Listener, SocketAddr) {
    let listener = site
        .host
        .network
        .listen(site.any_port())
        .await
        .expect("listen: port 0 picks a free one");
    let address = listener.local_addr();
    (listener, address)
}

async fn connect(host: &Host, address: SocketAddr) -> Stream {
    host.network
        .connect(address)
        .await
        .expect("connect: opens a stream")
}

/// Asserts that `error` is one that a disconnected peer can cause.
fn assert_gone(error: &io::Error) {
    assert!(
        matches!(
            error.kind(),
            io::ErrorKind::ConnectionReset
                | io::ErrorKind::ConnectionAborted
                | io::ErrorKind::BrokenPipe
        ),
        "unexpected error for a disconnected peer: {error:?}"
    );
}

async fn both_ends_know_their_addresses(site: Site) {
    let (mut listener, address) = listen(&site).await;
    assert_eq!(
        address.ip(),
        site.ip,
        "local_addr: returns the bound address"
    );
    assert_ne!(address.port(), 0, "listen: port 0 picks a free port");
    let (host, _) = site.far();
    let far = on(&host.clone(), async move {
        let mut stream = connect(&host, address).await;
        let addresses = (stream.local_addr(), stream.peer_addr());
        let _ = stream.read(&mut [0]).await;
        addresses
    });
    let (stream, from) = site
        .within_timeout(listener.accept())
        .await
        .expect("accept");
    let near_local = stream.local_addr();
    let near_peer = stream.peer_addr();
    drop(stream);
    let (far_local, far_peer) = site.within_timeout(far).await;
    assert_eq!(
        far_peer, address,
        "peer_addr: returns the address passed to connect"
    );
    assert_eq!(near_local, address, "local_addr: returns the local address");
    assert_eq!(
        near_peer, far_local,
        "peer_addr: returns the peer's address"
    );
    assert_eq!(from, far_local, "accept: returns the peer's address");
}

async fn a_listeners_address_is_in_use_until_it_is_dropped(site: Site) {
    let (first, address) = listen(&site).await;
    let error = match site.host.network.listen(address).await {
        Ok(_) => panic!("listen: AddrInUse if the address is already bound"),
        Err(error) => error,
    };
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{error}");
    let (_second, other) = listen(&site).await;
    assert_ne!(other, address, "listen: port 0 picks a free port");
    drop(first);
    let again = site
        .host
        .network
        .listen(address)
        .await
        .expect("listen: it is free again when the listener is dropped");
    assert_eq!(again.local_addr(), address);
}

async fn a_dropped_listen_is_undone(site: Site) {
    let (listener, address) = listen(&site).await;
    drop(listener);
    for _ in 0..3 {
        let mut listen = site.host.network.listen(address);
        let _ = once(listen.as_mut()).await;
        drop(listen);
    }
    site.host
        .network
        .listen(address)
        .await
        .expect("every future may be dropped at any await; what was begun is then undone");
}

/// Returns an address of the remote host that no longer has a listener.
async fn unbound_address(site: &Site) -> SocketAddr {
    let (host, ip) = site.far();
    let address = on(&host.clone(), async move {
        let listener = host.network.listen(SocketAddr::new(ip, 0)).await;
        listener.expect("listen").local_addr()
    });
    site.within_timeout(address).await
}

async fn a_port_without_a_listener_gives_connection_refused(site: Site) {
    // On a real machine another process may take the port in between, but hardly three times.
    for _ in 0..3 {
        let address = unbound_address(&site).await;
        match site
            .within_timeout(site.host.network.connect(address))
            .await
        {
            Ok(_) => {}
            Err(error) => {
                let contract = "connect: ConnectionRefused if there is no listener";
                assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "{contract}");
                return;
            }
        }
    }
    panic!("connect: ConnectionRefused if there is no listener");
}

async fn a_dropped_listener_closes_but_its_streams_live_on(site: Site) {
    let (mut listener, address) = listen(&site).await;
    let (host, _) = site.far();
    let (dropped, go) = oneshot::channel();
    let far = on(&host.clone(), async move {
        let mut stream = connect(&host, address).await;
        go.await.expect("the listener is dropped");
        host.network
            .connect(address)
            .await
            .expect_err("dropping a listener refuses new streams");
        stream.write_all(b"alive").await.expect("write");
        stream.shutdown().await.expect("shutdown");
    });
    let (mut stream, _) = site
        .within_timeout(listener.accept())
        .await
        .expect("accept");
    drop(listener);
    let _ = dropped.send(());
    let mut received = Vec::new();
    site.within_timeout(stream.read_to_end(&mut received))
        .await
        .expect("read");
    assert_eq!(received, b"alive", "accepted streams outlive the listener");
    site.within_timeout(far).await;
}

async fn a_dropped_accept_loses_no_connection(site: Site) {
    const CLIENTS: u8 = 12;
    let (mut listener, address) = listen(&site).await;
    let mut accept = listener.accept();
    assert!(
        once(accept.as_mut()).await.is_pending(),
        "no client has connected yet"
    );
    drop(accept);
    let (host, _) = site.far();
    let far = on(&host.clone(), async move {
        for client in 0..CLIENTS {
            let mut stream = connect(&host, address).await;
            stream.write_all(&[client]).await.expect("write");
            stream.shutdown().await.expect("shutdown");
            let ended = stream.read(&mut [0]).await.expect("read");
            assert_eq!(ended, 0);
        }
    });
    let mut seen = BTreeSet::new();
    let started = site.host.now();
    while seen.len() < usize::from(CLIENTS) {
        assert!(
            site.host.now().since(started) < TIMEOUT,
            "a dropped accept loses no connection, but of {CLIENTS} only {seen:?} arrived"
        );
        // Most of these accepts are polled once and dropped, at any stage of connection setup.
        match site.host.timeout(Duration::ZERO, listener.accept()).await {
            Err(_) => site.host.sleep(Duration::from_micros(50)).await,
            Ok(accepted) => {
                let (mut stream, _) = accepted.expect("accept");
                let mut client = [0];
                stream.read_exact(&mut client).await.expect("read");
                assert!(seen.insert(client[0]), "a connection is accepted once");
            }
        }
    }
    site.within_timeout(far).await;
}

async fn a_dropped_connect_is_undone(site: Site) {
    let (mut listener, address) = listen(&site).await;
    let (host, _) = site.far();
    let far = on(&host.clone(), async move {
        for delay in 0..8 {
            let mut connecting = host.network.connect(address);
            if once(connecting.as_mut()).await.is_pending() {
                host.sleep(Duration::from_micros(delay * 50)).await;
            }
            drop(connecting);
        }
        let mut stream = connect(&host, address).await;
        stream.write_all(b"real").await.expect("write");
        stream.shutdown().await.expect("shutdown");
        let _ = stream.read(&mut [0]).await;
    });
    loop {
        let (mut stream, _) = site
            .within_timeout(listener.accept())
            .await
            .expect("accept: what others dropped is not its error");
        let mut received = Vec::new();
        match site.within_timeout(stream.read_to_end(&mut received)).await {
            Ok(_) if received == b"real" => break,
            Ok(read) => assert_eq!(read, 0, "a dropped connect sends nothing"),
            Err(error) => assert_gone(&error),
        }
    }
    site.within_timeout(far).await;
}

async fn shutdown_ends_one_direction_only(site: Site) {
    let (mut stream, far) = site
        .stream(|_, mut stream| async move {
            let mut received = Vec::new();
            stream
                .read_to_end(&mut received)
                .await
                .expect("a read of zero bytes: the far end shut down its writing");
            assert_eq!(received, b"question");
            stream
                .write_all(b"answer after the end of the question")
                .await
                .expect("the other direction still works");
            stream.shutdown().await.expect("shutdown");
        })
        .await;
    stream.write_all(b"question").await.expect("write");
    stream.shutdown().await.expect("shutdown");
    let mut response = Vec::new();
    site.within_timeout(stream.read_to_end(&mut response))
        .await
        .expect("the other direction still works");
    assert_eq!(response, b"answer after the end of the question");
    for _ in 0..2 {
        let read = stream.read(&mut [0; 10]).await.expect("read");
        assert_eq!(read, 0, "reads keep returning EOF");
    }
    site.within_timeout(far).await;
}

async fn shutdown_sends_what_was_written(site: Site) {
    const LEN: usize = 100_000;
    let (mut stream, far) = site
        .stream(|_, mut stream| async move {
            let bytes = super::pattern_from(0, LEN);
            stream.write_all(&bytes).await.expect("write");
            stream.shutdown().await.expect("shutdown");
        })
        .await;
    // All data must arrive even if the peer has dropped its stream by now.
    site.host.sleep(Duration::from_millis(5)).await;
    let mut received = Vec::new();
    site.within_timeout(stream.read_to_end(&mut received))
        .await
        .expect("shutdown: sends what was written and then the end");
    assert!(
        received == super::pattern_from(0, LEN),
        "shutdown: flushes written data: {} of {LEN} bytes arrived",
        received.len()
    );
    site.within_timeout(far).await;
}

async fn reading_from_a_dropped_peer_ends(site: Site) {
    let (mut stream, far) = site
        .stream(|_, mut stream| async move {
            stream.write_all(b"last words").await.expect("write");
        })
        .await;
    let mut received = Vec::new();
    let read = site.within_timeout(stream.read_to_end(&mut received)).await;
    if let Err(error) = read {
        assert_eq!(
            error.kind(),
            io::ErrorKind::ConnectionReset,
            "dropping a stream sends a reset or EOF"
        );
    }
    assert!(
        b"last words".starts_with(&received),
        "the received data is a prefix of the written data"
    );
    site.within_timeout(far).await;
}

async fn writing_to_a_dropped_peer_fails_in_the_end(site: Site) {
    let (mut stream, far) = site.stream(|_, stream| async move { drop(stream) }).await;
    site.within_timeout(far).await;
    for _ in 0..10_000 {
        match site.within_timeout(stream.write(&[0; 1024])).await {
            Err(error) => return assert_gone(&error),
            Ok(written) => assert!(written > 0, "write: at least one byte"),
        }
        site.host.sleep(Duration::from_millis(1)).await;
    }
    panic!("no error after ten seconds of writing to a disconnected peer");
}
