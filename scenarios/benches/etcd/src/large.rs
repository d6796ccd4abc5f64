//! A store ten times the size of a member's memory. The benchmark writes it, transfers it to a member under
//! writes, reads it, reopens it and deletes 60% of it.

use crate::{
    Figure, Options,
    client::{put_request, send},
    cluster::Cluster,
    compaction::{self, settle, write},
    load::{CONNECTIONS, milliseconds},
    measure::{Result, percentile},
};
use bytes::Bytes;
use holdfast_etcd::{Call, messages::*};
use holdfast_host::race::{First, first};
use holdfast_http::grpc::Channel;
use std::{
    error::Error,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The memory limit of each member.
pub const MEMORY_BYTES: u64 = 1_000_000_000;
/// The combined size of a key and its value.
pub const PAIR_BYTES: u64 = 1_000;
/// The number of puts per transaction, and of keys per deletion.
const BATCH: u64 = 64;
const DELETED_AT_ONCE: u64 = 2_000;
/// The bytes per second that are written while a member catches up.
const CATCH_UP_RATE: f64 = 5e6;
const READERS: u64 = 16;
/// A prime stride that visits all keys in a scattered order.
const STRIDE: u64 = 2_654_435_761;
/// The member that is stopped while the store is written.
const LATE: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(1_200);

fn key(number: u64) -> Bytes {
    format!("/bench/large/{number:012}").into()
}

fn value(number: u64) -> Bytes {
    let mut value = number.to_le_bytes().repeat(PAIR_BYTES as usize / 8);
    value.truncate(PAIR_BYTES as usize - key(number).len());
    value.into()
}

async fn fill(channels: &[Channel], keys: u64) -> Result<()> {
    let mut tasks = JoinSet::<Result<()>>::new();
    let writers = channels.len();
    for (writer, channel) in (0..).zip(channels.iter().cloned()) {
        tasks.spawn(async move {
            for first in (writer * BATCH..keys).step_by(writers * BATCH as usize) {
                let numbers = (first..keys.min(first + BATCH)).map(|at| at * STRIDE % keys);
                write(&channel, puts(numbers)).await?;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

/// Writes the keys again with the same values, at [`CATCH_UP_RATE`], and counts the bytes. Returns only after an error.
async fn rewrite(channel: &Channel, keys: u64, bytes: &mut u64) -> Box<dyn Error + Send + Sync> {
    let interval = (BATCH * PAIR_BYTES) as f64 / CATCH_UP_RATE;
    let mut ticks = tokio::time::interval(Duration::from_secs_f64(interval));
    loop {
        ticks.tick().await;
        let first = *bytes / PAIR_BYTES;
        let numbers = (first..first + BATCH).map(|at| at * STRIDE % keys);
        if let Err(error) = write(channel, puts(numbers)).await {
            return error;
        }
        *bytes += BATCH * PAIR_BYTES;
    }
}

fn puts(numbers: impl Iterator<Item = u64>) -> TxnRequest {
    let put = |number| put_request(key(number), value(number)).into();
    TxnRequest {
        success: numbers.map(put).collect(),
        ..TxnRequest::default()
    }
}

/// Reads a key, and checks its value.
async fn read(channel: &Channel, number: u64) -> Result<()> {
    let request = RangeRequest {
        key: key(number),
        ..RangeRequest::default()
    };
    match &send(channel, Call::RANGE, request).await?.kvs[..] {
        [pair] if pair.value == value(number) => Ok(()),
        other => Err(format!("unexpected result for key {number}: {other:?}").into()),
    }
}

/// Reads scattered keys for `time`. Returns the latency of each read in milliseconds.
async fn read_many(channels: &[Channel], keys: u64, time: Duration) -> Result<Vec<f64>> {
    let mut tasks = JoinSet::<Result<Vec<f64>>>::new();
    let began = Instant::now();
    for (reader, channel) in (0..READERS).zip(channels.iter().cycle().cloned()) {
        tasks.spawn(async move {
            let mut waits = Vec::new();
            while began.elapsed() < time {
                let at = reader + waits.len() as u64 * READERS;
                let sent = Instant::now();
                read(&channel, at * 1_000_003 % keys).await?;
                waits.push(milliseconds(sent.elapsed()));
            }
            Ok(waits)
        });
    }
    let waits: Result<Vec<_>> = tasks.join_all().await.into_iter().collect();
    Ok(waits?.concat())
}

async fn count(channel: &Channel, expected: u64) -> Result<()> {
    let request = RangeRequest {
        key: key(0),
        range_end: "/bench/large0".into(),
        count_only: true,
        ..RangeRequest::default()
    };
    match send(channel, Call::RANGE, request).await?.count {
        count if count as u64 == expected => Ok(()),
        count => Err(format!("found {count} keys, expected {expected}").into()),
    }
}

/// Starts the stopped member and returns the seconds until it serves a linearizable read.
async fn start_late(cluster: &mut Cluster) -> Result<f64> {
    let began = Instant::now();
    cluster.restart(LATE)?;
    loop {
        let first_read = async { read(&cluster.connect_to(LATE).await?, 0).await };
        match first_read.await {
            Ok(()) => return Ok(began.elapsed().as_secs_f64()),
            Err(error) if began.elapsed() > TIMEOUT => return Err(error),
            Err(_) => cluster.check_alive()?,
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn delete(channel: &Channel, keys: u64) -> Result<()> {
    for first in (0..keys).step_by(DELETED_AT_ONCE as usize) {
        let request = DeleteRangeRequest {
            key: key(first),
            range_end: key(keys.min(first + DELETED_AT_ONCE)),
            prev_kv: false,
        };
        send(channel, Call::DELETE_RANGE, request).await?;
    }
    Ok(())
}

async fn timed(work: impl Future<Output = Result<()>>) -> Result<f64> {
    let began = Instant::now();
    work.await.map(|()| began.elapsed().as_secs_f64())
}

pub async fn round(
    cluster: &mut Cluster,
    time: Duration,
    options: &Options,
) -> Result<Vec<Figure>> {
    let keys = options.store_megabytes * 1_000_000 / PAIR_BYTES;
    let limit = match cluster.limit(MEMORY_BYTES) {
        Ok(()) => MEMORY_BYTES as f64 / 1e6,
        Err(error) => {
            eprintln!("running the members without a memory limit: {error}");
            0.0
        }
    };
    let mut figures = vec![("memory limit per member (0 = none)", limit, "MB")];
    let mut note = |name, value, unit| {
        eprintln!("{name}: {value:.1} {unit}");
        figures.push((name, value, unit));
    };
    cluster.stop(LATE)?;
    let mut channels = Vec::new();
    for member in (0..LATE).cycle().take(CONNECTIONS) {
        channels.push(cluster.connect_to(member).await?);
    }
    let rate = options.store_megabytes as f64 / timed(fill(&channels, keys)).await?;
    note("write throughput with two members", rate, "MB/s");
    let began = Instant::now();
    let mut written = 0;
    let seconds = match first(
        start_late(cluster),
        rewrite(&channels[0], keys, &mut written),
    )
    .await
    {
        First::One(seconds) => seconds?,
        First::Other(error) => return Err(error),
    };
    note("catch-up time of the third member", seconds, "s");
    note(
        "writes meanwhile",
        written as f64 / 1e6 / began.elapsed().as_secs_f64(),
        "MB/s",
    );
    settle(cluster).await?;
    note(
        "disk usage per member",
        cluster.disk_megabytes().await?,
        "MB",
    );
    let channels = cluster.connect(CONNECTIONS).await?;
    let waits = read_many(&channels, keys, time).await?;
    let rate = waits.len() as f64 / time.as_secs_f64();
    note("random reads", rate, "1/s");
    note("their p99", percentile(waits, 99), "ms");
    let counted = timed(count(&channels[LATE], keys)).await?;
    note("time to count all keys", counted, "s");
    let peak = cluster.peak_megabytes()?;
    cluster.stop(LATE)?;
    note("restart time after a kill", start_late(cluster).await?, "s");

    // The deleted keys are scattered over all files, so every file is rewritten.
    let deleted = keys * 3 / 5;
    let elapsed = timed(delete(&channels[0], deleted)).await?;
    note("time to delete 60% of the keys", elapsed, "s");
    let freed = (deleted * PAIR_BYTES) as f64 / 1e6;
    figures.extend(compaction::measure(cluster, time, Some(freed)).await?);
    let channels = cluster.connect(CONNECTIONS).await?;
    for channel in &channels[..=LATE] {
        count(channel, keys - deleted).await?;
        for number in (deleted..keys).step_by(997) {
            read(channel, number).await?;
        }
    }
    let peak = peak.max(cluster.peak_megabytes()?);
    figures.extend([
        (
            "disk usage per member after deletion",
            cluster.disk_megabytes().await?,
            "MB",
        ),
        ("peak memory per member", peak, "MB"),
    ]);
    Ok(figures)
}
