//! Takes a backup on a running node.

use super::{
    BLOB, Frame, GROUP, Head, JOURNAL, KEYS, TABLES,
    cut::{Captured, Cut},
    format::{Encoder, FRAME_BYTES},
};
use crate::maintenance::Maintenance;
use bytes::Bytes;
use holdfast_api::{BrokenOff, Problem, ProblemKind, backend::unread, rfc3339};
use holdfast_blobs::{BlobId, BlobInfo, Blobs, StoreError};
use holdfast_host::{BoxFuture, Host, OpenMode, read_exact_at};
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{Consistency, DATA_VERSION, PinnedFile, PinnedPart, StateFiles};
use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};
use tokio::sync::mpsc;

/// Access to a node's blobs for a backup.
pub trait BlobSource: Send + Sync {
    /// Returns the store.
    fn blobs(&self) -> &Blobs;

    /// Finds a blob and verifies its hash.
    fn find(&self, id: BlobId) -> BoxFuture<'_, Result<BlobInfo, StoreError>>;
}

/// The node's settings that a backup records in its head.
#[derive(Clone)]
pub(crate) struct Origin {
    pub cluster: String,
    pub cluster_id: u64,
    pub has_auth: bool,
}

/// A backup that has been captured but not yet sent.
pub(crate) struct Backup {
    host: Host,
    head: Head,
    files: Vec<(String, PinnedFile)>,
    pending_writes: Vec<(&'static str, Vec<u8>)>,
    blobs: Option<Arc<dyn BlobSource>>,
    keys: Kv,
}

impl Backup {
    /// Captures the data of all groups. Take one backup at a time, and call
    /// [`clean_up`](super::temp_files::clean_up) after each.
    pub async fn take(
        node: &Maintenance,
        origin: Origin,
        mut consistency: Consistency,
        blobs: Option<Arc<dyn BlobSource>>,
    ) -> Result<Backup, Problem> {
        if planted!("backup-stale") {
            consistency = Consistency::Stale;
        }
        // A write leaves its journal only once the tables have it, so the journals are read first.
        let pending_writes = node.pending_writes();
        let Cut {
            mut main,
            keys,
            groups: captured,
            left_out,
        } = Cut::take(node, consistency).await?;
        let status = node.replica.status().await.map_err(unread)?;
        let is_stale = consistency == Consistency::Stale;
        let mut groups = BTreeMap::new();
        let mut files = Vec::new();
        for (name, Captured { position, file }) in captured {
            files.push((format!("{GROUP}{name}"), file));
            groups.insert(name, position);
        }
        // A state machine that is restored ahead of its log would skip new entries up to its own index.
        for position in groups.values_mut().chain([&mut main.position]) {
            position.index = if planted!("restored-log-behind") && position.on_disk > 1 {
                position.on_disk - 1
            } else {
                position.index.max(position.on_disk)
            };
        }
        if main.position.index == 0 || groups.values().any(|position| position.index == 0) {
            let detail = "this node has not received the cluster's data yet";
            return Err(Problem::new(ProblemKind::Unavailable, detail));
        }
        files.insert(0, (TABLES.to_owned(), main.file));
        let head = Head {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            data_version: DATA_VERSION,
            taken_at: rfc3339(node.host.unix_time()),
            cluster: origin.cluster,
            cluster_id: format!("{:016x}", origin.cluster_id),
            node: status.id,
            revision: keys.revision(),
            keys: keys.key_count(),
            main: main.position,
            groups,
            left_out,
            has_blobs: blobs.is_some(),
            is_stale,
            unconfirmed: if is_stale {
                status.last_index.saturating_sub(main.position.index)
            } else {
                0
            },
            has_auth: origin.has_auth,
        };
        Ok(Backup {
            host: node.host.clone(),
            head,
            files,
            pending_writes,
            blobs,
            keys,
        })
    }

    /// Sends the whole backup, subject to backpressure from the receiver. Returns the number of bytes sent.
    pub async fn send(self, chunks: &mpsc::Sender<Result<Bytes, BrokenOff>>) -> io::Result<u64> {
        let mut out = FrameWriter {
            host: self.host,
            encoder: Encoder::default(),
            chunks,
            sent: 0,
        };
        out.send(Frame::Head(self.head.into())).await?;
        for (name, file) in self.files {
            out.host.delay_point("backup").await;
            out.send_pinned(name, file).await?;
        }
        for (service, writes) in self.pending_writes {
            out.send(Frame::Part(format!("{JOURNAL}{service}"))).await?;
            out.send_bytes(writes.into()).await?;
        }
        if let Some(blobs) = &self.blobs {
            out.send_blobs(blobs.as_ref()).await?;
        }
        out.send(Frame::Part(KEYS.to_owned())).await?;
        out.send_keys(&self.keys).await?;
        out.send(Frame::End).await?;
        Ok(out.sent)
    }
}

struct FrameWriter<'a> {
    host: Host,
    encoder: Encoder,
    chunks: &'a mpsc::Sender<Result<Bytes, BrokenOff>>,
    sent: u64,
}

impl FrameWriter<'_> {
    async fn send(&mut self, frame: Frame) -> io::Result<()> {
        let bytes = self.encoder.encode(&frame);
        self.sent += bytes.len() as u64;
        let sent = self.chunks.send(Ok(bytes)).await;
        sent.map_err(|_| io::Error::other("the client disconnected"))
    }

    async fn send_bytes(&mut self, bytes: Bytes) -> io::Result<()> {
        for chunk in bytes.chunks(FRAME_BYTES) {
            self.send(Frame::Data(bytes.slice_ref(chunk))).await?;
        }
        Ok(())
    }

    async fn send_keys(&mut self, keys: &Kv) -> io::Result<()> {
        let mut chunks = keys.snapshot_chunks();
        loop {
            let chunk;
            (chunk, chunks) = if keys.has_files() {
                self.host.blocking(move |_| (chunks.next(), chunks)).await
            } else {
                (chunks.next(), chunks)
            };
            match chunk {
                Some(chunk) => self.send_bytes(chunk.into()).await?,
                None => return Ok(()),
            }
        }
    }

    async fn send_pinned(&mut self, name: String, file: PinnedFile) -> io::Result<()> {
        self.send(Frame::Part(name.clone())).await?;
        for part in file.parts() {
            match part {
                PinnedPart::Bytes(bytes) => self.send_bytes(bytes.clone().into()).await?,
                PinnedPart::File(path) => match self.send_file(path.clone()).await {
                    // The check below reports it.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => break,
                    sent => sent?,
                },
            }
        }
        // Checking afterwards also covers corruption that occurs during a slow transfer.
        if self.host.blocking(move |disk| file.is_whole(disk)).await {
            Ok(())
        } else {
            Err(io::Error::other(format!("a file of {name} is corrupt")))
        }
    }

    async fn send_file(&mut self, path: PathBuf) -> io::Result<()> {
        let mut at = 0;
        loop {
            let path = path.clone();
            let read = self.host.blocking(move |disk| {
                let file = disk.open(&path, OpenMode::Read)?;
                let read = disk.len(file).and_then(|length| {
                    let mut chunk =
                        vec![0; length.saturating_sub(at).min(FRAME_BYTES as u64) as usize];
                    read_exact_at(disk, file, at, &mut chunk).map(|()| chunk)
                });
                disk.close(file);
                read
            });
            let chunk = read.await?;
            let is_last = chunk.len() < FRAME_BYTES;
            at += chunk.len() as u64;
            self.send_bytes(chunk.into()).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    async fn send_blobs(&mut self, blobs: &dyn BlobSource) -> io::Result<()> {
        for listed in blobs.blobs().list(None, usize::MAX) {
            let blob = match blobs.find(listed.id).await {
                Err(StoreError::NotFound(_)) => continue,
                found => found.map_err(io::Error::other)?,
            };
            self.send(Frame::Part(format!("{BLOB}{}", blob.id))).await?;
            for at in (0..blob.bytes).step_by(FRAME_BYTES) {
                let length = (blob.bytes - at).min(FRAME_BYTES as u64) as usize;
                let chunk = blobs.blobs().read(blob.id, at, length).await;
                self.send_bytes(chunk.map_err(io::Error::other)?).await?;
            }
        }
        Ok(())
    }
}
