//! reqwest, axum, rustls and tonic, on the real `tokio::net`.

use crate::{http_client, ring};
use axum::{Json, Router, extract::State, routing::post};
use holdfast_testing::{Recipe, Sim, faults_ended, note, steps};
use rustls::pki_types::PrivateKeyDer;
use std::{
    collections::BTreeSet,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

const MS: Duration = Duration::from_millis(1);
const PARTITIONS: [Recipe; 2] = [Recipe::Partition, Recipe::Flap];

/// A set of numbers. A request adds one, and gets all.
fn service() -> Router {
    async fn add(
        State(set): State<Arc<Mutex<BTreeSet<u64>>>>,
        Json(number): Json<u64>,
    ) -> Json<BTreeSet<u64>> {
        let mut set = set.lock().unwrap();
        set.insert(number);
        Json(set.clone())
    }
    Router::new()
        .route("/", post(add))
        .with_state(Arc::default())
}

/// Checks that the set has every acknowledged number and none that was not sent, and that it is reachable in the end.
async fn use_service(client: reqwest::ClientBuilder, url: &str) {
    let client = client.timeout(500 * MS).build().unwrap();
    let add = async |number: u64| {
        client
            .post(url)
            .json(&number)
            .send()
            .await?
            .json::<BTreeSet<u64>>()
            .await
    };

    let mut sent = BTreeSet::from([0]);
    let mut acknowledged = BTreeSet::new();
    let mut steps = steps(50 * MS);
    while let Some(number) = steps.next().await {
        sent.insert(number);
        match add(number).await {
            Ok(_) => _ = acknowledged.insert(number),
            Err(error) => note(format!("{number}: {error}")),
        }
    }

    let set = loop {
        match add(0).await {
            Ok(set) => break set,
            Err(_) => sleep(100 * MS).await,
        }
    };
    assert!(set.is_superset(&acknowledged) && set.is_subset(&sent));
}

fn add_server(sim: &mut Sim) {
    sim.machine("server", || async {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        axum::serve(listener, service()).await.unwrap();
    });
}

#[holdfast_testing::test(seeds = 50, faults = PARTITIONS)]
fn reqwest_calls_axum_under_partitions(sim: &mut Sim) {
    add_server(sim);
    sim.client("client", use_service(http_client([]), "http://server/"));
}

/// The partitions of the test above do reach reqwest's connections.
#[holdfast_testing::test(seeds = 50, faults = PARTITIONS, shrink_seconds = 5)]
#[should_panic(expected = "TimedOut")]
fn a_client_that_expects_no_timeout_fails(sim: &mut Sim) {
    add_server(sim);
    sim.client("client", async {
        let client = http_client([]).timeout(2_000 * MS).build().unwrap();
        let mut steps = steps(200 * MS);
        while let Some(number) = steps.next().await {
            client
                .post("http://server/")
                .json(&number)
                .send()
                .await
                .unwrap();
        }
    });
}

struct TlsListener(TcpListener, TlsAcceptor);

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, peer) = self.0.accept().await.unwrap();
            if let Ok(Ok(stream)) = timeout(300 * MS, self.1.accept(stream)).await {
                return (stream, peer);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

#[holdfast_testing::test(seeds = 20, faults = PARTITIONS)]
fn reqwest_calls_axum_over_rustls(sim: &mut Sim) {
    // The key is generated on a machine, so that it is the same in every run of a seed.
    let (sender, mut certificate) = tokio::sync::watch::channel(None);
    sim.machine("server", move || {
        let identity = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
        sender.send_replace(Some(identity.cert.der().clone()));
        async move {
            let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
            let config = rustls::ServerConfig::builder_with_provider(ring().into());
            let config = config
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_no_client_auth();
            let config = config
                .with_single_cert(vec![identity.cert.der().clone()], key)
                .unwrap();
            let listener = TcpListener::bind("0.0.0.0:443").await.unwrap();
            axum::serve(TlsListener(listener, Arc::new(config).into()), service())
                .await
                .unwrap();
        }
    });
    sim.client("client", async move {
        let certificate = certificate
            .wait_for(Option::is_some)
            .await
            .unwrap()
            .clone()
            .unwrap();
        let certificate = reqwest::Certificate::from_der(&certificate).unwrap();
        use_service(http_client([certificate]), "https://server/").await;
    });
}

#[holdfast_testing::test(seeds = 30)]
fn a_tonic_channel_recovers_from_any_fault(sim: &mut Sim) {
    sim.machine("server", || async {
        let (_reporter, health) = tonic_health::server::health_reporter();
        let server = tonic::transport::Server::builder().add_service(health);
        server
            .serve("0.0.0.0:50051".parse().unwrap())
            .await
            .unwrap();
    });
    sim.client("client", async {
        let endpoint = tonic::transport::Endpoint::from_static("http://server:50051");
        // The timeout ends with the headers. Without keepalive, a client waits for ever for the body from a server that has lost power.
        let channel = endpoint
            .tcp_keepalive(Some(5_000 * MS))
            .tcp_keepalive_interval(Some(1_000 * MS))
            .connect_timeout(1_000 * MS)
            .timeout(500 * MS)
            .connect_lazy();
        let mut client = HealthClient::new(channel);
        let mut steps = steps(50 * MS);
        while steps.next().await.is_some() {
            let response = client.check(HealthCheckRequest::default()).await;
            note(format!(
                "{:?}",
                response.map(|response| response.into_inner().status())
            ));
        }

        faults_ended().await;
        let mut updates = loop {
            match client.watch(HealthCheckRequest::default()).await {
                Ok(response) => break response.into_inner(),
                Err(_) => sleep(100 * MS).await,
            }
        };
        assert_eq!(
            updates.message().await.unwrap().unwrap().status(),
            ServingStatus::Serving
        );
    });
}
