//! Runs one echo workload in the full lane, in bare madsim and in turmoil, and prints their speeds as JSON.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "what is measured is real time, and the baselines have no Host"
)]

#[path = "../../src/measure.rs"]
#[allow(dead_code, reason = "other benchmarks use the rest")]
mod measure;

use holdfast_sim::{
    full::{Settings, World, run},
    plan::Plan,
};
use measure::{baseline_row, median, on_cpu};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The number of client machines. Each keeps one stream open to the server.
const CLIENTS: u32 = 4;
const TRIPS: u32 = 20_000;
const BYTES: usize = 64;
/// The one-way delay: one turmoil tick, which is turmoil's best case.
const DELAY: Duration = Duration::from_millis(1);
/// A simulated time limit that no run reaches.
const LONG: Duration = Duration::from_secs(3_600);
const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 80);
const ROUNDS: usize = 5;

fn main() {
    let mut rates = [const { Vec::new() }; 3];
    for _ in 0..ROUNDS {
        for (rates, simulate) in rates.iter_mut().zip([in_full_lane, in_madsim, in_turmoil]) {
            rates.push(f64::from(CLIENTS * TRIPS) / on_cpu(simulate).1);
        }
    }
    let [ours, madsim, turmoil] = rates.map(median);
    let note = format!(
        "{CLIENTS} clients and one server, {BYTES} bytes each way over streams, 1 ms latency, medians of {ROUNDS} rounds"
    );
    let row = |baseline, note| {
        baseline_row(
            "full lane, echo",
            ours,
            "round trips per CPU second",
            baseline,
            note,
        )
    };
    let rows = [
        row(("madsim", madsim), &note),
        row(("turmoil", turmoil), ""),
    ];
    println!(
        "{}",
        serde_json::to_string(&rows).expect("rows are plain data")
    );
}

async fn echo(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let mut bytes = [0; BYTES];
    loop {
        stream.read_exact(&mut bytes).await?;
        stream.write_all(&bytes).await?;
        stream.flush().await?;
    }
}

async fn send_requests(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    for trip in 0..TRIPS {
        let sent = [trip as u8; BYTES];
        let mut back = [0; BYTES];
        stream.write_all(&sent).await?;
        stream.flush().await?;
        stream.read_exact(&mut back).await?;
        assert_eq!(sent, back);
    }
    Ok(())
}

fn server() -> SocketAddr {
    SocketAddr::new(World::ip(0), ANY.port())
}

fn in_full_lane() {
    let mut plan = Plan::quiet("echo", 1, 1, LONG.as_nanos() as u64);
    plan.network.delay_min_ns = DELAY.as_nanos() as u64;
    plan.network.delay_tail_ns = 0;
    let ended = run(Settings::new(plan, CLIENTS), |world| async move {
        world.machine("server", |host| async move {
            let mut listener = host.network.listen(ANY).await.expect("the port is free");
            while let Ok((stream, _)) = listener.accept().await {
                host.spawn("echo", async { drop(echo(stream).await) });
            }
        });
        let client = |number| {
            world.client(&format!("client-{number}"), |host| async move {
                host.sleep(DELAY).await;
                send_requests(host.network.connect(server()).await?).await
            })
        };
        for client in Vec::from_iter((0..CLIENTS).map(client)) {
            client.await.expect("it ends").expect("the server responds");
        }
    });
    assert!(ended.output.is_some(), "{:?}", ended.failures);
}

fn in_madsim() {
    use madsim::net::{TcpListener, TcpStream};
    let mut config = madsim::Config::default();
    config.net.send_latency = DELAY..DELAY + Duration::from_nanos(1);
    let runtime = madsim::runtime::Runtime::with_seed_and_config(1, config);
    let node = |number| runtime.create_node().ip(World::ip(number)).build();
    node(0).spawn(async {
        let listener = TcpListener::bind(ANY).await.expect("the port is free");
        while let Ok((stream, _)) = listener.accept().await {
            madsim::task::spawn(echo(stream));
        }
    });
    let client = |number| {
        node(number).spawn(async {
            madsim::time::sleep(10 * DELAY).await;
            send_requests(TcpStream::connect(server()).await?).await
        })
    };
    let clients = Vec::from_iter((1..=CLIENTS).map(client));
    runtime.block_on(async {
        for client in clients {
            client.await.expect("it ends").expect("the server responds");
        }
    });
}

fn in_turmoil() {
    use turmoil::net::{TcpListener, TcpStream};
    let mut builder = turmoil::Builder::new();
    builder
        .min_message_latency(DELAY)
        .max_message_latency(DELAY);
    let mut sim = builder.simulation_duration(LONG).build();
    sim.host("server", || async {
        let listener = TcpListener::bind(ANY).await?;
        loop {
            tokio::spawn(echo(listener.accept().await?.0));
        }
    });
    for number in 0..CLIENTS {
        sim.client(format!("client-{number}"), async {
            Ok(send_requests(TcpStream::connect(("server", ANY.port())).await?).await?)
        });
    }
    sim.run().expect("all clients get responses");
}
