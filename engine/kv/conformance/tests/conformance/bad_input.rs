//! Requests that are wrong get etcd's own error, and other clients go on.

use crate::server::{TIMEOUT, Watch, all_of, get, next, put, subject, unary};
use holdfast_etcd::{Call, Code, Error, Message, Method, messages::*};
use holdfast_http::grpc::{Channel, Status};
use std::{fmt::Debug, time::Duration};
use tokio::time::{sleep, timeout};

#[track_caller]
fn assert_rejected<A: Debug>(reply: Result<A, Status>, error: Error) {
    let status = reply.expect_err("it is refused");
    assert_eq!(status, Status::new(error.code as u16, error.text));
}

async fn watch(channel: &Channel, key: &'static str) -> Watch {
    let mut watch = Watch::open(channel).await;
    watch.create(WatchCreateRequest {
        key: key.into(),
        ..WatchCreateRequest::default()
    });
    let created = watch.next().await;
    assert!(created.created && !created.canceled, "{created:?}");
    watch
}

#[tokio::test]
async fn oversized_or_invalid_requests_are_rejected_and_the_connection_stays_open() {
    let Some(server) = subject("etcd's limits").await else {
        return;
    };
    let channel = &server.connect().await;
    let sized = |bytes: usize| put("large", vec![7; bytes]);
    unary(channel, Call::PUT, &sized(1_500_000))
        .await
        .expect("within the limit");
    assert_rejected(
        unary(channel, Call::PUT, &sized(1_600_000)).await,
        Error::REQUEST_TOO_LARGE,
    );
    let huge = unary(channel, Call::PUT, &sized(3 << 20))
        .await
        .expect_err("too large");
    let text = "grpc: received message larger than max (3145740 vs. 2097152)";
    assert_eq!(huge, Status::new(Status::RESOURCE_EXHAUSTED, text));

    let reads = |count| all_of(vec![get("a").into(); count]);
    unary(channel, Call::TXN, &reads(128))
        .await
        .expect("within the limit");
    assert_rejected(
        unary(channel, Call::TXN, &reads(129)).await,
        Error::TOO_MANY_OPS,
    );
    let deep = (0..200).fold(reads(1), |inner, _| all_of(vec![inner.into()]));
    unary(channel, Call::TXN, &deep)
        .await
        .expect_err("too deep");

    let broken = channel.call(Method::Put.path(), b"\x0a\x7fcut").await;
    assert_eq!(broken.expect_err("no message").code, Status::INTERNAL);
    let unknown = channel.call("/etcdserverpb.KV/Guess", b"").await;
    assert_eq!(unknown.expect_err("no method").code, Status::UNIMPLEMENTED);

    let found = unary(channel, Call::RANGE, &get("large"))
        .await
        .expect("read");
    assert_eq!(
        (found.kvs[0].version, found.kvs[0].value.len()),
        (1, 1_500_000)
    );
}

#[tokio::test]
async fn expired_lease_deletes_its_keys_and_cannot_be_used() {
    let Some(server) = subject("dead leases").await else {
        return;
    };
    let channel = &server.connect().await;
    let mut watch = watch(channel, "held").await;
    let id = 9;
    let leased_put = PutRequest {
        lease: 9,
        ..put("held", "1")
    };
    unary(
        channel,
        Call::LEASE_GRANT,
        &LeaseGrantRequest { ttl: 3, id },
    )
    .await
    .expect("granted");
    unary(channel, Call::PUT, &leased_put)
        .await
        .expect("it lives");
    assert_eq!(watch.next().await.events[0].kind, EventType::PUT);
    assert_eq!(watch.next().await.events[0].kind, EventType::DELETE);

    assert_rejected(
        unary(channel, Call::PUT, &leased_put).await,
        Error::LEASE_NOT_FOUND,
    );
    assert_rejected(
        unary(channel, Call::LEASE_REVOKE, &LeaseId { id }).await,
        Error::LEASE_NOT_FOUND,
    );
    let renewed = unary(channel, Call::LEASE_KEEP_ALIVE, &LeaseId { id }).await;
    assert_eq!(renewed.expect("an answer").ttl, 0);
    let left = unary(
        channel,
        Call::LEASE_TIME_TO_LIVE,
        &LeaseTimeToLiveRequest { id, keys: true },
    )
    .await;
    assert_eq!(left.expect("an answer").ttl, -1);
    // etcd's locks are clients of its own store, and pass an error on without its code.
    let lock = LockRequest {
        name: "lock".into(),
        lease: id,
    };
    let passed_on = Error::new(Code::Unknown, Error::LEASE_NOT_FOUND.text);
    assert_rejected(unary(channel, Call::LOCK, &lock).await, passed_on);
}

#[tokio::test]
async fn reads_with_invalid_tokens_are_rejected() {
    let Some(server) = subject("wrong tokens").await else {
        return;
    };
    let channel = &server.connect().await;
    let name = String::from("root");
    let password = String::from("secret");
    let login = Credentials {
        name: name.clone(),
        password: password.clone(),
    };
    let grant = AuthUserGrantRoleRequest {
        user: name.clone(),
        role: name.clone(),
    };
    let user = AuthUserAddRequest {
        name,
        password,
        ..AuthUserAddRequest::default()
    };
    unary(channel, Call::USER_ADD, &user).await.expect("added");
    unary(channel, Call::USER_GRANT_ROLE, &grant)
        .await
        .expect("granted");
    unary(channel, Call::AUTH_ENABLE, &Empty {})
        .await
        .expect("enabled");
    let token = unary(channel, Call::AUTHENTICATE, &login)
        .await
        .expect("a token")
        .token;

    assert_rejected(
        unary(channel, Call::RANGE, &get("a")).await,
        Error::USER_EMPTY,
    );
    let other = if token.starts_with('A') { 'B' } else { 'A' };
    for invalid in ["nonsense", "a.1", ".", &format!("{other}{}", &token[1..])] {
        let outsider = &channel.clone().with("token", invalid);
        assert_rejected(
            unary(outsider, Call::RANGE, &get("a")).await,
            Error::INVALID_TOKEN,
        );
        assert_rejected(
            unary(outsider, Call::PUT, &put("a", "1")).await,
            Error::INVALID_TOKEN,
        );
        let mut watch = Watch::open(outsider).await;
        watch.create(WatchCreateRequest {
            key: "a".into(),
            ..WatchCreateRequest::default()
        });
        assert!(watch.next().await.canceled);
    }
    let root = &channel.clone().with("token", &token);
    assert_eq!(
        unary(root, Call::RANGE, &get("a"))
            .await
            .expect("read")
            .count,
        0
    );
    let changed = AuthUserChangePasswordRequest {
        name: login.name.clone(),
        password: "new".into(),
        hashed_password: String::new(),
    };
    unary(root, Call::USER_CHANGE_PASSWORD, &changed)
        .await
        .expect("changed");
    assert_rejected(
        unary(root, Call::RANGE, &get("a")).await,
        Error::INVALID_TOKEN,
    );
    assert_rejected(
        unary(channel, Call::AUTHENTICATE, &login).await,
        Error::AUTH_FAILED,
    );
}

#[tokio::test]
async fn half_close_keeps_a_watch_open_and_ends_a_keepalive_stream() {
    let Some(server) = subject("half-closed streams").await else {
        return;
    };
    let channel = &server.connect().await;
    let mut watch = watch(channel, "a").await;
    watch.requests.finish().expect("closed");
    // The server is to see the end before the put.
    sleep(Duration::from_millis(100)).await;
    unary(channel, Call::PUT, &put("a", "1"))
        .await
        .expect("put");
    assert_eq!(watch.next().await.events.len(), 1);

    unary(
        channel,
        Call::LEASE_GRANT,
        &LeaseGrantRequest { ttl: 600, id: 1 },
    )
    .await
    .expect("granted");
    let (mut requests, mut replies) = channel
        .open(Method::LeaseKeepAlive.path())
        .await
        .expect("a stream");
    for id in [1, 2] {
        requests
            .send(&LeaseId { id }.encode_to_vec())
            .expect("sent");
    }
    requests.finish().expect("closed");
    for expected in [(1, 600), (2, 0)] {
        let renewed: LeaseResponse = next(&mut replies).await;
        assert_eq!((renewed.id, renewed.ttl), expected);
    }
    assert_eq!(timeout(TIMEOUT, replies.message()).await, Ok(Ok(None)));

    let (mut requests, mut replies) = channel.open(Method::Put.path()).await.expect("a stream");
    requests.finish().expect("closed");
    let end = timeout(TIMEOUT, replies.message()).await.expect("it ends");
    end.expect_err("a call without a request fails");
}

#[tokio::test]
async fn stalled_watcher_does_not_block_others_or_lose_events() {
    /// 32 MB of events, far more than the windows of HTTP/2 and the server's buffer take.
    const PUTS: i64 = 2_000;
    let Some(server) = subject("a watcher that does not read").await else {
        return;
    };
    let channel = &server.connect().await;
    let mut stalled = watch(channel, "a").await;
    let mut lively = watch(channel, "a").await;
    let request = put("a", vec![7; 16 << 10]);
    let version = |event: &Event| event.kv.as_ref().map(|pair| pair.version);
    for expected in 1..=PUTS {
        unary(channel, Call::PUT, &request).await.expect("put");
        assert_eq!(version(&lively.next().await.events[0]), Some(expected));
    }
    let mut seen = 0;
    while seen < PUTS {
        let response = stalled.next().await;
        assert!(!response.canceled, "{response:?}");
        for event in &response.events {
            seen += 1;
            assert_eq!(version(event), Some(seen));
        }
    }
}
