//! Real sockets between machines, and under faults.

use holdfast_testing::{Sim, faults};
use socket2::{SockRef, TcpKeepalive};
use std::{
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream, UdpSocket, lookup_host},
    time::{sleep, timeout},
};

const SECOND: Duration = Duration::from_secs(1);

/// Adds a machine that tells each client its address, and keeps the connection open.
fn add_server(sim: &mut Sim, address: &'static str) {
    sim.machine("server", move || async move {
        let listener = TcpListener::bind(address).await.unwrap();
        let mut streams = Vec::new();
        while let Ok((mut stream, peer)) = listener.accept().await {
            stream
                .write_all(format!("{:>30}", peer.ip()).as_bytes())
                .await
                .ok();
            streams.push(stream);
        }
    });
}

async fn connect() -> (TcpStream, String) {
    let mut stream = TcpStream::connect(("server", 7)).await.unwrap();
    let mut address = [0; 30];
    stream.read_exact(&mut address).await.unwrap();
    (stream, String::from_utf8_lossy(&address).trim().to_owned())
}

#[holdfast_testing::test(nodes = 0, seeds = 3, faults = [])]
fn machines_find_each_other_by_name(sim: &mut Sim) {
    add_server(sim, "[::]:7");
    sim.client("test", async {
        assert!(lookup_host("nobody:7").await.is_err());
        let own = lookup_host("test:0").await.unwrap().next().unwrap();
        assert_eq!(connect().await.1, format!("::ffff:{}", own.ip()));
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 5, faults = [])]
fn a_broadcast_reaches_the_sockets_that_are_bound_to_any_address(sim: &mut Sim) {
    for (name, address) in [
        ("first", "0.0.0.0:9"),
        ("second", "0.0.0.0:9"),
        ("deaf", "deaf:9"),
    ] {
        sim.machine(name, move || async move {
            let socket = UdpSocket::bind(address).await.unwrap();
            while let Ok((_, sender)) = socket.recv_from(&mut []).await {
                socket.send_to(name.as_bytes(), sender).await.unwrap();
            }
        });
    }
    sim.client("test", async {
        for ip in [Ipv4Addr::BROADCAST, Ipv4Addr::new(10, 255, 255, 255)] {
            let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
            socket.set_broadcast(true).unwrap();
            for _ in 0..20 {
                socket
                    .send_to(b"", SocketAddr::from((ip, 9)))
                    .await
                    .unwrap();
            }

            let mut names = std::collections::BTreeSet::new();
            let mut name = [0; 9];
            while let Ok(len) = timeout(SECOND, socket.recv(&mut name)).await {
                names.insert(String::from_utf8_lossy(&name[..len.unwrap()]).into_owned());
            }
            assert_eq!(Vec::from_iter(names), ["first", "second"]);
        }
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 3, seconds = 300, faults = [])]
fn only_keepalive_notices_that_an_idle_peer_has_lost_power(sim: &mut Sim) {
    add_server(sim, "0.0.0.0:7");
    sim.client("test", async {
        let (mut plain, _) = connect().await;
        let (mut probed, _) = connect().await;
        let keepalive = TcpKeepalive::new()
            .with_time(5 * SECOND)
            .with_interval(SECOND)
            .with_retries(9);
        SockRef::from(&probed)
            .set_tcp_keepalive(&keepalive)
            .unwrap();
        assert!(timeout(60 * SECOND, probed.read_u8()).await.is_err());

        faults::power_cut("server");
        let start = Instant::now();
        assert_eq!(
            probed.read_u8().await.unwrap_err().kind(),
            ErrorKind::TimedOut
        );
        assert!(start.elapsed() <= 15 * SECOND);
        assert!(timeout(100 * SECOND, plain.read_u8()).await.is_err());

        faults::restart("server");
        plain.write_u8(1).await.unwrap();
        assert_eq!(
            plain.read_u8().await.unwrap_err().kind(),
            ErrorKind::ConnectionReset
        );
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 3, seconds = 200, faults = [])]
fn a_partition_delays_a_connection_and_then_fails_it(sim: &mut Sim) {
    add_server(sim, "0.0.0.0:7");
    sim.client("test", async {
        faults::partition("server", "test");
        let error = TcpStream::connect("server:7").await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);

        let attempt = tokio::spawn(connect());
        sleep(5 * SECOND).await;
        assert!(!attempt.is_finished());
        faults::repair_all();
        attempt.await.unwrap();
    });
}
