//! Ten thousand watchers, each of which must see every version of its key in order.

use crate::{
    Figure,
    cluster::Cluster,
    load::{self, CONNECTIONS, VALUE},
    measure::{Result, percentile},
};
use bytes::{Buf, Bytes};
use holdfast_etcd::{Message, Method, messages::*};
use holdfast_http::grpc::{Channel, Replies, Requests};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const WATCHERS: usize = 10_000;
/// The number of watchers per key, each on a different stream.
const AUDIENCE: usize = 50;
const KEYS: usize = WATCHERS / AUDIENCE;
/// The number of streams, each on its own connection.
const STREAMS: usize = 100;
const RATE: u32 = 1000;
/// The timeout for all events to arrive after the last put.
const TIMEOUT: Duration = Duration::from_secs(60);

fn key(round: u16, number: usize) -> Bytes {
    format!("/bench/watched/{round}/{number:04}").into()
}

async fn next(replies: &mut Replies) -> Result<WatchResponse> {
    let message = replies
        .message()
        .await?
        .ok_or("a watch stream ended unexpectedly")?;
    let response = WatchResponse::decode(message)?;
    if response.canceled {
        Err(format!("a watcher was cancelled: {response:?}").into())
    } else {
        Ok(response)
    }
}

async fn open(channel: &Channel, round: u16, stream: usize) -> Result<(Requests, Replies)> {
    let (mut requests, mut replies) = channel.open(Method::Watch.path()).await?;
    for watcher in (stream..WATCHERS).step_by(STREAMS) {
        let create = WatchCreateRequest {
            key: key(round, watcher / AUDIENCE),
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest {
            create_request: Some(create),
            ..WatchRequest::default()
        };
        requests.send(&request.encode_to_vec())?;
    }
    for _ in 0..WATCHERS / STREAMS {
        next(&mut replies).await?;
    }
    Ok((requests, replies))
}

/// Reads until each watcher of a stream has seen `versions` versions. Returns the delays since the puts were sent.
async fn follow(mut replies: Replies, versions: usize, began: Instant) -> Result<Vec<f64>> {
    let mut seen = [0; WATCHERS / STREAMS];
    let mut delays = Vec::with_capacity(seen.len() * versions);
    while delays.len() < seen.len() * versions {
        let response = next(&mut replies).await?;
        let last = seen.get_mut(response.watch_id as usize);
        let last = last.ok_or("response for an unknown watcher")?;
        let now = began.elapsed();
        for event in response.events {
            let mut pair = event.kv.ok_or("an event has no key")?;
            *last += 1;
            if pair.version != *last {
                return Err(format!(
                    "gap in watch events: got version {}, expected {last}",
                    pair.version
                )
                .into());
            }
            let sent = Duration::from_nanos(pair.value.try_get_u64()?);
            delays.push(load::milliseconds(now - sent));
        }
    }
    Ok(delays)
}

pub async fn round(cluster: &Cluster, time: Duration, round: u16) -> Result<Vec<Figure>> {
    let puts = time.as_secs() as usize * RATE as usize;
    let began = Instant::now();
    let mut tasks = JoinSet::new();
    let mut senders = Vec::new();
    for (stream, channel) in cluster.connect(STREAMS).await?.iter().enumerate() {
        let (requests, replies) = open(channel, round, stream).await?;
        senders.push(requests);
        tasks.spawn(follow(replies, puts / KEYS, began));
    }
    let writers = cluster.connect(CONNECTIONS).await?;
    let before = cluster.cpu_seconds()?;
    let waits = load::paced(&writers, RATE, |number| {
        let mut value = VALUE.to_vec();
        value[..8].copy_from_slice(&(began.elapsed().as_nanos() as u64).to_be_bytes());
        (number < puts).then(|| (key(round, number % KEYS), value.into()))
    });
    let waits = waits.await?;
    let all = tokio::time::timeout(TIMEOUT, tasks.join_all()).await;
    let all = all.map_err(|_| "timed out waiting for events")?;
    let delays = all.into_iter().collect::<Result<Vec<_>>>()?.concat();
    let cpu_per_event = (cluster.cpu_seconds()? - before) * 1e6 / delays.len() as f64;
    Ok(vec![
        ("peak memory per member", cluster.peak_megabytes()?, "MB"),
        ("delay, p50", percentile(delays.clone(), 50), "ms"),
        ("delay, p99", percentile(delays, 99), "ms"),
        ("put p99", percentile(waits, 99), "ms"),
        ("member CPU time per delivery", cpu_per_event, "µs"),
    ])
}
