//! The final phase of every run: directed checks of single components, without the rest of a node.
//!
//! A cluster rarely meets an error at one particular disk operation, or a handshake with one wrong field. These checks
//! provoke such cases on the checker's machine, with disks of their own.

mod disk;
mod fixture;
mod journal;
mod member;
mod panics;
mod peers;
mod replicas;
mod restore;
mod store;
mod tasks;
mod test_cluster;
mod transfer;

use super::drills::DrillContext;
use holdfast_harness::expect::Checked;
use holdfast_sim::draw::{Domain, SeededRng};
use std::path::Path;

/// The [`Domain::Workload`] entity of this phase's RNG stream.
const ENTITY: u64 = (1 << 37) + 3;
/// The identity of the group.
const CLUSTER: u64 = 0x5eed_c1a5;

/// Returns a violation with a formatted message, unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($message:tt)+) => {
        holdfast_harness::expect::require($holds, crate::drills::PROPERTY, || format!($($message)+))?
    };
}
use ensure;

pub(super) async fn run(drills: &DrillContext<'_>) -> Checked {
    let plan = drills.world.plan();
    (0..plan.nodes).for_each(|node| drills.world.kill(node));

    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    store::run(&mut rng)?;
    Box::pin(restore::run(drills.host)).await?;
    Box::pin(panics::run(drills.host)).await?;
    Box::pin(tasks::run(drills, &mut rng)).await?;
    Box::pin(peers::dial_peer(drills, &mut rng)).await?;
    Box::pin(peers::await_former_members(drills, &mut rng)).await?;
    Box::pin(peers::meet_former_member(drills.host, &mut rng)).await?;
    Box::pin(replicas::fail_machines(drills, &mut rng)).await?;

    // Each seed runs half of the expensive checks.
    if plan.seed.is_multiple_of(2) {
        Box::pin(peers::accept_connections(drills, &mut rng)).await?;
        Box::pin(replicas::compare_states(drills, &mut rng)).await?;
        Box::pin(replicas::interrupt_transfer(drills)).await
    } else {
        Box::pin(replicas::gossip(drills)).await?;
        Box::pin(replicas::fetch_files(drills, &mut rng)).await?;
        Box::pin(replicas::detect_rollback_late(drills, &mut rng)).await
    }
}

/// Returns a replica's directory.
fn directory() -> &'static Path {
    Path::new("/replica")
}
