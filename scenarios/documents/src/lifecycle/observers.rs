//! What a connected client sees while nodes fail: only edits that survive a power cut, and only clients that are present.
//! Their awareness states must not reach a disk.

use super::client::{Users, write};
use crate::client::{awareness, message};
use bytes::Bytes;
use futures_util::{FutureExt, SinkExt, StreamExt, future::select_all};
use holdfast_crdt::{Document, StateVector};
use holdfast_harness::{
    cluster::{CLIENT_PORT, name},
    expect::{Checked, require},
};
use holdfast_host::Stream;
use holdfast_sim::{check::Violation, disk::DiskFault, draw::SeededRng, full::World};
use serde_json::{Value, json};
use std::{net::SocketAddr, path::Path, time::Duration};
use tokio_tungstenite::{WebSocketStream, client_async, tungstenite::Message};

const DOCUMENT: &str = "board";
const STALE: &str = "board?consistency=stale";
/// The editor's awareness state.
const STATE: &str = r#"{"name":"the editor's name"}"#;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The time for a message to reach a client on a healthy network.
const LATENCY: Duration = Duration::from_secs(1);
/// The silence after which a client counts as gone.
const GONE_AFTER: Duration = Duration::from_secs(30);
/// The interval at which a node looks for such clients.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    users.commit(nodes[0], write(DOCUMENT, "a")).await?;
    let mut editor = Socket::open(users, nodes[0]).await?;
    let neighbour = Socket::open(users, nodes[0]).await?;
    let mut observer = Socket::open(users, nodes[1]).await?;

    // The first state may also arrive as the response to the request of a room that has just opened.
    for clock in 1..=2 {
        let present = awareness(1, clock, STATE);
        editor.send(&present).await;
        let subject = "the state of a client of another node";
        observer
            .expect_awareness(subject, &present, LATENCY)
            .await?;
    }
    let announced_at = users.world.now();

    // The observer's node does not learn that the editor disconnects.
    users.partition(&[&nodes[..1], &nodes[1..]]);
    lose_power_once_seen(users, rng, editor, neighbour).await?;
    check_disks(&users.world)?;

    let gone = awareness(1, 2, "null");
    let deadline = announced_at + GONE_AFTER + EXPIRY_INTERVAL + LATENCY;
    let subject = "the departure of a silent client";
    let timeout = deadline.saturating_sub(users.world.now());
    observer.expect_awareness(subject, &gone, timeout).await?;
    let silence = users.world.now() - announced_at;
    if silence + LATENCY < GONE_AFTER {
        let message = format!("expected a client to stay for {GONE_AFTER:?}, got {silence:?}");
        return Err(Violation::new("awareness", message).at(nodes[1]));
    }
    Ok(())
}

/// Checks that no file contains the editor's awareness state.
fn check_disks(world: &World) -> Checked {
    for node in 0..world.plan().nodes {
        for (path, _) in world.disk(node, |disk| disk.files()) {
            let bytes = world.disk(node, |disk| disk.contents(&Path::new("/").join(&path)));
            let bytes = bytes.expect("the file is listed");
            let is_stored = String::from_utf8_lossy(&bytes).contains(STATE);
            require(!is_stored, "awareness", || {
                format!(
                    "expected no awareness state on {}, got one in {path}",
                    name(node)
                )
            })?;
        }
    }
    Ok(())
}

/// An isolated node with a slow or failing disk loses power while it stores an edit, or else as soon as the edit's author, another of
/// its clients or a reader has seen it.
async fn lose_power_once_seen(
    users: &Users,
    rng: &mut SeededRng,
    mut editor: Socket<'_>,
    mut neighbour: Socket<'_>,
) -> Checked {
    let mut copy = Document::default();
    let mut edit = copy.edit(1);
    (edit.set(&"map".into(), "seen", &true.into())).expect("the root is unused");
    let update = message(&[0, 2], &edit.finish().expect("it has changed"));

    let node = editor.node;
    let edited = json!({"seen": true});
    let read = || async { Checked::<Value>::Ok(users.content(node, STALE).await?["map"].clone()) };

    let stall = Duration::from_millis(rng.magnitude(1, 3_000));
    if rng.chance(0.5) {
        users.world.stall_disk(node, stall);
    } else {
        // Unlike a stall, this does not delay reads.
        users.world.disk(node, |disk| disk.inject(DiskFault::Write));
    }
    users
        .world
        .crash_at_disk_op(node, rng.magnitude(1, 100) - 1);
    editor.send(&update).await;
    let timeout = stall + LATENCY;
    let poll = async {
        while !read().await.is_ok_and(|map| map == edited) {
            users.host.sleep(POLL_INTERVAL).await;
        }
    };
    let witnesses = [
        editor.receives("its edit", &update, timeout).boxed(),
        neighbour.receives("an edit", &update, timeout).boxed(),
        poll.map(|()| true).boxed(),
    ];
    let is_seen = select_all(witnesses).await.0;
    users.world.power_cut(node);
    users.world.restart(node);
    if !is_seen {
        return Ok(());
    }

    let subject = ("durability", "an edit that a client had seen");
    users.eventually(subject, &edited, read).await
}

struct Socket<'a> {
    users: &'a Users,
    node: u32,
    stream: WebSocketStream<Stream>,
}

impl<'a> Socket<'a> {
    /// Connects, and waits until the node has opened the document.
    async fn open(users: &'a Users, node: u32) -> Checked<Socket<'a>> {
        // A linearizable read waits until the node has the document.
        users.content(node, DOCUMENT).await?;
        let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
        let credential = users.as_operator();
        let url = format!("ws://{address}/v1/documents/{DOCUMENT}?{credential}");
        let connect = async {
            let stream = users.host.network.connect(address).await.ok()?;
            let (mut stream, _) = client_async(url, stream).await.ok()?;
            let request = message(&[0, 0], &StateVector::default().encode());
            stream.send(Message::binary(request)).await.ok()?;
            stream.next().await?.ok()?;
            Some(stream)
        };
        let Ok(Some(stream)) = users.host.timeout(LATENCY, connect).await else {
            let message = format!("expected a WebSocket for `{DOCUMENT}`, got none");
            return Err(Violation::new("liveness", message).at(node));
        };
        Ok(Socket {
            users,
            node,
            stream,
        })
    }

    async fn send(&mut self, message: &Bytes) {
        // After an error, the expected response does not arrive.
        let _ = self.stream.send(Message::binary(message.clone())).await;
    }

    /// Skips other messages, and returns whether the expected one arrives in time.
    async fn receives(&mut self, subject: &str, expected: &Bytes, timeout: Duration) -> bool {
        let Users { world, host, .. } = self.users;
        let began = world.now();
        let receive = async {
            while self.stream.next().await?.ok()?.into_data() != expected {}
            Some(())
        };
        let has_arrived = host.timeout(timeout, receive).await == Ok(Some(()));
        world.log_call(began, || {
            format!("await {subject} at {} -> {has_arrived}", name(self.node))
        });
        has_arrived
    }

    async fn expect_awareness(
        &mut self,
        subject: &str,
        expected: &Bytes,
        timeout: Duration,
    ) -> Checked {
        if self.receives(subject, expected, timeout).await {
            return Ok(());
        }
        let message = format!("expected {subject} within {timeout:?}, got no such message");
        Err(Violation::new("awareness", message).at(self.node))
    }
}
