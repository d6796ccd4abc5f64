//! Key lists and event logs, which show what is committed, whichever node is read.

use holdfast_harness::{
    cluster::local,
    expect::{Checked, require},
};
use holdfast_host::Host;
use holdfast_sim::{draw::SeededRng, full::World};
use http::Method;
use serde_json::{Value, json};

struct Lister {
    world: World,
    host: Host,
    rng: SeededRng,
}

impl Lister {
    /// Sends a request to a random node.
    async fn send(&mut self, method: Method, target: &str, body: Option<Value>) -> Option<Value> {
        let node = self.rng.range(0, self.world.plan().nodes.into()) as u32;
        local::request(&self.host, node, (method, target), body)
            .await
            .ok()
    }

    /// Writes a new key to one node. Returns whether it is listed, if a default read has shown that it is committed.
    async fn is_key_listed(&mut self, key: &str) -> Option<bool> {
        let target = format!("/v1/clocks/keys/{key}");
        self.send(
            Method::PUT,
            &format!("{target}?w=1"),
            Some(json!({"value": "x"})),
        )
        .await?;
        self.send(Method::GET, &target, None).await?["values"].get(0)?;
        let page = self.send(Method::GET, "/v1/clocks/keys", None).await?;
        let is_listed = page["keys"].as_array()?.contains(&json!(key));
        page["next"].is_null().then_some(is_listed)
    }

    /// Records an event in a new log. Returns whether it is listed, if it was acknowledged.
    async fn is_event_listed(&mut self, log: &str) -> Option<bool> {
        let target = format!("/v1/clocks/logs/{log}/events");
        let events = json!([{"host": "web", "clock": {"web": 1}, "text": log}]);
        self.send(Method::POST, &target, Some(json!({"events": events})))
            .await?;
        Some(self.send(Method::GET, &target, None).await?["events"] == events)
    }

    async fn step(&mut self, name: &str) -> Checked {
        if self.rng.chance(0.5) {
            require(
                self.is_key_listed(name).await != Some(false),
                "key-list",
                || format!("expected the committed key {name} in the list, got a list without it"),
            )
        } else {
            require(
                self.is_event_listed(name).await != Some(false),
                "event-log",
                || format!("expected the acknowledged event in log {name}, got a log without it"),
            )
        }
    }
}

/// In each step, writes a key or an event and lists it.
pub(super) async fn run(world: World, host: Host) {
    let mut steps = world.steps(50..800);
    while let Some(rng) = steps.next().await {
        let mut lister = Lister {
            world: world.clone(),
            host: host.clone(),
            rng,
        };
        if let Err(violation) = lister.step(&format!("listed-{}", steps.number())).await {
            return world.report(violation);
        }
    }
}
