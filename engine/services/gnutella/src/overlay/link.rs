//! The task of one link: it passes received bytes to the core, and writes the bytes that the core queued.

use crate::{
    metrics::add,
    service::Shared,
    tasks::{Signal, lock, until},
};
use holdfast_gnutella::LinkId;
use holdfast_host::{
    Stream,
    race::{First, first},
};
use std::{
    io,
    net::SocketAddrV4,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    sync::Notify,
};

/// Maximum number of bytes queued for a slow peer.
const MAX_UNSENT_BYTES: usize = 2 << 20;
const READ_BYTES: usize = 8 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for a closed link to flush its last bytes and for the peer to close.
pub(super) const LINGER: Duration = Duration::from_secs(2);

/// The send queue of a link.
#[derive(Default)]
pub(super) struct Queue {
    unsent: Mutex<Vec<u8>>,
    changed: Notify,
    closed: Signal,
}

impl Queue {
    /// Appends bytes. Returns false if the queue is full.
    pub fn push(&self, bytes: &[u8]) -> bool {
        let mut unsent = lock(&self.unsent);
        let fits = unsent.len() + bytes.len() <= MAX_UNSENT_BYTES;
        if fits {
            unsent.extend_from_slice(bytes);
            self.changed.notify_waiters();
        }
        fits
    }

    pub fn close(&self) {
        self.closed.raise();
        self.changed.notify_waiters();
    }

    /// Waits for bytes. Returns an empty vector once the link is closed and the queue is drained.
    async fn take(&self) -> Vec<u8> {
        until(&self.changed, || {
            let is_closed = self.closed.is_raised();
            Some(std::mem::take(&mut *lock(&self.unsent)))
                .filter(|bytes| is_closed || !bytes.is_empty())
        })
        .await
    }
}

pub(super) enum LinkStart {
    Call(SocketAddrV4),
    Accepted(Stream),
}

pub(super) async fn run(shared: Arc<Shared>, id: LinkId, queue: Arc<Queue>, begin: LinkStart) {
    let stream = match begin {
        LinkStart::Accepted(stream) => Ok(stream),
        LinkStart::Call(address) => connect(&shared, id, &queue, address).await,
    };
    let reason = match stream {
        Ok(stream) => {
            let (reader, writer) = tokio::io::split(stream);
            let traffic = first(
                write(&shared, &queue, writer),
                read(&shared, id, &queue, reader),
            );
            let lingered = async {
                queue.closed.raised().await;
                shared.host.sleep(LINGER).await;
            };
            match first(lingered, traffic).await {
                First::One(()) => String::new(),
                First::Other(First::One(reason) | First::Other(reason)) => reason,
            }
        }
        Err(error) => error.to_string(),
    };
    shared.overlay.link_ended(id, &queue, &reason);
}

/// The reason why an outgoing link has no stream.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    /// The core closed the link, and has its own reason.
    #[error("")]
    Closed,
    #[error("connection timed out")]
    TimedOut,
    #[error(transparent)]
    Io(#[from] io::Error),
}

async fn connect(
    shared: &Shared,
    id: LinkId,
    queue: &Queue,
    address: SocketAddrV4,
) -> Result<Stream, ConnectError> {
    let connecting = shared
        .host
        .timeout(CONNECT_TIMEOUT, shared.host.network.connect(address.into()));
    let First::Other(connected) = first(queue.closed.raised(), connecting).await else {
        return Err(ConnectError::Closed);
    };
    let stream = connected.map_err(|_| ConnectError::TimedOut)??;
    shared.overlay.turn(|core, turn| {
        core.learn_address(&stream);
        core.servent.connected(turn, id);
    });
    Ok(stream)
}

/// Reads until the stream ends, and returns the reason. The core processes each chunk before the next is read.
async fn read(
    shared: &Shared,
    id: LinkId,
    queue: &Queue,
    mut reader: impl AsyncRead + Unpin,
) -> String {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        match reader.read(&mut buffer).await {
            Ok(0) => return "the peer closed the connection".to_owned(),
            Ok(_) if queue.closed.is_raised() => {}
            Ok(count) => {
                add(&shared.counters.received_bytes, count as u64);
                shared
                    .overlay
                    .turn(|core, turn| core.servent.received(turn, id, &buffer[..count]));
            }
            Err(error) => return error.to_string(),
        }
    }
}

/// Writes until an error occurs, and returns it. After the last bytes, shuts down the write side and waits.
async fn write(shared: &Shared, queue: &Queue, mut writer: impl AsyncWrite + Unpin) -> String {
    loop {
        let bytes = queue.take().await;
        let written = async {
            if bytes.is_empty() {
                writer.shutdown().await?;
                return std::future::pending().await;
            }
            writer.write_all(&bytes).await?;
            writer.flush().await
        };
        if let Err(error) = written.await {
            return error.to_string();
        }
        add(&shared.counters.sent_bytes, bytes.len() as u64);
    }
}
