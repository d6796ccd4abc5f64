use super::*;
use holdfast_host::{OpenMode, write_all_at};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{path::Path, time::Duration};

const SECOND: Duration = Duration::from_secs(1);
const NODES: u32 = 3;

/// Echo traffic over streams and datagrams and a durable counter on each node, while nodes are killed, lose power,
/// stop and are cut off. Everything random in it is drawn from the seed.
fn storm(seed: u64) -> Ended<u64> {
    let mut settings = rough(seed);
    settings.plan.clocks = (0..4)
        .map(|node| holdfast_sim::clock::ClockProfile {
            offset_ns: node * 1_000_000,
            drift_ppm: node as i32 * 50 - 75,
        })
        .collect();
    simulate(settings, move |world| async move {
        for node in 0..NODES {
            world.machine(&name(node), move |host| server(host, node));
        }
        idle(&world, NODES);
        let client = world.host(NODES);
        let clients: Vec<_> = (0..6)
            .map(|number| client.spawn("client", talker(client.clone(), number)))
            .collect();
        let mut rng = SeededRng::new(seed, Domain::Scenario, 0);
        for _ in 0..30 {
            world
                .sleep(Duration::from_millis(rng.range(50, 1_500)))
                .await;
            strike(&world, &mut rng).await;
        }
        let mut ends = 0;
        for task in clients {
            task.await;
            ends += 1;
        }
        ends
    })
}

async fn strike(world: &World, rng: &mut SeededRng) {
    let node = rng.range(0, u64::from(NODES)) as u32;
    let kind = rng.range(0, 5);
    match kind {
        0 => world.kill(node),
        1 => world.power_cut(node),
        2 => world.pause(node),
        3 => isolate(world, node),
        _ => world.crash_at_disk_op(node, rng.range(0, 20)),
    }
    world
        .sleep(Duration::from_millis(rng.range(1, 3_000)))
        .await;
    match kind {
        2 => world.resume(node),
        3 => heal(world),
        _ => {}
    }
    if !world.is_running(node) {
        world.restart(node);
    }
}

async fn server(host: Host, node: u32) {
    let sockets = host.network.bind(address(node)).await.unwrap();
    let datagrams = host.spawn("datagrams", async move {
        let mut buffer = [0; 2_000];
        loop {
            let (length, from) = sockets.receive(&mut buffer).await.unwrap();
            sockets.send_to(&buffer[..length], from).await.unwrap();
        }
    });
    let mut listener = host.network.listen(address(node)).await.unwrap();
    while let Ok((stream, _)) = listener.accept().await {
        host.spawn("echo", echo(stream));
        host.blocking(|disk| {
            let file = disk.open(Path::new("count"), OpenMode::Create)?;
            let length = disk.len(file)?;
            write_all_at(disk, file, length, b"one more")?;
            disk.sync(file)?;
            disk.close(file);
            std::io::Result::Ok(())
        })
        .await
        .ok();
    }
    datagrams.await;
}

async fn talker(host: Host, number: u32) {
    use rand::RngExt;
    let mut rng = host.rng("talker");
    let socket = host
        .network
        .bind(SocketAddr::new(ip(NODES), 0))
        .await
        .unwrap();
    for _ in 0..40 {
        let target = rng.random_range(0..NODES);
        let size = rng.random_range(1..20_000);
        socket
            .send_to(&[number as u8; 100], address(target))
            .await
            .unwrap();
        let exchange = async {
            let mut stream = host.network.connect(address(target)).await?;
            let mut response = vec![0; size];
            for _ in 0..5 {
                stream.write_all(&vec![number as u8; size]).await?;
                stream.read_exact(&mut response).await?;
            }
            std::io::Result::Ok(())
        };
        // However it ends: refused, reset, too late, or well.
        let _ = host.timeout(SECOND, exchange).await;
        host.sleep(Duration::from_millis(rng.random_range(1..1_000)))
            .await;
    }
}

/// Runs in a process of its own for [`equal_in_two_processes`].
#[test]
#[ignore = "a child of equal_in_two_processes"]
fn child() {
    let seed = processes::seed();
    let storm = storm(seed);
    let planned = simulate(Settings::new(plans::drawn(seed), 2), plans::ledger);
    processes::report_outcome(&format!(
        "{:016x} {:?} {:016x} {:?}",
        storm.trace_hash, storm.counts, planned.trace_hash, planned.counts
    ));
}

#[test]
fn equal_in_two_processes() {
    processes::check_equal("full::determinism::child", 6);
}

#[test]
fn traces_do_not_depend_on_run_order_within_a_process() {
    let hash = |seed| storm(seed).trace_hash;
    let first = hash(1);
    let two = hash(2);
    assert_eq!(hash(2), two);
    assert_eq!(hash(1), first);
}

#[test]
fn stress_scenario_injects_process_and_network_faults() {
    let ended = storm(3);
    for kind in ["kill", "power_cut", "pause"] {
        assert!(ended.counts.faults.contains_key(kind), "{:?}", ended.counts);
    }
    let links = ended.counts.links;
    assert!(links.lost > 0 && links.blocked > 0, "{links:?}");
    assert!(ended.counts.retransmissions > 100, "{:?}", ended.counts);
    assert!(ended.counts.disk_operations > 100, "{:?}", ended.counts);
}
