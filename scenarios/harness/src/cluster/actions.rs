//! Performs a plan's operator actions during the faults, and the final checks after them.

use super::{
    Cluster, Phase, audit, backup, convergence, corruption, divergence,
    minority::Minority,
    operator::{Operator, TOO_LATE, skipped},
    process::reported_version,
};
use holdfast_sim::{
    check::Violation,
    full::{FaultEffect, World},
    plan::Action,
};
use std::time::Duration;

/// Runs the operator until the cluster has [settled](super::settle). Does nothing in a world without a cluster.
pub async fn operate(world: &World) {
    let cluster = world.shared::<Cluster>();
    if !cluster.has_begun() {
        return;
    }
    let outside = world.clone();
    let operator = world.client("admin", move |host| async move {
        let operator = Operator {
            world: outside,
            host,
            cluster,
        };
        if let Err(violation) = run(&operator).await {
            operator.world.report(violation);
        }
    });
    operator.await;
}

async fn run(operator: &Operator) -> Result<(), Violation> {
    let world = &operator.world;
    let fork_ns = world.plan().fork.map_or(u64::MAX, |fork| fork.at_ns);
    let mut restore_from = None;
    let mut diverging = None;
    let mut minority = None;
    let mut transfers = 0;
    for (index, event) in world.events().into_iter().enumerate() {
        world.sleep_until(Duration::from_nanos(event.at_ns)).await;
        if !event.action.needs_operator() {
            continue;
        }
        let is_late = world.now() >= world.horizon() || event.at_ns > fork_ns;
        let unfinished = "the run ended before the operator had finished";
        world.note_event_effect(index, FaultEffect::Partial(unfinished.to_owned()));
        let deferred = || skipped("a later one replaced it, or the final checks were not reached");
        let effect = match event.action {
            Action::Diverge { .. } | Action::FaultyMember { .. } if operator.nodes().len() < 3 => {
                skipped("it needs at least three nodes")
            }
            Action::Restore { node } => {
                restore_from = Some((index, node));
                deferred()
            }
            Action::Diverge { node } => {
                diverging = Some((index, node));
                deferred()
            }
            Action::Upgrade { from } => {
                operator.upgrade(reported_version(from)).await?;
                FaultEffect::Full
            }
            Action::FaultyMember { node, fault } => {
                let faulty = Minority::new(world, &operator.host, node, fault.into());
                minority.insert(faulty).inject_after_bootstrap().await?
            }
            _ if is_late => skipped(TOO_LATE),
            Action::Restart { node } => operator.restart(node).await?,
            Action::TransferLeadership { node } => {
                let effect = operator.transfer_leadership(node).await;
                transfers += u32::from(effect == FaultEffect::Full);
                effect
            }
            Action::ReplaceMember { node } => operator.replace(node).await?,
            Action::Backup { node } => backup::verify(operator, node).await?,
            Action::Corrupt { node, kind } => {
                corruption::inject(operator, node, kind, event.at_ns).await?
            }
            _ => skipped("the operator has no such procedure"),
        };
        world.note_event_effect(index, effect);
    }
    world.sleep_until(world.horizon()).await;
    if let Some(minority) = minority.take_if(|_| operator.cluster.state().repairs_early) {
        minority.repair().await?;
    }
    operator.cluster.note_healed(world.now());

    operator.cluster.reached(Phase::Settling).await;
    if let Some(minority) = minority {
        minority.repair().await?;
    }
    audit::check_transfers(operator, transfers).await?;
    if let Some((index, node)) = restore_from {
        world.note_event_effect(index, FaultEffect::Full);
        backup::restore_cluster(operator, node).await?;
    }
    convergence::check(operator).await?;
    if let Some((index, node)) = diverging {
        world.note_event_effect(index, FaultEffect::Full);
        divergence::inject(operator, node).await?;
        convergence::check(operator).await?;
    }
    operator.cluster.note_healed(world.now());
    operator.cluster.enter(Phase::Settled);
    Ok(())
}
