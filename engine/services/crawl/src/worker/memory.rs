//! A job's cookies and page hashes, kept in memory. Losing them only costs requests.

use crate::rules::host_of;
use holdfast_host::UnixTime;
use holdfast_http::{CookieJar, Head};
use holdfast_web::sitemap::url_hash;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
};
use url::{Position, Url};

/// The maximum numbers of sites with cookies, and of remembered pages. Beyond them, all are forgotten.
const MAX_JARS: usize = 1_000;
const MAX_PAGES: usize = 1 << 18;

#[derive(Default)]
pub(super) struct Memory {
    /// The cookies of each host, with or without `www.`. Hosts share none, since there is no public suffix list.
    jars: Mutex<BTreeMap<String, CookieJar>>,
    /// A hash of the directory and the bytes of each page with links into a subdirectory.
    pages: Mutex<BTreeSet<u64>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}

fn site(url: &Url) -> &str {
    host_of(url.as_str()).trim_start_matches("www.")
}

impl Memory {
    /// Returns the `Cookie` header for a request.
    pub fn cookies(&self, url: &Url, now: UnixTime) -> Option<String> {
        lock(&self.jars).get(site(url))?.header(url, now)
    }

    pub fn store_cookies(&self, head: &Head, now: UnixTime) {
        if sets_cookie(head) {
            let (mut jars, site) = (lock(&self.jars), site(&head.url));
            if jars.len() >= MAX_JARS && !jars.contains_key(site) {
                jars.clear();
            }
            jars.entry(site.to_owned())
                .or_default()
                .store(&head.url, &head.headers, now);
        }
    }

    /// Remembers a page, and returns how many of the directories above it have a page with the same bytes.
    pub fn copies_above(&self, url: &Url, digest: u64) -> usize {
        let text = &url[..Position::AfterPath];
        let mut keys = (text.rmatch_indices('/')).map(|(end, _)| url_hash(&text[..end]) ^ digest);
        let mut pages = lock(&self.pages);
        if pages.len() >= MAX_PAGES {
            pages.clear();
        }
        pages.extend(keys.next());
        keys.filter(|key| pages.contains(key)).count()
    }
}

pub(super) fn sets_cookie(head: &Head) -> bool {
    head.headers.contains_key(http::header::SET_COOKIE)
}
