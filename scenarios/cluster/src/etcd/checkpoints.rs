//! A lease of many minutes, during which nodes are killed or lose power.

use super::{client::Client, leadership::max_clock_rate, leases::time_to_live};
use holdfast_etcd::{Call, messages::LeaseGrantRequest};
use std::time::Duration;

/// The interval between two rounds of reports from all nodes, and the time limit of a round.
const ROUND: Duration = Duration::from_secs(10);
/// The manual's five minutes, and the time between two reports of a node.
const MAX_AGE: Duration = Duration::from_secs(300 + 3 * ROUND.as_secs());

/// Checks that a restarted node resumes a lease with no more time than a node has reported within the last five minutes, and
/// with no less than remains. Returns `None` if a node did not report in time.
pub async fn follow(mut client: Client) -> Option<()> {
    let world = client.world.clone();
    let ttl = client.between(420, 720);
    let granted_at = world.now();
    let request = LeaseGrantRequest { ttl, id: 0 };
    let granted = client.try_any(Call::LEASE_GRANT, &request, &[]).await;
    let id = granted.ok()?.id;
    let end = granted_at + Duration::from_secs(ttl as u64) - 3 * ROUND;

    let mut reports = vec![(granted_at, ttl)];
    loop {
        let is_long = client.rng.chance(0.7);
        let pause = if is_long { 360..390 } else { 10..300 };
        let pause = Duration::from_secs(client.rng.range(pause.start, pause.end));
        let fault_at = world.now() + pause;
        if fault_at > end {
            return Some(());
        }
        while world.now() + ROUND < fault_at {
            world.sleep(ROUND).await;
            check_round(&mut client, id, &mut reports).await?;
        }

        let node = client.any_node();
        if client.rng.chance(0.5) {
            world.power_cut(node);
        }
        world.restart(node);
        check_round(&mut client, id, &mut reports).await?;
        world.mark("long-lease-resumed");
    }
}

/// Checks and records the remaining time on each node. The first of `reports` is the grant.
async fn check_round(
    client: &mut Client,
    id: i64,
    reports: &mut Vec<(Duration, i64)>,
) -> Option<()> {
    let world = client.world.clone();
    let deadline = world.now() + ROUND;
    let (granted_at, ttl) = reports[0];
    for node in 0..world.plan().nodes {
        let mut remaining = time_to_live(client, node, id).await;
        while remaining.is_none() && world.now() < deadline {
            client.pause(500).await;
            remaining = time_to_live(client, node, id).await;
        }
        let now = world.now();
        let remaining = remaining.filter(|_| now < deadline)?;

        let recent = reports.iter().filter(|(at, _)| *at + MAX_AGE >= now);
        let highest = recent.map(|(_, seconds)| *seconds).max()?;
        let max = (highest as f64 * max_clock_rate(&world)) as i64 + ROUND.as_secs() as i64;
        let min = ttl - (now - granted_at).as_secs() as i64 - 2;
        client.check((min..=max).contains(&remaining), "lease-checkpoint", || {
            let node = node + 1;
            format!("expected lease {id} to have between {min} and {max} s left on node-{node}, got {remaining} s")
        })?;
        reports.push((now, remaining));
    }
    Some(())
}
