//! A connection pool whose users give up on slow requests.

use holdfast_testing::{Sim, faults_ended, steps};
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};

const CONNECTIONS: u64 = 3;
const MS: Duration = Duration::from_millis(1);

async fn serve_echo() {
    let listener = TcpListener::bind("0.0.0.0:7").await.unwrap();
    loop {
        let (mut reader, mut writer) = listener.accept().await.unwrap().0.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

async fn ping(stream: &mut TcpStream) -> io::Result<()> {
    stream.write_u8(0).await?;
    timeout(2_000 * MS, stream.read_u8()).await?.map(drop)
}

/// Defines the same workload for two versions of the crate.
macro_rules! workload {
    ($name:ident, $mobc:ident) => {
        fn $name(sim: &mut Sim) {
            struct Echo;

            #[$mobc::async_trait]
            impl $mobc::Manager for Echo {
                type Connection = TcpStream;
                type Error = io::Error;

                async fn connect(&self) -> io::Result<TcpStream> {
                    TcpStream::connect("server:7").await
                }

                async fn check(&self, mut stream: TcpStream) -> io::Result<TcpStream> {
                    ping(&mut stream).await.map(|()| stream)
                }
            }

            sim.machine("server", serve_echo);
            sim.client("application", async {
                let pool = $mobc::Pool::builder()
                    .max_open(CONNECTIONS)
                    .get_timeout(None)
                    .build(Echo);
                let mut steps = steps(30 * MS);
                while steps.next().await.is_some() {
                    let pool = pool.clone();
                    let request = async move { ping(&mut *pool.get().await.ok()?).await.ok() };
                    tokio::spawn(timeout(500 * MS, request));
                }

                faults_ended().await;
                let mut connections = Vec::new();
                while connections.len() < CONNECTIONS as usize {
                    let connection = timeout(90_000 * MS, pool.get()).await;
                    connections.extend(connection.expect("the pool has lost a connection"));
                    sleep(100 * MS).await;
                }
            });
        }
    };
}

workload!(current, mobc);
workload!(old, mobc_old);

#[holdfast_testing::test(seeds = 50)]
fn mobc_keeps_its_capacity(sim: &mut Sim) {
    current(sim);
}

/// It forgets a connection whose `get` is cancelled, and in the end serves nobody. mobc 0.8.0 has fixed that.
#[holdfast_testing::test(seeds = 50, shrink_seconds = 5)]
#[should_panic(expected = "the pool has lost a connection")]
fn mobc_0_7_3_leaks_connections(sim: &mut Sim) {
    old(sim);
}
