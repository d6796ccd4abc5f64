//! Checks targets by running the tasks in the service's outbox.

use crate::{
    Choice, Redirect, Timings, Verdict,
    classify::{self, Classification, is_html},
    collect::LinkCollector,
    command::{Checked, Onward, Task, authority},
    probe::{Probes, Soft404},
    redirects::RECOVERED,
    robots::{RobotsCache, RobotsGate, Rules, UNREACHABLE},
    service::retry_delay,
    start_credentials::StartCredentials,
    userinfo,
};
use bytes::Bytes;
use holdfast_host::{BoxFuture, Host};
use holdfast_http::{BodyPolicy, Client, FetchError, Fetched, Head, Origin, Request, Response};
use holdfast_planted::planted;
use holdfast_tables::{Effect, End, Performer, TablesHandle};
use holdfast_web::{
    Fragments, Limits, LinkKind, charset, css, gzip, header, markdown, page, sitemap, urls,
};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use url::Url;

/// The maximum bytes to read from a page of the checked site.
const PAGE_BYTES: u64 = 32 << 20;
/// The maximum bytes to read from an external page, to find its anchors.
const OTHER_PAGE_BYTES: u64 = 4 << 20;
/// The maximum bytes to read from a sitemap or feed. sitemaps.org allows 50 MiB.
const XML_BYTES: u64 = sitemap::BYTE_LIMIT as u64 + 1;
/// The maximum number of links to read from one document.
const MAX_LINKS: usize = 100_000;
/// The page size in bytes from which parsing moves to a blocking thread.
const LARGE_PAGE: usize = 256 << 10;
/// The maximum encoded size of a page's anchor names, in bytes. Above it, they are treated as unknown.
const NAME_BYTES: usize = 128 << 10;
/// The maximum `Retry-After` to wait for. A longer one is treated as permanent throttling.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(120);
/// The same limit for pages of the checked site, whose links are lost if the page is not read.
const MAX_OWN_RETRY_AFTER: Duration = Duration::from_secs(15 * 60);
/// The minimum crawl delay that is reported.
const SLOW: Duration = Duration::from_secs(1);
/// The maximum backoff for a host after its first `Retry-After`, which may apply only to that request.
const FIRST_PUT_OFF: Duration = Duration::from_secs(1);
/// The maximum number of hosts whose `Retry-After` responses are tracked.
const MAX_STRIKES: usize = 10_000;
/// The number of extra retries, beyond the job's, after a `Retry-After`.
const THROTTLED_TRIES: u32 = 2;
/// The reason code for a start page whose robots.txt sets a long crawl delay.
pub(crate) const SLOWED: &str = "crawl_delay";
/// The reason of a page that works, but whose links a script creates.
pub(crate) const SCRIPTED: &str = "needs_javascript";
/// The reason code for an attempt that the server deferred with `Retry-After`.
const PUT_OFF: &str = "put_off";
/// The maximum length of a detail message, in characters.
const MAX_DETAIL: usize = 300;
/// The delay before a failed read of the tables is retried.
const READ_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Checks targets, using one HTTP client and one robots.txt cache.
pub(crate) struct Checker {
    host: Host,
    client: Client,
    tables: TablesHandle,
    robots: RobotsCache,
    probes: Probes,
    choice: Choice,
    /// The number of consecutive requests that each host has deferred with `Retry-After`.
    strikes: Mutex<BTreeMap<Origin, u32>>,
}

/// The service's [`Performer`].
pub(crate) struct CheckPerformer(pub Arc<Checker>);

impl Performer for CheckPerformer {
    fn service(&self) -> &'static str {
        "links"
    }

    fn perform(&self, effect: Effect) -> BoxFuture<'static, End> {
        let checker = self.0.clone();
        Box::pin(async move { checker.check(effect).await })
    }

    fn takes_over(&self) {
        // Another node may have just contacted these hosts. Refetch robots.txt, so that the request interval applies
        // from then on.
        self.0.robots.forget();
    }
}

impl Checker {
    pub fn new(
        client: Client,
        tables: TablesHandle,
        robots: RobotsCache,
        probes: Probes,
        choice: Choice,
    ) -> Self {
        Checker {
            host: client.host().clone(),
            client,
            tables,
            robots,
            probes,
            choice,
            strikes: Mutex::default(),
        }
    }

    async fn check(&self, effect: Effect) -> End {
        let Ok(task) = postcard::from_bytes::<Task>(&effect.payload) else {
            return End::Dead {
                reason: "cannot decode the task".into(),
            };
        };
        let Ok(url) = Url::parse(&task.url) else {
            return End::Dead {
                reason: "cannot parse the task's URL".into(),
            };
        };
        if let Some(page) = &task.referer
            && self.choice.leaves_out(&userinfo::without(&task.url), page)
        {
            let checked = Checked::unasked("excluded", "excluded from the check");
            return End::Done(encoded(&checked));
        }
        let began = self.host.now();
        let (fetched, classification, onward) = self.fetch(&task, &url).await;
        let put_off = self.put_off(&task, &effect, &fetched);
        if let Some(after) = put_off {
            return End::Retry {
                after,
                reason: PUT_OFF.into(),
            };
        }
        let is_final = is_put_off_for_good(&fetched);
        if classification.is_transient && !is_final && effect.attempts < task.retries {
            return End::Retry {
                after: retry_delay(&task, effect.attempts),
                reason: classification.reason,
            };
        }
        let may_add_targets = task.scope.is_some()
            || task.kind == LinkKind::Sitemap
            || !fetched.hops.is_empty()
            || onward.is_some();
        let credentials = if may_add_targets {
            self.start_credentials(task.job).await
        } else {
            StartCredentials::default()
        };
        let mut checked = self
            .read(&task, &url, fetched, classification, onward, &credentials)
            .await;
        if let Some(Onward::Unasked(next) | Onward::Followed(next)) = &mut checked.onward {
            credentials.add_to_text(next);
        }
        checked.attempts = effect.attempts + 1;
        let last = effect.last_reason;
        let is_good = matches!(checked.verdict, Verdict::Alive | Verdict::Moved);
        if is_good && !last.is_empty() && last != PUT_OFF {
            checked.verdict = Verdict::Flaky;
            checked.reason = RECOVERED.into();
            checked.detail = format!("succeeded on retry; the previous attempt failed: {last}");
        }
        if planted!("password-in-detail") && checked.verdict == Verdict::Dead {
            checked.detail = format!("cannot fetch {url}");
        }
        if planted!("unchecked-reported-alive") && checked.verdict == Verdict::Unverifiable {
            checked.verdict = Verdict::Alive;
        }
        if planted!("script-page-read") && checked.reason == SCRIPTED {
            checked.reason.clear();
        }
        checked.timings.total_ms = millis(self.host.now().since(began));
        End::Done(encoded(&checked))
    }

    /// Reads a job's credentials. It retries here, because a failed attempt of the task would count against the link.
    async fn start_credentials(&self, job: i64) -> StartCredentials {
        loop {
            match StartCredentials::read(&self.tables, job).await {
                Ok(credentials) => return credentials,
                Err(error) => tracing::debug!(%error, job, "cannot read the start URLs"),
            }
            self.host.sleep(READ_RETRY_DELAY).await;
        }
    }

    /// Fetches the target and classifies the outcome without parsing the body. Also returns the redirect destination,
    /// if it was not requested.
    async fn fetch(&self, task: &Task, url: &Url) -> (Fetched, Classification, Option<Url>) {
        // URL credentials apply to the whole redirect chain, but must not pass to another target.
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        let gate = RobotsGate {
            delegates_redirects: !task.follow && !has_credentials,
            ..self.gate(task)
        };
        let mut request = Request::get(url.clone());
        if let Some(referer) = &task.referer
            // RFC 9110, section 10.1.3.
            && (url.scheme() == "https" || !referer.starts_with("https:"))
            && let Ok(with_referer) = request
                .clone()
                .header("Referer", &self.referer(referer))
        {
            request = with_referer;
        }
        let needs_body = task.scope.is_some();
        let may_be_list = task.kind == LinkKind::Sitemap || task.referer.is_none();
        let choose = move |head: &Head| body_policy(head, needs_body, may_be_list);
        let fetched = self.client.fetch(&request, &gate, &choose).await;
        let failure = gate.failure.lock().expect("nobody panics with it").take();
        let onward = gate.onward.lock().expect("nobody panics with it").take();
        let classification = match &fetched.outcome {
            Ok(_) if onward.is_some() => Classification::new(Verdict::Alive, "ok", ""),
            Ok(response) => match response.head.status.as_u16() {
                status if self.choice.accepts(status) => Classification::new(
                    Verdict::Alive,
                    "accepted",
                    format!("status {status} is configured as accepted"),
                ),
                _ if is_own_link(task, &response.head.url) => {
                    classify::own_response(&response.head)
                }
                status => classify::status(status),
            },
            Err(FetchError::NotAdmitted(rejection)) if rejection.name == UNREACHABLE => {
                // If the request for robots.txt cannot reach the host, neither can one for the page.
                classify::failure(&failure.expect("the gate kept it"))
            }
            Err(error) => classify::failure(error),
        };
        (fetched, classification, onward)
    }

    fn referer<'a>(&self, page: &'a str) -> Cow<'a, str> {
        if planted!("password-in-referer") {
            return page.into();
        }
        userinfo::without(page)
    }

    /// Applies the server's `Retry-After`, and returns the delay if a retry is worthwhile.
    fn put_off(&self, task: &Task, effect: &Effect, fetched: &Fetched) -> Option<Duration> {
        let Ok(response) = &fetched.outcome else {
            return None;
        };
        let origin = Origin::of(&response.head.url).ok()?;
        let status = response.head.status.as_u16();
        if !matches!(status, 429 | 503) {
            self.strikes().remove(&origin);
            return None;
        }
        if planted!("retry-after-ignored") {
            return None;
        }
        let after = holdfast_http::retry_after(&response.head.headers, self.host.unix_time())?;
        let longest = match task.scope {
            Some(_) => MAX_OWN_RETRY_AFTER,
            None => MAX_RETRY_AFTER,
        };
        let pause = match self.strike(&origin) {
            1 => after.min(FIRST_PUT_OFF),
            _ => after.min(longest),
        };
        let until = self.host.now().saturating_add(pause);
        let _ = self.client.block_until(&origin, until);
        let tries = task.retries + THROTTLED_TRIES;
        let is_worth = task.retries > 0 && effect.attempts < tries && after <= longest;
        is_worth.then_some(after)
    }

    fn strikes(&self) -> MutexGuard<'_, BTreeMap<Origin, u32>> {
        self.strikes.lock().expect("nobody panics with it")
    }

    /// Counts a deferred request, and returns the host's number of consecutive deferrals.
    fn strike(&self, origin: &Origin) -> u32 {
        let mut strikes = self.strikes();
        if strikes.len() >= MAX_STRIKES && !strikes.contains_key(origin) {
            strikes.pop_first();
        }
        let count = strikes.entry(origin.clone()).or_default();
        *count += 1;
        *count
    }

    /// Builds the result from the response, parsing its body if needed.
    async fn read(
        &self,
        task: &Task,
        url: &Url,
        fetched: Fetched,
        classification: Classification,
        onward: Option<Url>,
        credentials: &StartCredentials,
    ) -> Checked {
        let redirects = redirects(&fetched);
        let is_put_off = is_put_off_for_good(&fetched);
        let mut checked = Checked {
            verdict: if is_put_off {
                Verdict::Throttled
            } else {
                classification.verdict
            },
            reason: classification.reason,
            detail: classification.detail.chars().take(MAX_DETAIL).collect(),
            status: None,
            final_url: (!redirects.is_empty()).then(|| without_fragment(&fetched.url)),
            timings: timings(&fetched),
            redirects,
            attempts: 1,
            names: None,
            is_page: false,
            links: Vec::new(),
            left_out: 0,
            onward: onward
                .as_ref()
                .map(|url| Onward::Unasked(without_fragment(url))),
        };
        let destination = onward.as_ref().unwrap_or(&fetched.url);
        if checked.verdict == Verdict::Alive
            && let Some(evidence) = self.classify_redirect(task, url, destination).await
        {
            evidence.mark(&mut checked);
            checked.final_url = Some(without_fragment(destination));
            // The destination may be a real page, whose links are checked under its own URL.
            let is_inside = task
                .scope
                .as_ref()
                .is_some_and(|scope| scope.contains(destination));
            checked.onward = is_inside.then(|| Onward::Followed(without_fragment(destination)));
            return checked;
        }
        if checked.onward.is_some() {
            return checked;
        }
        let response = match fetched.outcome {
            Ok(response) => response,
            Err(_) => return checked,
        };
        checked.status = Some(response.head.status.as_u16());
        let permanent = fetched.hops.iter().take_while(|hop| hop.is_permanent);
        if checked.verdict == Verdict::Alive
            && let Some(new) = permanent.last().and_then(|hop| hop.target.as_ref())
        {
            checked = checked.moved_to(&without_fragment(new));
        }
        if !matches!(checked.verdict, Verdict::Alive | Verdict::Moved) {
            return checked;
        }
        let mut document = without_fragment_url(&fetched.url);
        userinfo::share(url, &mut document);
        let is_start = task.referer.is_none();
        let is_inside = task
            .scope
            .as_ref()
            .is_some_and(|scope| is_start || scope.contains(&document));
        let mut collector = LinkCollector::new(&self.choice, &document, credentials);
        if is_start {
            self.read_robots(task, &document, &mut checked, &mut collector)
                .await;
        }
        if fetched.hops.is_empty() || is_same(url, &document) {
            self.take_in(
                task,
                response,
                &document,
                is_inside,
                &mut checked,
                &mut collector,
            )
            .await;
        } else {
            if is_inside {
                // The destination's links are attributed to it as a separate target.
                checked.onward = Some(Onward::Followed(document.as_str().to_owned()));
            }
            self.take_names(&response, &document, &mut checked).await;
        }
        if fetched.hops.iter().any(|hop| hop.location.contains('#')) {
            // The last fragment in a redirect overrides the link's fragment.
            checked.names = None;
        }
        checked.left_out = collector.left_out;
        checked.links = collector.links;
        checked
    }

    /// Adds the sitemaps that robots.txt lists for a start page, and notes a long crawl delay.
    async fn read_robots(
        &self,
        task: &Task,
        document: &Url,
        checked: &mut Checked,
        collector: &mut LinkCollector<'_>,
    ) {
        let Ok(Rules::Available(robots)) = self.robots.rules(document, Duration::ZERO).await else {
            return;
        };
        if task.sitemaps {
            for text in robots.sitemaps() {
                collector.add_sitemap(text);
            }
        }

        let delay = Duration::from_secs_f64(robots.crawl_delay().unwrap_or(0.0).clamp(0.0, 3600.0));
        if checked.verdict == Verdict::Alive && delay >= SLOW && !self.robots.is_open(document) {
            checked.reason = SLOWED.into();
            let seconds = delay.as_secs_f64();
            checked.detail = format!("robots.txt requires {seconds} s between requests");
        }
    }

    async fn take_names(&self, response: &Response, document: &Url, checked: &mut Checked) {
        if is_html(&response.head) && !response.is_truncated {
            let page = self.parse(response, document, false).await;
            checked.names = names(&page.fragments);
        }
    }

    /// Processes a document that was requested by its own URL.
    async fn take_in(
        &self,
        task: &Task,
        response: Response,
        document: &Url,
        is_inside: bool,
        checked: &mut Checked,
        collector: &mut LinkCollector<'_>,
    ) {
        let limits = limits();
        let media = response.head.media_type();
        let content_type = header_text(&response.head, "content-type");
        if is_list(task, &media, &response.body) {
            // A sitemap on another host is trusted if the site refers to it.
            if is_inside || task.kind == LinkKind::Sitemap {
                checked.is_page = task.referer.is_none();
                self.take_list(response, content_type, document, collector)
                    .await;
            }
            return;
        }
        if is_html(&response.head) {
            // Fingerprints are only needed for hosts that return 200 for every path.
            let fingerprints = self.is_catch_all(document, task).await;
            let page = self.parse(&response, document, fingerprints).await;
            if fingerprints
                && let Some(fingerprint) = page.fingerprint
                && let Some(evidence) = self.classify_page(document, fingerprint, task).await
            {
                evidence.mark(checked);
                // A suspicion does not keep a start page from being read.
                if evidence == Soft404::Confirmed || task.referer.is_some() {
                    return;
                }
            }
            if !response.is_truncated {
                checked.names = names(&page.fragments);
            }
            if is_inside {
                checked.is_page = true;
                let has_links = page.links.iter().any(|link| link.element == "a");
                if page.is_shell && !has_links && checked.verdict == Verdict::Alive {
                    checked.reason = SCRIPTED.into();
                    checked.detail =
                        "a script builds the page, so its links were not checked".into();
                }
                collector.count_cut(response.is_truncated, &page.problems);
                for link in &page.links {
                    collector.add(link);
                }
            }
        } else if is_inside && media == "text/css" {
            let text = charset::decode_css(&response.body, content_type.as_deref());
            let style = css::parse(&text.text, document, &limits);
            collector.count_cut(response.is_truncated, &style.problems);
            for link in &style.links {
                collector.add(link);
            }
        }
        if is_inside {
            let mut ordinal = collector.next_ordinal();
            for value in response.head.headers.get_all("link") {
                let value = value.to_str().unwrap_or("");
                for link in header::links(value, document, ordinal, &limits) {
                    ordinal = link.ordinal + 1;
                    collector.add(&link);
                }
            }
            if let Some(value) = header_text(&response.head, "refresh")
                && let Some(link) = header::refresh_link(&value, document, ordinal, &limits)
            {
                collector.add(&link);
            }
        }
    }

    /// Collects the links of a sitemap or feed.
    async fn take_list(
        &self,
        response: Response,
        content_type: Option<String>,
        document: &Url,
        collector: &mut LinkCollector<'_>,
    ) {
        let at = document.clone();
        let is_truncated = response.is_truncated;
        let read = move || {
            let (text, is_cut) = gzip::unzipped(&response.body, XML_BYTES);
            (
                sitemap::read(&text, content_type.as_deref(), &at, &limits()),
                is_cut,
            )
        };
        let (map, is_cut) = self.host.blocking(move |_| read()).await;
        collector.count_cut(is_truncated || is_cut, &map.problems);
        for entry in &map.entries {
            collector.add(&entry.link);
        }
    }

    async fn parse(&self, response: &Response, document: &Url, fingerprint: bool) -> page::Page {
        let content_type = header_text(&response.head, "content-type");
        let body: Bytes = response.body.clone();
        let options = page::Options {
            limits: limits(),
            fingerprint,
        };
        if body.len() < LARGE_PAGE {
            return page::read(&body, content_type.as_deref(), document, &options);
        }
        let document = document.clone();
        self.host
            .blocking(move |_| page::read(&body, content_type.as_deref(), &document, &options))
            .await
    }

    async fn is_catch_all(&self, document: &Url, task: &Task) -> bool {
        let gate = self.gate(task);
        self.probes
            .is_catch_all(&self.client, &gate, document)
            .await
    }

    async fn classify_page(
        &self,
        document: &Url,
        fingerprint: holdfast_web::soft404::Fingerprint,
        task: &Task,
    ) -> Option<Soft404> {
        let gate = self.gate(task);
        self.probes
            .classify_page(&self.client, &gate, document, fingerprint)
            .await
    }

    async fn classify_redirect(&self, task: &Task, from: &Url, to: &Url) -> Option<Soft404> {
        // The destination of a start page is a start page.
        if task.referer.is_none() || is_same(from, to) {
            return None;
        }
        let gate = self.gate(task);
        self.probes
            .classify_redirect(&self.client, &gate, from, to)
            .await
    }

    fn gate(&self, task: &Task) -> RobotsGate<'_> {
        RobotsGate {
            robots: &self.robots,
            gap: Duration::from_millis(task.gap_ms),
            failure: Mutex::new(None),
            delegates_redirects: false,
            onward: Mutex::new(None),
        }
    }
}

/// Whether `url` is on the checked site, and was found on one of its pages.
fn is_own_link(task: &Task, url: &Url) -> bool {
    let Some(Ok(page)) = task.referer.as_deref().map(Url::parse) else {
        return false;
    };
    authority(&page) == authority(url)
        || task.scope.as_ref().is_some_and(|scope| scope.contains(url))
}

/// Whether the response is a 429 or 503 with `Retry-After`. This is final once the delay is too long or the retries are
/// exhausted.
fn is_put_off_for_good(fetched: &Fetched) -> bool {
    fetched.outcome.as_ref().is_ok_and(|response| {
        matches!(response.head.status.as_u16(), 429 | 503)
            && response.head.headers.contains_key("retry-after")
    })
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

fn header_text(head: &Head, name: &str) -> Option<String> {
    let value = head.headers.get(name)?;
    value.to_str().ok().map(str::to_owned)
}

fn is_xml(media: &str) -> bool {
    matches!(media, "application/xml" | "text/xml") || media.ends_with("+xml")
}

fn encoded(checked: &Checked) -> Bytes {
    let result = postcard::to_vec(checked).expect("plain data encodes");
    result.into()
}

fn limits() -> Limits {
    Limits {
        links: MAX_LINKS,
        ..Limits::default()
    }
}

/// Whether a body is a sitemap or feed, whatever its media type.
fn is_list(task: &Task, media: &str, body: &[u8]) -> bool {
    let start = &body[..body.len().min(512)];
    let has = |name: &[u8]| start.windows(name.len()).any(|part| part == name);
    match media {
        "image/svg+xml" | "application/xhtml+xml" => false,
        "text/html" => has(b"<urlset") || has(b"<sitemapindex"),
        _ if task.kind == LinkKind::Sitemap || is_xml(media) => true,
        // A start URL may be a list of URLs.
        _ if task.referer.is_none() => {
            start.starts_with(&gzip::MAGIC) || start.starts_with(b"http") || has(b"<urlset")
        }
        _ => false,
    }
}

/// Whether a list of URLs may have this media type.
fn is_packed(media: &str) -> bool {
    matches!(
        media,
        "text/plain" | "application/gzip" | "application/x-gzip" | "application/octet-stream"
    )
}

/// Decides how much of a body to read. Bodies without links, such as images, are discarded.
fn body_policy(head: &Head, needs_body: bool, may_be_list: bool) -> BodyPolicy {
    let media = head.media_type();
    if !head.status.is_success() {
        return BodyPolicy::Discard;
    }
    let max = match media.as_str() {
        "image/svg+xml" => return BodyPolicy::Discard,
        _ if is_html(head) && !needs_body && !may_be_list => OTHER_PAGE_BYTES,
        _ if is_html(head) => PAGE_BYTES,
        media if is_packed(media) && may_be_list => XML_BYTES,
        _ if !needs_body && !may_be_list => return BodyPolicy::Discard,
        "text/css" => PAGE_BYTES,
        media if is_xml(media) => XML_BYTES,
        _ => return BodyPolicy::Discard,
    };
    BodyPolicy::Prefix { max }
}

fn redirects(fetched: &Fetched) -> Vec<Redirect> {
    let hop = |hop: &holdfast_http::Hop| Redirect {
        url: without_fragment(&hop.url),
        status: hop.status.as_u16(),
        to: match &hop.target {
            Some(target) => without_fragment(target),
            None => hop.location.chars().take(MAX_DETAIL).collect(),
        },
    };
    fetched.hops.iter().map(hop).collect()
}

fn timings(fetched: &Fetched) -> Timings {
    let mut timings = Timings::default();
    if let Ok(response) = &fetched.outcome {
        let parts = &response.timings;
        let before = [Some(parts.queue), parts.connect, parts.tls];
        timings.wait_ms = millis(before.into_iter().flatten().sum());
        timings.head_ms = millis(parts.head);
    }
    timings
}

fn without_fragment_url(url: &Url) -> Url {
    let mut url = url.clone();
    url.set_fragment(None);
    url
}

fn without_fragment(url: &Url) -> String {
    without_fragment_url(url).into()
}

fn is_same(left: &Url, other: &Url) -> bool {
    urls::key(left) == urls::key(other)
}

/// Returns a page's anchor names in sorted order, if they are complete and within the size limit.
fn names(fragments: &Fragments) -> Option<Vec<String>> {
    // Code hosts prefix the ids in rendered Markdown, and resolve fragments without the prefix in a script.
    let unprefixed = fragments
        .names()
        .filter_map(|name| name.strip_prefix(markdown::ID_PREFIX));
    let names: BTreeSet<&str> = fragments.names().chain(unprefixed).collect();
    let bytes: usize = names.iter().map(|name| name.len() + 2).sum();
    (!fragments.is_cut() && bytes <= NAME_BYTES)
        .then(|| names.into_iter().map(str::to_owned).collect())
}
