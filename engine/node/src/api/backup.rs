//! Sends a backup.

use super::{Call, Problem, ProblemKind, State};
use crate::{
    backup::{Backup, Origin},
    http::{BrokenOff, Query, ReplyBody, call::consistency},
};
use http::{HeaderValue, Response, header};
use tokio::sync::{mpsc, oneshot};

/// Most frames that wait for a slow client.
const PIECES: usize = 4;

impl State {
    pub(super) async fn backup(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let consistency = consistency(&mut query)?.into();
        let blobs = query.switch("blobs")?;
        query.finish()?;
        let blobs = blobs.then(|| self.blobs().cloned()).transpose()?;
        let Ok(turn) = self.backing_up.clone().try_lock_owned() else {
            let detail = "this node is sending another backup";
            return Err(Problem::new(ProblemKind::Overloaded, detail));
        };
        let (node, actor) = (self.upkeep.clone(), call.actor);
        let origin = Origin {
            cluster: self.about.cluster.clone(),
            cluster_id: self.about.cluster_id,
            has_auth: self.asks_for_keys,
        };
        let ((answer, answered), (pieces, body)) = (oneshot::channel(), mpsc::channel(PIECES));
        // In a task of its own, which clears up also when the client goes away.
        self.host.spawn("backup", async move {
            match Backup::take(&node, origin, consistency, blobs).await {
                Err(problem) => drop(answer.send(Err(problem))),
                Ok(backup) => {
                    let _ = answer.send(Ok(()));
                    match backup.send(&pieces).await {
                        Ok(bytes) => tracing::info!(%actor, bytes, "a backup was sent"),
                        Err(error) => {
                            tracing::warn!(%actor, %error, "a backup broke off");
                            let _ = pieces.send(Err(BrokenOff)).await;
                        }
                    }
                }
            }
            Backup::clear_up(&node).await;
            // Before the answer ends, so that its client can ask again at once.
            drop(turn);
            drop(pieces);
        });
        let stopped = Problem::new(ProblemKind::Unavailable, "the node is stopping");
        answered.await.unwrap_or(Err(stopped))?;
        let mut response = Response::new(ReplyBody::Fallible(body));
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }
}
