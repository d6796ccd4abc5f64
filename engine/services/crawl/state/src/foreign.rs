//! Crawls run by URLFrontier clients, which fetch the pages themselves. All times are log timestamps.

use crate::{
    frontier::{self, BATCH_ROWS, DONE, Entry, LEASED, NEW, Queue, QueueCache, SCHEDULED},
    millis,
};
use bytes::Bytes;
use holdfast_tables::{Change, Reader, SqlError, params};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number and total size in bytes of the URLs that one call leases.
const LEASE_LIMITS: (usize, usize) = (10_000, 4 << 20);
/// The maximum number of crawls that one call lists or takes URLs from.
const CRAWLS: i64 = 10_000;

/// A change requested by a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Adds or updates URLs.
    Put(Vec<Item>),
    /// Leases URLs.
    Take(Take),
    /// Resumes or pauses leasing.
    SetActive(bool),
    /// Sets the delay of queues that have none, in milliseconds.
    SetDefaultDelay(i64),
    /// Changes a setting of a queue.
    Set {
        /// The crawl's name.
        crawl: String,
        /// The queue's key.
        key: String,
        /// The new setting.
        setting: Setting,
    },
    /// Deletes a queue with its URLs.
    DeleteQueue {
        /// The crawl's name.
        crawl: String,
        /// The queue's key.
        key: String,
    },
    /// Deletes the crawl with this name.
    DeleteCrawl(String),
    /// Removes the URLs that are older than `age` from one chunk of a queue.
    Purge {
        /// The crawl's name.
        crawl: String,
        /// The queue's key.
        key: String,
        /// The URL after which the chunk begins.
        after: String,
        /// The age, in milliseconds.
        age: i64,
    },
}

/// A setting of a queue.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Setting {
    /// The delay between requests, in milliseconds.
    Delay(i64),
    /// The time before which no URL is leased.
    BlockedUntil(i64),
    /// The URL budget.
    Limit(i64),
}

/// A URL of a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Item {
    /// The crawl's name.
    pub crawl: String,
    /// The queue's key.
    pub key: String,
    /// The URL.
    pub url: String,
    /// The client's metadata, encoded.
    pub metadata: Bytes,
    /// For a URL that was fetched: the time of its next visit, or 0 for none.
    pub refetch: Option<i64>,
}

/// A request to lease URLs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Take {
    /// `None` matches any.
    pub crawl: Option<String>,
    /// The queue's key. `None` matches any.
    pub key: Option<String>,
    /// The maximum number of queues.
    pub queues: usize,
    /// The maximum number of URLs from each queue.
    pub urls_per_queue: usize,
    /// The duration of the lease, in milliseconds.
    pub lease: i64,
}

/// The result of a [`Call`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ForeignReply {
    /// The call has no result.
    Nothing,
    /// For each item, false if it was submitted as discovered but was already known.
    Put(Vec<bool>),
    /// The leased URLs.
    Taken(Vec<Item>),
    /// The number of URLs removed and, if more remain, the last URL examined.
    Removed(u64, Option<String>),
}

/// Returns the number of the crawl with this name.
pub fn number(reader: Reader<'_>, crawl: &str) -> Result<Option<i64>, SqlError> {
    reader.first(
        "SELECT number FROM crawl_crawls WHERE name = ?1 AND is_job = 0",
        [crawl],
        |row| row.get(0),
    )
}

/// Returns a crawl's queue.
pub fn queue(reader: Reader<'_>, crawl: &str, key: &str) -> Result<Option<Queue>, SqlError> {
    number(reader, crawl)?.map_or(Ok(None), |crawl| Queue::find(reader, crawl, key))
}

/// Returns the names of the crawls.
pub fn crawls(reader: Reader<'_>) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT name FROM crawl_crawls WHERE is_job = 0 AND name IS NOT NULL ORDER BY name LIMIT ?1";
    reader.all(sql, [CRAWLS], |row| row.get(0))
}

/// Returns whether URLs may be leased.
pub fn is_active(reader: Reader<'_>) -> Result<bool, SqlError> {
    reader.one("SELECT is_active FROM crawl_state", [], |row| row.get(0))
}

/// Reads the queues that a call may take URLs from, each with its crawl.
pub fn ripe(
    reader: Reader<'_>,
    take: &Take,
    now: i64,
    limit: usize,
) -> Result<Vec<(String, Queue)>, SqlError> {
    let mut all = Vec::new();
    let names = match &take.crawl {
        _ if !is_active(reader)? => Vec::new(),
        Some(name) => vec![name.clone()],
        None => crawls(reader)?,
    };
    for name in names {
        let Some(crawl) = number(reader, &name)? else {
            continue;
        };
        let queues = match &take.key {
            Some(key) => Queue::find(reader, crawl, key)?.into_iter().collect(),
            None => Queue::ripe(reader, crawl, now, limit)?,
        };
        let is_ready =
            |queue: &Queue| queue.open > 0 && queue.ready_at.max(queue.blocked_until) <= now;
        all.extend(
            queues
                .into_iter()
                .filter(is_ready)
                .map(|queue| (name.clone(), queue)),
        );
        all.sort_by_key(|(_, queue)| queue.ready_at);
        all.truncate(limit);
    }
    Ok(all)
}

fn opened(change: &Change<'_>, crawl: &str, now: i64) -> Result<QueueCache, SqlError> {
    let sql = "INSERT INTO crawl_crawls (is_job, name, is_running) VALUES (0, ?1, 0)";
    let number = number(**change, crawl)?.map_or_else(|| change.insert(sql, [crawl]), Ok)?;
    Ok(QueueCache::new(number, now))
}

fn save(change: &Change<'_>, queue: &Queue) -> Result<(), SqlError> {
    match queue.remaining_budget(queue.budget) {
        0 => queue.save(change, &[]),
        _ => queue.save(change, &[NEW, SCHEDULED, LEASED]),
    }
}

pub(crate) fn apply(change: &Change<'_>, call: Call) -> Result<ForeignReply, SqlError> {
    let now = millis(change.time());
    match call {
        Call::Put(items) => return put(change, items, now).map(ForeignReply::Put),
        Call::Take(request) => return take(change, &request, now).map(ForeignReply::Taken),
        Call::SetActive(is_active) => {
            change.execute("UPDATE crawl_state SET is_active = ?1", [is_active])?;
        }
        Call::SetDefaultDelay(delay) => {
            change.execute("UPDATE crawl_state SET default_delay = ?1", [delay])?;
        }
        Call::Set {
            crawl,
            key,
            setting,
        } => {
            let mut queues = opened(change, &crawl, now)?;
            let queue = queues.open(change, &key)?;
            match setting {
                Setting::Delay(delay) => {
                    // The delay runs from the last time that URLs were leased from the queue.
                    if queue.leased(**change, now)? > 0 || queue.ready_at > now {
                        queue.ready_at +=
                            delay - queue.delay.map_or_else(|| default_delay(change), Ok)?;
                    }
                    queue.delay = Some(delay);
                }
                Setting::BlockedUntil(time) => queue.blocked_until = time,
                Setting::Limit(budget) => queue.budget = budget,
            }
            save(change, queue)?;
        }
        Call::DeleteQueue { crawl, key } => {
            let found = queue(**change, &crawl, &key)?;
            found.iter().try_for_each(|queue| queue.discard(change))?;
            return Ok(ForeignReply::Removed(
                found.map_or(0, |queue| queue.known as u64),
                None,
            ));
        }
        Call::DeleteCrawl(name) => {
            let crawl = number(**change, &name)?.unwrap_or(-1);
            let sql = "SELECT coalesce(sum(known), 0) FROM crawl_queues WHERE crawl = ?1";
            let known: i64 = change.one(sql, params![crawl], |row| row.get(0))?;
            frontier::discard_crawl(change, crawl)?;
            return Ok(ForeignReply::Removed(known as u64, None));
        }
        Call::Purge {
            crawl,
            key,
            after,
            age,
        } => {
            let Some(mut queue) = queue(**change, &crawl, &key)? else {
                return Ok(ForeignReply::Removed(0, None));
            };
            let known = queue.known;
            let mut entries = queue.entries_after(**change, &after, BATCH_ROWS)?;
            let mut old = entries.iter().filter(|entry| entry.created <= now - age);
            old.try_for_each(|entry| queue.remove(change, entry))?;
            save(change, &queue)?;
            let last = (entries.len() == BATCH_ROWS)
                .then(|| entries.pop())
                .flatten();
            return Ok(ForeignReply::Removed(
                (known - queue.known) as u64,
                last.map(|entry| entry.url),
            ));
        }
    }
    Ok(ForeignReply::Nothing)
}

fn default_delay(change: &Change<'_>) -> Result<i64, SqlError> {
    change.one("SELECT default_delay FROM crawl_state", [], |row| {
        row.get(0)
    })
}

fn put(change: &Change<'_>, items: Vec<Item>, now: i64) -> Result<Vec<bool>, SqlError> {
    let mut crawls = BTreeMap::new();
    let mut stored = Vec::with_capacity(items.len());
    for item in items {
        if !crawls.contains_key(&item.crawl) {
            crawls.insert(item.crawl.clone(), opened(change, &item.crawl, now)?);
        }
        let queue = crawls
            .get_mut(&item.crawl)
            .expect("it was opened")
            .open(change, &item.key)?;
        let (state, rank) = match item.refetch {
            None => (NEW, 0),
            Some(0) => (DONE, 0),
            Some(time) => (SCHEDULED, time),
        };
        let known = queue.entry(**change, &item.url)?;
        let note = item.metadata.into();
        let was_done = known.as_ref().is_some_and(|entry| entry.state == DONE);
        stored.push(known.is_none() || state != NEW);
        match known {
            Some(_) if state == NEW => continue,
            Some(entry) => queue.update(change, &Entry { note, ..entry }, state, rank)?,
            None => queue.insert(
                change,
                &Entry {
                    url: item.url,
                    state,
                    rank,
                    created: now,
                    note,
                    ..Entry::default()
                },
            )?,
        }
        queue.fetched += i64::from(state == DONE) - i64::from(was_done);
    }
    crawls
        .values()
        .flat_map(QueueCache::all)
        .try_for_each(|queue| save(change, queue))?;
    Ok(stored)
}

fn take(change: &Change<'_>, request: &Take, now: i64) -> Result<Vec<Item>, SqlError> {
    let usual = default_delay(change)?;
    let mut items = Vec::new();
    let mut queues = 0;
    let mut bytes = 0;
    // Read extra queues, because some already have all their URLs leased.
    let limit = request
        .queues
        .saturating_mul(4)
        .saturating_add(64)
        .min(LEASE_LIMITS.0);
    for (crawl, mut queue) in ripe(**change, request, now, limit)? {
        if queues == request.queues || items.len() == LEASE_LIMITS.0 || bytes > LEASE_LIMITS.1 {
            break;
        }
        let capacity = request
            .urls_per_queue
            .min(queue.remaining_budget(queue.budget));
        let capacity = capacity
            .saturating_sub(queue.leased(**change, now)? as usize)
            .min(LEASE_LIMITS.0 - items.len());
        let entries = queue.next(**change, now, capacity, capacity)?;
        queues += usize::from(!entries.is_empty());
        // A queue that yields no URLs also moves to the back of the order.
        queue.ready_at = now
            + if entries.is_empty() {
                0
            } else {
                queue.delay.unwrap_or(usual)
            };
        for entry in entries {
            if bytes > LEASE_LIMITS.1 {
                break;
            }
            queue.update(change, &entry, LEASED, now + request.lease)?;
            bytes += entry.url.len() + entry.note.len();
            let crawl = crawl.clone();
            let key = queue.key.clone();
            items.push(Item {
                crawl,
                key,
                url: entry.url,
                metadata: entry.note.into(),
                refetch: None,
            });
        }
        save(change, &queue)?;
    }
    Ok(items)
}
