//! Recent searches, with their results grouped by hash.

use crate::{
    Error, Found, FoundSource, Gnutella, SearchStatus,
    names::printable,
    tasks::{lock, until},
};
use holdfast_gnutella::{Ending, SearchId, Sha1};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    net::SocketAddrV4,
    str::FromStr,
    sync::Mutex,
};
use tokio::sync::Notify;

/// Maximum number of searches kept.
const MAX_SEARCHES: usize = 32;
/// Maximum number of hits kept per search, and within a search per file and per address.
const MAX_HITS: usize = 4096;
const MAX_HITS_OF_FILE: usize = 64;
const MAX_HITS_OF_ADDRESS: usize = 512;

/// A host that advertises a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Source {
    pub address: SocketAddrV4,
    pub servent: [u8; 16],
    pub index: u32,
    pub name: String,
    pub size: u64,
    /// Whether it accepts direct connections. Otherwise a push is needed.
    pub is_reachable: bool,
}

impl Source {
    pub fn is_same_host(&self, other: &Source) -> bool {
        (self.address, self.servent) == (other.address, other.servent)
    }
}

/// A file's hash and optional name, parsed from a magnet link, a URN, or a hash in base32 or hex.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Magnet {
    /// The SHA-1.
    pub hash: Sha1,
    /// The `dn` of a magnet link.
    pub name: Option<String>,
}

impl FromStr for Magnet {
    type Err = Error;

    fn from_str(text: &str) -> Result<Magnet, Error> {
        let link = text
            .trim()
            .split_once('?')
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("magnet:"));
        // A link that was copied from a page's source has `&amp;`.
        let Some(query) = link.map(|(_, query)| query.replace("&amp;", "&")) else {
            let message = format!(
                "`{text:.80}` is not a valid SHA-1: expected 32 base32 characters, 40 hex digits, or a magnet link"
            );
            return Ok(Magnet {
                hash: text.trim().parse().map_err(|_| Error::Invalid(message))?,
                name: None,
            });
        };
        let values = |key: &'static str| {
            let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            let pairs = pairs.filter(move |(name, _)| {
                name.split('.')
                    .next()
                    .is_some_and(|name| name.eq_ignore_ascii_case(key))
            });
            pairs.map(|(_, value)| {
                percent_decode_str(&value.replace('+', " "))
                    .decode_utf8_lossy()
                    .into_owned()
            })
        };
        let message = "the magnet link has no `xt=urn:sha1:` or `xt=urn:bitprint:`; BitTorrent links cannot be used with Gnutella";
        let hash = values("xt").find_map(|urn| urn.parse().ok());
        Ok(Magnet {
            hash: hash.ok_or_else(|| Error::Invalid(message.to_owned()))?,
            name: values("dn").next(),
        })
    }
}

struct Search {
    id: SearchId,
    words: String,
    is_over: bool,
    is_unserved: bool,
    hits: usize,
    by_address: BTreeMap<SocketAddrV4, usize>,
    files: BTreeMap<Sha1, Vec<Source>>,
}

#[derive(Default)]
pub(crate) struct Searches {
    recent: Mutex<VecDeque<Search>>,
    changed: Notify,
}

impl Searches {
    /// Starts collecting the results of a search. Returns the evicted search, if it is still running.
    pub fn begin(&self, id: SearchId, words: &str) -> Option<SearchId> {
        let mut recent = lock(&self.recent);
        recent.push_back(Search {
            id,
            words: words.to_owned(),
            is_over: false,
            is_unserved: false,
            hits: 0,
            by_address: BTreeMap::new(),
            files: BTreeMap::new(),
        });
        let oldest = (recent.len() > MAX_SEARCHES)
            .then(|| recent.pop_front())
            .flatten();
        self.changed.notify_waiters();
        oldest
            .filter(|search| !search.is_over)
            .map(|search| search.id)
    }

    pub fn found(&self, id: SearchId, hash: Sha1, source: Source) {
        let mut recent = lock(&self.recent);
        let Some(search) = recent
            .iter_mut()
            .find(|search| search.id == id && search.hits < MAX_HITS)
        else {
            return;
        };
        let of_address = search.by_address.entry(source.address).or_default();
        if *of_address >= MAX_HITS_OF_ADDRESS {
            return;
        }
        *of_address += 1;
        search.hits += 1;
        let sources = search.files.entry(hash).or_default();
        if sources.len() < MAX_HITS_OF_FILE
            && !sources.iter().any(|known| known.is_same_host(&source))
        {
            sources.push(source);
        }
    }

    pub fn ended(&self, id: SearchId, ending: Ending) {
        lock(&self.recent)
            .iter_mut()
            .filter(|search| search.id == id)
            .for_each(|search| {
                search.is_over = true;
                search.is_unserved = ending == Ending::Unserved;
            });
        self.changed.notify_waiters();
    }

    pub fn end_all(&self) {
        lock(&self.recent)
            .iter_mut()
            .for_each(|search| search.is_over = true);
        self.changed.notify_waiters();
    }

    /// Returns the sources of a file from all recent searches, newest first.
    pub fn sources_of(&self, hash: Sha1) -> Vec<Source> {
        let recent = lock(&self.recent);
        recent
            .iter()
            .rev()
            .filter_map(|search| search.files.get(&hash))
            .flatten()
            .cloned()
            .collect()
    }

    fn with<T>(&self, id: &str, read: impl FnOnce(&Search) -> T) -> Result<T, Error> {
        let recent = lock(&self.recent);
        let search = recent.iter().find(|search| search.id.0.to_string() == id);
        search.map(read).ok_or_else(|| {
            Error::NotFound(format!(
                "search not found; the node keeps only the last {MAX_SEARCHES}"
            ))
        })
    }
}

/// Returns the most common value among the sources, or the first in a tie.
fn commonest<'a, T: PartialEq>(sources: &'a [Source], of: impl Fn(&'a Source) -> T) -> T {
    let count = |value: &T| sources.iter().filter(|source| of(source) == *value).count();
    sources
        .iter()
        .rev()
        .map(&of)
        .max_by_key(count)
        .expect("a file has a source")
}

fn status(search: &Search) -> SearchStatus {
    let source = |source: &Source| FoundSource {
        address: source.address.to_string(),
        name: printable(&source.name),
        size: source.size,
        needs_push: !source.is_reachable,
    };
    let mut results = Vec::from_iter(search.files.iter().map(|(hash, sources)| Found {
        hash: hash.to_string(),
        name: printable(commonest(sources, |source| &source.name)),
        size: commonest(sources, |source| source.size),
        sources: sources.iter().map(source).collect(),
    }));
    results.sort_by_cached_key(|found| (Reverse(found.sources.len()), found.name.clone()));
    SearchStatus {
        id: search.id.0.to_string(),
        words: search.words.clone(),
        is_over: search.is_over,
        is_unserved: search.is_unserved,
        results,
    }
}

impl Gnutella {
    /// Starts a search for files whose names have all the words, or for a hash or a magnet link.
    pub fn search(&self, words: &str) -> Result<SearchStatus, Error> {
        let id = self.shared().overlay.search(words.trim())?;
        self.search_status(&id.0.to_string())
    }

    /// Returns a search with its results so far.
    pub fn search_status(&self, id: &str) -> Result<SearchStatus, Error> {
        self.shared().searches.with(id, status)
    }

    /// Waits until a search is over.
    pub async fn search_ended(&self, id: &str) -> Result<SearchStatus, Error> {
        let searches = &self.shared().searches;
        let ended = || {
            searches
                .with(id, |search| search.is_over.then(|| status(search)))
                .transpose()
        };
        until(&searches.changed, ended).await
    }
}
