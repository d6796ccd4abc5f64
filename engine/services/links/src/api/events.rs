//! A job's progress as server-sent events.

use super::{EventDetail, JobEvent, find_job, job_id, no_job, tag};
use crate::{CheckJob, JobId, query};
use bytes::Bytes;
use holdfast_api::{
    Consistency, Problem, Query, ReplyBody,
    events::{Event, EventSender, Gone, StreamOptions, last_event_id},
    table::Call,
};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_replica::RequestError;
use holdfast_tables::{CallError, TablesHandle};
use http::{Response, StatusCode};
use std::time::Duration;
use tokio::sync::watch;

/// The minimum interval between events on one stream.
const GAP: Duration = Duration::from_millis(200);
/// The reconnection delay for a client that lost its stream.
const RETRY: Duration = Duration::from_secs(1);
/// The maximum number of events buffered for a slow client.
const WAITING: usize = 4;

/// Streams a job's progress.
pub(super) async fn links_events(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = job_id(&call)?;
    Query::parse(call.head.uri.query())?.finish()?;
    let slot = call.backend.listeners.admit()?;
    let mut changed = call.backend.tables.changed_for("links");
    changed.mark_unchanged();
    let found = find_job(call.backend, Consistency::Linearizable, id).await?;
    let job = found.ok_or_else(|| no_job(id))?;
    let last: Option<String> = last_event_id(&call.head.headers)?;
    if job.status.has_ended() && last.is_some() && last == event_id(&job) {
        // The client has seen the last event. Browsers reconnect until they get a 204 (HTML standard, section 9.2.3).
        let mut response = Response::new(ReplyBody::full(Bytes::new()));
        *response.status_mut() = StatusCode::NO_CONTENT;
        return Ok(response);
    }
    // A reconnecting client gets the current state, whatever it saw last: every event carries the full state.
    let options = StreamOptions {
        heartbeat: call.backend.limits.progress,
        timeout: call.backend.limits.write_timeout,
        waiting: WAITING,
    };
    let (sender, response) = EventSender::new(&call.backend.host, options);
    let follower = Follower {
        host: call.backend.host.clone(),
        tables: call.backend.tables.clone(),
        id,
        changed,
        closing: call.backend.listeners.closing(),
        sender,
    };
    call.backend.host.spawn("links-events", async move {
        let _slot = slot;
        // An error only means that the client has disconnected.
        let _ = follower.run(job).await;
    });
    Ok(response)
}

/// One event stream: reads the job whenever the tables change, and sends it if it has changed.
struct Follower {
    host: Host,
    tables: TablesHandle,
    id: JobId,
    changed: watch::Receiver<u64>,
    closing: watch::Receiver<bool>,
    sender: EventSender,
}

/// The result of reading the job.
enum JobRead {
    Job(Box<CheckJob>),
    Deleted,
    /// The read was rejected because too many requests are queued.
    Nothing,
    /// The replica has stopped.
    Stopped,
}

impl Follower {
    async fn run(mut self, job: CheckJob) -> Result<(), Gone> {
        let mut last_sent = None;
        let mut seen = JobRead::Job(Box::new(job));
        loop {
            match seen {
                JobRead::Job(job) if job.status.has_ended() => {
                    return self.send(&JobEvent::End(job)).await;
                }
                JobRead::Job(job) if last_sent.as_ref() != Some(&*job) => {
                    last_sent = Some((*job).clone());
                    self.send(&JobEvent::Progress(job)).await?;
                }
                JobRead::Job(_) | JobRead::Nothing => {}
                JobRead::Deleted => return self.send(&JobEvent::Deleted).await,
                JobRead::Stopped => return self.close("the replica has stopped").await,
            }
            if !self.wait().await? {
                let is_removed = self.tables.replica().is_outside();
                let reason = if is_removed {
                    "the node was removed from the cluster"
                } else {
                    "the node is stopping"
                };
                return self.close(reason).await;
            }
            seen = self.read_job().await;
        }
    }

    /// Waits until the job may have changed and the next event may be sent. Returns `false` if the node is stopping.
    async fn wait(&mut self) -> Result<bool, Gone> {
        let host = self.host.clone();
        let changed = &mut self.changed;
        let closing = &mut self.closing;
        let update = async {
            host.sleep(GAP).await;
            // The sender is dropped with the tables, which the next read detects.
            let _ = changed.changed().await;
        };
        let stop = closing.wait_for(|closing| *closing);
        let over = async { matches!(first(stop, update).await, First::Other(())) };
        self.sender.wait_for(over).await
    }

    async fn read_job(&self) -> JobRead {
        let id = self.id;
        let read = self
            .tables
            .read(holdfast_replica::Consistency::Stale, move |reader| {
                query::find_job(reader, id)
            });
        match read.await {
            Ok(Some(job)) => JobRead::Job(Box::new(job)),
            Ok(None) => JobRead::Deleted,
            Err(CallError::Request(RequestError::Rejected(_))) => JobRead::Nothing,
            Err(error) => {
                tracing::debug!(%error, "event stream closed");
                JobRead::Stopped
            }
        }
    }

    async fn close(&mut self, detail: &str) -> Result<(), Gone> {
        self.send(&JobEvent::Closing(detail.to_owned())).await
    }

    async fn send(&mut self, event: &JobEvent) -> Result<(), Gone> {
        let (name, id, data) = match event {
            JobEvent::Progress(job) => ("progress", event_id(job), json(job)),
            JobEvent::End(job) => ("end", event_id(job), json(job)),
            JobEvent::Deleted => ("deleted", None, detail("the job was deleted")),
            JobEvent::Closing(reason) => ("closing", None, detail(reason)),
        };
        let event = Event {
            name: Some(name),
            id: id.as_deref(),
            retry: Some(RETRY),
            data: &data,
        };
        self.sender.send(event).await
    }
}

/// Returns the job's ETag without quotes.
fn event_id(job: &CheckJob) -> Option<String> {
    String::from_utf8(tag(job).opaque).ok()
}

fn detail(text: &str) -> String {
    json(&EventDetail {
        detail: text.to_owned(),
    })
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("plain data encodes")
}
