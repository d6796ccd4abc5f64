//! The machines of a run: the nodes, with only the selected services, and the outside world that they contact.

use super::{CLIENTS, catalog::Catalog};
use holdfast_demo::serve_site;
use holdfast_harness::cluster::{self, name};
use holdfast_host::{Host, Stream, write_durably};
use holdfast_invoices::{Secret, render::Format};
use holdfast_node::config::{AuthKey, AuthMode, EngineConfig};
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{disk::SimDisk, draw::SeededRng, full::World};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{
    io,
    net::{Ipv4Addr, SocketAddrV4},
    path::Path,
    time::Duration,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

/// The machine with the web site and the mail server. All URLs in the profiles refer to it.
const OUTSIDE: &str = "shop";
/// A file in the root directory of each node, which Gnutella can share.
const SHARED_FILE: &str = "lamp.txt";
const GNUTELLA_PORT: u16 = 6346;

/// Starts all machines. Returns the clients' API keys, if the nodes require any.
pub(super) fn start(world: &World, catalog: &Catalog, rng: &mut SeededRng) -> Vec<ApiKey> {
    let services: Vec<&str> = catalog.profiles.keys().copied().collect();
    // Approvals need clients with different identities.
    let key_count = if rng.chance(0.5) { CLIENTS } else { 0 };
    let generate = |number| ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(u64::from(number)));
    let api_keys: Vec<ApiKey> = (0..key_count).map(generate).collect();
    // The short timeout makes a node report an unknown outcome before the client gives up.
    let request_timeout = Duration::from_millis(*rng.pick(&[1_000, 5_000]));

    let accepted = api_keys.clone();
    cluster::start(world, move |node, runtime| {
        let config = &mut holdfast_node_harness::engine_config();
        config.change_base(|base| base.clone_from(runtime));
        config.limits.request_timeout = request_timeout;
        require_keys(&accepted, config);
        for service in &services {
            enable(service, node, config);
        }
        // Disabled services keep their routes, unlike in other scenarios.
        *runtime = config.clone().into();
    });
    for node in 0..world.plan().nodes {
        let write =
            |disk: &mut SimDisk| write_durably(disk, Path::new("/"), SHARED_FILE, b"a lamp");
        world.disk(node, write).expect("the disk has no faults yet");
    }
    // It serves until the simulation ends.
    drop(world.client(OUTSIDE, serve_outside));
    api_keys
}

fn require_keys(keys: &[ApiKey], config: &mut EngineConfig) {
    for key in keys {
        config.auth.mode = AuthMode::Keys;
        config.auth.keys.push(AuthKey {
            id: key.id(),
            hash: key.hash(),
            scopes: ["*".parse().expect("a scope")].into(),
            expires: None,
            name: String::new(),
        });
    }
}

/// Enables a service, unless it is always on.
fn enable(service: &str, node: u32, config: &mut EngineConfig) {
    let nodes = config.cluster.peers.len() as u32;
    let others = |port: u16| {
        let others = (0..nodes).filter(|other| *other != node);
        others
            .map(|other| format!("{}:{port}", name(other)))
            .collect()
    };
    match service {
        "blobs" => config.blobs.enabled = true,
        "columns" => config.columns.enabled = true,
        "crawl" => config.crawl.enabled = true,
        "dht" => {
            config.dht.enabled = true;
            config.dht.bootstrap = others(config.dht.listen.port());
        }
        "experiments" => config.experiments.enabled = true,
        "gnutella" => {
            config.gnutella.listen = Some(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, GNUTELLA_PORT));
            config.gnutella.peers = others(GNUTELLA_PORT);
        }
        "invoices" => {
            let invoices = &mut config.invoices;
            invoices.enabled = true;
            invoices.smtp = Some(format!("smtp://{OUTSIDE}:25"));
            invoices.smtp_plain = true;
            // A seed must give the same run in builds with and without PDF support.
            invoices.attachment = Format::Cii;
            invoices.stripe_url = format!("http://{OUTSIDE}");
            invoices.stripe_key = Some(Secret("secret".to_owned()));
            invoices.stripe_webhook_secret = invoices.stripe_key.clone();
        }
        "ledger" => config.ledger.enabled = true,
        "models" => config.models.enabled = true,
        "payouts" => config.payouts.enabled = true,
        "search" => config.search.enabled = true,
        _ => {}
    }
}

async fn serve_outside(host: Host) {
    let listen = |port| host.network.listen((Ipv4Addr::UNSPECIFIED, port).into());
    let _site = serve_site(&host, listen(80).await.expect("a free port"));
    let mut mail = listen(25).await.expect("a free port");
    while let Ok((stream, _)) = mail.accept().await {
        // The sender retries after a broken connection.
        host.spawn("mail", async move { drop(accept_mail(stream).await) });
    }
}

/// Serves an SMTP session, and discards its messages.
async fn accept_mail(stream: Stream) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    stream.write_all(b"220 ready\r\n").await?;
    let mut is_in_message = false;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(());
        }
        if is_in_message && line != ".\r\n" {
            continue;
        }
        is_in_message = line == "DATA\r\n";
        let reply = if is_in_message {
            "354 continue\r\n"
        } else {
            "250 OK\r\n"
        };
        stream.write_all(reply.as_bytes()).await?;
    }
}
