//! Puts at a fixed rate, first on an idle cluster and then during history compaction.

use crate::{
    Figure, Options,
    client::{self, put_request, send},
    cluster::Cluster,
    load::{self, CONNECTIONS, VALUE},
    measure::{Result, percentile},
};
use bytes::Bytes;
use holdfast_etcd::{Call, messages::*};
use holdfast_host::race::both;
use holdfast_http::grpc::{Channel, Status};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Puts per second.
pub const RATE: u32 = 500;
const KEYS: usize = 20_000;
/// The maximum number of puts, and the approximate maximum bytes, per transaction that writes history.
const BATCH: (usize, usize) = (100, 64 << 10);
/// The minimum time for which puts are measured after compaction starts, so that their p99 is meaningful.
const SHORTEST: Duration = Duration::from_secs(1);
/// The timeout for a compaction to free disk space.
const TIMEOUT: Duration = Duration::from_secs(1_200);
/// The maximum number of times that a busy cluster may reject a transaction.
const MAX_REJECTIONS: usize = 20;

pub async fn write(channel: &Channel, request: TxnRequest) -> Result<()> {
    for _ in 0..MAX_REJECTIONS {
        let Err(error) = send(channel, Call::TXN, request.clone()).await else {
            return Ok(());
        };
        let code = error.downcast_ref::<Status>().map(|status| status.code);
        if code != Some(Status::UNAVAILABLE) {
            return Err(error);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Err("failed to write the history to the cluster".into())
}

/// Writes each key once, then enough further versions to reach the configured history size.
async fn write_history(channels: &[Channel], options: &Options) -> Result<()> {
    let size = options.history_value_bytes.max(1);
    let old = (options.history_megabytes << 20) / size;
    let batch = (BATCH.1 / size).clamp(1, BATCH.0);
    let keys = (old / 10).clamp(batch, KEYS);
    let value = Bytes::from(vec![b'h'; size]);
    let writers = channels.len();
    let mut tasks = JoinSet::<Result<()>>::new();
    for (writer, channel) in channels.iter().cloned().enumerate() {
        let value = value.clone();
        tasks.spawn(async move {
            for first in (writer * batch..old + keys).step_by(writers * batch) {
                let key = |number| format!("/bench/history/{:08}", number % keys).into();
                let put = |number| put_request(key(number), value.clone()).into();
                let success = (first..first + batch).map(put).collect();
                write(
                    &channel,
                    TxnRequest {
                        success,
                        ..TxnRequest::default()
                    },
                )
                .await?;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

/// Waits up to a minute until the members use less than a tenth of a core, since they may still be writing snapshots.
pub async fn settle(cluster: &Cluster) -> Result<()> {
    for _ in 0..60 {
        let before = cluster.cpu_seconds()?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if cluster.cpu_seconds()? - before < 0.1 {
            break;
        }
    }
    Ok(())
}

async fn puts_while(channels: &[Channel], goes_on: impl Fn() -> bool) -> Result<Vec<f64>> {
    let next = |number| goes_on().then(|| (load::key(number), Bytes::from_static(&VALUE)));
    load::paced(channels, RATE, next).await
}

pub async fn round(cluster: &Cluster, time: Duration, options: &Options) -> Result<Vec<Figure>> {
    write_history(&cluster.connect(CONNECTIONS).await?, options).await?;
    // etcd's database file never shrinks automatically.
    let freed = cluster
        .is_ours()
        .then_some(options.history_megabytes as f64);
    let mut figures = measure(cluster, time, freed).await?;
    figures.push(("peak memory per member", cluster.peak_megabytes()?, "MB"));
    Ok(figures)
}

/// Compacts all history. If `freed` is given, also waits until 90% of that many megabytes are freed on disk.
async fn compact(cluster: &Cluster, channel: &Channel, freed: Option<f64>) -> Result<Duration> {
    let last = client::put(channel, "last".into(), Bytes::new()).await?;
    let request = CompactionRequest {
        revision: last.header.ok_or("the response has no header")?.revision,
        physical: true,
    };
    let before = cluster.disk_megabytes().await?;
    let began = Instant::now();
    send(channel, Call::COMPACT, request).await?;
    while let Some(freed) = freed
        && cluster.disk_megabytes().await? > before - 0.9 * freed
    {
        if began.elapsed() > TIMEOUT {
            return Err("timed out waiting for compaction to free disk space".into());
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(began.elapsed())
}

/// Measures puts on an idle cluster, then during a compaction.
pub async fn measure(cluster: &Cluster, time: Duration, freed: Option<f64>) -> Result<Vec<Figure>> {
    settle(cluster).await?;
    let channels = cluster.connect(CONNECTIONS).await?;
    let began = Instant::now();
    let idle = puts_while(&channels, || began.elapsed() < time).await?;

    let before = cluster.cpu_seconds()?;
    let began = Instant::now();
    let is_done = Cell::new(false);
    let mut elapsed = Ok(Duration::ZERO);
    let mut busy = Ok(Vec::new());
    let compaction = async {
        elapsed = compact(cluster, &channels[0], freed).await;
        is_done.set(true);
    };
    let goes_on = || !is_done.get() || began.elapsed() < SHORTEST;
    both(compaction, async {
        busy = puts_while(&channels, goes_on).await
    })
    .await;
    let elapsed = elapsed?;
    let busy = busy?;
    let cpu = cluster.cpu_seconds()? - before;
    let idle = percentile(idle, 99);
    let longest = percentile(busy.clone(), 100);
    let busy = percentile(busy, 99);
    Ok(vec![
        ("put p99 relative to baseline", busy / idle, "times"),
        ("put p99 without compaction", idle, "ms"),
        ("put p99 during compaction", busy, "ms"),
        ("slowest put during compaction", longest, "ms"),
        ("compaction time", elapsed.as_secs_f64(), "s"),
        ("total member CPU time", cpu, "s"),
    ])
}
