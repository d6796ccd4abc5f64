//! Benchmarks the HTTP client against the plain hyper connections that it is built on, to show the cost of pooling,
//! queueing, limits and timers. Both use the same host's streams and the same in-process server, which responds from
//! memory.

use crate::{
    bare::{Bare, TIMEOUT, get},
    measure::{Result, baseline_row, cpu_seconds, median},
};
use bytes::Bytes;
use holdfast_host::{Host, Stream, TaskEnd, TaskHandle, tokio_host};
use holdfast_http::{
    BodyPolicy, Client, ClientConfig, Head, Limits, OpenGate, Plain, Request,
    rt::{HostExecutor, HostIo, HostTimer},
    tls::Roots,
};
use holdfast_record::worker::BenchRow;
use http_body_util::Full;
use hyper::{body::Incoming, server, service::service_fn};
use std::{
    convert::Infallible,
    net::{Ipv4Addr, SocketAddr},
};
use tokio::runtime::Builder;
use url::Url;

/// Many short rounds, so that varying load on a shared machine affects both clients equally.
const ROUNDS: usize = 15;
/// The number of requests per client implementation and round.
const REQUESTS: usize = 3_200;
/// The number of concurrent requests and the response size in bytes.
const CASES: [(usize, usize); 3] = [(1, 64), (32, 64), (32, 20_000)];

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    // One thread suffices: the benchmark measures CPU time, regardless of which thread spends it.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let host = tokio_host::host(std::env::temp_dir(), runtime.handle().clone());
    let mut rows = Vec::new();
    for plain in [Plain::Http1, Plain::Http2] {
        for (requesters, bytes) in CASES {
            let case = Case {
                plain,
                requesters,
                bytes,
            };
            rows.push(runtime.block_on(case.row(&host))?);
        }
    }
    Ok(rows)
}

/// One benchmark configuration.
#[derive(Clone, Copy)]
pub struct Case {
    /// The HTTP version.
    pub plain: Plain,
    /// The number of concurrent requests.
    pub requesters: usize,
    /// The response size in bytes.
    pub bytes: usize,
}

impl Case {
    async fn row(self, host: &Host) -> Result<BenchRow> {
        let address = self.serve(host).await?;
        let url = Url::parse(&format!("http://{address}/"))?;
        let limits = Limits {
            max_per_origin: self.requesters,
            ..Limits::default()
        };
        let config = ClientConfig {
            plain: self.plain,
            limits,
            ..ClientConfig::default()
        };
        let client = Client::new(host, config, &Roots::Bundled)?;
        let bare = Bare::connect_many(host, address, self.plain, self.requesters).await?;
        let mut ours = Vec::new();
        let mut baselines = Vec::new();
        // The first round is a warm-up and opens our client's connections.
        for round in 0..=ROUNDS {
            let through_client = (0..self.requesters).map(|_| {
                let client = client.clone();
                let request = Request::get(url.clone());
                host.spawn("asker", async move {
                    for _ in 0..REQUESTS / self.requesters {
                        self.check(fetch(&client, &request).await);
                    }
                })
            });
            let our = rate(REQUESTS, through_client.collect()).await?;
            let through_hyper = bare.iter().map(|sender| {
                let mut sender = sender.clone();
                let url = url.clone();
                host.spawn("asker", async move {
                    for _ in 0..REQUESTS / self.requesters {
                        self.check(sender.send(get(&url)).await);
                    }
                })
            });
            let baseline = rate(REQUESTS, through_hyper.collect()).await?;
            if round > 0 {
                ours.push(our);
                baselines.push(baseline);
            }
        }
        let version = match self.plain {
            Plain::Http1 => "HTTP/1.1",
            Plain::Http2 => "HTTP/2",
        };
        let requesters = self.requesters;
        let bytes = self.bytes;
        Ok(baseline_row(
            &format!("{version}, {requesters} concurrent, {bytes} bytes"),
            median(ours),
            "requests per CPU second",
            ("plain hyper connections", median(baselines)),
            &format!(
                "medians of {ROUNDS} rounds of {REQUESTS} requests; both include server and kernel time; baseline: one \
                 established connection per client (HTTP/2: one shared), no pooling, queueing, timeouts, limits or \
                 redirects, and three fewer headers"
            ),
        ))
    }

    #[track_caller]
    fn check(self, body: Result<Bytes>) {
        assert_eq!(body.expect("a response").len(), self.bytes);
    }

    /// Starts a server that returns the same response to every request.
    pub async fn serve(self, host: &Host) -> Result<SocketAddr> {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut listener = host.network.listen(any).await?;
        let address = listener.local_addr();
        let body = Bytes::from(vec![b'x'; self.bytes]);
        let serving = host.clone();
        host.spawn("listener", async move {
            while let Ok((stream, _)) = listener.accept().await {
                serving.spawn(
                    "connection",
                    self.speak(serving.clone(), stream, body.clone()),
                );
            }
        });
        Ok(address)
    }

    /// Serves one connection until it ends. The client may end it with an error, which is ignored.
    async fn speak(self, host: Host, stream: Stream, body: Bytes) {
        let service = service_fn(move |_: http::Request<Incoming>| {
            let body = Full::new(body.clone());
            async move { Ok::<_, Infallible>(http::Response::new(body)) }
        });
        let io = HostIo::new(&host, stream, Bytes::new(), TIMEOUT);
        let timer = HostTimer::new(&host);
        let _ = match self.plain {
            Plain::Http1 => {
                let mut builder = server::conn::http1::Builder::new();
                builder.timer(timer).serve_connection(io, service).await
            }
            Plain::Http2 => {
                let mut builder = server::conn::http2::Builder::new(HostExecutor(host));
                builder.timer(timer).serve_connection(io, service).await
            }
        };
    }
}

/// Awaits `tasks`, which send `requests` requests in total, and returns the requests per CPU second.
pub async fn rate(requests: usize, tasks: Vec<TaskHandle>) -> Result<f64> {
    let began = cpu_seconds();
    for task in tasks {
        if task.await != TaskEnd::Returned {
            return Err("a client did not receive all responses".into());
        }
    }
    Ok(requests as f64 / (cpu_seconds() - began))
}

async fn fetch(client: &Client, request: &Request) -> Result<Bytes> {
    let all = |_: &Head| BodyPolicy::Collect { max: 1 << 20 };
    let fetched = client.fetch(request, &OpenGate, &all).await;
    Ok(fetched.outcome?.body)
}
