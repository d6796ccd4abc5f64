//! The peer protocol, spoken by a scripted peer from its documentation.

use super::{
    CLUSTER, ensure,
    member::{ELECTION_TIMEOUT, Member, address, cannot_start, config, directory_id, empty_disk},
    test_cluster::{SETTLE_TIME, TestCluster},
};
use crate::drills::{DrillContext, expect, violation};
use crc32c::crc32c;
use futures_util::future::join;
use holdfast_harness::expect::Checked;
use holdfast_host::{Host, Listener, Stream};
use holdfast_raft::Body;
use holdfast_replica::{Message, Met, RecoveryId, await_members, meet, query_report};
use holdfast_sim::{check::Violation, draw::SeededRng};
use serde::Serialize;
use std::{io, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The group identities and the group number that select a service.
const GOSSIP: u64 = CLUSTER ^ 0x676f_7373_6970;
const QUERYING: u64 = u64::MAX;
const FETCHING: u64 = u64::MAX - 1;
const ANNOUNCING: u64 = u64::MAX;
/// The first bytes of the responses.
const FRAME: u8 = 1;
const ACKNOWLEDGED: u8 = 2;
const OTHER_GROUP: u8 = 3;
const NO_MEMBER: u8 = 4;
const FILE: u8 = 5;
const ACK_TIMEOUT: Duration = ELECTION_TIMEOUT.saturating_mul(2);
/// A value that matches no id.
const UNKNOWN_ID: u64 = 99;

#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Hello {
    cluster: u64,
    from: u64,
    to: u64,
    data_id: u64,
    group: u64,
    directory_id: u64,
    expected: u64,
}

impl Hello {
    /// Returns the first byte of the response from node `to`, or `None` if it must close the connection.
    fn response(&self, to: u64, is_ahead: bool) -> Option<u8> {
        let is_listed = self.from != UNKNOWN_ID;
        let is_member = is_listed && self.directory_id != UNKNOWN_ID;
        let is_addressed = self.to == to;
        let is_meant = is_addressed && self.expected != UNKNOWN_ID;
        let has_same_data = self.data_id != UNKNOWN_ID;
        match (self.group, self.cluster) {
            (ANNOUNCING, CLUSTER) if is_member && is_addressed && has_same_data => Some(FRAME),
            (1.., _) => None,
            (_, QUERYING) => is_addressed.then_some(OTHER_GROUP),
            (_, FETCHING) if is_addressed && is_listed => Some(FILE),
            (_, GOSSIP) if is_meant && is_member && has_same_data => Some(ACKNOWLEDGED),
            (_, CLUSTER) if has_same_data && (is_member || is_listed && is_ahead) => {
                is_meant.then_some(ACKNOWLEDGED)
            }
            (_, CLUSTER) if has_same_data => is_meant.then_some(NO_MEMBER),
            _ => Some(OTHER_GROUP),
        }
    }
}

fn frame(body: &impl Serialize) -> Vec<u8> {
    let body = postcard::to_stdvec(body).expect("it encodes");
    [
        &[FRAME][..],
        &(body.len() as u32).to_le_bytes(),
        &crc32c(&body).to_le_bytes(),
        &body,
    ]
    .concat()
}

fn message(hello: &Hello, term: u64, body: Body) -> Message {
    Message::Raft(holdfast_raft::Message {
        from: hello.from,
        to: hello.to,
        term,
        body,
    })
}

fn broken(error: io::Error) -> Violation {
    violation(format!("a connection to a replica failed: {error}"))
}

async fn call(host: &Host, to: u64, bytes: &[u8]) -> Checked<Stream> {
    let mut stream = host.network.connect(address(to)).await.map_err(broken)?;
    stream.write_all(bytes).await.map_err(broken)?;
    Ok(stream)
}

/// Returns the next byte, or `None` if the connection is closed.
async fn response(host: &Host, stream: &mut Stream, timeout: Duration) -> Checked<Option<u8>> {
    let byte = host.timeout(timeout, stream.read_u8()).await;
    let byte = byte.map_err(|_| violation(format!("a connection is silent for {timeout:?}")))?;
    Ok(byte.ok())
}

/// A replica serves a caller only as far as its handshake entitles it, and closes a connection at an invalid frame.
pub(super) async fn accept_connections(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let (bench, [_, callee, caller]) = TestCluster::start(drills).await?;
    let host = drills.host;
    let replica = &bench.replicas[callee];
    let from = caller as u64 + 1;
    let to = callee as u64 + 1;
    bench.members[caller].kill();
    let data_id = replica.disk().standing().borrow().birth;
    let valid = Hello {
        cluster: CLUSTER,
        from,
        to,
        data_id,
        group: 0,
        directory_id: directory_id(from),
        expected: directory_id(to),
    };

    replica.set_report(b"report".into());
    let handshake = meet(host, from, to, &address(to).to_string())
        .await
        .map_err(broken)?;
    let found = (
        handshake.group,
        handshake.birth,
        handshake.has_leader,
        handshake.is_alone,
        handshake.is_settled,
        handshake.is_waiting,
        handshake.last.1,
    );
    expect(
        "a group's description",
        (
            CLUSTER,
            data_id,
            true,
            false,
            false,
            false,
            *replica.applied().borrow(),
        ),
        found,
    )?;
    let report = query_report(host, from, to, &address(to).to_string())
        .await
        .map_err(broken)?;
    expect("a node's report", &b"report"[..], &report)?;

    for _ in 0..120 {
        let mut vary = |usual, others: &[u64]| {
            if rng.chance(0.2) {
                *rng.pick(others)
            } else {
                usual
            }
        };
        let hello = Hello {
            from: vary(from, &[UNKNOWN_ID]),
            to: vary(to, &[UNKNOWN_ID]),
            data_id: vary(data_id, &[0, UNKNOWN_ID]),
            group: vary(0, &[ANNOUNCING, ANNOUNCING, UNKNOWN_ID]),
            directory_id: vary(valid.directory_id, &[0, UNKNOWN_ID, UNKNOWN_ID]),
            expected: vary(valid.expected, &[0, UNKNOWN_ID]),
            cluster: *rng.pick(&[
                CLUSTER, CLUSTER, CLUSTER, GOSSIP, GOSSIP, QUERYING, FETCHING, UNKNOWN_ID,
            ]),
        };
        let last_term = handshake.last.0;
        let last_index = handshake.last.1 + rng.range(0, 2);
        let expected = hello.response(to, last_index > handshake.last.1);
        let mut bytes = frame(&hello);
        if expected == Some(FILE) {
            bytes.extend(frame(&(CLUSTER, "missing")));
        } else if hello.directory_id == UNKNOWN_ID
            && matches!(expected, Some(ACKNOWLEDGED | NO_MEMBER))
        {
            let vote = Body::Vote {
                last_index,
                last_term,
                pre: true,
                transfer: false,
            };
            bytes.extend(frame(&message(&hello, last_term + 1, vote)));
        }
        let mut stream = call(host, to, &bytes).await?;
        stream.shutdown().await.map_err(broken)?;
        expect(
            &format!("the response to {hello:?}"),
            expected,
            response(host, &mut stream, SETTLE_TIME).await?,
        )?;
    }
    send_frames(host, &valid).await
}

async fn send_frames(host: &Host, hello: &Hello) -> Checked {
    // A message from term 1 or earlier has no effect.
    let harmless = |hello: &Hello| message(hello, 1, Body::HeartbeatReply { round: 0 });
    let valid = frame(&harmless(hello));
    let flipped = |at: usize| {
        Vec::from_iter(
            valid
                .iter()
                .enumerate()
                .map(|(index, byte)| byte ^ u8::from(index == at) << 1),
        )
    };
    let invalid = [
        ("version", flipped(0)),
        ("length", flipped(4)),
        ("checksum", flipped(5)),
        ("end", frame(&(harmless(hello), 0_u8))),
        (
            "sender",
            frame(&harmless(&Hello {
                from: UNKNOWN_ID,
                ..*hello
            })),
        ),
    ];
    for (part, bytes) in invalid {
        let mut stream = call(host, hello.to, &frame(hello)).await?;
        let mut responses = vec![response(host, &mut stream, SETTLE_TIME).await?];
        for bytes in [&valid, &valid, &bytes] {
            stream.write_all(bytes).await.map_err(broken)?;
            responses.push(response(host, &mut stream, SETTLE_TIME).await?);
        }
        let expected = vec![
            Some(ACKNOWLEDGED),
            Some(ACKNOWLEDGED),
            Some(ACKNOWLEDGED),
            None,
        ];
        expect(
            &format!("the responses up to a frame with a wrong {part}"),
            expected,
            responses,
        )?;
    }

    // A message on a slow link is acknowledged before its end.
    let large = [
        &frame(hello)[..],
        &[FRAME],
        &(1_u32 << 20).to_le_bytes(),
        &vec![0; 70 << 10],
    ]
    .concat();
    let mut older = call(host, hello.to, &large).await?;
    for _ in 0..2 {
        expect(
            "an acknowledgement of a partial message",
            Some(ACKNOWLEDGED),
            response(host, &mut older, SETTLE_TIME).await?,
        )?;
    }
    let mut silent = call(host, hello.to, &[]).await?;
    let _newer = call(host, hello.to, &frame(hello)).await?;
    expect(
        "a superseded connection",
        None,
        response(host, &mut older, ACK_TIMEOUT + SETTLE_TIME).await?,
    )?;
    expect(
        "a connection without a handshake",
        None,
        response(host, &mut silent, SETTLE_TIME).await?,
    )
}

async fn accept(host: &Host, listener: &mut Listener, timeout: Duration) -> Checked<Stream> {
    let accepted = host.timeout(timeout, listener.accept()).await;
    let accepted = accepted
        .map_err(|_| violation(format!("a replica has not connected within {timeout:?}")))?;
    Ok(accepted.map_err(broken)?.0)
}

/// Discards what arrives until the connection is closed. Returns the number of bytes, or `None` after the timeout.
async fn drain(host: &Host, stream: &mut Stream, timeout: Duration) -> Option<usize> {
    let mut bytes = Vec::new();
    host.timeout(timeout, stream.read_to_end(&mut bytes))
        .await
        .ok()
        .map(|_| bytes.len())
}

/// A replica keeps an acknowledged connection, and otherwise alternates between a peer's address and its hint.
pub(super) async fn dial_peer(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let host = drills.host;
    host.sleep(SETTLE_TIME).await;
    let mut listeners = Vec::new();
    for id in [2, 7] {
        listeners.push(host.network.listen(address(id)).await.map_err(broken)?);
    }
    let member = Member::new(host, empty_disk());
    let replica = member.start(config(1, 2), ()).await.map_err(cannot_start)?;
    let soon = 2 * ACK_TIMEOUT;
    let mut stream = accept_raft(host, &mut listeners[0], soon).await?;
    replica.hint(2, address(7).to_string());
    let shown = || async {
        replica
            .status()
            .await
            .ok()
            .map(|status| status.members[1].address.clone())
    };
    expect(
        "the address of a silent peer",
        Some(address(7).to_string()),
        shown().await,
    )?;

    // Without a response, the replica cannot know that the peer understands its messages.
    let sent = drain(host, &mut stream, 2 * ACK_TIMEOUT).await;
    expect(
        "the bytes on a connection that is closed for its silence",
        Some(0),
        sent,
    )?;
    let mut stream = accept_raft(host, &mut listeners[1], soon).await?;
    stream.write_all(b"HTTP/1.1 400").await.map_err(broken)?;
    expect(
        "the bytes sent to another protocol",
        Some(0),
        drain(host, &mut stream, SETTLE_TIME).await,
    )?;

    let mut stream = accept_raft(host, &mut listeners[0], soon).await?;
    let version = *rng.pick(&[1, ACKNOWLEDGED]);
    let mut bytes = Vec::new();
    for _ in 0..6 {
        stream.write_all(&[version]).await.map_err(broken)?;
        let ended = host
            .timeout(ACK_TIMEOUT / 2, stream.read_to_end(&mut bytes))
            .await;
        ensure!(
            ended.is_err(),
            "a replica has closed an acknowledged connection"
        );
    }
    expect(
        "whether a peer gets membership messages",
        version == ACKNOWLEDGED,
        !bytes.is_empty(),
    )?;

    expect(
        "the address of a connected peer",
        Some(address(2).to_string()),
        shown().await,
    )?;

    for (byte, is_rejected) in [(NO_MEMBER, true), (ACKNOWLEDGED, false)] {
        drop(stream);
        stream = accept_raft(host, &mut listeners[0], soon).await?;
        stream.write_all(&[byte]).await.map_err(broken)?;
        host.sleep(SETTLE_TIME).await;
        let waiting = replica
            .status()
            .await
            .ok()
            .and_then(|status| status.waiting);
        expect(
            "whether a replica knows of its rejection",
            Some(is_rejected),
            waiting.map(|state| state.is_stranger),
        )?;
    }
    Ok(())
}

/// Accepts connections until one is for Raft messages, and reads its handshake.
async fn accept_raft(host: &Host, listener: &mut Listener, timeout: Duration) -> Checked<Stream> {
    let deadline = host.now().saturating_add(timeout);
    loop {
        let mut stream = accept(host, listener, deadline.since(host.now())).await?;
        let mut header = [0; 9];
        stream.read_exact(&mut header).await.map_err(broken)?;
        let mut body = vec![0; header[1].into()];
        stream.read_exact(&mut body).await.map_err(broken)?;
        // A replica without a data id sends only the short handshake, unless it announces an epoch.
        if [&header[..], &body].concat() == frame(&(CLUSTER, 1_u64, 2_u64)) {
            return Ok(stream);
        }
    }
}

/// A node that is about to run alone notices exactly the members that still count on it.
pub(super) async fn await_former_members(
    drills: &DrillContext<'_>,
    rng: &mut SeededRng,
) -> Checked {
    let host = drills.host;
    let first = RecoveryId::default().next(rng.bits());
    let recoveries = [RecoveryId::default(), first, first.next(rng.bits())];
    for _ in 0..24 {
        let own = rng.range(0, 3) as usize;
        let theirs = rng.range(0, 3) as usize;
        let recovery = recoveries[own];
        let term = rng.range(0, 2);
        let is_leader = rng.chance(0.7);
        let to = *rng.pick(&[1, 1, 1, UNKNOWN_ID]);
        let hello = Hello {
            cluster: CLUSTER ^ recoveries[theirs].0,
            from: 2,
            to,
            ..Hello::default()
        };
        let body = if is_leader {
            Body::Heartbeat {
                commit: 0,
                round: 0,
            }
        } else {
            Body::TimeoutNow
        };
        let handshake = Met {
            group: CLUSTER ^ recovery.0,
            recovery,
            last: (3, 4),
            ..Met::default()
        };

        host.sleep(SETTLE_TIME).await;
        let caller = async {
            host.sleep(SETTLE_TIME / 5).await;
            let described = meet(host, 2, 1, &address(1).to_string())
                .await
                .map_err(broken)?;
            expect(
                "a waiting node's description",
                &Met {
                    is_waiting: true,
                    version: described.version,
                    ..handshake.clone()
                },
                &described,
            )?;
            call(
                host,
                1,
                &[frame(&hello), frame(&message(&hello, term, body))].concat(),
            )
            .await
        };
        let (found, stream) = join(
            await_members(host, address(1), 1, &handshake, SETTLE_TIME),
            caller,
        )
        .await;
        stream?;
        // Term 0 comes from a new node, or from one that catches up without a leader.
        let counts = to == 1 && term > 0 && (own == 0 || theirs < own && is_leader);
        expect(
            &format!("the member found after {own} recoveries, for {hello:?}"),
            counts.then_some(2),
            found.map_err(broken)?,
        )?;
    }
    Ok(())
}

/// A node that has bootstrapped a group alone stops when a former member calls, but not for a new node.
pub(super) async fn meet_former_member(host: &Host, rng: &mut SeededRng) -> Checked {
    for cluster in [CLUSTER, UNKNOWN_ID] {
        let member = Member::new(host, empty_disk());
        let replica = member.start(config(1, 1), ()).await.map_err(cannot_start)?;
        host.sleep(2 * ELECTION_TIMEOUT).await;
        for (to, term) in [(1, 0), (UNKNOWN_ID, 1), (1, rng.range(1, 3))] {
            let hello = Hello {
                cluster,
                from: 2,
                to,
                ..Hello::default()
            };
            let bytes = [
                frame(&hello),
                frame(&message(&hello, term, Body::TimeoutNow)),
            ]
            .concat();
            let _stream = call(host, 1, &bytes).await?;
            host.sleep(SETTLE_TIME).await;
            let has_stopped = replica.failed().borrow().is_some();
            expect(
                &format!("a stop after {hello:?} in term {term}"),
                to == 1 && term > 0,
                has_stopped,
            )?;
        }
        let restarted = Member::new(host, member.disk().inner.clone());
        let started = restarted.start(config(1, 1), ()).await;
        ensure!(
            started.is_err(),
            "a replica has forgotten that it was rejected"
        );
    }
    Ok(())
}
