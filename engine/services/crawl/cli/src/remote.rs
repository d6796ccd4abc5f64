//! `engine crawl URL --index NAME`: runs a job on a server, and waits for its end.

use crate::{Crawl, local::PROGRESS_INTERVAL};
use holdfast_cli::{Connection, Failure, finish, print_json, progress::Progress};
use holdfast_crawl::api::{JobRequest, Show, StartJob, StartRequest};
use holdfast_crawl_state::{job::Status, options::Options};
use holdfast_host::Host;
use std::{process::ExitCode, time::Duration};

/// The interval for polling the job.
const POLL: Duration = Duration::from_millis(200);

impl Crawl {
    /// Returns whether the crawl runs on a server.
    pub fn is_remote(&self) -> bool {
        self.index.is_some()
    }

    pub(crate) async fn run_remotely(&self, host: &Host, connection: &Connection) -> ExitCode {
        finish(self.start_and_wait(host, connection).await)
    }

    async fn start_and_wait(&self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let mut request = StartRequest::from(Options {
            urls: self
                .start_urls()
                .map_err(|error| Failure::Invalid(error.to_string()))?,
            index: self.index.clone(),
            ..self.local.job.0.clone()
        });
        (request.render, request.embedding_model) =
            (self.local.render, self.embedding_model.clone());
        let client = connection.client(host).await?;
        let mut job = client.ask::<StartJob>(&request).await?;
        if !self.local.quiet {
            eprintln!(
                "started job {}, which continues on the server if this command is interrupted",
                job.id
            );
        }

        let named = JobRequest {
            job: job.id.clone(),
        };
        let mut progress = Progress::every(host, PROGRESS_INTERVAL);
        while job.status == Status::Running {
            host.sleep(POLL).await;
            job = client.ask::<Show>(&named).await?;
            self.local.print_progress(&mut progress, &job);
        }
        self.local.print_report(&job);
        if connection.json {
            print_json(&job)?;
        }
        match job.status {
            Status::Finished => Ok(()),
            status => Err(Failure::Incomplete(
                job.reason.unwrap_or(format!("the job is {status}")),
            )),
        }
    }
}
