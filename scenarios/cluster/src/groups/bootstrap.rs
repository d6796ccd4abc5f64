//! The final phase of some runs: a member loses its disk, and is started without its peers while it cannot reach them. It
//! bootstraps a cluster of its own, and must stop serving that as soon as the others reach it.
//!
//! In half of these runs, the cluster is first replaced with one that has grown from that member. The two then have the
//! same identity.

use super::{
    Overrides, SETTLING,
    drills::{DrillContext, KEY, violation},
    ending::{add, client, start_empty},
};
use holdfast_client::{
    Client, Condition,
    wire::{Consistency, Value},
};
use holdfast_harness::cluster::name;
use holdfast_sim::{check::Violation, draw::SeededRng, link::Disturbance};

/// An id that no fault of a plan has.
const PARTITION: u32 = u32::MAX;

pub(super) async fn bootstrap_twice(
    drills: &DrillContext<'_>,
    rng: &mut SeededRng,
) -> Result<(), Violation> {
    let world = drills.world;
    let host = drills.host;
    let overrides = world.shared::<Overrides>();
    let chosen = rng.range(0, world.plan().nodes.into()) as u32;
    let others = Vec::from_iter((0..world.plan().nodes).filter(|node| *node != chosen));
    let single = client(host, &[chosen]);
    let cluster = client(host, &others);
    let separate = || {
        let partition = Disturbance::OneWay {
            from: others.clone(),
            to: vec![chosen],
        };
        world.links(|links| links.disturb(PARTITION, partition));
    };
    let reconnect = || world.links(|links| links.heal(PARTITION));

    overrides.lock().without_peers = Some(chosen);
    if rng.chance(0.5) {
        overrides.lock().has_no_groups = true;
        // The others start as a new cluster, and must learn that they are to join one.
        separate();
        (0..world.plan().nodes).for_each(|node| start_empty(world, node));
        put(&single, "alone").await?;
        reconnect();
        for node in &others {
            add(&single, *node).await.map_err(violation)?;
        }
        await_voters(drills, &single).await?;
        world.mark("grown-from-one");
    }
    put(&cluster, "acknowledged").await?;

    separate();
    start_empty(world, chosen);
    // A write on a connection to the previous process would not be repeated.
    put(&client(host, &[chosen]), "lost").await?;
    reconnect();
    // The second time, it must remember the rejection.
    let is_rejected = || async {
        match overrides.lock().rejections {
            2.. => Ok(()),
            count => Err(format!("{} has stopped {count} times", name(chosen))),
        }
    };
    let goal = "a second bootstrap to be rejected";
    drills.within(SETTLING, goal, is_rejected).await?;

    overrides.lock().without_peers = None;
    start_empty(world, chosen);
    let read = single
        .get(KEY.as_bytes(), None, Consistency::Linearizable)
        .await;
    let value = read.map(|reply| reply.and_then(|reply| reply.pair.value));
    if !matches!(&value, Ok(Some(value)) if *value == Value::from("acknowledged")) {
        let message =
            format!("expected the cluster's value after a second bootstrap, got {value:?}");
        return Err(Violation::new("recall", message).at(chosen));
    }
    world.mark("second-bootstrap-rejected");
    Ok(())
}

async fn put(client: &Client, value: &'static str) -> Result<(), Violation> {
    let written = client.put(KEY.as_bytes(), value, Condition::None).await;
    written
        .map(drop)
        .map_err(|error| violation(format!("cannot write `{value}`: {error}")))
}

async fn await_voters(drills: &DrillContext<'_>, client: &Client) -> Result<(), Violation> {
    let nodes = drills.world.plan().nodes as usize;
    let has_grown = || async {
        let reply = client.cluster(&client.endpoints()[0]).await;
        let reply = reply.map_err(|error| error.to_string())?;
        let voters = reply.members.iter().filter(|member| member.role == "voter");
        if !reply.changing && voters.count() == nodes {
            Ok(())
        } else {
            Err(format!("{reply:?}"))
        }
    };
    drills
        .within(SETTLING, "the cluster to grow", has_grown)
        .await
}
