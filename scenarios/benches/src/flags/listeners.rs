//! Measures how quickly listening clients are notified of a flag change.

use crate::{
    engine::Engine,
    measure::{Result, median, percentile, plain_row},
};
use holdfast_record::worker::BenchRow;
use serde_json::json;
use std::{net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::Builder,
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

const LISTENERS: usize = 10_000;
const SWITCHES: usize = 10;
/// The interval between two flag changes.
const PAUSE: Duration = Duration::from_secs(1);
/// The timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the benchmark. The listeners run in this process and the node in a separate one.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = tempfile::tempdir()?;
    let [connections, watches] =
        ["connections", "watches"].map(|limit| format!("limits.{limit}={}", 2 * LISTENERS));
    let more = ["--set", &connections, "--set", &watches];
    let engine = Engine::start(&directory.path().join("data"), &more)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let delays = runtime.block_on(measure(engine.address))?;
    let note = format!(
        "{LISTENERS} connections to one node, {SWITCHES} flag changes, measured from the start of the request"
    );
    Ok(vec![
        plain_row(
            "flag change notification latency, median",
            median(delays.clone()),
            "ms",
            &note,
        ),
        plain_row(
            "flag change notification latency, p99",
            percentile(delays, 99),
            "ms",
            "",
        ),
        plain_row("node memory", engine.peak()? / 1e6, "MB peak", ""),
    ])
}

async fn send(address: SocketAddr, method: &str, path: &str, body: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\ncontent-type: application/json\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// Returns the notification latency for each listener and flag change, in milliseconds.
async fn measure(address: SocketAddr) -> Result<Vec<f64>> {
    let flag = json!({"variants": {"on": true, "off": false}, "defaultVariant": "on"});
    let file = json!({"flags": {"banner": flag}}).to_string();
    let definition = json!({ "definition": file }).to_string();
    let began = Instant::now();
    loop {
        let applied = send(address, "PUT", "/v1/flags/definition", &definition).await;
        match applied {
            Ok(response) if response.starts_with("HTTP/1.1 200") => break,
            _ if began.elapsed() > TIMEOUT => {
                return Err("timed out waiting for the node to serve requests".into());
            }
            _ => sleep(Duration::from_millis(100)).await,
        }
    }
    let (sender, mut receiver) = mpsc::unbounded_channel();
    for _ in 0..LISTENERS {
        let mut stream = TcpStream::connect(address).await?;
        let request =
            "GET /ofrep/v1/events HTTP/1.1\r\nhost: node\r\naccept: text/event-stream\r\n\r\n";
        stream.write_all(request.as_bytes()).await?;
        let mut bytes = [0; 1024];
        let count = timeout(TIMEOUT, stream.read(&mut bytes)).await??;
        if !bytes[..count].starts_with(b"HTTP/1.1 200") {
            return Err(String::from_utf8_lossy(&bytes[..count]).into_owned().into());
        }
        let sender = sender.clone();
        tokio::spawn(async move {
            while let Ok(count @ 1..) = stream.read(&mut bytes).await {
                // Other messages are keep-alives.
                if bytes[..count].windows(7).any(|part| part == b"refetch") {
                    let _ = sender.send(Instant::now());
                }
            }
        });
    }
    let mut waits = Vec::new();
    for switch in 0..SWITCHES {
        sleep(PAUSE).await;
        let verb = if switch % 2 == 0 { "off" } else { "on" };
        let sent = Instant::now();
        let path = format!("/v1/flags/{verb}/banner");
        let response =
            tokio::spawn(async move { send(address, "POST", &path, "{}").await.is_ok() });
        for _ in 0..LISTENERS {
            let at = timeout(TIMEOUT, receiver.recv())
                .await?
                .ok_or("a listener")?;
            waits.push((at - sent).as_secs_f64() * 1e3);
        }
        if !response.await? {
            return Err("a flag change request failed".into());
        }
    }
    Ok(waits)
}
