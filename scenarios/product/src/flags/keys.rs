//! An administrator creates and revokes API keys, and tries them at one node as soon as the manual's time bounds have passed.

use super::{
    delegation::create,
    users::{CACHE_TTL, User},
};
use holdfast_api::ProblemKind;
use holdfast_client::Client;
use holdfast_harness::{
    cluster::{endpoints, name},
    events::injections,
    expect::{Checked, require},
    rest::{self, RestClient, command},
};
use holdfast_host::Host;
use holdfast_sim::full::World;
use http::Method;
use serde_json::Value;
use std::time::Duration;

/// The time for which a node may remember that it lacks a key.
const ABSENCE_TTL: Duration = Duration::from_millis(500);
/// The tolerance for clock drift.
const SLACK: Duration = Duration::from_millis(50);
/// How long and how often a node is polled for a change.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);
/// The number of failed requests in a row that no passing fault explains.
const ROUNDS: u32 = 4;

/// One key at one node.
pub(super) struct Probe<'a> {
    world: &'a World,
    pub node: u32,
    /// The target that reads the key's metadata from the node's tables, without a leader.
    target: String,
    administrator: Client,
    pub holder: Client,
}

impl<'a> Probe<'a> {
    /// Returns a probe for the key in the response to a creation, if it has one.
    pub fn new(world: &'a World, host: &Host, node: u32, created: &Value) -> Option<Probe<'a>> {
        let key = created["key"].as_str()?.parse().expect("it is a key");
        let client = |key| rest::client(host, endpoints(node + 1).split_off(node as usize), key);
        Some(Probe {
            world,
            node,
            target: format!("/v1/keys/{}?consistency=stale", created["id"].as_str()?),
            administrator: client(User::Admin.key(world)),
            holder: client(Some(key)),
        })
    }

    /// Returns whether the node accepts the key, if it says so.
    pub async fn is_accepted(&self) -> Option<bool> {
        match self.holder.send(&rest::get(&self.target)).await {
            Ok(_) => Some(true),
            Err(error) => (error.problem_kind()? == ProblemKind::Unauthenticated).then_some(false),
        }
    }

    /// Returns whether the node accepts the key at `bound` after its metadata has `field` there.
    pub async fn is_accepted_after(&self, field: &str, bound: Duration) -> Option<bool> {
        let incarnation = self.world.incarnation(self.node);
        let deadline = self.world.now() + POLL_TIMEOUT;
        while !self.has_applied(field).await {
            if self.world.now() > deadline {
                return None;
            }
            self.world.sleep(POLL).await;
        }
        self.world.sleep(bound + SLACK).await;
        // A restarted node may have to apply the change again.
        let is_accepted = self.is_accepted().await;
        is_accepted.filter(|_| self.world.incarnation(self.node) == incarnation)
    }

    /// Returns the node's reason if it keeps failing to check the key, while it serves the same read to a configured key.
    async fn lasting_failure(&self) -> Option<String> {
        let before = injections(self.world);
        let mut reason = None;
        for _ in 0..ROUNDS {
            let error = self.holder.send(&rest::get(&self.target)).await.err()?;
            let is_unavailable = error.problem_kind()? == ProblemKind::Unavailable;
            if !is_unavailable || !self.has_applied("created_at").await {
                return None;
            }
            reason = Some(error.to_string());
            self.world.sleep(POLL).await;
        }
        reason.filter(|_| injections(self.world) == before)
    }

    async fn has_applied(&self, field: &str) -> bool {
        let response = self.administrator.send(&rest::get(&self.target)).await;
        response.is_ok_and(|response| {
            let metadata: Value = serde_json::from_slice(&response.body).expect("it is JSON");
            !metadata[field].is_null()
        })
    }
}

/// Uses one key on all nodes, whether or not they have a leader. Returns the number of steps.
pub(super) async fn hold(world: World, host: Host) -> Checked<u64> {
    let cluster = RestClient::new(&world, &host, User::Admin.key(&world));
    let mut created = Value::Null;
    let mut steps = world.steps(100..1_000);
    let mut count = 0;
    while let Some(mut rng) = steps.next().await {
        count += 1;
        let node = world.pick_node(&mut rng);
        let Some(probe) = Probe::new(&world, &host, node, &created) else {
            let call = create(&format!("holder-{}", steps.number()), &["keys:read"], None);
            created = cluster.send(&call).await?.body()?;
            continue;
        };

        let failure = probe.lasting_failure().await;
        require(failure.is_none(), "key-without-leader", || {
            format!(
                "expected {} to check key {} by itself, got: {}",
                name(node),
                created["id"],
                failure.as_deref().unwrap_or_default()
            )
        })?;
    }
    Ok(count)
}

/// Takes one key through its life in each step, until the faults end. Returns the number of steps.
pub(super) async fn run(world: World, host: Host) -> Checked<u64> {
    let cluster = RestClient::new(&world, &host, User::Admin.key(&world));
    let mut steps = world.steps(100..1_500);
    let mut count = 0;
    while let Some(mut rng) = steps.next().await {
        count += 1;
        let step = steps.number();
        let create = create(&format!("create-key-{step}"), &["keys:read"], None);
        let created = cluster.send(&create).await?.body()?;
        let id = created["id"].as_str().expect("a key has an id");
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        // The response with the key may have been lost.
        let Some(probe) = Probe::new(&world, &host, node, &created) else {
            continue;
        };

        // A node that lags caches the key's absence.
        let may_be_cached = rng.chance(0.5) && probe.is_accepted().await != Some(true);
        let bound = ABSENCE_TTL * u32::from(may_be_cached);
        let is_accepted = probe.is_accepted_after("created_at", bound).await;
        require(is_accepted != Some(false), "new-key", || {
            format!(
                "expected {} to accept key {id} {bound:?} after applying its creation, got a rejection",
                name(node)
            )
        })?;

        let repeated = cluster.send(&create).await?.body()?;
        require(
            repeated["id"] == id && repeated["key"].is_null(),
            "key-shown-once",
            || format!("expected only the metadata of key {id} from a retry, got {repeated}"),
        )?;

        let revoke = command(
            Method::DELETE,
            format!("/v1/keys/{id}"),
            &format!("revoke-key-{step}"),
        );
        cluster.send(&revoke).await?.body()?;
        let is_accepted = probe.is_accepted_after("revoked_at", CACHE_TTL).await;
        require(is_accepted != Some(true), "revocation", || {
            format!(
                "expected {} to reject key {id} {CACHE_TTL:?} after applying its revocation, got success",
                name(node)
            )
        })?;
        if is_accepted.is_some() {
            world.mark("revoked-key-rejected");
        }
    }
    Ok(count)
}
