//! Misbehaving sources. Each runs the real service to generate query hits, which point to its own HTTP server.

use super::shared::{File, PORT, SharedState};
use holdfast_host::{Host, Stream, write_durably};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const FRONT_PORT: u16 = 8080;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Misbehaviour {
    /// Has all files, and sends corrupt, truncated or no data.
    Dishonest,
    /// Has one file, and always sends all of it, ignoring the requested range.
    Simple,
}

/// Starts the three clients of a run. The simple source is the only honest one with the file `rare`.
pub(super) fn start(shared: &Arc<SharedState>, rare: usize) {
    for (name, misbehaviour, files) in [
        ("liar", Misbehaviour::Dishonest, 0..=rare),
        ("simple", Misbehaviour::Simple, rare..=rare),
    ] {
        let own = shared.clone();
        drop(shared.world.client(name, move |host| async move {
            let files: Vec<&File> = own.files[files].iter().collect();
            let found = host
                .network
                .resolve(name, FRONT_PORT)
                .await
                .expect("a client has its name");
            let SocketAddr::V4(front) = found[0] else {
                unreachable!("names resolve to IPv4 addresses")
            };
            let _service = own
                .start(&host, &files, |section| section.advertise = Some(front))
                .await
                .expect("a client's disk works");
            let mut listener = host
                .network
                .listen(front.into())
                .await
                .expect("the port is free");
            for caller in 0..u64::MAX {
                if let Ok((stream, _)) = listener.accept().await {
                    let shared = own.clone();
                    let own_host = host.clone();
                    let rng = SeededRng::new(shared.world.plan().seed, Domain::Scenario, caller);
                    drop(host.spawn("front", async move {
                        drop(respond(&shared, &own_host, stream, misbehaviour, rng).await)
                    }));
                }
            }
        }));
    }
    let own = shared.clone();
    drop(shared.world.client("editor", move |host| async move {
        drop(edit(&own, &host).await)
    }));
}

async fn read_head(stream: &mut Stream) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    Ok(head)
}

async fn respond(
    shared: &SharedState,
    host: &Host,
    mut stream: Stream,
    misbehaviour: Misbehaviour,
    mut rng: SeededRng,
) -> io::Result<()> {
    let head = read_head(&mut stream).await?;
    let file = shared
        .files
        .iter()
        .find(|file| head.contains(&file.hash.to_string()));
    let mut bytes = file.ok_or(io::ErrorKind::NotFound)?.bytes.clone();
    let mut length = bytes.len();
    let offset = rng.range(0, bytes.len() as u64) as usize;
    if misbehaviour == Misbehaviour::Dishonest {
        match rng.range(0, 8) {
            0 => bytes.truncate(offset),
            1 => host.sleep(Duration::from_secs(60)).await,
            2 => length = offset,
            3 => bytes[offset] ^= 1,
            _ => bytes.iter_mut().for_each(|byte| *byte ^= 1),
        }
    }
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
    stream
        .write_all(&[head.as_bytes(), &bytes].concat())
        .await?;
    stream.shutdown().await
}

/// Modifies a shared file, and requests it by its old hash.
async fn edit(shared: &SharedState, host: &Host) -> io::Result<()> {
    let mut rng = SeededRng::new(shared.world.plan().seed, Domain::Workload, 1);
    let [old, new] = [100, 200].map(|length| File::new("notes.txt".to_owned(), length, &mut rng));
    let service = shared.start(host, &[&old], |_| {}).await?;
    service.scanned().await;
    host.blocking(move |disk| write_durably(disk, Path::new("/shared"), &new.name, &new.bytes))
        .await?;
    let own = host.network.resolve("editor", PORT).await?;
    let mut stream = host.network.connect(own[0]).await?;
    stream
        .write_all(format!("GET /uri-res/N2R?{} HTTP/1.0\r\n\r\n", old.hash.urn()).as_bytes())
        .await?;
    match read_head(&mut stream).await? {
        head if head.contains(" 404 ") => shared.world.mark("changed-file-refused"),
        head => shared.world.fail(
            "upload",
            format!("a modified file was served under its old hash: {head:?}"),
            None,
        ),
    }
    Ok(())
}
