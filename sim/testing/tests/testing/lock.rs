//! Workers increment a counter in a storage service, under a Holdfast lock. A worker that is paused outlives its lease,
//! and then overwrites newer data, unless the storage service checks the lock's fencing token.

use axum::http::Method;
use holdfast_testing::{
    Recipe, Sim,
    client::{Call, Client, Effect},
    cluster, faults_ended, note,
};
use serde_json::{Value, json};
use std::{
    error::Error,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::sleep,
};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

async fn post(cluster: &Client, path: &str, body: Value) -> Result<Value> {
    let call = Call::new(Method::POST, format!("/v1/kv/{path}"), Effect::Command);
    Ok(serde_json::from_slice(
        &cluster.once(call.json(&body)).await?.body,
    )?)
}

async fn increment(cluster: &Client) -> Result<()> {
    let lease = post(cluster, "leases", json!({"ttl": "2s"})).await?;
    let request = json!({"name": "counter", "lease": lease["lease"], "wait": "1s"});
    let lock = post(cluster, "lock", request).await?;

    let mut storage = TcpStream::connect("storage:7").await?;
    storage
        .write_u64(lock["fence"].as_u64().expect("a token"))
        .await?;
    let value = storage.read_u64().await?;
    sleep(Duration::from_millis(300)).await;
    storage.write_u64(value + 1).await?;
    storage.read_u8().await?;

    post(cluster, "unlock", json!({"key": lock["key"]}))
        .await
        .map(drop)
}

async fn worker() {
    let cluster = cluster();
    loop {
        if increment(&cluster).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

#[derive(Default)]
struct Counter {
    value: u64,
    highest_token: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Tokens {
    Checked,
    Ignored,
}

/// Serves one read and one write.
async fn serve(
    mut worker: TcpStream,
    counter: Arc<Mutex<Counter>>,
    tokens: Tokens,
) -> io::Result<()> {
    let token = worker.read_u64().await?;
    let value = {
        let mut counter = counter.lock().unwrap();
        counter.highest_token = counter.highest_token.max(token);
        counter.value
    };
    worker.write_u64(value).await?;

    let value = worker.read_u64().await?;
    {
        let mut counter = counter.lock().unwrap();
        if tokens == Tokens::Ignored || token == counter.highest_token {
            note(format!("token {token} writes {value}"));
            assert_eq!(value, counter.value + 1, "lost update");
            counter.value = value;
        }
    }
    worker.write_u8(1).await
}

async fn storage(tokens: Tokens) {
    let counter = Arc::new(Mutex::new(Counter::default()));
    let listener = TcpListener::bind("0.0.0.0:7").await.unwrap();
    let shared = counter.clone();
    tokio::spawn(async move {
        while let Ok((worker, _)) = listener.accept().await {
            tokio::spawn(serve(worker, shared.clone(), tokens));
        }
    });

    // Wait for the writes of resumed workers, and for progress.
    faults_ended().await;
    let before = counter.lock().unwrap().value;
    while counter.lock().unwrap().value < before + 2 {
        sleep(Duration::from_millis(100)).await;
    }
}

fn setup(sim: &mut Sim, tokens: Tokens) {
    sim.machine("worker-1", worker);
    sim.machine("worker-2", worker);
    sim.client("storage", storage(tokens));
}

#[holdfast_testing::test(faults = [Recipe::Pause], failover_ms = 2_000, shrink_seconds = 0)]
#[should_panic(expected = "lost update")]
fn a_lock_without_a_fencing_token_loses_an_update(sim: &mut Sim) {
    setup(sim, Tokens::Ignored);
}

#[holdfast_testing::test(seeds = 20, faults = [Recipe::Pause], failover_ms = 2_000)]
fn a_fencing_token_protects_the_counter(sim: &mut Sim) {
    setup(sim, Tokens::Checked);
}
