//! The disk and network operations that one request costs three nodes. The counts are deterministic, so a change that adds
//! a sync or a round trip shows here, on any machine.

use futures_util::future::join_all;
use holdfast_client::{Call, Client, ClientConfig, Effect};
use holdfast_harness::{
    cluster::{endpoints, name},
    run_world,
};
use holdfast_host::Host;
use holdfast_node::{Node, config::EngineConfig};
use holdfast_scenarios::custom::configure_node;
use holdfast_sim::{
    full::{Settings, World},
    plan::Plan,
};
use hyper::Method;
use serde_json::json;
use std::{fmt::Write, time::Duration};

const NODES: u32 = 3;
/// The number of requests in one measurement.
const REQUESTS: u64 = 320;

/// Builds the request with a number.
type Request = fn(u64) -> Call;

const OPERATIONS: [(&str, Request); 6] = [
    ("put", |number| {
        change(Method::PUT, &format!("/v1/kv/keys/{number}")).json(&"x".repeat(98))
    }),
    ("linearizable read", |_| {
        Call::new(Method::GET, "/v1/kv/keys/0", Effect::Read)
    }),
    ("table command", |_| {
        change(Method::POST, "/v1/keys").json(&json!({"scopes": ["kv:read"]}))
    }),
    ("100 ledger transfers", |number| {
        let transfer = |at| json!({"id": number * 100 + at, "debit_account_id": 1, "credit_account_id": 2, "amount": 1});
        change(Method::POST, "/v1/ledger/transfers")
            .json(&json!({"transfers": Vec::from_iter((1..=100).map(transfer))}))
    }),
    ("ledger transaction", |number| {
        change(Method::PUT, &format!("/v1/ledger/transactions/t{number}"))
            .json(&json!({"debit": {"1": "5"}, "credit": {"2": "5"}}))
    }),
    ("edit of one document", |_| {
        change(Method::POST, "/v1/documents/notes")
            .json(&json!({"changes": [{"write": {"text": "x"}}]}))
    }),
];

fn change(method: Method, target: &str) -> Call {
    Call::new(method, target, Effect::Command)
}

fn config(node: u32) -> EngineConfig {
    let mut config = EngineConfig::default();
    configure_node(&mut config, node, NODES);
    config.ledger.enabled = true;
    #[cfg(feature = "search")]
    {
        config.search.enabled = false;
    }
    #[cfg(feature = "columns")]
    {
        config.columns.enabled = false;
    }
    config
}

/// Returns the syncs, disk writes, bytes written, packets and bytes sent so far, including those of the clients.
fn totals(world: &World) -> [u64; 5] {
    let disks = Vec::from_iter((0..NODES).map(|node| world.disk(node, |disk| disk.counts())));
    [
        disks.iter().map(|disk| disk.syncs).sum(),
        disks.iter().map(|disk| disk.writes).sum(),
        disks.iter().map(|disk| disk.bytes_written).sum(),
        world.counts().links.sent,
        world.links(|links| links.bytes_sent()),
    ]
}

async fn measure(world: World, host: Host) -> String {
    let any = Client::new(&host, ClientConfig::new(endpoints(NODES)));
    for account in [1, 2] {
        let open = Call::new(
            Method::PUT,
            format!("/v1/ledger/accounts/{account}"),
            Effect::Read,
        );
        while any.send(&open.clone().json(&json!({}))).await.is_err() {}
    }
    // With one leader for all groups, no request is forwarded.
    let status = any.status(&any.endpoints()[0]).await.expect("a status");
    let ledger = status.groups.iter().find(|group| group.name == "ledger");
    let leader = ledger.and_then(|group| group.leader).expect("a leader");
    any.transfer_leader(leader).await.expect("accepted");
    host.sleep(Duration::from_secs(5)).await;
    let client = Client::new(
        &host,
        ClientConfig::new(vec![endpoints(NODES).remove(leader as usize - 1)]),
    );

    let mut table = format!(
        "{:22}clients  syncs  writes  kB written  packets  kB sent\n",
        ""
    );
    let mut first = 0;
    for (operation, request) in OPERATIONS {
        for clients in [1, 16] {
            let before = totals(&world);
            let send = async |offset: u64| {
                for number in (first + offset..first + REQUESTS).step_by(clients) {
                    client.send(&request(number)).await.expect("a response");
                }
            };
            join_all((0..clients as u64).map(send)).await;
            first += REQUESTS;

            let after = totals(&world);
            let [syncs, writes, written, packets, sent] =
                std::array::from_fn(|at| (after[at] - before[at]) as f64 / REQUESTS as f64);
            let written = written / 1e3;
            let sent = sent / 1e3;
            writeln!(table, "{operation:22}{clients:7}{syncs:7.1}{writes:8.1}{written:12.1}{packets:9.0}{sent:9.1}").unwrap();
        }
    }
    table
}

#[test]
fn the_cost_of_a_request_is_known() {
    let plan = Plan::quiet("cost", 1, NODES, Duration::from_secs(600).as_nanos() as u64);
    let ended = run_world(Settings::new(plan, 1), |world| async move {
        for node in 0..NODES {
            world.machine(&name(node), move |host| async move {
                let node = Node::launch(host, config(node)).await.expect("it starts");
                panic!("{}", node.failed().await);
            });
        }
        let outside = world.clone();
        world
            .client("client", move |host| measure(outside, host))
            .await
    });

    assert_eq!(ended.failures, []);
    insta::assert_snapshot!(ended.output.flatten().expect("it ends in time"));
}
