//! The operator's procedures, for a scenario that performs them at points of its own choice.

use super::{Cluster, backup, name, operator::Operator};
use crate::expect::Checked;
use holdfast_client::Client;
use holdfast_host::Host;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::full::World;

/// Performs procedures on the cluster of a world.
pub struct Procedures(Operator);

impl Procedures {
    /// `host` is that of a client.
    pub fn new(world: &World, host: &Host) -> Procedures {
        Procedures(Operator {
            world: world.clone(),
            host: host.clone(),
            cluster: world.shared::<Cluster>(),
        })
    }

    /// Returns a client of one node, with the operator's API key, that makes one attempt per request.
    pub fn client(&self, node: u32) -> Client {
        self.0.client([node])
    }

    /// Returns the operator's API key, if the nodes require one.
    pub fn api_key(&self) -> Option<&ApiKey> {
        self.0.cluster.api_key.get()
    }

    /// Waits until all nodes are ready.
    pub async fn await_ready(&self) -> Checked {
        for node in self.0.nodes() {
            self.0.await_ready(node).await?;
        }
        Ok(())
    }

    /// Takes a backup from a node.
    pub async fn back_up(&self, node: u32) -> Checked<Vec<u8>> {
        let goal = format!("take a backup from {}", name(node));
        let (_, bytes) = self.0.retry(&goal, || backup::take(&self.0, node)).await?;
        Ok(bytes)
    }

    /// Takes the backup that [`settle`](super::settle) restores, so that the cluster loses all later work.
    pub async fn set_restore_point(&self, node: u32) -> Checked {
        let backup = self.back_up(node).await?;
        self.0.cluster.state().backup = Some(backup);
        Ok(())
    }

    /// Replaces the cluster with one that is restored on `node`. `data_id` must differ between restores.
    pub async fn restore(&self, node: u32, backup: &[u8], data_id: u64) -> Checked {
        backup::replace_cluster(&self.0, node, backup, data_id).await
    }

    /// Removes a member through another, erases its disk, and adds it again.
    pub async fn replace(&self, node: u32, through: u32) -> Checked {
        let client = self.client(through);
        self.0.remove(&client, node).await?;
        self.0.note("replace_member", node, "erases and adds");
        self.0.world.lose_disk(node);
        self.0.add(&client, node).await
    }
}
