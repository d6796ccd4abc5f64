//! Tests of how a node learns the versions of its peers, and rejects outdated ones.

use super::*;

/// Accepts the next connection, and reads its handshake.
async fn next_call(listener: &mut Listener) -> (Hello, Stream) {
    let (mut stream, _) = listener.accept().await.expect("a call");
    let hello = read_hello(&mut stream, &mut Vec::new()).await;
    (hello.expect("a hello"), stream)
}

/// Plays node 2 while `link` connects to it, and returns the connection for messages. Before version 29, it closes the
/// request for its time.
async fn accept_as(version: u32, link: &Link, listener: &mut Listener) -> Stream {
    let (hello, messages) = next_call(listener).await;
    assert_eq!(hello.group, 0);

    let (hello, mut request) = next_call(listener).await;
    assert_eq!(hello.group, clocks::READING_CLOCK);
    if version >= 29 {
        let response = [&0_u64.to_le_bytes()[..], &version.to_le_bytes()].concat();
        request.write_all(&response).await.expect("sent");
        return messages;
    }
    drop(request);

    let (hello, mut request) = next_call(listener).await;
    assert_eq!(hello.cluster, discovery::PROBE_GROUP);
    let description = Met {
        version,
        ..link.described()
    };
    request
        .write_all(&description.encode())
        .await
        .expect("sent");
    messages
}

#[test]
fn a_peer_before_version_32_is_rejected_in_both_directions_until_it_is_upgraded() {
    for version in [28, 31] {
        let runtime = Runtime::new().expect("a runtime");
        let (link, mut arrived) = link(&runtime, LONG);
        let (clock, _) = crate::ClusterClock::attach(&link.host);
        assert!(link.node.clock.set(clock).is_ok());
        runtime.block_on(async {
            let address = open(&link).await;
            let mut early = call(&link, address, 2).await;
            assert_eq!(early.read_u8().await.ok(), Some(ACKNOWLEDGED));

            let mut listener = listen(&link).await;
            let outboxes = outboxes_to(&link, &listener, &PeerHints::default());
            outboxes.send(2, message(1, 3));
            let mut messages = accept_as(version, &link, &mut listener).await;
            assert!(messages.read_u8().await.is_err(), "it gets no message");
            assert!(matches!(
                arrived.recv().await,
                Some(PeerEvent::Unreachable(2))
            ));

            assert!(has_ended(&link, &mut early).await);
            let mut late = call(&link, address, 2).await;
            assert!(late.read_u8().await.is_err(), "it gets no acknowledgement");
            let mut other = call(&link, address, 3).await;
            assert_eq!(other.read_u8().await.ok(), Some(ACKNOWLEDGED));

            // The first outboxes drop messages during their backoff.
            let outboxes = outboxes_to(&link, &listener, &PeerHints::default());
            outboxes.send(2, message(1, 3));
            let mut messages = accept_as(32, &link, &mut listener).await;
            messages.read_u8().await.expect("a message");
            let mut upgraded = call(&link, address, 2).await;
            assert_eq!(upgraded.read_u8().await.ok(), Some(ACKNOWLEDGED));
        });
    }
}

#[test]
fn a_peer_of_version_1_is_recognized_by_its_acknowledgement() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    runtime.block_on(async {
        let mut listener = listen(&link).await;
        let outboxes = outboxes_to(&link, &listener, &PeerHints::default());
        outboxes.send(2, message(1, 3));
        let (_, mut peer) = next_call(&mut listener).await;
        peer.write_all(&[ACKNOWLEDGED_BY_VERSION_1])
            .await
            .expect("sent");
        assert!(has_ended(&link, &mut peer).await);
        assert!(link.is_outdated(2));
    });
}

#[test]
fn the_message_about_an_outdated_peer_gives_both_ways_forward() {
    let message = versions::describe_outdated(2, 28);
    assert!(message.starts_with("node 2 runs data version 28"));
    assert!(message.contains("Upgrade all members to version 32 first"));
    assert!(message.contains("stop all members and upgrade them together"));
}

#[test]
fn the_version_of_a_peer_that_has_just_started_is_read_before_it_gets_a_message() {
    let runtime = Runtime::new().expect("a runtime");
    let (link, _arrived) = link(&runtime, LONG);
    let (clock, _) = crate::ClusterClock::attach(&link.host);
    assert!(link.node.clock.set(clock).is_ok());
    runtime.block_on(async {
        let mut listener = listen(&link).await;
        let outboxes = outboxes_to(&link, &listener, &PeerHints::default());
        outboxes.send(2, message(1, 3));
        let mut body = Vec::new();

        // The peer serves no request for the time until it has accepted a connection for messages.
        let mut messages = loop {
            let (mut stream, _) = listener.accept().await.expect("a call");
            if read_hello(&mut stream, &mut body)
                .await
                .expect("a hello")
                .group
                == 0
            {
                break stream;
            }
        };
        let request = link.host.timeout(LONG / 4, listener.accept()).await;
        let (mut request, _) = request.expect("a request for the time").expect("a call");
        let hello = read_hello(&mut request, &mut body).await.expect("a hello");
        assert_eq!(hello.group, clocks::READING_CLOCK);
        let response = [&0_u64.to_le_bytes()[..], &DATA_VERSION.to_le_bytes()].concat();
        request.write_all(&response).await.expect("sent");

        messages.read_u8().await.expect("a message");
        let versions = link.node.bootstrap_versions.borrow();
        assert_eq!(versions.get(&2), Some(&DATA_VERSION));
    });
}
