//! Tests of the connections between replicas.

use super::*;
use bytes::Bytes;
use holdfast_host::tokio_host;
use std::{net::SocketAddr, path::PathBuf, pin::pin};
use tokio::runtime::Runtime;

/// Far longer than anything takes.
const LONG: Duration = Duration::from_secs(60);

/// Replica 1 of three, on this operating system.
fn link(runtime: &Runtime, timeout: Duration) -> (Link, mpsc::Receiver<PeerEvent>) {
    let (arrivals, arrived) = mpsc::channel(16);
    let link = Link {
        host: tokio_host::host(PathBuf::from("."), runtime.handle().clone()),
        cluster: 7,
        group: 0,
        id: 1,
        initial_members: Arc::new(vec![1, 2, 3]),
        recovery: RecoveryId::default(),
        data_id: Arc::default(),
        directory_id: 0,
        directory_ids: DirectoryIds::default(),
        standing: watch::channel(Standing::default()).1,
        same_cluster_check: None,
        files: None,
        node: Arc::default(),
        settled_at: Moment::from_nanos(0),
        last: Arc::default(),
        ack_timeout: timeout,
        idle: None,
        arrivals,
    };
    (link, arrived)
}

fn port(link: &Link, callable: Callable, gossip: Gossip) -> PeerPort {
    let endpoint = GroupEndpoint {
        link: link.clone(),
        callable,
        gossip,
        callers: Callers::default(),
    };
    PeerPort::new(SocketAddr::from(([127, 0, 0, 1], 0)), endpoint, None)
}

/// Its port for peers, open.
async fn open(link: &Link) -> SocketAddr {
    let anywhere = "127.0.0.1:0".parse().expect("an address");
    let listener = link.host.network.listen(anywhere).await.expect("listens");
    let address = listener.local_addr();
    let callable = Callable::default();
    for peer in 1..=3 {
        callable.add(peer);
    }
    let gossip = Gossip::new(link, &PeerHints::default());
    link.host
        .spawn("accept", port(link, callable, gossip).accept(listener));
    address
}

async fn call(link: &Link, address: SocketAddr, from: NodeId) -> Stream {
    let mut stream = link.host.network.connect(address).await.expect("connects");
    let mut frame = Vec::new();
    Link {
        id: from,
        ..link.clone()
    }
    .hello(7, 1)
    .encode(&mut frame);
    stream.write_all(&frame).await.expect("sent");
    stream
}

async fn send(stream: &mut Stream, body: &impl serde::Serialize) {
    let mut frame = Vec::new();
    wire::encode(body, &mut frame);
    stream.write_all(&frame).await.expect("sent");
}

fn message(from: NodeId, bytes: usize) -> Message {
    Message::SnapshotChunk {
        from,
        term: 1,
        meta: holdfast_raft::SnapshotMeta::default(),
        total: 1,
        checksum: 0,
        offset: 0,
        bytes: Bytes::from(vec![0; bytes]),
    }
}

/// Whether the far end has ended a connection, within a time that is much shorter than the link's timeout.
async fn has_ended(link: &Link, stream: &mut Stream) -> bool {
    let mut rest = Vec::new();
    let read = stream.read_to_end(&mut rest);
    // A reset is an end too.
    link.host.timeout(LONG / 4, read).await.is_ok()
}

#[test]
fn reconnecting_peer_replaces_its_previous_connection() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let address = open(&link).await;
        let mut other = call(&link, address, 3).await;
        send(&mut other, &message(3, 1)).await;
        assert!(arrived.recv().await.is_some());
        let mut before = call(&link, address, 2).await;
        send(&mut before, &message(2, 1)).await;
        assert!(arrived.recv().await.is_some());
        let mut now = call(&link, address, 2).await;
        assert!(has_ended(&link, &mut before).await);
        for (from, stream) in [(2, &mut now), (3, &mut other)] {
            send(stream, &message(from, 1)).await;
            assert!(arrived.recv().await.is_some(), "the others go on");
        }
    });
}

/// A peer of an earlier version closes a connection on which it receives an unknown message.
#[test]
fn only_peers_that_support_membership_changes_are_notified_of_them() {
    let request = |from, to| {
        Message::Raft(holdfast_raft::Message {
            from,
            to,
            term: 0,
            body: holdfast_raft::Body::Ask { incarnation: 5 },
        })
    };
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    let hints = PeerHints::default();
    let gossip = Gossip::new(&link, &hints);
    runtime.block_on(async {
        for acknowledgement in [1, ACKNOWLEDGED] {
            let anywhere = "127.0.0.1:0".parse().expect("an address");
            let listener = link.host.network.listen(anywhere).await;
            let mut listener = listener.expect("listens");
            let peers = BTreeMap::from([(2, listener.local_addr().to_string())]);
            let outboxes = Outboxes::start(&link, &peers, &hints, &Callable::default(), &gossip);
            // Nobody knows yet what the peer understands.
            assert!(outboxes.send(2, request(1, 2)));
            let (mut peer, _) = listener.accept().await.expect("a call");
            let mut body = Vec::new();
            let hello = read_hello(&mut peer, &mut body).await.expect("a hello");
            assert_eq!((hello.from, hello.to), (1, 2));
            peer.write_all(&[acknowledgement]).await.expect("sent");
            if acknowledgement == ACKNOWLEDGED {
                // Behind the news that the peer of before has gone.
                while !matches!(arrived.recv().await, Some(PeerEvent::Met(2))) {}
            }
            link.host.sleep(Duration::from_millis(50)).await;
            assert!(outboxes.send(2, request(1, 2)));
            assert!(outboxes.send(2, message(1, 3)));
            let limit = wire::MAX_BODY_BYTES;
            let first: Message = read_frame(&mut peer, &mut body, limit).await.expect("one");
            match acknowledgement {
                ACKNOWLEDGED => assert_eq!(first, request(1, 2)),
                _ => assert_eq!(first, message(1, 3)),
            }
        }
    });
}

#[test]
fn corrected_address_is_dialed_when_another_program_listens_on_the_old_one() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    let hints = PeerHints::default();
    let gossip = Gossip::new(&link, &hints);
    runtime.block_on(async {
        let anywhere = "127.0.0.1:0".parse().expect("an address");
        let mut other_program = link.host.network.listen(anywhere).await.expect("listens");
        let mut right = link.host.network.listen(anywhere).await.expect("listens");
        let peers = BTreeMap::from([(2, other_program.local_addr().to_string())]);
        let mut outboxes = Outboxes::start(&link, &peers, &hints, &Callable::default(), &gossip);
        outboxes.note(2, &right.local_addr().to_string());
        let host = link.host.clone();
        link.host.spawn("wrong", async move {
            while let Ok((mut caller, _)) = other_program.accept().await {
                // A client port takes the hello for a request.
                let _ = caller.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
                host.sleep(Duration::from_millis(20)).await;
            }
        });
        let called = async { right.accept().await.expect("a call") };
        let mut called = pin!(called);
        for _ in 0..500 {
            outboxes.send(2, message(1, 3));
            let pause = link.host.timeout(Duration::from_millis(20), &mut called);
            if pause.await.is_ok() {
                return;
            }
        }
        panic!("nobody calls the right one");
    });
}

#[test]
fn late_joiner_learns_the_initial_members() {
    let runtime = Runtime::new().expect("a runtime");
    let (mut link, _arrived) = link(&runtime, LONG);
    link.recovery = RecoveryId(5);
    link.last.set((2, 9));
    let leader = Some(3);
    let standing = Standing {
        leader,
        ..Standing::default()
    };
    link.standing = watch::channel(standing).1;
    runtime.block_on(async {
        let address = open(&link).await.to_string();
        let group_info = meet(&link.host, 4, 1, &address).await.expect("an answer");
        let expected = Met {
            group: 7,
            founders: vec![1, 2, 3],
            recovery: RecoveryId(5),
            has_leader: true,
            is_settled: true,
            is_waiting: false,
            is_alone: false,
            last: (2, 9),
            birth: 0,
            version: DATA_VERSION,
        };
        assert_eq!(group_info, expected);
        assert!(
            meet(&link.host, 4, 3, &address).await.is_err(),
            "another node"
        );
    });
}

#[test]
fn oversized_hello_header_closes_the_connection() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let address = open(&link).await;
        let mut outsider = link.host.network.connect(address).await.expect("connects");
        let mut header = [wire::VERSION; wire::HEADER_BYTES];
        header[1..5].copy_from_slice(&(wire::MAX_HELLO_BYTES as u32 + 1).to_le_bytes());
        outsider.write_all(&header).await.expect("sent");
        assert!(has_ended(&link, &mut outsider).await);
    });
}

#[test]
fn peer_outbox_is_bounded_in_bytes() {
    let (queue, mut waiting) = mpsc::channel(OUTBOX_MESSAGES);
    let outbox = Outbox {
        queue,
        bytes: Arc::default(),
    };
    assert!(outbox.send(message(1, OUTBOX_BYTES)), "when nothing waits");
    assert!(!outbox.send(message(1, 1)));
    let dequeued = waiting.try_recv().expect("it waits").wire_bytes();
    outbox.bytes.fetch_sub(dequeued, Ordering::Relaxed);
    for _ in 0..7 {
        assert!(outbox.send(message(1, OUTBOX_BYTES / 8)));
    }
    assert!(!outbox.send(message(1, OUTBOX_BYTES / 8)));
    assert!(outbox.send(message(1, 1)), "there is room for that");
}

#[test]
fn write_times_out_on_a_stalled_reader_but_not_on_a_slow_one() {
    let timeout = Duration::from_millis(400);
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, timeout);
    runtime.block_on(async {
        let (mut near, mut far) = tokio::io::duplex(1);
        let host = link.host.clone();
        let reader = link.host.spawn("slow", async move {
            for _ in 0..20 {
                host.sleep(timeout / 10).await;
                far.read_u8().await.expect("a byte");
            }
            // Deaf from here on, but not gone.
            host.sleep(LONG).await;
        });
        // Twice the timeout in total.
        link.write(&mut near, &[0; 20]).await.expect("taken");
        let stuck = link.write(&mut near, &[0; 20]).await.expect_err("deaf");
        assert_eq!(stuck.kind(), io::ErrorKind::TimedOut);
        reader.abort();
    });
}

#[test]
fn a_long_message_is_acknowledged_while_it_arrives() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let address = open(&link).await;
        let mut stream = call(&link, address, 2).await;
        assert_eq!(stream.read_u8().await.ok(), Some(ACKNOWLEDGED), "welcome");
        let mut frame = Vec::new();
        wire::encode(&message(2, 3 * SILENT_BYTES), &mut frame);
        let (part, rest) = frame.split_at(2 * SILENT_BYTES);
        stream.write_all(part).await.expect("sent");
        assert_eq!(stream.read_u8().await.ok(), Some(ACKNOWLEDGED));
        assert!(matches!(arrived.recv().await, Some(PeerEvent::Partial(2))));
        stream.write_all(rest).await.expect("sent");
        loop {
            match arrived.recv().await.expect("it arrives") {
                PeerEvent::Partial(2) => {}
                PeerEvent::Message(complete) => break assert_eq!(complete.from(), 2),
                _ => panic!("nothing else arrives"),
            }
        }
    });
}

#[test]
fn unrelated_cluster_is_not_mistaken_for_a_recovery_of_this_one() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    let recovery = RecoveryId::default().next(1 << 20);
    let recovered = Met {
        group: link.cluster ^ recovery.0,
        recovery,
        ..link.described()
    };
    assert!(link.is_related(&recovered) && link.is_related(&link.described()));
    let other = Met {
        group: recovered.group ^ 1,
        ..recovered
    };
    assert!(!link.is_related(&other));
}

#[test]
fn peer_with_a_different_data_id_is_rejected() {
    let runtime = Runtime::new().expect("a runtime");
    let (own, _arrived) = link(&runtime, LONG);
    let link_with_data_id = |data_id| Link {
        data_id: Arc::new(AtomicU64::new(data_id)),
        ..own.clone()
    };
    runtime.block_on(async {
        for (data_id, caller, expected) in [
            (8, 9, OTHER_GROUP),
            (8, 8, ACKNOWLEDGED),
            (8, 0, ACKNOWLEDGED),
            (0, 9, ACKNOWLEDGED),
        ] {
            let address = open(&link_with_data_id(data_id)).await;
            let mut stream = call(&link_with_data_id(caller), address, 2).await;
            let response = stream.read_u8().await.expect("an answer");
            assert_eq!(response, expected, "{caller} calls {data_id}");
            if response == OTHER_GROUP {
                let group_info = Met::read(&mut stream).await.expect("a group");
                assert_eq!(group_info.birth, data_id);
                assert!(!link_with_data_id(caller).is_related(&group_info));
            }
        }
    });
}

#[test]
fn gossip_reaches_all_other_members() {
    let runtime = Runtime::new().expect("a runtime");
    let (mut first, _arrived) = link(&runtime, LONG);
    let standing = Standing {
        is_upgraded: true,
        ..Standing::default()
    };
    first.standing = watch::channel(standing).1;
    runtime.block_on(async {
        let hints = PeerHints::default();
        let own = Gossip::new(&first, &hints);
        let mut others = Vec::new();
        for id in [2, 3] {
            let other = Link {
                id,
                ..first.clone()
            };
            let gossip = Gossip::new(&other, &hints);
            others.push(gossip.listen());
            let anywhere = "127.0.0.1:0".parse().expect("an address");
            let listener = other.host.network.listen(anywhere).await.expect("listens");
            own.meet(id, &listener.local_addr().to_string());
            let callable = Callable::default();
            callable.add(1);
            first
                .host
                .spawn("accept", port(&other, callable, gossip).accept(listener));
        }
        own.broadcast(&vec![0; MAX_GOSSIP_BYTES + 1].into());
        for update in ["here", "gone"] {
            own.broadcast(&update.into());
        }
        for other in &mut others {
            assert_eq!(other.recv().await, Ok("here".into()));
            assert_eq!(other.recv().await, Ok("gone".into()));
        }
    });
}

/// A leader is accepted in an unknown data directory, because the ids that are known here may be out of date.
#[test]
fn peer_with_an_unknown_directory_id_is_accepted_only_as_leader() {
    use holdfast_raft::Body;
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    let link = Link {
        data_id: Arc::new(AtomicU64::new(9)),
        ..link
    };
    link.directory_ids.set(&BTreeMap::from([(2, 50)]));
    let other = Link {
        directory_id: 60,
        ..link.clone()
    };
    let message = |body| {
        Message::Raft(holdfast_raft::Message {
            from: 2,
            to: 1,
            term: 1,
            body,
        })
    };
    let vote = Body::Vote {
        last_index: 0,
        last_term: 0,
        pre: false,
        transfer: false,
    };
    runtime.block_on(async {
        let address = open(&link).await;
        for body in [Body::HeartbeatReply { round: 1 }, vote] {
            let mut stream = call(&other, address, 2).await;
            send(&mut stream, &message(body)).await;
            assert!(has_ended(&link, &mut stream).await);
            let arrival = arrived.recv().await;
            assert!(matches!(arrival, Some(PeerEvent::NonMember(2))));
        }
        let heartbeat = Body::Heartbeat {
            commit: 0,
            round: 0,
        };
        let mut stream = call(&other, address, 2).await;
        send(&mut stream, &message(heartbeat)).await;
        let called = arrived.recv().await;
        assert!(matches!(called, Some(PeerEvent::Called(2, 60))));
        let first = arrived.recv().await;
        assert!(matches!(first, Some(PeerEvent::Message(_))));
    });
}
