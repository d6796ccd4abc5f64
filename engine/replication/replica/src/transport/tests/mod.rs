//! Tests of the connections between replicas.

mod peer_versions;

use super::*;
use bytes::Bytes;
use holdfast_host::{Listener, tokio_host};
use holdfast_raft::Body;
use std::{net::SocketAddr, path::PathBuf, pin::pin};
use tokio::{io::AsyncReadExt, runtime::Runtime};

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
    PeerPort::new(SocketAddr::from(([127, 0, 0, 1], 0)), endpoint)
}

/// Its port for peers, open.
async fn open(link: &Link) -> SocketAddr {
    let listener = listen(link).await;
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

async fn listen(link: &Link) -> Listener {
    let anywhere = "127.0.0.1:0".parse().expect("an address");
    link.host.network.listen(anywhere).await.expect("listens")
}

/// Returns outboxes whose only peer is node 2, at this listener.
fn outboxes_to(link: &Link, listener: &Listener, hints: &PeerHints) -> Outboxes {
    let peers = BTreeMap::from([(2, listener.local_addr().to_string())]);
    let gossip = Gossip::new(link, hints);
    Outboxes::start(link, &peers, hints, &Callable::default(), &gossip)
}

/// Connects, and sends a handshake and the first message in one write.
async fn call_with(
    link: &Link,
    address: SocketAddr,
    hello: Hello,
    term: Term,
    body: Body,
) -> Stream {
    let message = Message::Raft(holdfast_raft::Message {
        from: hello.from,
        to: hello.to,
        term,
        body,
    });
    let mut frames = Vec::new();
    hello.encode(&mut frames);
    wire::encode(&message, &mut frames);
    let mut stream = link.host.network.connect(address).await.expect("connects");
    stream.write_all(&frames).await.expect("sent");
    stream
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

#[test]
fn membership_messages_are_sent_only_after_the_peer_has_accepted_the_connection() {
    let request = |from, to| {
        Message::Raft(holdfast_raft::Message {
            from,
            to,
            term: 0,
            body: Body::Ask { incarnation: 5 },
        })
    };
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    let hints = PeerHints::default();
    let gossip = Gossip::new(&link, &hints);
    runtime.block_on(async {
        for accepts in [false, true] {
            let anywhere = "127.0.0.1:0".parse().expect("an address");
            let listener = link.host.network.listen(anywhere).await;
            let mut listener = listener.expect("listens");
            let peers = BTreeMap::from([(2, listener.local_addr().to_string())]);
            let outboxes = Outboxes::start(&link, &peers, &hints, &Callable::default(), &gossip);
            // This one is dropped.
            assert!(outboxes.send(2, request(1, 2)));
            let (mut peer, _) = listener.accept().await.expect("a call");
            let mut body = Vec::new();
            let hello = read_hello(&mut peer, &mut body).await.expect("a hello");
            assert_eq!((hello.from, hello.to), (1, 2));
            if accepts {
                peer.write_all(&[ACKNOWLEDGED]).await.expect("sent");
                // Behind the news that the peer of before has gone.
                while !matches!(arrived.recv().await, Some(PeerEvent::Met(2))) {}
            }
            link.host.sleep(Duration::from_millis(50)).await;
            assert!(outboxes.send(2, request(1, 2)));
            assert!(outboxes.send(2, message(1, 3)));
            let limit = wire::MAX_BODY_BYTES;
            let first: Message = read_frame(&mut peer, &mut body, limit).await.expect("one");
            if accepts {
                assert_eq!(first, request(1, 2));
            } else {
                assert_eq!(first, message(1, 3));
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
            initial_members: vec![1, 2, 3],
            recovery: RecoveryId(5),
            has_leader: true,
            is_settled: true,
            is_waiting: false,
            is_alone: false,
            last: (2, 9),
            data_id: 0,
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
                assert_eq!(group_info.data_id, data_id);
                assert!(!link_with_data_id(caller).is_related(&group_info));
            }
        }
    });
}

#[test]
fn gossip_reaches_all_other_members() {
    let runtime = Runtime::new().expect("a runtime");
    let (first, _arrived) = link(&runtime, LONG);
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
fn peer_with_an_unknown_directory_id_is_accepted_only_if_it_is_ahead() {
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
        let vote_with_longer_log = Body::Vote {
            last_index: 1,
            last_term: 1,
            pre: true,
            transfer: false,
        };
        for body in [heartbeat, vote_with_longer_log] {
            let mut stream = call(&other, address, 2).await;
            send(&mut stream, &message(body)).await;
            let called = arrived.recv().await;
            assert!(matches!(called, Some(PeerEvent::Called(2, 60))));
            let first = arrived.recv().await;
            assert!(matches!(first, Some(PeerEvent::Message(_))));
        }
    });
}

#[test]
fn each_service_checks_the_fields_of_the_handshake_that_concern_it() {
    const ACK: Option<u8> = Some(ACKNOWLEDGED);
    const OTHER: Option<u8> = Some(OTHER_GROUP);
    const OUTSIDE: Option<u8> = Some(NO_MEMBER);
    const FILE: Option<u8> = Some(5);
    const FRAME: Option<u8> = Some(wire::VERSION);
    const GOSSIP: u64 = 7 ^ 0x676f_7373_6970;
    let changes: [fn(&mut Hello); 6] = [
        |_| {},
        |hello| hello.from = 99,
        |hello| hello.to = 99,
        |hello| hello.data_id = 99,
        |hello| hello.directory_id = 99,
        |hello| hello.expected = 99,
    ];
    // The first byte of the response after each change, or `None` if the connection is closed.
    let services = [
        (7, 0, [ACK, OUTSIDE, None, OTHER, OUTSIDE, None]),
        (GOSSIP, 0, [ACK, OTHER, OTHER, OTHER, OTHER, OTHER]),
        (files::FETCHING, 0, [FILE, OTHER, OTHER, FILE, FILE, FILE]),
        (
            discovery::PROBE_GROUP,
            0,
            [OTHER, OTHER, None, OTHER, OTHER, OTHER],
        ),
        (
            7,
            announce::ANNOUNCING,
            [FRAME, None, None, None, None, FRAME],
        ),
        (99, announce::ANNOUNCING, [None; 6]),
        (99, 0, [OTHER; 6]),
        (7, 99, [None; 6]),
    ];

    let runtime = Runtime::new().expect("a runtime");
    let (mut link, _arrived) = link(&runtime, LONG);
    link.data_id = Arc::new(AtomicU64::new(9));
    link.directory_id = 11;
    link.directory_ids.set(&BTreeMap::from([(2, 50)]));
    runtime.block_on(async {
        let address = open(&link).await.to_string();
        for (cluster, group, responses) in services {
            for (change, expected) in changes.into_iter().zip(responses) {
                let mut hello = Hello {
                    from: 2,
                    group,
                    directory_id: 50,
                    expected: 11,
                    ..link.hello(cluster, 1)
                };
                change(&mut hello);
                let stream = super::call(&link.host, &address, hello).await;
                let mut stream = stream.expect("connects");
                if expected == FILE {
                    send(&mut stream, &(7_u64, "missing")).await;
                }
                // The replica may have closed the connection already.
                let _ = stream.shutdown().await;
                assert_eq!(stream.read_u8().await.ok(), expected, "{hello:?}");
            }
        }
    });
}

#[test]
fn a_corrupt_frame_or_one_from_another_sender_closes_the_connection() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let address = open(&link).await;
        for (from, flip) in [(2, 1), (3, 0)] {
            let mut frame = Vec::new();
            wire::encode(&message(from, 1), &mut frame);
            frame[wire::HEADER_BYTES] ^= flip;
            let mut stream = call(&link, address, 2).await;
            stream.write_all(&frame).await.expect("sent");
            assert!(has_ended(&link, &mut stream).await);
            assert!(arrived.try_recv().is_err());
        }
    });
}

#[test]
fn silent_connections_are_closed_in_both_directions() {
    let timeout = Duration::from_millis(100);
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, timeout);
    runtime.block_on(async {
        let address = open(&link).await;
        let mut caller = link.host.network.connect(address).await.expect("connects");
        assert!(has_ended(&link, &mut caller).await);

        let mut silent = listen(&link).await;
        let mut hinted = listen(&link).await;
        let hints = PeerHints::default();
        let outboxes = outboxes_to(&link, &silent, &hints);
        outboxes.send(2, message(1, 3));
        let _open = silent.accept().await.expect("a call");
        hints.set(2, hinted.local_addr().to_string());
        let mut called = pin!(hinted.accept());
        for _ in 0..500 {
            while arrived.try_recv().is_ok() {}
            outboxes.send(2, message(1, 3));
            if link.host.timeout(timeout / 4, &mut called).await.is_ok() {
                return;
            }
        }
        panic!("the hinted address is never dialed");
    });
}

#[test]
fn responses_confirm_an_address_and_report_a_rejection() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, mut arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let mut listener = listen(&link).await;
        let unused = listen(&link).await;
        let hint = unused.local_addr().to_string();
        let hints = PeerHints::default();
        let outboxes = outboxes_to(&link, &listener, &hints);
        outboxes.send(2, message(1, 3));
        let (mut peer, _) = listener.accept().await.expect("a call");
        hints.set(2, hint.clone());
        assert_eq!(outboxes.present_address(2), Some(hint));

        peer.write_all(&[ACKNOWLEDGED]).await.expect("sent");
        assert!(matches!(arrived.recv().await, Some(PeerEvent::Met(2))));
        let connected = listener.local_addr().to_string();
        assert_eq!(outboxes.present_address(2), Some(connected));

        peer.write_all(&[NO_MEMBER]).await.expect("sent");
        assert!(matches!(arrived.recv().await, Some(PeerEvent::Rejected(2))));
    });
}

#[test]
fn a_node_that_has_bootstrapped_alone_notices_a_former_member_but_not_a_new_node() {
    let runtime = Runtime::new().expect("a runtime");
    let (mut link, mut arrived) = link(&runtime, LONG);
    link.initial_members = Arc::new(vec![1]);
    link.settled_at = link.host.now().saturating_add(LONG);
    runtime.block_on(async {
        let address = open(&link).await;
        // A cluster that has grown from this node has its identity.
        for cluster in [7, 99] {
            for (to, term, expected) in [(1, 0, false), (99, 1, false), (1, 1, true)] {
                let hello = Hello {
                    from: 4,
                    ..link.hello(cluster, to)
                };
                let mut stream = call_with(&link, address, hello, term, Body::TimeoutNow).await;
                assert!(has_ended(&link, &mut stream).await);
                let is_noticed = matches!(
                    (cluster, arrived.try_recv()),
                    (7, Ok(PeerEvent::NonMember(4))) | (99, Ok(PeerEvent::Claimed(4)))
                );
                assert_eq!(is_noticed, expected, "{hello:?} in term {term}");
            }
        }
    });
}

#[test]
fn a_node_that_is_about_to_run_alone_notices_the_members_that_still_count_on_it() {
    let none = RecoveryId::default();
    let first = none.next(1 << 20);
    let second = first.next(1 << 21);
    let heartbeat = || Body::Heartbeat {
        commit: 0,
        round: 0,
    };
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let mut listener = listen(&link).await;
        for (recovery, of_caller, to, term, body, expected) in [
            (none, none, 1, 1, Body::TimeoutNow, Some(2)),
            (none, first, 1, 1, Body::TimeoutNow, Some(2)),
            (none, none, 1, 0, heartbeat(), None),
            (none, none, 99, 1, heartbeat(), None),
            (first, none, 1, 1, heartbeat(), Some(2)),
            (second, first, 1, 1, heartbeat(), Some(2)),
            (first, none, 1, 1, Body::TimeoutNow, None),
            (first, none, 1, 0, heartbeat(), None),
            (first, first, 1, 1, heartbeat(), None),
            (first, second, 1, 1, heartbeat(), None),
        ] {
            let waiting = Met {
                group: 7 ^ recovery.0,
                recovery,
                ..Met::default()
            };
            let hello = Hello {
                from: 2,
                ..link.hello(7 ^ of_caller.0, to)
            };
            let _caller = call_with(&link, listener.local_addr(), hello, term, body).await;
            let (stream, _) = listener.accept().await.expect("a call");
            let found = discovery::handle_caller(stream, 1, &waiting).await;
            assert_eq!(
                found.ok(),
                Some(expected),
                "{recovery:?}, {hello:?}, term {term}"
            );
        }
    });
}
