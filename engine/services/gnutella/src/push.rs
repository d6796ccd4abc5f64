//! Transfers from firewalled nodes: in response to a Push, the node connects back and sends `GIV`.

use crate::{metrics::add, search::Source, service::Shared, tasks::lock, upload};
use bytes::Bytes;
use data_encoding::HEXUPPER_PERMISSIVE as HEX;
use holdfast_api::percent_encode;
use holdfast_gnutella::Guid;
use holdfast_host::Stream;
use std::{
    net::SocketAddrV4,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{io::AsyncWriteExt, sync::oneshot};

/// Timeout for a push connection, incoming or outgoing.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The downloads waiting for a push connection, each with the servent ID. Bounded by the number of running downloads.
#[derive(Default)]
pub(crate) struct Pushes(Mutex<Vec<([u8; 16], oneshot::Sender<Stream>)>>);

/// Returns whether a `GIV` greeting ends with its empty line.
pub(crate) fn is_whole(greeting: &[u8]) -> bool {
    greeting.ends_with(b"\n\n") || greeting.ends_with(b"\n\r\n")
}

fn servent_of(greeting: &[u8]) -> Option<[u8; 16]> {
    let colon = greeting.iter().position(|byte| *byte == b':')?;
    HEX.decode(greeting.get(colon + 1..colon + 33)?)
        .ok()?
        .try_into()
        .ok()
}

impl Pushes {
    /// Hands a stream to the download that requested it, or closes it.
    pub fn deliver(&self, greeting: &[u8], stream: Stream) {
        let servent = servent_of(greeting);
        let mut waiting = lock(&self.0);
        if let Some(at) = waiting
            .iter()
            .position(|(id, taker)| Some(*id) == servent && !taker.is_closed())
        {
            drop(waiting.remove(at).1.send(stream));
        }
    }
}

/// Sends a push request to a source and waits for it to connect back.
pub(crate) async fn request(shared: &Shared, source: &Source) -> Result<Stream, &'static str> {
    if shared.section.firewalled {
        return Err("push is not possible because this node is firewalled");
    }
    let (taker, incoming) = oneshot::channel();
    {
        let mut waiting = lock(&shared.pushes.0);
        waiting.retain(|(_, taker)| !taker.is_closed());
        waiting.push((source.servent, taker));
    }
    if !shared.overlay.push(source) {
        return Err("no route for a push request");
    }
    let incoming = shared.host.timeout(TIMEOUT, incoming).await;
    incoming
        .ok()
        .and_then(Result::ok)
        .ok_or("no connection received after a push request")
}

/// Handles a Push: connects to the downloader and serves its requests on that stream.
pub(crate) fn call_back(shared: &Arc<Shared>, servent_id: Guid, index: u32, address: SocketAddrV4) {
    let Some(slot) = shared.callers.take(*address.ip()) else {
        return add(&shared.counters.callers_rejected, 1);
    };
    let catalog = shared.shares.catalog();
    let name = catalog
        .items
        .get(index as usize)
        .map_or("", |item| &item.file.name);
    let greeting = format!(
        "GIV {index}:{}/{}\n\n",
        HEX.encode(&servent_id.0),
        percent_encode(name.as_bytes())
    );
    let task_shared = shared.clone();
    shared.spawn("gnutella-give", async move {
        let _slot = slot;
        let call = task_shared.host.timeout(TIMEOUT, async {
            let mut stream = task_shared.host.network.connect(address.into()).await?;
            stream.write_all(greeting.as_bytes()).await?;
            stream.flush().await.map(|()| stream)
        });
        match call.await {
            Ok(Ok(stream)) => upload::serve(task_shared, stream, *address.ip(), Bytes::new()).await,
            _ => tracing::debug!(%address, "failed to connect back for a Gnutella push request"),
        }
    });
}
