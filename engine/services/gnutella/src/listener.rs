//! The listener on the single port. It dispatches each connection by its first bytes.

use crate::{connection_limits::Slot, metrics::add, overlay, push, service::Shared, upload};
use holdfast_host::{Listener, Stream};
use std::{
    net::{SocketAddr, SocketAddrV4},
    sync::Arc,
    time::Duration,
};
use tokio::io::AsyncReadExt;

/// Timeout for an incoming connection to send its greeting.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_GREETING_BYTES: usize = 2048;
/// Delay after a failed accept, such as when file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum Caller {
    Servent,
    Downloader,
    Giver,
}

const GREETINGS: [(&[u8], Caller); 4] = [
    (b"GNUTELLA ", Caller::Servent),
    (b"GET ", Caller::Downloader),
    (b"HEAD ", Caller::Downloader),
    (b"GIV ", Caller::Giver),
];

pub(crate) async fn run(shared: Arc<Shared>, mut listener: Listener) {
    loop {
        match listener.accept().await {
            Ok(_)
                if shared.callers.in_use() + shared.overlay.sockets() >= shared.section.sockets =>
            {
                add(&shared.counters.callers_rejected, 1)
            }
            Ok((stream, SocketAddr::V4(address))) => match shared.callers.take(*address.ip()) {
                Some(slot) => shared.spawn(
                    "gnutella-caller",
                    handle_connection(shared.clone(), stream, address, slot),
                ),
                None => add(&shared.counters.callers_rejected, 1),
            },
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(%error, "failed to accept Gnutella connection");
                shared.host.sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn handle_connection(
    shared: Arc<Shared>,
    mut stream: Stream,
    address: SocketAddrV4,
    _slot: Slot,
) {
    let Ok(Some((caller, read))) = shared
        .host
        .timeout(GREETING_TIMEOUT, greeting(&mut stream))
        .await
    else {
        return add(&shared.counters.callers_rejected, 1);
    };
    match caller {
        Caller::Servent => overlay::accept(&shared, stream, address, read),
        Caller::Downloader => upload::serve(shared, stream, *address.ip(), read.into()).await,
        Caller::Giver => shared.pushes.deliver(&read, stream),
    }
}

/// Reads enough to identify the protocol, and for `GIV` up to the empty line. Returns `None` for an unknown protocol.
async fn greeting(stream: &mut Stream) -> Option<(Caller, Vec<u8>)> {
    let mut read = Vec::new();
    let mut buffer = [0; 512];
    while read.len() < MAX_GREETING_BYTES {
        let count = stream
            .read(&mut buffer)
            .await
            .ok()
            .filter(|count| *count > 0)?;
        read.extend_from_slice(&buffer[..count]);
        let (word, caller) = GREETINGS
            .iter()
            .find(|(word, _)| read.starts_with(word) || word.starts_with(&read))?;
        let is_whole = match caller {
            Caller::Giver => push::is_whole(&read),
            _ => read.len() >= word.len(),
        };
        if is_whole {
            return Some((*caller, read));
        }
    }
    None
}
