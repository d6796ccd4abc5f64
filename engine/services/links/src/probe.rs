//! Detects soft 404s by probing a host with a path that cannot exist.

use crate::{Verdict, classify::is_html, command::Checked};
use holdfast_http::{BodyPolicy, Client, Gate, Origin, Request};
use holdfast_web::{
    page,
    soft404::{Fingerprint, is_not_found_title},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::sync::OnceCell;
use url::Url;

/// The maximum number of hosts whose probe results are cached.
const MAX_ORIGINS: usize = 10_000;
/// The maximum bytes to read from a response.
const MAX_BYTES: u64 = 1 << 20;
/// The reason code for a page that may be a soft 404.
pub(crate) const SUSPECTED: &str = "suspected_soft_404";

/// The evidence that a page does not exist despite its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Soft404 {
    /// It is the host's response for nonexistent paths, and its title says "not found".
    Confirmed,
    /// It is the host's response for nonexistent paths, but may be a real page.
    Suspected,
}

impl Soft404 {
    /// Sets the verdict, reason and detail of a result.
    pub fn mark(self, checked: &mut Checked) {
        let (verdict, reason) = match self {
            Soft404::Confirmed => (Verdict::Soft404, "soft_404"),
            Soft404::Suspected => (Verdict::Unverifiable, SUSPECTED),
        };
        checked.verdict = verdict;
        checked.reason = reason.into();
        checked.detail = "the content matches the host's response for nonexistent pages".into();
    }
}

#[derive(Default)]
struct Host {
    /// The response for a nonexistent path, if its status was successful.
    bogus: OnceCell<Option<PageFeatures>>,
    /// Whether the front page has the same content, which indicates a single-page application.
    is_app: OnceCell<bool>,
}

/// The features of a page that are compared.
#[derive(Clone)]
struct PageFeatures {
    /// The page's URL after redirects.
    url: Url,
    fingerprint: Fingerprint,
    /// Whether the page is filled in by a script in the browser.
    is_shell: bool,
    /// Whether the title indicates a missing page.
    has_error_title: bool,
}

impl PageFeatures {
    /// Whether this is an error page. The shell of an application may have such a title for real routes too.
    fn is_error_page(&self) -> bool {
        self.has_error_title && !self.is_shell
    }
}

/// The word count below which a page may be an application shell.
const MIN_WORDS: u32 = 20;

/// The cache of probe results per host.
pub(crate) struct Probes {
    /// A path that does not exist on any site.
    path: String,
    known: Mutex<BTreeMap<Origin, Arc<Host>>>,
}

impl Probes {
    /// Creates the cache. `nonce` generates a path that no site serves deliberately.
    pub fn new(nonce: u64) -> Self {
        Probes {
            // The path contains no words, so that it cannot match a page's own words.
            path: format!("/{nonce:016x}"),
            known: Mutex::default(),
        }
    }

    fn host(&self, document: &Url) -> Option<Arc<Host>> {
        let origin = Origin::of(document).ok()?;
        let mut known = self.known.lock().expect("nobody panics with it");
        if known.len() >= MAX_ORIGINS && !known.contains_key(&origin) {
            known.pop_first();
        }
        Some(known.entry(origin).or_default().clone())
    }

    /// Whether the document's host returns 200 for a path that cannot exist.
    pub async fn is_catch_all(&self, client: &Client, gate: &dyn Gate, document: &Url) -> bool {
        self.bogus_page(client, gate, document).await.is_some()
    }

    async fn bogus_page(
        &self,
        client: &Client,
        gate: &dyn Gate,
        document: &Url,
    ) -> Option<PageFeatures> {
        let host = self.host(document)?;
        let probe = || fetch_page(client, gate, document, &self.path);
        host.bogus.get_or_init(probe).await.clone()
    }

    /// Whether `url` is the page to which the host redirects nonexistent paths.
    fn is_fallback(&self, bogus: &PageFeatures, url: &Url) -> bool {
        // A login page has the requested path in its query.
        let echoes_path = bogus
            .url
            .query()
            .is_some_and(|query| query.contains(&self.path[1..]));
        url.origin() == bogus.url.origin()
            && url.path() == bogus.url.path()
            && (echoes_path || url.query() == bogus.url.query())
    }

    /// Classifies a redirect within a host, by whether nonexistent paths lead to the same page.
    pub async fn classify_redirect(
        &self,
        client: &Client,
        gate: &dyn Gate,
        from: &Url,
        to: &Url,
    ) -> Option<Soft404> {
        // `/`, `/en` and `/en/index.html` are expected to lead to `/en/`.
        let directory = from
            .path()
            .rsplit_once("/index.")
            .map_or(from.path(), |(above, _)| above);
        if from.origin() != to.origin() || to.path().starts_with(directory) {
            return None;
        }

        let bogus = self.bogus_page(client, gate, from).await?;
        let evidence = if bogus.is_error_page() {
            Soft404::Confirmed
        } else {
            Soft404::Suspected
        };
        self.is_fallback(&bogus, to).then_some(evidence)
    }

    /// Classifies a page, by whether its fingerprint matches the host's response for nonexistent pages.
    pub async fn classify_page(
        &self,
        client: &Client,
        gate: &dyn Gate,
        document: &Url,
        found: Fingerprint,
    ) -> Option<Soft404> {
        let bogus = self.bogus_page(client, gate, document).await?;
        if document.path() == "/" || !found.is_near(bogus.fingerprint) {
            return None;
        }
        if bogus.is_error_page() {
            return Some(Soft404::Confirmed);
        }
        if self.is_fallback(&bogus, document) {
            return None;
        }
        // The shell of a single-page application has almost no words, or is recognisable as a shell. Any other text
        // page that is served for every path is suspected, even if it is the front page.
        let is_wordy = bogus.fingerprint.words >= MIN_WORDS && !bogus.is_shell;
        if bogus.has_error_title || is_wordy {
            return Some(Soft404::Suspected);
        }

        let host = self.host(document)?;
        let probe = async || {
            let front = self::fetch_page(client, gate, document, "/").await;
            front.is_some_and(|front| front.fingerprint.is_near(bogus.fingerprint))
        };
        let is_app = *host.is_app.get_or_init(probe).await;
        (!is_app).then_some(Soft404::Suspected)
    }
}

async fn fetch_page(
    client: &Client,
    gate: &dyn Gate,
    document: &Url,
    path: &str,
) -> Option<PageFeatures> {
    let mut url = document.clone();
    url.set_path(path);
    url.set_query(None);
    url.set_fragment(None);
    let fetched = client
        .fetch(&Request::get(url), gate, &|head| {
            if is_html(head) {
                BodyPolicy::Prefix { max: MAX_BYTES }
            } else {
                BodyPolicy::Discard
            }
        })
        .await;
    let response = fetched.outcome.ok()?;
    if !response.head.status.is_success() || !is_html(&response.head) {
        return None;
    }
    let content_type = response.head.headers.get("content-type");
    let content_type = content_type.and_then(|value| value.to_str().ok());
    let options = page::Options {
        fingerprint: true,
        ..page::Options::default()
    };
    let page = page::read(&response.body, content_type, &fetched.url, &options);
    Some(PageFeatures {
        url: fetched.url,
        fingerprint: page.fingerprint?,
        is_shell: page.is_shell,
        has_error_title: page.title.as_deref().is_some_and(is_not_found_title),
    })
}
