//! Starts, pauses and watches the three jobs.

use super::{
    PEOPLE,
    judge::{Broken, calm},
    web::{DELAY, MAX_DELAY, SHARED, url},
};
use crate::cluster::endpoints;
use holdfast_crawl::{
    CrawledPage, Options, Scope, Span, Status,
    api::{JobRequest, Pages, PagesRequest, Pause, Resume, ResumeRequest, Show, Start},
};
use holdfast_host::Host;
use holdfast_node::client::{Client, ClientConfig, ClientError, Retry};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use std::time::Duration;

/// The minimum interval between two visits to a page.
pub(super) const REVISIT: Duration = Duration::from_secs(1);
/// The duration for which revisits are observed after the last fault.
const WATCHED: Duration = Duration::from_secs(55);

/// The pages of the finite jobs, each with the time at which it was first observed as recorded.
#[derive(Default)]
pub(super) struct Seen {
    pub whole: Vec<(Duration, CrawledPage)>,
    pub calm: Vec<(Duration, CrawledPage)>,
}

struct Person<'a> {
    world: &'a World,
    client: Client,
    draws: Draws,
}

fn unanswered(error: ClientError) -> Broken {
    ("liveness", format!("the crawler does not respond: {error}"))
}

pub(super) async fn work(world: &World, host: &Host) -> Result<Seen, Broken> {
    let mut config = ClientConfig::new(endpoints(world.plan().nodes));
    (config.retry, config.attempt_timeout) =
        (Retry::For(Duration::from_secs(120)), Duration::from_secs(3));
    let draws = Draws::new(world.plan().seed, Domain::Workload, PEOPLE);
    let mut person = Person {
        world,
        client: Client::new(host, config),
        draws,
    };
    let shared = |path| (0..SHARED).map(|site| url(site, path)).collect();
    let whole = person.start(vec![url(0, "/")], Scope::Domain, None).await?;
    person
        .start(shared("/news/"), Scope::Prefix, Some(Span(REVISIT)))
        .await?;
    let mut seen = Seen {
        whole: person.watch(whole, 0.1).await?,
        calm: Vec::new(),
    };
    world.sleep_until(calm(world)).await;
    let job = person.start(shared("/calm/0"), Scope::Host, None).await?;
    seen.calm = person.watch(job, 0.7).await?;
    world.sleep_until(calm(world) + WATCHED).await;
    Ok(seen)
}

impl Person<'_> {
    async fn start(
        &self,
        urls: Vec<String>,
        scope: Scope,
        revisit: Option<Span>,
    ) -> Result<JobRequest, Broken> {
        let (delay, max_delay) = (Some(Span(DELAY)), Some(Span(MAX_DELAY)));
        let options = Options {
            urls,
            scope: Some(scope),
            revisit,
            delay,
            max_delay,
            no_sitemaps: true,
            ..Options::default()
        };
        Ok(JobRequest {
            job: self
                .client
                .ask::<Start>(&options)
                .await
                .map_err(unanswered)?
                .id,
        })
    }

    /// Polls a job's pages until it finishes. Each poll briefly pauses the job with probability `pausing`.
    async fn watch(
        &mut self,
        job: JobRequest,
        pausing: f64,
    ) -> Result<Vec<(Duration, CrawledPage)>, Broken> {
        let mut pages: Vec<(Duration, CrawledPage)> = Vec::new();
        let resume = ResumeRequest {
            job: job.job.clone(),
            ..ResumeRequest::default()
        };
        let mut request = PagesRequest {
            job: job.job.clone(),
            limit: 200,
            ..PagesRequest::default()
        };
        loop {
            self.world
                .sleep(Duration::from_millis(self.draws.range(200, 1500)))
                .await;
            if self.draws.chance(pausing) && self.client.ask::<Pause>(&job).await.is_ok() {
                self.world
                    .sleep(Duration::from_millis(self.draws.range(100, 600)))
                    .await;
                self.client
                    .ask::<Resume>(&resume)
                    .await
                    .map_err(unanswered)?;
            }
            let told = self.client.ask::<Show>(&job).await.map_err(unanswered)?;
            loop {
                let reply = self
                    .client
                    .ask::<Pages>(&request)
                    .await
                    .map_err(unanswered)?;
                let last = pages.last().map_or(0, |(_, page)| page.number);
                let new = reply.pages.into_iter().filter(|page| page.number > last);
                pages.extend(new.map(|page| (self.world.now(), page)));
                let Some(next) = reply.next else { break };
                request.cursor = Some(next);
            }
            match told.status {
                Status::Finished => return Ok(pages),
                Status::Running
                    if self.world.now() < calm(self.world) + Duration::from_secs(120) => {}
                status => {
                    return Err((
                        "liveness",
                        format!(
                            "a job is still {status} long after the last fault: {}",
                            told.totals()
                        ),
                    ));
                }
            }
        }
    }
}
