//! Puts load on a cluster of real processes and checks the history.

mod load;
mod verdict;

pub use load::{Load, Recorder, is_write};
pub use verdict::{changes, check, check_history, check_that_a_loss_shows};

use holdfast_client::{Client, ClientConfig, wire::StatusReply};
use holdfast_host::Host;
use holdfast_sim::check::Violation;
use std::time::Duration;

/// The maximum time to wait for a cluster to react.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Polls `poll` until it returns a value.
///
/// # Errors
/// Fails if it returns no value within [`TIMEOUT`].
pub async fn wait_for<T>(
    host: &Host,
    description: &str,
    mut poll: impl AsyncFnMut() -> Option<T>,
) -> Result<T, Violation> {
    let deadline = host.now().saturating_add(TIMEOUT);
    loop {
        if let Some(found) = poll().await {
            return Ok(found);
        }
        if host.now() >= deadline {
            let message = format!("timed out after {TIMEOUT:?} waiting for {description}");
            return Err(Violation::new("liveness", message));
        }
        host.sleep(POLL_INTERVAL).await;
    }
}

/// Observes the nodes of a cluster through their HTTP API.
#[derive(Clone)]
pub struct Nodes {
    /// The host that the observer runs on.
    pub host: Host,
    /// The client address of each node.
    pub endpoints: Vec<String>,
    observer: Client,
}

impl Nodes {
    /// Creates an observer for these endpoints, ordered by node id starting at 1.
    pub fn new(host: &Host, endpoints: Vec<String>) -> Nodes {
        let observer = ClientConfig {
            connect_timeout: Duration::from_secs(1),
            attempt_timeout: Duration::from_secs(1),
            ..ClientConfig::single_attempt(endpoints.clone())
        };
        Nodes {
            host: host.clone(),
            observer: Client::new(host, observer),
            endpoints,
        }
    }

    /// Returns a node's status, or `None` if it does not respond.
    pub async fn status(&self, node: u64) -> Option<StatusReply> {
        let endpoint = &self.endpoints[(node - 1) as usize];
        self.observer.status(endpoint).await.ok()
    }

    /// Returns the status of all nodes with their state digests, or `None` if any does not respond.
    pub async fn digests(&self) -> Option<Vec<StatusReply>> {
        let mut all = Vec::new();
        for endpoint in &self.endpoints {
            all.push(self.observer.status_with_digest(endpoint).await.ok()?);
        }
        Some(all)
    }

    /// Returns the first node that reports itself as leader.
    pub async fn leader_if_any(&self) -> Option<u64> {
        for node in 1..=self.endpoints.len() as u64 {
            let status = self.status(node).await;
            if let Some(leader) = status.filter(|status| status.role == "leader") {
                return Some(leader.node);
            }
        }
        None
    }

    /// Waits until a quorum, including the leader itself, agrees on a leader. Returns its id.
    ///
    /// # Errors
    /// Fails on timeout.
    pub async fn leader(&self) -> Result<u64, Violation> {
        let nodes = self.endpoints.len() as u64;
        wait_for(&self.host, "a leader", async || {
            let mut known = Vec::new();
            for node in 1..=nodes {
                known.extend(self.status(node).await);
            }
            let leader = known.iter().find(|status| status.role == "leader")?;
            let agree = known
                .iter()
                .filter(|s| s.leader == Some(leader.node) && s.term == leader.term);
            (agree.count() as u64 > nodes / 2).then_some(leader.node)
        })
        .await
    }
}
