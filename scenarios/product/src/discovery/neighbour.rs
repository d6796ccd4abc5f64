//! A neighbour's process: a DHT node, and a client that downloads blobs to the same machine's disk, which is also
//! subject to power loss.

use super::{
    choose::DOWNLOADS,
    shared::{NodeHandle, SharedState},
};
use holdfast_blobs::{BlobId, FetchError, Fetched, ProviderError, fetch};
use holdfast_host::{
    Host,
    race::{First, first},
    read_file,
};
use holdfast_http::{Client, ClientConfig, tls::Roots};
use holdfast_peers::{Dht, DhtHandle};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::sync::Notify;

/// The timeout for fetching a blob while faults are being injected.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Entities of [`Domain::Workload`].
const NEIGHBOUR: u64 = 1 << 51;

/// Runs a neighbour.
pub(super) async fn live(shared: SharedState, host: Host, node: u32, stops: Arc<Vec<Notify>>) {
    let world = &shared.world;
    let start = shared.process_began(node);
    let dht = match Dht::start(&host, shared.chosen.dht(node, true)).await {
        Ok(dht) => dht,
        Err(error) => {
            let message = format!("a DHT node failed to start: {error}");
            world.fail("recovery", message, Some(node));
            return;
        }
    };
    shared.add_handle(NodeHandle {
        node,
        start,
        dht: dht.clone(),
        member: None,
    });
    let entity = NEIGHBOUR + (u64::from(node) << 34) + u64::from(start);
    let downloader = Downloader {
        rng: SeededRng::new(world.plan().seed, Domain::Workload, entity),
        client: client(&host),
        shared: shared.clone(),
        host,
        node,
        dht: dht.clone(),
    };
    let stop = stops[node as usize].notified();
    if let First::One(()) = first(stop, downloader.run()).await {
        shared.remove_handle(node);
        dht.shutdown().await;
        world.mark("shut-down-in-order");
    }
}

/// Creates an HTTP client as `engine dht blob get` does.
pub(super) fn client(host: &Host) -> Client {
    let mut config = ClientConfig {
        accept_encoding: String::new(),
        ..ClientConfig::default()
    };
    config.timeouts.connect = Duration::from_secs(5);
    // A peer that is silent for this long is abandoned, since untrusted peers may hang.
    config.timeouts.head = Duration::from_secs(15);
    config.timeouts.body = Duration::from_secs(15);
    Client::new(host, config, &Roots::Bundled).expect("the settings make a client")
}

/// Records the marks for the result of a fetch.
pub(super) fn mark_fetched(shared: &SharedState, fetched: &Result<Fetched, FetchError>) {
    let world = &shared.world;
    let failed = match fetched {
        Ok(fetched) => {
            world.mark("blob-fetched");
            if fetched.resumed > 0 {
                world.mark("fetch-resumed");
            }
            if !fetched.failed.is_empty() {
                world.mark("next-provider-asked");
            }
            &fetched.failed[..]
        }
        Err(FetchError::Nobody(failed)) => &failed[..],
        Err(_) => return,
    };
    let is_lie = |error: &ProviderError| matches!(error, ProviderError::Lie(_));
    if failed.iter().any(|(_, error)| is_lie(error)) {
        world.mark("lie-found-out");
    }
}

struct Downloader {
    shared: SharedState,
    host: Host,
    node: u32,
    dht: DhtHandle,
    client: Client,
    rng: SeededRng,
}

impl Downloader {
    fn fail(&self, property: &str, message: String) {
        self.shared.world.fail(property, message, Some(self.node));
    }

    /// Fetches blobs while faults are being injected, then idles until the process exits.
    async fn run(mut self) {
        let errors = self.shared.disk_errors(self.node);
        if let Err(error) = self.check_downloads().await
            && self.shared.disk_errors(self.node) == errors
        {
            self.fail(
                "download",
                format!("cannot access the fetched files: {error}"),
            );
        }
        let pause = self.shared.chosen.pause.as_nanos() as u64 * 2;
        loop {
            let pause = Duration::from_nanos(self.rng.exponential(pause));
            self.host.sleep(pause).await;
            if self.shared.world.now() >= self.shared.world.horizon() {
                // The checker covers the time after the last fault.
                return std::future::pending().await;
            }
            self.fetch_some().await;
        }
    }

    /// Checks that each file named after a blob has that blob's content, even after a power cut.
    async fn check_downloads(&self) -> io::Result<()> {
        let max_bytes = self.shared.chosen.limits.blob_bytes;
        let problem = self.host.blocking(move |disk| {
            let directory = Path::new(DOWNLOADS);
            disk.create_dir(directory)?;
            for name in disk.list(directory)? {
                let Ok(id) = name.parse::<BlobId>() else {
                    continue;
                };
                let bytes = read_file(disk, &directory.join(&name), max_bytes)?;
                if BlobId::of(&bytes) != id {
                    return Ok(Some((id, bytes.len())));
                }
            }
            Ok::<_, io::Error>(None)
        });
        if let Some((id, bytes)) = problem.await? {
            let message = format!("after a restart, {id} has the wrong content ({bytes} bytes)");
            self.fail("fetched-bytes", message);
        }
        Ok(())
    }

    async fn fetch_some(&mut self) {
        let blob = self.rng.range(0, self.shared.blobs.len() as u64) as usize;
        let id = self.shared.blobs[blob].id;
        let Ok(found) = self.dht.get_peers(0, id.key()).await else {
            return;
        };
        let mut providers: Vec<SocketAddr> = found.peers;
        self.rng.shuffle(&mut providers);
        let target = PathBuf::from(DOWNLOADS).join(id.to_string());
        let settings = self.shared.chosen.fetching(TIMEOUT);
        let errors = self.shared.disk_errors(self.node);
        let host = &self.host;
        let client = &self.client;
        let fetched = fetch(host, client, id, &providers, &target, &settings).await;
        mark_fetched(&self.shared, &fetched);
        match fetched {
            Ok(_) => self.check_fetched(blob, target).await,
            Err(FetchError::Disk { path, error }) => {
                if self.shared.disk_errors(self.node) == errors {
                    self.fail("download", format!("{}: {error}", path.display()));
                }
            }
            Err(FetchError::InUse { target }) => {
                let message = format!(
                    "{} is reported as in use, but no download is using it",
                    target.display()
                );
                self.fail("download", message);
            }
            Err(FetchError::Nobody(_) | FetchError::TimedOut { .. }) => {}
        }
    }

    /// Verifies a fetched blob, and sometimes deletes it so that it is fetched again later.
    async fn check_fetched(&mut self, blob: usize, target: PathBuf) {
        let goes = self.rng.chance(0.6);
        let max_bytes = self.shared.chosen.limits.blob_bytes;
        let errors = self.shared.disk_errors(self.node);
        let read = self.host.blocking(move |disk| {
            let bytes = read_file(disk, &target, max_bytes);
            if goes && bytes.is_ok() {
                disk.remove(&target)?;
            }
            bytes
        });
        let right = &self.shared.blobs[blob];
        match read.await {
            Ok(bytes) if bytes == right.content => {}
            Ok(bytes) => {
                let message = format!(
                    "{} was fetched with the wrong content ({} bytes)",
                    right.id,
                    bytes.len()
                );
                self.fail("fetched-bytes", message);
            }
            Err(_) if self.shared.disk_errors(self.node) > errors => {}
            Err(error) => {
                let message = format!("{} was fetched but cannot be read: {error}", right.id);
                self.fail("download", message);
            }
        }
    }
}
