//! The requests for one job, and the model of its lifecycle.

use super::{
    generate,
    model::predict,
    options::span,
    records::{self, Snapshot, number},
    site::{Resource, Site, split},
    web::Web,
};
use holdfast_api::ProblemKind;
use holdfast_harness::{
    events::fills_a_disk,
    expect::{Checked, expect_equal, require},
    rest::{Response, RestClient, command, expect_fields},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

pub(super) const JOBS: &str = "/v1/crawl/jobs";
/// The time that a job may run beyond its time budget.
const OVERTIME: Duration = Duration::from_secs(4);
/// The number of pages from which an outage of a host differs from the removal of some of its pages.
const OUTAGE_PAGES: usize = 3;

/// The URLs in the sitemap of one host.
pub(super) struct HostSitemap {
    host: String,
    pub urls: BTreeSet<String>,
}

pub(super) struct Job {
    client: Arc<RestClient>,
    web: Arc<Web>,
    /// The name of its site.
    pub name: String,
    pub id: String,
    pub revisits: bool,
    pub is_deleted: bool,
    /// Whether an attempt of a rejected request may still be in flight. It stays rejected unless the job is resumed.
    pub is_frozen: bool,
    /// Whether the job has paused itself after a disk error, which discards results.
    pub was_stuck: bool,
    /// Set once its site is down. The model does not predict its records from then on.
    pub before_outage: Option<HostSitemap>,
    is_paused: bool,
    /// The number of times that the job may have crawled its site.
    max_rounds: u64,
    /// The number of visits to each URL before the last recrawl that certainly began.
    visits_before_recrawl: BTreeMap<String, u64>,
    /// The links that the first crawl passes over. Later visits report none.
    skipped: BTreeMap<&'static str, u64>,
    /// The earliest time from which the time budget can count, and the time of the last resumption.
    budget_began: Duration,
    resumed_at: Option<Duration>,
    commands: u64,
}

impl Job {
    pub async fn start(
        client: &Arc<RestClient>,
        web: &Arc<Web>,
        site: Site,
        rng: &mut SeededRng,
    ) -> Checked<Job> {
        let name = site.name.clone();
        let options = site.options.clone();
        let expected = json!({"url": site.start_urls[0], "status": "running", "priority": options.priority.unwrap_or(0), "waiting": site.start_urls.len()});
        let mut urls = site.start_urls.clone();
        if rng.chance(0.2) {
            urls.push(format!("{}?utm_medium=mail#top", urls[0]));
        }
        if site.hosts.len() > 1_000 {
            client.world.mark("a-thousand-hosts");
        }
        web.publish(site);

        let budget_began = client.world.now();
        let call =
            command(Method::POST, JOBS, &format!("crawl-{name}")).json(&options.request(&urls));
        let reply = client.send(&call).await?.expect(Ok(expected))?;
        if rng.chance(0.15) {
            let repeated = client.send(&call).await?.body()?;
            expect_equal(
                "exactly-once",
                "the job of a repeated request",
                &reply["id"],
                &repeated["id"],
            )?;
        }
        Ok(Job {
            client: client.clone(),
            web: web.clone(),
            id: reply["id"].as_str().unwrap_or_default().to_owned(),
            revisits: options.revisits,
            is_deleted: false,
            is_frozen: false,
            was_stuck: false,
            before_outage: None,
            is_paused: false,
            max_rounds: 1,
            visits_before_recrawl: BTreeMap::new(),
            skipped: web.with(&name, |crawl| crawl.prediction.skipped.clone()),
            budget_began,
            resumed_at: None,
            commands: 0,
            name,
        })
    }

    async fn send(&mut self, method: Method, suffix: &str) -> Checked<Response> {
        self.commands += 1;
        let key = format!("crawl-{}-{}", self.name, self.commands);
        let response = self
            .client
            .send(&command(
                method,
                format!("{JOBS}/{}{suffix}", self.id),
                &key,
            ))
            .await?;
        self.is_frozen |=
            response.has_lost_attempt && response.result == Err(ProblemKind::WrongStatus);
        Ok(response)
    }

    async fn show(&self) -> Checked<Value> {
        self.client.get(format!("{JOBS}/{}", self.id)).await?.body()
    }

    /// Reads the job and its pages, `limit` at a time, and checks them.
    pub async fn inspect(&mut self, limit: u64) -> Checked<Snapshot> {
        let sent_at = self.client.world.now();
        let job = self.show().await?;
        let limit = limit.max(number(&job["pages"]) / 3);
        let listed = self
            .client
            .list(&format!("{JOBS}/{}/pages?limit={limit}", self.id), "pages")
            .await?;
        let is_consistent = self.show().await? == job;

        let mut pages = BTreeMap::new();
        let mut last = 0;
        for record in listed {
            let url = record["url"].as_str().unwrap_or_default().to_owned();
            require(
                number(&record["number"]) > last && !pages.contains_key(&url),
                "recorded-once",
                || format!("expected a new URL with a number above {last}, got {record}"),
            )?;
            last = number(&record["number"]);
            pages.insert(url, record);
        }

        self.was_stuck |= job["is_stuck"] == true;
        let snapshot = Snapshot {
            job,
            pages,
            is_consistent,
        };
        self.check_status(&snapshot, sent_at)?;
        self.check_visits(&snapshot)?;
        self.web.with(&self.name, |crawl| {
            records::check(crawl, &snapshot)?;
            if snapshot.is_complete() {
                records::check_coverage(crawl, &snapshot)?;
                records::check_report(&snapshot, &self.skipped)?;
            }
            Ok(())
        })?;
        Ok(snapshot)
    }

    fn check_status(&self, snapshot: &Snapshot, sent_at: Duration) -> Checked {
        let job = &snapshot.job;
        let subject = format!("the job for {}", job["url"]);
        let options = self
            .web
            .with(&self.name, |crawl| crawl.site.options.clone());
        // A disk error pauses a job that writes an archive, and a full disk pauses any job.
        let may_be_stuck = options.archive || fills_a_disk(&self.web.world);
        if !(may_be_stuck && job["is_stuck"] == true) {
            let subject = format_args!("whether {subject} is paused");
            expect_equal(
                "answers",
                subject,
                self.is_paused,
                job["status"] == "paused",
            )?;
        }
        require(
            !(self.revisits && snapshot.has_ended()),
            "revisit-in-time",
            || {
                format!(
                    "{subject}: expected it to keep revisiting, got status {}",
                    job["status"]
                )
            },
        )?;

        let is_running = job["status"] == "running";
        let is_over_bytes = options
            .max_bytes
            .is_some_and(|limit| number(&job["bytes"]) >= limit);
        require(
            !(is_running && is_over_bytes && self.resumed_at.is_none()),
            "bounded",
            || {
                format!(
                    "{subject}: expected it to end after {:?} bytes, got {} and it is running",
                    options.max_bytes, job["bytes"]
                )
            },
        )?;

        let Some(max_time) = options.max_time else {
            return Ok(());
        };
        let elapsed = self.client.world.now() - self.budget_began;
        require(
            snapshot.spent_budget() != Some("time") || elapsed >= max_time.mul_f64(0.8),
            "coverage",
            || format!("{subject}: expected it to run for {max_time:?}, got {elapsed:?}"),
        )?;
        let calm_since = self.web.state().calm_since.unwrap_or(sent_at);
        let ran =
            sent_at.saturating_sub(calm_since.max(self.resumed_at.unwrap_or(self.budget_began)));
        require(!is_running || ran < max_time + OVERTIME, "bounded", || {
            format!(
                "{subject}: expected it to end after {max_time:?}, got {ran:?} and it is running"
            )
        })
    }

    fn check_visits(&self, snapshot: &Snapshot) -> Checked {
        if self.revisits {
            return Ok(());
        }
        for (url, record) in &snapshot.pages {
            let visits = number(&record["visits"]);
            let before = self.visits_before_recrawl.get(url).copied().unwrap_or(0);
            let expected = before + u64::from(snapshot.is_complete())..=self.max_rounds;
            require(expected.contains(&visits), "fetched-once", || {
                format!("expected {expected:?} visits to {url}, got {visits}")
            })?;
            if visits == self.max_rounds {
                self.web
                    .with(&self.name, |crawl| crawl.finished.insert(url.clone()));
            }
        }
        Ok(())
    }

    pub async fn pause(&mut self) -> Checked {
        let had_ended = matches!(
            self.show().await?["status"].as_str(),
            Some("finished" | "failed")
        );
        let response = self.send(Method::POST, "/pause").await?;
        if had_ended {
            return response.expect(Err(ProblemKind::WrongStatus)).map(drop);
        }
        if response.result == Err(ProblemKind::WrongStatus) && self.inspect(0).await?.has_ended() {
            return Ok(());
        }

        response.expect(Ok(json!({"status": "paused", "id": self.id})))?;
        self.is_paused = true;
        self.note_stopped();
        Ok(())
    }

    fn note_stopped(&self) {
        let now = self.client.world.now();
        self.web.with(&self.name, |crawl| {
            crawl.stopped_at = crawl.stopped_at.or(Some(now))
        });
    }

    /// Resumes the job, which was last seen as in `before`. Its page and byte budgets grow by `raise` pages.
    pub async fn resume(
        &mut self,
        before: &Snapshot,
        raise: u64,
        delay: Option<Duration>,
    ) -> Checked {
        // A job that has visited all URLs begins again. One that was running may have got there since.
        let may_recrawl = before.is_complete() || before.job["status"] == "running";
        self.max_rounds += u64::from(may_recrawl);
        let (changes, has_budget, has_time_budget) = self.web.with(&self.name, |crawl| {
            crawl.stopped_at = None;
            if may_recrawl {
                crawl.finished.clear();
            }
            let options = &mut crawl.site.options;
            let mut changes = BTreeMap::new();
            let budgets = [
                ("max_pages", &mut options.max_pages, raise),
                ("max_pages_per_host", &mut options.max_pages_per_host, raise),
                ("max_bytes", &mut options.max_bytes, 500 * raise),
            ];
            for (name, limit, raise) in budgets {
                if let Some(limit) = limit.as_mut().filter(|_| raise > 0) {
                    *limit += raise;
                    changes.insert(name, limit.to_string());
                }
            }
            // Only a shorter delay is valid from the moment of the request.
            if let Some(delay) = delay.filter(|delay| *delay < options.own_delay()) {
                options.delay = Some(delay);
                changes.insert("delay", span(delay));
            }
            (changes, options.has_budget(), options.max_time.is_some())
        });

        let sent_at = self.client.world.now();
        let query = Vec::from_iter(
            changes
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        )
        .join("&");
        let separator = if query.is_empty() { "" } else { "?" };
        let response = self
            .send(Method::POST, &format!("/resume{separator}{query}"))
            .await?;
        let is_rejected = response.result == Err(ProblemKind::WrongStatus);
        let must_be_rejected = changes.is_empty()
            && match before.spent_budget() {
                Some("time") => false,
                Some(_) => !has_time_budget || is_rejected,
                None => has_budget && is_rejected && before.job["status"] == "running",
            };
        if must_be_rejected {
            return response.expect(Err(ProblemKind::WrongStatus)).map(drop);
        }

        let reply = response.expect(Ok(json!({"status": "running", "finished_at": null})))?;
        let options = self
            .web
            .with(&self.name, |crawl| crawl.site.options.request(&[]));
        let preserved = [
            "scope",
            "exclude",
            "include",
            "max_pages",
            "max_pages_per_host",
            "max_depth",
            "max_bytes",
            "assets",
        ];
        let preserved = preserved
            .into_iter()
            .map(|name| (name, options[name].clone()))
            .collect();
        expect_fields(
            "answers",
            "the options of a resumed job",
            &preserved,
            &reply["options"],
        )?;

        self.is_paused = false;
        self.resumed_at = Some(self.client.world.now());
        if before.has_ended() {
            self.budget_began = sent_at;
        }
        if before.is_complete() {
            self.client.world.mark("site-recrawled");
            let visits = before
                .pages
                .iter()
                .map(|(url, record)| (url.clone(), number(&record["visits"])));
            self.visits_before_recrawl = visits.collect();
        } else if before.has_ended() {
            self.client.world.mark("crawl-budget-raised");
        }
        Ok(())
    }

    /// Changes some of the recorded pages.
    pub fn change_site(&self, snapshot: &Snapshot, rng: &mut SeededRng) {
        self.web.with(&self.name, |crawl| {
            for url in snapshot.pages.keys() {
                if rng.chance(0.3) {
                    generate::change(rng, &mut crawl.site, url);
                }
            }
            crawl.prediction = predict(&crawl.site);
        });
    }

    pub async fn delete(&mut self) -> Checked {
        self.send(Method::DELETE, "").await?.body()?;
        self.is_deleted = true;
        self.note_stopped();
        Ok(())
    }

    /// Checks that an operation on the deleted job is rejected.
    pub async fn expect_not_found(&mut self, rng: &mut SeededRng) -> Checked {
        let response = match rng.range(0, 6) {
            0 => self.send(Method::DELETE, "").await?,
            1 | 2 => {
                self.send(Method::POST, rng.pick::<&str>(&["/pause", "/resume"]))
                    .await?
            }
            _ => {
                self.client
                    .get(format!(
                        "{JOBS}/{}{}",
                        self.id,
                        rng.pick(&["", "/pages", "/sitemap"])
                    ))
                    .await?
            }
        };
        response.expect(Err(ProblemKind::NotFound)).map(drop)
    }

    /// Recrawls the site of a complete job while all its URLs return an error, unless its first host has too few pages.
    pub async fn begin_outage(&mut self, before: &Snapshot, rng: &mut SeededRng) -> Checked {
        let (host, urls) = self.web.with(&self.name, |crawl| {
            let host = split(&crawl.site.start_urls[0]).0.to_owned();
            let urls = records::sitemap_urls(crawl, before, &host);
            (host, urls)
        });
        if urls.len() < OUTAGE_PAGES {
            return Ok(());
        }
        if !self.client.world.is_quiescing() {
            self.client.world.mark("outage-during-faults");
        }

        let urls = urls.into_iter().map(str::to_owned).collect();
        self.before_outage = Some(HostSitemap { host, urls });
        let status = *rng.pick(&[401, 403, 404]);
        self.web
            .with(&self.name, |crawl| crawl.outage = Some(status));
        self.resume(before, 0, None).await
    }

    /// Checks that the sitemap still has every page after a recrawl during an outage. Returns false while that is running.
    pub async fn check_outage(&self, before: &HostSitemap) -> Checked<bool> {
        if self.show().await?["status"] == "running" {
            return Ok(false);
        }

        let HostSitemap { host, urls } = before;
        let path = format!("{JOBS}/{}/sitemap/sitemap.xml?site=http://{host}/", self.id);
        let expected = urls.iter().map(String::as_str).collect();
        expect_sitemap("outage", self.client.get(path).await?, &expected).map(|()| true)
    }

    /// Checks that two builds of a complete job's sitemap are byte-identical. Nodes cache the default site's sitemap
    /// separately from that of a named site.
    pub async fn check_sitemap_is_reproducible(&self) -> Checked {
        let path = format!("{JOBS}/{}/sitemap", self.id);
        let summary = self.client.get(&path).await?.body()?;
        if summary["urls"] == 0 {
            return Ok(());
        }
        let site = summary["site"].as_str().unwrap_or_default();
        let file = format!("{path}/sitemap.xml");
        let first = self.client.get(&file).await?.body()?;
        self.client.world.sleep(Duration::from_secs(2)).await;
        let second = self.client.get(format!("{file}?site={site}")).await?;
        expect_equal("same-sitemap", file, first, second.body()?)
    }

    /// Checks the sitemap of a complete job, for its first host or another one.
    pub async fn check_sitemap(&self, snapshot: &Snapshot, rng: &mut SeededRng) -> Checked {
        let (host, query) = self.web.with(&self.name, |crawl| {
            let start = &crawl.site.start_urls[0];
            let home = match crawl.site.resources.get(start) {
                Some(Resource::Redirect { link, .. })
                    if snapshot.pages[start]["outcome"] == "redirected" =>
                {
                    &link.target
                }
                _ => start,
            };
            if rng.chance(0.7) {
                return (split(home).0.to_owned(), String::new());
            }
            let host = *rng.pick(&Vec::from_iter(crawl.site.hosts.keys()));
            (host.clone(), format!("?site=http://{host}/"))
        });
        let expected = self.web.with(&self.name, |crawl| {
            records::sitemap_urls(crawl, snapshot, &host)
        });

        let path = format!("{JOBS}/{}/sitemap", self.id);
        let summary = json!({"site": format!("http://{host}/"), "urls": expected.len()});
        let file = self
            .client
            .get(format!("{path}/sitemap.xml{query}"))
            .await?;
        expect_sitemap("answers", file, &expected)?;
        self.client
            .get(format!("{path}{query}"))
            .await?
            .expect(Ok(summary))?;

        let public = format!("/sitemaps/{}/sitemap.xml", self.id);
        if !self
            .web
            .with(&self.name, |crawl| crawl.site.options.publish_sitemap)
        {
            return self
                .client
                .get(public)
                .await?
                .expect(Err(ProblemKind::NotFound))
                .map(drop);
        }
        // The public file comes from a node's own replica, which may lag.
        if query.is_empty() && self.web.state().calm_since.is_some() {
            self.client.world.sleep(Duration::from_secs(1)).await;
            expect_sitemap("answers", self.client.get(public).await?, &expected)?;
        }
        Ok(())
    }
}

fn expect_sitemap(
    property: &'static str,
    response: Response,
    expected: &BTreeSet<&str>,
) -> Checked {
    if expected.is_empty() {
        return response.expect(Err(ProblemKind::NotFound)).map(drop);
    }
    let request = response.request.clone();
    // A sitemap without pages has no file.
    let body = match response.result {
        Err(ProblemKind::NotFound) => Value::Null,
        _ => response.body()?,
    };
    let entries = body.as_str().unwrap_or_default().split("<loc>").skip(1);
    let mut listed = Vec::from_iter(entries.filter_map(|entry| entry.split('<').next()));
    listed.sort_unstable();
    expect_equal(
        property,
        request,
        Vec::from_iter(expected.iter().copied()),
        listed,
    )
}
