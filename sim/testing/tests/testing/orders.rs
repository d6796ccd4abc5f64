//! An axum service that charges each order in the ledger. It retries after an error, and so charges some orders twice,
//! unless the id of the transfer is that of the order.

use axum::{
    Router,
    extract::Path,
    http::{Method, StatusCode},
    routing::post,
};
use holdfast_testing::{
    Sim, Simulation,
    client::{Call, Client, ClientConfig, Effect},
    cluster, endpoints, host, note, steps,
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};

const CONFIG: &str = "ledger.enabled = true";
const ATTEMPTS: u64 = 5;

/// Chooses the id of a transfer, given the order and the number of the attempt.
type TransferId = fn(u64, u64) -> u64;

async fn charge(nodes: &[Client], order: u64, transfer_id: TransferId) -> StatusCode {
    let transfer = json!({"debit_account_id": 1, "credit_account_id": 2, "amount": 1});
    for attempt in 0..ATTEMPTS {
        let target = format!("/v1/ledger/transfers/{}", transfer_id(order, attempt));
        let call = Call::new(Method::PUT, target, Effect::Command).json(&transfer);
        let node = &nodes[attempt as usize % nodes.len()];
        match timeout(Duration::from_millis(500), node.send(&call)).await {
            Ok(Ok(_)) => return StatusCode::OK,
            Ok(Err(_)) => sleep(Duration::from_millis(100)).await,
            Err(_) => note(format!("PUT {} timed out", call.target)),
        }
    }
    StatusCode::SERVICE_UNAVAILABLE
}

async fn shop(transfer_id: TransferId) {
    let client = |endpoint| Client::new(&host(), ClientConfig::single_attempt(vec![endpoint]));
    let nodes: Vec<Client> = endpoints().into_iter().map(client).collect();
    let order =
        move |Path(order): Path<u64>| async move { charge(&nodes, order, transfer_id).await };

    let app = Router::new().route("/orders/{order}", post(order));
    let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
    axum::serve(listener, app).await.unwrap();
}

/// Returns whether the shop has confirmed the order.
async fn submit(order: u64) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect("shop:80").await?;
    let request =
        format!("POST /orders/{order} HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.starts_with("HTTP/1.1 200"))
}

/// Repeats an idempotent request until it succeeds.
async fn insist(call: Call) -> Value {
    loop {
        match cluster().call(call.clone()).await {
            Ok(reply) => return reply,
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn customer() {
    let account = |method, id| Call::new(method, format!("/v1/ledger/accounts/{id}"), Effect::Read);
    insist(account(Method::PUT, 1).json(&json!({}))).await;
    insist(account(Method::PUT, 2).json(&json!({}))).await;

    let mut placed = 0;
    let mut confirmed = 0;
    let mut orders = steps(Duration::from_millis(250));
    while let Some(order) = orders.next().await {
        let result = timeout(Duration::from_secs(5), submit(order)).await;
        note(format!("order {order}: {result:?}"));
        placed += 1;
        confirmed += u64::from(matches!(result, Ok(Ok(true))));
    }

    let balance = insist(account(Method::GET, 2)).await["balance"].clone();
    let charged: u64 = balance.as_str().unwrap().parse().unwrap();
    assert!(charged <= placed, "{placed} orders, but {charged} charges");
    assert!(
        charged >= confirmed,
        "{confirmed} confirmed orders, but {charged} charges"
    );
}

#[holdfast_testing::test(seeds = 20, config = CONFIG)]
fn an_order_is_charged_once(sim: &mut Sim) {
    sim.machine("shop", || shop(|order, _| order));
    sim.client("customer", customer());
}

#[test]
fn a_new_id_for_each_attempt_charges_twice() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let name = concat!(module_path!(), "::a_new_id_for_each_attempt_charges_twice");
    let found = Simulation::new(name)
        .config(CONFIG)
        .shrink_seconds(600)
        .search(|sim| {
            sim.machine("shop", || shop(|order, attempt| order * ATTEMPTS + attempt));
            sim.client("customer", customer());
        });

    let found = found.unwrap().expect("a failing seed");
    println!("{found}");
    assert!(found.failure.message.contains("orders, but"), "{found}");
    assert!(found.faults.1 <= 2, "{found}");
}
