//! Writes that are acknowledged without a majority. They must survive everything but the loss of the disks that have stored them.

use super::{Cluster, Phase, endpoints};
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Action, Fault, FaultKind, Plan, Target},
};
use http::Method;
use serde_json::Value;
use std::time::Duration;

/// The time after the last fault within which all journals must be committed.
const MERGE_TIME: Duration = Duration::from_secs(20);
const ATTEMPT: Duration = Duration::from_secs(2);
/// The [`Domain::Plan`] entity that selects the seeds with a long partition.
const LONG_PARTITION: u64 = 1 << 34;

/// In half of the seeds, separates a minority from the other nodes for most of the run. Clients reach both sides.
pub fn add_long_partition(mut plan: Plan) -> Plan {
    let mut rng = SeededRng::new(plan.seed, Domain::Plan, LONG_PARTITION);
    if plan.nodes > 1 && rng.chance(0.5) {
        let first = rng.range(0, plan.nodes.into()) as u32;
        let side = (0..plan.nodes / 2).map(|offset| Target::Node((first + offset) % plan.nodes));
        plan.faults.push(Fault {
            id: plan
                .faults
                .iter()
                .map(|fault| fault.id + 1)
                .max()
                .unwrap_or(0),
            at_ns: rng.range(0, plan.horizon_ns / 3),
            until_ns: None,
            kind: FaultKind::Partition {
                side: side.collect(),
            },
        });
        plan.faults.sort_by_key(|fault| fault.at_ns);
    }
    plan
}

/// The disks that an acknowledgement relies on.
#[derive(Clone)]
pub struct Copies {
    /// The node that received the write.
    node: u32,
    /// The write quorum.
    count: usize,
    /// Each node's number of lost disks before the write.
    losses: Vec<u32>,
}

impl Copies {
    /// Call it before sending the write.
    pub fn new(world: &World, node: u32, count: usize) -> Copies {
        let losses = (0..world.plan().nodes)
            .map(|node| world.disk_losses(node))
            .collect();
        Copies {
            node,
            count,
            losses,
        }
    }

    /// Returns whether one of the disks has been neither lost nor corrupted. Call it before the cluster [settles](super::settle).
    pub fn have_survived(&self, world: &World) -> bool {
        let events = world.events();
        let is_affected = |node: &u32| {
            let is_corrupted = events.iter().any(|event| matches!(event.action, Action::Corrupt { node: other, .. } if other == *node));
            is_corrupted || world.disk_losses(*node) != self.losses[*node as usize]
        };
        !is_affected(&self.node) || (0..world.plan().nodes).filter(is_affected).count() < self.count
    }

    /// Records a mark if the node has just acknowledged the write although it has no leader.
    pub fn note_acknowledged(&self, world: &World) {
        let tables = world.shared::<Cluster>().tables(self.node);
        if tables.is_some_and(|tables| tables.standing().borrow().leader.is_none()) {
            world.mark("acknowledged-without-leader");
        }
    }
}

/// Waits until the faults have ended, and the nodes have had time to commit their journals.
pub async fn await_merges(world: &World) {
    world.shared::<Cluster>().reached(Phase::Healed).await;
    world
        .sleep(MERGE_TIME.saturating_sub(super::time_since_faults(world)))
        .await;
}

/// Sends one request to one node, without an idempotency key. Returns its JSON response, or `null` if it has none.
pub async fn request(
    host: &Host,
    node: u32,
    (method, target): (Method, &str),
    body: Option<Value>,
) -> Result<Value, ClientError> {
    let mut config = ClientConfig::single_attempt(endpoints(node + 1).split_off(node as usize));
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    let effect = if method == Method::GET {
        Effect::Read
    } else {
        Effect::Command
    };
    let call = Call::new(method, target, effect);
    let call = body.iter().fold(call, Call::json);
    let response = Client::new(host, config).send(&call).await?;
    Ok(serde_json::from_slice(&response.body).unwrap_or_default())
}
