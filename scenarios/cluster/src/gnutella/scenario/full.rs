//! The full lane: nodes download each other's files under crashes and partitions, with some malicious sources.
//!
//! A completed download must have the correct content, even after a power cut, and every node must eventually get every
//! file.

use super::{
    NAME,
    shared::{CHUNK_BYTES, FILES, File, PAUSE, SharedState},
    sources,
};
use holdfast_harness::{FullLane, cluster, corruption, events::EventMenu};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Menu, Plan, Recipe},
};
use std::{sync::Arc, time::Duration};

pub(super) const MARKS: &[&str] = &[
    "changed-file-refused",
    "fetched-by-push",
    "fetched-from-several",
    "kept-over-a-restart",
    "liar-named",
    "resumed",
];

const SECOND: u64 = 1_000_000_000;

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 60,
    marks: MARKS,
    clients: 3,
    faults,
    events: EventMenu::MACHINES,
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

fn faults(seed: u64) -> Plan {
    let mut menu = Menu::new(NAME);
    menu.node_counts = vec![4, 5];
    menu.recipes.push(Recipe::SyncError);
    menu.horizon_ns = 30 * SECOND;
    menu.liveness_ns = 900 * SECOND;
    Plan::draw(seed, &menu)
}

async fn simulate(world: World) -> u64 {
    let plan = world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, 0);
    let file = |number| {
        let min = if number == FILES - 1 {
            2 * CHUNK_BYTES
        } else {
            1
        };
        File::new(
            format!("river song{number}.ogg"),
            rng.range(min, 20 * CHUNK_BYTES),
            &mut rng,
        )
    };
    let files = (0..FILES).map(file).collect();
    let shared = Arc::new(SharedState::new(world.clone(), files));
    for node in 0..plan.nodes {
        let shared = shared.clone();
        // A process exits when its disk fails, and is restarted.
        world.machine(&cluster::name(node), move |host| {
            let shared = shared.clone();
            async move { drop(shared.live(&host, node).await) }
        });
    }
    sources::start(&shared, FILES - 1);
    corruption::inject_all(&world, &*shared).await;
    world.sleep_until(world.horizon()).await;
    let deadline = world.horizon() + Duration::from_nanos(plan.liveness_ns) - PAUSE;
    let missing = || {
        (0..plan.nodes).flat_map(|node| shared.missing_files(node).map(move |file| (node, file)))
    };
    while let Some((node, file)) = missing().find(|download| !shared.done().contains_key(download))
    {
        if world.now() >= deadline {
            world.fail(
                "liveness",
                format!("the node never downloaded {}", shared.files[file].name),
                Some(node),
            );
            break;
        }
        world.sleep(PAUSE).await;
    }
    shared.done().len() as u64
}
