//! A visit fetches the next URLs of one queue, and ends when their results are in the log.

use super::{
    Batch, Session, archive,
    capture::Capture,
    error::RobotsError,
    exchange::{ActiveVisit, BACKOFF, DRAIN_BYTES, Exchange, location},
    outage::{OutageCheck, Symptom},
    pacer::PER_HOST,
    read::{self, Fetched},
    recorder::{Outdated, Recorded},
    render::{self, NotRendered},
    robots,
};
use crate::{
    Outcome,
    command::{Kind, Report, Visit},
    frontier::{Entry, Queue},
    millis,
    page::Page,
    rules::{host_of, origin},
};
use futures_util::{StreamExt, stream};
use holdfast_http::{BodyPolicy, Head, Request};
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError};
use holdfast_web::{
    Robots,
    sitemap::BYTE_LIMIT,
    urls::{self, path_and_query},
};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::sync::SemaphorePermit;
use url::Url;

/// A visit starts no request after this time, so that other queues and higher-ranked URLs are not starved.
const MAX_DURATION: Duration = Duration::from_secs(3);

pub(super) async fn run(session: &Session, batch: Batch) {
    let Batch {
        job,
        queue,
        robots,
        entries,
    } = batch;
    let began = session.worker.host.now();
    let visit = ActiveVisit {
        session,
        job: &job,
        queue: queue.id,
        began,
        backoff: AtomicU64::new(0),
    };
    let mut pause = Duration::ZERO;
    if !entries.is_empty()
        && let Ok(origin) = Url::parse(&queue.key)
        && let Some(rules) = robots::rules(&visit, &origin, robots).await
    {
        pause = visit.pause(&origin, rules.as_ref().unwrap_or(&Robots::allow_all()));
        let at_once = if pause.is_zero() {
            PER_HOST as usize
        } else {
            1
        };
        let fetch = |(index, (entry, page))| visit.fetch(index, entry, page, &rules, pause);
        stream::iter(entries.into_iter().enumerate())
            .for_each_concurrent(at_once, fetch)
            .await;
    }
    let backoff = visit.backoff.load(Ordering::Relaxed) as i64;
    // A result from a host clears the job's wait status. One that arrived after the rejection must not, so the backoff
    // is reported again.
    let slowed = (backoff > 0).then(|| Report::SlowDown {
        host: host_of(&queue.key).to_owned(),
        pause: backoff,
    });
    let left = Report::Left {
        queue: queue.id,
        pause: backoff.max(pause.as_millis() as i64),
    };
    visit
        .record_now(Recorded {
            reports: slowed.into_iter().chain([left]).collect(),
            ..Recorded::default()
        })
        .await;
}

impl ActiveVisit<'_> {
    async fn fetch(
        &self,
        index: usize,
        entry: Entry,
        before: Option<Page>,
        robots: &Result<Robots, RobotsError>,
        pause: Duration,
    ) {
        let worker = &self.session.worker;
        let options = &self.job.rules.options;
        let rules = &self.job.rules;
        let kind = Kind::of(entry.kind.into());
        let without_response = |visit| {
            read::without_response(
                self.job,
                self.queue,
                &entry,
                millis(worker.host.unix_time()),
                visit,
            )
        };
        let url = match (Url::parse(&entry.url), robots) {
            (Err(error), _) => Err(Visit::Failed(error.to_string())),
            (Ok(url), _)
                if kind == Kind::Page
                    && !(rules.is_in_scope(&url) && rules.admits(&entry.url, kind)) =>
            {
                Err(Visit::Excluded)
            }
            (_, Err(error)) => Err(Visit::Unasked(error.to_string())),
            (Ok(url), Ok(robots))
                if !options.ignore_robots && !robots.allows(path_and_query(&url)) =>
            {
                Err(Visit::Forbidden)
            }
            (Ok(url), _) => Ok(url),
        };
        let (mut request, capture) = match url {
            Ok(url) => {
                Capture::request(url, before.as_ref().map(|page| &page.validators), self.job)
            }
            Err(visit) => return self.record(without_response(visit)).await,
        };
        let is_late = index > 0 && worker.host.now().since(self.began) + pause > MAX_DURATION;
        if is_late || self.backoff.load(Ordering::Relaxed) > 0 {
            return;
        }

        let choose = |head: &Head| match self.job.rules.page_bytes() {
            _ if kind.is_list() => BodyPolicy::Prefix {
                max: BYTE_LIMIT as u64,
            },
            max if options.archive || read::wants(head, kind, options) => {
                BodyPolicy::Prefix { max }
            }
            _ => BodyPolicy::Prefix { max: DRAIN_BYTES },
        };
        let Some(mut exchange) = self.request_page(&mut request, pause, &choose).await else {
            return;
        };
        let mut slowed = None;
        if self.back_off(&mut exchange) {
            // Back off exponentially, so that fewer URLs exhaust their retries while a host is down.
            exchange.turn.pause = exchange
                .turn
                .pause
                .max(BACKOFF.0 * (1 << entry.attempts.min(4)));
            let pause = exchange.turn.pause.as_millis() as u64;
            self.backoff.fetch_max(pause, Ordering::Relaxed);
            slowed = Some(Report::SlowDown {
                host: host_of(&entry.url).to_owned(),
                pause: pause as i64,
            });
        }
        drop(exchange.turn);
        let mut all = match exchange.result {
            Err(error) if error.is_transient() => {
                vec![without_response(Visit::Missed(error.to_string()))]
            }
            // An error such as an expired certificate is unrelated to the page, which therefore stays in the sitemap.
            Err(error) => vec![without_response(Visit::Unasked(error.to_string()))],
            Ok(response) => {
                let fetched = Fetched {
                    request,
                    response,
                    capture,
                    rendering: None,
                    previous: before.map(|page| page.content),
                };
                let Ok(robots) = robots else { return };
                let results = self.results(&entry, fetched, exchange.permit, robots, pause);
                let Some(results) = results.await else { return };
                results
            }
        };
        let outdated = Vec::from_iter(
            all.iter_mut()
                .flat_map(|recorded| std::mem::take(&mut recorded.outdated)),
        );
        self.reschedule(outdated).await;
        all[0].reports.extend(slowed);
        if planted!("page-before-links") {
            self.record_now(all.pop().unwrap_or_default()).await;
        }
        for recorded in all {
            self.record(recorded).await;
        }
    }

    /// Sends the request for a page. If the server redirects to another spelling of the URL's percent escapes, which the
    /// frontier regards as the same URL, the request is changed to that spelling and sent again.
    async fn request_page(
        &self,
        request: &mut Request,
        pause: Duration,
        choose: &(dyn Fn(&Head) -> BodyPolicy + Sync),
    ) -> Option<Exchange<'_>> {
        let exchange = self.exchange(request, pause, choose).await?;
        let head = exchange.result.as_ref().ok().map(|response| &response.head);
        let Some(spelling) = head.and_then(other_spelling) else {
            return Some(exchange);
        };

        drop(exchange);
        request.url = spelling;
        self.exchange(request, pause, choose).await
    }

    /// Renders and parses a response, and returns its results. `None` means that the visit must end.
    async fn results(
        &self,
        entry: &Entry,
        mut fetched: Fetched,
        permit: SemaphorePermit<'_>,
        robots: &Robots,
        pause: Duration,
    ) -> Option<Vec<Recorded>> {
        let renders = self.job.renders && Kind::of(entry.kind.into()) <= Kind::Page;
        // The page's own requests need a permit.
        let permit = (!renders).then_some(permit);
        if renders {
            let rendered = render::render(self, &entry.url, &fetched.response, robots);
            match Box::pin(rendered).await {
                Ok(rendering) => fetched.rendering = rendering,
                Err(NotRendered::Transient(reason)) => {
                    let wall = millis(self.session.worker.host.unix_time());
                    let missed = read::without_response(
                        self.job,
                        self.queue,
                        entry,
                        wall,
                        Visit::Missed(reason),
                    );
                    return Some(vec![missed]);
                }
                Err(NotRendered::NoBrowser(reason)) => {
                    // If the proposal fails, so does the session.
                    let _ = self.session.pause(self.job, reason).await;
                    return None;
                }
                Err(NotRendered::Stopped) => return None,
            }
        }

        let check = OutageCheck {
            visit: self,
            entry,
            previous: fetched.previous,
            symptom: Symptom::of(&fetched.response),
            robots,
            pause,
        };
        // The pages of a rendered site may all have the same bytes.
        let is_rendered = fetched.rendering.is_some();
        let results = self.read(entry.clone(), fetched).await;
        drop(permit);
        if is_rendered {
            return Some(results);
        }
        Box::pin(check.filter(results)).await
    }

    /// Schedules known URLs again if their results are outdated, by recording a miss for each.
    async fn reschedule(&self, candidates: Vec<(String, Outdated)>) {
        if candidates.is_empty() {
            return;
        }
        let job = self.job.number;
        let wall = millis(self.session.worker.host.unix_time());
        let read = move |reader: Reader<'_>| {
            let miss = |(url, condition): (String, Outdated)| {
                outdated_entry(reader, job, &url, condition).transpose()
            };
            candidates
                .into_iter()
                .filter_map(miss)
                .collect::<Result<Vec<_>, _>>()
        };
        // If the read fails, so does the session.
        for (queue, entry) in self
            .session
            .tables
            .read(Consistency::Stale, read)
            .await
            .unwrap_or_default()
        {
            self.record(read::without_response(
                self.job,
                queue,
                &entry,
                wall,
                Visit::Missed("outdated".to_owned()),
            ))
            .await;
        }
    }

    /// Parses a response on a blocking thread, off the fetch tasks. The last result is the page's own.
    async fn read(&self, entry: Entry, fetched: Fetched) -> Vec<Recorded> {
        let worker = self.session.worker.clone();
        let job = self.job.clone();
        let queue = self.queue;
        let host = worker.host.clone();
        let wall = millis(host.unix_time());
        let read = move |_: &mut dyn holdfast_host::Disk| {
            let product = &worker.settings.product;
            let mut all = read::Reading::new(&job, product, queue, &entry, wall).response(&fetched);
            if let Some(page) = all.last_mut().filter(|_| job.rules.options.archive) {
                page.warc = archive::records(
                    &worker,
                    &fetched.request,
                    &fetched.response,
                    fetched.capture,
                    wall,
                );
            }
            all
        };
        let _reader = self.session.readers.acquire().await;
        host.blocking(read).await
    }
}

/// Returns the target of a redirect that differs from the requested URL only in percent escapes.
fn other_spelling(head: &Head) -> Option<Url> {
    if !head.status.is_redirection() {
        return None;
    }
    let target = urls::split(head.url.join(&location(head)).ok()?).url;
    let is_equivalent = urls::key(&target) == urls::key(&head.url);
    let is_respelled = path_and_query(&target) != path_and_query(&head.url);
    (is_equivalent && is_respelled).then_some(target)
}

/// Returns a URL's queue and entry if it has been visited, is not being retried, and meets the condition.
fn outdated_entry(
    reader: Reader<'_>,
    job: i64,
    url: &str,
    condition: Outdated,
) -> Result<Option<(i64, Entry)>, SqlError> {
    let Some(queue) = Queue::find(reader, job, origin(url))? else {
        return Ok(None);
    };
    let entry = queue
        .entry(reader, url)?
        .filter(|entry| entry.attempts == 0);
    let page = Page::find(reader, entry.as_ref().and_then(|entry| entry.page))?;
    let is_outdated = page.is_some_and(|page| match condition {
        Outdated::IfBefore(time) => page.fetched_at < time,
        Outdated::IfRedirected => page.outcome == Outcome::Redirected && page.visits == 1,
    });
    Ok(entry.filter(|_| is_outdated).map(|entry| (queue.id, entry)))
}
