//! `engine kv migrate`, from a real etcd.

use crate::server::{Program, Server, Watch, all_of, named, put, unary};
use holdfast_etcd::{Call, messages::*};
use holdfast_fixtures::{ENGINE, request};
use holdfast_http::grpc::Channel;
use serde_json::json;
use std::{path::Path, process::Command};

const LEASE: i64 = 77;

fn migrate(engine: &Path, etcd: &Server, node: &Server) -> std::process::Output {
    let mut command = Command::new(engine);
    command.args(["kv", "migrate", &format!("http://{}", etcd.address)]);
    command.arg(format!("--endpoint={}", node.address));
    command.output().expect("it runs")
}

async fn everything(channel: &Channel) -> (Vec<KeyValue>, i64) {
    let request = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        ..RangeRequest::default()
    };
    let response = unary(channel, Call::RANGE, &request).await.unwrap();
    (response.kvs, response.header.unwrap().revision)
}

/// Writes more keys than fit in one page or one request. Some share a revision, and some have a history or a lease.
async fn fill(etcd: &Channel) {
    for (id, ttl) in [(LEASE, 600), (LEASE + 1, 700)] {
        let grant = LeaseGrantRequest { id, ttl };
        unary(etcd, Call::LEASE_GRANT, &grant).await.unwrap();
    }
    for round in 0..40_u16 {
        let key = |number: u16| ((round * 10 + number) % 370).to_be_bytes().to_vec();
        let pairs = (0..10).map(|number| PutRequest {
            lease: if number == 3 { LEASE } else { 0 },
            ..put(key(number), vec![0xff; usize::from(number) * 300])
        });
        let transaction = all_of(pairs.map(RequestOp::from).collect());
        unary(etcd, Call::TXN, &transaction).await.unwrap();
    }
}

#[tokio::test]
async fn keys_keep_their_revisions_and_leases() {
    let (Some(etcd), Some(engine)) = (Program::etcd("migration"), named("migration", ENGINE))
    else {
        return;
    };
    let etcd = etcd.start(1).await.remove(0);
    let node = Program::Engine(engine.clone()).start(1).await.remove(0);
    let old = etcd.connect().await;
    let new = node.connect().await;
    fill(&old).await;

    let output = migrate(&engine, &etcd, &node);
    assert!(output.status.success(), "{output:?}");
    let (keys, old_revision) = everything(&old).await;
    let (copied, revision) = everything(&new).await;
    assert_eq!((keys.len(), &copied), (370, &keys));
    assert_eq!(revision, old_revision + 1_000_000_000);
    for (id, ttl) in [(LEASE, 600), (LEASE + 1, 700)] {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let lease = unary(&new, Call::LEASE_TIME_TO_LIVE, &request)
            .await
            .unwrap();
        assert!(lease.granted_ttl == ttl && lease.ttl > 500, "{lease:?}");
    }

    // A watcher that resumes where it left etcd must read again.
    let mut watch = Watch::open(&new).await;
    watch.create(WatchCreateRequest {
        key: "a".into(),
        start_revision: old_revision + 1,
        ..WatchCreateRequest::default()
    });
    assert!(watch.next().await.created);
    assert_eq!(watch.next().await.compact_revision, revision);

    let revoke = LeaseId { id: LEASE };
    unary(&new, Call::LEASE_REVOKE, &revoke).await.unwrap();
    let without_lease = Vec::from_iter(keys.into_iter().filter(|kv| kv.lease == 0));
    assert_eq!(everything(&new).await, (without_lease, revision + 1));
    let again = migrate(&engine, &etcd, &node);
    assert!(String::from_utf8_lossy(&again.stderr).contains("must be unused"));
}

#[tokio::test]
async fn an_inconsistent_import_changes_nothing() {
    let Some(engine) = named("import", ENGINE) else {
        return;
    };
    let node = Program::Engine(engine).start(1).await.remove(0);
    let import = |after: u64, [create, modified, version]: [u64; 3], lease: Option<&str>| {
        let pair = json!({"key": "a", "value": "", "create_revision": create, "mod_revision": modified, "version": version});
        let body = json!({"after": after, "revision": 9, "keys": [{"pair": pair, "lease": lease}]});
        let json = [("Content-Type", "application/json")];
        let port = node.address.port();
        request(
            port,
            "POST /v1/kv/import",
            &json,
            body.to_string().as_bytes(),
        )
        .status
    };
    assert_eq!(import(2, [3, 3, 1], None), 409);
    assert_eq!(import(1, [3, 3, 1], Some("4d")), 404);
    for revisions in [[1, 1, 1], [3, 10, 2], [4, 3, 1], [3, 4, 3], [3, 4, 1]] {
        assert_eq!(import(1, revisions, None), 400, "{revisions:?}");
    }

    let channel = node.connect().await;
    assert_eq!(everything(&channel).await, (Vec::new(), 1));
    for _ in 0..2 {
        assert_eq!(import(1, [3, 5, 2], None), 200);
    }
    let (keys, revision) = everything(&channel).await;
    assert_eq!((keys.len(), keys[0].version, revision), (1, 2, 9));
}
