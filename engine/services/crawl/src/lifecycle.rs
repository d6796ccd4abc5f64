//! Alarms and metrics of the crawler.

use crate::{CrawlHandle, CrawlJob};
use holdfast_api::{
    lifecycle::{HealthCheck, Lifecycle},
    metrics::{Kind, Page},
};
use holdfast_host::BoxFuture;

impl Lifecycle for CrawlHandle {
    fn name(&self) -> &'static str {
        "crawl"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let jobs = self.recent_jobs().await;
            check.raise(jobs.iter().filter(|job| job.is_stuck).map(stuck));
            if let Some(page) = check.metrics() {
                write_crawls(page, &jobs);
            }
        })
    }
}

fn stuck(job: &CrawlJob) -> String {
    let id = &job.id;
    let reason = job.reason.as_deref().unwrap_or_default();
    format!(
        "a crawl job was paused automatically: {reason}. Fix the cause, then run `engine crawl resume {id}`"
    )
}

/// Writes the URL counts of unfinished crawl jobs.
fn write_crawls(page: &mut Page, jobs: &[CrawlJob]) {
    page.family(
        "holdfast_crawl_urls",
        Kind::Gauge,
        "URLs of each unfinished crawl job, by state.",
    );
    for job in jobs.iter().filter(|job| job.finished_at.is_none()) {
        let counts = [
            ("read", job.pages),
            ("redirected", job.redirects),
            ("failed", job.failed),
            ("forbidden", job.forbidden),
            ("waiting", job.waiting),
        ];
        for (state, count) in counts {
            page.sample(&[("crawl", &job.id), ("state", state)], count as f64);
        }
    }
}
