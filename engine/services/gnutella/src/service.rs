//! The handle of a running service, with startup and shutdown.

use crate::{
    BlobStore, Error, GnutellaSection, Settings, StartError,
    config::{MAX_CALLERS, MAX_CALLERS_PER_ADDRESS},
    connection_limits::Slots,
    download::{self, Downloads},
    listener,
    metrics::Counters,
    overlay::{self, Overlay},
    push::Pushes,
    search::Searches,
    share::{Shares, scan},
    tasks::{Signal, lock},
};
use holdfast_host::{Host, TaskHandle, race::both};
use std::{
    net::SocketAddrV4,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::oneshot;

pub(crate) const AGENT: &str = concat!("Holdfast/", env!("CARGO_PKG_VERSION"));
/// Maximum time that shutdown waits for downloads to save their state.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The state that all tasks of the service share.
pub(crate) struct Shared {
    pub host: Host,
    pub section: GnutellaSection,
    pub directory: PathBuf,
    pub address: SocketAddrV4,
    pub blobs: Option<Arc<dyn BlobStore>>,
    pub stop: Signal,
    pub overlay: Overlay,
    pub shares: Shares,
    pub searches: Searches,
    pub downloads: Downloads,
    pub pushes: Pushes,
    pub callers: Slots,
    pub slots: Slots,
    pub counters: Counters,
}

impl Shared {
    /// Starts a task that ends with the service.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        drop(self.stop.spawn(&self.host, name, task));
    }
}

/// Stops all tasks when the last handle is dropped. Also holds the listener task.
struct Owner(Arc<Shared>, Mutex<Option<TaskHandle>>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.stop.raise();
        self.0.downloads.cancel_all();
    }
}

/// A running Gnutella node. Clones share it, and it ends when the last one is dropped.
#[derive(Clone)]
pub struct Gnutella(Arc<Owner>);

impl Gnutella {
    /// Opens the port, loads the service's directory, and starts connecting to peers, scanning shares and resuming
    /// downloads.
    pub async fn start(host: &Host, settings: Settings) -> Result<Gnutella, StartError> {
        let unset = || StartError::Settings("gnutella.listen is not set".to_owned());
        let mut address = settings.section.listen.ok_or_else(unset)?;
        settings
            .section
            .validate()
            .map_err(|error| StartError::Settings(error.message))?;
        let listener = host.network.listen(address.into()).await;
        let listener = listener.map_err(|error| StartError::Listen { address, error })?;
        address.set_port(listener.local_addr().port());
        let task_settings = settings.clone();
        let opened = host.blocking(move |disk| {
            let shares = Shares::open(disk, &task_settings)?;
            let downloads = Downloads::open(disk, &task_settings)?;
            let saved = overlay::SavedHosts::load(disk, &task_settings.directory)?;
            Ok::<_, StartError>((shares, downloads, saved))
        });
        let (shares, downloads, saved) = opened.await?;
        let Settings {
            section,
            directory,
            blobs,
            ..
        } = settings;
        let shared = Arc::new_cyclic(|shared| Shared {
            host: host.clone(),
            overlay: Overlay::new(host, shared.clone(), &section, address, saved),
            slots: Slots::new(section.upload_slots, section.upload_slots.div_ceil(2)),
            callers: Slots::new(MAX_CALLERS, MAX_CALLERS_PER_ADDRESS),
            section,
            directory,
            address,
            blobs,
            stop: Signal::default(),
            shares,
            searches: Searches::default(),
            downloads,
            pushes: Pushes::default(),
            counters: Counters::default(),
        });
        tracing::info!(%address, role = ?shared.section.role, "Gnutella node started");
        let listener_task = shared.stop.spawn(
            host,
            "gnutella-door",
            listener::run(shared.clone(), listener),
        );
        shared.spawn("gnutella-scan", scan::run(shared.clone()));
        overlay::start(&shared);
        download::resume(&shared);
        Ok(Gnutella(Arc::new(Owner(
            shared,
            Mutex::new(Some(listener_task)),
        ))))
    }

    /// Returns the listen address.
    pub fn address(&self) -> SocketAddrV4 {
        self.shared().address
    }

    /// Returns the problems that need an operator's attention.
    pub fn warnings(&self) -> Vec<String> {
        let shared = self.shared();
        let lonely = shared.overlay.warning(shared.host.now().as_nanos());
        lonely.into_iter().chain(shared.shares.warnings()).collect()
    }

    /// Sends Bye on all links, saves the known hosts and the download state, and stops all tasks.
    pub async fn shutdown(&self) {
        let shared = self.shared();
        shared.downloads.cancel_all();
        let saved = shared
            .host
            .timeout(STOP_TIMEOUT, shared.downloads.all_ended());
        both(overlay::leave(shared), saved).await;
        shared.stop.raise();
        let listener = lock(&self.0.1).take();
        if let Some(listener) = listener {
            listener.await;
        }
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0.0
    }

    /// Runs a change in its own task, so that cancelling the caller cannot leave disk and memory inconsistent.
    pub(crate) async fn run_to_completion<F>(
        &self,
        change: impl FnOnce(Arc<Shared>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let change = change(self.shared().clone());
        let (done, outcome) = oneshot::channel();
        self.shared().spawn(
            "gnutella-change",
            async move { drop(done.send(change.await)) },
        );
        outcome
            .await
            .unwrap_or_else(|_| Err(Error::NotReady("the node is stopping".to_owned())))
    }
}
