//! A job's cookies, page hashes and cached files, kept in memory. Losing them only costs requests.

use super::error::RobotsError;
use crate::rules::host_of;
use bytes::Bytes;
use holdfast_host::{Moment, UnixTime};
use holdfast_http::{CookieJar, Head, Response};
use holdfast_web::sitemap::url_hash;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use url::{Position, Url};

/// The maximum numbers of sites with cookies, and of remembered pages. Beyond them, all are forgotten.
const MAX_JARS: usize = 1_000;
const MAX_PAGES: usize = 1 << 18;
/// The limits of a [`Cache`], and the bytes that it counts for each entry's headers.
const CACHE_LIFETIME: Duration = Duration::from_secs(600);
const CACHE_BYTES: usize = 32 << 20;
const ENTRY_OVERHEAD: usize = 2 << 10;

#[derive(Default)]
pub(super) struct Memory {
    /// The cookies of each host, with or without `www.`. Hosts share none, since there is no public suffix list.
    jars: Mutex<BTreeMap<String, CookieJar>>,
    /// A hash of the directory and the bytes of each page with links into a subdirectory.
    pages: Mutex<BTreeSet<u64>>,
    /// The scripts and style sheets of rendered pages.
    pub files: Cache<Response>,
    /// The robots.txt of the other origins that those pages use, or the error from fetching it.
    pub robots: Cache<Result<Bytes, RobotsError>>,
    /// The time at which an outage was last confirmed, by origin and symptom.
    pub outages: Cache<Moment>,
    /// For each digest of a page's bytes, a hash of the first URL that had them.
    originals: Mutex<BTreeMap<u64, u64>>,
}

/// Values that expire. If it is full, all are forgotten.
pub(super) struct Cache<T>(Mutex<CacheState<T>>);

struct CacheState<T> {
    entries: BTreeMap<String, (Moment, T)>,
    bytes: usize,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Cache(Mutex::new(CacheState {
            entries: BTreeMap::new(),
            bytes: 0,
        }))
    }
}

impl<T: Clone> Cache<T> {
    pub fn get(&self, key: &str, now: Moment) -> Option<T> {
        let state = lock(&self.0);
        let (_, value) = state
            .entries
            .get(key)
            .filter(|(time, _)| now.since(*time) < CACHE_LIFETIME)?;
        Some(value.clone())
    }

    pub fn insert(&self, key: String, bytes: usize, value: T, now: Moment) {
        let mut state = lock(&self.0);
        let bytes = bytes + key.len() + ENTRY_OVERHEAD;
        if state.bytes + bytes > CACHE_BYTES {
            state.entries.clear();
            state.bytes = 0;
        }
        state.bytes += bytes;
        state.entries.insert(key, (now, value));
    }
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
            let mut jars = lock(&self.jars);
            let site = site(&head.url);
            if jars.len() >= MAX_JARS && !jars.contains_key(site) {
                jars.clear();
            }
            jars.entry(site.to_owned())
                .or_default()
                .store(&head.url, &head.headers, now);
        }
    }

    /// Remembers the digest of a page's bytes, and returns whether another URL had them first.
    pub fn is_copy(&self, url: &str, digest: u64) -> bool {
        let hash = url_hash(url);
        let mut originals = lock(&self.originals);
        if originals.len() >= MAX_PAGES {
            originals.clear();
        }
        *originals.entry(digest).or_insert(hash) != hash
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
