use super::*;
use holdfast_host::{OpenMode, read_file, write_all_at};
use holdfast_record::TimelineEvent;
use holdfast_sim::full::FaultEffect;
use holdfast_sim::{
    full::LEADER,
    plan::{Fault, FaultKind, Menu, Recipe, Target},
};
use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND_NS: u64 = 1_000_000_000;

/// Twenty quiet seconds of three machines, but for these faults: when, until when, what.
fn plan(seed: u64, faults: Vec<(u64, u64, FaultKind)>) -> Plan {
    let mut plan = Plan::quiet("full-lane", seed, 3, 20 * SECOND_NS);
    plan.faults = faults
        .into_iter()
        .zip(1..)
        .map(|((from, until, kind), id)| Fault {
            id,
            at_ns: from * SECOND_NS,
            until_ns: kind.lasts().then_some(until * SECOND_NS),
            kind,
        })
        .collect();
    Plan::from_json("plan", &plan.to_json()).expect("a good plan")
}

fn at(node: u32) -> Vec<Target> {
    vec![Target::Node(node)]
}

/// Runs a plan over machines that count seconds by their own clocks, and says at which true seconds each counted.
fn seconds(plan: Plan) -> Vec<Vec<f64>> {
    simulate(Settings::new(plan, 0), |world| async move {
        let ticks = Arc::new(Mutex::new(vec![Vec::new(); 3]));
        for node in 0..3 {
            let outside = world.clone();
            let ticks = ticks.clone();
            world.machine(&name(node), move |host| {
                let outside = outside.clone();
                let ticks = ticks.clone();
                async move {
                    loop {
                        host.sleep(SECOND).await;
                        let now = outside.now().as_secs_f64();
                        ticks.lock().unwrap()[node as usize].push(now);
                    }
                }
            });
        }
        world.sleep_until(world.horizon()).await;
        let ticks = ticks.lock().unwrap();
        ticks.clone()
    })
    .output
    .unwrap()
}

fn counted_between(ticks: &[f64], from: f64, until: f64) -> usize {
    ticks
        .iter()
        .filter(|tick| (from..until).contains(*tick))
        .count()
}

#[test]
fn processes_are_down_from_the_beginning_to_the_end_of_a_fault() {
    for seed in 0..8 {
        let ticks = seconds(plan(
            seed,
            vec![
                (4, 8, FaultKind::Kill { targets: at(0) }),
                (4, 9, FaultKind::PowerCut { targets: at(1) }),
            ],
        ));
        for (node, back) in [(0, 8.0), (1, 9.0)] {
            assert_eq!(counted_between(&ticks[node], 0.0, 4.0), 3);
            assert_eq!(counted_between(&ticks[node], 4.05, back + 0.9), 0);
            assert_eq!(counted_between(&ticks[node], back, back + 3.1), 3);
        }
        assert_eq!(counted_between(&ticks[2], 0.0, 19.5), 19);
    }
}

#[test]
fn process_resumes_when_the_last_overlapping_pause_ends() {
    let pause = |targets| FaultKind::Pause { targets };
    let ticks = seconds(plan(
        1,
        vec![
            (4, 8, pause(at(0))),
            (5, 7, pause(at(1))),
            (6, 12, pause(at(0))),
        ],
    ));
    assert_eq!(counted_between(&ticks[0], 4.5, 11.9), 0);
    assert!(counted_between(&ticks[0], 11.9, 16.0) >= 3);
    assert_eq!(counted_between(&ticks[1], 5.5, 6.9), 0);
    assert!(counted_between(&ticks[1], 6.9, 12.0) >= 4);
}

#[test]
fn a_pause_does_not_outlive_its_process() {
    let targets = at(0);
    let ticks = seconds(plan(
        1,
        vec![
            (4, 15, FaultKind::Pause { targets: at(0) }),
            (5, 6, FaultKind::Kill { targets }),
        ],
    ));
    assert_eq!(counted_between(&ticks[0], 4.5, 6.5), 0);
    assert!(counted_between(&ticks[0], 6.5, 15.0) >= 7);
}

#[test]
fn clocks_drift_while_the_fault_lasts_and_no_longer() {
    let targets = at(0);
    let drift_ppm = 500_000;
    let ticks = seconds(plan(
        1,
        vec![(4, 12, FaultKind::ClockDrift { targets, drift_ppm })],
    ));
    assert_eq!(counted_between(&ticks[0], 4.1, 12.1), 12);
    assert_eq!(counted_between(&ticks[0], 12.1, 18.1), 6);
    assert_eq!(counted_between(&ticks[1], 4.1, 12.1), 8);
}

#[test]
fn a_step_moves_the_wall_clock() {
    let targets = at(1);
    let delta_ns = -5_000_000_000;
    let plan = plan(1, vec![(4, 4, FaultKind::ClockStep { targets, delta_ns })]);
    let ended = simulate(Settings::new(plan, 0), |world| async move {
        for node in 0..3 {
            idle(&world, node);
        }
        world.sleep(5 * SECOND).await;
        let [before, after] = [0, 1].map(|node| world.host(node).unix_time().as_nanos());
        after as i64 - before as i64
    });
    assert_eq!(ended.output, Some(delta_ns));
    assert_eq!(ended.marks["wall-clock-went-back"], 1);
    assert_eq!(ended.counts.faults, BTreeMap::from([("clock_step", 1)]));
}

/// Who of the first machine's datagrams, one each 100 ms, gets through to whom, by second and receiver.
fn deliveries(plan: Plan) -> BTreeMap<(u64, u32), u32> {
    simulate(Settings::new(plan, 1), |world| async move {
        let received = Arc::new(Mutex::new(BTreeMap::new()));
        for node in 0..3 {
            let outside = world.clone();
            let received = received.clone();
            world.machine(&name(node), move |host| {
                let outside = outside.clone();
                let received = received.clone();
                async move {
                    let socket = host.network.bind(address(node)).await.unwrap();
                    if node == 0 {
                        loop {
                            for other in 1..4 {
                                socket.send_to(b"!", address(other)).await.unwrap();
                            }
                            host.sleep(100 * MILLISECOND).await;
                        }
                    }
                    listen(socket, &outside, node, &received).await;
                }
            });
        }
        let outside = world.clone();
        let client_received = received.clone();
        drop(world.client("client", |host| async move {
            let socket = host.network.bind(address(3)).await.unwrap();
            listen(socket, &outside, 3, &client_received).await;
        }));
        world.sleep_until(world.horizon() + SECOND).await;
        let received = received.lock().unwrap();
        received.clone()
    })
    .output
    .unwrap()
}

async fn listen(
    socket: holdfast_host::Datagrams,
    outside: &World,
    node: u32,
    received: &Mutex<BTreeMap<(u64, u32), u32>>,
) {
    loop {
        socket.receive(&mut [0; 8]).await.unwrap();
        let second = outside.now().as_secs();
        *received.lock().unwrap().entry((second, node)).or_default() += 1;
    }
}

#[test]
fn network_faults_begin_and_end() {
    let received = deliveries(plan(
        1,
        vec![
            (2, 4, FaultKind::Partition { side: at(0) }),
            (
                6,
                8,
                FaultKind::OneWay {
                    from: at(0),
                    to: at(2),
                },
            ),
            (10, 12, FaultKind::Isolate { targets: at(0) }),
            (
                14,
                20,
                FaultKind::Hold {
                    from: at(0),
                    to: at(1),
                },
            ),
        ],
    ));
    let at = |second, node| received.get(&(second, node)).copied().unwrap_or(0);
    for second in [1, 5, 9, 13] {
        assert_eq!([1, 2, 3].map(|node| at(second, node)), [10; 3], "{second}");
    }
    assert_eq!([1, 2, 3].map(|node| at(3, node)), [0, 0, 10], "partition");
    assert_eq!([1, 2, 3].map(|node| at(7, node)), [10, 0, 10], "one-way");
    assert_eq!([1, 2, 3].map(|node| at(11, node)), [0, 0, 0], "isolated");
    assert_eq!([1, 2, 3].map(|node| at(18, node)), [0, 10, 10], "held");
    assert!(at(20, 1) >= 65, "let go at the horizon: {}", at(20, 1));
}

#[test]
fn leader_faults_target_the_live_leader_with_the_highest_term() {
    let kill = |target| FaultKind::Kill {
        targets: vec![target],
    };
    let plan = plan(
        1,
        vec![
            (2, 4, kill(Target::Leader)),
            (6, 8, kill(Target::Leader)),
            (10, 12, FaultKind::Kill { targets: at(2) }),
        ],
    );
    let ended = simulate(Settings::new(plan, 0), |world| async move {
        for node in 0..3 {
            idle(&world, node);
        }
        assert_eq!(world.leader(), None);
        world.note_state(1, LEADER, 5);
        world.note_state(2, LEADER, 4);
        assert_eq!(world.leader(), Some(1), "the higher term");
        world.sleep(3 * SECOND).await;
        assert_eq!(
            [0, 1, 2].map(|node| world.is_running(node)),
            [true, false, true]
        );
        assert_eq!(world.leader(), Some(2), "the dead do not lead");
        world.note_state(2, "follower", 6);
        world.note_state(0, LEADER, 6);
        world.sleep(4 * SECOND).await;
        assert_eq!(
            [0, 1, 2].map(|node| world.is_running(node)),
            [false, true, true]
        );
    });
    assert_eq!(ended.counts.faults["kill"], 2, "the third was not reached");
}

#[test]
fn process_that_exits_on_a_sync_error_is_restarted() {
    let starts = Arc::new(AtomicU32::new(0));
    let seen = starts.clone();
    let plan = plan(1, vec![(3, 9, FaultKind::SyncError { targets: at(0) })]);
    let ended = simulate(Settings::new(plan, 0), |world| async move {
        world.machine(&name(0), move |host| {
            let starts = starts.clone();
            async move {
                starts.fetch_add(1, Relaxed);
                // As an engine does: after a failed sync nothing more is written.
                while append(&host).await.is_ok() {
                    host.sleep(100 * MILLISECOND).await;
                }
            }
        });
        idle(&world, 1);
        idle(&world, 2);
        world.sleep(2 * SECOND).await;
        assert_eq!(world.disk(0, |disk| disk.counts().errors), 0);
        world.sleep(SECOND * 5 / 4).await;
        assert!(!world.is_running(0), "it met the error");
        world.sleep(SECOND * 3 / 4).await;
        assert!(world.is_running(0), "and is back half a second later");
        assert_eq!(world.disk(0, |disk| disk.counts().errors), 1);
        world.until_end().await;
    });
    assert_eq!(seen.load(Relaxed), 2);
    assert_eq!(ended.counts.exits, 1);
    assert_eq!(ended.counts.faults, BTreeMap::from([("sync_error", 1)]));
}

/// Adds a record to the log of `host` and makes it durable; says how many there are.
async fn append(host: &Host) -> io::Result<u32> {
    host.blocking(|disk| {
        let path = Path::new("log");
        let persisted = match read_file(disk, path, 1 << 20) {
            Ok(bytes) => bytes.len() as u32 / 4,
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let file = disk.open(path, OpenMode::Create)?;
        write_all_at(
            disk,
            file,
            u64::from(persisted) * 4,
            &(persisted + 1).to_le_bytes(),
        )?;
        disk.sync(file)?;
        disk.sync_dir(Path::new(""))?;
        disk.close(file);
        Ok(persisted + 1)
    })
    .await
}

#[test]
fn a_slow_disk_is_slow_until_the_fault_ends() {
    let targets = at(0);
    let factor = 50;
    let mut plan = plan(1, vec![(5, 10, FaultKind::SlowDisk { targets, factor })]);
    plan.disk.sync_min_ns = 5_000_000;
    plan.disk.sync_tail_ns = 0;
    simulate(Settings::new(plan, 0), |world| async move {
        for node in 0..3 {
            idle(&world, node);
        }
        let host = world.host(0);
        for (second, min, max) in [(1, 10, 20), (6, 500, 600), (11, 10, 20)] {
            world.sleep_until(SECOND * second).await;
            append(&host).await.unwrap();
            let elapsed = world.now() - SECOND * second;
            assert!(
                elapsed >= MILLISECOND * min && elapsed < MILLISECOND * max,
                "{elapsed:?}"
            );
        }
    });
}

/// Three machines that keep a durable log each and answer a question with its length, and two clients that ask; what
/// a client has observed is never lost.
pub(super) async fn ledger(world: World) -> u64 {
    for node in 0..world.plan().nodes {
        world.machine(&name(node), move |host| async move {
            let mut listener = host.network.listen(address(node)).await.unwrap();
            while let Ok((stream, _)) = listener.accept().await {
                host.spawn("session", session(host.clone(), stream));
            }
        });
    }
    let clients: Vec<_> = (0..2)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("client-{number}"), move |host| {
                requester(outside, host)
            })
        })
        .collect();
    world.until_end().await;
    let mut responses = 0;
    for client in clients {
        responses += client.await.expect("a client does not panic");
    }
    responses
}

async fn session(host: Host, mut stream: Stream) {
    let mut question = [0];
    while stream.read_exact(&mut question).await.is_ok() {
        let Ok(length) = append(&host).await else {
            return;
        };
        if stream.write_all(&length.to_le_bytes()).await.is_err() {
            return;
        }
    }
}

async fn requester(outside: World, host: Host) -> u64 {
    let mut responses = 0;
    let nodes = outside.plan().nodes;
    let mut min_lengths = vec![0; nodes as usize];
    let mut node = 0;
    while !outside.is_quiescing() {
        node = (node + 1) % nodes;
        let exchange = async {
            let mut stream = host.network.connect(address(node)).await?;
            let mut lengths = Vec::new();
            for _ in 0..10 {
                stream.write_all(b"?").await?;
                let mut response = [0; 4];
                stream.read_exact(&mut response).await?;
                lengths.push(u32::from_le_bytes(response));
            }
            io::Result::Ok(lengths)
        };
        if let Ok(Ok(lengths)) = host.timeout(SECOND, exchange).await {
            for length in lengths {
                let known = &mut min_lengths[node as usize];
                if length <= *known {
                    let message = format!("{length} records after {known}");
                    outside.fail("durability", message, Some(node));
                }
                *known = length;
                responses += 1;
            }
        }
        host.sleep(50 * MILLISECOND).await;
    }
    responses
}

pub(super) fn drawn(seed: u64) -> Plan {
    let mut menu = Menu::new("full-lane");
    menu.node_counts = vec![3];
    menu.horizon_ns = 10 * SECOND_NS;
    menu.liveness_ns = 10 * SECOND_NS;
    // Only a log with checksums can detect what a failed sync leaves behind, and this one has none.
    assert!(!menu.recipes.contains(&Recipe::SyncError));
    Plan::draw(seed, &menu)
}

#[test]
fn random_plans_inject_faults_and_acknowledged_writes_survive() {
    let mut struck = BTreeMap::new();
    let mut marks = BTreeMap::new();
    for seed in 0..60 {
        let plan = drawn(seed);
        let planned = plan.faults.len() as u64;
        let ended = simulate(Settings::new(plan, 2), ledger);
        assert!(ended.output > Some(50), "{seed}: {:?}", ended.output);
        let faults = ended.counts.faults;
        let faults = faults
            .into_iter()
            .filter(|(kind, _)| !kind.starts_with("packet_"));
        let faults: BTreeMap<_, _> = faults.collect();
        // Some find nobody to strike, and an ambush may strike often.
        let once = faults.iter().filter(|(kind, _)| **kind != "kill");
        let once: u64 = once.map(|(_, count)| count).sum();
        assert!(once <= planned, "{seed}: {faults:?} of {planned}");
        for (kind, count) in faults {
            *struck.entry(kind).or_insert(0) += count;
        }
        for (mark, count) in ended.marks {
            *marks.entry(mark).or_insert(0) += count;
        }
    }
    assert!(struck.len() >= 11, "{struck:?}");
    assert!(marks.values().all(|count| *count > 0), "{marks:?}");
}

#[test]
fn recording_a_timeline_does_not_change_the_trace() {
    for seed in 0..5 {
        let settings = Settings::new(drawn(seed), 2);
        let mut watched = settings.clone();
        watched.timeline = true;
        let blind = simulate(settings, ledger);
        let watched = simulate(watched, |world| async move {
            ledger(world.clone()).await;
            world.fault_outcomes()
        });
        assert_eq!(blind.trace_hash, watched.trace_hash);
        assert_eq!(blind.counts, watched.counts);
        assert!(blind.timeline.is_none());
        let timeline = watched.timeline.expect("it was asked for");
        let lanes = ["node-0", "node-1", "node-2", "client-0", "client-1"];
        assert_eq!(timeline.lanes, lanes);
        let plan = Plan::from_json("timeline", &timeline.plan).unwrap();
        assert_eq!(plan, drawn(seed));
        let faults = timeline.events.iter();
        let faults = faults.filter(|event| matches!(event, TimelineEvent::Fault { .. }));
        // A fault that skips all of its targets is not shown.
        let outcomes = watched.output.expect("the run ends");
        let causes = ["already down", "was not erased", "only the fast lane"];
        let skipped = outcomes.iter().filter(|outcome| match &outcome.effect {
            FaultEffect::None(reason) => causes.iter().any(|cause| reason.contains(cause)),
            _ => false,
        });
        let shown = faults.count();
        assert_eq!(shown + skipped.count(), plan.faults.len(), "{outcomes:?}");
    }
}
