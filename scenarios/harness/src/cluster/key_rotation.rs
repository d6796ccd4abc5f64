//! Rotates the cluster key by the procedure in the manual, while the nodes run.

use super::Process;
use holdfast_host::{BoxFuture, Host, write_durably};
use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
use holdfast_sim::full::World;
use std::{convert::Infallible, path::Path, time::Duration};

/// The cluster key before the rotation.
pub const OLD_KEY: &str = "the-key-with-which-the-cluster-begins";
/// The cluster key after the rotation.
pub const NEW_KEY: &str = "the-key-that-takes-the-place-of-the-old";

/// A node whose cluster key file changes three times. Its `process` only configures it.
pub struct KeyRotation<P> {
    /// The world of the run.
    pub world: World,
    /// The interval between the steps.
    pub step: Duration,
    /// The configuration of the nodes.
    pub process: P,
}

impl<P> KeyRotation<P> {
    /// Returns the file's current contents. The new key is first accepted, then used, and finally the old key is removed.
    fn contents(&self) -> String {
        match self.world.now().as_nanos() / self.step.as_nanos() {
            0 => OLD_KEY.to_owned(),
            1 => format!("{OLD_KEY}\n{NEW_KEY}"),
            2 => format!("{NEW_KEY}\n{OLD_KEY}"),
            _ => NEW_KEY.to_owned(),
        }
    }

    /// Writes the file. Returns its contents, or `None` on a disk error.
    async fn deploy(&self, host: &Host) -> Option<String> {
        let text = self.contents();
        let written = host.blocking(move |disk| {
            let directory = Path::new("/etc");
            disk.create_dir(directory)?;
            write_durably(disk, directory, "cluster.key", text.as_bytes()).map(|()| text)
        });
        written.await.ok()
    }
}

impl<P: Process> Process for KeyRotation<P> {
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks) {
        self.process.configure(node, config, hooks);
        config.peer_tls.cluster_key = Some("/etc/cluster.key".into());
    }

    fn prepare<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Option<()>> {
        Box::pin(async { self.deploy(host).await.map(drop) })
    }

    fn accompany<'a>(
        &'a self,
        host: &'a Host,
        _node: u32,
        _running: &'a Node,
    ) -> BoxFuture<'a, Result<Infallible, LaunchFailure>> {
        Box::pin(async {
            let mut deployed = None;
            loop {
                host.sleep(Duration::from_millis(500)).await;
                if deployed != Some(self.contents()) {
                    deployed = self.deploy(host).await;
                }
            }
        })
    }

    fn trusts_own_clock(&self) -> bool {
        self.process.trusts_own_clock()
    }
}
