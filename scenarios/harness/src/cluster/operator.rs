//! The operator, and its procedures from the manual.

use super::{Cluster, PEER_PORT, endpoints, name};
use holdfast_api::ProblemKind;
use holdfast_client::{
    Client, ClientConfig, ClientError,
    wire::cluster::{ClusterReply, MemberRequest},
};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_replica::{Consistency, MembershipError};
use holdfast_sim::{
    check::Violation,
    full::{FaultEffect, World},
};
use std::{convert::Infallible, future::pending, sync::Arc, time::Duration};

/// The timeout of one attempt.
const ATTEMPT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time that one step of a procedure may take once the faults have ended.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const NO_MAJORITY: &str = "a majority must keep its data";
pub(super) const TOO_LATE: &str = "the faults ended before the operator could perform it";

pub(super) struct Operator {
    pub world: World,
    pub host: Host,
    pub cluster: Arc<Cluster>,
}

impl Operator {
    pub(super) async fn restart(&self, node: u32) -> Result<FaultEffect, Violation> {
        if !self.world.is_running(node) {
            return Ok(skipped(format!("{} was already down", name(node))));
        }
        self.note("restart", node, "shuts down");
        self.shut_down(node).await?;
        Ok(FaultEffect::Full)
    }

    pub(super) async fn transfer_leadership(&self, node: u32) -> FaultEffect {
        self.note(
            "transfer_leadership",
            node,
            "requests a transfer of leadership to",
        );
        // The transfer may fail, and the node may not be a member at the moment.
        match self.client(self.nodes()).transfer_leader(id(node)).await {
            Ok(_) => FaultEffect::Full,
            Err(error) => skipped(format!("the request failed: {error}")),
        }
    }

    /// Counts an action, and adds it to the description of the run.
    pub(super) fn note(&self, kind: &'static str, node: u32, verb: &str) {
        let detail = || format!("the operator {verb} {}", name(node));
        self.world.note_fault(kind, &[node], detail);
    }

    pub(super) fn nodes(&self) -> std::ops::Range<u32> {
        0..self.world.plan().nodes
    }

    /// Returns a client of these nodes that makes one attempt per request.
    pub(super) fn client(&self, nodes: impl IntoIterator<Item = u32>) -> Client {
        let all = endpoints(self.world.plan().nodes);
        let chosen = nodes.into_iter().map(|node| all[node as usize].clone());
        let mut config = ClientConfig::single_attempt(chosen.collect());
        config.connect_timeout = ATTEMPT;
        config.attempt_timeout = ATTEMPT;
        config.api_key = self.cluster.api_key.get().cloned();
        Client::new(&self.host, config)
    }

    /// Repeats `attempt` until it succeeds. Fails if that takes too long without faults.
    pub(super) async fn retry<T, F: Future<Output = Result<T, String>>>(
        &self,
        goal: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, Violation> {
        let deadline = self.world.now().max(self.world.horizon()) + STEP_TIMEOUT;
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(problem) if self.world.now() >= deadline => {
                    let message =
                        format!("the operator cannot {goal} long after the last fault: {problem}");
                    return Err(Violation::new("liveness", message));
                }
                Err(_) => self.host.sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Shuts a node down gracefully, and waits until its process has ended. It then restarts.
    pub(super) async fn shut_down(&self, node: u32) -> Result<(), Violation> {
        let incarnation = self.world.incarnation(node);
        self.retry(&format!("shut down {}", name(node)), || async {
            if !self.world.is_running(node) || self.world.incarnation(node) != incarnation {
                return Ok(());
            }
            self.cluster.stop(node);
            Err("its process is still running".to_owned())
        })
        .await
    }

    /// Restarts the nodes in turn, each with its real version.
    pub(super) async fn upgrade(&self, from: u32) -> Result<(), Violation> {
        for node in self.nodes() {
            self.check_required_version(node, from).await?;
            self.note("upgrade", node, "upgrades");
            self.shut_down(node).await?;
            self.world.set_data_version(node, None);
            self.await_ready(node).await?;
        }
        Ok(())
    }

    /// Checks that a node that is still old has not applied a command of a later version.
    async fn check_required_version(&self, node: u32, version: u32) -> Result<(), Violation> {
        let Some(tables) = self.cluster.tables(node) else {
            return Ok(());
        };
        let read = tables.read(Consistency::Stale, |reader| {
            reader.one("SELECT user_version FROM pragma_user_version", [], |row| {
                row.get::<_, u32>(0)
            })
        });
        match self.host.timeout(ATTEMPT, read).await {
            Ok(Ok(required)) if required > version => {
                let message = format!(
                    "a node of version {version} was sent a command that needs version {required}"
                );
                Err(Violation::new("upgrade", message).at(node))
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn await_ready(&self, node: u32) -> Result<(), Violation> {
        let client = self.client([node]);
        let goal = format!("see {} become ready", name(node));
        self.retry(&goal, || async { client.ready().await.map_err(describe) })
            .await
    }

    /// Removes a member, erases its disk, and adds it again.
    pub(super) async fn replace(&self, node: u32) -> Result<FaultEffect, Violation> {
        if !self.world.reserve_disk_loss(node) {
            return Ok(skipped(NO_MAJORITY));
        }
        let client = self.client(self.nodes().filter(|other| *other != node));
        self.remove(&client, node).await?;

        self.note("replace_member", node, "erases and adds");
        self.world.lose_disk(node);
        match first(self.add(&client, node), self.interrupt_snapshots(node)).await {
            First::One(result) => result.map(|()| FaultEffect::Full),
            First::Other(never) => match never {},
        }
    }

    /// Removes a member, and waits until all groups have done so. Its process keeps running.
    pub(super) async fn remove(&self, client: &Client, node: u32) -> Result<(), Violation> {
        self.note("replace_member", node, "removes");
        self.retry(&format!("remove {}", name(node)), || async {
            client.go_on();
            match client.remove_member(id(node)).await {
                // An earlier attempt has succeeded.
                Err(error) if error.problem_kind() == Some(ProblemKind::NotFound) => Ok(()),
                result => result.map(drop).map_err(describe),
            }
        })
        .await?;
        self.await_role(client, node, None).await
    }

    /// Cuts the power of a node while it receives a snapshot, so that it must resume the transfer.
    async fn interrupt_snapshots(&self, node: u32) -> Infallible {
        let world = &self.world;
        let mut rng = crate::corruption::rng(world, world.now().as_nanos() as u64);
        let mut threshold = rng.magnitude(16 << 10, 512 << 10);
        while world.now() < world.horizon() {
            let files = world.disk(node, |disk| disk.files());
            let parts = files
                .into_iter()
                .filter(|(path, _)| path.ends_with(".part"));
            let received = parts.map(|(_, bytes)| bytes).max();
            let interval = if received.is_some() { 1 } else { 5 };
            if world.is_running(node) && received > Some(threshold) {
                self.note("power_cut", node, "cuts the power of");
                world.power_cut(node);
                world.restart(node);
                threshold *= 2;
            }
            self.host.sleep(Duration::from_millis(interval)).await;
        }
        pending().await
    }

    /// Starts a node whose disk is empty, adds it to the cluster, and waits until it votes.
    pub(super) async fn add(&self, client: &Client, node: u32) -> Result<(), Violation> {
        self.world.restart(node);
        let request = MemberRequest {
            node: id(node),
            address: format!("{}:{PEER_PORT}", name(node)),
            replaces: None,
        };
        self.retry(&format!("add {}", name(node)), || async {
            client.go_on();
            match client.add_member(&request).await {
                // An earlier attempt has succeeded.
                Err(error) if is_member_already(&error) => Ok(()),
                result => result.map(drop).map_err(describe),
            }
        })
        .await?;
        self.await_role(client, node, Some("voter")).await
    }

    /// Waits until all groups have completed a membership change, after which the node has this role.
    async fn await_role(
        &self,
        client: &Client,
        node: u32,
        role: Option<&str>,
    ) -> Result<(), Violation> {
        let is_complete = |reply: &ClusterReply| {
            let member = reply.members.iter().find(|member| member.node == id(node));
            !reply.changing && member.map(|member| member.role.as_str()) == role
        };
        // Only the leader's reply counts, and the client may not know that node.
        let members = self.client(
            self.nodes()
                .filter(|other| role.is_some() || *other != node),
        );
        let endpoints = members.endpoints();
        self.retry("complete a membership change", || async {
            let mut problem = "no leader".to_owned();
            for endpoint in endpoints {
                match client.cluster(endpoint).await {
                    Ok(reply) if reply.leader != Some(reply.node) => {}
                    Ok(reply) if is_complete(&reply) => return Ok(()),
                    Ok(reply) => problem = format!("{reply:?}"),
                    Err(_) => {}
                }
            }
            Err(problem)
        })
        .await
    }
}

pub(super) fn skipped(reason: impl Into<String>) -> FaultEffect {
    FaultEffect::None(reason.into())
}

/// Returns the member ID of a node.
pub(super) fn id(node: u32) -> u64 {
    u64::from(node) + 1
}

fn is_member_already(error: &ClientError) -> bool {
    let reason = MembershipError::IsMember.to_string();
    error.problem_kind() == Some(ProblemKind::WrongStatus) && error.to_string().contains(&reason)
}

pub(super) fn describe(error: ClientError) -> String {
    error.to_string()
}
