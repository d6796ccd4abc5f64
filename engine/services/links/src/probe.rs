//! Detects soft 404s by probing a host with a path that cannot exist.

use crate::perform::is_html;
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

#[derive(Default)]
struct Host {
    /// The response for a nonexistent path, if its status was successful.
    bogus: OnceCell<Option<Answer>>,
    /// Whether the front page has the same content, which indicates a single-page application.
    is_app: OnceCell<bool>,
}

/// The features of a page that are compared.
#[derive(Clone, Copy)]
struct Answer {
    fingerprint: Fingerprint,
    /// Whether the page is filled in by a script in the browser.
    is_shell: bool,
    /// Whether the title indicates a missing page.
    says_so: bool,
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
    pub async fn answers_everything(
        &self,
        client: &Client,
        gate: &dyn Gate,
        document: &Url,
    ) -> bool {
        self.answer(client, gate, document).await.is_some()
    }

    async fn answer(&self, client: &Client, gate: &dyn Gate, document: &Url) -> Option<Answer> {
        let host = self.host(document)?;
        let ask = || ask(client, gate, document, &self.path);
        *host.bogus.get_or_init(ask).await
    }

    /// Whether a page with this fingerprint matches the host's response for nonexistent pages.
    pub async fn is_soft_404(
        &self,
        client: &Client,
        gate: &dyn Gate,
        document: &Url,
        found: Fingerprint,
    ) -> bool {
        let Some(bogus) = self.answer(client, gate, document).await else {
            return false;
        };
        if document.path() == "/" || !found.is_near(bogus.fingerprint) {
            return false;
        }
        // The shell of a single-page application has almost no words, or is recognisable as a shell. Any other text
        // page that is served for every path is a soft 404, even if it is the front page.
        let is_wordy = bogus.fingerprint.words >= MIN_WORDS && !bogus.is_shell;
        if bogus.says_so || is_wordy {
            return true;
        }
        let Some(host) = self.host(document) else {
            return false;
        };
        let ask = async || {
            let front = self::ask(client, gate, document, "/").await;
            front.is_some_and(|front| front.fingerprint.is_near(bogus.fingerprint))
        };
        !*host.is_app.get_or_init(ask).await
    }
}

async fn ask(client: &Client, gate: &dyn Gate, document: &Url, path: &str) -> Option<Answer> {
    let mut url = document.clone();
    url.set_path(path);
    url.set_query(None);
    url.set_fragment(None);
    let fetched = client
        .fetch(&Request::get(url), gate, &|head| match is_html(head) {
            true => BodyPolicy::Prefix { max: MAX_BYTES },
            false => BodyPolicy::Discard,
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
    Some(Answer {
        fingerprint: page.fingerprint?,
        is_shell: page.is_shell,
        says_so: page.title.as_deref().is_some_and(is_not_found_title),
    })
}
