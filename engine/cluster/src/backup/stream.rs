//! Streams a backup to its consumer: an HTTP client, an etcd client or the schedule.

use super::{Backup, BlobSource, Origin, temp_files::clean_up};
use crate::{config::Config, maintenance::Maintenance};
use bytes::Bytes;
use holdfast_api::{BrokenOff, Problem, ProblemKind, auth::Actor};
use holdfast_replica::Consistency;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// The target by which operators filter these log lines.
const LOG_TARGET: &str = "holdfast_cluster::api::backup";
/// Maximum number of frames buffered for a slow client.
const BUFFERED_FRAMES: usize = 4;

/// Takes a node's backups, one at a time. Clones share state.
#[derive(Clone)]
pub(crate) struct Backups {
    pub node: Maintenance,
    origin: Origin,
    /// Held while a backup is being sent.
    in_progress: Arc<tokio::sync::Mutex<()>>,
}

impl Backups {
    pub fn new(config: &Config, node: &Maintenance) -> Backups {
        Backups {
            node: node.clone(),
            origin: Origin {
                cluster: config.cluster.name.clone(),
                cluster_id: config.cluster.identity(),
                has_auth: config.has_auth,
            },
            in_progress: Arc::default(),
        }
    }

    /// Takes a backup and returns a stream of its chunks.
    pub async fn start(
        &self,
        actor: Actor,
        consistency: Consistency,
        blobs: Option<Arc<dyn BlobSource>>,
    ) -> Result<mpsc::Receiver<Result<Bytes, BrokenOff>>, Problem> {
        let Ok(in_progress) = self.in_progress.clone().try_lock_owned() else {
            let detail = "another backup is in progress on this node";
            return Err(Problem::new(ProblemKind::Overloaded, detail));
        };
        let node = self.node.clone();
        let origin = self.origin.clone();
        let (result_sender, result_receiver) = oneshot::channel();
        let (chunks, body) = mpsc::channel(BUFFERED_FRAMES);
        // Use a separate task, so that cleanup also runs if the client disconnects.
        self.node.host.spawn("backup", async move {
            match Backup::take(&node, origin, consistency, blobs).await {
                Err(problem) => drop(result_sender.send(Err(problem))),
                Ok(backup) => {
                    let _ = result_sender.send(Ok(()));
                    match backup.send(&chunks).await {
                        Ok(bytes) => {
                            node.findings().last_backup = Some(node.host.unix_time());
                            tracing::info!(target: LOG_TARGET, %actor, bytes, "backup sent");
                        }
                        Err(error) => {
                            tracing::warn!(target: LOG_TARGET, %actor, %error, "backup interrupted");
                            let _ = chunks.send(Err(BrokenOff)).await;
                        }
                    }
                }
            }
            clean_up(&node).await;
            // Release the lock before the response ends, so that the client can request another backup immediately.
            drop(in_progress);
            drop(chunks);
        });
        let stopped = Problem::new(ProblemKind::Unavailable, "the node is stopping");
        result_receiver.await.unwrap_or(Err(stopped))?;
        Ok(body)
    }
}
