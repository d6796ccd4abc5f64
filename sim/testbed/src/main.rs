//! Compares the CPU time of the same programs here and in turmoil. They differ only in the socket types.

use axum::{Router, body::Body, routing::post};
use holdfast_sim::plan::Plan;
use holdfast_testing::Simulation;
use http_body_util::BodyExt;
use hyper_util::rt::TokioIo;
use std::{env, fs, process::Command, time::Duration};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const CLIENTS: u32 = 4;
const ROUNDS: usize = 5;
/// The one-way delay. It is one tick of turmoil, which pays for every tick whether or not anything happens.
const DELAY: Duration = Duration::from_millis(1);
const LIMIT: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy)]
enum Protocol {
    /// 64 bytes each way.
    Echo,
    /// hyper and axum.
    Http,
}

#[derive(Clone, Copy)]
struct Program {
    name: &'static str,
    protocol: Protocol,
    /// The number of requests of each client.
    requests: u32,
    /// A client's wait after each response.
    pause: Duration,
}

const PROGRAMS: [Program; 3] = [
    Program {
        name: "busy-echo",
        protocol: Protocol::Echo,
        requests: 10_000,
        pause: Duration::ZERO,
    },
    Program {
        name: "busy-http",
        protocol: Protocol::Http,
        requests: 4_000,
        pause: Duration::ZERO,
    },
    Program {
        name: "paced-http",
        protocol: Protocol::Http,
        requests: 1_000,
        pause: Duration::from_millis(50),
    },
];

trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

impl Program {
    async fn serve(self, mut stream: impl Stream) {
        let mut bytes = [0; 64];
        match self.protocol {
            Protocol::Echo => {
                while stream.read_exact(&mut bytes).await.is_ok() {
                    stream.write_all(&bytes).await.expect("the client waits");
                }
            }
            Protocol::Http => {
                let routes = Router::new().route("/", post(async |body: String| body));
                let service = hyper_util::service::TowerToHyperService::new(routes);
                let server = hyper::server::conn::http1::Builder::new();
                server
                    .serve_connection(TokioIo::new(stream), service)
                    .await
                    .ok();
            }
        }
    }

    async fn send_requests(self, mut stream: impl Stream) {
        if let Protocol::Echo = self.protocol {
            let mut bytes = [7; 64];
            for _ in 0..self.requests {
                stream.write_all(&bytes).await.expect("the server runs");
                stream
                    .read_exact(&mut bytes)
                    .await
                    .expect("the server responds");
            }
            return;
        }

        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.expect("the server runs");
        tokio::spawn(connection);
        for number in 0..self.requests {
            let request = hyper::Request::post("/").body(Body::from(number.to_string()));
            sender.ready().await.expect("the connection is open");
            let response = sender.send_request(request.expect("it is valid")).await;
            let body = response.expect("the server responds").collect().await;
            assert_eq!(body.expect("it is complete").to_bytes(), number.to_string());
            if !self.pause.is_zero() {
                tokio::time::sleep(self.pause).await;
            }
        }
    }

    fn run_here(self) {
        use tokio::net::{TcpListener, TcpStream};
        let mut plan = Plan::quiet(self.name, 1, 1, LIMIT.as_nanos() as u64);
        plan.lane = holdfast_record::Lane::Full;
        plan.network.delay_min_ns = DELAY.as_nanos() as u64;
        plan.network.delay_tail_ns = 0;

        Simulation::new(self.name).plan(&plan.to_json()).run(|sim| {
            sim.machine("server", move || async move {
                let listener = TcpListener::bind("0.0.0.0:80")
                    .await
                    .expect("the port is free");
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(self.serve(stream));
                }
            });
            for number in 0..CLIENTS {
                sim.client(&format!("client-{number}"), async move {
                    self.send_requests(
                        TcpStream::connect("server:80")
                            .await
                            .expect("the server listens"),
                    )
                    .await;
                });
            }
        });
    }

    fn run_in_turmoil(self) {
        use turmoil::net::{TcpListener, TcpStream};
        let mut builder = turmoil::Builder::new();
        builder
            .min_message_latency(DELAY)
            .max_message_latency(DELAY);

        let mut sim = builder.simulation_duration(LIMIT).build();
        sim.host("server", move || async move {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                tokio::spawn(self.serve(listener.accept().await?.0));
            }
        });
        for number in 0..CLIENTS {
            sim.client(format!("client-{number}"), async move {
                self.send_requests(TcpStream::connect("server:80").await?)
                    .await;
                Ok(())
            });
        }
        sim.run().expect("all clients get their responses");
    }

    /// Returns the CPU seconds of one run in a child process, with those of the kernel and of its own children.
    fn measure(self, simulator: &str) -> f64 {
        let before = cpu_seconds_of_children();
        let program = env::current_exe().expect("the program has a path");
        let output = Command::new(program)
            .args([simulator, self.name])
            .output()
            .expect("it starts");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        cpu_seconds_of_children() - before
    }
}

fn cpu_seconds_of_children() -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let status = fs::read_to_string("/proc/self/stat").expect("this is Linux");
    let fields = status
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace();
    // These are `cutime` and `cstime`.
    let ticks = fields
        .skip(13)
        .take(2)
        .map(|field| field.parse::<f64>().expect("it is a number"));
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

fn median(mut values: [f64; ROUNDS]) -> f64 {
    values.sort_by(f64::total_cmp);
    values[ROUNDS / 2]
}

fn main() {
    // A simulation starts this program again, with `--exact` and its name.
    let arguments = Vec::from_iter(env::args());
    if let [_, simulator, name, ..] = &arguments[..] {
        let program = PROGRAMS
            .iter()
            .find(|program| program.name == name)
            .expect("the name is known");
        return match simulator.as_str() {
            "turmoil" => program.run_in_turmoil(),
            _ => program.run_here(),
        };
    }

    println!("CPU seconds of one run, medians of {ROUNDS} alternating rounds:");
    for program in PROGRAMS {
        let rounds =
            [(); ROUNDS].map(|()| (program.measure("holdfast"), program.measure("turmoil")));
        let ours = median(rounds.map(|(ours, _)| ours));
        let turmoil = median(rounds.map(|(_, turmoil)| turmoil));
        println!(
            "{:12} {ours:.2}, turmoil {turmoil:.2}, ratio {:.1}",
            program.name,
            ours / turmoil
        );
    }
}
