//! Tokio code without a cluster: time, tasks, crashes and determinism.

use axum::{Router, routing::get};
use holdfast_testing::{Recipe, Sim, faults_ended, host, note, steps};
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{Instant, interval, sleep, timeout},
};

const MS: Duration = Duration::from_millis(1);

#[holdfast_testing::test(nodes = 0, seeds = 10, faults = [Recipe::Pause, Recipe::ClockDrift, Recipe::Kill])]
fn tokio_time_follows_the_clock_of_the_machine(sim: &mut Sim) {
    sim.machine("sleeper", || async {
        let tokio_start = Instant::now();
        let host_start = host().now();
        loop {
            let before = Instant::now();
            sleep(70 * MS).await;
            assert!(before.elapsed() >= 70 * MS);
            let elapsed = host().now().since(host_start);
            assert!(elapsed.abs_diff(tokio_start.elapsed()) <= MS);
        }
    });
    sim.client("test", faults_ended());
}

/// The test runs its first seed twice, and compares the traces. `select!` chooses its branch at random.
#[holdfast_testing::test(nodes = 0, seeds = 10)]
fn axum_serves_under_faults_with_the_same_trace_twice(sim: &mut Sim) {
    let choose = || async {
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send("a task").await });
        let mut ticks = interval(MS);
        sleep(2 * MS).await;
        tokio::select! {
            Some(text) = receiver.recv() => text,
            _ = ticks.tick() => "a timer",
        }
    };
    sim.machine("server", move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        axum::serve(listener, Router::new().route("/", get(choose)))
            .await
            .unwrap();
    });

    let fetch = || async {
        let mut stream = TcpStream::connect("server:80").await?;
        stream
            .write_all(b"GET / HTTP/1.1\r\nHost: server\r\nConnection: close\r\n\r\n")
            .await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.map(|_| response)
    };
    sim.client("browser", async move {
        let mut steps = steps(100 * MS);
        while steps.next().await.is_some() {
            note(format!("{:?}", timeout(500 * MS, fetch()).await));
        }
        for winner in ["a task", "a timer"] {
            while !fetch()
                .await
                .is_ok_and(|response| response.ends_with(winner))
            {
                sleep(100 * MS).await;
            }
        }
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1)]
#[should_panic(expected = "s  test: process")]
fn a_run_that_is_not_deterministic_is_reported_at_its_first_difference(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        sleep(5 * MS).await;
        note(format!("process {:?}", std::fs::read_link("/proc/self")));
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1)]
#[should_panic(expected = "no-panic violated on idle: a detached task")]
fn a_panic_in_a_detached_task_fails_the_test(sim: &mut Sim) {
    sim.machine("idle", || async {
        tokio::spawn(async { panic!("a detached task") });
        std::future::pending().await
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(config = "raft.election_timout = '1s'")]
#[should_panic(expected = "did you mean `election_timeout`")]
fn an_unknown_setting_is_rejected(sim: &mut Sim) {
    sim.client("test", faults_ended());
}
