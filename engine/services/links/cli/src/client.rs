//! Client operations on the link checker.

use bytes::{Bytes, BytesMut};
use holdfast_api::{
    client::{Opened, Retries, decode},
    percent_encode,
};
use holdfast_client::{Call, Client, ClientError, Effect};
use holdfast_links::{
    api::{EventDetail, JobEvent, JobReply, JobsReply, NewJobRequest, ResultsReply},
    report::Format,
};
use holdfast_links_state::job::{CheckJob, JobId};
use http::{Method, header};
use http_body_util::BodyExt;
use std::fmt::Write;

/// Maximum size of an event.
const MAX_EVENT_BYTES: usize = 16 << 20;
const JOBS: &str = "/v1/links/jobs";

/// The link checker's calls on a [`Client`].
pub trait LinksClient {
    /// Creates a job.
    fn create_links_job(
        &self,
        request: &NewJobRequest,
    ) -> impl Future<Output = Result<CheckJob, ClientError>> + Send;

    /// Returns one page of jobs, newest first. `cursor` comes from the previous page.
    fn links_jobs(
        &self,
        cursor: Option<&str>,
    ) -> impl Future<Output = Result<JobsReply, ClientError>> + Send;

    /// Reads a job.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound), among others.
    fn links_job(&self, id: JobId) -> impl Future<Output = Result<JobReply, ClientError>> + Send;

    /// Cancels a job. If `version` is given, it must match the job's version.
    fn cancel_links_job(
        &self,
        id: JobId,
        version: Option<u64>,
    ) -> impl Future<Output = Result<CheckJob, ClientError>> + Send;

    /// Resumes a job. If `version` is given, it must match the job's version.
    fn resume_links_job(
        &self,
        id: JobId,
        version: Option<u64>,
    ) -> impl Future<Output = Result<CheckJob, ClientError>> + Send;

    /// Deletes a job. If `version` is given, it must match the job's version.
    fn delete_links_job(
        &self,
        id: JobId,
        version: Option<u64>,
    ) -> impl Future<Output = Result<(), ClientError>> + Send;

    /// Returns one page of a job's results. `filter` takes the same values as in the REST API.
    fn links_results(
        &self,
        id: JobId,
        filter: &str,
        cursor: Option<&str>,
    ) -> impl Future<Output = Result<ResultsReply, ClientError>> + Send;

    /// Streams a report of a job's results. The whole report comes from one node, because resuming on another node
    /// could yield a different report.
    fn links_report(
        &self,
        id: JobId,
        format: Format,
        filter: &str,
    ) -> impl Future<Output = Result<LinksReport, ClientError>> + Send;

    /// Subscribes to a job's progress events.
    fn links_events(&self, id: JobId) -> JobEvents;
}

impl LinksClient for Client {
    async fn create_links_job(&self, request: &NewJobRequest) -> Result<CheckJob, ClientError> {
        let call = Call::new(Method::POST, JOBS, Effect::Command);
        decode(&self.once(call.json(request)).await?)
    }

    async fn links_jobs(&self, cursor: Option<&str>) -> Result<JobsReply, ClientError> {
        let mut target = JOBS.to_owned();
        if let Some(cursor) = cursor {
            write!(target, "?cursor={cursor}").expect("writing to a String cannot fail");
        }
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    async fn links_job(&self, id: JobId) -> Result<JobReply, ClientError> {
        let target = format!("{JOBS}/{id}");
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    async fn cancel_links_job(
        &self,
        id: JobId,
        version: Option<u64>,
    ) -> Result<CheckJob, ClientError> {
        let call = Call::new(Method::POST, format!("{JOBS}/{id}/cancel"), Effect::Command);
        decode(&self.once(if_version(call, version)).await?)
    }

    async fn resume_links_job(
        &self,
        id: JobId,
        version: Option<u64>,
    ) -> Result<CheckJob, ClientError> {
        let call = Call::new(Method::POST, format!("{JOBS}/{id}/resume"), Effect::Command);
        decode(&self.once(if_version(call, version)).await?)
    }

    async fn delete_links_job(&self, id: JobId, version: Option<u64>) -> Result<(), ClientError> {
        let call = Call::new(Method::DELETE, format!("{JOBS}/{id}"), Effect::Command);
        self.once(if_version(call, version)).await.map(|_| ())
    }

    async fn links_results(
        &self,
        id: JobId,
        filter: &str,
        cursor: Option<&str>,
    ) -> Result<ResultsReply, ClientError> {
        let filter = percent_encode(filter.as_bytes());
        let mut target = format!("{JOBS}/{id}/results?filter={filter}");
        if let Some(cursor) = cursor {
            write!(target, "&cursor={cursor}").expect("writing to a String cannot fail");
        }
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    async fn links_report(
        &self,
        id: JobId,
        format: Format,
        filter: &str,
    ) -> Result<LinksReport, ClientError> {
        let filter = percent_encode(filter.as_bytes());
        let target = format!("{JOBS}/{id}/report?format={format}&filter={filter}");
        let call = Call::new(Method::GET, target, Effect::Read);
        let mut retries = Retries::new(self);
        loop {
            match self.open(&call).await {
                Ok(opened) => {
                    return Ok(LinksReport {
                        client: self.clone(),
                        opened,
                    });
                }
                Err(error) => retries.after(error).await?,
            }
        }
    }

    fn links_events(&self, id: JobId) -> JobEvents {
        JobEvents {
            client: self.clone(),
            id,
            stream: None,
        }
    }
}

fn if_version(mut call: Call, version: Option<u64>) -> Call {
    if let Some(version) = version {
        let tag = format!("\"{version}\"");
        call.headers.push((header::IF_MATCH, tag));
    }
    call
}

/// A report that is being streamed.
pub struct LinksReport {
    client: Client,
    opened: Opened,
}

impl LinksReport {
    /// Returns the next chunk, or `None` after the last one.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if the stream is interrupted. The data received so far is incomplete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let client = &self.client;
        let broken =
            |detail: &str| ClientError::Unknown(format!("the report was interrupted: {detail}"));
        loop {
            let frame = self.opened.body.frame();
            let frame = client
                .host()
                .timeout(client.config().watch_silence, frame)
                .await;
            match frame.map_err(|_| broken("read timed out"))? {
                None => return Ok(None),
                Some(Err(error)) => return Err(broken(&error.to_string())),
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}

/// A stream of a job's progress events that survives connection and node failures. Each event carries the full state,
/// so missed events lose no information.
pub struct JobEvents {
    client: Client,
    id: JobId,
    stream: Option<Stream>,
}

impl JobEvents {
    /// Waits for the next event. No event follows [`JobEvent::End`] or [`JobEvent::Deleted`].
    ///
    /// # Errors
    /// The error from the last node tried, once the client's retry policy is exhausted. The retry period starts at
    /// the first failure.
    pub async fn next(&mut self) -> Result<JobEvent, ClientError> {
        let client = self.client.clone();
        let mut retries = Retries::new(&client);
        loop {
            let error = match self.read_next().await {
                Ok(JobEvent::Closing(detail)) => ClientError::Unknown(detail),
                Ok(event) => return Ok(event),
                Err(error) => error,
            };
            self.stream = None;
            retries.after(error).await?;
        }
    }

    async fn read_next(&mut self) -> Result<JobEvent, ClientError> {
        let client = &self.client;
        if self.stream.is_none() {
            let target = format!("{JOBS}/{}/events", self.id);
            let call = Call::new(Method::GET, target, Effect::Read);
            self.stream = Some(Stream {
                opened: self.client.open(&call).await?,
                buffer: BytesMut::new(),
            });
        }
        let stream = self.stream.as_mut().expect("connected above");
        loop {
            if let Some(event) = stream.buffered()? {
                return Ok(event);
            }
            // The node sends keepalives between events.
            let read = client
                .host()
                .timeout(client.config().watch_silence, stream.read());
            let timed_out = |_| ClientError::Unknown("the event stream timed out".to_owned());
            read.await.map_err(timed_out)??;
        }
    }
}

/// A response body parsed as server-sent events (WHATWG HTML, §9.2.6), limited to the subset that nodes produce.
struct Stream {
    opened: Opened,
    buffer: BytesMut,
}

impl Stream {
    async fn read(&mut self) -> Result<(), ClientError> {
        let unknown = |detail: String| ClientError::Unknown(detail);
        let frame = self.opened.body.frame().await;
        let frame = frame.ok_or_else(|| unknown("the event stream ended".to_owned()))?;
        let frame =
            frame.map_err(|error| unknown(format!("the event stream was interrupted: {error}")))?;
        if let Some(data) = frame.data_ref() {
            if self.buffer.len() + data.len() > MAX_EVENT_BYTES {
                let detail = format!("an event exceeds {MAX_EVENT_BYTES} bytes");
                return Err(unknown(detail));
            }
            self.buffer.extend_from_slice(data);
        }
        Ok(())
    }

    /// Returns the next complete event in the buffer.
    fn buffered(&mut self) -> Result<Option<JobEvent>, ClientError> {
        loop {
            let Some(end) = self.buffer.windows(2).position(|two| two == b"\n\n") else {
                return Ok(None);
            };
            let block = self.buffer.split_to(end + 2);
            let malformed = |error: &dyn std::fmt::Display| {
                ClientError::Unknown(format!("cannot decode an event: {error}"))
            };
            let block = std::str::from_utf8(&block).map_err(|error| malformed(&error))?;
            let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name));
            // A comment, or an event from a newer version.
            let (Some(name), Some(data)) = (field("event: "), field("data: ")) else {
                continue;
            };
            let job = || serde_json::from_str(data).map_err(|error| malformed(&error));
            return Ok(Some(match name {
                "progress" => JobEvent::Progress(job()?),
                "end" => JobEvent::End(job()?),
                "deleted" => JobEvent::Deleted,
                "closing" => {
                    let closing: EventDetail =
                        serde_json::from_str(data).map_err(|error| malformed(&error))?;
                    JobEvent::Closing(closing.detail)
                }
                _ => continue,
            }));
        }
    }
}
