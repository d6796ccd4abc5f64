//! The HTTP server on which a scenario imitates another system, such as a bank or an object store.

use holdfast_api::{Handler, HttpLimits, Server};
use holdfast_host::Host;
use std::{net::Ipv4Addr, sync::Arc, time::Duration};

const LIMITS: HttpLimits = HttpLimits {
    max_connections: 10_000,
    max_head_bytes: 16 << 10,
    head_timeout: Duration::from_secs(60),
    write_timeout: Duration::from_secs(60),
};

/// Serves `handler` on port 80, until the server is dropped.
pub async fn start(host: &Host, handler: Arc<dyn Handler>) -> Server {
    let listener = host.network.listen((Ipv4Addr::UNSPECIFIED, 80).into());
    let listener = listener.await.expect("a free port");
    Server::start(host, listener, None, LIMITS, Arc::default(), handler)
}

/// Serves `handler` on port 80, until the simulation ends.
pub async fn serve(host: Host, handler: Arc<dyn Handler>) {
    let _server = start(&host, handler).await;
    std::future::pending().await
}
