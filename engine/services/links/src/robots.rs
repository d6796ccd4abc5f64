use crate::command::MAX_URL_BYTES;
use holdfast_host::{BoxFuture, Host, Moment};
use holdfast_http::{
    BodyPolicy, Client, CookieJar, FetchError, Gate, GateError, Hop, Origin, Request,
};
use holdfast_planted::planted;
use holdfast_web::{Robots, robots::ProductToken, urls};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::sync::OnceCell;
use url::Url;

/// The cache lifetime of a robots.txt (RFC 9309, section 2.4).
const BELIEVED: Duration = Duration::from_secs(24 * 3600);
/// The cache lifetime of a failed fetch: just long enough for concurrent requests to share it.
const FAILURE_BELIEVED: Duration = Duration::from_millis(300);
/// The maximum number of hosts whose robots.txt is cached.
const MAX_ORIGINS: usize = 10_000;
/// The maximum bytes to read from a robots.txt (RFC 9309, section 2.5 requires at least 500 KiB).
const MAX_BYTES: u64 = 512 << 10;

/// The `name` of the gate error when robots.txt forbids a page.
pub(crate) const FORBIDDEN: &str = "robots";
/// The `name` of the gate error when robots.txt returns 429 or a server error, which disallows all URLs.
pub(crate) const UNAVAILABLE: &str = "robots_unavailable";
/// The `name` of the gate error when the host cannot be reached.
pub(crate) const UNREACHABLE: &str = "robots_unreachable";

/// The result of fetching a host's robots.txt.
#[derive(Clone, Debug)]
pub(crate) enum Rules {
    /// The host's rules.
    Available(Robots),
    /// The server returned an error, so all URLs are disallowed (section 2.3.1.4).
    Unavailable(u16),
    /// The request got no response.
    Failed(FetchError),
}

struct Entry {
    requested_at: Moment,
    rules: OnceCell<Rules>,
}

impl Entry {
    fn is_stale(&self, now: Moment) -> bool {
        let age = now.since(self.requested_at);
        match self.rules.get() {
            None => false,
            Some(Rules::Available(_)) => age > BELIEVED,
            Some(_) => age > FAILURE_BELIEVED,
        }
    }
}

/// A cache of robots.txt rules, fetched once per host.
pub(crate) struct RobotsCache {
    host: Host,
    client: Client,
    crawler: ProductToken,
    known: Mutex<BTreeMap<Origin, Arc<Entry>>>,
    takeovers: AtomicU32,
    /// Origins whose rules and crawl delay are ignored.
    open: BTreeSet<Origin>,
}

impl RobotsCache {
    pub fn new(client: &Client, crawler: ProductToken, open: BTreeSet<Origin>) -> Self {
        RobotsCache {
            host: client.host().clone(),
            client: client.clone(),
            crawler,
            known: Mutex::default(),
            takeovers: AtomicU32::new(0),
            open,
        }
    }

    /// Returns the rules for the host of `url`, and sets the client's request interval for that host to their crawl
    /// delay. `gap` applies to the request for robots.txt, if one is needed.
    pub async fn rules(&self, url: &Url, gap: Duration) -> Result<Rules, FetchError> {
        let origin = Origin::of(url)?;
        let entry = if planted!("robots-shared") {
            self.entry(&Origin::of(
                &Url::parse("http://all.example/").expect("a URL"),
            )?)
        } else {
            self.entry(&origin)
        };
        let rules = entry
            .rules
            .get_or_init(|| self.fetch(url, &origin, gap))
            .await;
        Ok(rules.clone())
    }

    /// Whether robots.txt is ignored for `url`.
    pub fn is_open(&self, url: &Url) -> bool {
        Origin::of(url).is_ok_and(|origin| self.open.contains(&origin))
    }

    /// Clears the cache, so that each robots.txt is fetched again.
    pub fn forget(&self) {
        self.takeovers.fetch_add(1, Ordering::Relaxed);
        self.known.lock().expect("nobody panics with it").clear();
    }

    fn entry(&self, origin: &Origin) -> Arc<Entry> {
        let now = self.host.now();
        let mut known = self.known.lock().expect("nobody panics with it");
        if let Some(entry) = known.get(origin)
            && !entry.is_stale(now)
        {
            return entry.clone();
        }
        if known.len() >= MAX_ORIGINS {
            let oldest = known.iter().min_by_key(|(_, entry)| entry.requested_at);
            if let Some(oldest) = oldest.map(|(origin, _)| origin.clone()) {
                known.remove(&oldest);
            }
        }
        let entry = Arc::new(Entry {
            requested_at: now,
            rules: OnceCell::new(),
        });
        known.insert(origin.clone(), entry.clone());
        entry
    }

    async fn fetch(&self, url: &Url, origin: &Origin, gap: Duration) -> Rules {
        let first = if planted!("gap-of-the-first-job") {
            gap
        } else {
            Duration::ZERO
        };
        let _ = self.client.set_gap(origin, first);
        let mut robots = url.clone();
        robots.set_path("/robots.txt");
        robots.set_query(None);
        robots.set_fragment(None);
        let request = Request::get(robots);
        let fetched = self
            .client
            .fetch(&request, &IntervalGate(gap), &|_| BodyPolicy::Prefix {
                max: MAX_BYTES,
            })
            .await;
        let rules = match fetched.outcome {
            Ok(response) => {
                let status = response.head.status.as_u16();
                match status {
                    429 | 500.. => Rules::Unavailable(status),
                    _ => Rules::Available(Robots::for_status(
                        Some(status),
                        &response.body,
                        &self.crawler,
                    )),
                }
            }
            // The host responded, and a broken redirect disallows nothing.
            Err(
                FetchError::TooManyRedirects { .. }
                | FetchError::RedirectLoop { .. }
                | FetchError::BadRedirect { .. }
                | FetchError::RedirectScheme { .. },
            ) => Rules::Available(Robots::allow_all()),
            Err(error) => Rules::Failed(error),
        };
        let is_forgotten =
            planted!("delay-forgotten") && self.takeovers.load(Ordering::Relaxed) > 1;
        if let Rules::Available(robots) = &rules
            && !is_forgotten
            && !self.open.contains(origin)
            && let Some(delay) = robots.crawl_delay()
        {
            let delay = Duration::from_secs_f64(delay.clamp(0.0, 3600.0));
            let _ = self.client.set_gap(origin, delay.max(first));
        }
        rules
    }
}

/// A gate that admits every request, at the given minimum interval.
struct IntervalGate(Duration);

impl Gate for IntervalGate {
    fn admit<'a>(&'a self, _hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn gap(&self) -> Duration {
        self.0
    }
}

/// A gate that admits what robots.txt allows, at the interval that it and the job require.
pub(crate) struct RobotsGate<'a> {
    pub robots: &'a RobotsCache,
    pub gap: Duration,
    /// The error, if the last hop's host could not be reached.
    pub failure: Mutex<Option<FetchError>>,
    /// Whether to stop at a redirect whose destination can be a separate target.
    pub delegates_redirects: bool,
    /// The destination of a redirect that was not followed.
    pub onward: Mutex<Option<Url>>,
}

impl Gate for RobotsGate<'_> {
    fn gap(&self) -> Duration {
        if planted!("gap-of-the-first-job") {
            Duration::ZERO
        } else {
            self.gap
        }
    }

    fn admit<'a>(&'a self, hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(async move {
            if hop.as_str().len() > MAX_URL_BYTES {
                return Err(GateError {
                    name: FORBIDDEN,
                    detail: "the URL is too long".into(),
                });
            }
            match self.robots.rules(hop, self.gap).await {
                Ok(Rules::Available(_) | Rules::Unavailable(_)) if self.robots.is_open(hop) => {
                    Ok(())
                }
                Ok(Rules::Available(robots)) if robots.allows(urls::path_and_query(hop)) => Ok(()),
                Ok(Rules::Available(_)) => Err(GateError {
                    name: FORBIDDEN,
                    detail: "disallowed by robots.txt".into(),
                }),
                Ok(Rules::Unavailable(status)) => Err(GateError {
                    name: UNAVAILABLE,
                    detail: format!(
                        "robots.txt returned status {status}, which disallows all URLs"
                    ),
                }),
                Ok(Rules::Failed(error)) | Err(error) => {
                    let rejection = GateError {
                        name: UNREACHABLE,
                        detail: error.to_string(),
                    };
                    *self.failure.lock().expect("nobody panics with it") = Some(error);
                    Err(rejection)
                }
            }
        })
    }

    /// Whether to follow a redirect within this request: cookies may change the response, and a destination with the
    /// same key is the same target.
    fn follows(&self, hop: &Hop, cookies: &CookieJar) -> bool {
        let Some(target) = &hop.target else {
            return true;
        };
        let is_other = urls::key(target) != urls::key(&hop.url);
        let is_fit = target.as_str().len() <= MAX_URL_BYTES;
        // A fragment in `Location` is only known to the task that follows the redirect (RFC 9110, section 10.2.2).
        let has_fragment = hop.location.contains('#');
        if !self.delegates_redirects
            || has_fragment
            || !cookies.cookies().is_empty()
            || !is_other
            || !is_fit
        {
            return true;
        }
        *self.onward.lock().expect("nobody panics with it") = Some(target.clone());
        false
    }
}
