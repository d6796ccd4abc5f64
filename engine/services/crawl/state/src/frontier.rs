//! The frontier: a queue of URLs for each host. No state is kept in memory between commands.
//!
//! New URLs are ordered by rank, and the others by due time. Queues are ordered by the time at which they next have a
//! URL ready.

use holdfast_tables::{Change, Reader, Row, SqlError, params};
use std::collections::BTreeMap;

/// The state of a URL that has not been fetched.
pub const NEW: i64 = 0;
pub(crate) const SCHEDULED: i64 = 1;
pub(crate) const LEASED: i64 = 2;
/// The state of a URL that is not fetched again.
pub const DONE: i64 = 3;
/// The maximum number of rows that one command removes or scans.
pub const BATCH_ROWS: usize = 4000;
/// The number of low bits of a rank that keep URLs of equal priority in arrival order.
pub(crate) const SERIAL_BITS: u32 = 40;

/// Prepends the column list of a [`Queue`] or an [`Entry`] to the rest of a statement.
macro_rules! queues {
    ($rest:literal) => {
        concat!(
            "SELECT id, key, known, open, fetched, most, delay, ready_at, blocked_until FROM crawl_queues ",
            $rest
        )
    };
}
macro_rules! entries {
    ($rest:literal) => {
        concat!(
            "SELECT url, state, rank, created, kind, depth, cash, spent, attempts, page, note FROM crawl_urls ",
            $rest
        )
    };
}

/// The URLs of a crawl that share a key, usually their host.
#[derive(Clone, Debug, Default)]
pub struct Queue {
    /// The row ID.
    pub id: i64,
    /// The key.
    pub key: String,
    /// The number of URLs.
    pub known: i64,
    /// The number of URLs that are not yet done.
    pub open: i64,
    /// The number of URLs that count against `budget`.
    pub fetched: i64,
    /// The URL budget; 0 means unlimited.
    pub budget: i64,
    /// The delay between requests in milliseconds, if the queue has its own.
    pub delay: Option<i64>,
    /// The time at which the delay ends.
    pub ready_at: i64,
    /// The time until which a client has blocked the queue.
    pub blocked_until: i64,
}

/// A URL in its queue. The fields are documented in the schema.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// The URL.
    pub url: String,
    /// The state, such as [`NEW`] or [`DONE`].
    pub state: i64,
    /// The priority of a new URL, or else its due time. Lower values come first.
    pub rank: i64,
    /// The time at which the URL was added.
    pub created: i64,
    /// The stored number of its [`Kind`](crate::command::Kind).
    pub kind: u8,
    /// The number of links from a root.
    pub depth: u32,
    /// The PageRank that it has received.
    pub cash: i64,
    /// The part of `cash` that has been distributed to its links.
    pub spent: i64,
    /// The number of attempts.
    pub attempts: u32,
    /// The row ID of its page.
    pub page: Option<i64>,
    /// A job's encoded [`Trail`](crate::command::Trail), or a client's metadata.
    pub note: Vec<u8>,
}

impl Queue {
    fn read(row: &Row<'_>) -> Result<Queue, SqlError> {
        Ok(Queue {
            id: row.get(0)?,
            key: row.get(1)?,
            known: row.get(2)?,
            open: row.get(3)?,
            fetched: row.get(4)?,
            budget: row.get(5)?,
            delay: row.get(6)?,
            ready_at: row.get(7)?,
            blocked_until: row.get(8)?,
        })
    }

    /// Returns the queue with this key.
    pub fn find(reader: Reader<'_>, crawl: i64, key: &str) -> Result<Option<Queue>, SqlError> {
        reader.first(
            queues!("WHERE crawl = ?1 AND key = ?2"),
            params![crawl, key],
            Queue::read,
        )
    }

    /// Reads the queues of a crawl in key order.
    pub fn after(
        reader: Reader<'_>,
        crawl: i64,
        key: &str,
        limit: usize,
    ) -> Result<Vec<Queue>, SqlError> {
        let sql = queues!("WHERE crawl = ?1 AND key > ?2 ORDER BY key LIMIT ?3");
        reader.all(sql, params![crawl, key, limit as i64], Queue::read)
    }

    /// Reads the queues that have a URL ready, longest-waiting first.
    pub fn ripe(
        reader: Reader<'_>,
        crawl: i64,
        now: i64,
        limit: usize,
    ) -> Result<Vec<Queue>, SqlError> {
        let sql = queues!("WHERE crawl = ?1 AND next_at <= ?2 ORDER BY next_at, id LIMIT ?3");
        reader.all(sql, params![crawl, now, limit as i64], Queue::read)
    }

    /// Returns the number of new URLs that the budget still allows.
    pub fn remaining_budget(&self, budget: i64) -> usize {
        match budget {
            0 => usize::MAX,
            budget => (budget - self.fetched).max(0) as usize,
        }
    }

    /// Returns the entry of a URL.
    pub fn entry(&self, reader: Reader<'_>, url: &str) -> Result<Option<Entry>, SqlError> {
        reader.first(
            entries!("WHERE queue = ?1 AND url = ?2"),
            params![self.id, url],
            Entry::read,
        )
    }

    /// Reads the queue's URLs in lexicographic order.
    pub fn entries_after(
        &self,
        reader: Reader<'_>,
        url: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, SqlError> {
        let sql = entries!("WHERE queue = ?1 AND url > ?2 ORDER BY url LIMIT ?3");
        reader.all(sql, params![self.id, url, limit as i64], Entry::read)
    }

    /// Reads the next URLs, including at most `max_new` new ones. Due and new URLs alternate, so that neither kind
    /// starves.
    pub fn next(
        &self,
        reader: Reader<'_>,
        now: i64,
        limit: usize,
        max_new: usize,
    ) -> Result<Vec<Entry>, SqlError> {
        let sql = entries!(
            "INDEXED BY crawl_open WHERE queue = ?1 AND state = ?2 AND state < 3 AND rank <= ?3 ORDER BY rank LIMIT ?4"
        );
        let first = |state: i64, until: i64, limit: usize| {
            reader.all(
                sql,
                params![self.id, state, until, limit as i64],
                Entry::read,
            )
        };
        let mut due = first(LEASED, now, limit)?;
        due.extend(first(SCHEDULED, now, limit - due.len())?);
        let mut new = first(NEW, i64::MAX, limit.min(max_new))?.into_iter();
        let mut all = Vec::new();
        for entry in due {
            all.push(entry);
            all.extend(new.next());
        }
        all.extend(new);
        all.truncate(limit);
        Ok(all)
    }

    /// Counts the URLs with an unexpired lease.
    pub fn leased(&self, reader: Reader<'_>, now: i64) -> Result<i64, SqlError> {
        let sql = "SELECT count(*) FROM crawl_urls INDEXED BY crawl_open \
                   WHERE queue = ?1 AND state = 2 AND state < 3 AND rank > ?2";
        reader.one(sql, params![self.id, now], |row| row.get(0))
    }

    /// Adds a URL. If it is new, its serial number is added to its rank.
    pub fn insert(&mut self, change: &Change<'_>, entry: &Entry) -> Result<(), SqlError> {
        let rank = entry.rank + if entry.state == NEW { self.known } else { 0 };
        change.execute(
            "INSERT INTO crawl_urls (queue, url, state, rank, created, kind, depth, cash, note) \
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                self.id,
                entry.url,
                entry.state,
                rank,
                entry.created,
                entry.kind,
                entry.depth,
                entry.cash,
                entry.note
            ],
        )?;
        self.known += 1;
        self.open += i64::from(entry.state != DONE);
        Ok(())
    }

    /// Writes back a modified entry with a new state and rank.
    pub fn update(
        &mut self,
        change: &Change<'_>,
        entry: &Entry,
        state: i64,
        rank: i64,
    ) -> Result<(), SqlError> {
        change.execute(
            "UPDATE crawl_urls SET state = ?3, rank = ?4, kind = ?5, depth = ?6, cash = ?7, spent = ?8, attempts = ?9, \
             page = ?10, note = ?11 WHERE queue = ?1 AND url = ?2",
            params![
                self.id, entry.url, state, rank, entry.kind, entry.depth, entry.cash, entry.spent, entry.attempts, entry.page,
                entry.note
            ],
        )?;
        self.open += i64::from(state != DONE) - i64::from(entry.state != DONE);
        Ok(())
    }

    /// Removes an entry.
    pub fn remove(&mut self, change: &Change<'_>, entry: &Entry) -> Result<(), SqlError> {
        change.execute(
            "DELETE FROM crawl_urls WHERE queue = ?1 AND url = ?2",
            params![self.id, entry.url],
        )?;
        self.known -= 1;
        self.open -= i64::from(entry.state != DONE);
        Ok(())
    }

    /// Stores the queue and the time at which it next has a URL ready, considering only URLs in `states`.
    pub fn save(&self, change: &Change<'_>, states: &[i64]) -> Result<(), SqlError> {
        let mut due: Option<i64> = None;
        for state in states {
            let sql = "SELECT rank FROM crawl_urls INDEXED BY crawl_open \
                       WHERE queue = ?1 AND state = ?2 AND state < 3 ORDER BY rank LIMIT 1";
            let first: Option<i64> =
                change.first(sql, params![self.id, state], |row| row.get(0))?;
            let first = first.map(|rank| if *state == NEW { 0 } else { rank });
            due = due.into_iter().chain(first).min();
        }
        let next_at = due.map(|due| due.max(self.ready_at).max(self.blocked_until));
        change.execute(
            "UPDATE crawl_queues SET known = ?2, open = ?3, fetched = ?4, most = ?5, delay = ?6, ready_at = ?7, \
             blocked_until = ?8, next_at = ?9 WHERE id = ?1",
            params![
                self.id, self.known, self.open, self.fetched, self.budget, self.delay, self.ready_at, self.blocked_until, next_at
            ],
        )?;
        Ok(())
    }

    /// Detaches the queue from its crawl. [`sweep`] removes its rows.
    pub fn discard(&self, change: &Change<'_>) -> Result<(), SqlError> {
        let sql = "UPDATE crawl_queues SET crawl = 0, key = CAST(id AS TEXT), next_at = NULL WHERE id = ?1";
        change.execute(sql, [self.id]).map(drop)
    }
}

impl Entry {
    fn read(row: &Row<'_>) -> Result<Entry, SqlError> {
        Ok(Entry {
            url: row.get(0)?,
            state: row.get(1)?,
            rank: row.get(2)?,
            created: row.get(3)?,
            kind: row.get(4)?,
            depth: row.get(5)?,
            cash: row.get(6)?,
            spent: row.get(7)?,
            attempts: row.get(8)?,
            page: row.get(9)?,
            note: row.get(10)?,
        })
    }
}

/// The queues of one crawl that a command has touched. Each is read once, and saved at the end.
#[derive(Debug)]
pub(crate) struct QueueCache {
    crawl: i64,
    now: i64,
    queues: BTreeMap<String, Queue>,
}

impl QueueCache {
    pub fn new(crawl: i64, now: i64) -> QueueCache {
        QueueCache {
            crawl,
            now,
            queues: BTreeMap::new(),
        }
    }

    /// Returns a queue, creating it if necessary.
    pub fn open(&mut self, change: &Change<'_>, key: &str) -> Result<&mut Queue, SqlError> {
        if !self.queues.contains_key(key) {
            let queue = match Queue::find(**change, self.crawl, key)? {
                Some(queue) => queue,
                None => Queue {
                    id: change.insert(
                        "INSERT INTO crawl_queues (crawl, key) VALUES (?1, ?2)",
                        params![self.crawl, key],
                    )?,
                    key: key.to_owned(),
                    ready_at: self.now,
                    ..Queue::default()
                },
            };
            self.queues.insert(key.to_owned(), queue);
        }
        Ok(self.queues.get_mut(key).expect("it was put there"))
    }

    pub fn all(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values()
    }
}

/// Returns the earliest time after `now` at which a queue of the crawl has a URL ready.
pub fn next_after(reader: Reader<'_>, crawl: i64, now: i64) -> Result<Option<i64>, SqlError> {
    let sql = "SELECT next_at FROM crawl_queues WHERE crawl = ?1 AND next_at > ?2 ORDER BY next_at LIMIT 1";
    reader.first(sql, params![crawl, now], |row| row.get(0))
}

/// Marks a crawl as deleted by clearing its name. [`sweep`] removes its rows.
pub(crate) fn discard_crawl(change: &Change<'_>, crawl: i64) -> Result<(), SqlError> {
    let sql = "UPDATE crawl_crawls SET name = NULL, is_running = 0, job = NULL WHERE number = ?1";
    change.execute(sql, [crawl]).map(drop)
}

fn discarded_crawl(reader: Reader<'_>) -> Result<Option<i64>, SqlError> {
    reader.first(
        "SELECT number FROM crawl_crawls WHERE name IS NULL LIMIT 1",
        [],
        |row| row.get(0),
    )
}

/// Returns whether any discarded rows remain.
pub fn has_garbage(reader: Reader<'_>) -> Result<bool, SqlError> {
    Ok(discarded_crawl(reader)?.is_some() || !Queue::after(reader, 0, "", 1)?.is_empty())
}

/// Removes one batch of discarded rows.
pub(crate) fn sweep(change: &Change<'_>) -> Result<(), SqlError> {
    const OF_QUEUE: [&str; 5] = [
        "DELETE FROM crawl_urls WHERE queue = ?1 AND url IN (SELECT url FROM crawl_urls WHERE queue = ?1 ORDER BY url LIMIT ?2)",
        "DELETE FROM crawl_prints WHERE queue = ?1 AND (quarter, page) IN \
         (SELECT quarter, page FROM crawl_prints WHERE queue = ?1 ORDER BY quarter, page LIMIT ?2)",
        "DELETE FROM crawl_families WHERE queue = ?1 AND family IN \
         (SELECT family FROM crawl_families WHERE queue = ?1 ORDER BY family LIMIT ?2)",
        "DELETE FROM crawl_robots WHERE queue = ?1 AND ?2",
        "DELETE FROM crawl_queues WHERE id = ?1 AND ?2",
    ];
    const OF_CRAWL: [&str; 3] = [
        "DELETE FROM crawl_pages WHERE id IN (SELECT id FROM crawl_pages WHERE crawl = ?1 ORDER BY id LIMIT ?2)",
        "DELETE FROM crawl_roots WHERE crawl = ?1 AND ?2",
        "DELETE FROM crawl_crawls WHERE number = ?1 AND ?2",
    ];
    let mut left = BATCH_ROWS as i64;
    // A statement runs only when the previous ones have no rows left to delete.
    let mut remove = |statements: &[&'static str], id: i64| {
        statements.iter().try_for_each(|sql| {
            if left > 0 {
                left -= change.execute(sql, params![id, left])? as i64;
            }
            Ok::<_, SqlError>(())
        })
    };
    for queue in Queue::after(**change, 0, "", BATCH_ROWS)? {
        remove(&OF_QUEUE, queue.id)?;
    }
    let Some(crawl) = discarded_crawl(**change)? else {
        return Ok(());
    };
    match &Queue::after(**change, crawl, "", BATCH_ROWS)?[..] {
        [] => remove(&OF_CRAWL, crawl),
        queues => queues.iter().try_for_each(|queue| queue.discard(change)),
    }
}
