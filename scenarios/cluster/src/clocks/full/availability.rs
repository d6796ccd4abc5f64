//! Writes, reads and deletes with the smallest quorum, which a node must serve although it has no leader.

use holdfast_client::ClientError;
use holdfast_harness::{
    cluster::{local, name},
    events::{fills_a_disk, injections},
};
use holdfast_host::Host;
use holdfast_sim::{full::World, plan::FaultKind};
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The number of failures in a row that no lost packet or shutdown explains, and the pause after each.
const ROUNDS: u32 = 4;
const PAUSE: Duration = Duration::from_millis(400);

struct Probe<'a> {
    world: &'a World,
    host: &'a Host,
    node: u32,
}

impl Probe<'_> {
    async fn get(&self, target: &str) -> Result<Value, ClientError> {
        local::request(self.host, self.node, (Method::GET, target), None).await
    }

    /// Returns whether the node serves local reads of another service, and has no leader.
    async fn is_leaderless_member(&self) -> bool {
        let status = self.get("/v1/status").await;
        status.is_ok_and(|status| status["leader"].is_null())
            && self.get("/v1/keys?consistency=stale").await.is_ok()
    }

    fn has_healthy_disk(&self) -> bool {
        let now = self.world.now().as_nanos() as u64;
        let plan = self.world.plan();
        let mut faults = plan.faults.iter().filter(|fault| fault.at_ns <= now);
        !faults.any(|fault| matches!(fault.kind, FaultKind::SlowDisk { .. }))
            && !fills_a_disk(self.world)
            && self.world.disk(self.node, |disk| disk.counts().errors) == 0
    }

    async fn write_read_and_delete(&self, key: &str) -> Result<(), ClientError> {
        let path = format!("/v1/clocks/keys/{key}");
        let put = format!("{path}?w=1");
        let body = Some(json!({"value": "x"}));
        local::request(self.host, self.node, (Method::PUT, &put), body).await?;

        let read = self.get(&format!("{path}?consistency=stale")).await?;
        let context = read["context"].as_str().expect("a read has a context");
        let delete = format!("{put}&context={context}");
        local::request(self.host, self.node, (Method::DELETE, &delete), None).await?;
        Ok(())
    }

    /// Returns the last error if the requests keep failing on a node that lacks nothing but a leader.
    async fn lasting_failure(&self, key: &str) -> Option<ClientError> {
        // A trigger may delay any request.
        let triggers = injections(self.world);
        let incarnation = self.world.incarnation(self.node);
        let mut failure = None;
        self.is_leaderless_member().await.then_some(())?;
        for _ in 0..ROUNDS {
            failure = Some(self.write_read_and_delete(key).await.err()?);
            self.world.sleep(PAUSE).await;
            self.is_leaderless_member().await.then_some(())?;
        }

        let is_undisturbed =
            injections(self.world) == triggers && self.world.incarnation(self.node) == incarnation;
        failure.filter(|_| is_undisturbed && self.has_healthy_disk())
    }
}

/// In each step, uses a new key on one node, if that has no leader.
pub(super) async fn run(world: World, host: Host) {
    let mut steps = world.steps(100..1_000);
    // A cluster of one has no minority.
    while world.plan().nodes > 1
        && let Some(mut rng) = steps.next().await
    {
        let node = world.pick_node(&mut rng);
        let key = format!("local-{}", steps.number());
        let probe = Probe {
            world: &world,
            host: &host,
            node,
        };
        if let Some(error) = probe.lasting_failure(&key).await {
            let message = format!(
                "{key}: expected {} to serve requests that need one node, got: {error}",
                name(node)
            );
            return world.fail("one-node", message, Some(node));
        }
    }
}
