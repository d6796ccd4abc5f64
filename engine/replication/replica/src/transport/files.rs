//! Fetching a disk state machine's immutable files from other members, to replace corrupt ones.

use super::{
    Link, PeerPort, call, read_frame,
    wire::{self, Hello},
};
use crate::{Cluster, node::hints::PeerHints};
use holdfast_host::{Disk, Host, OpenMode, Stream, read_exact_at, write_all_at};
use serde::{Deserialize, Serialize};
use std::{io, path::Path, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The group identity in the [`Hello`] of a caller that requests a file.
pub(super) const FETCHING: u64 = u64::MAX - 1;
/// The response byte for a file request. It is followed by the file length (8 bytes, little endian) and the content.
/// Length zero means that the file was not found.
const FILE: u8 = 5;
/// Maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 512;
/// The chunk size for reading and writing.
const CHUNK_BYTES: u64 = 256 << 10;
/// The timeout for receiving one chunk.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A request for a file.
#[derive(Serialize, Deserialize)]
struct FileRequest {
    /// The cluster's identity, including the recovery id.
    cluster: u64,
    name: String,
}

/// The result of [`ReplicaHandle::fetch_file`](crate::ReplicaHandle::fetch_file).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// The file was fetched.
    There,
    /// No other member has the file.
    Nowhere,
    /// Not all members could be queried.
    Unknown,
}

/// Serves a file request.
pub(super) async fn give(link: &Link, stream: &mut Stream, body: &mut Vec<u8>) -> io::Result<()> {
    let request = read_frame(stream, body, MAX_REQUEST_BYTES);
    let file_request: FileRequest = link
        .host
        .timeout(link.ack_timeout, request)
        .await
        .map_err(|_| io::ErrorKind::TimedOut)??;
    let files = link.files.as_ref();
    let files = files.filter(|_| file_request.cluster == link.cluster);
    let path = files.and_then(|files| files.path(&file_request.name));
    let mut at = 0;
    let mut length = 0;
    loop {
        let path = path.clone();
        let read = link.host.blocking(move |disk| match path {
            Some(path) => read_chunk(disk, &path, at),
            None => Ok((0, Vec::new())),
        });
        let (found, chunk) = read.await?;
        if at == 0 {
            length = found;
            link.write(stream, &[FILE]).await?;
            link.write(stream, &length.to_le_bytes()).await?;
        }
        link.write(stream, &chunk).await?;
        at += chunk.len() as u64;
        if at >= length || chunk.is_empty() {
            return Ok(());
        }
    }
}

/// Reads a chunk of a file. Returns the file's total length, which is zero if it does not exist, and the chunk.
fn read_chunk(disk: &mut dyn Disk, path: &Path, at: u64) -> io::Result<(u64, Vec<u8>)> {
    let file = match disk.open(path, OpenMode::Read) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((0, Vec::new())),
        Err(error) => return Err(error),
    };
    let read = disk.len(file).and_then(|length| {
        let mut chunk = vec![0; length.saturating_sub(at).min(CHUNK_BYTES) as usize];
        read_exact_at(disk, file, at, &mut chunk)?;
        Ok((length, chunk))
    });
    disk.close(file);
    read
}

/// The client side of file requests.
pub(crate) struct FileFetcher<'a> {
    pub host: &'a Host,
    pub port: &'a PeerPort,
    pub hints: &'a PeerHints,
}

impl FileFetcher<'_> {
    /// Queries the other members in turn until one sends the file.
    pub async fn fetch(
        &self,
        cluster: &Cluster,
        group: &str,
        name: &str,
        target: &Path,
    ) -> Fetched {
        let own = self.port.link().id;
        let (Some(record), true) = (
            cluster.groups.get(group),
            cluster.members.contains_key(&own),
        ) else {
            return Fetched::Unknown;
        };
        let mut result = Fetched::Nowhere;
        for (peer, address) in cluster.members.iter().filter(|(peer, _)| **peer != own) {
            let hello = Hello {
                group: record.number,
                ..self.port.link().hello(FETCHING, *peer)
            };
            let address = self.hints.get(*peer).unwrap_or_else(|| address.clone());
            match self.fetch_from(&address, hello, name, target).await {
                Ok(true) => return Fetched::There,
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(peer, %error, "failed to fetch a file from a peer");
                    result = Fetched::Unknown;
                }
            }
        }
        result
    }

    /// Fetches a file from one member. Returns false if the member does not have it.
    async fn fetch_from(
        &self,
        address: &str,
        hello: Hello,
        name: &str,
        target: &Path,
    ) -> io::Result<bool> {
        let host = self.host;
        let (mut stream, length) = host
            .timeout(TIMEOUT, async {
                let mut stream = call(host, address, hello).await?;
                let request = FileRequest {
                    cluster: self.port.link().cluster,
                    name: name.to_owned(),
                };
                let mut frame = Vec::new();
                wire::encode(&request, &mut frame);
                stream.write_all(&frame).await?;
                stream.flush().await?;
                // Earlier versions send a different response byte. They have no such files.
                let length = match stream.read_u8().await? {
                    FILE => stream.read_u64_le().await?,
                    _ => 0,
                };
                Ok::<_, io::Error>((stream, length))
            })
            .await
            .map_err(|_| io::ErrorKind::TimedOut)??;
        if length == 0 {
            return Ok(false);
        }
        let mut at = 0;
        while at < length {
            let mut chunk = vec![0; (length - at).min(CHUNK_BYTES) as usize];
            let read = host.timeout(TIMEOUT, stream.read_exact(&mut chunk)).await;
            read.map_err(|_| io::ErrorKind::TimedOut)??;
            let path = target.to_owned();
            let offset = at;
            at += chunk.len() as u64;
            let written = host.blocking(move |disk| {
                let file = disk.open(&path, OpenMode::Create)?;
                let written = match offset {
                    0 => disk.set_len(file, 0),
                    _ => Ok(()),
                };
                let written = written.and_then(|()| write_all_at(disk, file, offset, &chunk));
                disk.close(file);
                written
            });
            written.await?;
        }
        Ok(true)
    }
}
