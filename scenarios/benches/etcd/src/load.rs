//! Load generators: closed-loop clients, and puts at a fixed rate.

use crate::{
    Figure,
    client::{put, put_request, send},
    cluster::Cluster,
    measure::{Result, cpu_seconds, percentile},
};
use bytes::Bytes;
use holdfast_etcd::{Call, Message, Method, messages::*};
use holdfast_http::grpc::Channel;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

pub const CONNECTIONS: usize = 16;
pub const VALUE: [u8; 256] = [b'v'; 256];
const KEYS: usize = 20_000;
const WRITERS: usize = 256;
const READERS: usize = 64;
/// A prime stride that visits all keys in a scattered order.
const STRIDE: usize = 7919;

pub fn key(number: usize) -> Bytes {
    format!("/bench/key/{:08}", number * STRIDE % KEYS).into()
}

pub fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Writes every key once.
pub async fn fill(cluster: &Cluster) -> Result<()> {
    let channel = &cluster.connect(1).await?[0];
    for first in (0..KEYS).step_by(100) {
        let put = |number| put_request(key(number), Bytes::from_static(&VALUE)).into();
        let success = (first..first + 100).map(put).collect();
        let request = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        send(channel, Call::TXN, request).await?;
    }
    Ok(())
}

pub async fn puts(cluster: &Cluster, time: Duration) -> Result<Vec<Figure>> {
    let request = |number| put_request(key(number), Bytes::from_static(&VALUE)).encode_to_vec();
    let requests = (0..KEYS).map(request).collect();
    saturate(cluster, time, WRITERS, Method::Put, requests).await
}

pub async fn reads(cluster: &Cluster, time: Duration) -> Result<Vec<Figure>> {
    let request = |number| {
        RangeRequest {
            key: key(number),
            ..RangeRequest::default()
        }
        .encode_to_vec()
    };
    let requests = (0..KEYS).map(request).collect();
    saturate(cluster, time, READERS, Method::Range, requests).await
}

/// Runs closed-loop clients: each sends its next request as soon as it receives a response.
async fn saturate(
    cluster: &Cluster,
    time: Duration,
    clients: usize,
    method: Method,
    requests: std::sync::Arc<[Vec<u8>]>,
) -> Result<Vec<Figure>> {
    let channels = cluster.connect(CONNECTIONS).await?;
    let servers = cluster.cpu_seconds()?;
    let own = cpu_seconds();
    let began = Instant::now();
    let mut tasks = JoinSet::<Result<Vec<f64>>>::new();
    for (client, channel) in channels.iter().cycle().take(clients).cloned().enumerate() {
        let requests = requests.clone();
        tasks.spawn(async move {
            let mut waits = Vec::new();
            let mut sent = Instant::now();
            while sent - began < time {
                let request = &requests[(client + waits.len() * clients) % requests.len()];
                let response = channel.call(method.path(), request).await?;
                if method == Method::Range && response.len() < VALUE.len() {
                    return Err("a read did not find its key".into());
                }
                let now = Instant::now();
                waits.push(milliseconds(now - sent));
                sent = now;
            }
            Ok(waits)
        });
    }
    let mut waits = Vec::new();
    while let Some(done) = tasks.join_next().await {
        waits.extend(done??);
    }
    let count = waits.len() as f64;
    let rate = count / began.elapsed().as_secs_f64();
    let servers = cluster.cpu_seconds()? - servers;
    let own = cpu_seconds() - own;
    Ok(vec![
        ("throughput", rate, "1/s"),
        ("p50", percentile(waits.clone(), 50), "ms"),
        ("p99", percentile(waits, 99), "ms"),
        ("member CPU time per request", servers * 1e6 / count, "µs"),
        (
            "load generator CPU time per request",
            own * 1e6 / count,
            "µs",
        ),
    ])
}

/// Sends `rate` puts per second, without waiting for responses, until `next` returns `None`. Returns the latency of
/// each put in milliseconds.
pub async fn paced(
    channels: &[Channel],
    rate: u32,
    mut next: impl FnMut(usize) -> Option<(Bytes, Bytes)>,
) -> Result<Vec<f64>> {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / rate);
    let mut tasks = JoinSet::<Result<f64>>::new();
    for (number, channel) in channels.iter().cycle().cloned().enumerate() {
        ticks.tick().await;
        let Some((key, value)) = next(number) else {
            break;
        };
        let sent = Instant::now();
        tasks.spawn(async move {
            put(&channel, key, value).await?;
            Ok(milliseconds(sent.elapsed()))
        });
    }
    tasks.join_all().await.into_iter().collect()
}
