use crate::support::*;
use holdfast_host::{BoxFuture, Moment, race::both};
use holdfast_http::{ClientConfig, FetchError, Gate, GateError, Origin, Request, Stage};
use std::{
    assert_matches,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::io::AsyncWriteExt;
use url::Url;

/// What the server saw: when requests began, and how many there were at once.
#[derive(Default)]
struct RequestLog {
    starts: Vec<(Moment, String)>,
    now: usize,
    peak: usize,
}

async fn watching(env: &TestEnv, takes: Duration) -> (Site, Arc<Mutex<RequestLog>>) {
    let seen = Arc::new(Mutex::new(RequestLog::default()));
    let host = env.host.clone();
    let log = seen.clone();
    let site = env.serve_slowly(ServerProtocol::Http1, move |request| {
        let host = host.clone();
        let log = log.clone();
        async move {
            {
                let mut log = log.lock().expect("no panic");
                log.starts.push((host.now(), request.path));
                log.now += 1;
                log.peak = log.peak.max(log.now);
            }
            host.sleep(takes).await;
            log.lock().expect("no panic").now -= 1;
            TestResponse::ok("x")
        }
    });
    (site.await, seen)
}

fn starts(seen: &Mutex<RequestLog>) -> Vec<Moment> {
    let seen = seen.lock().expect("no panic");
    seen.starts.iter().map(|(start, _)| *start).collect()
}

/// Asks so many times at once and waits for all.
async fn fetch_all(client: &holdfast_http::Client, site: &Site, count: usize) {
    // One task polls them in this order, so they also queue in it.
    let mut all: BoxFuture<'_, ()> = Box::pin(async {});
    for n in 0..count {
        let url = site.url(&format!("/{n}"));
        all = Box::pin(both(
            all,
            async move { is_ok(&get(client, url).await, b"x") },
        ));
    }
    all.await;
}

/// Checks that each request came no earlier than all gaps before it allow, which are in milliseconds.
///
/// The time between two requests proves nothing, since a busy server may see the first one late. The simulator
/// checks each gap (`sim/tests/sim/full/{http,politeness}.rs`).
#[track_caller]
fn check_distances(began: Moment, starts: &[Moment], gaps: &[u32]) {
    assert_eq!(starts.len(), gaps.len() + 1);
    let mut earliest = Duration::ZERO;
    for (start, gap) in starts[1..].iter().zip(gaps) {
        earliest += *gap * MS;
        assert!(start.since(began) >= earliest, "{began:?}, {starts:?}");
    }
}

#[test]
fn requests_to_one_origin_are_spaced_and_ordered() {
    run(|env| async move {
        let (site, seen) = watching(&env, MS).await;
        let config = ClientConfig {
            gap: 80 * MS,
            ..ClientConfig::default()
        };
        let client = env.client(config);
        // Another origin waits for nothing.
        let (other, _) = watching(&env, MS).await;
        let began = env.host.now();
        let cloned = client.clone();
        let two = other.url("/");
        let quick = env.host.spawn("quick", async move {
            is_ok(&get(&cloned, two).await, b"x");
        });
        fetch_all(&client, &site, 6).await;
        quick.await;
        check_distances(began, &starts(&seen), &[80; 5]);
        let seen = seen.lock().expect("no panic");
        let order: Vec<_> = seen.starts.iter().map(|(_, path)| path.as_str()).collect();
        assert_eq!(order, ["/0", "/1", "/2", "/3", "/4", "/5"]);
    });
}

#[test]
fn concurrency_per_origin_is_limited() {
    run(|env| async move {
        let (site, seen) = watching(&env, 30 * MS).await;
        let mut config = ClientConfig::default();
        config.limits.max_per_origin = 3;
        let client = env.client(config);
        fetch_all(&client, &site, 12).await;
        let seen = seen.lock().expect("no panic");
        assert_eq!(seen.peak, 3);
        assert_eq!(site.connections(), 3);
    });
}

/// Lets everything pass, after a gap of its own.
struct GapGate(Duration);

impl Gate for GapGate {
    fn admit<'a>(&'a self, _hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn gap(&self) -> Duration {
        self.0
    }
}

#[test]
fn request_waits_for_the_longer_of_its_own_gap_and_the_origin_gap() {
    run(|env| async move {
        let (site, seen) = watching(&env, MS).await;
        let client = env.client(ClientConfig::default());
        let origin = Origin::of(&site.url("/")).expect("a web URL");
        client.set_gap(&origin, 20 * MS).expect("room");
        let began = env.host.now();
        for own in [0, 80, 0, 80, 5] {
            let request = Request::get(site.url("/"));
            let fetched = client.fetch(&request, &GapGate(own * MS), &all).await;
            is_ok(&fetched.outcome, b"x");
        }
        check_distances(began, &starts(&seen), &[80, 20, 80, 20]);
    });
}

#[test]
fn a_gap_may_be_set_while_others_wait() {
    run(|env| async move {
        let (site, seen) = watching(&env, MS).await;
        let client = env.client(ClientConfig {
            gap: Duration::from_secs(100),
            ..ClientConfig::default()
        });
        let origin = Origin::of(&site.url("/")).expect("a web URL");
        let same = client.clone();
        let host = env.host.clone();
        let of = origin.clone();
        env.host.spawn("setter", async move {
            host.sleep(50 * MS).await;
            same.set_gap(&of, 60 * MS).expect("room");
        });
        let began = env.host.now();
        fetch_all(&client, &site, 4).await;
        check_distances(began, &starts(&seen), &[60; 3]);
        assert!(env.host.now().since(began) < Duration::from_secs(10));
    });
}

#[test]
fn retried_request_respects_the_gap() {
    run(|env| async move {
        let starts = Arc::new(Mutex::new(Vec::new()));
        let host = env.host.clone();
        let log = starts.clone();
        // Answers the first request of a connection, and closes it at the second without a word.
        let site = env.script(move |mut stream, _| {
            let host = host.clone();
            let log = log.clone();
            async move {
                read_head(&mut stream).await;
                log.lock().expect("no panic").push(host.now());
                let response = b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nx";
                stream.write_all(response).await.expect("it is read");
                read_head(&mut stream).await;
                log.lock().expect("no panic").push(host.now());
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig {
            gap: 80 * MS,
            ..ClientConfig::default()
        });
        let began = env.host.now();
        is_ok(&get(&client, site.url("/")).await, b"x");
        is_ok(&get(&client, site.url("/")).await, b"x");
        let starts = starts.lock().expect("no panic");
        assert_eq!(starts.len(), 3, "the second was made twice");
        check_distances(began, &starts, &[80; 2]);
    });
}

#[test]
fn an_origin_may_be_blocked_for_a_while() {
    run(|env| async move {
        let (site, seen) = watching(&env, MS).await;
        let client = env.client(ClientConfig::default());
        let origin = Origin::of(&site.url("/")).expect("a web URL");
        let until = env.host.now().saturating_add(200 * MS);
        client.block_until(&origin, until).expect("room");
        // An earlier end is no end.
        client.block_until(&origin, env.host.now()).expect("room");
        let response = get(&client, site.url("/")).await.expect("a response");
        assert!(response.timings.queue >= 150 * MS);
        let seen = seen.lock().expect("no panic");
        assert!(seen.starts[0].0 >= until);
    });
}

#[test]
fn cancelled_waiter_releases_its_queue_slot() {
    run(|env| async move {
        // Long enough for all that wait meanwhile to have gone, however busy the machine is.
        let (site, seen) = watching(&env, 1_000 * MS).await;
        let mut config = ClientConfig {
            gap: 50 * MS,
            ..ClientConfig::default()
        };
        config.limits.max_per_origin = 1;
        let client = env.client(config);
        let first = {
            let client = client.clone();
            let url = site.url("/first");
            env.host.spawn("first", async move {
                is_ok(&get(&client, url).await, b"x");
            })
        };
        env.host.sleep(5 * MS).await;
        for _ in 0..20 {
            let waiter = env.host.timeout(MS, get(&client, site.url("/gone")));
            assert!(waiter.await.is_err());
        }
        is_ok(&get(&client, site.url("/last")).await, b"x");
        first.await;
        let seen = seen.lock().expect("no panic");
        let paths: Vec<_> = seen.starts.iter().map(|(_, path)| path.as_str()).collect();
        assert_eq!(paths, ["/first", "/last"]);
    });
}

#[test]
fn queues_are_bounded_in_length_and_time() {
    run(|env| async move {
        let (site, _) = watching(&env, 500 * MS).await;
        let mut config = ClientConfig::default();
        config.limits.max_per_origin = 1;
        config.limits.max_waiting = 2;
        config.timeouts.queue = 100 * MS;
        let client = env.client(config);
        let send = || {
            let client = client.clone();
            let url = site.url("/");
            let outcome = Arc::new(Mutex::new(None));
            let slot = outcome.clone();
            let task = env.host.spawn("client", async move {
                *slot.lock().expect("no panic") = Some(get(&client, url).await);
            });
            (task, outcome)
        };
        let mut requests = Vec::new();
        for _ in 0..4 {
            requests.push(send());
            env.host.sleep(5 * MS).await;
        }
        let mut outcomes = Vec::new();
        for (task, outcome) in requests {
            task.await;
            outcomes.push(outcome.lock().expect("no panic").take().expect("an end"));
        }
        is_ok(&outcomes.remove(0), b"x");
        failed(outcomes.remove(2), "busy");
        for outcome in outcomes {
            let error = failed(outcome, "timeout");
            assert_matches!(
                error,
                FetchError::Timeout {
                    stage: Stage::Queue,
                    ..
                }
            );
        }
    });
}
