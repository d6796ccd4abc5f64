//! The files of a run, and the honest nodes that share and download them.

use super::durable::{Acknowledged, Item};
use holdfast_gnutella::Sha1;
use holdfast_gnutella_service::{
    DownloadState, Gnutella, GnutellaSection, Role, Settings, SourceState,
};
use holdfast_harness::{cluster, corruption::LocalFiles};
use holdfast_host::{Host, write_durably};
use holdfast_sim::{draw::SeededRng, full::World};
use sha1::Digest;
use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddrV4},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

pub(super) const PORT: u16 = 6346;
const ULTRAPEERS: u32 = 2;
/// The last file is available only from a source that ignores `Range`.
pub(super) const FILES: usize = 5;
pub(super) const CHUNK_BYTES: u64 = 4 << 10;
pub(super) const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct File {
    pub name: String,
    pub bytes: Vec<u8>,
    pub hash: Sha1,
}

impl File {
    pub fn new(name: String, length: u64, rng: &mut SeededRng) -> File {
        let bytes: Vec<u8> = (0..length).map(|_| rng.bits() as u8).collect();
        File {
            name,
            hash: Sha1(sha1::Sha1::digest(&bytes).into()),
            bytes,
        }
    }
}

/// The state shared by all processes of a run.
pub(super) struct SharedState {
    pub world: World,
    pub files: Vec<File>,
    acknowledged: Acknowledged,
    /// The path of each download that a node has reported as done.
    done: Mutex<BTreeMap<(u32, usize), PathBuf>>,
}

impl LocalFiles for SharedState {
    fn is_checked(&self, path: &Path) -> bool {
        // A finished download belongs to the user, as the shared files do.
        path.starts_with("/gnutella") && !path.starts_with("/gnutella/downloads")
    }

    fn note_changed(&self, node: u32, path: &Path) {
        self.acknowledged.forget(node);
        self.done()
            .retain(|(owner, _), done| *owner != node || done != path);
    }
}

impl SharedState {
    pub fn new(world: World, files: Vec<File>) -> SharedState {
        SharedState {
            world,
            files,
            acknowledged: Acknowledged::default(),
            done: Mutex::default(),
        }
    }

    pub fn done(&self) -> MutexGuard<'_, BTreeMap<(u32, usize), PathBuf>> {
        self.done.lock().expect("no panic under this lock")
    }

    /// Whether a node starts with a file. Most files are on two nodes.
    fn has_file(&self, node: u32, file: usize) -> bool {
        let nodes = self.world.plan().nodes as usize;
        file < FILES - 1
            && (node as usize == nodes - 1 - file || (file > 0 && node as usize == file - 1))
    }

    pub fn missing_files(&self, node: u32) -> impl Iterator<Item = usize> {
        (0..FILES).filter(move |file| !self.has_file(node, *file))
    }

    /// Writes these files to the shared directory and starts the service, as a leaf unless `configure` changes the
    /// role.
    pub async fn start(
        &self,
        host: &Host,
        files: &[&File],
        configure: impl FnOnce(&mut GnutellaSection),
    ) -> io::Result<Gnutella> {
        let files: Vec<_> = files
            .iter()
            .map(|file| (file.name.clone(), file.bytes.clone()))
            .collect();
        let written = host.blocking(move |disk| {
            disk.create_dir(Path::new("/shared"))?;
            files.iter().try_for_each(|(name, bytes)| {
                write_durably(disk, Path::new("/shared"), name, bytes)
            })
        });
        written.await?;
        let mut section = GnutellaSection {
            listen: Some(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, PORT)),
            role: Role::Leaf,
            peers: (0..ULTRAPEERS)
                .map(|node| format!("{}:{PORT}", cluster::name(node)))
                .collect(),
            directories: vec!["/shared".into()],
            chunk_bytes: CHUNK_BYTES,
            ..GnutellaSection::default()
        };
        configure(&mut section);
        let settings = Settings::new(section, "/gnutella".into());
        Gnutella::start(host, settings)
            .await
            .map_err(io::Error::other)
    }

    pub async fn live(&self, host: &Host, node: u32) -> io::Result<()> {
        let shared: Vec<&File> = (0..FILES)
            .filter(|file| self.has_file(node, *file))
            .map(|file| &self.files[file])
            .collect();
        let configure = |section: &mut GnutellaSection| {
            section.role = if node < ULTRAPEERS {
                Role::Ultrapeer
            } else {
                Role::Leaf
            };
            section.firewalled = node == self.world.plan().nodes - 1;
        };
        let service = self.start(host, &shared, configure).await?;
        self.acknowledged.check(&self.world, &service, node);
        for file in self.missing_files(node) {
            let status = service.download_status(self.files[file].hash);
            if let Some(path) = status.ok().and_then(|status| status.path) {
                self.check(node, file, Path::new(&path));
            }
            let path = self.done().get(&(node, file)).cloned();
            if let Some(path) = path {
                self.check(node, file, &path);
                self.world.mark("kept-over-a-restart");
            } else if service
                .download_status(self.files[file].hash)
                .is_ok_and(|status| status.bytes > 0 && !status.state.is_over())
            {
                self.world.mark("resumed");
            }
        }
        let mut rng = host.rng("downloads");
        let mut settings_rng = host.rng("settings");
        // Nothing listens at the peer's port, so it does not change the overlay.
        let settings = [
            Item::Share(format!("/shared/{}", shared[0].name)),
            Item::Peer(format!("{}:{}", cluster::name(0), PORT + 1)),
        ];
        loop {
            for file in self.missing_files(node) {
                // Keep downloads running while faults are being injected.
                let is_again = self.world.now() + 5 * PAUSE < self.world.horizon()
                    && rand::RngExt::random_bool(&mut rng, 0.05);
                if is_again && self.done().remove(&(node, file)).is_some() {
                    self.toggle(&service, node, Item::Download(self.files[file].hash))
                        .await?;
                }
                if !self.done().contains_key(&(node, file)) {
                    self.fetch(&service, node, file).await?;
                }
            }
            for item in &settings {
                if self.world.now() < self.world.horizon()
                    && rand::RngExt::random_bool(&mut settings_rng, 0.05)
                {
                    self.toggle(&service, node, item.clone()).await?;
                }
            }
            host.sleep(PAUSE).await;
        }
    }

    async fn toggle(&self, service: &Gnutella, node: u32, item: Item) -> io::Result<()> {
        let toggled = self.acknowledged.toggle(service, node, item).await;
        toggled.map_err(io::Error::other)
    }

    /// Requests a file, and verifies it if the download is complete.
    async fn fetch(&self, service: &Gnutella, node: u32, file: usize) -> io::Result<()> {
        let item = Item::Download(self.files[file].hash);
        if !item.is_present(service) {
            self.toggle(service, node, item).await?;
        }
        let status = service
            .download(self.files[file].hash, None)
            .await
            .map_err(io::Error::other)?;
        let (DownloadState::Done, Some(path)) = (status.state, status.path) else {
            return Ok(());
        };
        self.done().insert((node, file), path.clone().into());
        self.check(node, file, Path::new(&path));
        let firewalled = World::ip(self.world.plan().nodes - 1);
        let is_honest = |address: &str| {
            (0..self.world.plan().nodes)
                .any(|node| address == format!("{}:{PORT}", World::ip(node)))
        };
        for source in status.sources.iter().filter(|source| source.bytes > 0) {
            match source.state {
                SourceState::Lied if is_honest(&source.address) => {
                    self.world.fail(
                        "honest-blamed",
                        format!(
                            "honest source {} was wrongly flagged as malicious",
                            source.address
                        ),
                        Some(node),
                    );
                }
                SourceState::Lied => self.world.mark("liar-named"),
                _ if source.address == format!("{firewalled}:{PORT}") => {
                    self.world.mark("fetched-by-push")
                }
                _ if source.bytes < status.bytes => self.world.mark("fetched-from-several"),
                _ => {}
            }
        }
        Ok(())
    }

    fn check(&self, node: u32, file: usize, path: &Path) {
        let read = self.world.disk(node, |disk| disk.contents(path));
        let File { name, bytes, .. } = &self.files[file];
        match read {
            Ok(read) if read == *bytes => {}
            Ok(read) => self.world.fail(
                "download",
                format!(
                    "download of {name} completed with the wrong content ({} bytes)",
                    read.len()
                ),
                Some(node),
            ),
            Err(error) => self.world.fail(
                "download",
                format!("download of {name} completed, but the file cannot be read: {error}"),
                Some(node),
            ),
        }
    }
}
