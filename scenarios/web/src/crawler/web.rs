//! The simulated web. One machine serves all hosts, and checks each request as it arrives.

use super::{
    generate::shared_robots,
    model::{Access, Prediction, predict},
    politeness::{HostLog, Request as Logged},
    robots::Robots,
    site::{Reply, SHARED_HOST, Site, split},
};
use holdfast_api::{Handler, ReplyBody};
use holdfast_harness::expect::{Checked, require};
use holdfast_harness::mock;
use holdfast_host::{BoxFuture, Host};
use holdfast_sim::{check::Violation, full::World, plan::Action};
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The time after a pause or deletion in which requests may still arrive: without faults, and from a deposed leader.
const STOP_DELAY: Duration = Duration::from_secs(1);
const STOP_DELAY_WITH_FAULTS: Duration = Duration::from_secs(8);
/// Marks the responses of a site that is down.
pub(super) const OUTAGE_HEADER: &str = "x-outage";

/// A site, and what is known about the job that crawls it.
pub(super) struct Crawl {
    pub site: Site,
    pub prediction: Prediction,
    /// The arrival time and response status of each request, by URL.
    pub requests: BTreeMap<String, Vec<(Duration, u16)>>,
    /// The URLs that were seen recorded, and that the job has no reason to fetch again.
    pub finished: BTreeSet<String>,
    /// The time at which the job's pause or deletion was acknowledged.
    pub stopped_at: Option<Duration>,
    /// The status of every response except robots.txt, while the site is down.
    pub outage: Option<u16>,
}

#[derive(Default)]
pub(super) struct State {
    /// By the name of the site.
    pub crawls: BTreeMap<String, Crawl>,
    /// The time from which faults have no more effect, once it has come.
    pub calm_since: Option<Duration>,
    /// The name of the site on each host, except the shared one.
    owners: BTreeMap<String, String>,
    logs: BTreeMap<String, HostLog>,
}

pub(super) struct Web {
    pub world: World,
    address: IpAddr,
    /// The longest time by which one wake-up of a node's task may be late.
    task_delay: Duration,
    state: Mutex<State>,
}

impl Web {
    /// Starts the machine that serves all hosts.
    pub fn start(world: &World) -> Arc<Web> {
        let number = world.next_number();
        let events = world.events();
        let task_delays = events.iter().filter_map(|event| match event.action {
            Action::SlowTasks { max_ns, .. } => Some(Duration::from_nanos(max_ns)),
            _ => None,
        });
        let web = Arc::new(Web {
            task_delay: task_delays.max().unwrap_or_default(),
            world: world.clone(),
            address: World::ip(number),
            state: Mutex::default(),
        });
        world.links(|links| links.steady(number, 5_000_000));
        world.add_name(SHARED_HOST, vec![web.address]);

        let own = web.clone();
        drop(world.client("web", move |host| {
            let handler = WebHandler {
                web: own,
                host: host.clone(),
            };
            mock::serve(host, Arc::new(handler))
        }));
        web
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    pub fn with<T>(&self, site: &str, access: impl FnOnce(&mut Crawl) -> T) -> T {
        access(
            self.state()
                .crawls
                .get_mut(site)
                .expect("the site was published"),
        )
    }

    pub fn publish(&self, site: Site) {
        let mut state = self.state();
        for host in site.hosts.keys().filter(|host| *host != SHARED_HOST) {
            self.world.add_name(host, vec![self.address]);
            state.owners.insert(host.clone(), site.name.clone());
        }
        let crawl = Crawl {
            prediction: predict(&site),
            requests: BTreeMap::new(),
            finished: BTreeSet::new(),
            stopped_at: None,
            outage: None,
            site,
        };
        state.crawls.insert(crawl.site.name.clone(), crawl);
    }

    /// Checks and logs a request. Returns the response and the time that it takes.
    fn serve(&self, url: &str, headers: &HeaderMap, client: IpAddr) -> Checked<(Reply, Duration)> {
        let (host, path) = split(url);
        let now = self.world.now();
        let state = &mut *self.state();
        // These requests cannot be attributed to a job.
        match (host, path) {
            (SHARED_HOST, "/robots.txt") => {
                return Ok((robots_reply(&shared_robots(), path, 1), Duration::ZERO));
            }
            (SHARED_HOST, "/sitemap.xml") => return Ok((Reply::empty(404), Duration::ZERO)),
            _ => {}
        }
        let owner = state
            .owners
            .get(host)
            .map(String::as_str)
            .or(path.split('/').nth(1));
        let Some(crawl) = owner.and_then(|owner| state.crawls.get_mut(owner)) else {
            return Err(Violation::new(
                "scope",
                format!("expected no request for {url}, which no job links to, got one"),
            ));
        };

        let is_robots = path.starts_with("/robots");
        let is_calm = state.calm_since.is_some();
        crawl.check_running(
            url,
            now,
            if is_calm {
                STOP_DELAY
            } else {
                STOP_DELAY_WITH_FAULTS
            },
        )?;
        let earlier = crawl.requests.get(url).map_or(0, Vec::len);
        let reply = if is_robots {
            require(crawl.prediction.hosts.contains(host), "scope", || {
                format!(
                    "expected no request to {host}, which has no URL that the job follows, got {url}"
                )
            })?;
            robots_reply(&crawl.site.hosts[host], path, earlier)
        } else {
            crawl.check_expected(url)?;
            match crawl.outage {
                Some(status) => Reply::empty(status).with(OUTAGE_HEADER, status),
                None => crawl.reply(url, headers, earlier),
            }
        };
        crawl
            .requests
            .entry(url.to_owned())
            .or_default()
            .push((now, reply.status));

        let options = &crawl.site.options;
        let request = Logged {
            url: url.to_owned(),
            client,
            at: now,
            responded_at: now + crawl.site.latency,
            is_robots,
            own_delay: options.own_delay(),
            delay: options.delay_for(crawl.site.hosts[host].crawl_delay()),
        };
        let log = state.logs.entry(host.to_owned()).or_default();
        if log.last_client().is_some_and(|last| last != client) {
            self.world.mark("another-node-took-over");
        }
        log.admit(request, &reply, state.calm_since, self.task_delay)?;
        if reply.status == 304 {
            self.world.mark("revisit-not-modified");
        } else if !is_robots
            && crawl.requests[url]
                .iter()
                .filter(|(_, status)| *status == 200)
                .count()
                > 1
        {
            self.world.mark("request-repeated");
        }
        Ok((reply, crawl.site.latency))
    }
}

impl Crawl {
    fn check_running(&self, url: &str, now: Duration, tolerance: Duration) -> Checked {
        let stopped_for = self.stopped_at.map_or(Duration::ZERO, |at| now - at);
        require(stopped_for <= tolerance, "scope", || {
            format!(
                "expected no request from a job that was stopped {stopped_for:?} ago, got {url}"
            )
        })
    }

    fn check_expected(&self, url: &str) -> Checked {
        let Some(visit) = self.prediction.visits.get(url) else {
            let property = if url.contains("/calendar/") {
                "bounded"
            } else {
                "scope"
            };
            let options = self.site.options.request(&self.site.start_urls);
            let message = format!(
                "expected no request for {url}, which the job must not follow, got one; the job is {options}"
            );
            return Err(Violation::new(property, message));
        };

        let host = split(url).0;
        let robots = &self.site.hosts[host];
        require(visit.access == Access::Allowed, "robots-obeyed", || {
            format!(
                "expected no request for {url}, got one; robots.txt is {} {:?}",
                robots.status,
                robots.text()
            )
        })?;
        let has_rules = host == SHARED_HOST
            || self
                .requests
                .contains_key(&format!("http://{host}/robots.txt"));
        require(
            has_rules || self.site.options.ignore_robots,
            "robots-obeyed",
            || format!("expected a request for robots.txt first, got {url}"),
        )?;
        require(!self.finished.contains(url), "fetched-once", || {
            format!("expected no request for {url}, which is already recorded, got another")
        })
    }

    fn reply(&mut self, url: &str, headers: &HeaderMap, earlier: usize) -> Reply {
        if let Some(page) = self.site.page_mut(url) {
            if earlier < page.outage.requests {
                let mut reply = Reply::empty(page.outage.status);
                let retry_after = page
                    .outage
                    .retry_after
                    .map(|delay| delay.as_secs().to_string());
                reply
                    .headers
                    .extend(retry_after.map(|seconds| ("retry-after", seconds)));
                return reply;
            }
            page.edition += u64::from(page.is_volatile);
        }

        let reply = self.site.reply(url);
        let is_met = |(condition, validator): (&str, &str)| {
            headers
                .get(condition)
                .is_some_and(|value| value.to_str().ok() == reply.header(validator))
        };
        let conditions = [
            ("if-none-match", "etag"),
            ("if-modified-since", "last-modified"),
        ];
        if conditions.into_iter().any(is_met) {
            Reply::empty(304)
        } else {
            reply
        }
    }
}

fn robots_reply(robots: &Robots, path: &str, earlier: usize) -> Reply {
    let hops = path
        .trim_matches(|letter: char| !letter.is_ascii_digit())
        .parse()
        .unwrap_or(0);
    if robots.is_flaky && hops == 0 && earlier == 0 {
        Reply::empty(503)
    } else if hops < robots.redirects {
        Reply::empty(302).with("location", format!("/robots-{}.txt", hops + 1))
    } else if robots.status == 200 {
        Reply::ok("text/plain", robots.text())
    } else {
        // The body of an error has no rules.
        let status = robots.status;
        Reply {
            status,
            ..Reply::ok("text/plain", "User-agent: *\nDisallow: /p\n")
        }
    }
}

struct WebHandler {
    web: Arc<Web>,
    host: Host,
}

impl Handler for WebHandler {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let host = request
                .headers()
                .get("host")
                .and_then(|host| host.to_str().ok());
            let url = format!("http://{}{}", host.unwrap_or_default(), request.uri());
            let served = self.web.serve(&url, request.headers(), remote.ip());
            let (reply, latency) = served.unwrap_or_else(|violation| {
                self.web.world.report(violation);
                (Reply::empty(400), Duration::ZERO)
            });
            self.host.sleep(latency).await;

            let mut response = Response::builder().status(reply.status);
            for (name, value) in reply.headers {
                response = response.header(name, value);
            }
            response
                .body(ReplyBody::full(reply.body))
                .expect("the headers are valid")
        })
    }
}
