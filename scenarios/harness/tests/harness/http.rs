//! The engine's HTTP client and hyper's servers on simulated machines, in the clear and over TLS.

use crate::{processes, world::*};
use ::http::{Request as HttpRequest, Response as HttpResponse};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_http::{
    BodyPolicy, Client, ClientConfig, FetchError, OpenGate, Plain, Request, Stage, Timeouts,
    rt::{HostExecutor, HostIo, HostTimer},
    tls::{self, Roots},
};
use holdfast_sim::{
    draw::{Domain, SeededRng, bytes_hash},
    full::{Ended, World},
};
use http_body_util::Full;
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::service_fn,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::{
    convert::Infallible,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use url::Url;

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

const HTTP1: u16 = 80;
const HTTP2: u16 = 81;
const TLS: u16 = 443;

/// A server's certificate and key, and the root to trust, as PEM texts. Their keys are drawn from the run's seed.
#[derive(Clone)]
struct Certificates {
    root: String,
    chain: String,
    key: String,
}

fn certificates() -> Certificates {
    let root_key = KeyPair::generate().expect("a key");
    let mut root = CertificateParams::new(Vec::new()).expect("no names");
    root.distinguished_name
        .push(DnType::CommonName, "simulated root");
    root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = root.self_signed(&root_key).expect("a certificate");
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec![name(0)]).expect("a good name");
    let issuer = Issuer::from_params(&root, &root_key);
    let chain = params.signed_by(&key, &issuer).expect("a certificate");
    Certificates {
        root: certificate.pem(),
        chain: chain.pem(),
        key: key.serialize_pem(),
    }
}

/// Answers `/SIZE/STEP` with so many bytes, redirected that many times.
async fn respond(request: HttpRequest<Incoming>) -> Result<HttpResponse<Full<Bytes>>, Infallible> {
    let mut parts = request.uri().path()[1..].split('/');
    let mut number = || parts.next().and_then(|part| part.parse().ok()).unwrap_or(0);
    let (size, steps): (usize, usize) = (number(), number());
    let response = HttpResponse::builder();
    let (response, body) = match steps.checked_sub(1) {
        Some(left) => {
            let location = format!("/{size}/{left}");
            let response = response.status(302).header("location", location);
            (response, Vec::new())
        }
        None => (response, vec![size as u8; size]),
    };
    Ok(response.body(Full::new(body.into())).expect("a response"))
}

async fn speak(host: Host, stream: impl AsyncRead + AsyncWrite + Unpin, is_http2: bool) {
    let io = HostIo::new(&host, stream, Bytes::new(), 30 * SECOND);
    let timer = HostTimer::new(&host);
    // What comes of a connection is the client's to say.
    let _ = if is_http2 {
        http2::Builder::new(HostExecutor(host))
            .timer(timer)
            .auto_date_header(false)
            .keep_alive_interval(20 * SECOND)
            .serve_connection(io, service_fn(respond))
            .await
    } else {
        http1::Builder::new()
            .timer(timer)
            .header_read_timeout(30 * SECOND)
            .auto_date_header(false)
            .serve_connection(io, service_fn(respond))
            .await
    };
}

async fn listen(host: Host, port: u16, certificates: Certificates) {
    let acceptor = tls::server(&host, &certificates.chain, &certificates.key).expect("good papers");
    let acceptor = TlsAcceptor::from(acceptor);
    let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port);
    let mut listener = host.network.listen(any).await.expect("the port is free");
    while let Ok((stream, _)) = listener.accept().await {
        let same = host.clone();
        let acceptor = acceptor.clone();
        host.spawn("connection", async move {
            match port {
                HTTP1 => speak(same, stream, false).await,
                HTTP2 => speak(same, stream, true).await,
                _ => {
                    if let Ok(stream) = acceptor.accept(stream).await {
                        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                        speak(same, stream, is_http2).await;
                    }
                }
            }
        });
    }
}

/// Node 0: everything on its three ports.
fn server(world: &World, certificates: &Certificates) {
    let certificates = certificates.clone();
    let number = world.machine(&name(0), move |host| {
        let certificates = certificates.clone();
        async move {
            let ports = [HTTP1, HTTP2, TLS];
            let listeners = ports.map(|port| {
                let listener = listen(host.clone(), port, certificates.clone());
                host.spawn("listener", listener)
            });
            for listener in listeners {
                listener.await;
            }
        }
    });
    assert_eq!(number, 0);
}

fn config() -> ClientConfig {
    ClientConfig {
        timeouts: Timeouts {
            connect: 2 * SECOND,
            tls: 2 * SECOND,
            head: 3 * SECOND,
            body: 3 * SECOND,
            total: 10 * SECOND,
            ..Timeouts::default()
        },
        ..ClientConfig::default()
    }
}

fn client(host: &Host, certificates: &Certificates, plain: Plain) -> Client {
    let config = ClientConfig { plain, ..config() };
    Client::new(host, config, &Roots::Pem(certificates.root.clone())).expect("good settings")
}

fn url(port: u16, path: &str) -> Url {
    let scheme = if port == TLS { "https" } else { "http" };
    Url::parse(&format!("{scheme}://{}:{port}{path}", name(0))).expect("a URL")
}

fn plain(port: u16) -> Plain {
    match port {
        HTTP2 => Plain::Http2,
        _ => Plain::Http1,
    }
}

async fn get(client: &Client, url: Url) -> Result<Bytes, FetchError> {
    let all = |_: &_| BodyPolicy::Collect { max: 1 << 20 };
    let fetched = client.fetch(&Request::get(url), &OpenGate, &all).await;
    fetched.outcome.map(|response| response.body)
}

/// What a storm came to.
#[derive(Debug)]
struct StormOutcome {
    /// Answers that were right, by port.
    right: [u32; 3],
    /// Failures, by name.
    failed: std::collections::BTreeMap<&'static str, u32>,
    /// A hash over what each request came to and when.
    outcome_hash: u64,
}

/// Requests of all kinds on a bad network, while the server is killed, loses power and is cut off.
fn storm(seed: u64) -> Ended<StormOutcome> {
    simulate(rough(seed), move |world| async move {
        let certificates = certificates();
        server(&world, &certificates);
        idle(&world, 1);
        let host = world.host(1);
        let (send, mut receive) = tokio::sync::mpsc::unbounded_channel();
        for (index, port) in [HTTP1, HTTP2, TLS].into_iter().enumerate() {
            let client = client(&host, &certificates, plain(port));
            for requester in 0..3 {
                let host = host.clone();
                let client = client.clone();
                let send = send.clone();
                let entity = (index * 3 + requester) as u64;
                let mut rng = SeededRng::new(seed, Domain::Scenario, 1 + entity);
                host.clone().spawn("asker", async move {
                    for _ in 0..25 {
                        let size = rng.range(0, 40_000);
                        let steps = rng.range(0, 3);
                        let path = format!("/{size}/{steps}");
                        let outcome = get(&client, url(port, &path)).await;
                        if let Ok(body) = &outcome {
                            assert_eq!(body[..], vec![size as u8; size as usize]);
                        }
                        let outcome = outcome.map(drop).map_err(|error| error.name());
                        // Nobody listens any more when the scenario has ended.
                        let _ = send.send((index, outcome, host.now()));
                        host.sleep(rng.range(1, 800) as u32 * MILLISECOND).await;
                    }
                });
            }
        }
        drop(send);
        let outside = world.clone();
        host.spawn("weather", async move {
            let mut rng = SeededRng::new(seed, Domain::Scenario, 0);
            for _ in 0..12 {
                outside
                    .sleep(rng.range(200, 2_000) as u32 * MILLISECOND)
                    .await;
                let kind = rng.range(0, 3);
                match kind {
                    0 => outside.kill(0),
                    1 => outside.power_cut(0),
                    _ => isolate(&outside, 0),
                }
                outside
                    .sleep(rng.range(1, 2_500) as u32 * MILLISECOND)
                    .await;
                match kind {
                    2 => heal(&outside),
                    _ => outside.restart(0),
                }
            }
        });
        let mut storm_outcome = StormOutcome {
            right: [0; 3],
            failed: Default::default(),
            outcome_hash: 0,
        };
        while let Some((index, outcome, at)) = receive.recv().await {
            let line = format!(
                "{} {index} {outcome:?} {}",
                storm_outcome.outcome_hash,
                at.as_nanos()
            );
            storm_outcome.outcome_hash = bytes_hash(line.as_bytes());
            match outcome {
                Ok(()) => storm_outcome.right[index] += 1,
                Err(name) => *storm_outcome.failed.entry(name).or_default() += 1,
            }
        }
        storm_outcome
    })
}

/// Runs in a process of its own for [`equal_in_two_processes`].
#[test]
#[ignore = "a child of equal_in_two_processes"]
fn child() {
    let ended = storm(processes::seed());
    let storm_outcome = ended.output.expect("it ends");
    processes::report_outcome(&format!(
        "{:016x} {:?} {storm_outcome:?}",
        ended.trace_hash, ended.counts
    ));
}

#[test]
fn equal_in_two_processes() {
    processes::check_equal("http::child", 4);
}

#[test]
fn faults_fail_some_requests_but_every_port_keeps_serving() {
    let mut failed = std::collections::BTreeMap::new();
    for seed in 10..14 {
        let ended = storm(seed);
        let storm_outcome = ended.output.expect("it ends");
        for (port, right) in storm_outcome.right.iter().enumerate() {
            assert!(*right > 20, "port {port}, seed {seed}: {storm_outcome:?}");
        }
        for (name, count) in storm_outcome.failed {
            *failed.entry(name).or_insert(0) += count;
        }
    }
    for name in ["timeout", "connection-refused"] {
        assert!(failed.contains_key(name), "{failed:?}");
    }
}

#[test]
fn tls_keys_are_derived_from_the_seed() {
    let texts = |seed| {
        simulate(quiet_settings(seed), |_| async move {
            let certificates = certificates();
            (certificates.root, certificates.key)
        })
        .output
    };
    assert_eq!(texts(1), texts(1));
    assert_ne!(texts(1), texts(2));
}

#[test]
fn every_process_generates_its_own_keys() {
    let keys = |others: u32| {
        let drawn = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
        simulate(quiet_settings(1), move |world| async move {
            for node in 0..=others {
                let drawn = drawn.clone();
                world.machine(&name(node), move |host| {
                    let drawn = drawn.clone();
                    async move {
                        // The others draw before the first does, and after.
                        host.sleep(u64::from(node == 0) as u32 * SECOND).await;
                        for _ in 0..2 {
                            let key = KeyPair::generate().expect("a key").serialize_pem();
                            drawn.lock().unwrap().push((node, key));
                            host.sleep(SECOND).await;
                        }
                        std::future::pending().await
                    }
                });
            }
            world.sleep(10 * SECOND).await;
            let mut drawn = drawn.lock().unwrap().clone();
            drawn.sort();
            drawn
        })
        .output
        .expect("it ends")
    };
    let standalone = keys(0);
    let together = keys(2);
    assert_eq!((standalone.len(), together.len()), (2, 6));
    assert_eq!(standalone, together[..2]);
    let different: std::collections::BTreeSet<_> = together.iter().map(|(_, key)| key).collect();
    assert_eq!(different.len(), 6);
}

#[test]
fn certificates_are_validated_against_the_simulated_clock() {
    simulate(quiet_settings(1), |world| async move {
        let certificates = certificates();
        server(&world, &certificates);
        idle(&world, 1);
        let client = client(&world.host(1), &certificates, Plain::Http1);
        assert_eq!(
            get(&client, url(TLS, "/7")).await.expect("trusted")[..],
            [7; 7]
        );
    });
}

/// How long a request takes to fail when the server is cut off at `cut` (from the start of the run).
fn cut_off(port: u16, warm: bool, expected: Stage, after: Duration) {
    simulate(quiet_settings(1), move |world| async move {
        let certificates = certificates();
        server(&world, &certificates);
        idle(&world, 1);
        let host = world.host(1);
        let client = client(&host, &certificates, plain(port));
        if warm {
            get(&client, url(port, "/7")).await.expect("an answer");
        }
        isolate(&world, 0);
        let began = host.now();
        let error = get(&client, url(port, "/7")).await.expect_err("a cut");
        let FetchError::Timeout { stage, .. } = error else {
            panic!("{error}");
        };
        assert_eq!(stage, expected);
        let elapsed = host.now().since(began);
        assert!(
            elapsed >= after && elapsed < after + 10 * MILLISECOND,
            "{elapsed:?}"
        );
        heal(&world);
        // The same client finds its way back.
        for _ in 0..3 {
            host.sleep(2 * SECOND).await;
            if get(&client, url(port, "/7")).await.is_ok() {
                return;
            }
        }
        panic!("port {port} never answered again");
    });
}

#[test]
fn partition_triggers_the_timeout_of_the_current_request_stage() {
    for port in [HTTP1, HTTP2, TLS] {
        cut_off(port, false, Stage::Connect, 2 * SECOND);
        cut_off(port, true, Stage::Head, 3 * SECOND);
    }
}

#[test]
fn politeness_delay_follows_the_simulated_clock() {
    simulate(quiet_settings(1), |world| async move {
        let certificates = certificates();
        server(&world, &certificates);
        idle(&world, 1);
        let host = world.host(1);
        let config = ClientConfig {
            gap: 5 * SECOND,
            ..config()
        };
        let client = Client::new(&host, config, &Roots::Bundled).expect("good settings");
        let began = host.now();
        for _ in 0..5 {
            get(&client, url(HTTP1, "/7")).await.expect("an answer");
        }
        let elapsed = host.now().since(began);
        assert!(
            elapsed >= 20 * SECOND && elapsed < 21 * SECOND,
            "{elapsed:?}"
        );
    });
}

#[test]
fn each_gap_between_requests_is_respected_also_after_a_late_one() {
    const GAP: Duration = Duration::from_millis(80);
    let ended = simulate(quiet_settings(1), |world| async move {
        let certificates = certificates();
        server(&world, &certificates);
        idle(&world, 1);
        let host = world.host(1);
        let config = ClientConfig {
            gap: GAP,
            ..config()
        };
        let client = Client::new(&host, config, &Roots::Bundled).expect("good settings");
        let (send, mut receive) = tokio::sync::mpsc::unbounded_channel();
        for _ in 0..9 {
            let client = client.clone();
            let send = send.clone();
            let outside = world.clone();
            host.spawn("asker", async move {
                get(&client, url(HTTP1, "/1/0")).await.expect("an answer");
                send.send(outside.now()).expect("it is waited for");
            });
        }
        let mut responded_at = Vec::new();
        while responded_at.len() < 9 {
            responded_at.push(receive.recv().await.expect("there is a sender"));
            if responded_at.len() == 4 {
                world.pause(1);
                world.sleep(SECOND).await;
                world.resume(1);
            }
        }
        responded_at
    });
    // The first request also has to connect.
    let responded_at = &ended.output.expect("it ends")[1..];
    let gaps: Vec<Duration> = responded_at
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .collect();
    for (number, gap) in gaps.iter().enumerate() {
        let expected = if number == 2 { SECOND } else { GAP };
        assert!(gap.abs_diff(expected) < 10 * MILLISECOND, "{gaps:?}");
    }
}
