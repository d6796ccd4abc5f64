//! The clients: job owners, a reader that reads results as they arrive, and a cluster operator.

use super::{
    jobs::JobSpec,
    requester::{Rejection, Requester},
    shared::SharedState,
};
use bytes::Bytes;
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_links::api::{NewJobRequest, ResultsReply};
use holdfast_links_state::job::{CheckJob, JobId, LinkResult, Status};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::ClientSteps,
};
use holdfast_tables::{Reader, SqlError};
use holdfast_units::time;
use http::StatusCode;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::Notify;

/// The interval at which a client polls its job's status.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The longest interval between the reader's requests.
const READER_PAUSE_MS: u64 = 1_400;
/// The page size. Small, so that pagination happens while results are arriving.
const PAGE: usize = 40;
/// The reader's entity of [`Domain::Workload`].
const READER: u64 = 1 << 43;

/// A finished job.
#[derive(Clone, Debug)]
pub(super) struct Ended {
    /// The job as it was requested.
    pub spec: JobSpec,
    /// The job's id.
    pub id: JobId,
    /// Its text report.
    pub report: String,
}

/// The ids of the created jobs, for the reader.
pub(super) type Jobs = Arc<Mutex<Vec<JobId>>>;

/// Runs a job to completion. Reports a failure and returns `None` if it does not finish in time.
pub(super) async fn run_job(
    shared: SharedState,
    host: Host,
    spec: JobSpec,
    starts: Vec<String>,
    jobs: Jobs,
) -> Option<Ended> {
    // The job and its changes are one step.
    let at_ms = spec.at.as_millis() as u64;
    let mut steps = (shared.world.steps(at_ms..at_ms + 1)).until(spec.at + POLL_INTERVAL);
    let rng = steps.next().await?;
    let mut client = JobClient {
        requester: Requester::new(&shared, &host, rng),
        end: shared.world.horizon() + Duration::from_nanos(shared.world.plan().liveness_ns),
        shared,
        host,
        spec,
        changes: 0,
    };
    let ended = client.run(starts, jobs, steps).await;
    client.shared.job_ends(client.spec.number);
    if ended.is_none() {
        let message = format!(
            "job {} has not finished {:.0} s after the last fault",
            client.spec.number + 1,
            (client.end - client.shared.world.horizon()).as_secs_f64()
        );
        client.shared.world.fail("liveness", message, None);
    }
    ended
}

struct JobClient {
    shared: SharedState,
    host: Host,
    requester: Requester,
    spec: JobSpec,
    end: Duration,
    changes: u32,
}

impl JobClient {
    async fn run(&mut self, starts: Vec<String>, jobs: Jobs, steps: ClientSteps) -> Option<Ended> {
        let mut new = NewJobRequest {
            start_urls: Some(starts),
            options: self.spec.new.options.clone(),
            ..NewJobRequest::default()
        };
        if let Some(later) = self.spec.scheduled_in {
            let at = self.host.unix_time().as_nanos() + later.as_nanos() as u64;
            new.scheduled_for = Some(time::format(at));
            self.shared.world.mark("job-scheduled");
        }
        let new = serde_json::to_vec(&new).expect("plain data encodes");
        self.begins();
        let created = self.change("linksCreateJob", "/v1/links/jobs", new.into());
        let id = match created.await? {
            Ok(job) => job.id,
            Err(rejection) => {
                self.report_rejection("failed to create", &rejection);
                return None;
            }
        };
        jobs.lock().unwrap_or_else(PoisonError::into_inner).push(id);
        let path = format!("/v1/links/jobs/{id}");
        let mut was_stopped = false;
        for (after, again) in self.spec.stops.clone() {
            self.host.sleep(after).await;
            let cancel = format!("{path}/cancel");
            match self.change("linksCancelJob", &cancel, Bytes::new()).await? {
                Ok(_) => {
                    self.shared.job_ends(self.spec.number);
                    self.shared.world.mark("job-cancelled");
                    was_stopped = true;
                }
                // The job finished first.
                Err(rejection) if rejection.status == StatusCode::CONFLICT => break,
                Err(rejection) => self.report_rejection("failed to cancel", &rejection),
            }
            self.host.sleep(again).await;
            self.begins();
            let resume = format!("{path}/resume");
            match self.change("linksResumeJob", &resume, Bytes::new()).await? {
                Ok(_) => self.shared.world.mark("job-resumed"),
                Err(rejection) => self.report_rejection("failed to resume", &rejection),
            }
        }
        drop(steps);

        while self.shared.world.now() < self.end {
            match self.requester.read::<CheckJob>(&path).await {
                Some(Ok(job)) if job.status.has_ended() => {
                    if was_stopped && job.status == Status::Completed {
                        self.shared.world.mark("job-completed-after-a-stop");
                    }
                    let spec = self.spec.clone();
                    let report = self.download_report(&path).await?;
                    return Some(Ended { spec, id, report });
                }
                Some(Err(rejection)) => {
                    self.report_rejection("failed to read", &rejection);
                    return None;
                }
                _ => self.host.sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    /// Downloads the text report of a job that has ended. A fault may break off the response.
    async fn download_report(&mut self, job_path: &str) -> Option<String> {
        self.shared.job_ends(self.spec.number);
        let path = format!("{job_path}/report?format=text");
        while self.shared.world.now() < self.end {
            match self.requester.download(&path).await {
                Some(Ok(body)) => return Some(String::from_utf8_lossy(&body).into_owned()),
                Some(Err(rejection)) => {
                    self.report_rejection("failed to download the report of", &rejection);
                    return None;
                }
                None => self.host.sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    fn begins(&self) {
        let gap = Duration::from_millis(self.spec.new.options.gap_ms);
        self.shared.job_begins(self.spec.number, gap);
    }

    fn report_rejection(&self, action: &str, rejection: &Rejection) {
        let message = format!("{action} job {}: {rejection}", self.spec.number + 1);
        self.shared.world.fail("refusal", message, None);
    }

    async fn change(
        &mut self,
        operation: &str,
        path: &str,
        body: Bytes,
    ) -> Option<Result<CheckJob, Rejection>> {
        self.changes += 1;
        let key = format!("\"person {}, {}\"", self.spec.number + 1, self.changes);
        let request = self
            .requester
            .change((&key, operation), path, body, self.end);
        request.await
    }
}

/// The fields of a result that must not change between reads.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Known {
    source: Option<String>,
    ordinal: u32,
    target: String,
    verdict: Option<holdfast_links_state::verdict::Verdict>,
}

impl Known {
    fn of(result: &LinkResult) -> Self {
        Known {
            source: result.source.clone(),
            ordinal: result.ordinal,
            target: result.target.clone(),
            verdict: result.verdict,
        }
    }

    /// Whether `later`, a later read of the same result, is unchanged or only adds a verdict.
    fn may_become(&self, later: &Known) -> bool {
        let same = (&self.source, self.ordinal, &self.target)
            == (&later.source, later.ordinal, &later.target);
        same && (self.verdict.is_none() || self.verdict == later.verdict)
    }
}

/// Reads results page by page as they arrive, and checks that they never change, except that a pending verdict may be
/// set.
pub(super) async fn read_along(shared: SharedState, host: Host, jobs: Jobs, done: Arc<Notify>) {
    let rng = SeededRng::new(shared.world.plan().seed, Domain::Workload, READER);
    let mut requester = Requester::new(&shared, &host, rng);
    let mut known: BTreeMap<(u128, u64), Known> = BTreeMap::new();
    let mut after: BTreeMap<u128, String> = BTreeMap::new();
    let mut holding = 0;
    let mut ended = std::pin::pin!(done.notified());
    let end = shared.world.horizon() + Duration::from_nanos(shared.world.plan().liveness_ns);
    let mut steps = shared.world.steps(1..READER_PAUSE_MS).until(end);
    while let First::Other(Some(rng)) = first(&mut ended, steps.next()).await {
        requester.rng = rng;
        if let Some(now) = shared
            .replicas
            .read(&host, &mut requester.rng, holder)
            .await
            && now != 0
        {
            let before = std::mem::replace(&mut holding, now);
            if before != 0 && before != now {
                shared.world.mark("lease-taken-over");
            }
        }
        let all = jobs.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(&id) = all.get(requester.rng.range(0, all.len().max(1) as u64) as usize) else {
            continue;
        };
        let mut path = format!("/v1/links/jobs/{id}/results?limit={PAGE}");
        if let Some(cursor) = after.get(&id.0) {
            path += &format!("&cursor={cursor}");
        }
        let page = match requester.read::<ResultsReply>(&path).await {
            Some(Ok(page)) => page,
            Some(Err(rejection)) => {
                let message = format!("failed to read a result page of job {id}: {rejection}");
                shared.world.fail("refusal", message, None);
                continue;
            }
            None => continue,
        };
        // Read to the end, then start over.
        match page.next {
            Some(next) => {
                shared.world.mark("page-turned");
                after.insert(id.0, next);
            }
            None => {
                after.remove(&id.0);
            }
        }
        if !page.results.is_sorted_by(|a, b| a.id < b.id) || page.results.len() > PAGE {
            let message = format!("a result page of job {id} is out of order");
            shared.world.fail("stable-results", message, None);
        }
        for result in &page.results {
            let now = Known::of(result);
            if let Some(before) = known.insert((id.0, result.id), now.clone())
                && !before.may_become(&now)
            {
                let message = format!("result {} changed from {before:?} to {now:?}", result.id);
                shared.world.fail("stable-results", message, None);
            }
        }
    }
}

/// Returns the holder of the link checker's lease, or 0 if there is none.
fn holder(reader: Reader<'_>) -> Result<i64, SqlError> {
    let holder = reader.first(
        "SELECT holder FROM leases WHERE service = 'links'",
        [],
        |row| row.get(0),
    )?;
    Ok(holder.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_links_state::verdict::Verdict;

    #[test]
    fn result_may_change_only_by_gaining_a_verdict() {
        let first = Known {
            source: Some("http://a/".into()),
            ordinal: 3,
            target: "http://b/".into(),
            verdict: None,
        };
        let checked = Known {
            verdict: Some(Verdict::Dead),
            ..first.clone()
        };
        let moved = Known {
            ordinal: 4,
            ..checked.clone()
        };
        assert!(first.may_become(&checked) && first.may_become(&first));
        assert!(!checked.may_become(&first), "a verdict does not go away");
        assert!(!checked.may_become(&moved));
    }
}
