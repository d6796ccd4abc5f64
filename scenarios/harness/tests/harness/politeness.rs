//! Each gap between the HTTP client's requests, as the server sees it on the simulated clock.

use crate::world::*;
use holdfast_host::{BoxFuture, Host, Stream};
use holdfast_http::{
    BodyPolicy, Client, ClientConfig, Gate, GateError, Origin, Request, tls::Roots,
};
use holdfast_sim::full::World;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use url::Url;

const SECOND: Duration = Duration::from_secs(1);
/// Covers the network's delay, and connecting.
const TOLERANCE: Duration = Duration::from_millis(10);

/// Admits every request, with a gap of its own.
struct OwnGap(Duration);

impl Gate for OwnGap {
    fn admit<'a>(&'a self, _hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn gap(&self) -> Duration {
        self.0
    }
}

fn url() -> Url {
    Url::parse(&format!("http://{}/", name(0))).unwrap()
}

async fn get(client: Client, own_gap: u32) {
    let policy = |_: &_| BodyPolicy::Collect { max: 1 };
    let fetched = client
        .fetch(&Request::get(url()), &OwnGap(own_gap * SECOND), &policy)
        .await;
    fetched.outcome.expect("a response");
}

/// Records when each request arrives. After `max_responses`, it closes the connection instead of responding.
async fn serve(
    world: World,
    mut stream: Stream,
    max_responses: usize,
    arrivals: Arc<Mutex<Vec<Duration>>>,
) {
    let mut head = Vec::new();
    let mut responses = 0;
    while let Ok(byte) = stream.read_u8().await {
        head.push(byte);
        if head.ends_with(b"\r\n\r\n") {
            arrivals.lock().unwrap().push(world.now());
            if responses == max_responses {
                return;
            }
            responses += 1;
            stream
                .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                .await
                .unwrap();
        }
    }
}

/// Runs `workload` with a client whose default gap is two seconds, and checks each gap.
#[track_caller]
fn check_gaps(
    max_responses: usize,
    expected: &[u32],
    workload: impl AsyncFnOnce(Host, Client) + Send + 'static,
) {
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let log = arrivals.clone();
    simulate(quiet_settings(1), move |world| async move {
        let server = world.host(idle(&world, 0));
        let host = world.host(idle(&world, 1));
        let mut listener = server.network.listen(address(0)).await.unwrap();
        server.clone().spawn("listener", async move {
            while let Ok((stream, _)) = listener.accept().await {
                server.spawn(
                    "connection",
                    serve(world.clone(), stream, max_responses, log.clone()),
                );
            }
        });

        let config = ClientConfig {
            gap: 2 * SECOND,
            ..ClientConfig::default()
        };
        let client = Client::new(&host, config, &Roots::Bundled).unwrap();
        workload(host, client).await;
    });

    let gaps: Vec<Duration> = arrivals
        .lock()
        .unwrap()
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .collect();
    assert_eq!(gaps.len(), expected.len(), "{gaps:?}");
    for (gap, seconds) in gaps.iter().zip(expected) {
        assert!(gap.abs_diff(*seconds * SECOND) < TOLERANCE, "{gaps:?}");
    }
}

#[test]
fn a_request_waits_for_the_longer_of_its_own_gap_and_the_origins() {
    check_gaps(usize::MAX, &[8, 2, 8, 2], async |_, client| {
        for own_gap in [0, 8, 0, 8, 1] {
            get(client.clone(), own_gap).await;
        }
    });
}

#[test]
fn a_changed_gap_applies_to_queued_requests() {
    for new_gap in [1, 3] {
        check_gaps(
            usize::MAX,
            &[2, new_gap, new_gap],
            async move |host, client| {
                let requests =
                    [0; 4].map(|own_gap| host.spawn("request", get(client.clone(), own_gap)));
                host.sleep(5 * SECOND / 2).await;
                client
                    .set_gap(&Origin::of(&url()).unwrap(), new_gap * SECOND)
                    .unwrap();
                for request in requests {
                    request.await;
                }
            },
        );
    }
}

#[test]
fn a_retry_on_a_new_connection_keeps_the_gap() {
    check_gaps(1, &[2, 2], async |_, client| {
        get(client.clone(), 0).await;
        get(client, 0).await;
    });
}
