//! Runs scripts on a cluster that has the last release while the faults last, and the current one afterwards. A rolling
//! upgrade may end at any moment, so the bookkeeper cannot check the old rules where they differ from the new ones.

use super::{RELEASED, cards};
use crate::{
    api::Api,
    check::Check,
    outside::Outside,
    script::{self, Interpreter},
};
use holdfast_harness::cluster;
use holdfast_sim::{full::World, plan::Action};

/// Returns whether a run is a migration. Its scripts can follow neither the operator's upgrade nor a restore.
pub fn is_selected(world: &World) -> bool {
    let mut actions = world.events().into_iter().map(|event| event.action);
    world.plan().seed.is_multiple_of(3)
        && !actions.any(|action| matches!(action, Action::Upgrade { .. } | Action::Restore { .. }))
}

fn set_versions(world: &World, version: Option<u32>) {
    for node in 0..world.plan().nodes {
        world.set_data_version(node, version);
    }
}

/// Returns the number of requests.
pub async fn work(world: &World) -> Check<u64> {
    set_versions(world, Some(RELEASED));
    let mut interpreter = Interpreter::new(world, Outside::serve(world), cards::SECRET);
    let own = world.clone();
    let before = world.client("bookkeeper", move |host| async move {
        let mut api = Api::new(&own, &host);
        let result = interpreter.run(&mut api, &[script::BEFORE_UPGRADE]).await;
        result.map(|()| (interpreter, api.requests))
    });
    let Some((mut interpreter, requests)) = before.await.transpose()? else {
        return Ok(0);
    };

    set_versions(world, None);
    cluster::settle(world).await;
    let own = world.clone();
    let after = world.client("auditor", move |host| async move {
        let mut api = Api::new(&own, &host);
        api.requests = requests;
        let scripts = [
            script::AFTER_UPGRADE,
            script::SETUP,
            script::STRIPE,
            script::TIMERS,
            script::LEDGER,
        ];
        let result = interpreter.run(&mut api, &scripts).await;
        result.map(|()| api.requests)
    });
    after.await.unwrap_or(Ok(0))
}
